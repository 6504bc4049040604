//! Applies [`rescue`] to the commands of a claim.

use super::failover::{Command, NodeStatus, Role};
use super::state::{LeaseContext, LeaseGroup};
use crate::engine::monitor::rescue::{self, Next, Ranked};
use crate::engine::state::addresses::Address;
use crate::engine::state::demotions::Position;
use crate::engine::state::group::Group;
use crate::protocol::history::repl_id;
use crate::protocol::role;
use crate::types::ids::PodUid;

/// Records a node's answer on a claim's connection.
pub(super) fn note(
    leased: &mut LeaseGroup,
    node: &PodUid,
    status: &NodeStatus,
    cx: &mut LeaseContext<'_, '_>,
) {
    leased.answers.insert(node.clone(), status.clone());
    let Some(at) = leased.pods.get(node).map(|place| &place.address) else { return };
    if let Some(position) = position(status, at, cx.group) {
        let role = if status.role == Role::Primary { role::Role::Primary } else { role::Role::Replica };
        rescue::note(cx.group, at, position, role, cx.base.now);
    }
}

/// The command to send instead of this one. The state machine repeats `Follow` until the node is a replica.
pub(super) fn delay(
    leased: &mut LeaseGroup,
    node: &PodUid,
    command: Command,
    cx: &mut LeaseContext<'_, '_>,
) -> Command {
    let status = leased.answers.get(node).filter(|status| status.role == Role::Primary);
    let (Command::Follow(_), Some(status), Some(place)) = (&command, status, leased.pods.get(node)) else {
        return command;
    };
    let Some(position) = position(status, &place.address, cx.group) else { return command };
    let instead = match rescue::next(cx.group, &place.address, status.run_id.as_str(), position, cx.base) {
        Next::Demote => return command,
        Next::DisconnectClients => Command::DisconnectClients,
        Next::Wait => Command::Ask,
    };
    leased.machine.held_back.insert(node.clone());
    instead
}

/// The claim has ended.
pub(super) fn forget_answers(leased: &mut LeaseGroup) {
    leased.answers.clear();
    leased.machine.held_back.clear();
}

/// Only monitoring knows the node's own fork.
fn position(status: &NodeStatus, at: &Address, group: &Group) -> Option<Position> {
    let id = repl_id(&status.replication_id)?;
    let monitored =
        group.replicas.values().find(|replica| replica.address.same(at)).and_then(rescue::position);
    Some(Position {
        id,
        previous: repl_id(&status.earlier_id),
        fork: monitored.filter(|monitored| monitored.id == id).and_then(|monitored| monitored.fork),
        offset: status.offset,
        is_empty: status.empty,
        is_loading: status.loading,
    })
}

/// See [`rescue::priority_warning`].
pub(super) fn priority_warning(leased: &LeaseGroup, chosen: &PodUid, group: &Group) -> Option<String> {
    let ranked = |uid: &PodUid| {
        let status = leased.answers.get(uid).filter(|status| status.role != Role::Primary)?;
        let name = leased.pods.get(uid)?.pod.as_str();
        Some(Ranked {
            name,
            priority: status.priority,
            history: &status.replication_id,
            offset: status.offset,
        })
    };
    rescue::priority_warning(group, &ranked(chosen)?, leased.answers.keys().filter_map(ranked))
}
