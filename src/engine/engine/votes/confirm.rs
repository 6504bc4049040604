//! Asks the other daemons whether they hold the same primary at this moment.
//!
//! A hello describes the time when it was sent, and after a network cut it may arrive late. A reply is never
//! older than its request. If a majority replies that the primary is the same, at the same epoch and up, and
//! that their last vote was in no later epoch, no elected daemon has replaced it.
//!
//! A failover that an administrator forces needs no votes. So all daemons that were up recently must reply, and
//! none may be running a failover or know a later epoch. This can still miss a failover that is forced while
//! the replies are under way, or by a daemon that was down for long.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::engine::state::context::{Context, words};
use crate::engine::state::group::{Answer, Confirmation, Group, PrimaryView};
use crate::engine::state::instance::InstanceRef;
use crate::engine::state::links::{MAX_PENDING, Request, Tag};
use crate::protocol::instance_flags;
use crate::protocol::resp::Reply;
use crate::types::time::Time;

/// Replies count for this time after the request. Then all peers are asked again.
const VALID: Duration = Duration::from_millis(200);
/// A peer that is down for longer is not waited for. The time is long, because after a network cut the old
/// primary may be back sooner than the daemon that has replaced it.
const ABSENT_AFTER: Duration = Duration::from_secs(60);
/// No vote is given at this epoch, and the reply shows the last vote.
const NO_EPOCH: &str = "0";

/// Whether the peers confirm the primary, by replies to requests from `since` or later. Sends these requests
/// if there are none.
pub(crate) fn is_confirmed_by_peers(group: &mut Group, since: Time, cx: &mut Context<'_>) -> bool {
    // A daemon that is not known yet may have replaced the primary.
    if group.discovery_until.is_some_and(|until| cx.now < until) {
        return false;
    }
    if let Some(round) = group.confirmation.as_ref().filter(|round| round.asked_at >= since) {
        let valid = cx.now < round.asked_at + VALID;
        if valid && is_round_confirmed(group, round, cx.now) {
            return true;
        }
        if valid {
            return false;
        }
    }
    ask_for_confirmation(group, cx);
    // Without peers there are no replies to wait for.
    group.confirmation.as_ref().is_some_and(|round| is_round_confirmed(group, round, cx.now))
}

fn is_round_confirmed(group: &Group, round: &Confirmation, now: Time) -> bool {
    let mut confirms = 1;
    for peer in group.peers.values() {
        let answer = round.answers.get(&peer.name).copied().unwrap_or_default();
        let gone = peer.down_since.is_some_and(|since| now.since(since) > ABSENT_AFTER);
        let missing = !answer.is_complete() && !gone;
        if missing || answer.view == Some(PrimaryView::Newer) {
            return false;
        }
        confirms += usize::from(answer.confirms());
    }
    confirms >= group.majority()
}

fn ask_for_confirmation(group: &mut Group, cx: &mut Context<'_>) {
    group.confirmation = Some(Confirmation { asked_at: cx.now, answers: BTreeMap::new() });
    let host = group.primary.address.shown(cx.shared.announce_hostnames);
    let port = group.primary.address.port.to_string();
    for peer in group.peers.values() {
        let Some(link) = cx.shared.links.get(peer.link) else { continue };
        if link.command.is_none() || link.pending() + 1 >= MAX_PENDING * link.users {
            continue;
        }
        let sentinel = group.renamed("SENTINEL");
        let holds = words([sentinel, "master", group.name.as_str()]);
        cx.send(peer.link, holds, Tag::Coordination(group.id, Request::Confirmation(cx.now)));
        let my_id = cx.shared.my_id.clone();
        let voted = words([sentinel, "is-master-down-by-addr", &host, &port, NO_EPOCH, &my_id]);
        cx.send(peer.link, voted, Tag::Coordination(group.id, Request::LastVote(cx.now)));
    }
}

/// A peer's reply to SENTINEL MASTER. A malformed one confirms nothing. Returns whether the peers confirm the
/// primary now.
pub(crate) fn on_confirmation(
    group: &mut Group,
    which: &InstanceRef,
    asked_at: Time,
    reply: &Reply,
    cx: &Context<'_>,
) -> bool {
    let view = primary_view(group, reply, cx);
    record_answer(group, which, asked_at, |answer| answer.view = Some(view), cx)
}

/// A peer's reply about its last vote. Returns whether the peers confirm the primary now.
pub(crate) fn on_last_vote(
    group: &mut Group,
    which: &InstanceRef,
    asked_at: Time,
    reply: &Reply,
    cx: &Context<'_>,
) -> bool {
    let epoch = match reply.elements() {
        Some([_, _, Reply::Int(epoch)]) => u64::try_from(*epoch).ok(),
        _ => None,
    };
    let no_later = epoch.is_some_and(|epoch| epoch <= group.config_epoch);
    record_answer(group, which, asked_at, |answer| answer.voted_no_later = Some(no_later), cx)
}

fn record_answer(
    group: &mut Group,
    which: &InstanceRef,
    asked_at: Time,
    note: impl FnOnce(&mut Answer),
    cx: &Context<'_>,
) -> bool {
    let InstanceRef::Peer(run_id) = which else { return false };
    let Some(round) = group.confirmation.as_mut().filter(|round| round.asked_at == asked_at) else {
        return false;
    };
    note(round.answers.entry(run_id.clone()).or_default());
    group.confirmation.as_ref().is_some_and(|round| is_round_confirmed(group, round, cx.now))
}

/// How a peer sees this group's primary, by its reply to SENTINEL MASTER.
fn primary_view(group: &Group, reply: &Reply, cx: &Context<'_>) -> PrimaryView {
    let number = |name: &str| reply.field(name).and_then(|text| text.parse::<u64>().ok());
    let (Some(host), Some(port), Some(flags), Some(epoch)) =
        (reply.field("ip"), number("port"), reply.field("flags"), number("config-epoch"))
    else {
        return PrimaryView::Different;
    };
    if epoch > group.config_epoch || instance_flags::is_being_replaced(flags) {
        return PrimaryView::Newer;
    }
    let same =
        u16::try_from(port).is_ok_and(|port| cx.shared.names.equals(&group.primary.address, host, port));
    if same && epoch == group.config_epoch && !instance_flags::is_unreachable(flags) {
        PrimaryView::Same
    } else {
        PrimaryView::Different
    }
}
