//! The steps of a planned switchover by votes, each taken as soon as its condition holds. Up to the promotion
//! [`crate::engine::switchover`] decides them, and they are carried out here. If the candidate isn't promoted,
//! the old primary gets its role back.

use std::time::Duration;

use super::sides;
use crate::engine::manual;
use crate::engine::manual::is_permission_error;
use crate::engine::monitor::{changes, requests};
use crate::engine::state::context::Context;
use crate::engine::state::failover::FailoverState;
use crate::engine::state::faults::Mistake;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::refusals::Change;
use crate::engine::state::switchover::{Ask, Node, Report};
use crate::engine::switchover::{Next, OldPrimary, Reports, Wanted};
use crate::engine::votes::attempt;
use crate::protocol::role::Role;
use crate::types::action::{FailoverResult, Level};
use crate::types::explanation::WriteRefusal;
use crate::types::time::Time;

/// Time between two questions to nodes that are not ready.
const READY_RETRY: Duration = Duration::from_millis(20);
/// For this time, and up to this number of questions, the candidate is asked for its offset as fast as it
/// replies. After that it is asked once in every [`PACE`].
const FAST_TIME: Duration = Duration::from_millis(20);
const MAX_FAST_QUESTIONS: u32 = 500;
const PACE: Duration = Duration::from_millis(5);
/// Time between two attempts to make the old primary the primary again.
const RESTORE_RETRY: Duration = Duration::from_millis(100);
/// If the candidate has not reported its promotion within this time, the old primary is asked about it, again
/// and again at this interval.
const WITNESS_PERIOD: Duration = Duration::from_millis(200);

/// Takes the next step if its condition holds. Called in state send_slaveof_noone.
pub(crate) fn switchover_step(group: &mut Group, cx: &mut Context<'_>) -> bool {
    match sides::switchover(group).and_then(|switchover| switchover.restoring_since) {
        Some(since) => restore(group, since, cx),
        None => hand_over(group, cx),
    }
}

/// This daemon has voted for a later attempt by another one.
fn is_overtaken(group: &Group) -> bool {
    group.failover.as_ref().is_some_and(|failover| group.ballot.epoch > failover.epoch)
}

/// The steps up to the promotion.
fn hand_over(group: &mut Group, cx: &mut Context<'_>) -> bool {
    let Some(switchover) = sides::switchover(group) else { return false };
    let (blocked_at, demoted_at) = (switchover.hand_over.blocked_at, switchover.hand_over.demoted_at);
    if let Some(text) = switchover.refusal.clone() {
        return refused(group, &text, demoted_at.is_none(), cx);
    }
    // Without the reply to CLIENT PAUSE it is unknown whether writes are blocked.
    let is_lost = blocked_at.is_some() && demoted_at.is_none() && sides::is_primary_conn_lost(group, cx);
    if is_lost && force(group, cx) {
        return true;
    }
    if is_lost || is_overtaken(group) {
        undo(group, cx);
        return false;
    }
    let primary = sides::report(group, Node::Primary, cx);
    if let (Some(at), None) = (demoted_at, &primary) {
        // It is unknown whether the primary has executed SLAVEOF, and this can't be undone. If it has, it
        // reports itself as a replica, and the other daemons replace it like any primary that does.
        if cx.due(at + group.options.failover_timeout, "the primary's reply") {
            undo(group, cx);
        }
        return false;
    }
    let candidate = sides::report(group, Node::Candidate, cx);
    let reports =
        primary.as_ref().zip(candidate).map(|(primary, candidate)| compare(group, primary, &candidate, cx));
    let any_down = is_down(group, Node::Candidate) || demoted_at.is_none() && is_down(group, Node::Primary);
    let Some(switchover) = sides::switchover_mut(group) else { return false };
    let next = if any_down { Next::Undo } else { switchover.hand_over.next(reports, cx.now) };
    cx.wake_at(switchover.hand_over.deadline(), "the next step of the switchover");
    if let (Next::Demote | Next::Promote, Some(primary)) = (next, &primary) {
        switchover.target = primary.stream;
        switchover.history.clone_from(&primary.history);
    }
    // A primary that is a replica already has been changed by this switchover, or by another program.
    let is_unchanged =
        demoted_at.is_none() && primary.as_ref().is_none_or(|report| report.role == Role::Primary);
    if next == Next::Undo && is_unchanged && !is_down(group, Node::Candidate) && force(group, cx) {
        return true;
    }
    match next {
        Next::Wait => {}
        Next::AskBoth => {
            if sides::may_ask_again(group, READY_RETRY, "ask both nodes", cx) {
                sides::request_report(group, Node::Primary, cx);
                sides::request_report(group, Node::Candidate, cx);
            }
        }
        Next::AskCandidate => ask_candidate_again(group, cx),
        Next::BlockWrites => block_writes(group, cx),
        Next::Demote => demote(group, cx),
        Next::Promote => promote(group, cx),
        Next::Undo => match primary {
            Some(report) if demoted_at.is_some() && follows_candidate(group, &report, cx) => {
                begin_restore(group, cx);
            }
            _ if blocked_at.is_none() && sides::primary_works(group, cx) => {
                give_up(group, "-failover-abort-slave-timeout", FailoverResult::ReplicaTimeout, cx);
            }
            Some(_) | None => undo(group, cx),
        },
    }
    !matches!(next, Next::Wait | Next::AskBoth | Next::AskCandidate)
}

