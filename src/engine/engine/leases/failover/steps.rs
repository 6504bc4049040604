//! The work under a claim: fence the data nodes, choose, promote and commit a primary, reconfigure the other
//! nodes, and release the claim.
//!
//! Each call looks at the whole state. It waits for answers, asks for something, or records the progress. For
//! this reason it can be called at any time, and an unfinished claim of another member is continued by the
//! same code.

use std::time::Duration;

use super::choose::Choice;
use super::founding::Found;
use super::held_lease::{After, HeldLease, Stage};
use super::instance::Instance;
use super::lease::{HISTORY_LENGTH, Primary};
use super::lineage::ReplicaAction;
use super::messages::{Command, Listed, Output, Role};
use super::progress::{Fence, MOST_TRIED, Outcome, Past, Step};
use super::rules::Rule;
use super::state::FailoverMachine;
use super::{choose, founding, lineage, linked, strict, switchover};
use crate::types::ids::{CallNo, PodUid};
use crate::types::lease::Purpose;
use crate::types::time::Time;

/// A status that is older than this is requested again before any decision.
const STALE: Duration = Duration::from_millis(500);
/// How long a candidate may stay a replica after it was sent the promotion, before another one is tried.
const PROMOTION_TIMEOUT: Duration = Duration::from_secs(1);
/// A Sentinel that wasn't seen for this long is gone. The nodes are checked about ten times in this period.
const SENTINEL_TIMEOUT: Duration = Duration::from_secs(2);
/// Time between two status requests while nothing can be done.
const ASK_INTERVAL: Duration = Duration::from_millis(100);

/// Continues the work of the claim that this member holds.
pub(crate) fn step(machine: &mut FailoverMachine, now: Time, out: &mut Vec<Output>) {
    let cut = machine.config.rules.applies(Rule::Fence);
    let (mut calls, nodes) = (machine.calls, &machine.nodes);
    let mut call = || {
        calls += 1;
        CallNo(calls)
    };
    if let Some(hold) = &mut machine.hold {
        let opened = hold.fences.open(nodes, now, &mut call);
        out.extend(opened.into_iter().map(|(node, call)| Output::Fence { node, call, cut }));
        hold.next_check = None;
    }
    machine.calls = calls;
    if machine.hold.as_ref().is_some_and(strict::applies) {
        return step_strictly(machine, now, out);
    }
    if machine.hold.as_ref().is_some_and(|hold| hold.stage == Stage::HandOver) {
        switchover::hand_over(machine, now, out);
    }
    match machine.hold.as_ref().map(|hold| hold.stage) {
        Some(Stage::Choose) => choose_primary(machine, now, out),
        Some(Stage::Promote) => promote(machine, now, out),
        Some(Stage::Follow) => follow(machine, now, out),
        Some(Stage::HandOver) | None => {}
    }
}

fn step_strictly(machine: &mut FailoverMachine, now: Time, out: &mut Vec<Output>) {
    if let Some(outcome) = strict::step(machine, now, out) {
        close(machine, outcome, now, out);
    }
}

/// Nothing can be done with the present answers. Asks for new ones.
fn ask_again(machine: &mut FailoverMachine, now: Time, out: &mut Vec<Output>) {
    machine.refresh(ASK_INTERVAL, now, out);
    if let Some(hold) = &mut machine.hold {
        hold.next_check = Some(now + ASK_INTERVAL);
    }
}

// === Choose ===

