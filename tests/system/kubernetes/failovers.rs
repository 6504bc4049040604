//! Primaries that fail, are deleted or leave their node, and the failovers that follow.

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::DeleteParams;
use rustix::process::Signal;
use vedette::types::history::{FailoverRecord, StepName};

use crate::k8s::Member;
use crate::k8s::world::{GROUP, World, by_force};
use crate::support::hosts::Family;
use crate::support::{eventually, poll};

#[test]
fn a_primary_whose_container_is_killed_is_replaced() {
    let mut world = World::new(0);
    let first = world.wait_for_primary();
    let (by_service, by_sentinel) = (world.service_writer(), world.sentinel_writer());
    by_service.wait_for_writes();
    by_sentinel.wait_for_writes();
    let (switches, epoch) = (world.switches(), world.epoch());
    world.crash_primary(&first);
    let second = world.wait_for_other_primary(&first);
    by_service.wait_for_writes();
    by_sentinel.wait_for_writes();
    world.wait_for_switches(&switches, 1);
    assert!(world.epoch() > epoch);
    let started = world.event("FailoverStarted");
    assert!(started.ends_with(&format!("report primary '{first}' as down")), "{started}");
    world.event("FailoverEnded");
    eventually("an Event names the new primary", || {
        world.events("PrimaryChanged").iter().any(|note| note.contains(&format!("'{second}' is the primary")))
    });

    // Each member lists the failover exactly once. A restarted member reads it from the group's Lease.
    let history = |member: &Member| -> Vec<FailoverRecord> {
        let records = member.command(&["SENTINEL", "HISTORY", GROUP]).unwrap().texts();
        records.iter().map(|record| serde_json::from_str(record).unwrap()).collect()
    };
    for member in &world.members {
        poll("the failover is in the history", || {
            let records = history(member);
            // The members that didn't lead have the leader and its phases from the Lease.
            let is_whole = |record: &FailoverRecord| {
                let has_leader = record.leader == FailoverRecord::OWN || record.leader.contains(':');
                has_leader && record.steps.iter().any(|step| step.phase == StepName::Promote)
            };
            let is_known = records
                .iter()
                .any(|record| record.from.contains(':') && record.is_switched() && is_whole(record));
            if is_known && records.len() == 1 { Ok(()) } else { Err(records) }
        });
    }
    world.members[0].terminate();
    world.members[0].start();
    poll("the Lease has the failover", || match &history(&world.members[0])[..] {
        [record] if (&record.from, record.to.as_ref()) == (&first, Some(&second)) => Ok(()),
        records => Err(format!("{records:?}")),
    });

    // A member that can't read the Lease doesn't take its history for empty.
    let explained = |member: &Member| member.command(&["SENTINEL", "EXPLAIN", GROUP]).unwrap().text();
    assert!(!explained(&world.members[0]).contains("Past failovers may be missing"));
    let lease = world.group_lease().unwrap().metadata;
    world.admin().apply(serde_json::json!({
        "apiVersion": "coordination.k8s.io/v1",
        "kind": "Lease",
        "metadata": {"name": lease.name, "namespace": lease.namespace, "annotations": {"vedette.dev/history": "[{"}},
    }));
    eventually("the history is reported as damaged", || {
        explained(&world.members[0])
            .contains("Earlier failovers are unknown, because the group's Lease can't be read")
    });
}

#[test]
fn a_container_that_restarts_as_a_primary_causes_a_new_epoch() {
    let world = World::without_boot_guard(0);
    let first = world.wait_for_primary();
    let writer = world.service_writer();
    writer.wait_for_writes();
    let epoch = world.epoch();
    world.kubelet.signal(&first, Signal::KILL);
    // The same Pod may be the primary again, if all others have synchronized from it.
    poll("another epoch", || match world.agreed() {
        Ok(_) if world.epoch() > epoch => Ok(()),
        Ok(_) => Err("not yet".to_owned()),
        Err(error) => Err(error),
    });
    writer.wait_for_writes();
}

