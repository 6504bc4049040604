//! What a daemon keeps after SENTINEL RESET, or after the loss of its configuration file.

use super::*;
use crate::types::machine::Machine;

/// In this fleet a failover stays in its last step for a moment, because the second replica can't be reconfigured.
fn promoting() -> World {
    let mut world = World::new(settings());
    world.fake(REPLICA_B).priority = 0;
    world.fake(REPLICA_B).linked = false;
    world.run(3_000);
    world.peers_answer(&opinion(true, &id('a'), 1));
    world
}

#[test]
fn a_reset_keeps_an_announced_promotion() {
    let mut world = promoting();
    world.kill(PRIMARY);
    world.until("+slave-reconf-inprog");
    assert!(world.saw("+promoted-slave") && !world.saw("+switch-master"), "{:#?}", world.events);
    assert_eq!(world.ask(&["sentinel", "reset", "*"]), Reply::Int(1));
    assert!(world.saw("+switch-master mymaster 127.0.0.1 6379 127.0.0.1 6380"), "{:#?}", world.events);
    assert!(world.saw("+reset-master master mymaster 127.0.0.1 6380"), "{:#?}", world.events);
    let saved = &world.engine.snapshot().groups[0];
    assert_eq!((saved.primary.port, saved.config_epoch), (REPLICA_A, 1), "one primary for the epoch");
}

#[test]
fn a_reset_keeps_a_promotion_that_is_being_saved() {
    let mut world = promoting();
    world.disk = None;
    world.kill(PRIMARY);
    world.run(2_000);
    let vote = world.unsaved.pop().unwrap();
    world.handle(Input::Persisted { upto: vote, ok: true });
    world.run(1_000);
    assert!(world.saw("-role-change slave") && !world.saw("+promoted-slave"), "{:#?}", world.events);
    let commit = world.unsaved.pop().unwrap();
    world.ask(&["sentinel", "reset", "*"]);
    let held = |world: &World| {
        let saved = &world.engine.snapshot().groups[0];
        (saved.primary.port, saved.config_epoch)
    };
    assert_eq!(held(&world), (REPLICA_A, 1), "the file may contain it already");
    assert!(!world.saw("+switch-master"), "it is announced after the save");
    world.handle(Input::Persisted { upto: commit, ok: true });
    assert!(world.saw("+switch-master mymaster 127.0.0.1 6379 127.0.0.1 6380"), "{:#?}", world.events);
    assert_eq!(held(&world), (REPLICA_A, 1));
}

#[test]
fn a_reset_keeps_a_newer_configuration_that_is_being_saved() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.disk = None;
    world.fake(REPLICA_A).follows = None;
    world.receive_hello(&format!("127.0.0.1,{PEER_A},{},3,mymaster,127.0.0.1,{REPLICA_A},3", id('b')));
    let save = world.unsaved.pop().unwrap();
    world.ask(&["sentinel", "reset", "*"]);
    world.handle(Input::Persisted { upto: save, ok: true });
    assert!(world.saw("+switch-master mymaster 127.0.0.1 6379 127.0.0.1 6380"), "{:#?}", world.events);
}

#[test]
fn a_replica_that_another_leader_promotes_meanwhile_is_not_reconfigured() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.peers_answer(&opinion(true, &id('a'), 1));
    world.fake(REPLICA_B).follows = None;
    world.run(11_000);
    world.fake(REPLICA_B).follows = Some(PRIMARY);
    world.run(11_000);
    // It becomes a primary while the failover is running, and lacks writes.
    world.fake(REPLICA_B).offset = 90;
    world.fake(REPLICA_A).extra = "db0:keys=1\r\n".to_owned();
    world.kill(PRIMARY);
    world.fake(REPLICA_B).follows = None;
    world.run(5_000);
    assert!(world.saw("+promoted-slave slave 127.0.0.1:6380"), "{:#?}", world.events);
    assert!(world.saw("+switch-master"), "the failover doesn't wait for it: {:#?}", world.events);
    assert!(!world.saw("+slave-reconf-sent"), "{:#?}", world.events);
    assert!(world.fake(REPLICA_B).follows.is_none());
    world.run(40_000);
    assert!(
        world.saw("+convert-to-slave slave 127.0.0.1:6381"),
        "after Sentinel's wait: {:#?}",
        world.events
    );
}

#[test]
fn an_own_hello_with_an_older_id_adds_no_daemon() {
    let mut world = World::new(settings());
    world.run(3_000);
    let peers = |world: &World| world.engine.snapshot().groups[0].known_sentinels.len();
    assert_eq!(peers(&world), 2);
    world.unknown_daemons_answer = true;
    let port = 26379;
    world.receive_hello(&format!("127.0.0.1,{port},{},0,mymaster,127.0.0.1,{PRIMARY},0", id('e')));
    assert_eq!(peers(&world), 2, "its own address");
    world.receive_hello(&format!("127.0.0.1,{},{},0,mymaster,127.0.0.1,{PRIMARY},0", port + 7, id('e')));
    assert_eq!(peers(&world), 3, "the address of another daemon");
}
