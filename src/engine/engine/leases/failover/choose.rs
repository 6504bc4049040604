//! When the new primary is chosen, and what happens if there is no choice.

use std::time::Duration;

use super::held_lease::Grounds;
use super::held_lease::HeldLease;
use super::instance::Instance;
use super::lease::Primary;
use super::lineage::{self, is_recorded_primary};
use super::messages::instance;
use super::progress::{Failover, SWITCHOVER};
use super::rules::Rule;
use super::situation;
use super::state::FailoverMachine;
use crate::engine::policy::{self, Disk, Refusal, Situation, Verdict};
use crate::types::lease::Purpose;
use crate::types::time::Time;

/// What follows from the present answers.
pub(crate) enum Choice {
    /// Promote this server. There are no grounds if an earlier choice is continued.
    Candidate(Instance, Option<Grounds>),
    /// Wait for answers that are under way.
    Wait,
    /// Ask the nodes again.
    AskAgain,
    /// No node can be promoted, and no earlier candidate can become a primary any more.
    None,
}

/// Asks the failover policy, once the answers that could change its decision have arrived.
pub(crate) fn candidate(
    machine: &FailoverMachine,
    hold: &HeldLease,
    failover: &Failover,
    now: Time,
) -> Choice {
    if is_stopped_switchover(machine, hold, failover) {
        return Choice::AskAgain;
    }
    // A recorded candidate may have been promoted already.
    let recorded = failover.candidate.as_ref().filter(|candidate| can_serve(machine, hold, candidate));
    if let Some(candidate) = recorded.filter(|candidate| !hold.not_promoted.contains(&candidate.run_id)) {
        return Choice::Candidate(candidate.clone(), None);
    }
    let situation = situation::under_claim(machine, hold, now);
    let decision = policy::decide(&situation);
    // A node that is down, or that was just asked again, may still answer.
    let is_pending = machine.nodes.keys().any(|uid| hold.fences.awaits_answer(uid));
    let is_primary_pending = is_primary_expected(machine, hold, &situation, &decision.verdict);
    // A longer wait releases the Lease, so that an administrator's request can get it.
    let held_until = hold.claimed_at + machine.config.cold_start_wait;
    match decision.verdict {
        _ if is_primary_pending => return Choice::Wait,
        Verdict::Promote { node, lack } => match promotable(machine, hold, &node) {
            Some(chosen) if is_pending && is_empty(hold, &chosen) => return Choice::Wait,
            Some(chosen) if now < held_until && may_be_leftover(hold, &situation, &chosen) => {
                return Choice::AskAgain;
            }
            Some(chosen) => return Choice::Candidate(chosen, Some(Grounds { rules: decision.rules, lack })),
            None => {}
        },
        Verdict::AwaitLoading { .. } if now < held_until => return Choice::AskAgain,
        Verdict::Wait { until } if until <= held_until => return Choice::AskAgain,
        Verdict::NeedsPerson(Refusal::Paused) => return Choice::None,
        Verdict::Keep | Verdict::AwaitLoading { .. } | Verdict::Wait { .. } | Verdict::NeedsPerson(_) => {}
    }
    if is_pending {
        Choice::Wait
    } else if tried_cannot_be_promoted(machine, hold, failover, now) {
        Choice::None
    } else {
        Choice::AskAgain
    }
}

/// A claim doesn't wait for the answer of a primary that is down, unless there is a sign that it runs, or its
/// successor may lack writes.
fn is_primary_expected(
    machine: &FailoverMachine,
    hold: &HeldLease,
    situation: &Situation,
    verdict: &Verdict,
) -> bool {
    let Some(committed) = &hold.lease.primary else { return false };
    let Some(uid) = situation::primary_pod(machine, committed) else { return false };
    let monitored = machine.monitored.as_ref().map(|monitored| &monitored.primary);
    let has_answered = monitored.is_some_and(|it| {
        it.restart.is_some() || it.demoted_at().is_some() || it.server.report.disk == Disk::Fails
    });

    let chosen = verdict.promoted().and_then(|name| situation.replica(name));
    hold.fences.awaits_answer(uid)
        && (has_answered || chosen.is_some_and(|node| !policy::stayed_connected(situation, node)))
}

/// Whether an empty primary would be replaced by a file that may yet turn out to be left over in a cache.
fn may_be_leftover(hold: &HeldLease, situation: &Situation, chosen: &Instance) -> bool {
    let primary = &situation.primary.server;
    primary.answers() && primary.has_nothing() && hold.fences.details(&chosen.uid).is_persistence_pending
}

/// The process that the policy has chosen. An empty one isn't promoted beside a Pod with unknown data: that is
/// `DataDiverged`, and an administrator decides.
fn promotable(machine: &FailoverMachine, hold: &HeldLease, name: &str) -> Option<Instance> {
    let (uid, _) = machine.nodes.iter().find(|(_, node)| situation::name_of(node) == name)?;
    let status = hold.fences.status(uid)?;
    if status.empty && !lineage::nodes_with_unknown_data(&hold.lease, &hold.fences, &machine.nodes).is_empty()
    {
        return None;
    }
    instance(uid, status, &machine.nodes)
}

