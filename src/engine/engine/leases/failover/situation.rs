//! The facts for the failover policy, with what the Pods and the Lease add to monitoring.
//!
//! Under a claim, the state of a server comes only from its fenced reply. What monitoring has observed is history then.

use std::time::Duration;

use super::held_lease::HeldLease;
use super::lease::{GroupLease, Primary};
use super::lineage::{is_recorded, is_recorded_primary, recorded_line};
use super::messages::{Listed, NodeStatus, Role};
use super::state::FailoverMachine;
use crate::engine::policy::{
    Contact, Data, Disk, History, Link, NodeFacts, Report, Request, Restart, Situation, Traffic, Upstream,
};
use crate::protocol::copy::DataCopy;
use crate::types::ids::PodUid;
use crate::types::strict::PARKED;
use crate::types::time::Time;

/// A Pod's name among the facts. It is the same as for monitoring, unless the Pod has no address.
pub(super) fn name_of(node: &Listed) -> &str {
    if node.address.is_empty() { &node.pod } else { &node.address }
}

/// What a claim would find if the servers answered it as they last answered monitoring.
pub(crate) fn before_claim(machine: &FailoverMachine, monitored: Situation) -> Situation {
    match machine.observed() {
        Some(observed) => combine(machine, &observed.lease, monitored, None),
        None => monitored,
    }
}

/// The members have agreed that the primary is down, or an administrator has requested the failover.
pub(super) fn under_claim(machine: &FailoverMachine, hold: &HeldLease, now: Time) -> Situation {
    let monitored = Situation { now, ..machine.monitored.as_deref().cloned().unwrap_or_default() };
    let is_overdue = monitored.primary.server.contact == Contact::Down;
    let mut situation = combine(machine, &hold.lease, monitored, Some(hold));
    situation.waiting_since.get_or_insert(hold.claimed_at);
    // An unfinished promotion is completed during a pause, too.
    situation.is_paused &= hold.failover().is_none_or(|failover| failover.tried.is_empty());
    situation.request = hold.forced.then(|| Request {
        to: hold.target.as_ref().map(|target| machine.nodes.get(&target.uid).map_or("", name_of).to_owned()),
        accepts_loss: hold.target.as_ref().is_some_and(|target| target.accepts_loss),
    });
    let primary = &mut situation.primary;
    primary.is_agreed_down = true;
    let is_pending =
        hold.lease.primary.as_ref().is_some_and(|it| hold.fences.awaits_answer(&it.instance.uid));
    primary.serves_only_reads &= is_pending || primary.server.answers();
    // A reply to INFO is no valid reply to PING.
    if primary.server.answers() && primary.server.has_primary_role() && primary.restart.is_none() {
        primary.serves_only_reads |= primary.server.report.disk == Disk::Fails;
        if is_overdue && (!hold.forced || machine.primary_is_down()) {
            primary.server.contact = Contact::Down;
        }
    }
    situation
}

/// The primary's Pod. If it was recreated, the new Pod of that name has its volume.
pub(super) fn primary_pod<'m>(machine: &'m FailoverMachine, primary: &Primary) -> Option<&'m PodUid> {
    let pods = machine.nodes.iter().filter(|(uid, node)| is_recorded_primary(primary, uid, node));
    // A Pod that was deleted by force is still listed while its process may run.
    pods.min_by_key(|(uid, node)| (node.down, **uid != primary.instance.uid)).map(|(uid, _)| uid)
}

