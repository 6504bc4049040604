//! The planned switchover: SENTINEL FAILOVER on a primary that replies. It loses no writes. If it can't be
//! completed in time, it is undone.
//!
//! The primary blocks writes (CLIENT PAUSE WRITE). The candidate receives the rest of the replication stream.
//! The primary becomes the candidate's replica. Only then the candidate is promoted, so there is never a
//! second primary, whichever process fails. The steps follow each other as fast as replies come, because
//! clients are waiting.
//!
//! Nothing is saved between the attempt's own epoch and the commit, because nothing is announced before the
//! commit. If this daemon dies in between, it leaves a pause that ends by itself, or a primary that reports
//! itself as a replica. The other daemons count such a primary as down and replace it.

mod sides;
pub(crate) mod steps;

use std::time::Duration;

use super::choice;
use super::{attempt, election};
use crate::engine::manual::{self, NO_SUITABLE_REPLICA};
use crate::engine::monitor::changes;
use crate::engine::monitor::requests;
use crate::engine::state::context::Context;
use crate::engine::state::failover::{Failover, FailoverState};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::links::Tag;
use crate::engine::state::refusals::Change;
use crate::engine::state::switchover::{Ask, Report, Switchover};
use crate::engine::switchover::{HandOver, Order};
use crate::protocol::resp::Reply;
use crate::protocol::role::Role;
use crate::types::action::{Action, FailoverResult};

/// OVERWRITE skips this many epochs, so that it also replaces failovers of daemons that this one doesn't reach.
const HEAD_START: u64 = 100;

/// How long the two nodes may take to be ready, before anything is changed.
pub(super) const READY_LIMIT: Duration = Duration::from_secs(5);

/// SENTINEL FAILOVER. The error is the reply's text.
pub(crate) fn manual_failover(
    group: &mut Group,
    order: Order,
    cx: &mut Context<'_>,
) -> Result<(), &'static str> {
    // ACCEPT-LOSS replaces an attempt of this daemon's own that has chosen no replica, and so has changed no node.
    let stays = |failover: &Failover| !order.accepts_loss || failover.forced || failover.promoted.is_some();
    let running = group.failover.as_ref().is_some_and(stays) || attempt::is_adopting(group, cx);
    let reachable = primary_is_reachable(group, cx);
    let planned = manual::check_request(group, &order, reachable, running, cx.shared, cx.now)?;
    if cx.shared.disk.hangs(cx.now) {
        return Err("ERR This Sentinel can't save an epoch, because its disk hangs: ask another one");
    }
    // Whether a replica is linked to the primary is checked again later: the last INFO may be as old as its
    // period.
    if !order.overwrites
        && !choice::may_be_found(group, &order, cx)
        && !choice::is_report_awaited(group, &order, cx)
    {
        return Err(NO_SUITABLE_REPLICA);
    }
    if let Some(replaced) = group.failover.take() {
        attempt::observe_end(&replaced, FailoverResult::Superseded, cx);
    }
    if order.overwrites && group.peers.values().any(Instance::is_down) {
        cx.shared.current_epoch = cx.shared.current_epoch.saturating_add(HEAD_START);
    }
    let wanted = order.wanted;
    manual::record_request(group, order, planned, cx);
    let ready_until = cx.now + READY_LIMIT.min(group.options.failover_timeout);
    let hand_over = HandOver::new(manual::write_pause(group, cx), ready_until);
    election::start(group, true, planned.then(|| Switchover::new(wanted, hand_over, cx.now)), cx);
    if planned {
        unblock_connection(group, cx);
        // The reply shows whether it has lost the replicas that it needs for writes.
        if group.primary.data().and_then(|data| data.refused_writes?.good_replicas).is_some() {
            requests::ask_info(group, &InstanceRef::Primary, cx);
        }
    }
    Ok(())
}

