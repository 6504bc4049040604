//! Strict mode under a claim of the group's Lease. [`crate::engine::strict`] decides the work. The record is an
//! annotation, so one write commits it together with the primary.

use std::collections::BTreeMap;

use super::held_lease::{After, HeldLease, Stage};
use super::lease::GroupLease;
use super::lineage;
use super::messages::{Listed, NodeStatus, Output, may_hold_data};
use super::progress::{Fence, Outcome, Step as Progress};
use super::state::FailoverMachine;
use crate::engine::policy::Rule;
use crate::engine::strict::choose::{Insistence, Target};
use crate::engine::strict::node::Node;
use crate::engine::strict::run::{Request, Run};
use crate::engine::strict::step::{Step, Stop, View};
use crate::types::ids::PodUid;
use crate::types::lease::Purpose;
use crate::types::strict::Record;
use crate::types::time::Time;

/// Whether the work of the claim follows the rules of strict mode.
pub(super) fn applies(hold: &HeldLease) -> bool {
    hold.run.is_some() || hold.lease.strict_record().is_some()
}

/// Whether a repair goes on with the first record.
pub(super) fn is_to_begin(machine: &FailoverMachine, hold: &HeldLease) -> bool {
    hold.kind == Purpose::Repair && machine.strict.wanted.is_some_and(|wanted| wanted > 0)
}

/// The Pods by their names. A primary that was deleted by force keeps its name while it is listed.
fn by_name<'m>(
    machine: &'m FailoverMachine,
    lease: &GroupLease,
) -> BTreeMap<&'m str, (&'m PodUid, &'m Listed)> {
    let mut all: Vec<(&PodUid, &Listed)> = machine.nodes.iter().collect();
    all.sort_by_key(|(uid, _)| lease.primary.as_ref().is_some_and(|primary| primary.instance.uid == **uid));
    all.into_iter().map(|(uid, node)| (node.pod.as_str(), (uid, node))).collect()
}

fn nodes(machine: &FailoverMachine, hold: &HeldLease, record: Option<&Record>) -> Vec<Node> {
    let one = |(name, (uid, listed)): (&str, (&PodUid, &Listed))| {
        let is_unknown = |status: &NodeStatus| {
            may_hold_data(status) && !lineage::belongs_to_group(&hold.lease, (uid, name), status)
        };
        let is_member = record.is_some_and(|record| record.nodes.contains_key(name));
        let node = Node {
            name: name.to_owned(),
            address: listed.address.clone(),
            is_down: listed.down,
            is_leaving: listed.leaving,
            is_unready: machine.unready.contains(uid),
            is_foreign: !is_member && hold.fences.status(uid).is_some_and(is_unknown),
            ..Node::default()
        };
        // After the commit, monitoring may still report the nodes of the former epoch.
        let is_over = hold.run.as_ref().is_some_and(|run| run.has_committed());
        let node = node.with_answer(&hold.fences, uid);
        if is_over { node } else { node.with_promotions(&machine.strict.by_hand) }
    };
    by_name(machine, &hold.lease).into_iter().map(one).collect()
}

fn request(machine: &FailoverMachine, hold: &HeldLease) -> Option<Request> {
    let target = hold.target.as_ref().map(|target| Target {
        name: machine.nodes.get(&target.uid).map(|node| node.pod.clone()).unwrap_or_default(),
        insistence: if target.accepts_loss { Insistence::AcceptsLoss } else { Insistence::Requires },
    });
    let is_committed = hold.failover().is_some_and(|failover| failover.step == Progress::Committed);
    let may_force = super::switchover::may_force(machine, hold);
    (hold.forced && !is_committed).then_some(Request { target, hand_over: hold.planned, may_force })
}