fn combine(
    machine: &FailoverMachine,
    lease: &GroupLease,
    monitored: Situation,
    hold: Option<&HeldLease>,
) -> Situation {
    let Some(committed) = &lease.primary else { return monitored };
    let mut situation = Situation { replicas: missing_pods(machine, lease), ..monitored.clone() };
    situation.limits.cold_start_wait = machine.config.cold_start_wait;
    situation.primary.server = NodeFacts::default();
    situation.primary.restart = None;
    let recorded = recorded_line(Some(committed));
    let has_seen_primary =
        monitored.primary.earlier_data().is_some_and(|data| data.copy.descends_from(&recorded));
    if !has_seen_primary && !committed.replication_id.is_empty() {
        situation.primary.reported = Some(Data { copy: recorded, ..Data::default() });
        situation.primary.before_restart = None;
    }
    let line = situation.primary.earlier_data().map(|data| data.copy);
    let linked = lease.linked();
    let home = primary_pod(machine, committed);
    for (uid, node) in &machine.nodes {
        let is_committed = *uid == committed.instance.uid;
        let known =
            if is_committed { Some(&monitored.primary.server) } else { monitored.replica(&node.address) };
        let mut facts = NodeFacts { name: name_of(node).to_owned(), ..known.cloned().unwrap_or_default() };
        facts.is_listed = linked.as_ref().map(|pods| pods.contains(&node.pod));
        if let Some(hold) = hold {
            take_fenced_reply(&mut facts, machine, hold, uid);
        }
        let is_imposed =
            hold.and_then(|hold| hold.target.as_ref()).is_some_and(|it| it.uid == *uid && it.accepts_loss);
        if facts.answers()
            && !is_imposed
            && !is_recorded(lease, uid, &node.pod)
            && has_unknown_data(&facts, line)
        {
            facts.contact = Contact::OtherGroup;
        }
        if Some(uid) == home {
            if facts.answers() && facts.report.run_id != committed.instance.run_id.as_str() {
                let served_for =
                    monitored.primary.restart.map_or(Duration::ZERO, |restart| restart.served_for);
                situation.primary.restart = Some(Restart { served_for, needs_commit: true });
            }
            if !is_committed {
                situation.primary.rebooted_at = facts.is_loading().then_some(facts.history.role_since);
            }
            situation.primary.server = facts;
        } else if !is_committed {
            situation.replicas.push(facts);
        }
    }
    situation
}

/// Stands for the recorded replicas whose Pods don't exist at the moment. Their volumes may return.
fn missing_pods(machine: &FailoverMachine, lease: &GroupLease) -> Vec<NodeFacts> {
    if machine.nodes.len() > lease.replicas.allowed.len() {
        return Vec::new();
    }
    vec![NodeFacts { name: "a missing Pod".to_owned(), ..NodeFacts::default() }]
}

fn has_unknown_data(facts: &NodeFacts, line: Option<DataCopy>) -> bool {
    let Some(own) = facts.report.data.map(|data| data.copy) else { return false };
    !own.is_empty() && line.map_or(facts.has_restarted(), |line| !own.is_related(&line))
}

fn take_fenced_reply(facts: &mut NodeFacts, machine: &FailoverMachine, hold: &HeldLease, uid: &PodUid) {
    let Some(status) = hold.fences.status(uid) else {
        facts.contact = Contact::Down;
        return;
    };
    let details = hold.fences.details(uid);
    let copy = details.copy(status);
    let earlier = Some(&facts.report).filter(|report| report.run_id == status.run_id.as_str());
    if earlier.is_none() {
        facts.history = History {
            missed_writes_at: facts.history.missed_writes_at,
            has_outdated_file: details.earlier.is_some_and(|earlier| earlier.lacks_file),
            started_in_pause: machine.monitored.as_ref().is_some_and(|monitored| monitored.is_paused),
            ..History::default()
        };
    }
    // What has arrived since the earlier report may have been a write.
    let unchanged = earlier.and_then(|report| report.data).filter(|data| data.copy.end() == copy.end());
    let traffic = Traffic { keys: details.keys, ..unchanged.unwrap_or_default().traffic };
    facts.history.has_persisted = details.has_persisted;
    facts.contact = Contact::Answers;
    facts.report = Report {
        run_id: status.run_id.to_string(),
        upstream: upstream(machine, status),
        link: link(status, details.link_age),
        // A server reports its priority only while it is a replica.
        priority: match earlier {
            Some(report) if status.role == Role::Primary => report.priority,
            Some(_) | None => status.priority,
        },
        offset: status.offset,
        data: (!status.loading).then_some(Data { copy, traffic }),
        has_aof: details.evidence.is_some_and(|it| it.appends),
        is_in_full_sync: status.busy && !status.loading && details.disk != Disk::Fails,
        disk: details.disk,
        refuses_promotion: hold.not_promoted.contains(&status.run_id)
            || earlier.is_some_and(|report| report.refuses_promotion),
    };
}

fn upstream(machine: &FailoverMachine, status: &NodeStatus) -> Option<Upstream> {
    match &status.role {
        Role::Primary => None,
        Role::Replica { of } if of == PARKED => Some(Upstream::Parked),
        Role::Replica { of } if machine.nodes.values().any(|node| node.address == *of) => {
            Some(Upstream::Member(of.clone()))
        }
        Role::Replica { .. } => Some(Upstream::Outside),
    }
}

fn link(status: &NodeStatus, age: Duration) -> Link {
    if status.role == Role::Primary || !status.was_linked {
        Link::Never
    } else if status.linked {
        Link::Up { silent_for: age }
    } else {
        Link::Down { since: age }
    }
}
