//! When a daemon stands for election, and when it does so again.
//!
//! Clients can't write meanwhile, so the waits are short. They grow while elections or attempts keep failing.
//! Sentinel's long pause applies only if no attempt could succeed: too few daemons answer, or no replica is usable.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{epochs, newer_config};
use crate::engine::state::ballot;
use crate::engine::state::context::Context;
use crate::engine::state::failover::Failover;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, Peer};
use crate::engine::state::jitter::{self, DESYNC_MS};
use crate::engine::state::links::Link;
use crate::engine::state::retry::doubled;
use crate::types::time::Time;

/// How far apart daemons of neighbouring rank start their first election.
pub(crate) const RANK_STEP_MS: u64 = 60;
/// How much longer that step is for each further group that has lost its primary, and at most.
const STEP_PER_GROUP: Duration = Duration::from_millis(5);
const LONGEST_EXTRA_STEP: Duration = Duration::from_secs(1);
/// The random part of the delay. It separates two daemons that compute the same rank.
const CHANCE_MS: u64 = 15;
/// How far apart they start after an election without a winner, at least and at most.
const SHORTEST_STEP: Duration = Duration::from_millis(200);
const LONGEST_STEP: Duration = Duration::from_secs(4);
/// A daemon that knows no replica to promote delays its next attempt by this time. It is longer than
/// Sentinel's random delay plus the time in which a slow disk saves a vote.
const NO_CANDIDATE_DELAY: Duration = Duration::from_secs(3);
/// How long a vote, or a candidate's reply about itself, is awaited. That reply also counts for this time.
const ANSWER: Duration = Duration::from_secs(1);

/// How many daemons start an election before this one.
///
/// All daemons compute the same order, by a hash that differs for each epoch in which this group voted. (The
/// current epoch may differ between daemons because of other groups.) A daemon that knows no replica to promote
/// comes last: its attempt would only use up an epoch, and the daemons that vote for it would delay their own.
fn rank(group: &Group, cx: &Context<'_>) -> u32 {
    let epoch = group.ballot.epoch.max(group.config_epoch);
    let weight = |run_id: &str| jitter::hash(&[run_id, group.name.as_str()], epoch);
    let own = weight(&cx.shared.my_id);
    let before = group.peers.values().filter(|peer| !peer.is_down() && weight(&peer.run_id) < own).count();
    let last = if group.assessment.can_promote() { 0 } else { group.peers.len() };
    // Another daemon may reach that replica, which may have more than those that this one would choose from.
    let is_missed = |node: &Instance| {
        let silent_since = cx.shared.links.get(node.link).and_then(Link::silent_since);
        node.data().is_some_and(|data| data.was_linked)
            && silent_since.is_some_and(|since| cx.now.since(since) > group.options.down_after / 2)
    };
    let later = if group.replicas.values().any(is_missed) { group.peers.len() + 1 } else { 0 };
    u32::try_from(before + later + last).unwrap_or(u32::MAX)
}

/// How long this daemon waits before its first election. The first daemon starts at once. The others follow in
/// steps that are usually long enough for its vote request to arrive.
pub(super) fn first_delay(group: &Group, cx: &mut Context<'_>) -> Duration {
    if cx.shared.faults.slow() {
        return Duration::from_millis(cx.shared.jitter.below(DESYNC_MS));
    }
    Duration::from_millis(match u64::from(rank(group, cx)) {
        0 => 0,
        rank => rank * RANK_STEP_MS + cx.shared.jitter.below(CHANCE_MS),
    })
}

/// How much longer this daemon waits because other groups have failed too. The request of the first daemon then waits
/// behind the work for these groups. The delay is computed anew each time: more groups may follow, and that daemon may
/// turn out to be down.
pub(super) fn delay_for_other_groups(group: &Group, cx: &Context<'_>) -> Duration {
    let step = STEP_PER_GROUP.saturating_mul(cx.shared.outages.further()).min(LONGEST_EXTRA_STEP);
    if step.is_zero() { step } else { step.saturating_mul(rank(group, cx)) }
}

/// How long this daemon waits after an election without a winner. That election has shown how long a vote takes, so
/// the daemons start this far apart.
fn repeat_delay(group: &Group, failover: &Failover, cx: &mut Context<'_>) -> Duration {
    let took = cx.now.since(failover.election_at).clamp(SHORTEST_STEP, ANSWER);
    let step = doubled(took, failover.lost_elections, LONGEST_STEP);
    let chance = u64::try_from((step / 4).as_millis()).unwrap_or(u64::MAX);
    step.saturating_mul(rank(group, cx)) + Duration::from_millis(cx.shared.jitter.below(chance))
}

/// Until when a daemon that votes now for another one leaves the election to it.
pub(super) fn end_of_wait_after_vote(cx: &mut Context<'_>) -> Time {
    cx.now + ANSWER + Duration::from_millis(cx.shared.jitter.below(DESYNC_MS / 2))
}

/// The peers that have just answered the question about the primary.
fn answering<'g>(group: &'g Group, cx: &Context<'_>) -> impl Iterator<Item = &'g Peer> {
    let (now, recent) = (cx.now, cx.shared.periods.ask_period() * 2);
    let peers = group.peers.values().filter_map(Instance::peer);
    peers.filter(move |peer| peer.answered_at.is_some_and(|at| now.since(at) <= recent))
}

