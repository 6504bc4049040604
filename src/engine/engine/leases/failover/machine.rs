//! The state machine that fails one group over, as one member runs it: it takes in events, decides when to
//! claim the group, tracks each write of the Lease, and stops in time.
//!
//! A claim expires when other members have seen the Lease unchanged for the claim's whole time. Then any
//! member can claim the group and continue the recorded failover at the next epoch. [`super::steps`] does the
//! work under a claim, and [`super::route`] makes the Service select the committed primary.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::fences::Fences;
use super::fields::Rest;
use super::held_lease::{After, HeldLease, Stage};
use super::lease::GroupLease;
use super::messages::{Gathered, Input, Output, Shown, Target, Written};
use super::observed::ObservedLease;
use super::progress::{FORCED, Failover, Fence, SWITCHOVER, Step};
use super::request::FailoverRequest;
use super::rules::Rule;
use super::state::{Admission, FailoverMachine, View};
use super::{observer, route, steps};
use crate::engine::switchover::HandOver;
use crate::types::ids::{CallNo, ClaimId, Version};
use crate::types::lease::Purpose;
use crate::types::time::Time;

/// How long both nodes of a planned switchover may take to be ready, before anything is changed.
const READY_LIMIT: Duration = Duration::from_secs(2);

/// Processes one input and appends the outputs that follow from it. They must be carried out in this order.
pub fn handle(machine: &mut FailoverMachine, input: Input, now: Time, out: &mut Vec<Output>) {
    match input {
        Input::Nodes(nodes) => {
            machine.nodes = nodes;
            if !machine.primary_is_down() {
                machine.request.take_if(|request| request.is_override && !request.overwrites);
            }
        }
        Input::Gathered(gathered) => {
            let known = machine.gathered.take();
            machine.gathered = gathered.map(|gathered| match known {
                // New opinions about the same primary don't restart the wait.
                Some((old, at)) if old.about == gathered.about => (gathered, at),
                Some(_) | None => {
                    let at = now + gathered.start_after;
                    (gathered, at)
                }
            });
        }
        Input::Promised(epoch) => machine.promised = machine.promised.max(epoch),
        Input::PromiseRecorded(epoch) => machine.recorded_promise = machine.recorded_promise.max(epoch),
        Input::EpochSeen(epoch) => machine.highest_epoch = machine.highest_epoch.max(epoch),
        Input::SentinelSeen => {
            if let Some(hold) = &mut machine.hold {
                hold.sentinel_seen_at = Some(now);
            }
        }
        Input::SentinelsReport(primary, received) => {
            observer::follow_sentinels(machine, *primary, received, out);
        }
        Input::RolesDiffer(differ) => machine.roles_differ = differ,
        Input::Seen(shown) => {
            if let Some(hold) = &mut machine.hold {
                hold.seen_in_watch |=
                    shown.as_ref().is_some_and(|(_, lease)| lease.holder.as_ref() == Some(&hold.id));
            }
            update_view(machine, &shown, false, now, out);
        }
        Input::Read(call, answer) => on_read(machine, call, answer, now, out),
        Input::Put(call, written) => on_written(machine, call, written, now, out),
        Input::NodeAnswered(node, call, answer) => {
            if let Some(hold) = &mut machine.hold {
                hold.fences.answered(&node, call, answer, machine.config.fence_wait, now);
            }
        }
        Input::ServiceSeen(service) => {
            machine.highest_epoch = machine.highest_epoch.max(service.epoch);
            machine.router.seen(service);
        }
        Input::Service(call, answer) => {
            if let Some(service) = &answer {
                machine.highest_epoch = machine.highest_epoch.max(service.epoch);
            }
            if machine.reading_service == Some(call) {
                machine.reading_service = None;
                match answer {
                    Some(_) => create(machine, now, out),
                    None => machine.router.failed(now),
                }
            } else {
                route::service_read(machine, call, answer, now, out);
            }
        }
        Input::Patched(call, written) => machine.router.patched(call, &written, now),
        Input::FailoverRequested => request(machine, None, None, now),
        Input::Switchover(pause) => request(machine, Some(pause), None, now),
        Input::FailoverTo(target, pause) => request(machine, pause, Some(target), now),
        Input::Terminate => machine.terminating = true,
        Input::Tick => {}
    }
    advance(machine, now, out);
}

