//! Whether the primary is down for the other daemons as well. They are asked with SENTINEL
//! IS-MASTER-DOWN-BY-ADDR, and this daemon answers them.

use std::time::Duration;

use super::access;
use crate::engine::state::Groups;
use crate::engine::state::ballot::Ballot;
use crate::engine::state::context::{Context, Shared, words};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::links::{MAX_PENDING, Tag};
use crate::protocol::hello::is_run_id;
use crate::protocol::resp::Reply;
use crate::protocol::signature;
use crate::types::action::Level;
use crate::types::time::Time;

/// An opinion older than this many ask-periods is void.
const STALE: u32 = 5;
/// A peer is not asked again within this time.
const MIN_ASK: Duration = Duration::from_millis(20);

/// Stands for "no id" in questions and answers.
const NO_RUN_ID: &str = "*";

/// The question of another daemon.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Question<'q> {
    /// The primary's address.
    pub(crate) host: &'q str,
    pub(crate) port: u16,
    pub(crate) epoch: u64,
    /// The id that the question names: a candidate that asks for a vote, or the process of the primary. `None`
    /// if there is no valid one.
    pub(crate) run_id: Option<&'q str>,
    /// The id has the signature that the fleet requires.
    pub(crate) is_signed: bool,
}

impl<'q> Question<'q> {
    /// `word` is the last word of the command: an id, maybe with a signature, or `*`.
    pub(crate) fn new(host: &'q str, port: u16, epoch: u64, word: &'q str, shared: &Shared) -> Self {
        let about = signature::vote(host, &port.to_string(), &epoch.to_string());
        let signed = shared.verified(&about, word).filter(|id| is_run_id(id));
        let run_id = signed.or(Some(word)).filter(|id| is_run_id(id) && *id != NO_RUN_ID);
        Self { host, port, epoch, run_id, is_signed: signed.is_some() }
    }
}

/// Finds the group that a question is about, and whether its primary is down for this daemon. `None` if no
/// group has this primary.
pub(crate) fn asked<'g>(
    question: &Question<'_>,
    groups: &'g mut Groups,
    cx: &mut Context<'_>,
) -> Option<(&'g mut Group, bool)> {
    let id = cx.shared.index.with_primary(question.host, question.port, groups, &cx.shared.names)?;
    let group = groups.get_mut(&id)?;
    let down = group.primary.is_down() && !cx.shared.tilt.active() && !access::is_own_fault(group, cx);
    // There is no vote at epoch 0: the peer only wants to know the last vote, and its primary isn't down.
    let primary_is_down_for_peer = question.epoch > 0 || question.run_id.is_none();
    if down && primary_is_down_for_peer {
        group.ask_remaining_peers();
        cx.shared.marked.insert(id);
    }
    Some((group, down))
}

/// The answer to such a question. `vote` is the last vote and its epoch.
pub(crate) fn answer(down: bool, vote: Option<(Option<&str>, u64)>) -> Reply {
    let (leader, epoch) = vote.unwrap_or((None, 0));
    Reply::Array(vec![
        Reply::Int(i64::from(down)),
        Reply::bulk(leader.unwrap_or(NO_RUN_ID).to_owned()),
        Reply::Int(i64::try_from(epoch).unwrap_or(i64::MAX)),
    ])
}

/// The reply to SENTINEL CKQUORUM: the number of usable daemons, and what prevents a failover.
pub(crate) fn quorum_reply(usable: usize, problems: &[impl std::borrow::Borrow<str>]) -> Reply {
    if problems.is_empty() {
        let text = format!("OK {usable} usable Sentinels. Quorum and failover authorization can be reached");
        return Reply::Simple(text.into());
    }
    Reply::error(format!("NOQUORUM {usable} usable Sentinels. {}", problems.join(". ")))
}

/// Forgets opinions that were not repeated.
pub(crate) fn void_stale(group: &mut Group, cx: &mut Context<'_>) {
    let patience = cx.shared.periods.ask_period() * STALE;
    let mut next: Option<Time> = None;
    for peer in group.peers.values_mut().filter_map(Instance::peer_mut) {
        let Some(answered_at) = peer.answered_at else { continue };
        let end = answered_at + patience;
        if end <= cx.now {
            peer.reports_down = false;
            peer.ballot.leader = None;
            peer.answered_at = None;
        } else {
            next = Some(next.map_or(end, |next| next.min(end)));
        }
    }
    if let Some(end) = next {
        cx.wake_at(end, "stale opinion");
    }
}

