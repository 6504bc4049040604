//! Coordination by Sentinel's protocol: the daemons exchange opinions, elect one of them, and it fails the
//! group over. [`Votes::evaluate`] has the order of the steps.

mod attempt;
mod choice;
mod confirm;
mod election;
mod epochs;
mod explain;
mod failover;
pub(crate) mod hello;
mod introductions;
mod misnamed;
mod newer_config;
mod outvoted;
mod promotion;
mod remaining;
mod share;
mod strays;
mod strict;
mod switchover;
mod turns;
mod unsaved;

use self::strict::Claims;
use self::switchover::steps;
use super::coordination::{Coordination, Plan};
use super::monitor::opinions::{self, Question};
use super::monitor::{former, lineage, pause};
use super::state::context::{Context, Saved, Shared};
use super::state::failover::FailoverState;
use super::state::group::Group;
use super::state::instance::InstanceRef;
use super::state::links::{LinkId, Request};
use super::state::{Groups, State};
use super::switchover::{HandOver, Order};
use crate::engine::monitor::{assessing, situation};
use crate::protocol::resp::Reply;
use crate::protocol::role::Role;
use crate::types::action::{Actions, FailoverResult};
use crate::types::ids::{ClientId, ConnId, GroupId};
use crate::types::strict::Ask;
use crate::types::time::Time;

#[cfg(test)]
pub(crate) use self::turns::RANK_STEP_MS;

/// The coordination by votes. Except for its claims on strict groups, everything is in the state of the groups.
#[derive(Debug, Default)]
pub(crate) struct Votes {
    claims: Claims,
}

impl Coordination for Votes {
    fn prepare(&mut self, state: &mut State, now: Time, out: &mut Actions) {
        self.claims.forget_removed(state, out);
        introductions::expire(&mut state.split(now, out).0);
    }

    fn evaluate(&mut self, group: &mut Group, cx: &mut Context<'_>) {
        newer_config::verify(group, cx);
        unsaved::announce_if_overdue(group, cx);
        pause::share(group, cx);
        let situation = group.primary.is_down().then(|| situation::of(group, cx));
        assessing::update(group, situation, cx);
        if cx.shared.tilt.active() {
            self.claims.end(group, FailoverResult::Superseded, cx);
            return opinions::ask_peers(group, None, cx);
        }
        if !group.is_strict() {
            misnamed::follow_reported_primary(group, cx);
            outvoted::check(group, cx);
        }
        election::count_opinions(group, cx);
        if !self.claims.evaluate(group, cx) {
            attempt::end_if_paused(group, cx);
            election::start_if_due(group, cx);
            // Each round enters a later state, so there are few rounds.
            while take_step(group, cx) {}
            remaining::advance(group, cx);
            promotion::reconfigure(group, cx);
        }
        opinions::ask_peers(group, None, cx);
        former::resume_discovery(group, cx);
    }

    fn leads(&self, group: &Group) -> bool {
        group.failover.is_some()
    }

    fn hand_over<'a>(&'a mut self, group: &'a mut Group) -> Option<&'a mut HandOver> {
        match &mut group.failover.as_mut()?.switchover {
            Some(switchover) => Some(&mut switchover.hand_over),
            None => self.claims.hand_over(group.id),
        }
    }

    fn candidate(&self, group: &Group, shared: &Shared) -> Option<InstanceRef> {
        let promoted = group.promoted().map(|name| InstanceRef::Replica(name.to_owned()));
        self.claims.candidate(group, shared).or(promoted)
    }

    fn on_role(&mut self, group: &mut Group, which: &InstanceRef, role: Role, cx: &mut Context<'_>) {
        // The role may confirm a newer configuration.
        newer_config::decide(group, cx);
        if cx.shared.tilt.active() || attempt::is_adopting(group, cx) || newer_config::is_pending(group, cx) {
            return;
        }
        // In a strict group only a claim changes nodes.
        let (InstanceRef::Replica(name), false) = (which, group.is_strict()) else { return };
        match role {
            Role::Primary if group.promoted() == Some(name) => attempt::commit(group, cx),
            Role::Primary => strays::on_replica_reports_primary(group, name, cx),
            Role::Replica => strays::on_replica_reports_replica(group, name, cx),
        }
    }

    fn on_hello(
        &mut self,
        state: &mut State,
        from: Option<LinkId>,
        text: &str,
        now: Time,
        out: &mut Actions,
    ) {
        if from.is_none_or(|link| lineage::note_foreign_hello(state, link, text, now)) {
            hello::hello(state, from, text, now, out);
        }
    }

