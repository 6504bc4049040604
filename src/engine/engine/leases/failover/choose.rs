//! Chooses the new primary among the fenced nodes.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use super::fences::Fences;
use super::held_lease::HeldLease;
use super::instance::Instance;
use super::lease::{GroupLease, Primary};
use super::lineage::belongs_to_group;
use super::messages::{Listed, NodeStatus, Role, Target};
use super::progress::{Failover, SWITCHOVER};
use super::rules::Rule;
use super::state::FailoverMachine;
use crate::engine::select::{self, Candidate, Holding};
use crate::engine::switchover::MAX_LAG;
use crate::protocol::copy::DataCopy;
use crate::types::explanation::Obstacle;
use crate::types::ids::PodUid;
use crate::types::lease::Purpose;
use crate::types::time::Time;

/// Identifies the process that reported this status; `None` if its Pod is no longer listed.
pub(crate) fn instance(
    uid: &PodUid,
    status: &NodeStatus,
    nodes: &BTreeMap<PodUid, Listed>,
) -> Option<Instance> {
    let Listed { pod, address, .. } = nodes.get(uid)?;
    let (pod, address) = (pod.clone(), address.clone());
    Some(Instance { pod, uid: uid.clone(), address, run_id: status.run_id.clone() })
}

/// Whether a node's data is of the recorded history. If none is recorded, any history will do.
pub(crate) fn has_recorded_history(status: &NodeStatus, primary: Option<&Primary>) -> bool {
    let Some(Primary { replication_id: recorded, .. }) = primary else { return true };
    recorded.is_empty() || status.replication_id == *recorded || status.earlier_id == *recorded
}

fn any_has_data(fences: &Fences) -> bool {
    fences.statuses().any(|(_, status)| !status.empty)
}

fn as_candidate(name: String, status: &NodeStatus, is_excluded: bool) -> Candidate {
    Candidate {
        name,
        run_id: status.run_id.to_string(),
        stray: status.role == Role::Primary,
        followed: false,
        holding: Holding::All,
        lags: false,
        refuses: false,
        priority: status.priority,
        offset: status.offset,
        is_excluded,
    }
}

/// The best node by Sentinel's rules, among the eligible ones. Only `is_excluded` decides whether an empty
/// node can be chosen.
fn best<'g>(
    all: impl Iterator<Item = (&'g PodUid, &'g NodeStatus)>,
    nodes: &BTreeMap<PodUid, Listed>,
    is_excluded: impl Fn(&PodUid, &NodeStatus) -> bool,
) -> Option<Instance> {
    let all: Vec<(&PodUid, &NodeStatus)> = all.collect();
    let candidates: Vec<Candidate> = all
        .iter()
        .map(|(uid, status)| as_candidate(uid.to_string(), status, is_excluded(uid, status)))
        .collect();
    let best = select::best(&candidates)?;
    let (uid, status) = all.into_iter().find(|(uid, _)| uid.as_str() == best.name)?;
    instance(uid, status, nodes)
}

/// Whether a node holds the recorded history completely, as far as the primary sent it. A node that has
/// restarted may lack the last writes, although its file has the same replication id.
fn holds_recorded_data(status: &NodeStatus, lease: &GroupLease) -> bool {
    status.was_linked && has_recorded_history(status, lease.primary.as_ref())
}

/// What excludes a node from the choice of [`choose_replica`], apart from its priority. `data`: any node has
/// data.
fn obstacle(status: &NodeStatus, lease: &GroupLease, data: bool) -> Option<Obstacle> {
    if status.busy {
        Some(Obstacle::Synchronizing)
    } else if (data && status.empty) || !holds_recorded_data(status, lease) {
        Some(Obstacle::LacksData)
    } else {
        None
    }
}