fn request(machine: &mut FailoverMachine, pause: Option<Duration>, target: Option<Target>, now: Time) {
    let (is_down, longest_choice) = (machine.primary_is_down(), machine.config.cold_start_wait);
    machine.request = Some(FailoverRequest::new(pause, target, is_down, longest_choice, now));
}

fn advance(machine: &mut FailoverMachine, now: Time, out: &mut Vec<Output>) {
    machine.queues = None;
    // The Service comes first, because clients are waiting.
    route::route(machine, now, out);
    if machine.hold.is_some() {
        advance_claim(machine, now, out);
    }
    if machine.hold.is_none() {
        if machine.terminating {
            if !std::mem::replace(&mut machine.ended, true) {
                out.push(Output::Ended);
            }
        } else if !machine.config.observe {
            acquire(machine, now, out);
            // Only in the model, where a repair can run without a claim.
            if machine.hold.as_ref().is_some_and(|hold| hold.claimed) {
                advance_claim(machine, now, out);
            }
        }
    }
}

fn advance_claim(machine: &mut FailoverMachine, now: Time, out: &mut Vec<Output>) {
    let Some(hold) = &machine.hold else { return };
    let over = now >= hold.acts_until();
    if over && machine.config.rules.applies(Rule::TwoThirds) {
        // Send nothing more. The next claimant finds out whether the last write landed.
        return machine.end_claim(out);
    }
    if hold.put.is_some() || !hold.claimed {
        return;
    }
    if machine.terminating {
        // Release the claim, so that another member can continue at once.
        let lease = hold.released();
        return machine.put(lease, After::Release, now, out);
    }
    if now >= hold.renews_at() && !over {
        let (lease, stage) = (hold.lease.clone(), hold.stage);
        return machine.put(lease, After::Go(stage), now, out);
    }
    steps::step(machine, now, out);
}

// === When to claim the group ===

/// Claims the group if there is a reason: enough opinions, a request, wrong roles, an unfinished failover, or a
/// missing Lease.
fn acquire(machine: &mut FailoverMachine, now: Time, out: &mut Vec<Output>) {
    match &machine.view {
        View::Unknown => {}
        View::Missing { since } => {
            let due = *since + machine.claim_time();
            prepare_creation(machine, due, now, out);
        }
        View::Present(observed) => {
            let lease = &observed.lease;
            if let Some(due) = machine.recreate_at() {
                return prepare_creation(machine, due, now, out);
            }
            let kind = match (&lease.holder, &lease.failover) {
                (Some(_), _) if !observed.expired(lease.seconds, now) => return,
                (None, Some(_))
                    if !machine.has_request(now) && machine.postponed_until().is_some_and(|at| now < at) =>
                {
                    return;
                }
                (_, Some(left)) if left.kind != Purpose::Repair => left.kind,
                _ if may_fail_over(machine, lease, now) => Purpose::Failover,
                (_, Some(_)) => Purpose::Repair,
                (_, None) if machine.roles_differ && lease.primary.is_some() => Purpose::Repair,
                (_, None) => return,
            };
            let (version, mut lease) = (observed.version.clone(), lease.clone());
            if kind == Purpose::Failover {
                // An unfinished repair leaves nothing that a failover must continue.
                lease.failover.take_if(|left| left.kind == Purpose::Repair);
            }
            if is_admitted(machine, kind, now) {
                claim(machine, kind, Some(version), lease, now, out);
            }
        }
    }
}

