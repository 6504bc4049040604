//! Strict mode with votes. A claim that a majority of the daemons grants takes the place of Sentinel's election, and
//! each daemon keeps a share of the record in its file. [`crate::engine::strict`] decides the work under a claim.

mod claim;
mod progress;
mod start;

use std::collections::BTreeMap;
use std::time::Duration;

use self::claim::Claim;
use self::start::{Reason, Turn};
use super::attempt;
use super::switchover::{READY_LIMIT, primary_is_reachable};
use crate::engine::manual;
use crate::engine::monitor::{record, strict, wishes};
use crate::engine::state::State;
use crate::engine::state::context::{Context, Shared};
use crate::engine::state::group::Group;
use crate::engine::state::instance::InstanceRef;
use crate::engine::strict::node::{self, Node};
use crate::engine::strict::run::{Request, Run};
use crate::engine::strict::step::{Note, Step, View};
use crate::engine::switchover::{HandOver, Order};
use crate::protocol::resp::Reply;
use crate::types::action::{Action, Actions, FailoverResult, Level, Phase};
use crate::types::ids::{ConnId, GroupId};
use crate::types::time::Time;

/// A claim that has nothing to write reports to the other daemons at this interval.
const RENEWAL: Duration = Duration::from_millis(500);
/// How long the daemons may take to accept a request.
const ROUND_LIMIT: Duration = Duration::from_secs(3);

/// This daemon's claims.
#[derive(Debug, Default)]
pub(super) struct Claims {
    claims: BTreeMap<GroupId, Claim>,
    turns: BTreeMap<GroupId, Turn>,
}

impl Claims {
    /// Does what is due. Returns whether the rules of the default mode are suspended for the group.
    pub(super) fn evaluate(&mut self, group: &mut Group, cx: &mut Context<'_>) -> bool {
        if !group.is_strict_or_wanted() && !self.claims.contains_key(&group.id) {
            self.turns.remove(&group.id);
            return false;
        }
        let turn = self.turns.entry(group.id).or_default();
        if let Some(claim) = self.claims.get_mut(&group.id)
            && let Err(result) = advance(claim, turn, group, cx)
        {
            self.end(group, result, cx);
        }
        let claim = self.claims.get(&group.id);
        if !group.is_strict() && claim.is_some_and(|claim| !claim.replaces) {
            return false;
        }
        if group.is_strict() && claim.is_none() {
            progress::abort(group, FailoverResult::Superseded, cx);
        }
        if group.is_strict() && claim.is_none_or(|claim| !claim.run.is_reconfiguring()) {
            progress::finish(group, cx);
        }
        if claim.is_some() {
            return true;
        }
        if let Some(reason) = self.turns.entry(group.id).or_default().due(group, cx) {
            self.claims.insert(group.id, begin(group, reason, cx));
        }
        group.is_strict()
    }

    pub(super) fn hand_over(&mut self, group: GroupId) -> Option<&mut HandOver> {
        self.claims.get_mut(&group)?.run.planned()
    }

    pub(super) fn candidate(&self, group: &Group, shared: &Shared) -> Option<InstanceRef> {
        let name = self.claims.get(&group.id)?.run.candidate()?;
        strict::named(group, shared).into_iter().find(|(own, ..)| own == name).map(|(_, which, _)| which)
    }

    /// Ends this daemon's claim, if it has one.
    pub(super) fn end(&mut self, group: &mut Group, result: FailoverResult, cx: &mut Context<'_>) {
        let Some(claim) = self.claims.remove(&group.id) else { return };
        if claim.replaces {
            progress::abort(group, result, cx);
        }
        claim.release(group, cx);
        self.turns.entry(group.id).or_default().rest(cx);
    }

    /// Closes the connections for groups that were removed.
    pub(super) fn forget_removed(&mut self, state: &State, out: &mut Actions) {
        if self.turns.len() > state.groups.len() {
            self.turns.retain(|id, _| state.groups.contains_key(id));
        }
        for (_, claim) in self.claims.extract_if(.., |id, _| !state.groups.contains_key(id)) {
            out.extend(claim.conns().map(|conn| Action::Close { conn }));
        }
    }