/// Chooses the replica to promote by Sentinel's rules. Excluded are the old primary, unless it already became
/// a replica; nodes in `not_promoted`; nodes that load or are in a full synchronization; nodes that have
/// restarted or have another history; and empty nodes, if any node has data.
///
/// A node that was promoted while the primary was away comes first. A restarted node is chosen if it certainly has more.
/// The old primary keeps its role if its files may have more, and all replicas were cut off before it stopped.
fn choose_replica(machine: &FailoverMachine, hold: &HeldLease, from: Option<&Instance>) -> Option<Instance> {
    let (fences, nodes, line) = (&hold.fences, &machine.nodes, recorded_line(hold.lease.primary.as_ref()));
    let is_old = |uid: &PodUid, status: &NodeStatus| {
        status.role == Role::Primary && from.is_some_and(|from| from.is(uid, &status.run_id))
    };
    // Such a primary serves reads and has its files. A successor without a file would accept writes and save none.
    let may_answer =
        |from: &Instance| fences.awaits_answer(&from.uid) || fences.is_primary(from) == Some(true);
    let has_full_disk = machine.primary_cannot_save && from.is_some_and(may_answer)
        || fences.statuses().any(|(uid, it)| is_old(uid, it) && it.busy && !it.loading);
    let usable = || {
        fences.statuses().filter(|(uid, status)| {
            let details = fences.details(uid);
            // A replica that has no room for a synchronization shows only that it has no link.
            let is_unlinked = status.role != Role::Primary && !status.linked;
            let lacks_files = details.rewrites || details.cannot_save || is_unlinked;
            let is_unfit = status.busy || has_full_disk && lacks_files;
            !is_old(uid, status)
                && !is_unfit
                && !hold.not_promoted.contains(&status.run_id)
                && nodes.contains_key(*uid)
        })
    };
    if let Some((uid, status)) =
        usable().find(|(uid, it)| it.role == Role::Primary && fences.details(uid).stands_in)
    {
        return instance(uid, status, nodes);
    }
    let data = any_has_data(fences);
    let is_whole =
        |status: &NodeStatus| status.priority != 0 && obstacle(status, &hold.lease, data).is_none();
    let whole = || usable().filter(|(_, status)| is_whole(status));
    let has_more =
        |one: &PodUid, other: &PodUid| fences.copy(one).beyond_on(&line, &fences.copy(other)).is_certain();
    // Before strict mode has its first record, the priority must not cost a confirmed write.
    let is_strict = machine.strict.is_set;
    let replica = best(whole(), nodes, |uid, _| is_strict && whole().any(|(other, _)| has_more(other, uid)))?;
    let restarted = usable().filter(|(uid, it)| !it.was_linked && fences.copy(uid).descends_from(&line));
    let is_passed =
        |uid: &PodUid| fences.is_surpassed(uid, &line) || !whole().all(|(other, _)| has_more(uid, other));
    let may_have_more = |uid: &PodUid, status: &NodeStatus| {
        let is_home = from.zip(nodes.get(uid)).is_some_and(|(from, node)| from.pod == node.pod);
        let is_cut_off = |other: &PodUid| {
            fences.details(uid).earlier.is_some_and(|earlier| fences.copy(other).ends_before(earlier.end))
        };
        is_home && !status.empty && !fences.is_surpassed(uid, &line) && whole().all(|(it, _)| is_cut_off(it))
    };
    best(restarted, nodes, |uid, _| is_passed(uid))
        .or_else(|| best(usable(), nodes, |uid, status| !may_have_more(uid, status)))
        .or(Some(replica))
}

/// The stream of the recorded primary.
pub(super) fn recorded_line(primary: Option<&Primary>) -> DataCopy {
    primary.map(|primary| DataCopy::new(&primary.replication_id, primary.offset, false)).unwrap_or_default()
}

/// The replicas as candidates, if all of them could be fenced and reported what `statuses` has. Each has what
/// prevents its promotion. The names are those of `statuses`.
pub(crate) fn preview(
    statuses: &[(String, NodeStatus)],
    lease: &GroupLease,
) -> Vec<(Candidate, Option<Obstacle>)> {
    let data = statuses.iter().any(|(_, status)| !status.empty);
    let all = statuses.iter().map(|(name, status)| {
        let obstacle = obstacle(status, lease, data);
        (as_candidate(name.clone(), status, obstacle.is_some()), obstacle)
    });
    all.collect()
}

/// Whether any node holds the recorded history. An empty node counts only if all nodes are empty.
pub(crate) fn any_holds_recorded_data(fences: &Fences, lease: &GroupLease) -> bool {
    let data = any_has_data(fences);
    fences.statuses().any(|(_, status)| holds_recorded_data(status, lease) && (!status.empty || !data))
}

/// Whether a node is the recorded primary, or a recreated Pod of the same name.
pub(crate) fn is_recorded_primary(primary: &Primary, uid: &PodUid, node: &Listed) -> bool {
    *uid == primary.instance.uid || node.pod == primary.instance.pod
}