fn choose_primary(machine: &mut FailoverMachine, now: Time, out: &mut Vec<Output>) {
    let Some(hold) = &machine.hold else { return };
    let missing = hold.kind == Purpose::Missing;
    if missing && !hold.seen_in_watch {
        // Release the claim, so that a member with a working watch can take over.
        if now >= hold.claimed_at + machine.claim_time() {
            machine.end_claim(out);
        }
        return;
    }
    if !choose::can_choose(machine, now)
        || machine.refresh(STALE, now, out)
        || switchover::choose_target(machine, now, out)
    {
        return;
    }
    let Some(hold) = &machine.hold else { return };
    // Sentinels still monitor the group. Two quorums would promote two replicas.
    if hold.sentinel_seen_at.is_some_and(|at| now < at + SENTINEL_TIMEOUT) {
        return ask_again(machine, now, out);
    }
    let Some(failover) = hold.failover() else { return };
    let epoch = if missing { failover.epoch.max(machine.next_epoch(hold.kind)) } else { failover.epoch };
    let imposed = hold.target.as_ref().filter(|_| hold.overwrites).map(|target| &target.uid);
    if imposed.is_some_and(|uid| hold.fences.awaits_answer(uid)) {
        return;
    }
    let mut grounds = None;
    let chosen = if let Some(chosen) = imposed.and_then(|uid| overwriting(machine, hold, uid)) {
        chosen
    } else if missing {
        let waited = now >= hold.claimed_at + machine.config.cold_start_wait;
        if choose::primary_data_pending(machine, hold, machine.remembered.as_ref()) {
            return ask_again(machine, now, out);
        }
        match founding::find_primary(&hold.fences, &machine.nodes, machine.remembered.as_ref()) {
            // The group existed before, and a node with its data may still appear.
            Found::Primary(primary)
                if machine.group_existed() && !waited && choose::is_empty(hold, &primary) =>
            {
                return ask_again(machine, now, out);
            }
            Found::Primary(primary) => primary,
            Found::Unclear => return ask_again(machine, now, out),
            Found::Diverged => {
                out.push(Output::Diverged);
                return postpone(machine, now, out);
            }
        }
    } else {
        if choose::is_false_alarm(machine, hold, failover, now) {
            return close(machine, Outcome::Undone, now, out);
        }
        match choose::candidate(machine, hold, failover, now) {
            Choice::Candidate(candidate, why) => {
                grounds = why;
                candidate
            }
            Choice::Wait => return,
            Choice::AskAgain => return ask_again(machine, now, out),
            Choice::None => {
                let unknown = lineage::nodes_with_unknown_data(&hold.lease, &hold.fences, &machine.nodes);
                out.extend(unknown.into_iter().map(Output::UnknownData));
                return close(machine, Outcome::Undone, now, out);
            }
        }
    };
    let status = hold.fences.status(&chosen.uid).filter(|_| missing);
    let founding_replicas = status.map(|status| {
        lineage::allowed_replicas((&chosen.uid, status), true, &hold.lease, &hold.fences, &machine.nodes)
    });
    let recorded = failover.candidate.as_ref().is_some_and(|candidate| candidate.same(&chosen));
    if recorded && epoch == failover.epoch {
        // An earlier claim has recorded this candidate.
        machine.change_hold(|hold| hold.founding_replicas = founding_replicas);
        machine.enter(Stage::Promote);
        return promote(machine, now, out);
    }
    // Drop candidates whose process has ended: they can't be promoted any more, and a crash loop would
    // otherwise fill `tried`.
    let may_be_promoted =
        |tried: &&Instance| !tried.same(&chosen) && !choose::is_gone(machine, hold, tried, now);
    let mut tried: Vec<Instance> = failover.tried.iter().filter(may_be_promoted).cloned().collect();
    if tried.len() >= MOST_TRIED {
        return postpone(machine, now, out);
    }
    tried.push(chosen.clone());
    let gathered = machine.gathered.as_ref().filter(|(gathered, _)| {
        hold.lease.primary.as_ref().is_some_and(|primary| gathered.is_about(primary))
    });
    let fence = gathered.map_or(Fence::None, |(gathered, _)| gathered.fence);
    let lease = hold.with_progress(now, |failover| {
        failover.clear_postponements();
        failover.epoch = epoch;
        failover.step = Step::Chosen;
        failover.fence = fence;
        failover.tried = tried;
        failover.candidate = Some(chosen);
        failover.set_rules(grounds.and_then(|grounds| grounds.rules.names()));
    });
    machine.change_hold(|hold| {
        hold.founding_replicas = founding_replicas;
        hold.grounds = grounds;
    });
    // The commit must wait for this record. Ask for it now, to make that wait short.
    if missing {
        out.push(Output::Promise(epoch));
    }
    machine.put(lease, After::Go(Stage::Promote), now, out);
}

/// The node that OVERWRITE names, unless it has failed or lost its data since the request.
fn overwriting(machine: &FailoverMachine, hold: &HeldLease, uid: &PodUid) -> Option<Instance> {
    let status =
        hold.fences.status(uid).filter(|it| !it.loading && !hold.not_promoted.contains(&it.run_id))?;
    super::messages::instance(uid, status, &machine.nodes)
        .filter(|it| !status.empty || !others_may_hold_data(hold, it))
}

// === Promote and commit ===

