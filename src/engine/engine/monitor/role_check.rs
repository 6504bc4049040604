//! Finds out before a failover whether a node would refuse SLAVEOF, because the command is renamed or forbidden.
//!
//! The default user asks by ACL DRYRUN. Other users usually lack that right, so they send a SLAVEOF that has no valid
//! port. A server checks the name and the rights first, so its error is proof. It counts that error in its statistics,
//! which is why this request is rare.

use std::time::Duration;

use super::{changes, requests};
use crate::engine::state::context::{Context, words};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef, Kind};
use crate::engine::state::links::Tag;
use crate::engine::state::refusals::{Change, RoleCheck, RoleProbe};
use crate::protocol::info::{Info, fields};
use crate::protocol::resp::Reply;
use crate::types::explanation::Server;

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
    let is_due = |last: RoleCheck| {
        let is_settled = last.has_run && changes::role_refusal(group, node, cx).is_none();
        last.conn != conn.id || cx.now >= last.at + if is_settled { LONG_PERIOD } else { PERIOD }
    };
    if !data.role_check.is_none_or(is_due) || conn.pending.iter().any(|tag| matches!(tag, Tag::RoleCheck(_)))
    {
        return;
    }
    let Some(info) = &data.info_text else { return };
    let (conn, probe) = (conn.id, probe(group, node, info, cx));
    if let Some(probe) = probe {
        send(group, node, probe, cx);
    }
    if let Some(data) = group.get_mut(which).and_then(Instance::data_mut) {
        data.role_check = Some(RoleCheck { conn, at: cx.now, has_run: false });
    }
}

/// How to ask this node. `None` for the operator's nodes, whose rights the operator sets, and for proxies and other
/// servers whose INFO names no program: it is unknown what they make of an invalid SLAVEOF.
fn probe(group: &Group, node: &Instance, info: &[u8], cx: &Context<'_>) -> Option<RoleProbe> {
    if fields(info).all(|(name, _)| name != "executable") || Server::parse(info).is_of_operator() {
        return None;
    }
    let auth = requests::auth(group, Kind::Replica, false, cx);
    let has_own_user = matches!(auth.as_deref(), Some([_, user, _]) if user != "default");
    let has_dry_run = Info::parse(info)?.version >= Some(HAS_DRY_RUN);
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
