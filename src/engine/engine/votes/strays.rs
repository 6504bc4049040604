//! Reconfigures data nodes that have the wrong role.

use std::time::Duration;

use super::{confirm, newer_config, outvoted};
use crate::engine::monitor::promotions;
use crate::engine::monitor::{lineage, requests, rescue, role};
use crate::engine::state::context::Context;
use crate::engine::state::faults::Mistake;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef, Reconf};
use crate::protocol::role::Role;
use crate::types::action::Level;

/// The process at the old primary's address may be a node of another group. It is not demoted within this
/// time, in which that group's hellos would arrive.
const FOREIGN_HELLO_WAIT: Duration = Duration::from_secs(3);

/// Whether a replaced primary still reports itself as a primary.
pub(crate) fn is_displaced_primary(group: &Group, name: &str) -> bool {
    let data = group.replicas.get(name).and_then(Instance::data);
    data.is_some_and(|data| data.role == Role::Primary && data.displaced.is_some())
}

/// "Sane" in Sentinel's words: there is a primary to follow, and no sign of another one that this daemon
/// can't reach.
fn primary_is_sane(group: &Group, cx: &Context<'_>) -> bool {
    let fresh = cx.shared.periods.info_period() * 2;
    !group.primary.is_down()
        && group.odown_since.is_none()
        && !newer_config::has_unverified_config(group, cx.now)
        && group.primary.data().is_some_and(|data| {
            data.role == Role::Primary && data.info_at.is_some_and(|at| cx.now.since(at) < fresh)
        })
}

pub(crate) fn on_replica_reports_primary(group: &mut Group, name: &str, cx: &mut Context<'_>) {
    let hasty = cx.shared.faults.makes(Mistake::DemoteOnOldKnowledge);
    let wait = if hasty { Duration::ZERO } else { cx.shared.periods.publish_period() * 4 };
    let Some(replica) = group.replicas.get(name) else { return };
    let long_enough = replica.data().is_some_and(|data| cx.now.since(data.role_at) > wait);
    let is_stable = replica.is_stable_for(wait, cx.now);
    // This is the primary itself, under another address. (A replica behind a NAT may be listed with an
    // address that leads to the primary.)
    if !replica.run_id.is_empty() && replica.run_id == group.primary.run_id {
        return;
    }
    if outvoted::is_primary_of_majority(group, name, cx) {
        return;
    }
    let Some(replica) = group.replicas.get(name) else { return };
    if let Some(reason) = lineage::other_group(group, replica, cx) {
        lineage::leave_unchanged(group, name, &reason, cx);
        return;
    }
    if promotions::is_left_alone(group, replica, cx) {
        return;
    }
    if may_demote_now(group, name, cx) {
        demote_displaced(group, name, cx);
        return;
    }
    if group.failover.is_none()
        && long_enough
        && no_attempt_within(group, wait, cx)
        && is_stable
        && primary_is_sane(group, cx)
        && (hasty || role::has_fresh_info(group, &InstanceRef::Replica(name.to_owned()), cx))
    {
        repoint(group, name, "+convert-to-slave", cx);
    }
}

/// Whether a replaced primary still acts as a primary and may be demoted at once, instead of after Sentinel's
/// wait.
///
/// A later switch, which this daemon has missed, may have made it a primary again. So the present primary
/// must be up, and there must be no sign of an attempt to replace it: no epoch later than its own may be
/// known. (Such an epoch may also come from another group. Then Sentinel's wait applies.) The peers must
/// confirm the primary again for each SLAVEOF, because an earlier reply doesn't show what they have done
/// since.
fn may_demote_now(group: &mut Group, name: &str, cx: &mut Context<'_>) -> bool {
    let Some(instance) = group.replicas.get_mut(name) else { return false };
    let run_id = instance.run_id.clone();
    let Some(data) = instance.data_mut() else { return false };
    let now = data.history;
    let in_doubt = data.loading || data.sign.as_ref().is_some_and(|sign| sign.is_fresh(cx.now));
    let Some(displaced) = &mut data.displaced else { return false };
    let reports_primary_since = *displaced.reports_primary_since.get_or_insert(cx.now);
    let since = displaced.slaveof_sent_at.unwrap_or(reports_primary_since);
    let successor =
        group.primary.data().filter(|data| data.restarted_at.is_none()).and_then(|data| data.history);
    let (Some(now), Some(successor)) = (now, successor) else { return false };
    let certain = displaced.is_same_node(&run_id, &now, &successor)
        || (!in_doubt && cx.now >= reports_primary_since + FOREIGN_HELLO_WAIT);
    let is_stale = certain && displaced.is_stale_primary(&run_id, &now, &successor);
    let primary_replies = cx.shared.links.get(group.primary.link).is_some_and(|link| {
        !link.disconnected() && cx.now.since(link.ok_at) <= cx.shared.periods.ping_period() * 2
    });
    is_stale
        && may_resend_slaveof(group, name, cx)
        && !cx.shared.faults.slow()
        && primary_replies
        && group.failover.is_none()
        && cx.shared.current_epoch.max(group.ballot.epoch) <= group.config_epoch
        && primary_is_sane(group, cx)
        && confirm::is_confirmed_by_peers(group, since, cx)
}

