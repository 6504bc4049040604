//! Finds out before a failover whether a node would refuse SLAVEOF, because the command is renamed or forbidden.
//!
//! The default user asks by ACL DRYRUN. Other users usually lack that right, so they send a SLAVEOF that has no valid
//! port. A server checks the name and the rights first, so its error is proof. It counts that error in its statistics,
//! which is why this request is rare.

use std::time::Duration;

use super::{changes, node_settings};
use crate::engine::state::context::{Context, words};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::links::Tag;
use crate::engine::state::refusals::{Change, RoleCheck, RoleProbe};
use crate::engine::state::retry::LastAsked;
use crate::protocol::info::Info;
use crate::protocol::resp::Reply;

const PERIOD: Duration = Duration::from_secs(10);
/// The period of the invalid SLAVEOF, while the node allows the command.
const LONG_PERIOD: Duration = Duration::from_secs(600);
/// What new and old servers reply if only the port prevents the command.
const INVALID_PORT: [&str; 2] = ["ERR Invalid master port", "ERR value is not an integer"];
/// The first version with ACL DRYRUN.
const HAS_DRY_RUN: (u32, u32) = (7, 0);

/// Asks the node if that is due. It sets no deadline: the next PING or INFO is early enough.
pub(super) fn poll(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    if group.duties.observe || group.failover.is_some() || matches!(which, InstanceRef::Former(_)) {
        return;
    }
    let Some((node, data)) = group.get(which).and_then(|node| Some((node, node.data()?))) else { return };
    let Some(conn) = cx.shared.links.get(node.link).and_then(|link| link.command.as_ref()) else { return };
    if let Some(last) = data.role_check {
        let is_settled = last.has_run && changes::role_refusal(group, node, cx).is_none();
        let period = if is_settled { LONG_PERIOD } else { PERIOD };
        if !last.asked.is_due(conn.id, cx.now, period) {
            return;
        }
    }
    if conn.pending.iter().any(|tag| matches!(tag, Tag::RoleCheck(_))) {
        return;
    }
    let Some(info) = &data.info_text else { return };
    let asked = LastAsked::new(conn.id, cx.now);
    if let Some(probe) = probe(group, node, info, cx) {
        send(group, node, probe, cx);
    }
    if let Some(data) = group.get_mut(which).and_then(Instance::data_mut) {
        data.role_check = Some(RoleCheck { asked, has_run: false });
    }
}

/// How to ask this node. `None` for the operator's nodes, whose rights the operator sets, and for proxies and other
/// servers whose INFO names no program: it is unknown what they make of an invalid SLAVEOF.
fn probe(group: &Group, node: &Instance, info: &[u8], cx: &Context<'_>) -> Option<RoleProbe> {
    let info = Info::parse(info)?;
    if !info.has_executable || info.is_of_operator {
        return None;
    }
    let user = node_settings::asker(group, cx).user;
    let has_own_user = !user.is_empty() && user != "default";
    let has_dry_run = info.version >= Some(HAS_DRY_RUN);
    let may_dry_run = has_dry_run && !has_own_user && changes::role_refusal(group, node, cx).is_none();
    Some(if may_dry_run { RoleProbe::DryRun } else { RoleProbe::Invalid })
}

fn send(group: &Group, node: &Instance, probe: RoleProbe, cx: &mut Context<'_>) {
    let slaveof = group.renamed("SLAVEOF");
    let request = match probe {
        RoleProbe::DryRun => words([group.renamed("ACL"), "DRYRUN", "default", slaveof, "NO", "ONE"]),
        RoleProbe::Invalid => words([slaveof, "NO", "check"]),
    };
    cx.send(node.link, request, Tag::RoleCheck(probe));
}

/// Takes the reply. While a role is being changed, only the replies to those commands count.
pub(crate) fn on_reply(
    group: &mut Group,
    which: &InstanceRef,
    probe: RoleProbe,
    reply: &Reply,
    cx: &mut Context<'_>,
) {
    let Some(node) = group.get(which).filter(|_| group.failover.is_none()) else { return };
    let conn = cx.shared.links.get(node.link).and_then(|link| link.command.as_ref());
    if conn.is_some_and(|conn| conn.pending.contains(&Tag::RoleAlone)) {
        return;
    }
    match (probe, reply) {
        (RoleProbe::DryRun, _) if reply.text() != Some("OK") => send(group, node, RoleProbe::Invalid, cx),
        (RoleProbe::Invalid, Reply::Error(text))
            if text.starts_with("NOPERM") || text.starts_with("ERR unknown command") =>
        {
            changes::on_reply(group, which, Change::Role, reply, cx);
        }
        (RoleProbe::Invalid, Reply::Error(text)) if text.starts_with("ERR") => {
            if INVALID_PORT.iter().any(|start| text.starts_with(start)) {
                changes::on_reply(group, which, Change::Role, &Reply::OK, cx);
            }
            let data = group.get_mut(which).and_then(Instance::data_mut);
            if let Some(check) = data.and_then(|data| data.role_check.as_mut()) {
                check.has_run = true;
            }
        }
        (RoleProbe::DryRun | RoleProbe::Invalid, _) => {}
    }
}