    fn on_reply(
        &mut self,
        group: &mut Group,
        which: &InstanceRef,
        request: Request,
        reply: &Reply,
        cx: &mut Context<'_>,
    ) {
        let is_confirmed = match request {
            // The epoch is evaluated when the reply with the address has arrived, too.
            Request::ConfigEpoch => return newer_config::on_epoch(group, which, reply),
            Request::ConfigAddress => {
                newer_config::on_address(group, which, reply, cx);
                false
            }
            Request::Confirmation(asked_at) => confirm::on_confirmation(group, which, asked_at, reply, cx),
            Request::LastVote(asked_at) => confirm::on_last_vote(group, which, asked_at, reply, cx),
            Request::Share(ticket, serial) => {
                self.claims.on_reply(group, which, (ticket, serial), reply, cx);
                false
            }
            Request::Clients | Request::CommandStats => false,
            Request::Switchover { epoch, ask } => {
                switchover::on_reply(group, ask, epoch, reply, cx);
                false
            }
        };
        if is_confirmed {
            // Replaced primaries that still act as primaries can be demoted after this confirmation.
            for name in group.replicas.names().cloned().collect::<Vec<_>>() {
                if strays::is_displaced_primary(group, &name) {
                    self.on_role(group, &InstanceRef::Replica(name), Role::Primary, cx);
                }
            }
        }
        cx.shared.marked.insert(group.id);
    }

    fn on_own_reply(&mut self, state: &mut State, conn: ConnId, reply: &Reply, now: Time, out: &mut Actions) {
        if self.claims.on_connection(state, (conn, Some(reply)), now, out) {
            return;
        }
        for text in introductions::answered(state, conn, reply, now, out) {
            hello::hello(state, None, &text, now, out);
        }
    }

    fn on_own_disconnect(&mut self, state: &mut State, conn: ConnId, now: Time, out: &mut Actions) {
        if !self.claims.on_connection(state, (conn, None), now, out) {
            introductions::lost(state, conn);
        }
    }

    fn on_saved(&mut self, group: &mut Group, what: Saved, cx: &mut Context<'_>) {
        match what {
            Saved::OwnVote(epoch) => election::own_vote_saved(group, epoch, cx),
            Saved::Commit(epoch) => attempt::committed(group, epoch, cx),
            Saved::Adoption => hello::adopted(group, cx),
            Saved::Share(ticket, serial) => {
                self.claims.answered(group.id, &cx.shared.my_id, (ticket, serial), true);
                cx.shared.marked.insert(group.id);
            }
        }
    }

    fn on_claim(&self, group: &mut Group, ask: &Ask, cx: &mut Context<'_>) -> bool {
        share::receive(group, ask, cx)
    }

    fn on_question(
        &mut self,
        question: &Question<'_>,
        client: ClientId,
        groups: &mut Groups,
        cx: &mut Context<'_>,
    ) {
        election::asked(question, client, groups, cx);
    }

    fn check_quorum(&self, group: &Group, _: Time) -> Reply {
        let usable = group.usable();
        let quorum = (!group.quorum_usable())
            .then_some("Not enough available Sentinels to reach the specified quorum for this master");
        let majority = (usable < group.majority())
            .then_some("Not enough available Sentinels to reach the majority and authorize a failover");
        opinions::quorum_reply(usable, &[quorum, majority].into_iter().flatten().collect::<Vec<_>>())
    }

    fn explain(&self, group: &Group, cx: &Context<'_>) -> Plan {
        explain::explain(group, cx)
    }

    fn start_failover(
        &mut self,
        state: &mut State,
        id: GroupId,
        order: Order,
        now: Time,
        out: &mut Actions,
    ) -> Result<(), &'static str> {
        let (mut cx, groups) = state.split(now, out);
        match groups.get_mut(&id) {
            Some(group) if group.is_strict() => self.claims.order(group, order, &mut cx),
            Some(group) => switchover::manual_failover(group, order, &mut cx),
            None => Ok(()),
        }
    }

    fn force_request(&mut self, group: &mut Group, cx: &mut Context<'_>) -> bool {
        if group.is_strict() {
            self.claims.force_order(group, cx)
        } else {
            switchover::force_request(group, cx)
        }
    }

    fn end_failover(&mut self, group: &mut Group, cx: &mut Context<'_>) {
        failover::keep_promotion(group, cx);
        attempt::supersede(group, cx);
        self.claims.end(group, FailoverResult::Superseded, cx);
    }
}

/// Takes the next step of a failover that this daemon leads, if its condition holds. Returns whether another
/// step may follow at once.
fn take_step(group: &mut Group, cx: &mut Context<'_>) -> bool {
    // This daemon is about to follow a newer configuration, so it must not act on the present one.
    if attempt::is_adopting(group, cx) || newer_config::is_pending(group, cx) {
        return false;
    }
    if let Some(goes_on) = promotion::step(group, cx) {
        return goes_on;
    }
    match group.failover.as_ref().map(|failover| failover.state) {
        None => false,
        Some(FailoverState::WaitStart) => election::wait_start(group, cx),
        Some(FailoverState::SelectReplica) => failover::select_replica(group, cx),
        Some(FailoverState::SendNoOne) if attempt::is_planned(group) => steps::switchover_step(group, cx),
        Some(FailoverState::SendNoOne) => failover::send_no_one(group, cx),
        Some(FailoverState::WaitPromotion) => failover::wait_promotion(group, cx),
        Some(FailoverState::ReconfReplicas) => failover::reconf_replicas(group, cx),
        Some(FailoverState::UpdateConfig) => {
            failover::finish(group, cx);
            false
        }
    }
}
