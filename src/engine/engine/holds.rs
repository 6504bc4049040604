//! Lets the proxies hold their clients before a planned switchover blocks writes, in both coordinations.
//!
//! A library repeats its request if its connection is closed, so a switchover waits for a moment at which no client is
//! busy. Each attempt begins with a notice, during which the clients go on working. The hold follows when all proxies
//! are ready. If a client is still busy then, for example between MULTI and EXEC, its proxy declines the hold, all clients
//! are released, and the next attempt begins. The last attempt can't be declined.
//!
//! A forwarder with subscribers asks for a second step: writes are paused, the candidate has all of them, and so no
//! message is on its way. It then subscribes at the candidate.
//!
//! The events only make a forwarder ask at once. The state is in the reply to SENTINEL FORWARDER, so a lost
//! event can't leave a forwarder in a wrong state.

use std::collections::BTreeSet;
use std::time::Duration;

use super::coordination::Coordination;
use super::manual;
use super::state::addresses::Address;
use super::state::context::Context;
use super::state::forwarders::{Hold, Notice};
use super::state::group::Group;
use super::state::instance::InstanceRef;
use super::switchover::Gate;
use crate::types::action::Level;

/// For how long busy clients can postpone a switchover.
const ATTEMPTS_TIME: Duration = Duration::from_secs(3);
const LONGEST_NOTICE: Duration = Duration::from_secs(1);
/// Between two holds, the commands that were held get this time to pass.
const SHORTEST_RELEASE: Duration = Duration::from_millis(50);
/// The same if there is a proxy of version 0.1.1, which checks the primary before it releases its clients.
const CHECKED_RELEASE: Duration = Duration::from_millis(250);
/// Clients stay held for at least this time while the candidate catches up.
const CATCH_UP_TIME: Duration = Duration::from_millis(100);

/// Called after each evaluation of a group.
pub(super) fn advance(group: &mut Group, coordination: &mut dyn Coordination, cx: &mut Context<'_>) {
    let planned = coordination.hand_over(group).filter(|planned| planned.blocked_at.is_none());
    match planned.map(|planned| planned.gate) {
        Some(Gate::Open) => {
            group.forwarders.forget_expired(cx.now);
            group.forwarders.unmoved.clear();
            group.forwarders.attempts_until = None;
            if !group.forwarders.registered.is_empty()
                && let Some(planned) = coordination.hand_over(group)
            {
                planned.gate = Gate::Closed;
            }
        }
        Some(Gate::Reached) => begin_attempt(group, coordination, cx),
        Some(Gate::Waiting) => advance_attempt(group, coordination, cx),
        Some(Gate::Passed) => release_unless_ready(group, coordination, cx),
        Some(Gate::Closed) | None => group.forwarders.notice = None,
    }
    advance_second_step(group, coordination, cx);
    let Some(hold) = &group.forwarders.hold else { return };
    if hold.epoch != group.config_epoch
        || !coordination.leads(group)
        || cx.due(hold.ends_at, "end of the hold")
    {
        end_hold(group, cx);
    }
}

fn advance_attempt(group: &mut Group, coordination: &mut dyn Coordination, cx: &mut Context<'_>) {
    if let Some(notice) = &group.forwarders.notice {
        if is_notice_over(group, notice, cx) {
            begin_hold(group, cx);
        }
    } else if must_be_repeated(group, cx) {
        end_hold(group, cx);
        begin_attempt(group, coordination, cx);
    } else if is_wait_over(group, |hold| &hold.awaited, cx) {
        pass_gate(group, coordination, cx);
    }
}

/// Gives notice.
fn begin_attempt(group: &mut Group, coordination: &mut dyn Coordination, cx: &mut Context<'_>) {
    let is_first = group.forwarders.attempts_until.is_none();
    let Some(planned) = coordination.hand_over(group) else { return };
    if is_first {
        planned.wait_at_gate(cx.now, ATTEMPTS_TIME + CHECKED_RELEASE + cx.shared.periods.hold_wait() * 2);
    } else {
        planned.wait_at_gate_again();
        coordination.continue_hand_over(group, cx);
    }
    group.forwarders.next_primary = candidate(group, coordination, cx);
    let forwarders = &mut group.forwarders;
    forwarders.forget_expired(cx.now);
    forwarders.attempt += 1;
    forwarders.attempt_at = cx.now;
    let attempts_until = *forwarders.attempts_until.get_or_insert(cx.now + ATTEMPTS_TIME);
    let awaited = forwarders.registered.iter().filter(|(_, registration)| registration.takes_notice);
    let awaited: BTreeSet<String> = awaited.map(|(id, _)| id.clone()).collect();
    let lasts_until = if is_first {
        cx.now
    } else if awaited.len() == forwarders.registered.len() {
        cx.now + SHORTEST_RELEASE
    } else {
        cx.now + CHECKED_RELEASE
    };
    let waits_until = (cx.now + LONGEST_NOTICE).min(attempts_until).max(lasts_until);
    forwarders.notice = Some(Notice { awaited, lasts_until, waits_until });
    cx.event(Level::Notice, "+hold-notice", group, &InstanceRef::Primary, "");
    cx.shared.marked.insert(group.id);
}