/// Whether enough time has passed since SLAVEOF was last sent.
fn may_resend_slaveof(group: &Group, name: &str, cx: &Context<'_>) -> bool {
    let Some(replica) = group.replicas.get(name) else { return false };
    let slaveof_sent_at = replica.data().and_then(|data| data.displaced.as_ref()?.slaveof_sent_at);
    role::watch_pace(group, replica, cx)
        .is_some_and(|pace| slaveof_sent_at.is_none_or(|at| cx.now >= at + pace))
}

/// Makes a replaced primary a replica, and disconnects its clients. This is repeated, because a node refuses
/// it while it loads its data.
fn demote_displaced(group: &mut Group, name: &str, cx: &mut Context<'_>) {
    let which = InstanceRef::Replica(name.to_owned());
    let target = group.primary.address.clone();
    let displaced = group.get(&which).and_then(Instance::data).and_then(|data| data.displaced.as_ref());
    let slaveof_sent_at = displaced.and_then(|displaced| displaced.slaveof_sent_at);
    if !rescue::demote(group, &which, &target, cx) {
        return;
    }
    let Some(data) = group.get_mut(&which).and_then(Instance::data_mut) else { return };
    data.role_at = cx.now;
    data.primary_changed_at = cx.now;
    if let Some(displaced) = &mut data.displaced {
        displaced.slaveof_sent_at = Some(cx.now);
    }
    if slaveof_sent_at.is_none() {
        cx.event(Level::Notice, "+convert-to-slave", group, &which, "");
    }
    rescue::ask_role(group, &which, cx);
}

pub(crate) fn on_replica_reports_replica(group: &mut Group, name: &str, cx: &mut Context<'_>) {
    // It is a replica now. If it reports itself as a primary later, another switch has promoted it.
    if let Some(data) = group.replicas.get_mut(name).and_then(Instance::data_mut) {
        data.displaced = None;
    }
    let target = group.current().address.clone();
    let Some(data) = group.replicas.get(name).and_then(Instance::data) else { return };
    let (reconf, link_up, changed_at) = (data.reconf, data.link_up, data.primary_changed_at);
    let follows_target = data.follows(&target, &cx.shared.names);
    let follows_primary = data.follows(&group.primary.address, &cx.shared.names);
    match reconf {
        Reconf::Sent(_) if follows_target => reconfigured(group, name, Reconf::InProgress, link_up, cx),
        Reconf::InProgress if link_up => reconfigured(group, name, Reconf::Done, link_up, cx),
        Reconf::Sent(_) | Reconf::InProgress => {}
        Reconf::None | Reconf::Done => {
            let other = group.replicas.get(name).and_then(|replica| lineage::other_group(group, replica, cx));
            if let Some(reason) = other {
                lineage::leave_unchanged(group, name, &reason, cx);
                return;
            }
            // Nodes start parked for strict mode, and its first record needs them as replicas.
            let is_new = group.options.strict > 0 && data.is_parked();
            let wait =
                if is_new { cx.shared.periods.publish_period() } else { group.options.failover_timeout };
            let quiet = group.replicas.get(name).is_some_and(|replica| replica.no_recent_down(wait, cx.now));
            if !follows_primary
                && group.failover.is_none()
                && quiet
                && cx.now.since(changed_at) > wait
                && no_attempt_within(group, wait, cx)
                && primary_is_sane(group, cx)
                && role::has_fresh_info(group, &InstanceRef::Replica(name.to_owned()), cx)
            {
                repoint(group, name, "+fix-slave-config", cx);
            }
        }
    }
}

fn reconfigured(group: &mut Group, name: &str, to: Reconf, link_up: bool, cx: &mut Context<'_>) {
    let which = InstanceRef::Replica(name.to_owned());
    if let Some(data) = group.get_mut(&which).and_then(Instance::data_mut) {
        data.reconf = to;
    }
    let event = if to == Reconf::InProgress { "+slave-reconf-inprog" } else { "+slave-reconf-done" };
    cx.event(Level::Notice, event, group, &which, "");
    if to == Reconf::InProgress && link_up {
        reconfigured(group, name, Reconf::Done, link_up, cx);
    }
}

/// Makes a node in the wrong role a replica of the configured primary.
fn repoint(group: &mut Group, name: &str, event: &'static str, cx: &mut Context<'_>) {
    let which = InstanceRef::Replica(name.to_owned());
    let target = group.primary.address.clone();
    if rescue::demote(group, &which, &target, cx) {
        // Restart the waits, so that a later role change of this node is not reverted too early.
        if let Some(data) = group.get_mut(&which).and_then(Instance::data_mut) {
            data.role_at = cx.now;
            data.primary_changed_at = cx.now;
        }
        cx.event(Level::Notice, event, group, &which, "");
        // The reply shows its new role. Without this report, a promotion soon afterwards would be taken for
        // the old, wrong role.
        requests::ask_info(group, &which, cx);
    }
}

/// Whether this daemon has neither started nor voted for a failover of the group within `period`. A failover
/// by another daemon assigns roles that this one doesn't know yet.
fn no_attempt_within(group: &Group, period: Duration, cx: &Context<'_>) -> bool {
    group.attempts.last_at().is_none_or(|at| cx.now > at + period)
}
