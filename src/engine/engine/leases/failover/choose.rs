//! When the new primary is chosen, and what happens if there is no choice.

use std::time::Duration;

use super::candidates::{any_holds_recorded_data, best, choose_restarted, is_recorded_primary, replacement};
use super::held_lease::HeldLease;
use super::instance::Instance;
use super::lease::Primary;
use super::linked;
use super::messages::Listed;
use super::progress::{Failover, SWITCHOVER};
use super::rules::Rule;
use super::state::FailoverMachine;
use crate::types::ids::PodUid;
use crate::types::lease::Purpose;
use crate::types::time::Time;

/// What follows from the present answers.
pub(crate) enum Choice {
    /// Promote this replica.
    Candidate(Instance),
    /// Wait for answers that are under way.
    Wait,
    /// Ask the nodes again.
    AskAgain,
    /// No node can be promoted, and no earlier candidate can become a primary any more.
    None {
        /// No node holds the recorded history.
        no_recorded_data: bool,
    },
}

/// Chooses the replica that takes the place of the recorded primary.
pub(crate) fn candidate(
    machine: &FailoverMachine,
    hold: &HeldLease,
    failover: &Failover,
    now: Time,
) -> Choice {
    if is_stopped_switchover(machine, hold, failover) {
        return Choice::AskAgain;
    }
    let previous = failover.candidate.as_ref().filter(|candidate| can_serve(machine, hold, candidate));
    let continued = previous.filter(|candidate| !hold.not_promoted.contains(&candidate.run_id));
    let replica = || replacement(machine, hold, failover.from.as_ref());
    // If no other node can be promoted, the same one is tried again.
    let retried = || previous.cloned();
    let no_recorded_data = !any_holds_recorded_data(&hold.fences, &hold.lease);
    let waited = now >= hold.claimed_at + machine.config.cold_start_wait;
    let is_recorded = |(uid, node): (&PodUid, &Listed)| {
        hold.lease.primary.as_ref().is_some_and(|primary| is_recorded_primary(primary, uid, node))
    };
    let all_there =
        machine.nodes.len() > hold.lease.replicas.allowed.len() && machine.nodes.iter().any(is_recorded);
    let all = all_reported_data(machine, hold) && (all_there || waited);
    let has_reported = |node: (&PodUid, &Listed)| is_recorded(node) && hold.fences.status(node.0).is_some();
    let awaited = primary_data_pending(machine, hold, hold.lease.primary.as_ref())
        || machine.awaits_last_primary && !machine.nodes.iter().any(has_reported);
    let restarted = || {
        let may = hold.target.is_none() && no_recorded_data && !awaited && (all || waited);
        let best = may.then(|| choose_restarted(&hold.fences, &machine.nodes, &hold.lease, all)).flatten();
        best.filter(|best| {
            machine.may_promote_empty
                || linked::missed_by(best, &hold.lease, &hold.fences, &machine.nodes).is_empty()
        })
    };
    let last_resort = || choose_empty(machine, hold);
    // A node that is down, or that was just asked again, may still answer.
    let is_pending = machine.nodes.keys().any(|uid| hold.fences.awaits_answer(uid));
    match continued.cloned().or_else(replica).or_else(retried).or_else(restarted).or_else(last_resort) {
        // A node that just restarted may hold data.
        Some(candidate) if is_pending && is_empty(hold, &candidate) => Choice::Wait,
        Some(candidate) => Choice::Candidate(candidate),
        // Nodes that haven't answered may hold the recorded history.
        None if no_recorded_data
            && (awaited || !all && !waited)
            && hold.fences.statuses().next().is_some() =>
        {
            Choice::AskAgain
        }
        None if is_pending => Choice::Wait,
        None if tried_cannot_be_promoted(machine, hold, failover, now) => Choice::None { no_recorded_data },
        None => Choice::AskAgain,
    }
}

/// Chooses an empty replica, so that a cache comes back without its primary. All nodes that are up must be empty, and
/// the wait for the primary must be over, or an administrator accepts the loss.
fn choose_empty(machine: &FailoverMachine, hold: &HeldLease) -> Option<Instance> {
    let is_accepted = hold.target.as_ref().map(|target| target.accepts_loss);
    let has_waited = is_accepted.unwrap_or(machine.may_promote_empty && is_wanted(machine, hold));
    let is_empty =
        |uid: &PodUid, node: &Listed| hold.fences.status(uid).map_or(node.down, |status| status.empty);
    if !has_waited || !machine.nodes.iter().all(|(uid, node)| is_empty(uid, node)) {
        return None;
    }
    let is_named = |uid: &PodUid| hold.target.as_ref().is_none_or(|target| target.uid == *uid);
    best(hold.fences.statuses(), &machine.nodes, |uid, status| status.busy || !is_named(uid))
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
/// other one. Or a pause has begun before any candidate was chosen.
pub(crate) fn is_false_alarm(
    machine: &FailoverMachine,
    hold: &HeldLease,
    failover: &Failover,
    now: Time,
) -> bool {
    let lives = failover.from.as_ref().is_some_and(|from| hold.fences.is_primary(from) == Some(true));
    let stays = lives && !is_wanted(machine, hold) || is_stopped_switchover(machine, hold, failover);
    let is_paused =
        machine.is_paused && !hold.forced && failover.why != SWITCHOVER && failover.tried.is_empty();
    is_paused || stays && tried_cannot_be_promoted(machine, hold, failover, now)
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
