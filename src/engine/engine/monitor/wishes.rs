//! Asks the other daemons which `vedette strict` they want. The record changes only when they agree, so that daemons with
//! different settings don't undo each other's work. With votes the replies also spread the record.

use std::time::Duration;

use super::record;
use super::requests::has_room;
use crate::engine::state::context::{Context, Shared, words};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::links::Tag;
use crate::engine::state::strict::{Asked, Wish};
use crate::protocol::resp::Reply;
use crate::types::maintenance::is_unknown_subcommand;
use crate::types::strict::{Answer, RECORDED};

/// The time between two questions while something differs, and while nothing does.
const SHORT_PERIOD: Duration = Duration::from_millis(500);
const LONG_PERIOD: Duration = Duration::from_secs(5);
/// An older answer doesn't change the record.
const VALID: Duration = Duration::from_secs(2);

pub(crate) fn ask_peers(group: &mut Group, cx: &mut Context<'_>) {
    if !std::mem::take(&mut group.strict.lacks_record) && !group.is_strict_or_wanted() {
        return;
    }
    let (own, peers, strict) = (group.options.strict, &group.peers, &mut group.strict);
    strict.wishes.retain(|id, _| peers.contains(id));
    let is_in_force = strict.record.as_ref().is_some_and(|record| record.replicas == own);
    for peer in group.peers.values() {
        let last = group.strict.wishes.get(&peer.name).copied();
        let is_settled =
            is_in_force && last.is_some_and(|last| last.wish == Wish::Wants(own) && !last.cannot_save);
        let period = if is_settled && !group.primary.is_down() { LONG_PERIOD } else { SHORT_PERIOD };
        if last.is_some_and(|last| !cx.due(last.at + period, "strict mode")) || !has_room(peer, cx) {
            continue;
        }
        let question = [group.renamed("SENTINEL"), "strict", group.name.as_str()];
        let has_share = group.strict.share.stored.record.is_some();
        cx.send(
            peer.link,
            words(question.into_iter().chain(has_share.then_some(RECORDED))),
            Tag::Wish(group.id),
        );
        let first = Asked { at: cx.now, answered_at: None, wish: Wish::Unknown, cannot_save: false };
        group.strict.wishes.insert(peer.name.clone(), Asked { at: cx.now, ..last.unwrap_or(first) });
        cx.wake_at(cx.now + period, "strict mode");
    }
}

/// A daemon's reply to SENTINEL STRICT.
pub(crate) fn on_reply(
    group: &mut Group,
    which: &InstanceRef,
    reply: &Reply,
    cx: &mut Context<'_>,
) -> Option<Answer> {
    let InstanceRef::Peer(id) = which else { return None };
    let answer = reply.text().and_then(Answer::parse);
    let lacks = matches!(reply, Reply::Error(text) if is_unknown_subcommand(text));
    let other = if lacks { Wish::Lacks } else { Wish::Unknown };
    let wish = answer.as_ref().map_or(other, |answer| Wish::Wants(answer.wants));
    let at = group.strict.wishes.get(id).map_or(cx.now, |asked| asked.at);
    let cannot_save = answer.as_ref().is_some_and(|answer| answer.cannot_save);
    group.strict.wishes.insert(id.clone(), Asked { at, answered_at: Some(cx.now), wish, cannot_save });
    if let Some(answer) = &answer
        && group.strict.pods.is_none()
        && group.strict.share.learn(&answer.share.stored)
    {
        record::take_share(group, cx);
        cx.save();
    }
    answer
}

/// The number of daemons, unless some may still be unknown.
fn daemons(group: &Group, cx: &Context<'_>) -> Option<usize> {
    let known = group.peers.len() + 1;
    let is_complete = group.discovery_until.is_none_or(|until| cx.now >= until)
        && usize::try_from(group.options.quorum).is_ok_and(|quorum| known >= quorum);
    group.strict.fleet_size.or(is_complete.then_some(known))
}

/// With votes: the number of daemons for the next record. It changes by one at a time, so that the old and the new
/// majority have a daemon in common. Only an administrator lowers it: a daemon that isn't known here may be cut off.
pub(crate) fn daemons_to_record(group: &Group, cx: &Context<'_>) -> Option<usize> {
    let known = daemons(group, cx)?;
    let Some(recorded) = group.strict.record.as_ref().map(|record| record.daemons) else {
        return Some(known);
    };
    let may_shrink = group.strict.removed_daemons > 0;
    Some(known.clamp(recorded.saturating_sub(usize::from(may_shrink)), recorded.saturating_add(1)))
}

/// This daemon's setting, if a majority shares it and no daemon that is up differs. The first record needs all daemons:
/// one without strict mode would fail the group over by the default rules.
pub(crate) fn agreed(group: &Group, cx: &Context<'_>) -> Option<u32> {
    let own = group.options.strict;
    let agrees = |peer: &&Instance| {
        let asked = group.strict.wishes.get(&peer.name);
        asked.is_some_and(|it| {
            it.wish == Wish::Wants(own) && it.answered_at.is_some_and(|at| cx.now < at + VALID)
        })
    };
    let agreeing = 1 + group.peers.values().filter(agrees).count();
    let all = daemons(group, cx)?;
    let needed =
        if group.is_strict() { group.usable().max(all / 2 + 1) } else { all.max(group.peers.len() + 1) };
    (agreeing >= needed).then_some(own)
}

/// With votes: why no claim is possible, although a majority of the daemons is up.
pub(crate) fn unsaved(group: &Group, shared: &Shared) -> Option<String> {
    let cannot_save =
        |peer: &&Instance| group.strict.wishes.get(&peer.name).is_some_and(|asked| asked.cannot_save);
    let peers = group.peers.values().filter(|peer| !peer.is_down()).filter(cannot_save);
    let own = shared.last_save_failed.then(|| "this one".to_owned());
    let all: Vec<String> = own
        .into_iter()
        .chain(peers.map(|peer| peer.address.shown_with_port(shared.announce_hostnames)))
        .collect();
    let is_short = group.is_strict() && !all.is_empty() && group.usable() < group.majority() + all.len();
    is_short.then(|| {
        format!("Strict mode needs a majority of the Sentinels to write their configuration files, and these can't: {}", all.join(", "))
    })
}
