//! Coordination by Kubernetes Leases. Passes what the watches show to each group's failover state machine,
//! and carries out its outputs: calls of the API server and commands to data nodes. Monitoring is the same as
//! with Sentinel's votes.
//!
//! Terms:
//! - fleet: the vedette daemons that monitor the same groups. Each of them is a member.
//! - opinion: a member's report that a group's primary is down.
//! - claim: a member's exclusive right to change the data nodes of a group for a few seconds. The group's
//!   Lease names the claim that holds it.
//! - fence: to close the connections of all other claims to a data node, so that none of their commands can
//!   arrive late.
//! - commit: the write that records a new primary in the group's Lease.
//! - promise: the epoch for a new group Lease. A member writes it into its own Lease before the commit, so
//!   that it survives if the group's Lease is lost.

mod actions;
mod assessing;
mod belonging;
mod calls;
mod clients;
mod closing;
mod commands;
mod discovery;
mod drain;
mod explain;
pub mod failover;
mod fleet;
mod further_services;
mod heartbeat;
mod history;
mod labels;
mod members;
mod objects;
mod observe;
mod opinions;
mod outside;
mod pause;
mod periods;
mod refused_writes;
mod repairs;
mod report;
mod rescue;
mod roles;
mod sentinels;
mod service;
mod service_repair;
pub(crate) mod state;
mod strict;
#[cfg(test)]
mod tests;
mod turn;
mod writers;

use std::collections::BTreeMap;

use self::calls::Recipient;
use self::failover::{Input, Listed};
use self::state::{GroupPod, LeaseContext, LeaseGroup, Leases, with_group};
use super::coordination::{Coordination, Plan};
use super::monitor::former;
use super::monitor::opinions::{Question, answer, ask_peers, asked, void_stale};
use super::state::addresses::{Address, parse_address};
use super::state::context::{Context, Shared};
use super::state::group::Group;
use super::state::instance::{DataNode, Instance, InstanceRef};
use super::state::links::{LinkId, Request};
use super::state::{Groups, State, registry};
use super::switchover::{HandOver, Order};
use crate::protocol::resp::Reply;
use crate::protocol::role::Role;
use crate::types::action::{Action, Actions, Level};
use crate::types::history::FailoverRecord;
use crate::types::ids::{ClientId, ConnId, GroupId, PodUid};
use crate::types::objects::{Answered, Kind, Seen, Service};
use crate::types::outside::{OutsideAddresses, SWITCH};
use crate::types::time::Time;

impl Coordination for Leases {
    fn is_idle(&self, state: &State) -> bool {
        self.is_up_to_date() && !state.groups_changed
    }

    fn prepare(&mut self, state: &mut State, now: Time, out: &mut Actions) {
        discovery::discover(self, state, now, out);
    }

    fn evaluate(&mut self, group: &mut Group, cx: &mut Context<'_>) {
        pause::follow_service(self, group, cx);
        let run_id = self.groups.get(&group.id).and_then(|leased| leased.primary_run_id.clone());
        let is_in_tilt = cx.shared.tilt.active();
        if !is_in_tilt {
            void_stale(group, cx);
        }
        // The question names the process of the primary, and its epoch.
        ask_peers(group, run_id.map(|run_id| (group.config_epoch, run_id)), cx);
        if !is_in_tilt {
            former::resume_discovery(group, cx);
        }
        // The group's claim has a separate timer for its deadlines.
        let mut base = Context { shared: &mut *cx.shared, now: cx.now, out: &mut *cx.out, wake: None };
        self.on_group(group, &mut base, reconcile);
    }

    fn finish(&mut self, state: &mut State, now: Time, out: &mut Actions) {
        fleet::keep_membership(self, state, now, out);
    }

    fn leads(&self, group: &Group) -> bool {
        self.groups.get(&group.id).is_some_and(|leased| leased.machine.acts_until().is_some())
    }

    fn hand_over<'a>(&'a mut self, group: &'a mut Group) -> Option<&'a mut HandOver> {
        self.groups.get_mut(&group.id)?.machine.planned()
    }

    fn candidate(&self, group: &Group, _: &Shared) -> Option<InstanceRef> {
        let leased = self.groups.get(&group.id)?;
        let pod = leased.machine.planned_pod()?;
        leased.pods.iter().filter(|(_, place)| place.pod == pod).find_map(|(uid, _)| leased.which(uid, group))
    }

