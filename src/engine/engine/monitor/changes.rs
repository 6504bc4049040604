//! Sends the commands that change a data node, and reads their replies.
//!
//! Sentinel sends them in one transaction. A server that lacks one of them then carries out none, not even the
//! change of its role. So each is sent on its own.

use std::time::Duration;

use crate::engine::state::addresses::Address;
use crate::engine::state::context::{Context, words};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::links::{Link, Tag};
use crate::engine::state::refusals::{Change, Refused, is_temporary};
use crate::protocol::resp::Reply;
use crate::protocol::role::Role;
use crate::types::action::Level;

/// Makes a data node a replica of `target`, or a primary if there is none. It then saves its role, and disconnects
/// its clients. Returns false, and sends nothing, if no connection is established.
pub(crate) fn reconfigure(
    group: &Group,
    which: &InstanceRef,
    target: Option<&Address>,
    cx: &mut Context<'_>,
) -> bool {
    let Some(node) = group.get(which).filter(|node| cx.local_ip(node.link).is_some()) else { return false };
    let (host, port) = target.map_or_else(
        || ("NO".to_owned(), "ONE".to_owned()),
        |to| (to.shown(cx.shared.announce_hostnames), to.port.to_string()),
    );
    let request = words([group.renamed("SLAVEOF"), &host, &port]);
    // Clients are disconnected once for a change of the role. Several daemons may demote a node at once, and a node may
    // refuse, so the reply decides. A promotion doesn't wait for it: it would then close the first new connections.
    if target.is_some() || role_refusal(group, node, cx).is_some() {
        cx.send(node.link, request, Tag::RoleAlone);
        if role_refusal(group, node, cx).is_none() {
            rewrite(group, node, cx);
        }
        if let Some(link) = cx.shared.links.get_mut(node.link) {
            link.demoted_at = target.map(|_| cx.now);
        }
    } else {
        cx.send(node.link, request, Tag::Change(Change::Role));
        rewrite(group, node, cx);
        disconnect_clients(group, node, cx);
    }
    true
}

/// Lets a node save its role in its configuration file.
pub(crate) fn rewrite(group: &Group, node: &Instance, cx: &mut Context<'_>) {
    cx.send(node.link, words([group.renamed("CONFIG"), "REWRITE"]), Tag::Change(Change::Rewrite));
}

/// Disconnects the clients of a node, so that they ask for the primary again.
pub(crate) fn disconnect_clients(group: &Group, node: &Instance, cx: &mut Context<'_>) {
    if group.forwarders.candidate().is_some_and(|candidate| candidate.same(&node.address)) {
        return;
    }
    for kind in ["normal", "pubsub"] {
        cx.send(node.link, words([group.renamed("CLIENT"), "KILL", "TYPE", kind]), Tag::Change(Change::Kill));
    }
}

/// The reply to a SLAVEOF that was sent alone. If the node has accepted it, it saves its role. Its clients are
/// disconnected unless it had this primary already.
pub(crate) fn on_role_alone(group: &mut Group, which: &InstanceRef, reply: &Reply, cx: &mut Context<'_>) {
    let had_refused = group
        .get(which)
        .is_some_and(|node| group.refusals.of(&key(node)).any(|(change, _)| change == Change::Role));
    if let Some(link) = link(group, which, cx) {
        link.demoted_at = None;
    }
    on_reply(group, which, Change::Role, reply, cx);
    if let Some(node) = group.get(which).filter(|_| !matches!(reply, Reply::Error(_))) {
        if had_refused {
            rewrite(group, node, cx);
        }
        if !reply.text().is_some_and(|text| text.starts_with("OK Already")) {
            disconnect_clients(group, node, cx);
        }
    }
}

fn link<'c>(group: &Group, which: &InstanceRef, cx: &'c mut Context<'_>) -> Option<&'c mut Link> {
    cx.shared.links.get_mut(group.get(which)?.link)
}

/// The command connection has ended. Right after SLAVEOF, another daemon has disconnected the node's clients.
pub(super) fn on_disconnect(group: &Group, which: &InstanceRef, cx: &mut Context<'_>) {
    let now = cx.now;
    if let Some(link) = link(group, which, cx) {
        link.demoted_at.take_if(|at| now.since(*at) < Duration::from_secs(1));
    }
}

/// Disconnects the clients of a node that has become a replica, if the reply to SLAVEOF was lost.
pub(super) fn on_info_reply(group: &Group, which: &InstanceRef, role: Option<Role>, cx: &mut Context<'_>) {
    let Some(link) = link(group, which, cx) else { return };
    let is_lost =
        |_: &mut _| link.command.as_ref().is_some_and(|conn| !conn.pending.contains(&Tag::RoleAlone));
    if link.demoted_at.take_if(is_lost).is_some()
        && role == Some(Role::Replica)
        && let Some(node) = group.get(which)
    {
        disconnect_clients(group, node, cx);
    }
}

/// Records the reply to a change. A refusal is logged once.
pub(crate) fn on_reply(
    group: &mut Group,
    which: &InstanceRef,
    change: Change,
    reply: &Reply,
    cx: &mut Context<'_>,
) {
    let Some(node) = group.get(which) else { return };
    let address = key(node);
    let Reply::Error(text) = reply else { return group.refusals.accepted(&address, change) };
    let refused = Refused::new(text, &node.run_id, cx.now);
    let line = format!(
        "'{}' of '{}' refuses {}: {}. {}",
        node.address.shown_with_port(cx.shared.announce_hostnames),
        group.name,
        change.command(),
        refused.reply.trim_end_matches('.'),
        change.effect().trim_end_matches('.')
    );
    if group.refusals.refused(&address, change, refused) && !is_temporary(text) {
        cx.log(Level::Warning, Some(group), line);
    }
}

fn key(node: &Instance) -> String {
    node.address.shown_with_port(false)
}

/// What the present process of a node has refused.
pub(crate) fn refusals<'g>(
    group: &'g Group,
    node: &Instance,
    cx: &Context<'_>,
) -> Vec<(Change, &'g Refused)> {
    if group.refusals.is_empty() {
        return Vec::new();
    }
    group.refusals.of(&key(node)).filter(|(_, refused)| refused.holds_for(&node.run_id, cx.now)).collect()
}

/// The node's reply, if it has refused the last SLAVEOF.
pub(crate) fn role_refusal<'g>(group: &'g Group, node: &Instance, cx: &Context<'_>) -> Option<&'g Refused> {
    let mut all = refusals(group, node, cx).into_iter();
    all.find_map(|(change, refused)| (change == Change::Role).then_some(refused))
}

/// Whether a node that is up has not yet replied to a change. Closing its connection could discard the command.
pub(crate) fn is_reply_awaited(group: &Group, cx: &Context<'_>) -> bool {
    let nodes = std::iter::once(&group.primary).chain(group.replicas.values()).filter(|node| !node.is_down());
    let mut conns = nodes.filter_map(|node| cx.shared.links.get(node.link)?.command.as_ref());
    conns.any(|conn| conn.pending.iter().any(Tag::is_change))
}