/// Continues the planned switchover as a forced failover, or begins one if the switchover has been given up.
pub(super) fn force_request(group: &mut Group, cx: &mut Context<'_>) -> bool {
    if group.attempts.voted_at().is_some() || attempt::is_adopting(group, cx) {
        return false;
    }
    let Some(failover) = &mut group.failover else {
        manual::record_request(group, group.order.clone(), false, cx);
        election::start(group, true, None, cx);
        return true;
    };
    if failover.state > FailoverState::SendNoOne
        || failover.switchover.take_if(|it| it.restoring_since.is_none()).is_none()
    {
        return false;
    }
    // The replica was chosen on the assumption that it would catch up.
    failover.promoted = None;
    let state = failover.state.min(FailoverState::SelectReplica);
    attempt::enter(group, state, cx);
    requests::ask_replicas_info(group, cx);
    true
}

/// Stop hooks often pause the writes themselves before they request the switchover. A hello then blocks the
/// connection, and so would every later command. A new connection gets no hello until the switchover is over.
fn unblock_connection(group: &Group, cx: &mut Context<'_>) {
    let Some(link) = cx.shared.links.get_mut(group.primary.link) else { return };
    let Some(conn) = link.command.as_ref().filter(|conn| conn.pending.contains(&Tag::Publish(group.id)))
    else {
        return;
    };
    let conn = conn.id;
    link.retry_at_once();
    cx.shared.links.forget_conn(conn);
    cx.out.push(Action::Close { conn });
}

/// Whether the primary may be able to hand its role over. Unlike on Leases, replies may be overdue on an open
/// connection: a hello blocks it while a stop hook pauses the writes.
pub(super) fn primary_is_reachable(group: &Group, cx: &Context<'_>) -> bool {
    let Some(link) = cx.shared.links.get(group.primary.link) else { return false };
    let is_primary = group.primary.data().is_some_and(|data| data.role == Role::Primary && !data.loading);
    let is_connected = link.is_established() && is_primary && !group.primary.is_down();
    let is_first_attempt = link.command.is_some() && link.command_retry.tries <= 1;
    let is_connecting = is_first_attempt && manual::primary_may_answer(group, cx.shared, cx.now);
    group.odown_since.is_none() && (is_connected || is_connecting)
}

/// Handles the reply to a request of a switchover.
pub(crate) fn on_reply(group: &mut Group, ask: Ask, epoch: u64, reply: &Reply, cx: &mut Context<'_>) {
    match ask {
        Ask::Command(Change::Pause) => note_pause(group, Change::Pause, "client|pause", reply, cx),
        Ask::Command(change) => changes::on_reply(group, &InstanceRef::Primary, change, reply, cx),
        Ask::Release => note_pause(group, Change::Unpause, "client|unpause", reply, cx),
        Ask::Info(..) => {}
    }
    let failover = group.failover.as_mut().filter(|failover| failover.epoch == epoch);
    let switchover = failover.and_then(|failover| failover.switchover.as_mut());
    match (ask, switchover) {
        (Ask::Info(node, number), Some(switchover)) => {
            let side = switchover.side(node);
            if side.number == number {
                side.report = reply.text().and_then(Report::parse);
                side.reported_at = Some(cx.now);
            }
        }
        (Ask::Command(_), Some(switchover)) => {
            switchover.refusal = reply.text().filter(|_| matches!(reply, Reply::Error(_))).map(str::to_owned);
        }
        (Ask::Info(..) | Ask::Command(_) | Ask::Release, _) => {}
    }
}

/// The reply to CLIENT PAUSE or UNPAUSE. A missing right has its own report, with the remedy.
fn note_pause(group: &mut Group, change: Change, right: &'static str, reply: &Reply, cx: &mut Context<'_>) {
    manual::note_right(group, right, reply, cx);
    if !group.missing_rights.contains(right) {
        changes::on_reply(group, &InstanceRef::Primary, change, reply, cx);
    }
}
