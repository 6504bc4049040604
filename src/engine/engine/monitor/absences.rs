//! Notes which replicas have missed writes.
//!
//! An AOF doesn't record its offset, so a replica that restarts from one can't show how old its data are. Instead, the
//! daemon watches whether the primary accepts writes while the replica is away.

use std::time::Duration;

use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Absence, DataNode, Instance};
use crate::engine::state::links::Link;
use crate::protocol::copy::DataCopy;
use crate::protocol::info::Info;
use crate::protocol::role::Role;

/// A replica that is behind, and has received nothing for this time, isn't merely lagging.
const STALLED_AFTER: Duration = Duration::from_secs(2);

/// Whether a replica doesn't receive the primary's writes, as far as this daemon can tell.
fn is_away(node: &Instance, cx: &Context<'_>) -> bool {
    let Some(data) = node.data() else { return false };
    let is_silent = data.alive_at.is_none_or(|at| cx.now.since(at) > cx.shared.periods.ping_period() * 2);
    let has_link = data.role == Role::Replica && data.link_up && !data.is_stalled;
    is_silent || !has_link || !cx.shared.links.get(node.link).is_some_and(Link::is_established)
}

/// Whether the primary must report every second, so that its first write without a replica is noticed.
pub(super) fn is_write_awaited(group: &Group, cx: &Context<'_>) -> bool {
    group.replicas.values().any(|node| {
        node.data().is_some_and(|data| !matches!(data.absence, Absence::MissedWrites(_))) && is_away(node, cx)
    })
}

/// The primary has reported. `has_written` says whether it has accepted a write since its previous report.
pub(super) fn on_primary_report(group: &mut Group, has_written: bool, cx: &Context<'_>) {
    for node in group.replicas.values_mut() {
        let is_away = is_away(node, cx);
        let Some(data) = node.data_mut() else { continue };
        data.absence = match data.absence {
            _ if !is_away => Absence::None,
            Absence::Harmless if has_written => Absence::MissedWrites(cx.now),
            Absence::None | Absence::Harmless => Absence::Harmless,
            known @ Absence::MissedWrites(_) => known,
        };
    }
}

/// A server has reported. `primary` is the primary's copy, from an earlier report.
pub(super) fn on_report(data: &mut DataNode, info: &Info<'_>, primary: Option<DataCopy>) {
    let end = primary.and_then(|copy| copy.end());
    let is_behind = data.copy.zip(end).is_some_and(|(own, end)| own.ends_before(end));
    data.silent_for = Duration::from_secs(info.silent_seconds.unwrap_or(0));
    data.is_stalled = info.link_up && is_behind && data.silent_for >= STALLED_AFTER;
    if info.link_up && !data.is_stalled {
        data.absence = Absence::None;
    }
}