/// Whether a claim for this purpose may begin now. Otherwise it waits.
fn is_admitted(machine: &mut FailoverMachine, kind: Purpose, now: Time) -> bool {
    let needed = match kind {
        Purpose::Failover if machine.has_request(now) => Admission::Requested,
        Purpose::Failover => Admission::Urgent,
        Purpose::Repair | Purpose::Missing => Admission::Any,
    };
    machine.queues = (machine.admission < needed).then_some(needed);
    machine.queues.is_none()
}

/// Begins to create a missing Lease, or to recreate an outdated one. The first step is a read of the Service.
/// After `due` no earlier write of the Lease can land any more.
fn prepare_creation(machine: &mut FailoverMachine, due: Time, now: Time, out: &mut Vec<Output>) {
    let is_early = machine.config.rules.applies(Rule::Missing) && now < due;
    let can_read =
        machine.reading_service.is_none() && machine.router.may_ask(now) && !machine.nodes.is_empty();
    if !is_early && can_read && is_admitted(machine, Purpose::Missing, now) {
        let call = machine.next_call();
        machine.reading_service = Some(call);
        out.push(Output::ReadService(call));
    }
}

fn may_fail_over(machine: &FailoverMachine, lease: &GroupLease, now: Time) -> bool {
    let Some(primary) = &lease.primary else { return false };
    let is_ready =
        |(gathered, at): &(Gathered, Time)| gathered.is_about(primary) && now >= *at && !machine.is_futile();
    machine.has_request(now)
        || machine.gathered.as_ref().is_some_and(is_ready) && machine.retry_at().is_none_or(|at| now >= at)
}

/// Creates a missing Lease. It has a holder from the start: if two members create it, only one of them holds
/// the claim.
fn create(machine: &mut FailoverMachine, now: Time, out: &mut Vec<Output>) {
    if machine.hold.is_some() {
        return;
    }
    let outdated = machine.recreate_at().is_some_and(|due| now >= due);
    let (version, mut lease) = match &machine.view {
        View::Missing { .. } => {
            let new = GroupLease::new(machine.config.group.clone());
            (None, GroupLease { replicas: machine.former_replicas.clone(), ..new })
        }
        View::Present(observed) if outdated => {
            let lease = GroupLease { primary: None, failover: None, ..observed.lease.clone() };
            (Some(observed.version.clone()), lease)
        }
        View::Unknown | View::Present(_) => return,
    };
    if !machine.config.rules.applies(Rule::Missing) {
        lease.primary = machine.remembered.clone();
    }
    claim(machine, Purpose::Missing, version, lease, now, out);
}

