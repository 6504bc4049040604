//! Nodes that may belong to the group, although no primary lists them: those that SENTINEL RESET removed, those in the
//! record of strict mode, and the one that the primary follows. The group may need them to get a primary. They are asked
//! for INFO, and are not shown until it connects them with the group.

use super::strict::address_in;
use super::{lineage, requests};
use crate::engine::state::addresses::{Address, literal};
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::InstanceRef;
use crate::engine::state::{registry, unlisted};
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

/// The addresses of the recorded nodes, and of a node that the primary tries to follow.
fn sought(group: &Group, cx: &Context<'_>) -> Vec<Address> {
    let recorded = group.strict.record.iter().flat_map(|record| record.nodes.keys());
    let recorded = recorded.filter_map(|name| address_in(name, cx.shared));
    let followed = || {
        let data = group.primary.data().filter(|data| data.role == Role::Replica && !data.link_up)?;
        let ip: std::net::IpAddr = data.primary_host.as_deref()?.parse().ok()?;
        // A loopback address is on the node's own host.
        let is_valid = !ip.is_loopback() || group.primary.address.ip?.is_loopback();
        (is_valid && !data.is_parked()).then(|| literal(ip, data.primary_port))
    };
    recorded.filter(|at| at.is_literal() || cx.shared.names.enabled).chain(followed()).collect()
}

fn is_listed(group: &Group, at: &Address) -> bool {
    group.replicas.values().chain([&group.primary]).any(|node| node.address.same(at))
}

/// Begins to ask the nodes that the group may need.
pub(crate) fn search(group: &mut Group, cx: &mut Context<'_>) {
    if !group.duties.discover {
        return;
    }
    let sought = sought(group, cx);
    group.decisions.detached.retain(|(at, until)| cx.now < *until || sought.iter().any(|it| it.same(at)));
    for at in sought {
        if !is_listed(group, &at) && !group.former.values().any(|node| node.address.same(&at)) {
            unlisted::add(group, at, cx);
        }
    }
}

/// Whether a node is asked again, whatever it has answered. SENTINEL DETACH needs the connection.
fn is_kept(group: &Group, at: &Address, cx: &Context<'_>) -> bool {
    !is_listed(group, at)
        && (group.decisions.detached_until(at).is_some() || sought(group, cx).iter().any(|it| it.same(at)))
}

/// Such a node has answered INFO. It is listed if it follows the primary. One that is parked, or follows another node
/// of the group, is listed if the group has no primary, or if the record names it.
pub(crate) fn on_info_reply(group: &mut Group, name: &str, cx: &mut Context<'_>) {
    let Some((former, data)) = group.former.get(name).and_then(|node| Some((node, node.data()?))) else {
        return;
    };
    let (names, address) = (&cx.shared.names, former.address.clone());
    let (host, port) = (data.primary_host.as_deref().unwrap_or_default(), data.primary_port);
    let is_replica = data.role == Role::Replica;
    let follows = is_replica && names.equals(&group.primary.address, host, port);
    let is_within = lineage::has_node(group, host, port, names)
        || group.former.values().any(|node| names.equals(&node.address, host, port));
    let waits = is_replica && (data.is_parked() || is_within);
    let mut recorded = group.strict.record.iter().flat_map(|record| &record.nodes);
    let recorded = recorded.find(|(name, _)| address_in(name, cx.shared).is_some_and(|at| at.same(&address)));
    let lacks_primary = !group.primary_works();
    // An unfinished failover may have promoted it.
    let is_promoted = !is_replica
        && recorded.is_some_and(|(_, run_id)| *run_id == former.run_id)
        && group.decisions.detached_until(&address).is_none();
    let belongs = follows || waits && (recorded.is_some() || lacks_primary) || is_promoted && lacks_primary;
    if belongs && let Some(key) = registry::add_replica(group, &address, cx) {
        cx.save();
        cx.event(Level::Notice, "+slave", group, &InstanceRef::Replica(key), "");
    }
    if (belongs || !waits) && !is_kept(group, &address, cx) {
        unlisted::forget(group, name, cx);
    }
}

/// The primary replies and lists its replicas itself, so the removed replicas are no longer needed.
pub(crate) fn forget_all(group: &mut Group, cx: &mut Context<'_>) {
    if group.primary.data().is_some_and(|data| data.role == Role::Primary) {
        let needless = group.former.values().filter(|node| !is_kept(group, &node.address, cx));
        for name in needless.map(|node| node.name.clone()).collect::<Vec<_>>() {
            unlisted::forget(group, &name, cx);
        }
    }
}
