//! A failover attempt that this daemon leads: its states, its commit and its end.

use super::turns;
use crate::engine::manual;
use crate::engine::monitor::{changes, requests, rescue};
use crate::engine::state::context::{Context, Deferred, Saved, words};
use crate::engine::state::failover::{Failover, FailoverState};
use crate::engine::state::faults::Mistake;
use crate::engine::state::group::Group;
use crate::engine::state::instance::InstanceRef;
use crate::engine::state::links::{Request, Tag};
use crate::engine::state::refusals::Change;
use crate::engine::state::registry;
use crate::engine::state::switchover::Ask;
use crate::protocol::role::Role;
use crate::types::action::{Action, FailoverReason, FailoverResult, Level, Observation, Phase};

/// The chosen replica is a primary. Saves the new configuration, and announces it afterwards.
pub(crate) fn commit(group: &mut Group, cx: &mut Context<'_>) {
    let Some(failover) = &mut group.failover else { return };
    if failover.state != FailoverState::WaitPromotion || failover.committing.is_some() {
        return;
    }
    let epoch = failover.epoch;
    let save = cx.save();
    failover.committing = Some(save);
    if cx.shared.faults.makes(Mistake::CommitBeforeSave) {
        committed(group, epoch, cx);
    } else {
        cx.after(save, Deferred::Continue(group.id, Saved::Commit(epoch)));
    }
}

/// Whether this is a planned switchover, and not Sentinel's forced failover.
pub(crate) fn is_planned(group: &Group) -> bool {
    group.failover.as_ref().is_some_and(|failover| failover.switchover.is_some())
}

/// Whether a newer configuration is being saved. Until this daemon follows it, it must not act on the old
/// one.
pub(crate) fn is_adopting(group: &Group, cx: &Context<'_>) -> bool {
    group.adoption.is_some() && !cx.shared.faults.makes(Mistake::ActWhileAdopting)
}

pub(crate) fn enter(group: &mut Group, state: FailoverState, cx: &Context<'_>) {
    if let Some(failover) = &mut group.failover {
        failover.state = state;
        failover.state_at = cx.now;
    }
}

/// Reports the duration of the finished phase to the metrics.
pub(crate) fn end_phase(group: &mut Group, phase: Phase, cx: &mut Context<'_>) {
    if let Some(failover) = &mut group.failover {
        let took = cx.now.since(failover.phase_at);
        failover.phase_at = cx.now;
        cx.observe(Observation::Phase { phase, took });
    }
}

/// The promotion is on the disk, and is announced. If the save has failed it is announced, too, because the
/// replica is a primary now.
pub(crate) fn committed(group: &mut Group, epoch: u64, cx: &mut Context<'_>) {
    let Some(failover) = group.failover.as_mut().filter(|failover| failover.epoch == epoch) else {
        return;
    };
    let Some(name) = failover.promoted.clone() else { return };
    if failover.state != FailoverState::WaitPromotion {
        return;
    }
    failover.committing = None;
    if is_adopting(group, cx) {
        return;
    }
    if is_planned(group) {
        group.forwarders.handed_over = Some((group.config_epoch, epoch));
    }
    group.config_epoch = epoch;
    enter(group, FailoverState::ReconfReplicas, cx);
    let which = InstanceRef::Replica(name);
    cx.event(Level::Warning, "+promoted-slave", group, &which, "");
    end_phase(group, Phase::Promote, cx);
    if let Some(failover) = &group.failover {
        observe_pause(failover, cx);
    }
    if cx.shared.crash_after_promotion {
        crash(cx);
        return;
    }
    cx.event(Level::Warning, "+failover-state-reconf-slaves", group, &InstanceRef::Primary, "");
    let (from, to) = (group.primary.address.clone(), group.current().address.clone());
    registry::queue_reconfig_script(group, "leader", &from, &to, cx);
    requests::publish_everywhere(group, cx);
    // If the old primary's snapshot is saved first, the pause ends by itself.
    let is_stopped = group.failover.as_ref().is_some_and(|failover| failover.has_stopped_primary);
    if is_stopped && rescue::demote(group, &InstanceRef::Primary, &to, cx) {
        release_writes(group, cx);
    }
    disconnect_clients(group, cx);
    cx.shared.marked.insert(group.id);
}

