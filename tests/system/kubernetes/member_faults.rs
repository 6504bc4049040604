//! Members that exit, are paused or restart, both while idle and while they hold a claim.

use rustix::process::Signal;

use crate::k8s::Member;
use crate::k8s::member::three_more;
use crate::k8s::world::{GROUP, World};
use crate::support::poll::holds_until;
use crate::support::{eventually, poll};

/// Kills the primary while a replica is stopped. The claimant waits for that replica. Returns the claimant's
/// number and the Pod of the stopped replica.
fn start_failover(world: &World, first: &str) -> (usize, String) {
    let other = world.pods().into_iter().map(|(pod, ..)| pod).find(|pod| *pod != first).unwrap();
    world.kubelet.pause(&other);
    world.kubelet.kill_and_hold(first);
    let holder = poll("a claim", || world.holder().ok_or("there is no claim"));
    let claimant =
        world.members.iter().position(|member| holder.starts_with(&member.id())).expect("a member");
    (claimant, other)
}

/// Lets all data nodes run again, and waits until all agree on another primary.
fn finish_failover(world: &World, first: &str, silent: &str) {
    poll("another primary", || world.selects_another_than(first));
    world.kubelet.signal(silent, Signal::CONT);
    world.kubelet.release(first);
    world.wait_for_other_primary(first);
}

#[test]
fn a_claimant_that_gets_sigterm_hands_the_failover_over() {
    let mut world = World::new(0);
    let first = world.wait_for_primary();
    let switches = world.switches();
    let (claimant, silent) = start_failover(&world, &first);
    let status = world.members[claimant].terminate();
    assert!(status.success(), "{status}");
    finish_failover(&world, &first, &silent);
    world.wait_for_switches(&switches, 1);
    // The new process has the same member name.
    world.members[claimant].start();
    world.wait_for_primary();
}

#[test]
fn another_member_continues_the_failover_of_a_killed_claimant() {
    let mut world = World::new(0);
    let first = world.wait_for_primary();
    let switches = world.switches();
    let (claimant, silent) = start_failover(&world, &first);
    world.members[claimant].kill();
    finish_failover(&world, &first, &silent);
    world.wait_for_switches(&switches, 1);
    world.members[claimant].start();
    world.wait_for_primary();
}

#[test]
fn a_claimant_that_was_stopped_for_longer_than_its_claim_changes_nothing() {
    let mut world = World::new(0);
    let first = world.wait_for_primary();
    let (claimant, silent) = start_failover(&world, &first);
    world.members[claimant].process().pause();
    poll("another primary", || world.selects_another_than(&first));
    let (epoch, primary) = (world.epoch(), world.primary());
    // Its claim has expired, and another member has finished the failover.
    let others = world.running().filter(|member| member.name() != world.members[claimant].name());
    holds_until("the Service stays", || world.primary() == primary, three_more(others, Member::renewals));
    world.members[claimant].process().signal(Signal::CONT);
    finish_failover(&world, &first, &silent);
    assert!(world.epoch() >= epoch, "the epoch must not decrease");
}

#[test]
fn a_rolling_restart_of_the_members_changes_nothing() {
    let mut world = World::new(0);
    let first = world.wait_for_primary();
    let writer = world.service_writer();
    writer.wait_for_writes();
    let (switches, epoch) = (world.switches(), world.epoch());
    for number in 0..world.members.len() {
        let status = world.members[number].terminate();
        assert!(status.success(), "{status}");
        world.members[number].start();
        assert_eq!(world.wait_for_primary(), first);
    }
    writer.wait_for_writes();
    assert_eq!(world.epoch(), epoch);
    world.wait_for_switches(&switches, 0);
}

#[test]
fn members_that_were_all_killed_know_the_primary_after_the_restart() {
    let mut world = World::new(0);
    let first = world.wait_for_primary();
    world.crash_primary(&first);
    let second = world.wait_for_other_primary(&first);
    let epoch = world.epoch();
    world.members.iter_mut().for_each(|member| member.kill());
    world.members.iter_mut().for_each(|member| member.start());
    assert_eq!(world.wait_for_primary(), second);
    assert_eq!(world.epoch(), epoch);
    for member in world.running() {
        assert_eq!(member.master(GROUP)["config-epoch"], epoch.to_string());
    }
}

#[test]
fn new_replicas_are_added_and_deleted_ones_removed() {
    let world = World::new(2);
    let first = world.wait_for_primary();
    for (size, replicas) in [(5, "4"), (2, "1")] {
        world.scale(size);
        poll("all members know the expected number of replicas", || {
            let known: Vec<_> = world
                .running()
                .map(|member| member.master(GROUP).remove("num-slaves").unwrap_or_default())
                .collect();
            if known.iter().all(|known| known == replicas) {
                world.agreed()
            } else {
                Err(format!("{known:?}"))
            }
        });
    }
    // The Pods with the highest ordinals are deleted. If one of them is the primary, another Pod takes over.
    assert!(["redis-0", "redis-1"].contains(&world.wait_for_primary().as_str()), "{first}");
}

#[test]
fn at_rest_only_the_member_leases_are_written() {
    let world = World::new(0);
    world.wait_for_primary();
    let versions = || {
        let lease = world.group_lease().and_then(|lease| lease.metadata.resource_version);
        (lease, world.service().metadata.resource_version)
    };
    // Shortly after the start of a new group, a repair may still record the replication id of its primary.
    let before = poll("nothing is written for a while", || {
        let before = versions();
        eventually("the members renew their Leases", three_more(world.running(), Member::renewals));
        if versions() == before { Ok(before) } else { Err(before) }
    });
    let renewed = three_more(world.running(), Member::renewals);
    holds_until("group Lease and Service stay as they are", || versions() == before, renewed);
}
