//! `fast-down-after-milliseconds`: which evidence it needs, and what ends it.

use super::*;
use crate::types::machine::Machine;

/// The evidence must last this long, in milliseconds. `down-after-milliseconds` is ten times as long.
const AFTER: u64 = 100;

fn world() -> World {
    world_with(settings())
}

fn world_with(settings: Settings) -> World {
    let name = settings.groups[0].name.clone();
    let fast_down_after = [(name, Duration::from_millis(AFTER))].into();
    let mut world = World::on(Node { port: 26379, fast_down_after, ..Node::default() }, settings);
    world.run(5_000);
    world
}

/// The primary's process ends, and the replicas lose their link to it.
fn kill_primary(world: &mut World) {
    unlink(world, &[REPLICA_A, REPLICA_B]);
    world.kill(PRIMARY);
}

fn unlink(world: &mut World, replicas: &[u16]) {
    for port in replicas {
        world.fake(*port).linked = false;
        world.show(*port, "master_link_down_since_seconds:0");
    }
}

fn asked_if_down(world: &mut World) -> Reply {
    let reply = world.ask(&["SENTINEL", "is-master-down-by-addr", "127.0.0.1", "6379", "0", "*"]);
    reply.elements().unwrap()[0].clone()
}

#[test]
fn a_primary_that_refuses_connections_and_lost_all_replicas_is_down() {
    let mut world = world();
    kill_primary(&mut world);
    world.run(AFTER - 1);
    assert!(!world.saw("+sdown"), "{:?}", world.events);
    assert_eq!(asked_if_down(&mut world), Reply::Int(0));
    world.run(60);
    assert_eq!(world.events.last().unwrap(), "+sdown master mymaster 127.0.0.1 6379");
    assert_eq!(asked_if_down(&mut world), Reply::Int(1));
    assert!(world.engine.view(world.now).groups[0].fast_down);
}

#[test]
fn it_is_disabled_by_default() {
    let mut world = World::new(settings());
    world.run(5_000);
    kill_primary(&mut world);
    world.run(900);
    assert!(!world.saw("+sdown"));
}

#[test]
fn odown_still_needs_a_quorum() {
    let mut world = world();
    kill_primary(&mut world);
    world.run(800);
    assert!(world.saw("+sdown master") && !world.saw("+odown"), "{:?}", world.events);
    world.peers_answer(&opinion(true, "*", 0));
    world.run(1_000);
    assert!(world.saw("+odown master mymaster 127.0.0.1 6379 #quorum"), "{:?}", world.events);
}

#[test]
fn one_linked_replica_prevents_sdown() {
    let mut world = world();
    unlink(&mut world, &[REPLICA_A]);
    world.kill(PRIMARY);
    world.run(900);
    assert!(!world.saw("+sdown"));
}

#[test]
fn without_replicas_there_is_no_evidence() {
    let mut alone = settings();
    alone.groups[0].known_replicas.clear();
    let mut world = world_with(alone);
    world.kill(PRIMARY);
    world.run(900);
    assert!(!world.saw("+sdown"));
    // The same if the replicas are unreachable, too.
    let mut world = self::world();
    for port in [REPLICA_A, REPLICA_B, PRIMARY] {
        world.kill(port);
    }
    world.run(900);
    assert!(!world.saw("+sdown"));
}

#[test]
fn silence_is_no_evidence() {
    let mut world = world();
    world.fake(PRIMARY).refuses = false;
    kill_primary(&mut world);
    world.run(900);
    assert!(!world.saw("+sdown"));
    // A single refused connection isn't enough either.
    let mut world = self::world();
    kill_primary(&mut world);
    world.fake(PRIMARY).refuses = false;
    world.run(900);
    assert!(!world.saw("+sdown"));
}

#[test]
fn a_connected_replica_that_is_silent_prevents_sdown() {
    let mut world = world();
    world.fake(REPLICA_B).up = false;
    kill_primary(&mut world);
    world.run(900);
    assert!(!world.saw("+sdown"));
}

#[test]
fn an_unreachable_replica_is_ignored() {
    let mut world = world();
    world.kill(REPLICA_B);
    kill_primary(&mut world);
    world.run(AFTER + 60);
    assert!(world.saw("+sdown master"), "{:?}", world.events);
}

#[test]
fn a_replica_of_another_primary_is_no_evidence() {
    let mut world = world();
    world.fake(REPLICA_B).follows = Some(7777);
    kill_primary(&mut world);
    world.run(900);
    assert!(!world.saw("+sdown"));
}

#[test]
fn an_accepted_connection_ends_sdown() {
    let mut world = world();
    kill_primary(&mut world);
    world.run(AFTER + 60);
    assert!(world.saw("+sdown master"));
    world.fake(PRIMARY).up = true;
    world.run(60);
    assert!(world.saw("-sdown master"), "{:?}", world.events);
    assert_eq!(asked_if_down(&mut world), Reply::Int(0));
}

#[test]
fn an_accepted_connection_restarts_the_period() {
    let mut world = world();
    kill_primary(&mut world);
    world.run(AFTER - 10);
    world.fake(PRIMARY).up = true;
    world.run(30);
    world.kill(PRIMARY);
    world.run(AFTER - 1);
    assert!(!world.saw("+sdown"), "{:?}", world.events);
    world.run(60);
    assert!(world.saw("+sdown"));
}

#[test]
fn a_replica_that_is_linked_again_ends_sdown() {
    let mut world = world();
    kill_primary(&mut world);
    world.run(AFTER + 60);
    assert!(world.saw("+sdown master"));
    world.fake(REPLICA_A).linked = true;
    world.run(60);
    assert!(world.saw("-sdown master"), "{:?}", world.events);
}

#[test]
fn after_down_after_milliseconds_connections_are_retried_as_without_it() {
    let tries = |world: &mut World| {
        let before = world.conns.keys().next_back().copied().unwrap().0;
        world.run(10_000);
        world.conns.keys().next_back().unwrap().0 - before
    };
    let mut slow = World::new(settings());
    slow.run(5_000);
    let mut fast = world();
    for world in [&mut slow, &mut fast] {
        kill_primary(world);
        world.run(1_500);
    }
    assert_eq!(tries(&mut fast), tries(&mut slow));
}
