//! Makes the nodes follow the committed primary. A new node enters the record before it is told to follow.

use std::collections::BTreeSet;

use super::node::{self, Node};
use super::step::{Step, View};
use crate::engine::fence::messages::Command;
use crate::types::strict::{MOST_NODES, Record};

/// `None`: nothing more can be done now. `told` are the nodes that this claim has told to follow.
pub(super) fn step(told: &mut BTreeSet<String>, record: &Record, view: &View<'_>) -> Option<Step> {
    let Some(leader) = node::find(view.nodes, &record.primary).filter(|_| !view.is_down) else {
        return Some(Step::End);
    };
    if !leader.leads(record) {
        return Some(if leader.is_pending() { Step::Wait } else { Step::End });
    }
    let (members, new): (Vec<&Node>, Vec<&Node>) =
        others(view.nodes, leader).partition(|node| record.nodes.contains_key(&node.name));
    let is_coming = |node: &Node| node.follows(&leader.address) || told.contains(&node.name);
    let can_follow =
        |node: &&Node| !is_coming(node) && node.status.as_ref().is_some_and(|status| !status.loading);
    // The primary accepts no writes until enough replicas follow. Only full synchronizations cost it much.
    let (partial, mut full): (Vec<&Node>, Vec<&Node>) =
        members.iter().copied().filter(can_follow).partition(|node| can_continue(record, node));
    // The command for an old primary is held back while its data are rescued.
    let is_held = |node: &&Node| told.contains(&node.name) && node.is_primary();
    let held: Vec<&Node> = members.iter().copied().filter(is_held).collect();
    let coming = || members.iter().filter(|node| is_coming(node) && !is_held(node));
    let linked = coming().filter(|node| node.status.as_ref().is_some_and(|status| status.linked)).count();
    // A node that can't connect to the primary keeps no other one waiting.
    let is_copying = |node: &Node| {
        let has_begun = told.contains(&node.name) && !can_continue(record, node);
        node.status.as_ref().is_none_or(|status| !status.linked && (status.busy || has_begun))
    };
    let soon = members
        .iter()
        .filter(|node| told.contains(&node.name) && can_continue(record, node) && !node.is_primary());
    // While the primary refuses all writes, nothing is gained by waiting.
    if linked.max(soon.count()) + partial.len() >= record.confirming() {
        full.sort_by_key(|node| !node.is_primary());
        full.truncate(
            view.parallel_syncs.max(1).saturating_sub(coming().filter(|node| is_copying(node)).count()),
        );
    }
    let next: Vec<String> =
        partial.into_iter().chain(full).chain(held).map(|node| node.name.clone()).collect();
    if !next.is_empty() {
        told.extend(next.iter().cloned());
        return Some(Step::Send(
            next.into_iter().map(|name| (name, Command::Follow(leader.address.clone()))).collect(),
        ));
    }
    let mut wider = record.clone();
    let room = MOST_NODES.saturating_sub(record.nodes.len());
    let joining = new.into_iter().filter(|node| node.status.is_some()).take(room);
    wider.nodes.extend(joining.map(|node| (node.name.clone(), String::new())));
    if wider != *record {
        return Some(Step::Commit(Some(wider)));
    }
    view.nodes.iter().any(Node::is_pending).then_some(Step::Wait)
}

/// The group's nodes besides the primary. A server that is listed under two addresses is taken once.
pub(super) fn others<'n>(nodes: &'n [Node], leader: &'n Node) -> impl Iterator<Item = &'n Node> {
    let mut seen: BTreeSet<_> = leader.status.iter().map(|status| &status.run_id).collect();
    nodes.iter().filter(move |node| {
        node.name != leader.name
            && !node.is_foreign
            && node.status.as_ref().is_none_or(|it| seen.insert(&it.run_id))
    })
}

/// Whether a node's data are a beginning of the primary's.
fn can_continue(record: &Record, node: &Node) -> bool {
    node.status.as_ref().is_some_and(|status| {
        status.replication_id == record.id
            || status.replication_id == record.earlier_id && status.offset <= record.fork
    })
}
