//! Lets the forwarders hold their clients before a planned switchover blocks writes, in both coordinations.
//!
//! A forwarder with subscribers asks for a second step: writes are paused, the candidate has all of them, and so no
//! message is on its way. It then subscribes at the candidate.
//!
//! The events only make a forwarder ask at once. The state is in the reply to SENTINEL FORWARDER, so a lost
//! event can't leave a forwarder in a wrong state.

use std::collections::BTreeSet;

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
        Some(Gate::Waiting) if is_wait_over(group, |hold| &hold.awaited, cx) => {
            let has_subscribers =
                group.forwarders.hold.as_ref().is_some_and(|hold| !hold.subscribing.is_empty());
            if let Some(planned) = coordination.hand_over(group) {
                planned.gate = Gate::Passed;
                planned.second_gate = if has_subscribers { Gate::Closed } else { Gate::Open };
            }
            coordination.continue_hand_over(group, cx);
            cx.shared.marked.insert(group.id);
        }
        Some(Gate::Closed | Gate::Waiting | Gate::Passed) | None => {}
    }
    advance_second_step(group, coordination, cx);
    let Some(hold) = &group.forwarders.hold else { return };
    if hold.epoch != group.config_epoch
        || !coordination.leads(group)
        || cx.due(hold.ends_at, "end of the hold")
    {
        group.forwarders.hold = None;
        cx.event(Level::Notice, "-hold", group, &InstanceRef::Primary, "");
    }
}

fn advance_second_step(group: &mut Group, coordination: &mut dyn Coordination, cx: &mut Context<'_>) {
    let next = match coordination.hand_over(group).map(|planned| (planned.second_gate, planned.deadline())) {
        Some((Gate::Reached, deadline)) => {
            let candidate = coordination.candidate(group, cx.shared);
            let address = candidate.and_then(|which| Some(group.get(&which)?.address.clone()));
            if let (Some(hold), Some(_)) = (&mut group.forwarders.hold, &address) {
                // The rest of the pause is for the demotion.
                hold.waits_until = cx.now + cx.shared.periods.hold_wait().min(deadline.since(cx.now) / 2);
                hold.candidate = address;
                cx.event(Level::Notice, "+hold-still", group, &InstanceRef::Primary, "");
                Gate::Waiting
            } else {
                Gate::Passed
            }
        }
        Some((Gate::Waiting, _)) if is_wait_over(group, |hold| &hold.subscribing, cx) => Gate::Passed,
        Some((Gate::Waiting, _)) => return,
        Some((Gate::Open | Gate::Closed | Gate::Passed, _)) | None => Gate::Open,
    };
    if let Some(hold) = &mut group.forwarders.hold {
        hold.is_still = next == Gate::Waiting;
    }
    if next != Gate::Open {
        if let Some(planned) = coordination.hand_over(group) {
            planned.second_gate = next;
        }
        if next == Gate::Passed {
            coordination.continue_hand_over(group, cx);
        }
        cx.shared.marked.insert(group.id);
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
        subscribing: BTreeSet::new(),
        candidate: None,
        is_still: false,
        ends_at: waits_until + manual::write_pause(group, cx) * 2,
    });
    cx.event(Level::Notice, "+hold", group, &InstanceRef::Primary, "");
}

fn is_wait_over(group: &Group, awaited: fn(&Hold) -> &BTreeSet<String>, cx: &mut Context<'_>) -> bool {
    let Some(hold) = &group.forwarders.hold else { return true };
    let Some(first) = awaited(hold).first() else { return true };
    let is_late = cx.due(hold.waits_until, "the forwarders' replies");
    if is_late {
        let text = format!(
            "The switchover of '{}' continues although {} of its forwarders, such as '{first}', have not confirmed \
             the hold. Their clients may lose their connections",
            group.name,
            awaited(hold).len()
        );
        cx.log(Level::Warning, Some(group), text);
    }
    is_late
}