/// Whether every listed node has answered over a fenced connection, or isn't waited for any more: it is down,
/// or hasn't answered for a while. A node whose connection broke is waited for again, because it may be a
/// candidate that was promoted just before.
pub(crate) fn all_answered_or_skipped(machine: &FailoverMachine, hold: &HeldLease, now: Time) -> bool {
    let over = hold.claimed_at + machine.config.fence_wait;
    machine.nodes.iter().all(|(uid, node)| {
        let silent = || hold.fences.waits_until(uid, over).is_some_and(|until| now >= until);
        hold.fences.status(uid).is_some() || node.down || silent()
    })
}

/// Whether every listed node has reported what data it holds.
pub(crate) fn all_reported_data(machine: &FailoverMachine, hold: &HeldLease) -> bool {
    machine.nodes.keys().all(|uid| hold.fences.status(uid).is_some_and(|status| !status.loading))
}

/// Whether the recorded primary is about to report what data it holds: it is loading, or its answer is
/// pending. This is waited for without a limit, because any other node may hold less.
pub(crate) fn primary_data_pending(
    machine: &FailoverMachine,
    hold: &HeldLease,
    recorded: Option<&Primary>,
) -> bool {
    let Some(recorded) = recorded else { return false };
    let mut nodes = machine.nodes.iter();
    nodes.any(|(uid, node)| {
        let loads = || hold.fences.status(uid).is_some_and(|status| status.loading);
        is_recorded_primary(recorded, uid, node) && (hold.fences.awaits_answer(uid) || loads())
    })
}

/// Whether enough nodes have answered for a choice. Without a Lease all listed nodes must answer, until a
/// time limit.
pub(crate) fn can_choose(machine: &FailoverMachine, now: Time) -> bool {
    let Some(hold) = &machine.hold else { return false };
    let early = now < hold.claimed_at + machine.config.cold_start_wait;
    if hold.kind == Purpose::Missing && early {
        all_reported_data(machine, hold)
    } else {
        all_answered_or_skipped(machine, hold, now)
    }
}

/// Whether the recorded candidate is still the same process and can be promoted.
pub(crate) fn can_serve(machine: &FailoverMachine, hold: &HeldLease, candidate: &Instance) -> bool {
    let by_run = machine.config.rules.applies(Rule::RunId);
    hold.fences
        .status(&candidate.uid)
        .is_some_and(|status| !by_run || (status.run_id == candidate.run_id && !status.busy && !status.empty))
}

/// Whether an administrator or enough members want the primary replaced, even if that loses writes.
fn is_wanted(machine: &FailoverMachine, hold: &HeldLease) -> bool {
    hold.forced
        || machine.gathered.as_ref().is_some_and(|(gathered, _)| {
            hold.lease.primary.as_ref().is_some_and(|primary| gathered.is_about(primary))
        })
}

/// Whether this is a planned switchover that has stopped, while the old primary may still accept writes. Then no
/// replica is promoted: it would lack them. A primary that doesn't answer this member may well answer clients.
fn is_stopped_switchover(machine: &FailoverMachine, hold: &HeldLease, failover: &Failover) -> bool {
    failover.why == SWITCHOVER
        && !is_wanted(machine, hold)
        && failover.from.as_ref().is_some_and(|from| hold.fences.is_primary(from) != Some(false))
        && !failover.tried.iter().any(|candidate| hold.fences.is_primary(candidate) == Some(true))
}

/// Whether there is nothing to do: no failover is wanted any more, the old primary works, and there can be no
/// other one.
pub(crate) fn is_false_alarm(
    machine: &FailoverMachine,
    hold: &HeldLease,
    failover: &Failover,
    now: Time,
) -> bool {
    let lives = failover.from.as_ref().is_some_and(|from| hold.fences.is_primary(from) == Some(true));
    let stays = lives && !is_wanted(machine, hold) || is_stopped_switchover(machine, hold, failover);
    stays && tried_cannot_be_promoted(machine, hold, failover, now)
}

/// Whether every candidate so far is fenced and is a replica, or has ended. Any other may still be promoted
/// by a command that is on its way.
pub(crate) fn tried_cannot_be_promoted(
    machine: &FailoverMachine,
    hold: &HeldLease,
    failover: &Failover,
    now: Time,
) -> bool {
    let cannot_be_promoted =
        |candidate: &Instance| hold.fences.is_replica(candidate) || is_gone(machine, hold, candidate, now);
    !machine.config.rules.applies(Rule::Tried) || failover.tried.iter().all(cannot_be_promoted)
}

/// Whether a process is known to have ended: either another process answers in its place, or its Pod is no
/// longer listed, and no command of an earlier claim can still be on its way to it.
pub(crate) fn is_gone(machine: &FailoverMachine, hold: &HeldLease, candidate: &Instance, now: Time) -> bool {
    match hold.fences.status(&candidate.uid) {
        Some(status) => status.run_id != candidate.run_id,
        None => {
            !machine.nodes.contains_key(&candidate.uid)
                && now >= hold.claimed_at + Duration::from_secs(hold.lease.seconds)
        }
    }
}

pub(crate) fn is_empty(hold: &HeldLease, instance: &Instance) -> bool {
    hold.fences.status(&instance.uid).is_some_and(|status| status.empty)
}
