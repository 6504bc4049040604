//! Adds and removes the nodes that are asked for INFO without being listed: [`Group::former`].

use super::addresses::Address;
use super::context::Context;
use super::group::Group;
use super::instance::{Instance, InstanceRef, Kind};
use super::owners::Owner;

/// Begins to ask the node at this address whether it belongs to the group.
pub(crate) fn add(group: &mut Group, at: Address, cx: &mut Context<'_>) {
    let key = at.shown_with_port(cx.shared.announce_hostnames || at.ip.is_none());
    if group.former.contains(&key) {
        return;
    }
    let link = cx.shared.links.create(false, cx.now);
    cx.shared.owners.insert(link, Owner::Node(group.id, InstanceRef::Former(key.clone())));
    group.former.insert(Instance::new(Kind::Replica, key, at, link, cx.now));
}

/// Takes a replica off the list, and keeps its connections.
pub(crate) fn take_replica(group: &mut Group, name: &str, cx: &mut Context<'_>) {
    let Some(replica) = group.replicas.remove(name) else { return };
    forget(group, name, cx);
    cx.shared.owners.insert(replica.link, Owner::Node(group.id, InstanceRef::Former(name.to_owned())));
    group.former.insert(replica);
}

/// Forgets such a node, and closes its link.
pub(crate) fn forget(group: &mut Group, name: &str, cx: &mut Context<'_>) {
    if let Some(former) = group.former.remove(name) {
        cx.release(former.link);
        cx.shared.owners.remove(&former.link);
    }
}