/// The primary can't hand its role over. Continues as a forced failover, and returns true, if the order allows that.
pub(crate) fn force(group: &mut Group, cx: &mut Context<'_>) -> bool {
    let order = &group.order;
    let refusal = group.primary.data().and_then(|data| data.write_refusal.as_ref());
    let is_allowed = match &order.to {
        // The primary works, and an empty replica would erase it.
        Some(to) => order.may_force() && manual::overwriting_node(group, to, cx).is_ok(),
        // This is all that tools for redis-sentinel can send, and keeping the primary would keep the outage.
        None => order.wanted == Wanted::Plain && matches!(refusal, Some(WriteRefusal::Replicas { .. })),
    };
    if !is_allowed || is_overtaken(group) {
        return false;
    }
    let text = format!(
        "The primary of '{}' can't hand its role over. The failover is forced: writes that \
         the replica lacks are lost",
        group.name
    );
    cx.log(Level::Warning, Some(group), text);
    attempt::release_writes(group, cx);
    if let Some(failover) = &mut group.failover {
        failover.switchover = None;
    }
    true
}

fn compare(group: &Group, primary: &Report, candidate: &Report, cx: &Context<'_>) -> Reports {
    let received = match candidate.role {
        Role::Primary => candidate.stream,
        Role::Replica => candidate.applied,
    };
    Reports {
        old_primary: match primary.role {
            Role::Primary => OldPrimary::Primary,
            Role::Replica if follows_candidate(group, primary, cx) => OldPrimary::FollowsCandidate,
            Role::Replica => OldPrimary::FollowsAnother,
        },
        linked: candidate.role == Role::Replica && candidate.link_up && candidate.history == primary.history,
        sent: primary.stream,
        received: if cx.shared.faults.makes(Mistake::PromoteBehind) { primary.stream } else { received },
    }
}

fn block_writes(group: &mut Group, cx: &mut Context<'_>) {
    let Some(pause) = sides::switchover(group).map(|switchover| switchover.hand_over.pause) else { return };
    // Publish no hellos on the primary during the pause: PUBLISH would block, and so would every later
    // command on the connection.
    group.writes_held_until = Some(cx.now + pause);
    let request = ["CLIENT", "PAUSE", &pause.as_millis().to_string(), "WRITE"];
    sides::send(group, Node::Primary, &request, Ask::Command(Change::Pause), cx);
    sides::request_report(group, Node::Primary, cx);
}

fn demote(group: &mut Group, cx: &mut Context<'_>) {
    let candidate = sides::which(group, Node::Candidate).and_then(|which| group.get(&which));
    let Some(address) = candidate.map(|candidate| candidate.address.clone()) else { return };
    let (host, port) = (address.shown(cx.shared.announce_hostnames), address.port.to_string());
    sides::send(group, Node::Primary, &["SLAVEOF", &host, &port], Ask::Command(Change::Role), cx);
    sides::request_report(group, Node::Primary, cx);
}

