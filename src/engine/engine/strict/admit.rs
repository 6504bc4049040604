//! The changes of the record that need replicas which have caught up: the first record, the run id of a restarted node,
//! a higher number of replicas, and the removal of a node.
//!
//! The primary is asked for its offset after the replicas have answered. A replica that reaches this offset has every
//! write that was confirmed before, also by its own earlier process.

use std::collections::BTreeMap;
use std::time::Duration;

use super::follow::others;
use super::hand_over::ask;
use super::node::{self, Node};
use super::step::{Step, View};
use crate::engine::fence::messages::NodeStatus;
use crate::types::ids::RunId;
use crate::types::strict::{MOST_NODES, Record};
use crate::types::time::Time;

/// How long replicas may take to connect to the primary.
const LINK_LIMIT: Duration = Duration::from_millis(300);
/// After this time the replicas that are behind are left to a later claim.
const LIMIT: Duration = Duration::from_secs(3);
/// The time between two questions to a replica.
const PACE: Duration = Duration::from_millis(10);

/// The processes that had answered when the primary was asked, and that time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Admission(Option<(BTreeMap<String, RunId>, Time)>);

pub(super) fn step(admission: &mut Admission, view: &View<'_>, began: Time, now: Time) -> Step {
    let name = view.record.map_or(view.primary.0, |record| &record.primary);
    let Some(leader) = node::find(view.nodes, name).filter(|_| !view.is_down) else { return Step::End };
    let is_late = now >= began + LIMIT;
    if view.nodes.iter().any(Node::is_pending) && !is_late {
        return Step::Wait;
    }
    let leads = view.record.map_or(leader.is_primary(), |record| leader.leads(record));
    let Some(from) = leader.status.as_ref().filter(|_| leads) else { return Step::End };
    let following: Vec<&Node> =
        others(view.nodes, leader).filter(|node| node.follows(&leader.address)).collect();
    let (linked, unlinked): (Vec<&Node>, Vec<&Node>) =
        following.iter().partition(|node| node.status.as_ref().is_some_and(|status| status.linked));
    let connected = linked.len();
    let change = |caught_up: &[&Node]| {
        let next = updated(view, (leader, from), connected, caught_up);
        (next.as_ref() != view.record).then_some(next)
    };
    if change(&following).is_none() {
        return Step::End;
    }
    let ask_again = |nodes: Vec<&Node>| ask(nodes.into_iter().filter(|node| now >= node.answered_at + PACE));
    if admission.0.is_none() && !unlinked.is_empty() && now < began + LINK_LIMIT {
        return ask_again(unlinked);
    }
    let process = |node: &&Node| Some((node.name.clone(), node.status.as_ref()?.run_id.clone()));
    let (seen, asked_at) =
        admission.0.get_or_insert_with(|| (linked.iter().filter_map(process).collect(), now));
    if leader.answered_at <= *asked_at {
        return if is_late { Step::End } else { ask([leader].into_iter()) };
    }
    let has_caught_up = |node: &&Node| {
        node.status
            .as_ref()
            .is_some_and(|it| it.replication_id == from.replication_id && it.offset >= from.offset)
    };
    let is_seen = |node: &&Node| process(node).is_some_and(|(name, run_id)| seen.get(&name) == Some(&run_id));
    let (caught_up, behind): (Vec<&Node>, Vec<&Node>) =
        linked.into_iter().filter(is_seen).partition(has_caught_up);
    if !behind.is_empty() && !is_late {
        return ask_again(behind);
    }
    change(&caught_up).map_or(Step::End, Step::Commit)
}

/// The record if these replicas have caught up. `connected` is the number of listed nodes with a link to the primary.
fn updated(
    view: &View<'_>,
    (leader, from): (&Node, &NodeStatus),
    connected: usize,
    caught_up: &[&Node],
) -> Option<Record> {
    let mut record = view.record.cloned().unwrap_or_else(|| first(view, (leader, from)));
    record.daemons = view.daemons.unwrap_or(record.daemons);
    // A primary takes a new id when it creates its backlog.
    if from.replication_id != record.id {
        record.fork = leader.details.fork.filter(|_| from.earlier_id == record.id).unwrap_or(record.fork);
        record.earlier_id = std::mem::replace(&mut record.id, from.replication_id.clone());
    }
    let mut holders: u32 = 0;
    for (node, status) in caught_up.iter().filter_map(|node| Some((node, node.status.as_ref()?))) {
        // One process never counts twice, under whichever addresses it was recorded.
        if record.nodes.contains_key(&node.name) {
            record
                .nodes
                .values_mut()
                .filter(|run_id| *run_id == status.run_id.as_str())
                .for_each(String::clear);
            record.nodes.insert(node.name.clone(), status.run_id.to_string());
            holders += 1;
        }
    }
    if let Some(wanted) = view.wanted.filter(|wanted| *wanted <= holders.max(record.replicas)) {
        record.replicas = wanted;
    }
    // A node that is no longer listed may still be connected to the primary.
    if holders >= record.replicas && leader.details.replicas <= connected {
        let gone = record.nodes.keys().filter(|name| node::find(view.nodes, name).is_none());
        // With fewer than n + 2 nodes, the survivors of a failover would refuse all writes.
        for name in gone.take(record.needed().saturating_sub(2)).cloned().collect::<Vec<_>>() {
            record.nodes.remove(&name);
        }
    }
    (record.replicas > 0).then_some(record)
}

fn first(view: &View<'_>, (leader, from): (&Node, &NodeStatus)) -> Record {
    let replicas =
        others(view.nodes, leader).take(MOST_NODES - 1).map(|node| (node.name.clone(), String::new()));
    Record {
        epoch: view.primary.1,
        primary: leader.name.clone(),
        id: from.replication_id.clone(),
        nodes: replicas.chain([(leader.name.clone(), from.run_id.to_string())]).collect(),
        ..Record::default()
    }
}