#[test]
fn a_service_whose_endpoints_are_outdated_is_touched() {
    let world = World::new(0);
    let first = world.wait_for_primary();
    world.plane.pause_controllers();
    world.crash_primary(&first);
    let own = format!(" Pod '{first}' ");
    let touches = |member: &Member| {
        member.lines(" changing an annotation of the Service").into_iter().filter(|line| !line.contains(&own))
    };
    // The controllers are paused, so the endpoints stay outdated and the members change the annotation again.
    poll("the members have touched the Service four times", || {
        match world.running().flat_map(touches).count() {
            4.. => Ok(()),
            other => Err(other),
        }
    });
    poll("the Service has the annotation", || match world.service().metadata.annotations {
        Some(annotations) if annotations.contains_key("vedette.dev/touched-at") => Ok(()),
        other => Err(other),
    });
    assert_eq!(world.selects_another_than(&first), Ok(()));
    world.plane.resume_controllers();
    world.wait_for_other_primary(&first);
}

#[test]
fn a_primary_whose_pod_is_deleted_hands_over_without_loss() {
    let world = World::new(1);
    let first = world.wait_for_primary();
    let writer = world.service_writer();
    writer.wait_for_writes();
    let switches = world.switches();
    world.delete::<Pod>(&first, DeleteParams::default());
    let second = world.wait_for_other_primary(&first);
    writer.wait_for_writes();
    world.wait_for_switches(&switches, 1);
    assert_eq!(world.lost(writer, &second), 0, "the switchover must finish before the process ends");
}

#[test]
fn a_primary_whose_pod_is_deleted_by_force_is_replaced() {
    let world = World::new(1);
    let first = world.wait_for_primary();
    let writer = world.service_writer();
    writer.wait_for_writes();
    let switches = world.switches();
    world.delete::<Pod>(&first, by_force());
    world.wait_for_other_primary(&first);
    writer.wait_for_writes();
    world.wait_for_switches(&switches, 1);
}

#[test]
fn members_that_can_not_reach_each_other_agree_by_their_leases() {
    let world = World::new(0);
    let first = world.wait_for_primary();
    let switches = world.switches();
    let [one, two, three] = World::hosts_of_members();
    world.network.cut(&[one], &[two, three]);
    world.network.cut(&[two], &[three]);
    world.kubelet.kill_and_hold(&first);
    poll("another primary", || world.selects_another_than(&first));
    world.kubelet.release(&first);
    world.wait_for_other_primary(&first);
    world.wait_for_switches(&switches, 1);
}

#[test]
fn a_member_without_the_api_server_learns_of_the_failover_later() {
    let world = World::new(0);
    let first = world.wait_for_primary();
    let switches = world.switches();
    let address = world.kubelet.address(&first);
    world.network.cut(&[World::host_of_member(0)], &[World::host_of_api()]);
    world.kubelet.kill_and_hold(&first);
    poll("another primary", || world.selects_another_than(&first));
    assert_eq!(world.members[0].primary(GROUP), address, "the member still names the old primary");
    world.network.heal();
    world.kubelet.release(&first);
    world.wait_for_other_primary(&first);
    world.wait_for_switches(&switches, 1);
}

#[test]
fn two_members_that_resume_at_once_cause_one_failover() {
    let mut world = World::new(0);
    let first = world.wait_for_primary();
    let switches = world.switches();
    for number in 0..2 {
        world.members[number].process().pause();
    }
    world.kubelet.kill_and_hold(&first);
    for number in 0..2 {
        world.members[number].process().signal(Signal::CONT);
    }
    poll("another primary", || world.selects_another_than(&first));
    world.kubelet.release(&first);
    world.wait_for_other_primary(&first);
    world.wait_for_switches(&switches, 1);
}

