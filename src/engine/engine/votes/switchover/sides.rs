//! The two data nodes of a planned switchover: how they are asked, and what they replied.

use std::time::Duration;

use crate::engine::state::context::{Context, words};
use crate::engine::state::group::Group;
use crate::engine::state::instance::InstanceRef;
use crate::engine::state::links::{Request, Tag};
use crate::engine::state::switchover::{Ask, Node, Report, Side, Switchover};
use crate::engine::switchover::DRAIN_LIMIT;
use crate::protocol::role::Role;
use crate::types::ids::ConnId;

/// How long a report of a node counts. It gets older while this daemon is delayed, or waits for the other node.
const MAX_REPORT_AGE: Duration = DRAIN_LIMIT;

pub(crate) fn switchover(group: &Group) -> Option<&Switchover> {
    group.failover.as_ref().and_then(|failover| failover.switchover.as_ref())
}

pub(crate) fn switchover_mut(group: &mut Group) -> Option<&mut Switchover> {
    group.failover.as_mut().and_then(|failover| failover.switchover.as_mut())
}

pub(crate) fn which(group: &Group, node: Node) -> Option<InstanceRef> {
    match node {
        Node::Primary => Some(InstanceRef::Primary),
        Node::Candidate => group.promoted().map(|name| InstanceRef::Replica(name.to_owned())),
    }
}

/// The established command connection of a node.
fn connection(group: &Group, node: Node, cx: &Context<'_>) -> Option<ConnId> {
    let link = cx.shared.links.get(group.get(&which(group, node)?)?.link)?;
    link.command.as_ref().filter(|conn| conn.local.is_some()).map(|conn| conn.id)
}

/// Sends a request to a node.
pub(crate) fn send(group: &Group, node: Node, request: &[&str], ask: Ask, cx: &mut Context<'_>) {
    let (Some(failover), Some(instance)) =
        (&group.failover, which(group, node).and_then(|which| group.get(&which)))
    else {
        return;
    };
    let Some((first, rest)) = request.split_first() else { return };
    let request = words(std::iter::once(group.renamed(first)).chain(rest.iter().copied()));
    cx.send(
        instance.link,
        request,
        Tag::Coordination(group.id, Request::Switchover { epoch: failover.epoch, ask }),
    );
}

/// Asks a node for its state of replication. Earlier replies are void.
pub(crate) fn request_report(group: &mut Group, node: Node, cx: &mut Context<'_>) {
    let conn = connection(group, node, cx);
    let Some(switchover) = switchover_mut(group) else { return };
    switchover.number += 1;
    let number = switchover.number;
    *switchover.side(node) = Side { conn, number, asked_at: Some(cx.now), ..Side::default() };
    if conn.is_some() {
        send(group, node, &["INFO", "replication"], Ask::Info(node, number), cx);
    }
}

/// Replies to earlier requests are void, and the next questions count as the first.
pub(crate) fn forget_replies(group: &mut Group, cx: &Context<'_>) {
    if let Some(switchover) = switchover_mut(group) {
        (switchover.primary, switchover.candidate) = (Side::default(), Side::default());
        (switchover.again_at, switchover.asked) = (cx.now, 0);
    }
}

/// Whether a request that is repeated every `pace` is due. If so, the wait for the next one starts.
pub(crate) fn may_ask_again(
    group: &mut Group,
    pace: Duration,
    why: &'static str,
    cx: &mut Context<'_>,
) -> bool {
    let Some(switchover) = switchover_mut(group).filter(|it| cx.due(it.again_at + pace, why)) else {
        return false;
    };
    switchover.again_at = cx.now;
    cx.wake_at(cx.now + pace, why);
    true
}

/// The last report of a node, if a step may rely on it. If the connection was lost since, the process may
/// have restarted: as a primary that had not saved its new role, or as a candidate without the data. The same
/// applies if the report is old. Then the node is asked again. Until then the last report of an unreachable
/// primary counts.
pub(crate) fn report(group: &mut Group, node: Node, cx: &mut Context<'_>) -> Option<Report> {
    let connection = connection(group, node, cx);
    let side = switchover_mut(group)?.side(node);
    let is_old = side.reported_at.is_some_and(|at| cx.now.since(at) > MAX_REPORT_AGE);
    let is_away = node == Node::Primary && connection.is_none();
    if is_old || side.conn != connection && !is_away {
        request_report(group, node, cx);
        return None;
    }
    side.report.clone()
}

/// Whether the primary works: it reports itself as a primary, or it was asked again only a moment ago.
pub(crate) fn primary_works(group: &Group, cx: &Context<'_>) -> bool {
    let Some(Switchover { primary, .. }) = switchover(group) else { return false };
    let just_asked = primary.asked_at.is_some_and(|at| cx.now.since(at) < MAX_REPORT_AGE);
    !group.primary.is_down()
        && primary.report.as_ref().map_or(just_asked, |report| report.role == Role::Primary)
}

/// Whether the connection of the last request to the primary is lost. Then the request may be lost, too.
pub(crate) fn is_primary_conn_lost(group: &Group, cx: &Context<'_>) -> bool {
    let conn = switchover(group).and_then(|switchover| switchover.primary.conn);
    conn.is_none() || conn != connection(group, Node::Primary, cx)
}
