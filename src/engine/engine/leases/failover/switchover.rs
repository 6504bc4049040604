//! A planned switchover under a claim. [`crate::engine::switchover`] decides the steps, and they are carried
//! out here over the fenced connections.
//!
//! A failure at any moment leaves no second primary. An unfinished switchover is continued like any other
//! claim: the next claimant finds either a working primary or a replica to promote.

use std::time::Duration;

use super::held_lease::{After, HeldLease, Stage};
use super::instance::Instance;
use super::messages::{Command, NodeStatus, Output, Role, instance};
use super::progress::Step;
use super::state::FailoverMachine;
use crate::engine::policy::Rank;
use crate::engine::switchover::{MAX_LAG, Next, OldPrimary, Reports};
use crate::types::time::Time;

/// Chooses the candidate of a planned switchover. Nothing is changed yet. Returns false if no switchover is
/// planned, or if it was cancelled.
pub(crate) fn choose_target(machine: &mut FailoverMachine, now: Time, out: &mut Vec<Output>) -> bool {
    let Some(hold) = &machine.hold else { return false };
    let Some(planned) = hold.planned else { return false };
    let from = hold.failover().and_then(|failover| failover.from.clone());
    let leading = from.as_ref().filter(|from| hold.fences.is_primary(from) == Some(true));
    let leader = leading.and_then(|from| hold.fences.status(&from.uid));
    let chosen = leader.and_then(|leader| target(machine, hold, leader));
    if let Some(chosen) = chosen {
        let lease = hold.with_progress(now, |failover| {
            failover.step = Step::Chosen;
            failover.tried.push(chosen.clone());
            failover.candidate = Some(chosen);
        });
        machine.put(lease, After::Go(Stage::HandOver), now, out);
        return true;
    }
    let is_stalled =
        from.is_some_and(|from| hold.fences.status(&from.uid).is_none()) && is_primary_connected(machine);
    if leader.is_none() && !is_stalled || now >= planned.deadline() {
        stop_switchover(machine, now, out);
        return false;
    }
    machine.refresh(Duration::ZERO, now, out);
    true
}

/// Whether monitoring still has a connection to the primary. A slow command may then be all that delays its reply.
fn is_primary_connected(machine: &FailoverMachine) -> bool {
    machine.monitored.as_ref().is_some_and(|monitored| monitored.primary.server.answers())
}

/// The replica that an administrator has named, or else the best one. It must be linked to the primary, and not far behind.
fn target(machine: &FailoverMachine, hold: &HeldLease, leader: &NodeStatus) -> Option<Instance> {
    let accepts_loss = hold.target.as_ref().is_some_and(|target| target.accepts_loss);
    let eligible = hold.fences.statuses().filter(|(uid, status)| {
        hold.target.as_ref().is_none_or(|target| target.uid == **uid)
            && machine.nodes.get(*uid).is_some_and(|node| !node.leaving)
            && (status.priority != 0 || accepts_loss)
            && status.role != Role::Primary
            && status.linked
            && !status.busy
            && status.replication_id == leader.replication_id
            && leader.offset.saturating_sub(status.offset) <= MAX_LAG
    });
    let (uid, status) = eligible.min_by_key(|(uid, status)| {
        let fitness = hold.fences.details(uid).fitness(!machine.unready.contains(*uid));
        Rank::among_equals(fitness, status.priority, status.offset, status.run_id.as_str(), uid.as_str())
    })?;
    instance(uid, status, &machine.nodes)
}