#[test]
fn a_primary_on_a_lost_node_is_replaced() {
    let mut world = World::new(0);
    for member in &mut world.members {
        member.terminate();
        member.configure("vedette rescue-dir", "rescue");
        member.start();
    }
    let first = world.wait_for_primary();
    world.put_a_key_everywhere(&first);
    let node = world.node(&first);
    world.kubelet.disconnect_node(&node);
    // The API server still shows the Pod as running, but the data node doesn't answer.
    poll("another primary", || world.selects_another_than(&first));
    let others: Vec<_> = world.pods().into_iter().map(|(pod, ..)| pod).filter(|pod| *pod != first).collect();
    poll("exactly one of the other Pods is a primary", || {
        let roles: Vec<_> = others.iter().map(|pod| world.role(pod)).collect();
        let primaries = roles.iter().filter(|role| role.as_deref() == Ok("master")).count();
        if primaries == 1 { Ok(()) } else { Err(roles) }
    });
    // The old primary is reachable again at the same address, and becomes a replica.
    assert_eq!(world.kubelet.connect(&first).unwrap().call(&["SET", "late", "1"]).text(), "OK");
    world.network.heal();
    world.wait_for_other_primary(&first);
    poll("a member has saved the old primary's snapshot, and reports the loss", || {
        let lines: Vec<String> = world.running().flat_map(|member| member.lines("old primary")).collect();
        let is_report = |line: &String| line.contains("has up to") && line.contains("Its snapshot");
        if lines.iter().any(is_report) { Ok(()) } else { Err(lines) }
    });
}

/// Waits until the endpoints of the Service for replicas are the two replicas.
#[track_caller]
fn wait_for_replica_endpoints(world: &World, primary: &str) {
    poll("the replicas are the endpoints of the Service", || {
        let others: Vec<_> = world.pods().into_iter().filter(|(pod, ..)| pod != primary).collect();
        let mut wanted: Vec<_> = others.iter().flat_map(|(pod, ..)| world.kubelet.addresses(pod)).collect();
        wanted.sort();
        let found = world.replica_endpoints();
        if found == wanted && others.len() == 2 { Ok(()) } else { Err((found, wanted)) }
    });
}

#[test]
fn the_service_for_replicas_has_all_data_nodes_except_the_primary() {
    let world = World::with_replica_service(Family::V4, 1);
    let first = world.wait_for_primary();
    wait_for_replica_endpoints(&world, &first);
    world.delete::<Pod>(&first, by_force());
    let second = world.wait_for_other_primary(&first);
    wait_for_replica_endpoints(&world, &second);
    // A deleted EndpointSlice is created again.
    world.delete::<EndpointSlice>("redis-replicas-vedette-ipv4", DeleteParams::default());
    wait_for_replica_endpoints(&world, &second);
}

#[test]
fn failovers_work_in_a_cluster_with_ipv6_only() {
    check_failovers(Family::V6);
}

#[test]
fn failovers_work_in_a_dual_stack_cluster() {
    check_failovers(Family::Dual);
}

/// Kills the container of the primary, then deletes the Pod of the next one.
fn check_failovers(family: Family) {
    let world = World::with_replica_service(family, 1);
    let first = world.wait_for_primary();
    assert!(world.kubelet.addresses(&first).last().unwrap().contains(':'));
    wait_for_replica_endpoints(&world, &first);
    let (by_service, by_sentinel) = (world.service_writer(), world.sentinel_writer());
    by_service.wait_for_writes();
    by_sentinel.wait_for_writes();
    let switches = world.switches();
    world.crash_primary(&first);
    let second = world.wait_for_other_primary(&first);
    world.wait_for_switches(&switches, 1);
    // The Pod that replaces it has another address.
    world.delete::<Pod>(&second, DeleteParams::default());
    let third = world.wait_for_other_primary(&second);
    world.wait_for_switches(&switches, 2);
    wait_for_replica_endpoints(&world, &third);
    by_service.wait_for_writes();
    by_sentinel.wait_for_writes();
}

#[test]
fn the_primary_leaves_a_cordoned_node() {
    let world = World::new(0);
    let first = world.wait_for_primary();
    let writer = world.service_writer();
    writer.wait_for_writes();
    // The members notice the new permission within a minute.
    world.allow_reading_nodes();
    world.cordon(&world.node(&first), true);
    let second = world.wait_for_other_primary(&first);
    writer.wait_for_writes();
    assert_eq!(world.lost(writer, &second), 0, "nothing is lost in a switchover");
}
