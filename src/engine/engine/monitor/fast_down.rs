//! `vedette fast-down-after-milliseconds`: a primary counts as down before down-after is over, if its host
//! refuses connections and every replica has lost its link to it.
//!
//! There are two kinds of evidence, each with the times of its first and last observation: refused
//! connections, and `master_link_status:down` in the INFO of replicas. A silent network causes neither. While
//! connections are refused, both are checked at short intervals. The evidence starts again after a gap, after
//! a successful connection, and when the link of a replica is up.

use std::time::Duration;

use super::requests;
use crate::engine::state::context::Context;
use crate::engine::state::fast_down::{Evidence, gap};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef, Kind};
use crate::engine::state::links::{Conn, Tag};
use crate::types::action::Observation;

/// The evidence is checked this many times in the period for which it must hold, within the bounds below.
const PACE_PART: u32 = 4;
const MIN_PACE: Duration = Duration::from_millis(20);
const MAX_PACE: Duration = Duration::from_millis(100);

/// How often to check for evidence now. `None` if there is no reason to.
fn pace(group: &Group, cx: &Context<'_>) -> Option<Duration> {
    let after = group.options.fast_down_after;
    // After down-after the primary counts as down anyway.
    let silent = cx.shared.links.get(group.primary.link)?.silent_since()?;
    let open = !after.is_zero() && cx.now.since(silent) < group.options.down_after;
    open.then(|| (after / PACE_PART).clamp(MIN_PACE, MAX_PACE))
}

/// How long to wait before the next attempt to connect to an instance, if that may provide evidence.
pub(crate) fn retry_pace(group: &Group, which: &InstanceRef, cx: &Context<'_>) -> Option<Duration> {
    pace(group, cx).filter(|_| *which == InstanceRef::Primary)
}

/// How often to send INFO to a replica, if that may provide evidence.
pub(crate) fn evidence_pace(group: &Group, instance: &Instance, cx: &Context<'_>) -> Option<Duration> {
    pace(group, cx).filter(|_| instance.kind == Kind::Replica && group.fast.refused.is_some())
}

/// A connection was refused.
pub(crate) fn refused(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    let (InstanceRef::Primary, Some(data)) = (which, group.primary.data_mut()) else { return };
    data.refused_at = Some(cx.now);
    let Some(pace) = pace(group, cx) else { return };
    let asked = cx
        .shared
        .links
        .get(group.primary.link)
        .and_then(|link| link.command_retry.tried_at)
        .unwrap_or(cx.now);
    let first = group.fast.refused.is_none();
    group.fast.refused = Some(Evidence::extend(group.fast.refused, asked, cx.now, gap(pace)));
    if first {
        requests::ask_replicas_info(group, cx);
    }
    evaluate(group, cx);
}

/// A replica has answered INFO.
pub(crate) fn reported(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    let InstanceRef::Replica(name) = which else { return };
    let Some(pace) = pace(group, cx).filter(|_| group.fast.refused.is_some()) else { return };
    let Some(replica) = group.replicas.get(name) else { return };
    let (link, Some(data)) = (replica.link, replica.data()) else { return };
    if !data.follows(&group.primary.address, &cx.shared.names) {
        group.fast.lost.remove(name);
        return;
    }
    // Another reply is still to come. So this one belongs to an earlier request, and its age is unknown.
    let command = cx.shared.links.get(link).and_then(|link| link.command.as_ref());
    if command.is_some_and(|conn| conn.pending.iter().any(|tag| matches!(tag, Tag::Info(_)))) {
        return;
    }
    if data.link_up {
        group.fast.contradict();
        return;
    }
    let asked = data.info_sent_at.unwrap_or(cx.now);
    let evidence = Evidence::extend(group.fast.lost.get(&replica.name).copied(), asked, cx.now, gap(pace));
    group.fast.lost.insert(name.clone(), evidence);
    evaluate(group, cx);
}

/// Marks the primary as down if all replicas that can be reached have lost it for long enough.
fn evaluate(group: &mut Group, cx: &mut Context<'_>) {
    let (Some(pace), Some(refused), false) = (pace(group, cx), group.fast.refused, group.fast.down) else {
        return;
    };
    let is_up = |conn: &Option<Conn>| conn.as_ref().is_some_and(|conn| conn.local.is_some());
    let links = &cx.shared.links;
    if links.get(group.primary.link).is_none_or(|link| is_up(&link.command) || is_up(&link.pubsub)) {
        return;
    }
    let (mut from, mut upto) = (refused.from, refused.upto);
    let mut witnesses = 0;
    for replica in group.replicas.values() {
        // A replica that this daemon can't reach counts neither for nor against.
        let is_connected = links.get(replica.link).is_some_and(|link| is_up(&link.command));
        if replica.is_down() || !is_connected {
            continue;
        }
        let Some(evidence) = group.fast.lost.get(&replica.name) else { return };
        from = from.max(evidence.from);
        upto = upto.min(evidence.upto);
        witnesses += 1;
    }
    let fresh = cx.now.since(upto) <= gap(pace);
    if witnesses > 0 && fresh && upto.since(from) >= group.options.fast_down_after {
        group.fast.down = true;
        cx.observe(Observation::FastDown);
        cx.shared.marked.insert(group.id);
    }
}
