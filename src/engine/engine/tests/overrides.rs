//! SENTINEL FAILOVER with ACCEPT-LOSS, while this daemon makes an attempt of its own.

use super::*;

const OVERRIDE: [&str; 6] = ["SENTINEL", "FAILOVER", "mymaster", "TO", "127.0.0.1:6380", "ACCEPT-LOSS"];
const INPROG: Reply = Reply::err("INPROG Failover already in progress");

/// The primary is down, and both replicas have this priority. Runs until `event`. The peers vote for `leader`.
fn attempting(priority: u32, leader: &str, event: &str, change: fn(&mut World)) -> World {
    let mut world = World::new(settings());
    for port in [REPLICA_A, REPLICA_B] {
        world.fake(port).priority = priority;
    }
    world.run(11_000);
    world.peers_answer(&opinion(true, leader, 1));
    change(&mut world);
    world.kill(PRIMARY);
    world.until(event);
    world
}

#[test]
fn an_override_replaces_an_election() {
    let mut world = attempting(0, "*", "+try-failover", |_| {});
    assert_eq!(world.ask(&OVERRIDE[..5]), INPROG, "without ACCEPT-LOSS the reply is redis-sentinel's");
    world.send_command(&OVERRIDE);
    world.until("+switch-master mymaster 127.0.0.1 6379 127.0.0.1 6380");
    assert_eq!(world.replies.pop().unwrap().1, Reply::OK);
    assert_eq!(world.engine.snapshot().groups[0].config_epoch, 2, "the override has an epoch of its own");
}

#[test]
fn a_refused_override_leaves_the_election_running() {
    let mut world = attempting(0, "*", "+try-failover", |world| world.kill(REPLICA_A));
    assert_eq!(world.ask(&OVERRIDE), Reply::err("NOGOODSLAVE No suitable replica to promote"));
    world.until("-failover-abort-not-elected");
}

#[test]
fn an_attempt_that_has_chosen_a_replica_is_not_replaced() {
    let mut world = attempting(100, &id('a'), "+failover-state-wait-promotion", |world| {
        world.fake(REPLICA_B).offset = 200;
        world.fake(REPLICA_B).ignores_slaveof = true;
    });
    assert_eq!(world.ask(&OVERRIDE), INPROG);
}

#[test]
fn an_override_does_not_replace_another_one() {
    let mut world = attempting(0, "*", "+try-failover", |_| {});
    // The first override waits for the disk, and so chooses no replica.
    world.disk = None;
    world.send_command(&OVERRIDE);
    world.run(1_500);
    assert_eq!(world.ask(&OVERRIDE), INPROG);
}

#[test]
fn of_two_overrides_with_one_epoch_that_of_the_majority_stays() {
    let mut world = attempting(0, "*", "+try-failover", |_| {});
    world.send_command(&OVERRIDE);
    world.until("+switch-master");
    // Another daemon has promoted the other replica, and the third one follows it.
    world.fake(REPLICA_B).follows = None;
    world.peers_answer(&opinion(false, "*", 0));
    world.peers_report(REPLICA_B, 2);
    world.sent.clear();
    for _ in 0..40 {
        for (port, letter) in [(PEER_A, 'b'), (PEER_B, 'c')] {
            let hello = format!("127.0.0.1,{port},{},2,mymaster,127.0.0.1,{REPLICA_B},2", id(letter));
            world.receive_hello_at(REPLICA_B, &hello);
        }
        world.run(1_000);
    }
    assert!(!world.sent.iter().any(|line| line.starts_with("6381: SLAVEOF")), "{:#?}", world.events);
    assert!(world.saw("+switch-master mymaster 127.0.0.1 6380 127.0.0.1 6381"), "{:#?}", world.events);
}