fn promote(machine: &mut FailoverMachine, now: Time, out: &mut Vec<Output>) {
    let by_run = machine.config.rules.applies(Rule::RunId);
    let Some(hold) = &machine.hold else { return };
    let Some(candidate) = hold.failover().and_then(|failover| failover.candidate.clone()) else { return };
    let Some(status) = hold.fences.status(&candidate.uid) else {
        if !hold.fences.awaits_answer(&candidate.uid) {
            machine.enter(Stage::Choose);
        }
        return;
    };
    if by_run && status.run_id != candidate.run_id {
        machine.enter(Stage::Choose);
        return;
    }
    // Nodes that hold data, or may, have appeared since the choice.
    let late = || others_may_hold_data(hold, &candidate) || !choose::can_choose(machine, now);
    if hold.kind == Purpose::Missing && status.empty && late() {
        machine.enter(Stage::Choose);
        return ask_again(machine, now, out);
    }
    if status.role == Role::Primary {
        if let Some(epoch) = machine.unrecorded_epoch() {
            out.push(Output::Promise(epoch));
            return ask_again(machine, now, out);
        }
        let demoted = switchover::demoted_primary(machine, hold);
        let lease = hold.committed(&machine.nodes, status, candidate, now);
        machine.change_hold(|hold| hold.demoted_primary = demoted);
        machine.router.committing();
        return machine.put(lease, After::Go(Stage::Follow), now, out);
    }
    let run_id = status.run_id.clone();
    let since = match &hold.promote_sent {
        Some((sent, at)) if sent.same(&candidate) => *at,
        Some(_) | None => now,
    };
    if now >= since + PROMOTION_TIMEOUT {
        // It is fenced and still a replica. It is safe to promote another node.
        machine.change_hold(|hold| {
            hold.promote_sent = None;
            hold.not_promoted.insert(run_id);
        });
        machine.enter(Stage::Choose);
        return choose_primary(machine, now, out);
    }
    machine.change_hold(|hold| {
        // No other node can be promoted. Try all of them once more.
        if hold.not_promoted.contains(&candidate.run_id) {
            hold.not_promoted.clear();
        }
        hold.promote_sent = Some((candidate.clone(), since));
    });
    machine.send_command(&candidate.uid, &run_id, Command::Promote, now, out);
}

fn others_may_hold_data(hold: &HeldLease, candidate: &Instance) -> bool {
    let mut others = hold.fences.statuses().filter(|(uid, _)| **uid != candidate.uid);
    others.any(|(_, status)| super::messages::may_hold_data(status))
}

// === Reconfigure and close ===

fn follow(machine: &mut FailoverMachine, now: Time, out: &mut Vec<Output>) {
    switchover::disconnect_clients(machine, now, out);
    machine.refresh(STALE, now, out);
    let Some(hold) = &machine.hold else { return };
    let Some(primary) = hold.lease.primary.clone() else { return machine.end_claim(out) };
    let uid = &primary.instance.uid;
    // A connection to a host that is gone can look open for a long time.
    if machine.nodes.get(uid).is_some_and(|node| node.down) {
        return close(machine, Outcome::Done, now, out);
    }
    let Some(status) = hold.fences.status(uid) else {
        // No node can follow a primary that doesn't answer. If it is down, a failover comes next.
        if !hold.fences.awaits_answer(uid) {
            close(machine, Outcome::Done, now, out);
        }
        return;
    };
    let same = status.run_id == primary.instance.run_id || !machine.config.rules.applies(Rule::RunId);
    if !same {
        return close(machine, Outcome::Done, now, out);
    }
    if status.role != Role::Primary {
        if !choose::all_answered_or_skipped(machine, hold, now) {
            return;
        }
        // Promote it again only if no other node can have become a primary meanwhile.
        let others = hold.fences.statuses().filter(|(other, _)| *other != uid);
        let alone = others.into_iter().all(|(_, status)| status.role != Role::Primary);
        let has_no_address = |node: &Listed| node.address.is_empty();
        let has_answered = |(uid, node)| has_no_address(node) || hold.fences.status(uid).is_some();
        if !(alone && machine.nodes.iter().all(has_answered)) {
            return close(machine, Outcome::Done, now, out);
        }
        let run_id = status.run_id.clone();
        return machine.send_command(uid, &run_id, Command::Promote, now, out);
    }
    reconfigure(machine, &primary, now, out);
}

