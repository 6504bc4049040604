//! Replicas that SENTINEL RESET removed from the list. If the primary has died, no other node can name them,
//! and without them it can't be replaced. They are asked whether they still follow the primary, and are not
//! shown until then.

use super::requests;
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::InstanceRef;
use crate::engine::state::registry;
use crate::protocol::role::Role;
use crate::types::action::Level;

/// Asks the primary and these replicas when discovery is allowed again after SENTINEL RESET.
pub(crate) fn resume_discovery(group: &mut Group, cx: &mut Context<'_>) {
    let Some(until) = group.discovery_paused_until else { return };
    if !cx.due(until, "discovery after reset") {
        return;
    }
    group.discovery_paused_until = None;
    requests::ask_info(group, &InstanceRef::Primary, cx);
    for name in group.former.names().cloned().collect::<Vec<_>>() {
        requests::ask_info(group, &InstanceRef::Former(name), cx);
    }
}

/// A replica that SENTINEL RESET removed has answered INFO. It is added again if it follows the primary, and
/// forgotten otherwise.
pub(crate) fn on_info_reply(group: &mut Group, name: &str, cx: &mut Context<'_>) {
    let Some(former) = group.former.get(name) else { return };
    let follows = former.data().filter(|data| data.role == Role::Replica).is_some_and(|data| {
        let host = data.primary_host.as_deref().unwrap_or_default();
        cx.shared.names.equals(&group.primary.address, host, data.primary_port)
    });
    let address = former.address.clone();
    registry::forget_former(group, name, cx);
    if follows && let Some(key) = registry::add_replica(group, &address, cx) {
        cx.save();
        cx.event(Level::Notice, "+slave", group, &InstanceRef::Replica(key), "");
    }
}

/// The primary replies and lists its replicas itself, so the removed replicas are no longer needed.
pub(crate) fn forget_all(group: &mut Group, cx: &mut Context<'_>) {
    let answers = group.primary.data().is_some_and(|data| data.role == Role::Primary);
    if answers && group.former.len() > 0 {
        for name in group.former.names().cloned().collect::<Vec<_>>() {
            registry::forget_former(group, &name, cx);
        }
    }
}
