//! Gives the address that the resolver found for a host name to the instances with this name, and merges
//! instances that turn out to have the same address.

use std::net::IpAddr;
use std::time::Duration;

use super::context::Context;
use super::group::Group;
use super::instance::{Instance, InstanceRef};
use super::links::Link;
use super::owners::Owner;
use super::registry::{forget_replica, remove_peer};
use crate::types::action::Level;
use crate::types::time::Time;

/// Closing a connection attempt that is younger than this loses nothing.
const NEW_ATTEMPT: Duration = Duration::from_millis(500);
/// A connection attempt that takes longer than this may go to an address that no longer exists.
const STUCK_ATTEMPT: Duration = Duration::from_secs(3);

/// Gives the address to all instances of that host that have none, or that can't be reached at their old one.
/// Returns whether there were any.
pub(crate) fn take_address(group: &mut Group, host: &str, ip: IpAddr, cx: &mut Context<'_>) -> bool {
    let is_new = |instance: &Instance| instance.address.ip != Some(ip) && instance.address.host == host;
    let others = || group.replicas.values().chain(group.peers.values()).any(is_new);
    if !is_new(&group.primary) && !others() {
        return false;
    }
    let mut moved = Vec::new();
    for which in group.instance_refs() {
        let Some(instance) = group.get_mut(&which).filter(|instance| is_new(instance)) else { continue };
        if cx.shared.links.get(instance.link).is_some_and(|link| keeps_connection(link, cx.now)) {
            continue;
        }
        let first = instance.address.ip.replace(ip).is_none();
        cx.drop_link(instance.link);
        moved.push((which, first));
    }
    for (which, first) in &moved {
        match which {
            InstanceRef::Primary | InstanceRef::Former(_) => {}
            InstanceRef::Replica(name) => {
                merge_replica(group, name, cx);
                if *first {
                    rename_replica(group, name, cx);
                }
            }
            InstanceRef::Peer(run_id) => merge_peer(group, run_id, cx),
        }
    }
    if !moved.is_empty() {
        forget_primary_listed_as_replica(group, cx);
    }
    !moved.is_empty()
}

/// Whether to keep the connection to an old address: it is established, or still may be. A name with several
/// addresses resolves to another one each time.
fn keeps_connection(link: &Link, now: Time) -> bool {
    let under_way = |opened_at| (NEW_ATTEMPT..STUCK_ATTEMPT).contains(&now.since(opened_at));
    link.command.as_ref().is_some_and(|conn| conn.local.is_some() || under_way(conn.opened_at))
}

/// Two replicas have the same address. Removes one of them, and keeps the host name for the other.
fn merge_replica(group: &mut Group, name: &str, cx: &mut Context<'_>) {
    let Some(replica) = group.replicas.get(name) else { return };
    let is_twin = |other: &&Instance| other.name != name && other.address.same(&replica.address);
    let Some(twin) = group.replicas.values().find(is_twin).map(|twin| twin.name.clone()) else { return };
    let promoted = group.promoted() == Some(name);
    let (gone, kept) = if promoted { (twin.as_str(), name) } else { (name, twin.as_str()) };
    let host = group.replicas.get(gone).map(|gone| gone.address.host.clone());
    if let (Some(host), Some(kept)) = (host, group.replicas.get_mut(kept))
        && kept.address.is_literal()
    {
        kept.address.host = host;
    }
    forget_replica(group, gone, cx);
    cx.save();
}

/// Names a replica after its address, as if that had been known from the beginning. Not if it is down or
/// being promoted, nor if another replica has the name.
fn rename_replica(group: &mut Group, name: &str, cx: &mut Context<'_>) {
    let Some(replica) = group.replicas.get(name) else { return };
    let key = replica.address.shown_with_port(cx.shared.announce_hostnames);
    if replica.is_down() || group.promoted() == Some(name) || group.replicas.contains(&key) {
        return;
    }
    let Some(mut replica) = group.replicas.remove(name) else { return };
    cx.shared.owners.insert(replica.link, Owner::Node(group.id, InstanceRef::Replica(key.clone())));
    replica.name = key;
    group.replicas.insert(replica);
}

/// Two peers have the same address: the process there has a new id. Removes the peer whose last hello is
/// older.
fn merge_peer(group: &mut Group, run_id: &str, cx: &mut Context<'_>) {
    let Some(peer) = group.peers.get(run_id) else { return };
    let twin = group.peers.values().find(|other| other.name != run_id && other.address.same(&peer.address));
    let heard = |peer: &Instance| peer.peer().map(|peer| peer.hello_at);
    let Some(twin) = twin.filter(|twin| heard(twin) != heard(peer)) else { return };
    let gone = if heard(twin) < heard(peer) { twin.name.clone() } else { run_id.to_owned() };
    cx.event(Level::Notice, "+sentinel-invalid-addr", group, &InstanceRef::Peer(gone.clone()), "");
    remove_peer(group, &gone, cx);
    cx.save();
}

fn forget_primary_listed_as_replica(group: &mut Group, cx: &mut Context<'_>) {
    let is_primary = |replica: &&Instance| {
        replica.address.same(&group.primary.address) && group.promoted() != Some(replica.name.as_str())
    };
    let found: Vec<String> =
        group.replicas.values().filter(is_primary).map(|replica| replica.name.clone()).collect();
    for name in found {
        forget_replica(group, &name, cx);
        cx.save();
    }
}
