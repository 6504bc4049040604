//! Failovers that can promote the primary itself: an administrator has named a server with OVERWRITE, or a primary that
//! reports the role of a replica regains its own.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{attempt, newer_config};
use crate::engine::manual;
use crate::engine::monitor::{changes, lineage, requests, rescue, role};
use crate::engine::state::attempts::Attempts;
use crate::engine::state::context::Context;
use crate::engine::state::decisions::Promotion;
use crate::engine::state::failover::FailoverState;
use crate::engine::state::group::Group;
use crate::engine::state::instance::InstanceRef;
use crate::engine::state::registry;
use crate::protocol::role::Role;
use crate::types::action::{FailoverResult, Level, Phase};
use crate::types::rescue::TIME_LIMIT;

/// How long the nodes may take for a report, and the primary for its promotion.
const REPLY_LIMIT: Duration = Duration::from_secs(3);

/// Takes the steps that differ from those of other failovers. Returns whether another step may follow at once, or
/// `None` if the usual step applies.
pub(super) fn step(group: &mut Group, cx: &mut Context<'_>) -> Option<bool> {
    let failover = group.failover.as_ref()?;
    let overwrites = failover.forced && group.order.overwrites;
    match failover.state {
        FailoverState::SelectReplica if overwrites => overwrite(group, cx),
        FailoverState::WaitPromotion if failover.promoted.is_none() => wait_for_primary(group, cx),
        // The old primary must not go on accepting writes while the replicas copy the data.
        FailoverState::ReconfReplicas if overwrites => {
            cx.event(Level::Warning, "+failover-end", group, &InstanceRef::Primary, "");
            attempt::enter(group, FailoverState::UpdateConfig, cx);
            Some(true)
        }
        FailoverState::WaitStart
        | FailoverState::SelectReplica
        | FailoverState::SendNoOne
        | FailoverState::WaitPromotion
        | FailoverState::ReconfReplicas
        | FailoverState::UpdateConfig => None,
    }
}

fn overwrite(group: &mut Group, cx: &mut Context<'_>) -> Option<bool> {
    let Ok(which) = manual::overwriting_node(group, group.order.to.as_ref()?, cx) else {
        cx.event(Level::Warning, "-failover-abort-no-good-slave", group, &InstanceRef::Primary, "");
        attempt::abort(group, FailoverResult::NoGoodReplica, cx);
        return Some(false);
    };
    plan_reconfiguration(group, true, cx);
    promote(
        group,
        which,
        "an administrator has decided that its data count. The other nodes discard theirs",
        cx,
    )
}

pub(super) fn promote(
    group: &mut Group,
    which: InstanceRef,
    why: &str,
    cx: &mut Context<'_>,
) -> Option<bool> {
    let at = group.get(&which)?.address.shown_with_port(cx.shared.announce_hostnames);
    cx.log(Level::Warning, Some(group), format!("'{at}' becomes the primary of '{}': {why}", group.name));
    cx.event(Level::Warning, "+selected-slave", group, &which, "");
    attempt::end_phase(group, Phase::Select, cx);
    if let InstanceRef::Replica(name) = which {
        group.failover.as_mut()?.promoted = Some(name);
        attempt::enter(group, FailoverState::SendNoOne, cx);
    } else {
        changes::reconfigure(group, &which, None, cx);
        requests::ask_info(group, &which, cx);
        attempt::enter(group, FailoverState::WaitPromotion, cx);
    }
    Some(true)
}

/// Lets [`reconfigure`] follow this attempt.
pub(super) fn plan_reconfiguration(group: &mut Group, overwrites: bool, cx: &Context<'_>) {
    let Some(failover) = &group.failover else { return };
    let until = cx.now + TIME_LIMIT + REPLY_LIMIT * 2;
    group.decisions.promotion =
        Some(Promotion { epoch: failover.epoch, overwrites, until, done: BTreeSet::new() });
}

/// The primary keeps its address, and gets a new epoch when it reports its role.
fn wait_for_primary(group: &mut Group, cx: &mut Context<'_>) -> Option<bool> {
    let (state_at, data) = (group.failover.as_ref()?.state_at, group.primary.data()?);
    if data.role == Role::Primary && data.info_pending == 0 && data.info_at >= Some(state_at) {
        let failover = group.failover.take()?;
        cx.event(Level::Warning, "+failover-end", group, &InstanceRef::Primary, "");
        attempt::observe_end(&failover, FailoverResult::Switched, cx);
        group.attempts = Attempts::default();
        registry::accept_primary(group, cx);
        newer_config::follow(group, String::new(), group.primary.address.clone(), failover.epoch, cx);
    } else if cx.due(state_at + REPLY_LIMIT, "the primary's role") {
        cx.event(Level::Warning, "-failover-abort-slave-timeout", group, &InstanceRef::Primary, "");
        attempt::abort(group, FailoverResult::ReplicaTimeout, cx);
    }
    Some(false)
}

/// After such a failover, sends SLAVEOF once to each node that doesn't follow the primary, without Sentinel's waits.
pub(super) fn reconfigure(group: &mut Group, cx: &mut Context<'_>) {
    let is_current = |it: &&Promotion| it.epoch == group.config_epoch && group.ballot.epoch <= it.epoch;
    let promotion = group.decisions.promotion.as_ref().filter(is_current);
    let Some(promotion) = promotion.filter(|it| cx.now < it.until) else { return };
    let is_changing = group.failover.is_some() || group.adoption.is_some() || group.inquiry.is_some();
    if is_changing || !group.primary_works() || group.primary.run_id.is_empty() {
        return;
    }
    let (overwrites, target) = (promotion.overwrites, group.primary.address.clone());
    let open = group.replicas.names().filter(|name| !promotion.done.contains(*name));
    for name in open.cloned().collect::<Vec<_>>() {
        let which = InstanceRef::Replica(name.clone());
        let answers = group
            .get(&which)
            .is_some_and(|node| !node.is_down() && lineage::is_identified(node, &cx.shared.links));
        if !answers || !role::has_fresh_role(group, &which, cx) {
            continue;
        }
        let Some(node) = group.get(&which) else { continue };
        let Some(data) = node.data().filter(|data| !data.loading) else { continue };

        let (stays, event) = match data.role {
            Role::Primary => (!overwrites || node.run_id == group.primary.run_id, "+convert-to-slave"),
            Role::Replica => (data.follows(&target, &cx.shared.names), "+fix-slave-config"),
        };
        if !stays && lineage::other_group(group, node, cx).is_none() {
            if !rescue::demote(group, &which, &target, cx) {
                continue;
            }
            cx.event(Level::Notice, event, group, &which, "");
            requests::ask_info(group, &which, cx);
        }
        if let Some(promotion) = &mut group.decisions.promotion {
            promotion.done.insert(name);
        }
    }
}
