//! Finds the primary when no Lease names one: a new group, or a Lease that was deleted.

use std::collections::BTreeMap;

use super::fences::Fences;
use super::instance::Instance;
use super::lease::Primary;
use super::lineage::{recorded_line, share_history};
use super::messages::{Listed, NodeStatus, Role, instance, may_hold_data};
use crate::engine::policy::{FileRank, Fitness, Origin, Rank};
use crate::types::ids::PodUid;

/// The result of a search for the primary when no Lease names one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Found {
    /// This instance is the primary.
    Primary(Instance),
    /// Nodes hold different data, and it isn't known which is the group's.
    Diverged,
    /// No node can be the primary yet.
    Unclear,
}

fn most_data<'g>(
    fences: &'g Fences,
    data: bool,
    nodes: &BTreeMap<PodUid, Listed>,
    remembered: Option<&Primary>,
) -> Option<(&'g PodUid, &'g NodeStatus)> {
    let eligible = fences
        .statuses()
        .filter(|(_, status)| !status.busy && status.priority != 0 && (!data || !status.empty));
    let line = recorded_line(remembered);
    eligible.filter(|(uid, _)| nodes.contains_key(*uid)).min_by_key(|(uid, status)| FileRank {
        standing: fences.standing(uid, &line),
        origin: if has_recorded_history(status, remembered) { Origin::Replica } else { Origin::Apart },
        rank: Rank::among_equals(
            Fitness::Fit,
            0,
            status.offset,
            "",
            nodes.get(*uid).map_or("", |node| &node.pod),
        ),
    })
}

/// Finds the primary when no Lease names one:
///
/// - If no node is a primary, the node with the most data is taken.
/// - A single primary is taken, unless other nodes hold data that it doesn't know.
/// - Of several primaries, the one that was committed last is taken if it is known, else the one whose
///   history continues all others. If there is no such primary, the first Pod is taken if all nodes are
///   empty. Otherwise none is taken.
pub(crate) fn find_primary(
    fences: &Fences,
    nodes: &BTreeMap<PodUid, Listed>,
    remembered: Option<&Primary>,
) -> Found {
    let all: Vec<(&PodUid, &NodeStatus)> = fences.statuses().collect();
    let data = all.iter().any(|(_, status)| may_hold_data(status));
    let leads =
        |(_, status): &&(&PodUid, &NodeStatus)| status.role == Role::Primary && (!data || !status.empty);
    let primaries: Vec<(&PodUid, &NodeStatus)> = all.iter().filter(leads).copied().collect();
    let found = match primaries.as_slice() {
        [] => most_data(fences, data, nodes, remembered),
        [only] => {
            let others = || all.iter().filter(|(uid, there)| *uid != only.0 && may_hold_data(there));
            let address = nodes.get(only.0).map(|node| node.address.as_str());
            let recorded = remembered.filter(|primary| !primary.replication_id.is_empty());
            let led = recorded.is_some() && has_recorded_history(only.1, recorded)
                || all.iter().any(
                    |(_, there)| matches!(&there.role, Role::Replica { of } if Some(of.as_str()) == address),
                )
                || others().all(|(_, there)| share_history(only.1, there));
            // A node that merely started as a primary can hold any data.
            if led {
                Some(*only)
            } else if others().any(|(_, there)| there.busy) {
                None
            } else if recorded.is_some() && others().any(|(_, there)| has_recorded_history(there, recorded)) {
                most_data(fences, data, nodes, remembered)
            } else {
                return Found::Diverged;
            }
        }
        several => {
            let committed = several.iter().find(|(uid, status)| {
                remembered.is_some_and(|primary| primary.instance.is(uid, &status.run_id))
            });
            let contains_all = several.iter().find(|(uid, status)| {
                several.iter().all(|(other, there)| other == uid || status.earlier_id == there.replication_id)
            });
            // If all are empty, no data can be lost: take the first Pod.
            let first = || several.iter().filter(|_| !data).min_by_key(|(uid, _)| pod_order(uid, nodes));
            match committed.or(contains_all).or_else(first) {
                Some(primary) => Some(*primary),
                None => return Found::Diverged,
            }
        }
    };
    found.and_then(|(uid, status)| instance(uid, status, nodes)).map_or(Found::Unclear, Found::Primary)
}

/// Whether a node's data is of the recorded history. If none is recorded, any history will do.
fn has_recorded_history(status: &NodeStatus, primary: Option<&Primary>) -> bool {
    let Some(Primary { replication_id: recorded, .. }) = primary else { return true };
    recorded.is_empty() || status.replication_id == *recorded || status.earlier_id == *recorded
}

/// Sorts Pods in the same order for all members: by their number, if they have one.
fn pod_order<'n>(uid: &PodUid, nodes: &'n BTreeMap<PodUid, Listed>) -> Option<(usize, &'n str)> {
    nodes.get(uid).map(|node| (node.pod.len(), node.pod.as_str()))
}