fn claim(
    machine: &mut FailoverMachine,
    kind: Purpose,
    version: Option<Version>,
    old: GroupLease,
    now: Time,
    out: &mut Vec<Output>,
) {
    machine.attempts += 1;
    let id = format!("{}.{:x}.{}", machine.config.member, machine.config.life, machine.attempts);
    let id = ClaimId::from(id);
    let mut lease = old.clone();
    lease.holder = Some(id.clone());
    lease.transitions += 1;
    // An unfinished failover is continued first. An override takes it over if it has chosen no replica, and
    // otherwise waits for its end. So does a planned switchover, which would be continued without a pause.
    let left = lease.failover.as_ref();
    let has_chosen = left.is_some_and(|left| left.candidate.is_some());
    let waits = |it: &FailoverRequest| it.is_override && has_chosen || it.pause.is_some() && left.is_some();
    let request = machine.request.as_ref().filter(|request| !waits(request));
    let overwrites = machine.has_request(now) && request.is_some_and(|request| request.overwrites);
    let forced = overwrites || kind == Purpose::Failover && machine.has_request(now) && request.is_some();
    let request = request.filter(|request| forced && (left.is_none() || request.is_override));
    let planned =
        request.and_then(|request| request.pause).map(|pause| HandOver::new(pause, now + READY_LIMIT));
    let target = request.and_then(|request| request.target.clone());
    let mut failover = match lease.failover.take() {
        Some(left) => Failover { claim: id.clone(), ..left },
        None => new_failover(machine, &id, kind, forced, &lease),
    };
    if planned.is_some() {
        SWITCHOVER.clone_into(&mut failover.why);
    } else if target.is_some() {
        FORCED.clone_into(&mut failover.why);
    }
    let stage = match (failover.kind, failover.step) {
        (Purpose::Repair, _) | (_, Step::Committed) => Stage::Follow,
        (Purpose::Failover | Purpose::Missing, Step::Claimed | Step::Chosen) => {
            let next = failover.epoch.max(lease.epoch()).saturating_add(1);
            failover.epoch = next.max(machine.next_epoch(kind));
            Stage::Choose
        }
    };
    lease.failover = Some(failover);
    machine.request.take_if(|request| forced && !request.is_override);
    // This repair covers all wrong roles that were reported before. A later report can start the next one.
    machine.roles_differ = false;
    machine.hold = Some(HeldLease {
        id,
        kind,
        claimed: false,
        claimed_at: now,
        began: now,
        version,
        lease: old,
        put: None,
        stage,
        fences: Fences::default(),
        grounds: None,
        seen_in_watch: false,
        founding_replicas: None,
        forced,
        planned,
        target,
        overwrites,
        demoted_primary: None,
        promote_sent: None,
        not_promoted: BTreeSet::new(),
        sentinel_seen_at: None,
        run: None,
        next_check: None,
    });
    if kind == Purpose::Repair && !machine.config.rules.applies(Rule::Repair) {
        if let Some(hold) = &mut machine.hold {
            hold.claimed = true;
        }
        return;
    }
    machine.put(lease, After::Go(stage), now, out);
}

fn new_failover(
    machine: &FailoverMachine,
    id: &ClaimId,
    kind: Purpose,
    forced: bool,
    lease: &GroupLease,
) -> Failover {
    let opinions = machine.gathered.as_ref().map(|(gathered, _)| gathered.opinions.iter().cloned().collect());
    let (why, opinions) = match kind {
        Purpose::Failover if forced => (FORCED, Vec::new()),
        Purpose::Failover => ("down", opinions.unwrap_or_default()),
        Purpose::Repair => ("repair", Vec::new()),
        Purpose::Missing => ("missing", Vec::new()),
    };
    Failover {
        claim: id.clone(),
        kind,
        epoch: lease.epoch(),
        why: why.to_owned(),
        from: lease.primary.as_ref().map(|primary| primary.instance.clone()),
        candidate: None,
        tried: Vec::new(),
        step: Step::Claimed,
        opinions,
        fence: Fence::None,
        times: BTreeMap::new(),
        rest: Rest::new(),
    }
}

// === What is known about the Lease ===

/// `latest`: the Lease comes from a read that began after everything else was seen. It is the newest version.
fn update_view(machine: &mut FailoverMachine, shown: &Shown, latest: bool, now: Time, out: &mut Vec<Output>) {
    match (shown, &mut machine.view) {
        (None, View::Missing { .. }) => {}
        (None, view @ (View::Unknown | View::Present(_))) => {
            if let View::Present(observed) = view {
                machine.former_replicas = observed.lease.replicas.clone();
            }
            *view = View::Missing { since: now };
        }
        (Some((version, lease)), View::Present(observed)) if latest => {
            observed.read(version.clone(), lease.clone(), now);
        }
        (Some((version, lease)), View::Present(observed)) => {
            observed.see(version.clone(), lease.clone(), now);
        }
        (Some((version, lease)), view @ (View::Unknown | View::Missing { .. })) => {
            *view = View::Present(Box::new(ObservedLease::new(version.clone(), lease.clone(), now)));
        }
    }
    if shown.as_ref().is_some_and(|(_, lease)| lease.primary.is_some()) {
        // A primary in the Lease takes precedence over the Sentinels' reports.
        machine.sentinel_primary = None;
    }
    if let Some((_, lease)) = shown
        && let Some(primary) = &lease.primary
        && machine.remembered.as_ref().is_none_or(|known| known.epoch < primary.epoch)
    {
        machine.highest_epoch = machine.highest_epoch.max(primary.epoch);
        machine.remembered = Some(primary.clone());
        // The request was about the former primary.
        machine.request = None;
        out.push(Output::Switched(Box::new(primary.clone())));
    }
}

