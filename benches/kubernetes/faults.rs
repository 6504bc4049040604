//! Measures failovers: the primary is killed, stopped, or its Pod deleted.

use std::time::Instant;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::api::DeleteParams;
use rustix::process::Signal;

use crate::audit::{self, About};
use crate::common::timing::longest_gap;
use crate::common::{Kind, Plan, Sheet, Writer, ms, spread};
use crate::fleet::{Fleet, Options};
use crate::support::group::NAME;
use crate::support::{eventually, poll};

/// Number of writes to wait for before and after a fault.
const WRITES: usize = 50;

/// Kills the primary's container. It restarts only at the end of the round, like a container that a kubelet
/// restarts after a while.
pub(crate) fn kill(kind: Kind, plan: &Plan, sheet: &mut Sheet) {
    let fleet = Fleet::start(kind, Options { fast_down: Some(100), ..Options::default() });
    let events = fleet.events();
    for round in 0..plan.rounds {
        let old = fleet.restore();
        let (node, pod) = (fleet.node(&old), old.as_str());
        let (by_sentinel, by_service) = (fleet.by_sentinel(&events), fleet.by_service());
        wait_for_writes(&[Some(&by_sentinel), by_service.as_ref()]);
        spread(round);
        let (begin, stamp) = (Instant::now(), Timestamp::now());
        fleet.world.kubelet.kill_and_hold(pod);
        sheet.add("kill-sentinel", kind, ms(begin, by_sentinel.first_elsewhere(begin, node)));
        if let Some(writer) = by_service {
            sheet.add("kill-service", kind, ms(begin, writer.first_elsewhere(begin, node)));
        }
        events.first_of_each(begin, "+switch-master", NAME);
        fleet.world.kubelet.release(pod);
        if kind == Kind::Vedette {
            count_writes(&fleet, stamp, sheet);
        }
    }
}

/// Stops the primary's process with SIGSTOP; SIGCONT follows at the end of the round.
pub(crate) fn silence(kind: Kind, plan: &Plan, sheet: &mut Sheet) {
    let fleet = Fleet::start(kind, Options::default());
    let events = fleet.events();
    for round in 0..plan.rounds {
        let old = fleet.restore();
        let node = fleet.node(&old);
        let (by_sentinel, by_service) = (fleet.by_sentinel(&events), fleet.by_service());
        wait_for_writes(&[Some(&by_sentinel), by_service.as_ref()]);
        spread(round);
        let (begin, stamp) = (Instant::now(), Timestamp::now());
        fleet.world.kubelet.pause(&old);
        let first = by_sentinel.first_elsewhere(begin, node);
        let routed = by_service.map(|writer| writer.first_elsewhere(begin, node));
        events.first_of_each(begin, "+switch-master", NAME);
        let down = events.since(begin, "+sdown", "master ");
        let down = down.iter().map(|event| event.at).min().unwrap();
        sheet.add("sdown-sentinel", kind, ms(down, first));
        if let Some(routed) = routed {
            sheet.add("sdown-service", kind, ms(down, routed));
        }
        fleet.world.kubelet.signal(&old, Signal::CONT);
        if kind == Kind::Vedette {
            count_writes(&fleet, stamp, sheet);
        }
    }
}

/// Deletes the primary's Pod like `kubectl delete pod`: preStop hook, SIGTERM, then a new Pod.
pub(crate) fn delete_pod(kind: Kind, plan: &Plan, sheet: &mut Sheet) {
    let fleet = Fleet::start(kind, Options { leave: true, spare: plan.rounds, ..Options::default() });
    let events = fleet.events();
    for round in 0..plan.rounds {
        let old = fleet.restore();
        let node = fleet.node(&old);
        // No client may lose a write, not even the client that ignores events. That client's pause isn't measured.
        let mut writers =
            vec![(Some("polite-sentinel"), fleet.by_sentinel(&events)), (None, fleet.non_follower())];
        writers.extend(fleet.by_service().map(|writer| (Some("polite-service"), writer)));
        writers.iter().for_each(|(_, writer)| writer.wait_for_writes(WRITES));
        spread(round);
        let begin = Instant::now();
        fleet.world.delete::<Pod>(&old, DeleteParams::default());
        for (_, writer) in &writers {
            writer.first_elsewhere(begin, node);
        }
        events.first_of_each(begin, "+switch-master", NAME);
        writers.iter().for_each(|(_, writer)| writer.wait_for_writes(WRITES));
        writers.iter_mut().for_each(|(_, writer)| writer.stop());
        poll("the Pod is replaced", || match fleet.world.kubelet.address(&old) {
            Some(address) if address != node.ip().to_string() => Ok(()),
            other => Err(other),
        });
        fleet.reset_sentinels();
        let primary = fleet.restore();
        let mut lost = 0;
        for (row, writer) in &writers {
            lost += writer.lost(fleet.node(&primary));
            if let Some(row) = row {
                sheet.add(row, kind, longest_gap(&writer.acks(), begin));
            }
        }
        sheet.add("polite-lost", kind, lost as f64);
    }
}

fn wait_for_writes(writers: &[Option<&Writer>]) {
    writers.iter().flatten().for_each(|writer| writer.wait_for_writes(WRITES));
}

/// Counts the members' writes from the fault until the Service selected the new primary, without the renewals
/// of their own Leases.
fn count_writes(fleet: &Fleet, since: Timestamp, sheet: &mut Sheet) {
    // The last write of a failover releases the claim.
    eventually("the failover is over", || fleet.world.holder().is_none());
    let writes = poll("the audit log has the change of the Service", || {
        let writes = audit::writes(&fleet.world.plane);
        let after: Vec<_> = writes.into_iter().filter(|write| write.received >= since).collect();
        let routed = after
            .iter()
            .find(|write| write.about == About::Service && write.code == 200)
            .map(|write| write.answered);
        routed.map(|routed| (after.clone(), routed)).ok_or(after)
    });
    let (writes, routed) = writes;
    let before: Vec<_> = writes.iter().filter(|write| write.received <= routed).collect();
    let counted = before.iter().filter(|write| !matches!(write.about, About::Member { .. })).count();
    sheet.add("writes", Kind::Vedette, counted as f64);
    for member in &fleet.world.members {
        let opinion = About::Member { opinion: true };
        let name = format!("-member-{}", member.name());
        let reports = before.iter().filter(|write| write.about == opinion && write.name.ends_with(&name));
        sheet.add("opinions", Kind::Vedette, reports.count() as f64);
    }
    if std::env::var_os("VEDETTE_BENCH_TRACE").is_some() {
        let ms = |at: Timestamp| at.duration_since(since).as_millis();
        for write in &writes {
            eprintln!(
                "  {:5} {:5} {:?} {} {}",
                ms(write.received),
                ms(write.answered),
                write.about,
                write.name,
                write.code
            );
        }
    }
}