/// The primary refuses CLIENT PAUSE or SLAVEOF.
fn refused(group: &mut Group, error: &str, is_pause: bool, cx: &mut Context<'_>) -> bool {
    if is_pause {
        group.writes_held_until = None;
    }
    let wanted = sides::switchover(group).map(|switchover| switchover.wanted);
    let may_lose = is_permission_error(error) || group.order.accepts_loss;
    if is_pause && may_lose && wanted == Some(Wanted::Plain) {
        let text = format!(
            "The switchover of '{}' continues without blocking writes, as Sentinel does: writes to the \
             old primary may be lost",
            group.name
        );
        cx.log(Level::Warning, Some(group), text);
        if let Some(failover) = &mut group.failover {
            failover.switchover = None;
        }
        return true;
    }
    if force(group, cx) {
        return true;
    }
    let what = if is_pause { "to block writes" } else { "SLAVEOF" };
    let text = format!("The primary of '{}' refuses {what}, the switchover is cancelled", group.name);
    cx.log(Level::Warning, Some(group), text);
    attempt::release_writes(group, cx);
    give_up(group, "-failover-abort-master-refused", FailoverResult::PrimaryRefused, cx);
    false
}

/// Asks the candidate again: at first as fast as it replies, then once in every [`PACE`].
fn ask_candidate_again(group: &mut Group, cx: &mut Context<'_>) {
    let Some(switchover) = sides::switchover_mut(group) else { return };
    let since = switchover.hand_over.demoted_at.or(switchover.hand_over.blocked_at);
    let is_fast = since.is_some_and(|at| cx.now < at + FAST_TIME) && switchover.asked < MAX_FAST_QUESTIONS;
    if is_fast || cx.due(switchover.again_at + PACE, "ask the candidate") {
        switchover.again_at = cx.now;
        switchover.asked += 1;
        sides::request_report(group, Node::Candidate, cx);
        cx.wake_at(cx.now + PACE, "ask the candidate");
    }
}

/// Whether a node reports that it is the candidate's replica.
fn follows_candidate(group: &Group, report: &Report, cx: &Context<'_>) -> bool {
    let candidate = sides::which(group, Node::Candidate).and_then(|which| group.get(&which));
    candidate
        .zip(report.follows.as_ref())
        .is_some_and(|(candidate, (host, port))| cx.shared.names.equals(&candidate.address, host, *port))
}

/// Promotes the candidate, on the connection on which it has reported that it holds all data.
fn promote(group: &mut Group, cx: &mut Context<'_>) {
    // Send CONFIG REWRITE only now: it waits for the disk, and would delay the earlier steps while clients
    // are blocked.
    changes::rewrite(group, &group.primary, cx);
    let which = sides::which(group, Node::Candidate);
    let Some(which) = which.filter(|which| changes::reconfigure(group, which, None, cx)) else {
        return begin_restore(group, cx);
    };
    cx.event(Level::Notice, "+failover-state-wait-promotion", group, &which, "");
    attempt::enter(group, FailoverState::WaitPromotion, cx);
    sides::forget_replies(group, cx);
    check_promotion(group, &which, cx);
}

/// Asks for the result right after the command, on the same connection.
fn check_promotion(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    requests::ask_info(group, which, cx);
    sides::request_report(group, Node::Candidate, cx);
    if let Some(switchover) = sides::switchover_mut(group) {
        switchover.promote_conn = switchover.candidate.conn;
    }
}

/// Watches the promotion after its command was sent. On a new connection the command is sent again, if the
/// candidate still holds all data. The old primary becomes the primary again if the candidate is down, has
/// lost data, or reports itself as a replica on the connection of the command. A candidate that is down may
/// have been promoted. This was not announced, and when it is back it is demoted like any node in the wrong
/// role.
pub(crate) fn watch_promotion(group: &mut Group, cx: &mut Context<'_>) -> bool {
    let Some(which) = sides::which(group, Node::Candidate).filter(|_| sides::switchover(group).is_some())
    else {
        return false;
    };
    let since = group.failover.as_ref().map_or(cx.now, |failover| failover.state_at);
    let late = cx.due(since + group.options.failover_timeout, "failover-timeout");
    let report = sides::report(group, Node::Candidate, cx).filter(|report| report.role == Role::Replica);
    let Some(switchover) = sides::switchover(group) else { return false };
    let same_connection = switchover.candidate.conn == switchover.promote_conn;
    let refused = report.as_ref().is_some_and(|report| same_connection || report.applied < switchover.target);
    if report.is_none() && old_primary_confirms(group, cx) {
        attempt::commit(group, cx);
        return false;
    }
    if refused || late || is_down(group, Node::Candidate) {
        begin_restore(group, cx);
        return true;
    }
    if report.is_some() && changes::reconfigure(group, &which, None, cx) {
        check_promotion(group, &which, cx);
    }
    false
}