/// Takes the next step. Returns the outcome when the work is over.
pub(super) fn step(machine: &mut FailoverMachine, now: Time, out: &mut Vec<Output>) -> Option<Outcome> {
    let hold = machine.hold.as_ref()?;
    let mut run = hold.run.clone().unwrap_or_else(|| Box::new(Run::new(request(machine, hold), now)));
    let (record, Some(primary)) = (hold.lease.strict_record(), &hold.lease.primary) else {
        return Some(Outcome::Undone);
    };
    let nodes = nodes(machine, hold, record.as_ref());
    let gathered = machine.gathered.as_ref().map(|(it, _)| it).filter(|gathered| gathered.is_about(primary));
    // A Pod of the same name proves nothing: the old one may have been deleted by force.
    let has_restarted =
        hold.fences.status(&primary.instance.uid).is_some_and(|it| it.run_id != primary.instance.run_id);
    let planned_epoch = hold.failover().map(|failover| failover.epoch).filter(|epoch| *epoch > primary.epoch);
    let view = View {
        record: record.as_ref(),
        nodes: &nodes,
        primary: (&primary.instance.pod, primary.epoch),
        next_epoch: planned_epoch
            .unwrap_or_else(|| machine.next_epoch(Purpose::Failover).max(primary.epoch + 1)),
        // The first record is only made for the committed process.
        wanted: machine
            .strict
            .wanted
            .filter(|_| record.is_some() || hold.fences.is_primary(&primary.instance) != Some(false)),
        daemons: Some(machine.strict.daemons),
        is_down: gathered.is_some(),
        has_ended: has_restarted || gathered.is_some_and(|gathered| gathered.fence == Fence::Dead),
        is_paused: machine.monitored.as_ref().is_some_and(|monitored| monitored.is_paused),
        max_lag: machine.strict.max_lag,
        skips_wait: machine.strict.skips_wait,
        parallel_syncs: machine.config.parallel_syncs,
    };
    let step = run.next(&view, now);
    let pods: BTreeMap<String, PodUid> = by_name(machine, &hold.lease)
        .into_iter()
        .map(|(name, (uid, _))| (name.to_owned(), uid.clone()))
        .collect();
    let is_committed = hold.failover().is_some_and(|failover| failover.step == Progress::Committed);
    let lease = match &step {
        Step::Confirm => Some(hold.lease.clone()),
        Step::Commit(Some(next)) if next.epoch > primary.epoch => {
            pods.get(&next.primary).and_then(|uid| promotion(machine, hold, (uid, next), &run, now))
        }
        Step::Commit(next) => Some(hold.lease.clone().with_strict_record(next.as_ref())),
        Step::Wait | Step::Send(_) | Step::End => None,
    };
    let is_promotion = lease.as_ref().is_some_and(|lease| lease.epoch() > primary.epoch);
    if is_promotion && run.has_handed_over() {
        let next = lease.as_ref().and_then(|lease| lease.primary.as_ref());
        machine.successor = next.map(|next| (next.epoch, next.instance.run_id.clone()));
    }
    machine.strict.notes.extend(run.take_notes());
    machine.change_hold(|hold| {
        (hold.next_check, hold.planned, hold.run) = (Some(run.deadline(now)), None, Some(run));
    });
    match (step, lease) {
        (_, Some(lease)) => {
            if is_promotion {
                machine.router.committing();
                machine.change_hold(|hold| hold.kind = Purpose::Failover);
            }
            machine.put(lease, After::Go(Stage::Follow), now, out);
        }
        (Step::Send(commands), None) => {
            for (uid, command) in commands.into_iter().filter_map(|(name, it)| Some((pods.get(&name)?, it))) {
                let status = machine.hold.as_ref().and_then(|hold| hold.fences.status(uid));
                if let Some(run_id) = status.map(|status| status.run_id.clone()) {
                    machine.send_command(uid, &run_id, command, now, out);
                }
            }
        }
        (Step::Wait, None) => {}
        (Step::End | Step::Confirm | Step::Commit(_), None) => {
            let foreign = nodes
                .iter()
                .filter(|node| node.is_foreign && node.status.as_ref().is_some_and(|it| !it.busy));
            out.extend(foreign.filter_map(|node| pods.get(&node.name)).cloned().map(Output::UnknownData));
            return Some(if is_committed { Outcome::Done } else { Outcome::Undone });
        }
    }
    None
}

/// The Lease that commits a new primary. A repair that has found the primary parked becomes a failover.
fn promotion(
    machine: &FailoverMachine,
    hold: &HeldLease,
    (uid, record): (&PodUid, &Record),
    run: &Run,
    now: Time,
) -> Option<GroupLease> {
    let status = hold.fences.status(uid)?;
    let chosen = super::messages::instance(uid, status, &machine.nodes)?;
    let mut held = hold.clone();
    let from = held.lease.primary.as_ref().map(|primary| primary.instance.clone());
    let failover = held.lease.failover.as_mut()?;
    if failover.kind == Purpose::Repair {
        "down".clone_into(&mut failover.why);
    }
    (failover.kind, failover.epoch, failover.from) = (Purpose::Failover, record.epoch, from);
    failover.candidate = Some(chosen.clone());
    failover.set_rules(Some(Rule::StrictMode.name().to_owned()));
    if run.is_void() {
        failover.void_promises();
    }
    failover.fence = run.stop().map_or(Fence::None, |stop| match stop {
        Stop::Ended => Fence::Dead,
        Stop::Parked => Fence::Acknowledged,
        Stop::Starved => Fence::Starved,
        Stop::Unconfirmed => Fence::None,
    });
    Some(held.committed(&machine.nodes, status, chosen, now).with_strict_record(Some(record)))
}
