//! The role that a data node reports by INFO or ROLE.

use std::time::Duration;

use super::requests;
use super::requests::PACE;
use crate::engine::state::context::Context;
use crate::engine::state::failover::FailoverState;
use crate::engine::state::freshness::{FRESH_FOR, ROLE_TIMEOUT};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef, Reconf};
use crate::protocol::resp::Reply;
use crate::protocol::role::{Role, RoleReport};
use crate::types::action::Level;
use crate::types::time::Time;

/// How often a replaced primary that reports itself as a primary again is asked for its role and sent
/// SLAVEOF.
const DISPLACED_PACE: Duration = Duration::from_millis(100);
/// Back-off for an expected role change: the polling period is the time waited so far, divided by this.
const PACE_DIVISOR: u32 = 50;
/// The longest polling period.
const SLOWEST: Duration = Duration::from_millis(1000);

/// The role that a data node has reported.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReportedRole {
    pub(crate) role: Role,
    /// It differs from the last one.
    pub(crate) changed: bool,
}

/// Reports a changed role as an event.
pub(crate) fn announce_change(group: &Group, which: &InstanceRef, role: Role, cx: &mut Context<'_>) {
    let configured = if *which == InstanceRef::Primary { Role::Primary } else { Role::Replica };
    let name = if role == configured { "+role-change" } else { "-role-change" };
    cx.event(Level::Verbose, name, group, which, &format!(" new reported role is {}", role.word()));
}

/// The time since `since` divided by [`PACE_DIVISOR`], but at least `first` and at most [`SLOWEST`].
pub(crate) fn pace(first: Duration, since: Time, now: Time) -> Duration {
    (now.since(since) / PACE_DIVISOR).clamp(first, SLOWEST)
}

/// How often to ask an instance for its role. `None` if no change is expected.
pub(crate) fn watch_pace(group: &Group, instance: &Instance, cx: &Context<'_>) -> Option<Duration> {
    let data = instance.data()?;
    if let Some(failover) = &group.failover {
        let awaited = failover.state == FailoverState::WaitPromotion
            && failover.promoted.as_deref() == Some(instance.name.as_str());
        if awaited || matches!(data.reconf, Reconf::Sent(_) | Reconf::InProgress) {
            return Some(pace(PACE, failover.state_at, cx.now));
        }
    }
    let reports_primary_since =
        data.displaced.as_ref().and_then(|displaced| displaced.reports_primary_since)?;
    (data.role == Role::Primary).then(|| pace(DISPLACED_PACE, reports_primary_since, cx.now))
}

/// When ROLE is due. `None` if it isn't needed.
pub(crate) fn role_due(group: &Group, instance: &Instance, cx: &Context<'_>) -> Option<Time> {
    let data = instance.data()?;
    let pace = watch_pace(group, instance, cx)?;
    if cx.shared.faults.slow() || cx.shared.links.get(instance.link)?.role_refused {
        return None;
    }
    let wait = if data.role_pending { pace.max(ROLE_TIMEOUT) } else { pace };
    Some(data.role_sent_at.map_or(cx.now, |sent| sent + wait))
}

/// The reply to ROLE. The caller acts on the role that it returns.
pub(crate) fn on_role_reply(
    group: &mut Group,
    which: &InstanceRef,
    asked_at: Time,
    reply: &Reply,
    cx: &mut Context<'_>,
) -> Option<ReportedRole> {
    let instance = group.get_mut(which)?;
    let link = instance.link;
    instance.data_mut()?.role_pending = false;
    if let Some(report) = RoleReport::parse(reply) {
        return Some(note_role(group, which, asked_at, &report, cx));
    }
    // The user may lack this right: Sentinel's documentation lists it, but the sample rules there don't grant
    // it. INFO reports the role, too.
    if let Some(link) = cx.shared.links.get_mut(link) {
        link.role_refused = true;
    }
    requests::ask_info(group, which, cx);
    None
}

