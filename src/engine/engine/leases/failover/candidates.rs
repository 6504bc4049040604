//! Which of the fenced nodes can become the primary, and which is the best.

use std::collections::BTreeMap;

use super::fences::Fences;
use super::held_lease::HeldLease;
use super::instance::Instance;
use super::lease::{GroupLease, Primary};
use super::lineage::{belongs_to_group, recorded_line};
use super::messages::{Listed, NodeStatus, Role, Target};
use super::state::FailoverMachine;
use crate::engine::fence::messages::{Details, Lag};
use crate::engine::select::{self, Candidate, Origin, Standing};
use crate::engine::switchover::MAX_LAG;
use crate::types::explanation::Obstacle;
use crate::types::ids::PodUid;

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
        run_id: status.run_id.to_string(),
        stray: status.role == Role::Primary,
        priority: status.priority,
        offset: status.offset,
        is_excluded,
        ..Candidate::named(name)
    }
}

/// The best node by Sentinel's rules, among the eligible ones. Only `is_excluded` decides whether an empty
/// node can be chosen.
pub(super) fn best<'g>(
    all: impl Iterator<Item = (&'g PodUid, &'g NodeStatus)>,
    nodes: &BTreeMap<PodUid, Listed>,
    is_excluded: impl Fn(&PodUid, &NodeStatus) -> bool,
) -> Option<Instance> {
    best_of(all, nodes, |uid, status| as_candidate(uid.to_string(), status, is_excluded(uid, status)))
}

fn best_of<'g>(
    all: impl Iterator<Item = (&'g PodUid, &'g NodeStatus)>,
    nodes: &BTreeMap<PodUid, Listed>,
    candidate: impl Fn(&PodUid, &NodeStatus) -> Candidate,
) -> Option<Instance> {
    let all: Vec<(&PodUid, &NodeStatus)> = all.collect();
    let candidates: Vec<Candidate> = all.iter().map(|(uid, status)| candidate(uid, status)).collect();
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

/// Whether a node could replace a primary whose disk is full.
pub(crate) fn can_save(status: &NodeStatus, details: &Details) -> bool {
    // A replica that has no room for a synchronization shows only that it has no link.
    let is_unlinked = status.role != Role::Primary && !status.linked;
    !(status.busy || details.rewrites || details.cannot_save || is_unlinked)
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
            let is_unfit = status.busy || has_full_disk && !can_save(status, &fences.details(uid));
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
    let (uid, status) = select::first(whole().map(|(uid, status)| {
        let rivals = whole().filter(|_| is_strict || fences.details(uid).lag == Lag::Behind);
        let standing = Standing::by_proof(&fences.copy(uid), &line, rivals.map(|(it, _)| fences.copy(it)));
        ((uid, status), Candidate { standing, ..as_candidate(uid.to_string(), status, false) })
    }))?;
    let replica = instance(uid, status, nodes)?;
    let is_surpassed = |uid: &PodUid| fences.standing(uid, &line) == Standing::Surpassed;
    let restarted = usable().filter(|(uid, it)| !it.was_linked && fences.copy(uid).descends_from(&line));
    let is_passed = |uid: &PodUid| is_surpassed(uid) || !whole().all(|(other, _)| has_more(uid, other));
    let may_have_more = |uid: &PodUid, status: &NodeStatus| {
        let is_home = from.zip(nodes.get(uid)).is_some_and(|(from, node)| from.pod == node.pod);
        let is_cut_off = |other: &PodUid| {
            fences
                .details(uid)
                .earlier
                .is_some_and(|it| !it.lacks_file && fences.copy(other).ends_before(it.end))
        };
        is_home && !status.empty && !is_surpassed(uid) && whole().all(|(it, _)| is_cut_off(it))
    };
    best(restarted, nodes, |uid, _| is_passed(uid))
        .or_else(|| best(usable(), nodes, |uid, status| !may_have_more(uid, status)))
        .or(Some(replica))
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
    let linked = lease.linked();
    let (uid, status) = select::first(eligible.filter_map(|(uid, status)| {
        let pod = &nodes.get(uid)?.pod;
        let origin = if *uid == recorded.uid || *pod == recorded.pod {
            Origin::Source
        } else if status.role == Role::Primary {
            Origin::Primary
        } else if linked.as_ref().is_none_or(|pods| pods.contains(pod)) {
            Origin::Replica
        } else {
            Origin::Apart
        };
        let (standing, offset) = (fences.standing(uid, &line), status.offset);
        Some(((uid, status), Candidate { standing, origin, offset, ..Candidate::named(pod.clone()) }))
    }))?;
    instance(uid, status, nodes)
}

/// Chooses the target of a planned switchover: a replica of the primary's own history whose link is up and
/// which isn't far behind. If an administrator requested a target, only that node is considered.
pub(crate) fn switchover_target(
    machine: &FailoverMachine,
    hold: &HeldLease,
    from: Option<&Instance>,
    leader: &NodeStatus,
) -> Option<Instance> {
    let nodes = &machine.nodes;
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
        None => best_of(hold.fences.statuses(), nodes, |uid, status| Candidate {
            refuses: machine.unready.contains(uid),
            ..as_candidate(uid.to_string(), status, is_excluded(uid, status))
        }),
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
pub(super) fn replacement(
    machine: &FailoverMachine,
    hold: &HeldLease,
    from: Option<&Instance>,
) -> Option<Instance> {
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
