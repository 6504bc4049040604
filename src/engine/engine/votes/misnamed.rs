//! If `sentinel monitor` names a replica, the primary that this replica reports is monitored instead, unless
//! another fleet manages it.
//!
//! The named server may also become a replica later, as when each machine of a new group starts with its own server as the
//! primary. Its primary is then monitored if a majority of the daemons already does so.

use std::net::IpAddr;

use super::outvoted;
use crate::engine::monitor::lineage;
use crate::engine::state::addresses::{Address, address, literal};
use crate::engine::state::context::{Context, Deferred, Saved};
use crate::engine::state::failover::Adoption;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{DataNode, Instance};
use crate::protocol::role::Role;
use crate::types::action::Level;

/// Follows the primary that the configured node reports, if that node was never seen as a primary and there
/// was no failover yet. The node must have reported itself as a replica for two hello periods. Within this
/// time other daemons announce a newer configuration, and a switchover that is under way ends.
pub(crate) fn follow_reported_primary(group: &mut Group, cx: &mut Context<'_>) {
    if let Some(reason) = lineage::owner_of_primary(group, cx) {
        let text = format!(
            "The primary of '{}' is a replica that another fleet manages: {reason}. It is not replaced while it \
             follows that fleet's primary",
            group.name
        );
        return cx.warn_once(Some(group), &format!("the owner of {}", group.name), text);
    }
    let configured =
        group.config_epoch == 0 && !group.primary_confirmed || outvoted::follows_unlisted_primary(group, cx);
    let is_busy = group.failover.is_some() || group.adoption.is_some();
    // A node whose link is down may follow a replica: a switchover leaves it like this if its leader dies.
    let follows = |data: &&DataNode| data.role == Role::Replica && data.link_up;
    let Some(data) = group.primary.data().filter(follows) else { return };
    // The hellos of its primary's daemons arrive only while the link is up.
    let since = data.role_at.max(data.replication.changed_at());
    if !configured || is_busy || !cx.due(since + cx.shared.periods.discovery(), "configured replica") {
        return;
    }
    let Some(host) = data.primary_host.clone() else { return };
    cx.lookup(&host);
    let to = as_seen_here(address(&host, data.primary_port, &cx.shared.names), group.primary.address.ip);
    if to.ip.is_none() || to.port == 0 || to.same(&group.primary.address) || is_replica(group, &to) {
        return;
    }
    let old = group.primary.address.clone();
    let [named, primary] = [&old, &to].map(|at| at.shown_with_port(cx.shared.announce_hostnames));
    let text = format!(
        "'{named}' is configured as the primary of '{}', but is a replica of '{primary}', which is monitored \
         instead",
        group.name
    );
    cx.log(Level::Warning, Some(group), text);
    let save = cx.save();
    group.adoption = Some(Adoption { from: String::new(), address: to, epoch: group.config_epoch, save });
    cx.after(save, Deferred::Continue(group.id, Saved::Adoption));
}

/// If a node reports a loopback address, that is on the node's own host.
fn as_seen_here(to: Address, node: Option<IpAddr>) -> Address {
    let remote = node.filter(|node| !node.is_loopback() && to.ip.is_some_and(|ip| ip.is_loopback()));
    remote.map_or(to.clone(), |node| literal(node, to.port))
}

/// Whether the node at that address is itself a replica: two nodes that follow each other have no primary.
fn is_replica(group: &Group, at: &Address) -> bool {
    let known = group.replicas.values().find(|replica| replica.address.same(at)).and_then(Instance::data);
    known.is_some_and(|data| data.info_at.is_some() && data.role == Role::Replica)
}