    fn continue_hand_over(&mut self, group: &mut Group, cx: &mut Context<'_>) {
        self.on_group(group, cx, |leased, cx| actions::process_input(leased, Input::Tick, cx));
    }

    fn on_hello(
        &mut self,
        state: &mut State,
        from: Option<LinkId>,
        text: &str,
        now: Time,
        out: &mut Actions,
    ) {
        if let Some(link) = from {
            observe::record_sentinel_hello(self, state, link, text, now, out);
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
        if request == Request::Clients {
            self.on_group(group, cx, |leased, cx| {
                closing::on_clients(leased, which, reply, cx);
                writers::on_clients(leased, which, reply, cx);
            });
        } else if request == Request::CommandStats {
            self.on_group(group, cx, |leased, cx| writers::on_command_stats(leased, which, reply, cx));
        }
    }

    fn on_own_reply(&mut self, state: &mut State, conn: ConnId, reply: &Reply, now: Time, out: &mut Actions) {
        let Some(&(id, fence)) = self.conns.get(&conn) else { return };
        with_group(self, state, id, now, out, |leased, cx| {
            actions::connection_replied(leased, fence, reply, cx);
        });
        state.shared.marked.insert(id);
    }

    fn on_own_disconnect(&mut self, state: &mut State, conn: ConnId, now: Time, out: &mut Actions) {
        let Some(&(id, fence)) = self.conns.get(&conn) else { return };
        with_group(self, state, id, now, out, |leased, cx| {
            actions::close_connection(leased, fence, false, cx);
        });
        state.shared.marked.insert(id);
    }

    fn on_seen(&mut self, state: &mut State, seen: Seen, now: Time, out: &mut Actions) {
        fleet::seen(self, state, seen, now, out);
    }

    fn on_answer(&mut self, state: &mut State, answered: Answered, now: Time, out: &mut Actions) {
        match self.calls.answered(answered.call) {
            None | Some(Recipient::None) => {}
            Some(Recipient::Client(client)) => {
                out.push(Action::Reply { client, reply: commands::reply(answered.answer) });
            }
            Some(Recipient::Member) => {
                self.membership.answered(answered.answer, now);
                fleet::confirm_promises(self, state, now, out);
            }
            Some(Recipient::Claim(id, call, kind)) => {
                with_group(self, state, id, now, out, |leased, cx| {
                    actions::answered(leased, call, kind, answered.answer, cx);
                });
                state.shared.marked.insert(id);
            }
        }
        // Evaluates as many groups of the queue as there is room for. Each stays there until its claim has
        // begun.
        let waiting = self.queue.iter().enumerate();
        let next = waiting.take_while(|(ahead, (needed, ..))| *ahead < self.calls.places(*needed));
        state.shared.marked.extend(next.map(|(_, (.., id))| *id));
    }

    fn on_question(
        &mut self,
        question: &Question<'_>,
        client: ClientId,
        groups: &mut Groups,
        cx: &mut Context<'_>,
    ) {
        let down = asked(question, groups, cx).is_some_and(|(group, down)| {
            let known = self.groups.get(&group.id).and_then(|leased| leased.primary_run_id.as_deref());
            let is_same_primary = known == question.run_id && question.epoch == group.config_epoch;
            // A member that has not seen the pause yet must not reach the quorum.
            down && !group.is_failover_paused(cx.now) && (is_same_primary || question.run_id.is_none())
        });
        cx.reply(client, answer(down, None));
    }

    fn check_quorum(&self, group: &Group, now: Time) -> Reply {
        commands::check_quorum(self, group, now)
    }

    fn explain(&self, group: &Group, cx: &Context<'_>) -> Plan {
        explain::explain(self, group, cx)
    }

    fn history(&self, group: GroupId) -> Vec<FailoverRecord> {
        history::records(self, group)
    }

    fn history_problem(&self, group: GroupId) -> Option<String> {
        history::problem(self, group)
    }

    fn start_failover(
        &mut self,
        state: &mut State,
        id: GroupId,
        order: Order,
        now: Time,
        out: &mut Actions,
    ) -> Result<(), &'static str> {
        commands::start_failover(self, state, id, order, now, out)
    }