/// The steps between the record of the candidate and its promotion. The last one enters the next stage.
pub(crate) fn hand_over(machine: &mut FailoverMachine, now: Time, out: &mut Vec<Output>) {
    let Some(hold) = &mut machine.hold else { return };
    let recorded =
        hold.failover().and_then(|failover| Some((failover.from.clone()?, failover.candidate.clone()?)));
    let (Some((from, candidate)), Some(planned)) = (recorded, &mut hold.planned) else {
        return stop_switchover(machine, now, out);
    };
    let fences = &hold.fences;
    let is_lost = |instance: &Instance| match fences.status(&instance.uid) {
        Some(status) => status.run_id != instance.run_id,
        None => !fences.awaits_answer(&instance.uid),
    };
    let Some(node) = machine.nodes.get(&candidate.uid).filter(|_| !is_lost(&from) && !is_lost(&candidate))
    else {
        return stop_switchover(machine, now, out);
    };
    let reports = fences.status(&from.uid).zip(fences.status(&candidate.uid)).map(|(old, new)| Reports {
        old_primary: match &old.role {
            Role::Primary => OldPrimary::Primary,
            Role::Replica { of } if *of == node.address => OldPrimary::FollowsCandidate,
            Role::Replica { .. } => OldPrimary::FollowsAnother,
        },
        linked: new.linked && new.replication_id == old.replication_id,
        sent: old.offset,
        received: new.offset,
    });
    let (instance, command) = match planned.next(reports, now) {
        Next::Wait => return,
        Next::AskBoth => {
            machine.refresh(Duration::ZERO, now, out);
            return;
        }
        Next::AskCandidate => (candidate, Command::Ask),
        Next::BlockWrites => (from, Command::BlockWrites(planned.pause)),
        Next::Demote => (from, Command::Demote(node.address.clone())),
        Next::Promote => {
            (hold.stage, hold.planned) = (Stage::Promote, None);
            machine.successor = hold.failover().map(|failover| (failover.epoch, candidate.run_id));
            return;
        }
        Next::Undo => return stop_switchover(machine, now, out),
    };
    machine.send_command(&instance.uid, &instance.run_id, command, now, out);
}

/// Whether the target is promoted also if the switchover fails.
pub(super) fn may_force(machine: &FailoverMachine, hold: &HeldLease) -> bool {
    !machine.is_coordinated && hold.target.as_ref().is_some_and(|target| target.accepts_loss)
}

/// Stops the switchover. The further steps depend on the nodes' roles: a primary that may still work stays,
/// and without one the candidate is promoted. With ACCEPT-LOSS it is promoted in both cases.
fn stop_switchover(machine: &mut FailoverMachine, now: Time, out: &mut Vec<Output>) {
    let forced = machine.hold.as_ref().is_some_and(|hold| may_force(machine, hold));
    let Some(hold) = &mut machine.hold else { return };
    let held = hold.planned.take().is_some_and(|planned| planned.blocked_at.is_some());
    hold.forced = forced;
    hold.stage = Stage::Choose;
    let from = hold.failover().and_then(|failover| failover.from.clone());
    if let (Some(from), true) = (from, held) {
        machine.send_command(&from.uid, &from.run_id, Command::UnblockWrites, now, out);
    }
}

/// The old primary, if a switchover has made it the candidate's replica. This is asked at the commit, when no
/// other node follows the candidate because of this claim.
pub(crate) fn demoted_primary(machine: &FailoverMachine, hold: &HeldLease) -> Option<Instance> {
    let failover = hold.failover()?;
    let (from, candidate) = (failover.from.as_ref()?, failover.candidate.as_ref()?);
    let status = hold.fences.status(&from.uid).filter(|status| status.run_id == from.run_id)?;
    let address = &machine.nodes.get(&candidate.uid)?.address;
    matches!(&status.role, Role::Replica { of } if of == address).then(|| from.clone())
}

/// After the commit: disconnects the clients of the old primary, and ends the pause of its writes.
pub(crate) fn disconnect_clients(machine: &mut FailoverMachine, now: Time, out: &mut Vec<Output>) {
    let Some(hold) = &mut machine.hold else { return };
    let Some(old) = hold.demoted_primary.take() else { return };
    if hold.fences.status(&old.uid).is_some_and(|status| status.run_id == old.run_id) {
        machine.send_command(&old.uid, &old.run_id, Command::DisconnectClients, now, out);
    }
}