/// Whether enough daemons answer to elect one. Without them, further elections would only raise the epoch.
pub(super) fn can_elect(group: &Group, cx: &Context<'_>) -> bool {
    1 + answering(group, cx).count() >= ballot::needed(group.peers.len(), group.quorum())
}

/// When an attempt may follow the last one. A vote is later than the start of its attempt, so the daemon that made the
/// attempt would always be the next to try. If it knows no replica to promote, it waits longer to let the others go first.
pub(super) fn next_attempt_at(group: &Group, cx: &Context<'_>) -> Option<Time> {
    let usable = group.assessment.can_promote();
    let end = group.attempts.next_at(group.options.failover_timeout * 2, usable && can_elect(group, cx))?;
    let comes_last = end <= cx.now && !cx.shared.faults.slow() && !usable;
    Some(if comes_last { end + NO_CANDIDATE_DELAY } else { end })
}

/// Whether this daemon, which is a candidate, must stand again now in a later epoch.
pub(super) fn is_repeat_due(group: &mut Group, cx: &mut Context<'_>) -> bool {
    let current = cx.shared.current_epoch;
    let Some(failover) = group.failover.as_ref() else { return false };
    if cx.shared.faults.slow() || !failover.own_vote_saved || failover.forced || group.odown_since.is_none() {
        return false;
    }
    let has_voted_since = group.ballot.epoch != failover.epoch;
    // Other groups have brought a later epoch, and votes are only given in that one.
    let overtaken = !has_voted_since && failover.epoch < current && epochs::may_share(group, current, cx);
    if !(overtaken || can_elect(group, cx) && is_lost(group, failover, cx)) {
        return false;
    }
    let again_at = failover.again_at.unwrap_or_else(|| {
        let delay = if overtaken { first_delay(group, cx) } else { repeat_delay(group, failover, cx) };
        cx.now + delay
    });
    if let Some(failover) = &mut group.failover {
        failover.again_at = Some(again_at);
    }
    let due_at = match group.attempts.end_of_votes_delay(group.options.failover_timeout * 2) {
        Some(end) if has_voted_since => again_at.max(end),
        Some(_) | None => again_at,
    };
    cx.due(due_at, "next election") && (overtaken || !is_rival_leading(group, due_at, cx))
}

/// Whether this daemon can't expect to win the election of its attempt: votes have gone elsewhere, and the daemons
/// that answer have voted or are late. Daemons that don't answer aren't waited for.
fn is_lost(group: &Group, failover: &Failover, cx: &mut Context<'_>) -> bool {
    let has_voted = |peer: &Peer| peer.ballot.epoch >= failover.epoch;
    let is_against = |peer: &Peer| has_voted(peer) && !peer.ballot.is_for(&cx.shared.my_id, failover.epoch);
    let is_contested = cx.shared.current_epoch > failover.epoch || answering(group, cx).any(is_against);
    let patience = doubled(ANSWER, failover.lost_elections, LONGEST_STEP);
    is_contested && (answering(group, cx).all(has_voted) || cx.due(failover.election_at + patience, "votes"))
}

/// Whether another daemon that got a vote runs a failover, by its own reply to a question from `since` or later.
/// If there is none of the last second, asks it. A daemon that is down or doesn't reply within a second runs none.
pub(super) fn is_rival_leading(group: &mut Group, since: Time, cx: &mut Context<'_>) -> bool {
    let reported = || group.peers.values().filter_map(Instance::peer).map(|peer| &peer.ballot);
    let open = reported().chain([&group.ballot]).filter(|ballot| ballot.epoch > group.config_epoch);
    let needed = ballot::needed(group.peers.len(), group.quorum());
    let rivals: BTreeSet<(String, bool)> = open
        .filter_map(|ballot| {
            let rival = group.peers.get(ballot.leader.as_deref()?).filter(|rival| !rival.is_down())?;
            // A candidate votes for itself, whether it has reported that or not.
            let others = group.peers.values().filter(|peer| peer.name != rival.name);
            let others = others.filter_map(Instance::peer).map(|peer| &peer.ballot);
            let votes = 1 + ballot::votes(&group.ballot, others, &rival.name, ballot.epoch);
            Some((rival.name.clone(), votes >= needed))
        })
        .collect();
    // All of them are asked at once.
    rivals.iter().filter(|(name, has_won)| leads(group, name, *has_won, since, cx)).count() > 0
}

/// Whether a daemon runs a failover, or has finished one. `has_won`: it has enough votes, but may not know it yet.
fn leads(group: &mut Group, name: &str, has_won: bool, since: Time, cx: &mut Context<'_>) -> bool {
    let Some(config) = group.peers.get(name).and_then(Instance::peer).map(|peer| &peer.config) else {
        return false;
    };
    let answered = config.asked_at.is_some_and(|at| config.is_answered_since(at));
    let is_at_work = config.fails_over && (has_won || !config.seeks_votes);
    // Its hello may still be on its way. One that is never confirmed must not prevent this daemon's failover.
    let has_finished = config.epoch > group.config_epoch && cx.now < since + ANSWER;
    match config.asked_at.filter(|at| *at >= since) {
        Some(at) if !cx.due(at + ANSWER, "the leader's answer") => !answered || is_at_work || has_finished,
        Some(_) if !answered => false,
        Some(_) | None => {
            cx.wake_at(cx.now + ANSWER, "the leader's answer");
            newer_config::ask_config(group, name, cx)
        }
    }
}