fn is_notice_over(group: &Group, notice: &Notice, cx: &mut Context<'_>) -> bool {
    let forwarders = &group.forwarders;
    let end = if notice.awaited.is_empty() {
        notice.lasts_until
    } else if notice.awaited.iter().any(|id| forwarders.is_attentive(id)) {
        notice.waits_until
    } else {
        // A proxy that has exited stays registered for some seconds.
        notice.waits_until.min(forwarders.attempt_at + cx.shared.periods.hold_wait())
    };
    group.primary.is_down() || cx.due(end, "the end of the notice")
}

/// Whether a proxy has declined the hold, or is running but hasn't confirmed it in time.
fn must_be_repeated(group: &Group, cx: &Context<'_>) -> bool {
    let forwarders = &group.forwarders;
    let Some(hold) = forwarders.hold.as_ref().filter(|hold| hold.is_repeatable) else { return false };
    hold.is_declined
        || cx.now >= hold.waits_until && hold.awaited.iter().any(|id| forwarders.is_attentive(id))
}

/// The clients are held, so the switchover can block writes.
fn pass_gate(group: &mut Group, coordination: &mut dyn Coordination, cx: &mut Context<'_>) {
    for clients in &group.forwarders.unmoved {
        let text = format!("The switchover of '{}' can't move these clients of the {clients}", group.name);
        cx.log(Level::Warning, Some(group), text);
    }
    if let Some(hold) = &mut group.forwarders.hold {
        hold.waits_until = hold.waits_until.max(cx.now + CATCH_UP_TIME);
    }
    let hold = group.forwarders.hold.as_ref();
    let has_subscribers = hold.is_some_and(|hold| !hold.subscribing.is_empty());
    for id in hold.map(|hold| hold.awaited.clone()).unwrap_or_default() {
        group.forwarders.note_unmoved(&id, "any that were busy, because the proxy didn't confirm the hold");
    }
    if let Some(planned) = coordination.hand_over(group) {
        planned.gate = Gate::Passed;
        planned.second_gate = if has_subscribers { Gate::Closed } else { Gate::Open };
    }
    coordination.continue_hand_over(group, cx);
    cx.shared.marked.insert(group.id);
}

/// The clients are held, but writes aren't blocked yet, because the candidate has fallen behind during the attempts. If that
/// lasts, the clients are released, and they are held again when both servers are ready.
fn release_unless_ready(group: &mut Group, coordination: &mut dyn Coordination, cx: &mut Context<'_>) {
    if let Some(hold) = &group.forwarders.hold {
        if !cx.due(hold.waits_until, "the candidate") {
            return;
        }
        end_hold(group, cx);
    }
    if let Some(planned) = coordination.hand_over(group) {
        planned.gate = Gate::Closed;
    }
}

fn candidate(group: &Group, coordination: &dyn Coordination, cx: &Context<'_>) -> Option<Address> {
    let which = coordination.candidate(group, cx.shared)?;
    Some(group.get(&which)?.address.clone())
}

fn advance_second_step(group: &mut Group, coordination: &mut dyn Coordination, cx: &mut Context<'_>) {
    let next = match coordination.hand_over(group).map(|planned| (planned.second_gate, planned.deadline())) {
        Some((Gate::Reached, deadline)) => {
            let address = candidate(group, coordination, cx);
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

fn begin_hold(group: &mut Group, cx: &mut Context<'_>) {
    group.forwarders.forget_expired(cx.now);
    let waits_until = cx.now + cx.shared.periods.hold_wait();
    group.forwarders.notice = None;
    group.forwarders.unmoved.clear();
    group.forwarders.hold = Some(Hold {
        epoch: group.config_epoch,
        awaited: group.forwarders.registered.keys().cloned().collect(),
        waits_until,
        is_repeatable: Some(cx.now) < group.forwarders.attempts_until && !group.primary.is_down(),
        is_declined: false,
        subscribing: BTreeSet::new(),
        candidate: None,
        is_still: false,
        ends_at: waits_until + manual::write_pause(group, cx) * 2,
    });
    cx.event(Level::Notice, "+hold", group, &InstanceRef::Primary, "");
    cx.shared.marked.insert(group.id);
}

fn end_hold(group: &mut Group, cx: &mut Context<'_>) {
    group.forwarders.hold = None;
    cx.event(Level::Notice, "-hold", group, &InstanceRef::Primary, "");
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
