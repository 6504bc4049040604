//! Decides whether a data node belongs to this group or to another one.
//!
//! The address of a node that died may be given to a node of another application, and two fleets may use the
//! same group name. A node of another group is left unchanged. These rules decide, in this order:
//!
//! 1. A node that has left the primary's stream belongs to a fleet with another name, if that fleet's hellos claim it.
//! 2. A node that has a replication history in common with this group belongs to it.
//! 3. A node belongs to another group if it follows a primary or has a replica that this group doesn't have,
//!    or if hellos on its channel name another primary.
//! 4. Any other node is a former node of this group that was restarted, with data from a file or without
//!    data.

use crate::engine::state::State;
use crate::engine::state::addresses::{Names, address};
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::links::{LinkId, Links};
use crate::engine::state::owners::Owner;
use crate::engine::state::signs::Sign;
use crate::protocol::hello::{CHANNEL, Hello};
use crate::protocol::history::{History, ReplId};
use crate::protocol::role::Role;
use crate::types::action::Level;
use crate::types::time::Time;

/// Most replication ids that are kept of a group's primaries. The oldest is removed first.
const MAX_HISTORIES: usize = 16;

/// Whether a node shares a history with a group: it holds one of the group's histories, or it continues one
/// and its process `was_replica` in the group. Another process may only have loaded an old snapshot.
fn is_related(history: &History, was_replica: bool, known: &[ReplId]) -> bool {
    known.iter().any(|id| *id == history.id || (was_replica && Some(*id) == history.previous))
}

/// Remembers the history that the primary writes.
pub(crate) fn note_history(group: &mut Group) {
    let data = group.primary.data().filter(|data| data.role == Role::Primary && !data.loading);
    let Some(history) = data.and_then(|data| data.history) else { return };
    for id in [history.previous, Some(history.id)].into_iter().flatten() {
        if !group.histories.contains(&id) {
            if group.histories.len() >= MAX_HISTORIES {
                group.histories.remove(0);
            }
            group.histories.push(id);
        }
    }
}

/// Whether this group has a data node at that address.
pub(crate) fn has_node(group: &Group, host: &str, port: u16, names: &Names) -> bool {
    let mut nodes = std::iter::once(&group.primary).chain(group.replicas.values());
    nodes.any(|node| names.equals(&node.address, host, port))
}

/// The primary of a replica, if that is not in this group.
fn other_primary<'g>(group: &Group, replica: &'g Instance, names: &Names) -> Option<(&'g str, u16)> {
    let data = replica.data().filter(|data| data.role == Role::Replica && data.link_up)?;
    let host = data.primary_host.as_deref()?;
    (!has_node(group, host, data.primary_port, names)).then_some((host, data.primary_port))
}

/// Whether the data of a node have nothing in common with the data of this group. This is unknown until both
/// have answered INFO.
fn is_unrelated(group: &Group, node: &Instance) -> bool {
    let Some(data) = node.data().filter(|_| !group.histories.is_empty()) else { return false };
    data.history.is_some_and(|history| !is_related(&history, node.was_replica(), &group.histories))
}

/// Whether a node has answered INFO on its present connection. An earlier INFO may describe another process.
pub(crate) fn is_identified(node: &Instance, links: &Links) -> bool {
    let command = links.get(node.link).and_then(|link| link.command.as_ref());
    command.zip(node.data()).is_some_and(|(conn, data)| data.info_at >= Some(conn.opened_at))
}

/// Whether a node that is listed as a replica may belong to another group: its history is a different one,
/// and it is a primary or follows another group's primary. It is sent no hellos, because these would join two
/// fleets that use the same group name.
pub(crate) fn may_be_foreign(group: &Group, replica: &Instance, names: &Names) -> bool {
    let is_primary = replica.data().is_some_and(|data| data.role == Role::Primary);
    is_unrelated(group, replica) && (is_primary || other_primary(group, replica, names).is_some())
}