/// Whether a current report shows the role of an instance. If not, asks for its role. An old report is not
/// enough before SLAVEOF is sent: while the instance was cut off from this daemon, another leader may have
/// promoted it. When the cut ends, delayed replies from before the promotion arrive first.
pub(crate) fn has_fresh_role(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) -> bool {
    let Some(data) = group.get(which).and_then(Instance::data) else { return false };
    if data.freshness.is_fresh(cx.now) {
        return true;
    }
    let asked_at = data.role_sent_at.max(data.info_sent_at);
    if asked_at.is_none_or(|at| cx.due(at + FRESH_FOR, "its role")) {
        requests::ask_role(group, which, cx);
    }
    false
}

/// Whether the instance has just answered INFO, and the reply was not delayed. If not, asks for INFO. ROLE is
/// not enough: a node in the wrong role may have been demoted and promoted again while it was cut off. It
/// reports itself as a primary before and after, and only its replication history differs.
pub(crate) fn has_fresh_info(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) -> bool {
    let Some(data) = group.get(which).and_then(Instance::data) else { return false };
    if data.info_at == Some(cx.now) && data.freshness.is_fresh(cx.now) {
        return true;
    }
    if data.info_sent_at.is_none_or(|at| cx.now > at + FRESH_FOR) {
        requests::ask_info(group, which, cx);
    }
    false
}

/// Records a reported role.
pub(crate) fn note_role(
    group: &mut Group,
    which: &InstanceRef,
    asked_at: Time,
    report: &RoleReport<'_>,
    cx: &Context<'_>,
) -> ReportedRole {
    let unchanged = ReportedRole { role: report.role, changed: false };
    group.primary_confirmed |= *which == InstanceRef::Primary && report.role == Role::Primary;
    let Some(data) = group.get_mut(which).and_then(Instance::data_mut) else { return unchanged };
    data.freshness.answered(asked_at, cx.now);
    if report.role == Role::Replica {
        if let Some((host, port)) = report.primary
            && (data.primary_host.as_deref() != Some(host) || data.primary_port != port)
        {
            data.primary_host = Some(host.to_owned());
            data.primary_port = port;
            data.primary_changed_at = cx.now;
        }
        data.link_up = report.link_up;
    }
    if report.role == data.role {
        return unchanged;
    }
    data.role = report.role;
    data.role_at = cx.now;
    if report.role == Role::Replica {
        data.primary_changed_at = cx.now;
    }
    ReportedRole { changed: true, ..unchanged }
}

/// Whether this instance is asked for its role regularly. Hellos show within their period that the primary has become a
/// replica, as after the server's own FAILOVER command. A daemon that sends none has to ask.
pub(crate) fn is_polled(group: &Group, which: &InstanceRef) -> bool {
    *which == InstanceRef::Primary && !group.duties.publish_hellos && !group.duties.observe
}

/// Sends that request if it is due. It shares the packet of a PING.
pub(super) fn poll(group: &mut Group, cx: &mut Context<'_>) {
    let link = group.primary.link;
    let Some(data) = group.primary.data().filter(|data| !data.role_pending) else { return };
    let asked_at = data.role_sent_at.max(data.info_sent_at).unwrap_or(cx.now);
    if cx.now < asked_at + cx.shared.periods.publish_period()
        || cx.shared.links.get(link).is_none_or(|link| link.role_refused)
    {
        return;
    }
    requests::send_role(group, &InstanceRef::Primary, cx);
}

/// The replica that the primary follows, if it reports that and their link is up.
pub(crate) fn followed<'g>(group: &'g Group, cx: &Context<'_>) -> Option<&'g Instance> {
    let data = group.primary.data().filter(|data| data.link_up)?;
    group.replicas.values().find(|replica| data.follows(&replica.address, &cx.shared.names))
}

/// This daemon has received its own hello from the primary. If it had sent none there, the hello came by replication,
/// and the primary has become a replica. INFO would show that only after its period.
pub(crate) fn own_hello_at_primary(group: &mut Group, cx: &mut Context<'_>) {
    let Some(data) = group.primary.data_mut() else { return };
    let is_expected = std::mem::take(&mut data.awaits_own_hello);
    let may_ask = data.info_sent_at.is_none_or(|at| cx.now >= at + requests::FAST_INFO);
    if !is_expected && may_ask && data.role == Role::Primary {
        requests::ask_info(group, &InstanceRef::Primary, cx);
    }
}