/// The candidate doesn't reply, but maybe only this daemon can't reach it. The old primary shows whether it
/// was promoted: their link is up, with the new replication id that a promotion creates.
fn old_primary_confirms(group: &mut Group, cx: &mut Context<'_>) -> bool {
    let report = sides::switchover_mut(group).and_then(|switchover| switchover.primary.report.take());
    let Some(switchover) = sides::switchover(group) else { return false };
    let was_promoted =
        |old: &Report| old.role == Role::Replica && old.link_up && old.history != switchover.history;
    if report.is_some_and(|old| was_promoted(&old) && follows_candidate(group, &old, cx)) {
        return true;
    }
    if sides::may_ask_again(group, WITNESS_PERIOD, "the old primary's reply", cx) {
        sides::request_report(group, Node::Primary, cx);
    }
    false
}

fn is_down(group: &Group, node: Node) -> bool {
    sides::which(group, node).and_then(|which| group.get(&which)).is_none_or(Instance::is_down)
}

/// The candidate was not promoted. The old primary must become the primary again.
fn begin_restore(group: &mut Group, cx: &mut Context<'_>) {
    // Leave the present state, so that the candidate's next role report doesn't trigger the commit.
    attempt::enter(group, FailoverState::SendNoOne, cx);
    sides::forget_replies(group, cx);
    if let Some(switchover) = sides::switchover_mut(group) {
        switchover.restoring_since = Some(cx.now);
    }
}

fn restore(group: &mut Group, since: Time, cx: &mut Context<'_>) -> bool {
    if is_overtaken(group) || cx.due(since + group.options.failover_timeout, "failover-timeout") {
        undo(group, cx);
        return false;
    }
    if is_promoted(group, cx) {
        return true;
    }
    let Some(report) = sides::report(group, Node::Primary, cx) else { return false };
    let Some(target) = sides::switchover(group).map(|switchover| switchover.target) else { return false };
    if report.role == Role::Primary {
        attempt::release_writes(group, cx);
        give_up(group, "-failover-abort-slave-timeout", FailoverResult::ReplicaTimeout, cx);
        return false;
    }
    // This is another process without the data, or another daemon or an administrator has reconfigured it.
    if report.stream < target || !follows_candidate(group, &report, cx) {
        undo(group, cx);
        return false;
    }
    let Some(switchover) = sides::switchover_mut(group) else { return false };
    let first = switchover.asked == 0;
    if first || cx.due(switchover.again_at + RESTORE_RETRY, "restore the old primary") {
        switchover.asked += 1;
        switchover.again_at = cx.now;
        sides::send(group, Node::Primary, &["SLAVEOF", "NO", "ONE"], Ask::Command(Change::Role), cx);
        changes::rewrite(group, &group.primary, cx);
        sides::request_report(group, Node::Primary, cx);
        cx.wake_at(cx.now + RESTORE_RETRY, "restore the old primary");
    }
    false
}

/// The candidate is a primary after all, and the old primary has not been sent SLAVEOF NO ONE yet: continues
/// to the commit. A late commit is better than two primaries.
fn is_promoted(group: &mut Group, cx: &mut Context<'_>) -> bool {
    let Some(which) = sides::which(group, Node::Candidate).filter(|_| !is_down(group, Node::Candidate))
    else {
        return false;
    };
    let reported = group.get(&which).and_then(Instance::data).map(|data| data.role);
    let not_commanded = sides::switchover(group).is_some_and(|switchover| switchover.asked == 0);
    if !not_commanded || reported != Some(Role::Primary) {
        return false;
    }
    sides::forget_replies(group, cx);
    attempt::enter(group, FailoverState::WaitPromotion, cx);
    requests::ask_role(group, &which, cx);
    sides::request_report(group, Node::Candidate, cx);
    true
}

/// Lets the primary accept writes again. Nothing was changed, or nothing more can be done.
fn undo(group: &mut Group, cx: &mut Context<'_>) {
    attempt::release_writes(group, cx);
    give_up(group, "-failover-abort-master-timeout", FailoverResult::PrimaryTimeout, cx);
}

fn give_up(group: &mut Group, event: &'static str, result: FailoverResult, cx: &mut Context<'_>) {
    cx.event(Level::Warning, event, group, &InstanceRef::Primary, "");
    attempt::abort(group, result, cx);
}