/// Whether another fleet has taken a node over, although it has a history in common with this group.
fn is_claimed(group: &Group, replica: &Instance, cx: &Context<'_>) -> bool {
    let Some(data) = replica.data().filter(|_| !group.has_second_name) else { return false };
    data.sign.as_ref().is_some_and(|sign| sign.is_stranger && sign.is_confirmed(cx.now))
        && (data.role == Role::Primary || other_primary(group, replica, &cx.shared.names).is_some())
        && data.copy.zip(group.copies.of_primary()).is_some_and(|(own, line)| !line.descends_from(&own))
}

/// Why the node that is monitored as the primary belongs to another fleet: it follows a node outside this group, and
/// has passed on that fleet's hellos since. This holds also while its link is down.
pub(crate) fn owner_of_primary<'g>(group: &'g Group, cx: &Context<'_>) -> Option<&'g str> {
    let data = group.primary.data().filter(|data| data.role == Role::Replica && !group.has_second_name)?;
    let sign = data.sign.as_ref().filter(|sign| sign.is_fresh(data.primary_changed_at))?;
    // The address of a primary that has died may lead to a replica of another group.
    let is_reused = group.primary_confirmed && data.restarted_at.is_some();
    let is_outside = !has_node(group, data.primary_host.as_deref()?, data.primary_port, &cx.shared.names);
    (is_outside && !is_reused).then_some(sign.text.as_str())
}

/// Why a node that is listed as a replica belongs to another group, for the log.
pub(crate) fn other_group(group: &Group, replica: &Instance, cx: &Context<'_>) -> Option<String> {
    let names = &cx.shared.names;
    if !may_be_foreign(group, replica, names) && !is_claimed(group, replica, cx) {
        return None;
    }
    let data = replica.data()?;
    let heard = data.sign.as_ref().filter(|sign| sign.is_confirmed(cx.now)).map(|sign| sign.text.clone());
    let follows =
        || other_primary(group, replica, names).map(|(host, port)| format!("it follows {host}:{port}"));
    // A server of this group can restart as a primary, and be found by a replica that this daemon has never seen. Its RDB
    // file shows where it belongs. An old primary without one counts as this group's until clients write to it.
    let is_idle = data.displaced.is_some()
        && group.copies.last(&replica.address).is_some_and(|last| last.life.is_as_loaded);
    let is_own = data
        .history
        .is_some_and(|it| is_related(&it, true, &group.histories) || it.previous.is_none() && is_idle);
    let followed =
        || data.other_replica.as_ref().filter(|_| !is_own).map(|at| format!("{at} is its replica"));
    heard.or_else(follows).or_else(followed)
}

/// Logs once why a node is left unchanged.
pub(crate) fn leave_unchanged(group: &mut Group, name: &str, reason: &str, cx: &mut Context<'_>) {
    let Some(data) = group.replicas.get_mut(name).and_then(Instance::data_mut) else { return };
    if std::mem::replace(&mut data.left_unchanged, true) {
        return;
    }
    let primary = group.primary.address.shown_with_port(cx.shared.announce_hostnames);
    let text = format!(
        "'{name}' is listed as a replica of '{}' (primary {primary}), but it belongs to another group: \
         {reason}. It is left unchanged. SENTINEL RESET {} removes it from the list",
        group.name, group.name
    );
    cx.log(Level::Warning, Some(group), text);
}

