//! Shows the work of a claim as a failover with Sentinel's states and events, and switches to a committed primary.

use crate::engine::monitor::{record, strict};
use crate::engine::state::context::{Context, Deferred, Saved};
use crate::engine::state::failover::{Adoption, Failover, FailoverState};
use crate::engine::state::group::Group;
use crate::engine::state::instance::InstanceRef;
use crate::engine::state::registry;
use crate::engine::switchover::Order;
use crate::engine::votes::{attempt, epochs, failover};
use crate::types::action::{FailoverResult, Level, Phase};
use crate::types::strict::Record;

/// The attempt begins, with a new epoch.
pub(super) fn begin(group: &mut Group, forced: bool, cx: &mut Context<'_>) {
    if !forced {
        group.order = Order::default();
    }
    group.failover = Some(Failover::new(epochs::of_new_attempt(group, true, cx), forced, cx.now));
    cx.event(Level::Warning, "+try-failover", group, &InstanceRef::Primary, "");
}

/// A majority has granted the claim.
pub(super) fn elected(group: &mut Group, cx: &mut Context<'_>) {
    cx.event(Level::Warning, "+elected-leader", group, &InstanceRef::Primary, "");
    attempt::end_phase(group, Phase::Elect, cx);
    attempt::enter(group, FailoverState::SelectReplica, cx);
    cx.event(Level::Warning, "+failover-state-select-slave", group, &InstanceRef::Primary, "");
}

/// Ends an attempt that has committed nothing.
pub(super) fn abort(group: &mut Group, result: FailoverResult, cx: &mut Context<'_>) {
    if group.failover.as_ref().is_none_or(|failover| failover.promoted.is_some()) {
        return;
    }
    let event = if result == FailoverResult::NoGoodReplica {
        "-failover-abort-no-good-slave"
    } else if result == FailoverResult::ReplicaTimeout {
        "-failover-abort-slave-timeout"
    } else {
        "-failover-abort-not-elected"
    };
    cx.event(Level::Warning, event, group, &InstanceRef::Primary, "");
    attempt::abort(group, result, cx);
}

/// Whether this daemon names the recorded primary, or is about to.
pub(super) fn is_followed(group: &Group, record: &Record, cx: &Context<'_>) -> bool {
    let is_saving =
        group.adoption.is_some() || group.failover.as_ref().is_some_and(|it| it.committing.is_some());
    let is_named = strict::name_of(group, group.current(), cx.shared).as_ref() == Some(&record.primary);
    is_saving || record.epoch == group.config_epoch && is_named
}

/// A majority has stored this record. If its primary is new here, it is saved and then announced. `is_own`: this claim
/// has promoted it.
pub(super) fn switch(group: &mut Group, record: &Record, is_own: bool, cx: &mut Context<'_>) {
    if is_followed(group, record, cx) || record.epoch < group.config_epoch {
        return;
    }
    cx.shared.current_epoch = cx.shared.current_epoch.max(record.epoch);
    let which = record::instance(group, &record.primary, cx);
    if let (Some(InstanceRef::Replica(name)), Some(failover), true) = (&which, &mut group.failover, is_own) {
        (failover.promoted, failover.epoch) = (Some(name.clone()), record.epoch);
        attempt::enter(group, FailoverState::WaitPromotion, cx);
        return attempt::commit(group, cx);
    }
    let known = which.and_then(|which| group.get(&which)).map(|node| node.address.clone());
    let Some(address) = known.or_else(|| strict::address_in(&record.primary, cx.shared)) else { return };
    if is_own && let Some(failover) = group.failover.take() {
        // The old primary had the most data.
        cx.event(Level::Warning, "+promoted-slave", group, &InstanceRef::Primary, "");
        cx.event(Level::Warning, "+failover-end", group, &InstanceRef::Primary, "");
        attempt::observe_end(&failover, FailoverResult::Switched, cx);
        registry::forget_primary_process(group, cx);
    }
    let save = cx.save();
    group.adoption = Some(Adoption { from: String::new(), address, epoch: record.epoch, save });
    cx.after(save, Deferred::Continue(group.id, Saved::Adoption));
}

/// The nodes were told to follow the new primary. Ends the failover with `+switch-master`.
pub(super) fn finish(group: &mut Group, cx: &mut Context<'_>) {
    if group.failover.as_ref().is_some_and(|failover| failover.state == FailoverState::ReconfReplicas) {
        cx.event(Level::Warning, "+failover-end", group, &InstanceRef::Primary, "");
        attempt::end_phase(group, Phase::Reconfigure, cx);
        attempt::enter(group, FailoverState::UpdateConfig, cx);
    }
    if group.failover.as_ref().is_some_and(|failover| failover.state == FailoverState::UpdateConfig) {
        failover::finish(group, cx);
    }
}
