//! A primary that is back, while this daemon still counts it as down.
//!
//! A replica can find it first and get its data, or start together with it, and so become the candidate that the failover has waited for. Promoting
//! that replica would replace a primary that works.

use std::time::Duration;

use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::Instance;
use crate::engine::state::links::Link;
use crate::types::time::Time;

/// How long the primary's own reply is awaited. This happens once in each outage, so that a link that comes and goes
/// can't prevent a failover.
const REPLY_WAIT: Duration = Duration::from_secs(1);

/// A replica that had no link to the primary has one now.
pub(super) fn note_new_link(group: &mut Group, cx: &mut Context<'_>) {
    if group.primary.is_down() && reported_at(group).is_none() {
        try_primary(group, cx);
    }
}

/// A replica has started again, or the daemon has a new login, so the primary may answer again too. If that keeps
/// happening, time is left for a failover.
pub(super) fn note_possible_return(group: &mut Group, cx: &mut Context<'_>) {
    let last = reported_at(group);
    if group.primary.is_down() && last.is_none_or(|at| cx.now.since(at) > REPLY_WAIT * 3) {
        try_primary(group, cx);
    }
}

fn try_primary(group: &mut Group, cx: &mut Context<'_>) {
    if let Some(data) = group.primary.data_mut() {
        data.return_reported_at = Some(cx.now);
    }
    if let Some(link) = cx.shared.links.get_mut(group.primary.link) {
        link.retry_at_once();
    }
    cx.shared.marked.insert(group.id);
}

/// When a replica reported the return from the present outage.
fn reported_at(group: &Group) -> Option<Time> {
    let down_at = group.primary.down_since?;
    group.primary.data()?.return_reported_at.filter(|at| down_at <= *at)
}

/// Whether a replica has just reached the primary, and the primary hasn't answered this daemon yet.
pub(crate) fn is_reply_awaited(group: &Group, cx: &mut Context<'_>) -> bool {
    let is_silent = cx.shared.links.get(group.primary.link).and_then(Link::silent_since).is_some();
    let reported = reported_at(group).filter(|_| is_silent);
    reported.is_some_and(|at| !cx.due(at + REPLY_WAIT, "the reply of a primary that is back"))
}

/// Whether a replica has received something from the primary after this time.
pub(crate) fn is_heard_by_replica(group: &Group, since: Time, cx: &Context<'_>) -> bool {
    group.replicas.values().filter(|node| !node.is_down()).filter_map(Instance::data).any(|data| {
        data.link_up
            && data.primary_contact_at > Some(since)
            && data.follows(&group.primary.address, &cx.shared.names)
    })
}
