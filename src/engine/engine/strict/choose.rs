//! Counts the nodes that can be compared, and chooses one that has every confirmed write.

use super::node::{self, Node};
use super::refusal::{Lack, Refusal};
use super::survivor;
use crate::engine::fence::messages::NodeStatus;
use crate::engine::policy::{Origin, Rank};
use crate::engine::state::strict::Why;
use crate::types::strict::Record;

/// The node that an administrator or a switchover wants.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Target {
    pub(crate) name: String,
    pub(crate) insistence: Insistence,
}

/// What happens if the target may lack confirmed writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Insistence {
    /// Another node is chosen.
    Prefers,
    /// The failover is refused.
    Requires,
    /// It is chosen anyway: ACCEPT-LOSS.
    AcceptsLoss,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Choice {
    pub(crate) name: String,
    /// The node may lack confirmed writes.
    pub(crate) is_void: bool,
}

/// How far a node's data reach. A higher position includes every confirmed write of a lower one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    /// The data have the recorded primary's replication id, and not the one before it.
    is_current: bool,
    offset: u64,
}

fn is_known(record: &Record, id: &str) -> bool {
    !id.is_empty() && (id == record.id || id == record.earlier_id)
}

/// Whether a claim has promoted the node, but has not committed it. Parking it would lose the id that its data continue.
/// If it is the old primary, its former replicas may have confirmed writes since. So it counts only if it is chosen.
pub(crate) fn is_uncommitted(record: &Record, node: &Node) -> bool {
    let has_forked = |status: &NodeStatus| {
        !is_known(record, &status.replication_id) && is_known(record, &status.earlier_id)
    };
    node.is_primary() && node.is_recorded(record) && node.status.as_ref().is_some_and(has_forked)
}

/// `None` for data of another history.
fn position(record: &Record, node: &Node) -> Option<Position> {
    let status = node.status.as_ref()?;
    let (id, offset) = if is_uncommitted(record, node) {
        (&status.earlier_id, node.details.fork?)
    } else {
        (&status.replication_id, status.offset)
    };
    is_known(record, id).then(|| Position { is_current: *id == record.id, offset })
}

/// The position of a recorded node that still has every write that it has confirmed.
fn counted(record: &Record, node: Option<&Node>) -> Result<Position, Why> {
    let Some((node, status)) = node.and_then(|node| Some((node, node.status.as_ref()?))) else {
        return Err(Why::Silent);
    };
    if status.loading {
        Err(Why::Loading)
    } else if !node.is_recorded(record) {
        Err(Why::Restarted)
    } else if node.details.is_emptied {
        Err(Why::Emptied)
    } else {
        position(record, node).ok_or(Why::OtherHistory)
    }
}

/// Whether a node has confirmed no write: it has had no link, and no other process, since it entered the record.
fn is_newcomer(record: &Record, node: &Node) -> bool {
    node.details.has_just_joined
        && record.nodes.get(&node.name).is_some_and(String::is_empty)
        && node.status.as_ref().is_some_and(|status| status.empty && !status.was_linked)
}

/// The recorded nodes that don't count.
pub(crate) fn uncounted(record: &Record, nodes: &[Node]) -> Vec<(String, Why)> {
    let why = |name: &String| Some((name.clone(), counted(record, node::find(nodes, name)).err()?));
    record.nodes.keys().filter_map(why).collect()
}

/// Chooses the next primary among the nodes that have a status. The caller has parked them, or only asks what would
/// happen.
pub(crate) fn choose(record: &Record, nodes: &[Node], target: Option<&Target>) -> Result<Choice, Refusal> {
    let members = || nodes.iter().filter(|node| record.nodes.contains_key(&node.name) && !node.is_foreign);
    let all: Vec<(&Node, Position)> =
        members().filter_map(|node| Some((node, counted(record, Some(node)).ok()?))).collect();
    // A replica takes the id of a new primary before it has the data.
    let best = all.iter().map(|(_, at)| *at).filter(|at| at.offset >= record.fork).max();
    let parked = all.iter().filter(|(node, _)| !is_uncommitted(record, node)).count()
        + members().filter(|node| is_newcomer(record, node)).count();
    let count = |chosen: &Node| parked + usize::from(is_uncommitted(record, chosen));
    let foremost = || all.iter().filter(|(_, at)| Some(*at) == best).map(|(node, _)| *node);
    let is_target = |node: &Node| target.is_some_and(|target| target.name == node.name);
    let safe = foremost().filter(|node| count(node) >= record.needed());
    let safe = safe.min_by_key(|node| (!is_target(node), node.is_barred(record), rank(record, node)));
    let chosen = |node: &Node, is_void| Ok(Choice { name: node.name.clone(), is_void });
    let insistence = target.map_or(Insistence::Prefers, |target| target.insistence);
    let may_choose = |node: &&Node| insistence == Insistence::Prefers && !node.is_barred(record);
    if let Some(node) = safe.filter(|node| is_target(node) || may_choose(node)) {
        return chosen(node, false);
    }
    let loaded = || members().filter(|node| node.status.as_ref().is_some_and(|status| !status.loading));
    let (likeliest, is_best) = survivor::find(record, loaded()).unzip();
    // No further node can answer, as after a power cut.
    let is_final = safe.is_none() && loaded().count() == record.nodes.len() && is_best == Some(true);
    // Data are never replaced by none.
    let keeps_data = |node: &&Node| node.has_data() || !loaded().any(Node::has_data);
    let void = match insistence {
        Insistence::AcceptsLoss => loaded().find(|node| is_target(node)).filter(keeps_data),
        Insistence::Prefers => likeliest.filter(|node| is_final && may_choose(node)),
        Insistence::Requires => None,
    };
    if let Some(node) = void {
        return chosen(node, true);
    }
    let counted = foremost().map(count).max().unwrap_or(parked);
    let lack = match target {
        _ if insistence == Insistence::Prefers && (safe.is_some() || is_final) => Lack::Priority,
        Some(target) if safe.is_some() || insistence == Insistence::AcceptsLoss => {
            Lack::Target(target.name.clone())
        }
        _ if counted >= record.needed() => Lack::Fork,
        _ => Lack::Nodes(counted),
    };
    let mut missing = uncounted(record, nodes);
    let passed_over =
        |node: &Node| is_uncommitted(record, node) && !foremost().any(|it| it.name == node.name);
    missing
        .extend(members().filter(|node| passed_over(node)).map(|node| (node.name.clone(), Why::Uncommitted)));
    let offer = safe.or(likeliest).map(|node| node.address.clone());
    Err(Refusal { lack, missing, offer, answering: loaded().count() })
}

/// One of several nodes with the same data.
fn rank(record: &Record, node: &Node) -> (Origin, Rank) {
    let (priority, is_busy) = node.status.as_ref().map_or((0, true), |status| (status.priority, status.busy));
    let origin = match (is_uncommitted(record, node), node.name == record.primary) {
        (true, _) => Origin::Primary,
        (false, false) => Origin::Replica,
        (false, true) => Origin::Replaced,
    };
    let fitness = node.details.fitness(!is_busy && !node.is_leaving);
    (origin, Rank::among_equals(fitness, priority, 0, "", &node.name))
}
