//! A password from SENTINEL SET that a data node refuses.
//!
//! The daemon then logs in with the former one, which is not in its file. This hides a mistake until the next restart.

use super::requests;
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::links::{LinkId, Tag};
use crate::protocol::info::Info;
use crate::protocol::resp::Reply;

/// Before this version, a failed AUTH ends the login of its connection.
const KEEPS_LOGIN: (u32, u32) = (6, 0);

/// Whether the daemon uses a node only by the former password.
pub(crate) fn is_refused(group: &Group, node: &Instance, cx: &Context<'_>) -> bool {
    let link = || cx.shared.links.get(node.link);
    group.options.former_pass.is_some()
        && !node.is_down()
        && link().is_some_and(|link| link.password.former && link.refused_on.is_none())
}

/// Tries the current password again, as often as INFO is sent: the node may have got it since.
pub(super) fn retry(group: &Group, which: &InstanceRef, cx: &mut Context<'_>) {
    let Some(node) = group.get(which).filter(|node| is_refused(group, node, cx)) else { return };
    let Some(link) = cx.shared.links.get_mut(node.link) else { return };
    if cx.now < *link.password.retried_at.get_or_insert(cx.now) + cx.shared.periods.info_period() {
        return;
    }
    link.password.retried_at = Some(cx.now);
    let version = node.data().and_then(|data| Info::parse(data.info_text.as_ref()?)?.version);
    match requests::auth(group, node.kind, false, cx).filter(|_| version >= Some(KEEPS_LOGIN)) {
        Some(auth) => drop(cx.send(node.link, auth, Tag::Password)),
        None => cx.drop_link(node.link),
    }
}

pub(crate) fn on_reply(link: LinkId, reply: &Reply, cx: &mut Context<'_>) {
    if let Some(link) = cx.shared.links.get_mut(link).filter(|_| reply.text() == Some("OK")) {
        link.password.former = false;
    }
}