/// Makes the other nodes replicas of the primary, a limited number at a time.
fn reconfigure(machine: &mut FailoverMachine, primary: &Primary, now: Time, out: &mut Vec<Output>) {
    let Some(hold) = &machine.hold else { return };
    let uid = &primary.instance.uid;
    let Some(leader) = hold.fences.status(uid) else { return };
    let address = machine.nodes.get(uid).map_or(&primary.instance.address, |node| &node.address).clone();
    let was_tried =
        |uid, run_id| hold.failover().is_some_and(|it| it.tried.iter().any(|node| node.is(uid, run_id)));
    let (mut to_follow, mut reports) = (Vec::new(), Vec::new());
    // A node with a pending command may begin or continue a full synchronization.
    let mut syncing =
        machine.nodes.keys().filter(|other| *other != uid && hold.fences.has_pending_command(other)).count();
    for (other, status) in hold.fences.statuses().filter(|(other, _)| *other != uid) {
        match &status.role {
            Role::Replica { of } if *of == address => syncing += usize::from(status.busy),
            Role::Primary
                if hold.fences.details(other).is_left_alone
                    && !hold.overwrites
                    && !was_tried(other, &status.run_id) => {}
            Role::Replica { .. } | Role::Primary => {
                let pod = machine.nodes.get(other).map(|node| node.pod.as_str()).unwrap_or_default();
                match lineage::action_for(&hold.lease, (other, pod), &hold.fences, leader) {
                    ReplicaAction::Follows => to_follow.push((other.clone(), status.run_id.clone())),
                    ReplicaAction::UnknownData => reports.push(Output::UnknownData(other.clone())),
                    ReplicaAction::DataKept => reports.push(Output::DataKept(other.clone())),
                    ReplicaAction::Waits => {}
                }
            }
        }
    }
    let pending =
        machine.nodes.keys().filter(|other| *other != uid && hold.fences.awaits_answer(other)).count();
    if to_follow.is_empty() {
        if pending == 0 && choose::all_answered_or_skipped(machine, hold, now) {
            if strict::is_to_begin(machine, hold) {
                return step_strictly(machine, now, out);
            }
            out.extend(reports);
            close(machine, Outcome::Done, now, out);
        }
        return;
    }
    to_follow.sort_by_key(|(other, _)| machine.held_back.contains(other));
    let room = machine.config.parallel_syncs.max(1).saturating_sub(syncing);
    for (other, run_id) in to_follow.into_iter().take(room) {
        machine.send_command(&other, &run_id, Command::Follow(address.clone()), now, out);
    }
    ask_again(machine, now, out);
}

/// Nothing can be done for now. Releases the claim but keeps the record. All members then back off, longer
/// each time.
fn postpone(machine: &mut FailoverMachine, now: Time, out: &mut Vec<Output>) {
    let Some(hold) = &machine.hold else { return };
    let mut lease = hold.released();
    if let Some(failover) = &mut lease.failover {
        failover.postpone();
    }
    machine.put(lease, After::Release, now, out);
}

fn close(machine: &mut FailoverMachine, outcome: Outcome, now: Time, out: &mut Vec<Output>) {
    let Some(hold) = &machine.hold else { return };
    if hold.kind == Purpose::Repair && !machine.config.rules.applies(Rule::Repair) {
        return machine.end_claim(out);
    }
    let mut lease = hold.released();
    // A primary begins a new replication history when its first replica attaches. In a new group that happens
    // after the commit.
    if let Some(primary) = &mut lease.primary
        && let Some(status) = hold.fences.status(&primary.instance.uid)
        && (&status.run_id, &status.role) == (&primary.instance.run_id, &Role::Primary)
    {
        primary.replication_id.clone_from(&status.replication_id);
        primary.offset = status.offset;
        let leader = primary.instance.uid.clone();
        lineage::record_followers(&mut lease, &leader, &hold.fences, &machine.nodes);
        let linked = linked::observed(&leader, &hold.lease, &hold.fences, &machine.nodes);
        lease.set_linked(machine.link_list, linked);
    }
    if let Some(failover) = lease.failover.take().filter(|failover| failover.kind != Purpose::Repair) {
        let mut times = failover.times;
        times.insert("closed".to_owned(), now.millis_since(hold.claimed_at));
        let to = lease.primary.as_ref().map(|primary| primary.instance.pod.clone());
        let mut rest = failover.rest;
        if machine.config.began_at > 0 {
            let began_at = machine.config.began_at.saturating_add(hold.claimed_at.as_millis());
            rest.extend(Past::origin(began_at, machine.config.member.as_str()));
        }
        lease.history.push(Past {
            epoch: failover.epoch,
            why: failover.why,
            outcome,
            from: failover.from.map(|from| from.pod).unwrap_or_default(),
            to: to.unwrap_or_default(),
            times,
            rest,
        });
        let surplus = lease.history.len().saturating_sub(HISTORY_LENGTH);
        lease.history.drain(..surplus);
    }
    machine.put(lease, After::Release, now, out);
}
