//! Scenarios in which an administrator pauses automatic failovers, or changes a group.

use std::time::Duration;

use super::service::change_service;
use super::{QUICK, SIZE, World, world};

const ANNOTATION: &str = "vedette.dev/paused-until";

fn paused(seed: u64, millis: &str) -> World {
    let mut world = world(seed, QUICK);
    world.wait_until_started();
    world.run_for(Duration::from_secs(5));
    world.command(0, &["SENTINEL", "PAUSE", "g", millis]);
    world.wait_for("the Service has the pause", 5, |world| {
        world.api.services["redis"].annotations.contains_key(ANNOTATION)
    });
    world.run_for(Duration::from_secs(1));
    world
}

fn assert_no_failover(world: &mut World) {
    world.run_for(Duration::from_secs(60));
    assert!((0..SIZE).all(|at| world.switches(at) == 0));
    assert!(
        !world.api.events.iter().any(|event| event.starts_with("FailoverStarted")),
        "{:?}",
        world.api.events
    );
}

fn wait_for_failover(world: &mut World, seconds: u64) {
    world.wait_for("a new primary", seconds, |world| world.agree_on(1) || world.agree_on(2));
}

#[test]
fn a_pause_outlasts_the_members_and_ends_with_a_resume() {
    let mut world = paused(40, "600000");
    for at in 0..SIZE {
        world.kill_daemon(at);
    }
    world.kill_container(0);
    for at in 0..SIZE {
        world.start_daemon(at, SIZE);
    }
    assert_no_failover(&mut world);
    world.command(1, &["SENTINEL", "RESUME", "g"]);
    wait_for_failover(&mut world, 20);
    assert!(!world.api.services["redis"].annotations.contains_key(ANNOTATION));
}

#[test]
fn a_pause_ends_a_failover_that_waits_for_a_candidate() {
    let mut world = world(44, QUICK);
    world.has_boot_guard = true;
    world.wait_until_started();
    (0..3).rev().for_each(|pod| world.kill_container(pod));
    world.start_container(1, false);
    world.wait_for("a member holds the Lease", 20, |world| {
        world.lease().is_some_and(|lease| lease.holder.is_some())
    });
    world.command(0, &["SENTINEL", "PAUSE", "g", "600000"]);
    world.run_for(Duration::from_secs(90));
    assert!(!world.pods[1].redis.as_ref().unwrap().is_primary());
    world.command(0, &["SENTINEL", "RESUME", "g"]);
    world.wait_for("it is promoted", 90, |world| world.pods[1].redis.as_ref().unwrap().is_primary());
}

#[test]
fn a_pause_expires() {
    let mut world = paused(41, "70000");
    world.kill_container(0);
    assert_no_failover(&mut world);
    wait_for_failover(&mut world, 30);
}

#[test]
fn a_switchover_works_during_a_pause() {
    let mut world = paused(42, "600000");
    assert_eq!(world.command(0, &["SENTINEL", "FAILOVER", "g"]).unwrap().text(), Some("OK"));
    wait_for_failover(&mut world, 10);
    assert!(world.api.services["redis"].annotations.contains_key(ANNOTATION));
}

#[test]
fn a_change_that_would_not_last_names_the_right_place() {
    let mut world = world(43, QUICK);
    world.wait_until_started();
    let check = |world: &mut World, word| {
        world.command(0, &["SENTINEL", "CHECK-SET", "g", word]).unwrap().text().unwrap().to_owned()
    };
    assert_eq!(check(&mut world, "down-after-milliseconds"), "ONCE");
    assert!(check(&mut world, "remove").ends_with("kubectl label service redis vedette.dev/group-"));
    assert!(check(&mut world, "monitor").contains("'vedette.dev/group=g'"));
    change_service(&mut world, |service| {
        service.labels.insert("app.kubernetes.io/managed-by".to_owned(), "vedette-operator".to_owned());
    });
    world.run_for(Duration::from_secs(1));
    assert!(check(&mut world, "down-after-milliseconds").contains("spec.failover.downAfter"));
}
