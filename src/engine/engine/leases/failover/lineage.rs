//! Which nodes are known to hold the group's data. Only their data may be replaced by the primary's. Other
//! data is never overwritten without an administrator.

use std::collections::BTreeMap;

use super::fences::Fences;
use super::lease::{GroupLease, MOST_REPLICAS, Primary, Replicas};
use super::messages::{Listed, NodeStatus, Role, may_hold_data};
use crate::protocol::copy::DataCopy;
use crate::types::ids::PodUid;

/// What to do with a node that doesn't follow the primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplicaAction {
    /// It is made a replica of the primary.
    Follows,
    /// Nothing for now.
    Waits,
    /// It holds the group's data, but the primary is empty. It isn't made a replica.
    DataKept,
    /// It holds data of another history, and isn't known to belong to the group.
    UnknownData,
}

/// Whether the Lease names this Pod.
pub(crate) fn is_recorded(lease: &GroupLease, uid: &PodUid, pod: &str) -> bool {
    let primary = lease.primary.as_ref();
    lease.replicas.allowed.contains(uid)
        || lease.replicas.names.contains(pod)
        || primary.is_some_and(|primary| primary.instance.uid == *uid || primary.instance.pod == pod)
}

/// Whether a node's data is known to be the group's: by its Pod or by its replication history.
pub(crate) fn belongs_to_group(lease: &GroupLease, (uid, pod): (&PodUid, &str), status: &NodeStatus) -> bool {
    let recorded = |primary: &Primary| histories(status).any(|id| *id == primary.replication_id);
    is_recorded(lease, uid, pod) || lease.primary.as_ref().is_some_and(recorded)
}

/// The stream of the recorded primary.
pub(crate) fn recorded_line(primary: Option<&Primary>) -> DataCopy {
    primary.map(|primary| DataCopy::new(&primary.replication_id, primary.offset, false)).unwrap_or_default()
}

fn histories(status: &NodeStatus) -> impl Iterator<Item = &String> {
    [&status.replication_id, &status.earlier_id].into_iter().filter(|id| !id.is_empty())
}

/// Whether two nodes have a common replication history.
pub(crate) fn share_history(one: &NodeStatus, other: &NodeStatus) -> bool {
    histories(one).any(|id| histories(other).any(|there| id == there))
}

/// Decides what to do with a node. A data node loses its replication id when it restarts from an append-only
/// file. For this reason a recorded node follows the primary whatever its history is.
pub(crate) fn action_for(
    lease: &GroupLease,
    (uid, pod): (&PodUid, &str),
    fences: &Fences,
    leader: &NodeStatus,
) -> ReplicaAction {
    let Some(status) = fences.status(uid) else { return ReplicaAction::Waits };
    if !may_hold_data(status) {
        return ReplicaAction::Follows;
    }
    let ours = belongs_to_group(lease, (uid, pod), status) || share_history(status, leader);
    if ours {
        // A node with data is never made a replica of an empty primary, unless it belongs to a cache and has only loaded
        // the leftover file of a synchronization.
        let is_leftover = !status.was_linked && fences.details(uid).has_persisted == Some(false);
        return match (leader.empty && !is_leftover, status.busy) {
            (false, _) => ReplicaAction::Follows,
            (true, true) => ReplicaAction::Waits,
            (true, false) => ReplicaAction::DataKept,
        };
    }
    if status.busy { ReplicaAction::Waits } else { ReplicaAction::UnknownData }
}

/// The replicas to record for a new primary. For an empty primary these are only nodes that were seen to be
/// empty. `among_all` includes every node that has answered: no Lease named a primary, and the choice
/// compared them all. Nodes that answer later were not compared and must be checked.
pub(crate) fn allowed_replicas(
    leader: (&PodUid, &NodeStatus),
    among_all: bool,
    lease: &GroupLease,
    fences: &Fences,
    nodes: &BTreeMap<PodUid, Listed>,
) -> Replicas {
    let (leader, status) = leader;
    let may = |uid: &PodUid, node: &Listed| {
        let has_answered = among_all && fences.status(uid).is_some()
            || action_for(lease, (uid, &node.pod), fences, status) == ReplicaAction::Follows;
        has_answered || !status.empty && is_recorded(lease, uid, &node.pod)
    };
    let listed: Vec<(&PodUid, &Listed)> = nodes.iter().filter(|(uid, node)| may(uid, node)).collect();
    let mut replicas = lease.replicas.clone();
    replicas.allowed =
        listed.iter().filter(|(uid, _)| *uid != leader).map(|(uid, _)| (*uid).clone()).collect();
    if status.empty {
        replicas.names.clear();
    }
    // If the old primary was deleted with its Pod, it comes back under the same name.
    let primary = lease.primary.as_ref().filter(|_| !status.empty).map(|primary| &primary.instance.pod);
    for pod in listed.iter().map(|(_, node)| &node.pod).chain(primary) {
        add_name(&mut replicas, pod, nodes);
    }
    replicas
}

/// Nodes with data that aren't known to belong to the group. They can't be promoted, and because of their
/// data no empty node can be either.
pub(crate) fn nodes_with_unknown_data(
    lease: &GroupLease,
    fences: &Fences,
    nodes: &BTreeMap<PodUid, Listed>,
) -> Vec<PodUid> {
    let known = |uid: &PodUid, status: &NodeStatus| {
        nodes.get(uid).is_none_or(|node| belongs_to_group(lease, (uid, &node.pod), status))
    };
    let holds = fences.statuses().filter(|(_, status)| !status.empty && !status.busy);
    holds.filter(|(uid, status)| !known(uid, status)).map(|(uid, _)| uid.clone()).collect()
}

/// Records the nodes that follow the primary, because they hold the group's data from now on. Nodes that were
/// only sent REPLICAOF are included: their link may come up after the claim has ended.
pub(crate) fn record_followers(
    lease: &mut GroupLease,
    leader: &PodUid,
    fences: &Fences,
    nodes: &BTreeMap<PodUid, Listed>,
) {
    let Some(address) = nodes.get(leader).map(|node| node.address.as_str()) else { return };
    // After a restart of all nodes, only the Pods that exist now are waited for. The names still show which
    // Pods hold the group's data.
    lease.replicas.allowed.retain(|uid| nodes.contains_key(uid));
    for (uid, status) in fences.statuses() {
        let follows = matches!(&status.role, Role::Replica { of } if of == address);
        let ours = follows && (status.linked || fences.was_sent_follow(uid));
        let Some(node) = nodes.get(uid).filter(|_| ours) else { continue };
        if lease.replicas.allowed.len() < MOST_REPLICAS {
            lease.replicas.allowed.insert(uid.clone());
        }
        add_name(&mut lease.replicas, &node.pod, nodes);
    }
}

/// If there are too many names, those of Pods that no longer exist are removed.
fn add_name(replicas: &mut Replicas, pod: &str, nodes: &BTreeMap<PodUid, Listed>) {
    if replicas.names.len() >= MOST_REPLICAS {
        replicas.names.retain(|name| nodes.values().any(|node| node.pod == *name));
    }
    if replicas.names.len() < MOST_REPLICAS {
        replicas.names.insert(pod.to_owned());
    }
}

/// Whether a node is the recorded primary, or a recreated Pod of the same name.
pub(crate) fn is_recorded_primary(primary: &Primary, uid: &PodUid, node: &Listed) -> bool {
    *uid == primary.instance.uid || node.pod == primary.instance.pod
}
