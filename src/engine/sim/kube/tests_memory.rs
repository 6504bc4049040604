//! Scenarios of outdated knowledge: about an earlier process of a data node, and about commits that a Lease
//! no longer contains.

use std::time::Duration;

use super::run::{SIZE, without_daemons, world};
use super::tests::{QUICK, claimant};
use super::world::World;

#[test]
fn a_restarted_primary_is_not_down_because_its_last_process_was() {
    let mut world = world(31, QUICK);
    world.wait_until_started();
    for pod in 0..3 {
        world.kill_container(pod);
    }
    world.run_for(Duration::from_secs(5));
    let holder = 0;
    let primary = world.pods[0].ip.clone();
    let others: Vec<String> =
        (0..SIZE).filter(|at| *at != holder).map(|at| world.daemons[at].ip.clone()).collect();
    // For a while the other members can't reach the restarted primary.
    for other in &others {
        world.cut_path(other, &primary);
    }
    let before = world.lease().unwrap().epoch();
    world.start_container(0, false);
    world.wait_for("the primary again", 60, |world| {
        world.lease().is_some_and(|lease| lease.epoch() > before && lease.holder.is_none())
    });
    let lease = world.lease().unwrap();
    assert_eq!(lease.primary.as_ref().unwrap().instance.pod, "redis-0");
    for pod in 1..3 {
        world.start_container(pod, false);
    }
    // Shorter than `down-after-milliseconds`.
    world.run_for(Duration::from_millis(900));
    world.assert_rules_hold();
    if world.lease().unwrap().epoch() != lease.epoch() {
        world.fail("a second failover");
    }
}

#[test]
fn a_lease_restored_from_a_backup_does_not_restore_the_old_primary() {
    let mut world = world(32, QUICK);
    world.wait_until_started();
    let backup = world.api.lease("v-group-g").unwrap().fields;
    world.kill_container(0);
    world.wait_for("a new primary", 10, |world| world.agree_on(1) || world.agree_on(2));
    let new = if world.agree_on(1) { 1 } else { 2 };
    world.start_container(0, false);
    world.wait_for("the old primary follows", 30, |world| world.agree_on(new));
    let before = world.lease().unwrap().epoch();
    let commands = world.rules.commands.len();
    world.rules.allow_lower_epochs();
    let seen = world.api.put_lease("v-group-g", backup);
    world.notify_watches(&seen);
    world.run_for(Duration::from_secs(1));
    for at in 0..SIZE {
        let answer = world.command(at, &["SENTINEL", "CKQUORUM", "g"]).unwrap();
        assert!(answer.text().unwrap().contains("reset to an older state"), "{answer:?}");
    }
    world.wait_for("a Lease that is up to date", 30, |world| {
        world.agree_on(new) && world.lease().is_some_and(|lease| lease.epoch() > before)
    });
    assert_eq!(world.rules.commands.len(), commands, "no role is changed");
    for at in 0..SIZE {
        assert_eq!(world.switches(at), 1);
    }
}

#[test]
fn a_foreign_pod_that_a_new_lease_records_belongs_to_the_group() {
    let mut world = world(33, QUICK);
    world.has_boot_guard = true;
    world.wait_until_started();
    let foreign = world.add_pod(None);
    assert!(world.write(foreign, 1000));
    world.ask_node(foreign, &["REPLICAOF", "10.255.255.255", "1"]);
    let reported =
        |world: &World| world.api.events.iter().filter(|event| event.starts_with("DataDiverged")).count();
    world.wait_for("each member reports it and leaves it unchanged", 120, |world| reported(world) == SIZE);
    let seen = world.api.delete_lease("v-group-g");
    world.notify_watches(&seen);
    world.wait_for("it follows", 60, |world| world.agree_on(0));
    world.kill_container(foreign);
    world.run_for(Duration::from_secs(1));
    world.start_container(foreign, false);
    world.wait_for("it follows again", 60, |world| world.agree_on(0));
}

/// A first primary was committed. Then all members end, the Lease is deleted, and the Service has no epoch.
fn lose_first_commit(seed: u64) -> (World, u64, usize) {
    let mut world = world(seed, QUICK);
    world.wait_for("a first commit", 60, |world| world.lease().is_some_and(|lease| lease.primary.is_some()));
    let (epoch, first_claimant) = (world.lease().unwrap().epoch(), claimant(&world).unwrap());
    for at in 0..SIZE {
        world.kill_daemon(at);
    }
    world.api.delete_lease("v-group-g");
    world.api.services.get_mut("redis").unwrap().annotations.remove("vedette.dev/epoch");
    world.rules.allow_lower_epochs();
    (world, epoch, first_claimant)
}

#[test]
fn a_new_lease_has_a_higher_epoch_than_a_lost_first_commit() {
    // With only the first claimant, or without it.
    for alone in [true, false] {
        let (mut world, epoch, first_claimant) = lose_first_commit(34);
        for at in (0..SIZE).filter(|at| (*at == first_claimant) == alone) {
            world.start_daemon(at, SIZE);
        }
        let has_primary = |world: &World| world.lease().is_some_and(|lease| lease.primary.is_some());
        world.wait_for("another commit", 60, has_primary);
        let later = world.lease().unwrap().epoch();
        assert!(later > epoch, "{later} after {epoch}");
    }
}

/// The Pod with the data is being recreated while its group is recorded for the first time, and nothing
/// indicates that it exists.
#[test]
fn data_missing_at_the_first_commit_are_used_after_the_lease_is_deleted() {
    let mut world = without_daemons(35, QUICK);
    world.has_boot_guard = true;
    world.delete_pod(0);
    for pod in 1..3 {
        world.recreate_pod(pod, true);
    }
    for at in 0..SIZE {
        world.start_daemon(at, SIZE);
    }
    let empty = |world: &World| {
        let lease = world.lease();
        lease.is_some_and(|lease| lease.primary.is_some() && lease.holder.is_none())
    };
    world.wait_for("an empty primary", 60, empty);
    world.recreate_pod(0, false);
    let reported = |world: &World| {
        world.api.events.iter().any(|event| event.starts_with("DataDiverged g: Pod 'redis-0' "))
    };
    world.wait_for("an Event reports it", 120, reported);
    let seen = world.api.delete_lease("v-group-g");
    world.notify_watches(&seen);
    world.wait_for("the Pod with the data is the primary", 60, |world| world.agree_on(0));
    assert!(world.pods.iter().all(|pod| pod.redis.as_ref().is_some_and(|redis| redis.data().len() == 3)));
}
