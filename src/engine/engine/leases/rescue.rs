//! Applies [`rescue`] to the commands of a claim.

use super::failover::{Command, Role};
use super::state::{LeaseContext, LeaseGroup};
use crate::engine::monitor::fencing;
use crate::engine::monitor::rescue::{self, Ranked};
use crate::engine::state::group::Group;
use crate::types::ids::PodUid;

/// The command to send instead of this one. The state machine repeats `Follow` until the node is a replica.
pub(super) fn delay(
    leased: &mut LeaseGroup,
    node: &PodUid,
    command: Command,
    cx: &mut LeaseContext<'_, '_>,
) -> Command {
    let known = leased.answers.get(node).zip(leased.pods.get(node));
    let instead = known
        .and_then(|(status, place)| fencing::instead_of(&command, status, &place.address, cx.group, cx.base));
    let Some(instead) = instead else { return command };
    leased.machine.held_back.insert(node.clone());
    instead
}

/// The claim has ended.
pub(super) fn forget_answers(leased: &mut LeaseGroup) {
    leased.answers.clear();
    leased.machine.held_back.clear();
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