    fn force_request(&mut self, group: &mut Group, cx: &mut Context<'_>) -> bool {
        commands::force_request(self, group, cx)
    }

    fn is_on_kubernetes(&self) -> bool {
        true
    }

    fn service(&self, group: &Group) -> Option<&Service> {
        service::leading_service(self.groups.get(&group.id)?, &self.objects)
    }

    fn save_to_service(
        &mut self,
        service: String,
        settings: Vec<(&'static str, String)>,
        client: ClientId,
        out: &mut Actions,
    ) {
        commands::annotate(self, client, service, settings, out);
    }

    fn terminate(&mut self, state: &mut State, now: Time, out: &mut Actions) {
        fleet::terminate(self, state, now, out);
    }

    fn outside(&self) -> OutsideAddresses {
        fleet::outside_addresses(self)
    }
}

/// Reconciles the group: does everything that is due.
fn reconcile(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    let now = cx.base.now;
    belonging::forget_force_deleted(leased, cx);
    observe::follow_sentinels(leased, cx);
    apply_committed_primary(leased, cx);
    update_replicas(leased, cx);
    opinions::update_evidence(leased, cx);
    actions::close_connections(leased, cx);
    let (due, rest) = std::mem::take(&mut leased.delayed).into_iter().partition(|(at, _)| *at <= now);
    leased.delayed = rest;
    let due: Vec<(Time, Input)> = due;
    for (_, input) in due {
        actions::process_input(leased, input, cx);
    }
    drain::note_pods(leased, cx);
    send_listed(leased, cx);
    strict::update(leased, cx);
    assessing::update(leased, cx);
    opinions::gather(leased, cx);
    if !cx.group.duties.observe {
        roles::request_repair(leased, cx);
        drain::request_switchover(leased, cx);
    }
    service_repair::revert_due_edits(leased, cx);
    further_services::lead(leased, cx);
    if leased.machine.next_deadline().is_some_and(|at| at <= now) {
        actions::process_input(leased, Input::Tick, cx);
    }
    strict::announce(leased, cx);
    report::report(leased, cx);
    // The steps above may have led to a commit.
    apply_committed_primary(leased, cx);
    update_replicas(leased, cx);
    closing::reconcile(leased, cx);
    writers::reconcile(leased, cx);
    announce_outside(leased, cx);
}

/// Publishes a switch to clients outside of the cluster if the primary's address for them changed, by a
/// failover or by an edited annotation. Nothing is published while that address is unknown.
fn announce_outside(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    let primary = &cx.group.current().address;
    let place = leased.pods.values().find(|place| place.address.same(primary));
    let Some(address) = place.and_then(|place| cx.outside.of(&place.pod)) else { return };
    if leased.outside.as_ref() == Some(address) {
        return;
    }
    let before = leased.outside.replace(address.clone());
    let (host, port) = before.map_or_else(|| ("?".to_owned(), 0), |before| (before.host, before.port));
    let payload = format!("{} {host} {port} {} {}", cx.group.name, address.host, address.port);
    cx.base.out.push(Action::PublishOutside { channel: SWITCH, payload });
}

/// Makes the committed primary the group's primary, at the present address of its Pod. The first one isn't
/// announced as a switch.
fn apply_committed_primary(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    let Some(primary) = leased.machine.committed() else { return };
    let (epoch, run_id) = (primary.epoch, primary.instance.run_id.as_str());
    let place = leased.pods.get(&primary.instance.uid);
    let group = &mut *cx.group;
    let news = group.config_epoch != epoch || leased.primary_run_id.as_deref() != Some(run_id);
    let absent = place.is_none() && cx.objects.is_listed(Kind::Pod);
    let address = match place {
        Some(place) => place.address.clone(),
        None if !news => group.primary.address.clone(),
        None => match parse_address(&primary.instance.address) {
            Some(address) => address,
            None => return,
        },
    };
    if !news && group.primary_is_absent == absent && group.primary.address.same(&address) {
        return;
    }
    leased.primary_run_id = Some(run_id.to_owned());
    // If the same Pod is committed again, what was held against it belongs to the earlier epoch.
    let was_in_doubt =
        group.primary.is_down() || !group.primary.run_id.is_empty() && group.primary.run_id != run_id;
    let was_absent = std::mem::replace(&mut group.primary_is_absent, absent);
    let gone = absent && !was_absent;
    if news && leased.machine.successor.as_ref().is_some_and(|(at, id)| (*at, id.as_str()) == (epoch, run_id))
    {
        group.forwarders.handed_over = Some((group.config_epoch, epoch));
    }
    group.config_epoch = epoch;
    let base = &mut *cx.base;
    if epoch > base.shared.current_epoch {
        base.shared.current_epoch = epoch;
        base.own_event(Level::Warning, "+new-epoch", epoch.to_string());
    }
    cx.membership.committed(epoch);
    if group.primary.address.port == 0 {
        set_first_primary(group, address, base);
    } else if !group.primary.address.same(&address) {
        let old = group.primary.address.clone();
        registry::announce_switch(group, &address, base);
        registry::switch(group, address.clone(), base);
        registry::queue_reconfig_script(group, "observer", &old, &address, base);
    } else if news {
        if was_in_doubt {
            registry::end_outage(group, base);
        } else {
            group.void_opinions();
        }
        base.save();
    }
    if gone {
        base.drop_link(group.primary.link);
    }
    base.shared.marked.insert(group.id);
}

/// Makes the group's replicas equal to its other Pods.
fn update_replicas(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    let group = &mut *cx.group;
    if group.discovery_paused_until.is_some_and(|until| cx.base.now < until) {
        return;
    }
    let wanted = |replica: &Instance| {
        let at = &replica.address;
        !at.same(&group.primary.address) && leased.pods.values().any(|place| place.address.same(at))
    };
    let superfluous: Vec<String> = group
        .replicas
        .values()
        .filter(|replica| !wanted(replica))
        .map(|replica| replica.name.clone())
        .collect();
    for key in superfluous {
        let which = InstanceRef::Replica(key.clone());
        let text = format!(
            "{} isn't a Pod of the group any more: removed from its replicas",
            cx.base.describe(group, &which)
        );
        cx.base.log(Level::Notice, Some(group), text);
        registry::forget_replica(group, &key, cx.base);
    }
    for place in leased.pods.values() {
        if let Some(key) = registry::add_replica(group, &place.address, cx.base) {
            cx.base.event(Level::Notice, "+slave", group, &InstanceRef::Replica(key), "");
            cx.base.shared.marked.insert(group.id);
        }
    }
}

/// Sends the list of Pods to the state machine if it changed.
fn send_listed(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    let listed = |uid: &PodUid, place: &GroupPod| {
        let instance = leased.which(uid, cx.group).and_then(|which| cx.group.get(&which));
        let down = instance.is_some_and(|instance| instance.is_down());
        let leaving =
            leased.force_deleted.as_ref() == Some(uid) || objects::is_leaving(&place.pod, cx.objects);
        Listed { pod: place.pod.clone(), address: place.shown.clone(), down, leaving }
    };
    let mut listed: BTreeMap<PodUid, Listed> =
        leased.pods.iter().map(|(uid, place)| (uid.clone(), listed(uid, place))).collect();
    if !listed.is_empty() {
        let nowhere =
            |pod: &String| Listed { pod: pod.clone(), address: String::new(), down: true, leaving: false };
        listed.extend(leased.pending_pods.iter().map(|(uid, pod)| (uid.clone(), nowhere(pod))));
    }
    if listed != leased.listed {
        leased.listed = listed.clone();
        actions::process_input(leased, Input::Nodes(listed), cx);
    }
}

/// Sets the group's first primary. Clients were given no other one before, so no switch is announced.
fn set_first_primary(group: &mut Group, at: Address, cx: &mut Context<'_>) {
    registry::forget_replica(group, &at.shown_with_port(false), cx);
    group.primary.address = at;
    if let Some(link) = cx.shared.links.get_mut(group.primary.link) {
        link.restart_clock(cx.now);
        link.retry_at_once();
    }
    if let Some(data) = group.primary.data_mut() {
        *data = DataNode::new(Role::Primary, cx.now);
    }
    registry::announce_monitor(group, cx);
    cx.save();
    cx.shared.marked.insert(group.id);
}
