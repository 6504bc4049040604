//! Reconfigures the replicas that a failover has left, still `parallel-syncs` at a time.
//!
//! A failover doesn't wait for a full synchronization, because many clients learn of the new primary only at its end.

use super::{attempt, newer_config};
use crate::engine::monitor::{lineage, requests, rescue, role};
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef, Reconf};
use crate::engine::state::syncs::Remaining;
use crate::protocol::role::Role;
use crate::types::action::Level;
use crate::types::time::Time;

/// Notes how far each replica has come in the failover that ends now.
pub(super) fn note(group: &mut Group, until: Time) {
    let others = group.replicas.values().filter(|replica| group.promoted() != Some(&replica.name));
    let replicas = others.filter_map(|replica| Some((replica.address.clone(), replica.data()?.reconf)));
    let replicas = replicas.filter(|(_, reconf)| *reconf != Reconf::Done).collect();
    group.syncs.remaining = Some(Remaining { epoch: group.config_epoch, until, replicas });
}

/// Follows the progress of these replicas, and sends SLAVEOF to the next ones. After `failover-timeout` they are
/// corrected like any replica of a wrong primary.
pub(super) fn advance(group: &mut Group, cx: &mut Context<'_>) {
    let is_current = |rest: &Remaining| {
        rest.epoch == group.config_epoch && cx.now < rest.until && !rest.replicas.is_empty()
    };
    let Some(mut rest) = group.syncs.remaining.take().filter(is_current) else { return };
    if is_undisputed(group, cx) {
        let mut room = group.options.parallel_syncs.max(1);
        // Those that synchronize take their room first.
        rest.replicas.sort_by_key(|(_, reconf)| *reconf == Reconf::None);
        rest.replicas.retain_mut(|(address, reconf)| {
            let Some(replica) = group.replicas.values().find(|replica| replica.address.same(address)) else {
                return false;
            };
            let which = InstanceRef::Replica(replica.name.clone());
            if *reconf != Reconf::None {
                *reconf = progress(group, &which, *reconf, cx);
            } else if room > 0 && repoint(group, &which, cx) {
                *reconf = Reconf::Sent(cx.now);
            }
            room = room.saturating_sub(u32::from(matches!(reconf, Reconf::Sent(_) | Reconf::InProgress)));
            *reconf != Reconf::Done
        });
    }
    group.syncs.remaining = Some(rest);
}

/// Whether the primary works, and there is no sign that it is being replaced.
fn is_undisputed(group: &Group, cx: &mut Context<'_>) -> bool {
    let wait = cx.shared.periods.publish_period() * 4;
    group.failover.is_none()
        && group.primary_works()
        && group.attempts.last_at().is_none_or(|at| cx.due(at + wait, "another daemon's attempt"))
        && !attempt::is_adopting(group, cx)
        && !newer_config::is_pending(group, cx)
        && !newer_config::has_unverified_config(group, cx.now)
}

/// The state of a replica that was sent SLAVEOF.
fn progress(group: &Group, which: &InstanceRef, before: Reconf, cx: &mut Context<'_>) -> Reconf {
    let Some(data) = group.get(which).and_then(Instance::data) else { return Reconf::Done };
    let follows = data.follows(&group.primary.address, &cx.shared.names);
    if let Reconf::Sent(at) = before {
        if follows {
            cx.event(Level::Notice, "+slave-reconf-inprog", group, which, "");
        } else if cx.due(at + cx.shared.periods.reconf_timeout(), "slave-reconf-timeout") {
            cx.event(Level::Notice, "-slave-reconf-sent-timeout", group, which, "");
            return Reconf::Done;
        } else {
            return before;
        }
    }
    if !(follows && data.link_up) {
        return Reconf::InProgress;
    }
    cx.event(Level::Notice, "+slave-reconf-done", group, which, "");
    Reconf::Done
}

/// Sends SLAVEOF if the node is still a replica of this group. Returns whether it was sent.
fn repoint(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) -> bool {
    let is_replica = group.get(which).is_some_and(|node| {
        !node.is_down()
            && node.data().is_some_and(|data| data.role == Role::Replica && data.info_at.is_some())
            && lineage::other_group(group, node, cx).is_none()
    });
    let target = group.primary.address.clone();
    let is_sent =
        is_replica && role::has_fresh_role(group, which, cx) && rescue::demote(group, which, &target, cx);
    if is_sent {
        cx.event(Level::Notice, "+slave-reconf-sent", group, which, "");
        requests::ask_info(group, which, cx);
    }
    is_sent
}