/// Whether a hello comes from another fleet that uses the same group name, whatever its epoch. Nothing connects its
/// sender with this group's data: it is no known daemon, its primary is no node of this group, and no node with the
/// group's history follows that primary.
///
/// The sender of a hello on the channel of this group's primary may monitor that node under another address, so it is
/// asked for its nodes.
pub(crate) fn is_from_other_fleet(group: &Group, hello: &Hello<'_>, cx: &Context<'_>) -> bool {
    let (names, host, port) = (&cx.shared.names, hello.primary_host, hello.primary_port);
    let follows = |node: &Instance| {
        // Only a linked replica has the history of its primary. Before, it may have that of an old snapshot.
        let data = node.data().filter(|data| data.role == Role::Replica && data.link_up);
        let data = data.filter(|data| data.primary_port == port);
        let followed = data.and_then(|data| data.primary_host.as_deref());
        followed.is_some_and(|followed| names.equals(&address(followed, port, names), host, port))
    };
    // After several failovers the history is a new one. But beside a primary that works, the replica was moved.
    let has_moved_on = |replica: &Instance| replica.was_replica() && !group.primary_works();
    let is_own = |replica: &&Instance| has_moved_on(replica) || !is_unrelated(group, replica);
    // A signature shows the fleet.
    !cx.shared.node.has_fleet_key
        && !group.histories.is_empty()
        && !group.peers.contains(hello.run_id)
        && !has_node(group, host, port, names)
        && !group.replicas.values().filter(is_own).chain([&group.primary]).any(follows)
}

/// Records a hello on a data node's channel. Returns whether its sender may belong to this fleet. Another
/// fleet that uses the same group name must not become known through a node that it has taken over.
pub(crate) fn note_foreign_hello(state: &mut State, link: LinkId, text: &str, now: Time) -> bool {
    let Some(Owner::Node(id, which)) = state.shared.owners.get(&link) else { return true };
    // Another fleet may have a key: its hellos end with a signature.
    let hello = Hello::parse(text).or_else(|| Hello::parse(text.rsplit_once(',')?.0));
    let (Some(hello), Some(group)) = (hello, state.groups.get_mut(id)) else { return true };
    let (Some(node), names) = (group.get(which), &state.shared.names) else { return true };
    let (host, port) = (hello.primary_host, hello.primary_port);
    let same_name = hello.group == group.name.as_str();
    if names.equals(&group.primary.address, host, port) {
        group.has_second_name |= !same_name;
        return true;
    }
    let is_listed =
        |peer: &Instance| peer.run_id == hello.run_id || names.equals(&peer.address, hello.host, hello.port);
    let is_older = same_name && hello.config_epoch < group.config_epoch;
    let is_primary = *which == InstanceRef::Primary;
    let is_stranger =
        !same_name || is_primary && state.shared.verified(CHANNEL, text).and_then(Hello::parse).is_none();
    if is_primary && !is_stranger
        || !names.equals(&node.address, host, port) && has_node(group, host, port, names)
    {
        return true;
    }
    let is_known = group.peers.contains(hello.run_id);
    let foreign = !is_primary && may_be_foreign(group, node, names);
    // The subscription can deliver a hello before INFO shows the node's group. The sender's next hello counts.
    let counts = is_known || !foreign && is_identified(node, &state.shared.links);
    // A daemon of this fleet has missed a switch, or was set up again from its first file.
    if is_older && group.peers.values().any(is_listed) {
        return counts;
    }
    let other: String = hello.group.chars().take(64).flat_map(char::escape_debug).collect();
    let text = format!("hellos on its channel name {host}:{port} as the primary of '{other}'");
    if let Some(data) = group.get_mut(which).and_then(Instance::data_mut) {
        let earlier = data.sign.as_ref();
        data.sign = Some(if is_stranger {
            Sign::from_stranger(earlier, text, now)
        } else {
            Sign::heard(earlier, is_older || is_known, text, now)
        });
    }
    counts || !same_name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_with_a_common_history_are_related() {
        let history = |id: u8, previous: Option<u8>| History {
            id: [id; 20],
            previous: previous.map(|id| [id; 20]),
            offset: 1,
        };
        let known = [[1; 20], [2; 20]];
        assert!(is_related(&history(2, None), false, &known));
        assert!(is_related(&history(3, Some(1)), true, &known), "promoted since");
        assert!(!is_related(&history(3, Some(1)), false, &known), "started from an old snapshot");
        assert!(!is_related(&history(3, None), true, &known));
        assert!(!is_related(&history(3, Some(4)), true, &known));
    }
}
