//! What comes before the comparison of the data in [`super::choose`]: a node that a person has named or promoted, a
//! pause, and a primary that has lost its replicas.

use super::choose::{self, Choice, Insistence, Target};
use super::node::{self, Node};
use super::refusal::{Lack, Refusal};
use crate::protocol::copy::Excess;
use crate::types::strict::{MOST_NODES, Record};

/// Whether the node answers, and its promotion wouldn't replace data by none.
fn keeps_data(node: &Node, nodes: &[Node]) -> bool {
    node.status.is_some()
        && (node.has_data() || !nodes.iter().any(|other| !other.is_foreign && other.has_data()))
}

pub(crate) fn promoted_by_hand(nodes: &[Node]) -> Option<&Node> {
    nodes.iter().find(|node| node.is_by_hand && keeps_data(node, nodes))
}

/// The node whose data count because a person wants that.
pub(super) fn imposed<'n>(nodes: &'n [Node], target: Option<&Target>) -> Option<&'n Node> {
    match target.filter(|target| target.insistence == Insistence::AcceptsLoss) {
        Some(target) => node::find(nodes, &target.name).filter(|node| keeps_data(node, nodes)),
        None => promoted_by_hand(nodes),
    }
}

/// Like [`choose::choose`], but a person's choice wins.
pub(crate) fn choose(
    record: &Record,
    nodes: &[Node],
    target: Option<&Target>,
    is_paused: bool,
) -> Result<Choice, Refusal> {
    let Some(node) = imposed(nodes, target) else {
        let choice = choose::choose(record, nodes, target)?;
        let stays = is_paused && primary_has_all_of(record, nodes, &choice.name);
        return Ok(if stays { Choice { name: record.primary.clone(), ..choice } } else { choice });
    };
    let name = node.name.clone();
    let has_room = record.nodes.contains_key(&name) || record.nodes.len() < MOST_NODES;
    if !has_room || node.status.as_ref().is_some_and(|status| status.loading) {
        let (missing, offer) = (choose::uncounted(record, nodes), Some(node.address.clone()));
        let answering = nodes.iter().filter(|node| node.status.is_some()).count();
        return Err(Refusal { lack: Lack::Target(name), missing, offer, answering });
    }
    let required = Target { name: name.clone(), insistence: Insistence::Requires };
    let has_all =
        node.leads(record) || choose::choose(record, nodes, Some(&required)).is_ok_and(|it| !it.is_void);
    Ok(Choice { name, is_void: !has_all })
}

/// Whether the recorded primary has restarted with all that this node has.
fn primary_has_all_of(record: &Record, nodes: &[Node], name: &str) -> bool {
    let primary =
        node::find(nodes, &record.primary).filter(|node| node.is_parked() && !node.details.is_emptied);
    let copy = |node: &Node| Some(node.details.copy(node.status.as_ref()?));
    let own = primary.filter(|node| node.status.as_ref().is_some_and(|status| !status.busy)).and_then(copy);
    own.zip(node::find(nodes, name).and_then(copy))
        .is_some_and(|(own, other)| other.beyond(&own) == Excess::Nothing)
}

/// Whether one of these nodes is certain to have every confirmed write.
pub(crate) fn is_safe(record: &Record, nodes: &[Node]) -> bool {
    choose::choose(record, nodes, None).is_ok_and(|choice| !choice.is_void)
}

/// Whether a claim gives the group a primary during a pause. The recorded primary must run without its role. If it has
/// older data and the other nodes were stopped too, that may be a restore, and a person decides.
pub(crate) fn is_due_in_pause(record: &Record, nodes: &[Node]) -> bool {
    let is_loaded = |node: &&Node| node.status.as_ref().is_some_and(|status| !status.loading);
    let Some(primary) = node::find(nodes, &record.primary).filter(is_loaded) else { return false };
    let undoes_nothing = |choice: Choice| !choice.is_void || choice.name == record.primary;
    primary.is_recorded(record)
        || !primary.has_data()
        || !primary.is_primary() && choose(record, nodes, None, true).is_ok_and(undoes_nothing)
}

/// The nodes that a failover parks and compares. A primary that has lost replicas is left out if the others suffice. It
/// has the highest offset, so it would be chosen again.
pub(super) fn compared(record: &Record, nodes: &[Node], target: Option<&Target>) -> Vec<Node> {
    let others: Vec<Node> = nodes.iter().filter(|node| node.name != record.primary).cloned().collect();
    // A node has no status while it is being parked.
    let answering = others.iter().filter(|node| node.connection.is_some()).count();
    let is_starved =
        |node: &Node| node.leads(record) && node.details.good_replicas.is_some_and(|good| good < answering);
    let is_left_out = nodes.iter().any(is_starved)
        && target.is_none_or(|target| target.insistence == Insistence::Requires)
        && promoted_by_hand(nodes).is_none()
        && (others.iter().any(Node::is_pending) || is_safe(record, &others));
    if is_left_out { others } else { nodes.to_vec() }
}