/// Chooses the primary when no node holds the recorded history. Data nodes lose their replication id when
/// they restart, and the replicas of a restarted primary adopt its new id. The recorded primary's Pod comes
/// first, also if it was recreated under the same name, unless another node contains its
/// data. Next comes the best of the others. An empty node is chosen only if `all` nodes have answered and all
/// are empty.
pub(crate) fn choose_restarted(
    fences: &Fences,
    nodes: &BTreeMap<PodUid, Listed>,
    lease: &GroupLease,
    all: bool,
) -> Option<Instance> {
    let recorded = &lease.primary.as_ref()?.instance;
    let data = any_has_data(fences);
    let line = recorded_line(lease.primary.as_ref());
    // A node that isn't known to belong to the group can hold any data.
    let known = |uid: &PodUid, status: &NodeStatus| {
        nodes.get(uid).is_some_and(|node| belongs_to_group(lease, (uid, &node.pod), status))
    };
    let eligible = fences.statuses().filter(|(uid, status)| {
        !status.busy && (if status.empty { all && !data } else { known(uid, status) })
    });
    let (uid, status) = eligible.min_by_key(|(uid, status)| {
        let number = pod_order(uid, nodes);
        let same = *uid == &recorded.uid || number.is_some_and(|(_, pod)| pod == recorded.pod);
        let followed = status.role == Role::Primary;
        (fences.is_surpassed(uid, &line), !same, !followed, Reverse(status.offset), number)
    })?;
    instance(uid, status, nodes)
}

/// Chooses the target of a planned switchover: a replica of the primary's own history whose link is up and
/// which isn't far behind. If an administrator requested a target, only that node is considered.
pub(crate) fn switchover_target(
    hold: &HeldLease,
    nodes: &BTreeMap<PodUid, Listed>,
    from: Option<&Instance>,
    leader: &NodeStatus,
) -> Option<Instance> {
    let stays = |uid: &PodUid| nodes.get(uid).is_some_and(|node| !node.leaving);
    let is_excluded = |uid: &PodUid, status: &NodeStatus| {
        status.role == Role::Primary
            || status.busy
            || !status.linked
            || status.replication_id != leader.replication_id
            || leader.offset.saturating_sub(status.offset) > MAX_LAG
            || !stays(uid)
            || from.is_some_and(|from| from.is(uid, &status.run_id))
    };
    match &hold.target {
        Some(target) => named(hold, target, nodes, |status| is_excluded(&target.uid, status)),
        None => best(hold.fences.statuses(), nodes, is_excluded),
    }
}

/// The node that an administrator requested, unless it is excluded or must never be promoted.
fn named(
    hold: &HeldLease,
    target: &Target,
    nodes: &BTreeMap<PodUid, Listed>,
    is_excluded: impl Fn(&NodeStatus) -> bool,
) -> Option<Instance> {
    let status = hold.fences.status(&target.uid).filter(|status| !is_excluded(status))?;
    (status.priority != 0 || target.accepts_loss).then(|| instance(&target.uid, status, nodes)).flatten()
}

/// Chooses the replica that replaces a primary that is down. If an administrator requested a target, only that
/// node is considered. With ACCEPT-LOSS the target may lack writes, but it may not be empty while another
/// node has data.
fn replacement(machine: &FailoverMachine, hold: &HeldLease, from: Option<&Instance>) -> Option<Instance> {
    let nodes = &machine.nodes;
    let Some(target) = &hold.target else {
        return choose_replica(machine, hold, from);
    };
    let data = any_has_data(&hold.fences);
    named(hold, target, nodes, |status| {
        let obstacle = obstacle(status, &hold.lease, data);
        let is_accepted = target.accepts_loss && !status.empty;
        obstacle.is_some_and(|obstacle| !(is_accepted && obstacle.costs_only_writes()))
            || hold.not_promoted.contains(&status.run_id)
            || status.role == Role::Primary && from.is_some_and(|from| from.is(&target.uid, &status.run_id))
    })
}

/// Sorts Pods in the same order for all members: by their number, if they have one.
pub(crate) fn pod_order<'n>(uid: &PodUid, nodes: &'n BTreeMap<PodUid, Listed>) -> Option<(usize, &'n str)> {
    nodes.get(uid).map(|node| (node.pod.len(), node.pod.as_str()))
}

// === When to choose, and what to do if there is no choice ===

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
        may.then(|| choose_restarted(&hold.fences, &machine.nodes, &hold.lease, all)).flatten()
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