    /// SENTINEL FAILOVER. The error is the reply's text.
    pub(super) fn order(
        &mut self,
        group: &mut Group,
        order: Order,
        cx: &mut Context<'_>,
    ) -> Result<(), &'static str> {
        let turn = self.turns.entry(group.id).or_default();
        let running = group.failover.is_some() || group.adoption.is_some() || turn.has_order();
        let reachable = primary_is_reachable(group, cx);
        let planned = manual::check_request(group, &order, reachable, running, cx.shared, cx.now)?;
        if group.usable() < group.majority() {
            return Err("NOQUORUM A failover of a strict group needs a majority of the Sentinels");
        }
        let hand_over = planned.then(|| HandOver::new(manual::write_pause(group, cx), cx.now + READY_LIMIT));
        turn.order(
            Request {
                target: strict::target(group, &order, cx.shared),
                hand_over,
                may_force: order.may_force(),
            },
            group,
            cx.now,
        );
        manual::record_request(group, order, planned, cx);
        cx.shared.marked.insert(group.id);
        Ok(())
    }

    /// Repeats the last SENTINEL FAILOVER without a hand-over, unless a claim is past that step.
    pub(super) fn force_order(&mut self, group: &mut Group, cx: &mut Context<'_>) -> bool {
        if group.failover.is_some() && self.hand_over(group.id).is_none_or(|it| it.demoted_at.is_some()) {
            return false;
        }
        self.end(group, FailoverResult::PrimaryTimeout, cx);
        let target = strict::target(group, &group.order, cx.shared);
        let request = Request { target, hand_over: None, may_force: group.order.may_force() };
        self.turns.entry(group.id).or_default().order(request, group, cx.now);
        true
    }

    /// Another daemon's reply to a request of a claim.
    pub(super) fn on_reply(
        &mut self,
        group: &mut Group,
        which: &InstanceRef,
        request: (u64, u64),
        reply: &Reply,
        cx: &mut Context<'_>,
    ) {
        let answer = wishes::on_reply(group, which, reply, cx);
        let granted = answer.as_ref().map_or(0, |answer| answer.share.granted.number);
        group.strict.highest_ticket = group.strict.highest_ticket.max(granted);
        if let InstanceRef::Peer(id) = which {
            self.answered(group.id, id, request, answer.is_some_and(|answer| answer.is_accepted));
        }
    }

    pub(super) fn answered(&mut self, group: GroupId, daemon: &str, request: (u64, u64), is_accepted: bool) {
        if let Some(claim) = self.claims.get_mut(&group) {
            claim.answered(daemon, request, is_accepted);
        }
    }

    /// A reply on a claim's connection to a data node, or its end. Returns false for any other connection.
    pub(super) fn on_connection(
        &mut self,
        state: &mut State,
        (conn, reply): (ConnId, Option<&Reply>),
        now: Time,
        out: &mut Actions,
    ) -> bool {
        let Some((id, claim)) =
            self.claims.iter_mut().find(|(_, claim)| claim.conns().any(|own| own == conn))
        else {
            return false;
        };
        let (mut cx, groups) = state.split(now, out);
        match (groups.get_mut(id), reply) {
            (Some(group), Some(reply)) => claim.replied(conn, reply, group, &mut cx),
            (None, _) | (_, None) => claim.closed(conn, now),
        }
        cx.shared.marked.insert(*id);
        true
    }
}

fn begin(group: &mut Group, reason: Reason, cx: &mut Context<'_>) -> Claim {
    let (replaces, request) = match reason {
        Reason::Ordered(request) => (true, Some(request)),
        Reason::Down => (true, None),
        Reason::Repair(why) => {
            cx.log(Level::Notice, Some(group), format!("Claiming '{}': {why}", group.name));
            (false, None)
        }
    };
    let is_ordered = request.is_some();
    let mut claim = Claim::begin(group, request, cx);
    claim.replaces = replaces;
    if replaces {
        progress::begin(group, is_ordered, cx);
    }
    claim
}