/// Gives up the attempt. The time until the next one still counts from its start.
pub(crate) fn abort(group: &mut Group, result: FailoverResult, cx: &mut Context<'_>) {
    if let Some(failover) = group.failover.take() {
        observe_end(&failover, result, cx);
    }
    if group.odown_since.is_some() && result != FailoverResult::NoGoodReplica && turns::can_elect(group, cx) {
        group.attempts.count_failure();
    }
    // Skip the delay by rank: the next attempt waits only for the pause between two attempts.
    group.attempts.set_turn(group.odown_since.map(|_| cx.now));
    cx.shared.marked.insert(group.id);
}

/// Ends the attempt, if there is one, because of a reset, a removal or a newer configuration.
pub(crate) fn supersede(group: &mut Group, cx: &mut Context<'_>) {
    release_writes(group, cx);
    if let Some(failover) = group.failover.take() {
        observe_end(&failover, FailoverResult::Superseded, cx);
    }
}

/// Ends an automatic attempt that has chosen no replica yet, if the group is paused. A later one is completed.
pub(crate) fn end_if_paused(group: &mut Group, cx: &mut Context<'_>) {
    let can_end = |failover: &Failover| !failover.forced && failover.state <= FailoverState::SelectReplica;
    if group.is_failover_paused(cx.now) && group.failover.as_ref().is_some_and(can_end) {
        cx.event(Level::Warning, "-failover-abort-paused", group, &InstanceRef::Primary, "");
        abort(group, FailoverResult::Superseded, cx);
    }
}

pub(crate) fn observe_end(failover: &Failover, result: FailoverResult, cx: &mut Context<'_>) {
    let reason = if failover.forced { FailoverReason::Manual } else { FailoverReason::Down };
    cx.observe(Observation::Failover { reason, result });
}

/// SENTINEL SIMULATE-FAILURE.
pub(crate) fn crash(cx: &mut Context<'_>) {
    cx.log(Level::Warning, None, "Sentinel CRASH because of SENTINEL simulate-failure".to_owned());
    cx.out.push(Action::Crash);
}

/// Blocks the writes of a primary that answers, and is replaced for its data. The commit makes it a replica, also if it
/// refuses this.
pub(crate) fn stop_primary(group: &mut Group, cx: &mut Context<'_>) {
    let pause = manual::write_pause(group, cx);
    let request = words([group.renamed("CLIENT"), "PAUSE", &pause.as_millis().to_string(), "WRITE"]);
    if cx.local_ip(group.primary.link).is_some()
        && cx.send(group.primary.link, request, Tag::Change(Change::Pause))
        && let Some(failover) = &mut group.failover
    {
        failover.has_stopped_primary = true;
        group.writes_held_until = Some(cx.now + pause);
    }
}

/// Lets the primary accept writes again, if they are blocked.
pub(crate) fn release_writes(group: &mut Group, cx: &mut Context<'_>) {
    if group.writes_held_until.is_none() {
        return;
    }
    let epoch = group.failover.as_ref().map_or(0, |failover| failover.epoch);
    let tag = Tag::Coordination(group.id, Request::Switchover { epoch, ask: Ask::Release });
    // Without a connection the pause ends by itself. Until then nothing is published there.
    if cx.local_ip(group.primary.link).is_some()
        && cx.send(group.primary.link, words([group.renamed("CLIENT"), "UNPAUSE"]), tag)
    {
        group.writes_held_until = None;
    }
}

/// Disconnects the clients of an old primary that is a replica already, by a planned switchover or by the server's
/// own FAILOVER. They ask for the address again, and get that of the new one.
pub(crate) fn disconnect_clients(group: &mut Group, cx: &mut Context<'_>) {
    let is_demoted = is_planned(group) || group.primary.data().is_some_and(|data| data.role == Role::Replica);
    // In a strict group the claim does this.
    if !is_demoted || group.is_strict() || cx.local_ip(group.primary.link).is_none() {
        return;
    }
    changes::disconnect_clients(group, &group.primary, cx);
    release_writes(group, cx);
    requests::publish_hello(group, &InstanceRef::Primary, cx);
}

/// Reports to the metrics for how long a planned switchover blocked writes before the promotion.
pub(crate) fn observe_pause(failover: &Failover, cx: &mut Context<'_>) {
    if let Some(at) = failover.switchover.as_ref().and_then(|switchover| switchover.hand_over.blocked_at) {
        let took = cx.now.since(at);
        cx.observe(Observation::Phase { phase: Phase::Pause, took });
    }
}