/// Asks the peers whose opinion is due, if the primary is subjectively down. A candidate asks for their votes
/// at the same time. `about` is the epoch and the run id to ask with, if both sides identify the primary by
/// them.
pub(crate) fn ask_peers(group: &mut Group, about: Option<(u64, String)>, cx: &mut Context<'_>) {
    if !group.primary.is_down() {
        return;
    }
    let candidate = group.failover.as_ref().filter(|failover| failover.own_vote_saved);
    let seeking = candidate.is_some();
    let epoch = candidate.map_or(cx.shared.durable_epoch, |failover| failover.epoch);
    let run_id = if seeking { cx.shared.my_id.clone() } else { NO_RUN_ID.to_owned() };
    let (epoch, run_id) = about.unwrap_or((epoch, run_id));
    let epoch = epoch.to_string();
    let host = group.primary.address.shown(cx.shared.announce_hostnames);
    if host.is_empty() {
        return;
    }
    let port = group.primary.address.port.to_string();
    // Without the fleet key no votes are requested.
    let signed =
        if seeking { cx.shared.signed(&signature::vote(&host, &port, &epoch), run_id) } else { Some(run_id) };
    let run_id = signed.unwrap_or_else(|| NO_RUN_ID.to_owned());
    let period = cx.shared.periods.ask_period();
    for name in group.peers.names().cloned().collect::<Vec<_>>() {
        let Some(instance) = group.peers.get(&name) else { continue };
        let (link, Some(peer)) = (instance.link, instance.peer()) else { continue };
        let Some(state) = cx.shared.links.get(link) else { continue };
        let Some(opened_at) = state.command.as_ref().map(|conn| conn.opened_at) else { continue };
        if state.pending() >= MAX_PENDING * state.users {
            continue;
        }
        // Don't repeat an unanswered request early. A question from a peer triggers a question in return, so
        // two daemons would otherwise query each other in a tight loop.
        let awaited = peer.asked_at.is_some_and(|at| at >= opened_at && peer.answered_at < Some(at));
        let gap = if peer.urgent && !awaited && !cx.shared.faults.slow() { MIN_ASK } else { period };
        if peer.asked_at.is_some_and(|at| !cx.due(at + gap, "ask")) {
            continue;
        }
        // Its reply arrives before the opinion, and so before any decision.
        if peer.answered_at.is_none() && group.primary.data().is_some_and(|data| data.served_at.is_none()) {
            cx.send(
                link,
                words([group.renamed("SENTINEL"), "master", group.name.as_str()]),
                Tag::LastSeen(group.id),
            );
        }
        let words = words([
            group.renamed("SENTINEL"),
            "is-master-down-by-addr",
            host.as_str(),
            port.as_str(),
            epoch.as_str(),
            run_id.as_str(),
        ]);
        cx.send(link, words, Tag::IsDown(group.id, group.generation));
        if let Some(peer) = group.peers.get_mut(&name).and_then(Instance::peer_mut) {
            peer.asked_at = Some(cx.now);
            peer.urgent = false;
        }
        cx.wake_at(cx.now + period, "ask");
    }
}

/// A peer's reply. A malformed one is ignored.
pub(crate) fn on_reply(group: &mut Group, which: &InstanceRef, reply: &Reply, cx: &mut Context<'_>) {
    if let Some(peer) = group.get_mut(which).and_then(Instance::peer_mut) {
        peer.refused_at = matches!(reply, Reply::Error(_)).then_some(cx.now);
    }
    let Some([Reply::Int(down), leader, Reply::Int(epoch)]) = reply.elements() else { return };
    let (Reply::Bulk(leader), Ok(epoch)) = (leader, u64::try_from(*epoch)) else { return };
    let leader = String::from_utf8_lossy(leader).into_owned();
    if !is_run_id(&leader) {
        return;
    }
    let Some(peer) = group.get_mut(which).and_then(Instance::peer_mut) else { return };
    peer.reports_down = *down == 1;
    peer.answered_at = Some(cx.now);
    if leader == NO_RUN_ID {
        // The peer has restarted since its vote, or gave it to nobody.
        if epoch > peer.ballot.epoch {
            peer.ballot = Ballot::restored(epoch);
        }
        return;
    }
    let news = !peer.ballot.is_for(&leader, epoch);
    peer.ballot = Ballot { leader: Some(leader.clone()), epoch };
    if news && let InstanceRef::Peer(run_id) = which {
        cx.log(Level::Notice, Some(group), format!("{run_id} voted for {leader} {epoch}"));
    }
}

/// A peer's reply to SENTINEL MASTER, which redis-sentinel answers too. A peer that has no run id for the primary has
/// never seen it, and counts its last reply from its own start.
pub(crate) fn on_last_seen(group: &mut Group, reply: &Reply, now: Time) {
    let epoch = reply.field("config-epoch").and_then(|text| text.parse().ok());
    let has_seen_it = epoch == Some(group.config_epoch)
        && reply.field("runid").is_some_and(|id| !id.is_empty())
        && reply.field("role-reported") == Some("master");
    if has_seen_it && let Some(millis) = reply.field("last-ok-ping-reply").and_then(|text| text.parse().ok())
    {
        group.assessment.note_peer_sighting(Duration::from_millis(millis), now);
    }
}