fn on_read(
    machine: &mut FailoverMachine,
    call: CallNo,
    answer: Option<Shown>,
    now: Time,
    out: &mut Vec<Output>,
) {
    // Whether this read checks a write that failed or had no answer.
    let latest = machine.hold.as_ref().and_then(|hold| hold.put.as_ref());
    let latest = latest.is_some_and(|pending| pending.reading && pending.call == call);
    if let Some(shown) = &answer {
        update_view(machine, shown, latest, now, out);
    }
    route::lease_read(machine, call, answer.as_ref(), now, out);
    let Some(hold) = &mut machine.hold else { return };
    let Some(pending) = hold.put.as_ref().filter(|pending| pending.reading && pending.call == call) else {
        return;
    };
    match answer {
        // Repeat the read until the claim's time is over.
        None => {
            let call = machine.next_call();
            if let Some(pending) = machine.hold.as_mut().and_then(|hold| hold.put.as_mut()) {
                pending.call = call;
                out.push(Output::Read(call));
            }
        }
        Some(Some((version, lease))) if lease == pending.lease && hold.version.as_ref() != Some(&version) => {
            on_landed(machine, version, now, out);
        }
        // The Lease holds this claim, but not the last write: that failed, or may still land. Repeat it on
        // the current version. Only one of the two can land, and it isn't known which. For this reason the
        // claim's time runs from the start of the first.
        Some(Some((version, lease))) if hold.claimed && lease.holder.as_ref() == Some(&hold.id) => {
            hold.version = Some(version);
            let (lease, after, began) = (pending.lease.clone(), pending.after, pending.began);
            machine.put(lease, after, began, out);
        }
        Some(shown) => {
            // No other member came first: the write itself failed. An override would repeat it without a pause.
            if hold.forced && shown.map(|(version, _)| version) == hold.version {
                machine.request = None;
            }
            machine.end_claim(out);
        }
    }
}

// === Writes of the Lease ===

fn on_written(
    machine: &mut FailoverMachine,
    call: CallNo,
    written: Written,
    now: Time,
    out: &mut Vec<Output>,
) {
    let waited =
        |hold: &HeldLease| hold.put.as_ref().is_some_and(|pending| pending.call == call && !pending.reading);
    if !machine.hold.as_ref().is_some_and(waited) {
        return;
    }
    match written {
        Written::Landed(version) => on_landed(machine, version, now, out),
        Written::Conflict | Written::Unknown => {
            machine.router.not_committed();
            let call = machine.next_call();
            if let Some(pending) = machine.hold.as_mut().and_then(|hold| hold.put.as_mut()) {
                (pending.call, pending.reading) = (call, true);
                out.push(Output::Read(call));
            }
        }
    }
}

fn on_landed(machine: &mut FailoverMachine, version: Version, now: Time, out: &mut Vec<Output>) {
    let from_the_start = machine.config.rules.applies(Rule::FromTheStart);
    let Some(hold) = &mut machine.hold else { return };
    let Some(pending) = hold.put.take() else { return };
    hold.began = if from_the_start { pending.began } else { now };
    // Until now another member could have claimed first, and an override had to wait again.
    if hold.forced && !hold.claimed {
        machine.request = None;
    }
    hold.claimed = true;
    hold.version = Some(version.clone());
    hold.lease = pending.lease.clone();
    let over = match pending.after {
        After::Go(stage) => {
            hold.stage = stage;
            false
        }
        After::Release => true,
    };
    update_view(machine, &Some((version, pending.lease)), false, now, out);
    route::route_commit(machine, out);
    if over {
        machine.end_claim(out);
    }
}