/// Continues a claim. The error ends it, and is the result of a failover that has committed nothing.
fn advance(
    claim: &mut Claim,
    turn: &mut Turn,
    group: &mut Group,
    cx: &mut Context<'_>,
) -> Result<(), FailoverResult> {
    let lost = if claim.serial == 0 { FailoverResult::NotElected } else { FailoverResult::Superseded };
    match (claim.verdict(group), claim.round.as_ref().map(|round| round.asked_at)) {
        (Some(true), _) => accepted(claim, turn, group, cx),
        (Some(false), _) => return Err(lost),
        (None, Some(at)) => {
            return if cx.due(at + ROUND_LIMIT, "the daemons' replies") { Err(lost) } else { Ok(()) };
        }
        (None, None) => {}
    }
    if group.strict.share.granted != claim.ticket {
        return Err(lost);
    }
    let nodes = claim.connect(group, cx);
    // The record that a claim has read may be stored on a minority only, so this daemon follows it only after the claim
    // has written it again. That write comes first, because a run that can't reach the primary ends without one.
    let must_adopt = claim.serial == 0
        && claim.record.as_ref().is_some_and(|record| !progress::is_followed(group, record, cx));
    let step = if must_adopt { Step::Confirm } else { next_step(claim, &nodes, group, cx) };
    for note in claim.run.take_notes() {
        show(claim, &note, group, cx);
    }
    match step {
        Step::End => return Err(FailoverResult::NoGoodReplica),
        Step::Confirm => claim.write(group, cx),
        Step::Commit(record) => {
            claim.record = record;
            claim.write(group, cx);
        }
        Step::Wait | Step::Send(_) => {
            if let Step::Send(commands) = step {
                commands.iter().for_each(|(name, command)| claim.send(name, command, group, cx));
            }
            if cx.due(claim.accepted_at + RENEWAL, "renew the claim") {
                claim.write(group, cx);
            }
        }
    }
    for at in [Some(claim.run.deadline(cx.now)), claim.next_attempt()].into_iter().flatten() {
        cx.wake_at(at, "claim");
    }
    Ok(())
}

/// A majority has accepted the claim's last request.
fn accepted(claim: &mut Claim, turn: &mut Turn, group: &mut Group, cx: &mut Context<'_>) {
    (claim.round, claim.accepted_at) = (None, cx.now);
    if claim.serial > 0 {
        if let Some(record) = &claim.record {
            if claim.run.has_handed_over() && record.epoch > group.config_epoch {
                group.forwarders.handed_over = Some((group.config_epoch, record.epoch));
            }
            progress::switch(group, record, claim.run.has_committed(), cx);
        }
        return;
    }
    if group.strict.record.as_ref().is_some_and(|record| record.epoch < group.config_epoch) {
        let text = format!(
            "A failover of '{}' has not followed strict mode, and may have lost confirmed writes",
            group.name
        );
        cx.log(Level::Warning, Some(group), text);
    }
    claim.record = group.strict.record.clone().filter(|record| record.epoch >= group.config_epoch);
    if claim.record.as_ref().is_some_and(|record| !progress::is_followed(group, record, cx)) {
        // The reason for this claim was about an earlier primary.
        claim.run = Run::new(None, cx.now);
        return progress::abort(group, FailoverResult::Superseded, cx);
    }
    claim.run = Run::new(claim.request.take(), cx.now);
    if claim.replaces {
        turn.forget_order();
        progress::elected(group, cx);
    }
}

fn next_step(claim: &mut Claim, nodes: &[Node], group: &Group, cx: &Context<'_>) -> Step {
    let record = claim.record.as_ref();
    let primary = strict::name_of(group, &group.primary, cx.shared).unwrap_or_default();
    let is_about_record =
        record.is_none_or(|record| record.primary == primary && record.epoch == group.config_epoch);
    // Two processes can't listen at one address. But a host name may have moved to another machine.
    let is_fixed = is_about_record && group.primary.address.is_literal();
    let has_ended = record.filter(|_| is_fixed).is_some_and(|record| {
        node::find(nodes, &record.primary)
            .is_some_and(|node| node.status.is_some() && !node.is_recorded(record))
    });
    let attempt = group.failover.as_ref().map_or(cx.shared.current_epoch + 1, |failover| failover.epoch);
    let view = View {
        record,
        nodes,
        primary: (&primary, group.config_epoch),
        next_epoch: attempt.max(record.map_or(0, |record| record.epoch + 1)),
        wanted: wishes::agreed(group, cx),
        daemons: wishes::daemons_to_record(group, cx),
        is_down: is_about_record && start::is_down(group, cx),
        has_ended,
        is_paused: group.pause.holds(cx.now),
        max_lag: strict::max_lag(group),
        skips_wait: group.options.durability.skips_wait,
        parallel_syncs: usize::try_from(group.options.parallel_syncs).unwrap_or(usize::MAX),
    };
    claim.run.next(&view, cx.now)
}

fn show(claim: &mut Claim, note: &Note, group: &mut Group, cx: &mut Context<'_>) {
    record::announce(group, note, cx);
    match note {
        Note::Replaces if group.failover.is_none() => {
            claim.replaces = true;
            progress::begin(group, false, cx);
            progress::elected(group, cx);
        }
        Note::Chosen(_) => attempt::end_phase(group, Phase::Select, cx),
        Note::Refused(_) => progress::abort(group, FailoverResult::NoGoodReplica, cx),
        Note::Undone => progress::abort(group, FailoverResult::ReplicaTimeout, cx),
        Note::Replaces | Note::Parked(_) | Note::Waits(_) => {}
    }
}
