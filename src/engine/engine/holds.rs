//! Lets the forwarders hold their clients before a planned switchover blocks writes, in both coordinations.
//!
//! `+hold` and `-hold` only make a forwarder ask at once. The state is in the reply to SENTINEL FORWARDER, so a lost
//! event can't leave a forwarder in a wrong state.

use super::coordination::Coordination;
use super::manual;
use super::state::context::Context;
use super::state::forwarders::Hold;
use super::state::group::Group;
use super::state::instance::InstanceRef;
use super::switchover::Gate;
use crate::types::action::Level;

/// Called after each evaluation of a group.
pub(super) fn advance(group: &mut Group, coordination: &mut dyn Coordination, cx: &mut Context<'_>) {
    let planned = coordination.hand_over(group).filter(|planned| planned.blocked_at.is_none());
    match planned.map(|planned| planned.gate) {
        Some(Gate::Open) => {
            group.forwarders.forget_expired(cx.now);
            if !group.forwarders.registered.is_empty()
                && let Some(planned) = coordination.hand_over(group)
            {
                planned.gate = Gate::Closed;
            }
        }
        Some(Gate::Reached) => {
            begin(group, cx);
            if let Some(planned) = coordination.hand_over(group) {
                planned.wait_at_gate(cx.now, cx.shared.periods.hold_wait());
            }
            cx.shared.marked.insert(group.id);
        }
        Some(Gate::Waiting) if is_wait_over(group, cx) => {
            if let Some(planned) = coordination.hand_over(group) {
                planned.gate = Gate::Passed;
            }
            coordination.continue_hand_over(group, cx);
            cx.shared.marked.insert(group.id);
        }
        Some(Gate::Closed | Gate::Waiting | Gate::Passed) | None => {}
    }
    let Some(hold) = &group.forwarders.hold else { return };
    if hold.epoch != group.config_epoch
        || !coordination.leads(group)
        || cx.due(hold.ends_at, "end of the hold")
    {
        group.forwarders.hold = None;
        cx.event(Level::Notice, "-hold", group, &InstanceRef::Primary, "");
    }
}

fn begin(group: &mut Group, cx: &mut Context<'_>) {
    group.forwarders.forget_expired(cx.now);
    let waits_until = cx.now + cx.shared.periods.hold_wait();
    group.forwarders.holds += 1;
    group.forwarders.hold = Some(Hold {
        epoch: group.config_epoch,
        awaited: group.forwarders.registered.keys().cloned().collect(),
        waits_until,
        ends_at: waits_until + manual::write_pause(group, cx) * 2,
    });
    cx.event(Level::Notice, "+hold", group, &InstanceRef::Primary, "");
}

fn is_wait_over(group: &Group, cx: &mut Context<'_>) -> bool {
    let Some(hold) = &group.forwarders.hold else { return true };
    let Some(first) = hold.awaited.first() else { return true };
    let is_late = cx.due(hold.waits_until, "the forwarders' replies");
    if is_late {
        let text = format!(
            "The switchover of '{}' continues although {} of its forwarders, such as '{first}', have not confirmed \
             the hold. Their clients may lose their connections",
            group.name,
            hold.awaited.len()
        );
        cx.log(Level::Warning, Some(group), text);
    }
    is_late
}
