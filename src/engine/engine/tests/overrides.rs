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

#[test]
fn the_last_daemon_can_force_a_failover_at_any_time() {
    for wait in (0..12_000).step_by(1500) {
        let mut world = World::new(settings());
        world.run(40_000);
        [PRIMARY, PEER_A, PEER_B].into_iter().for_each(|port| world.kill(port));
        world.until("+sdown master");
        world.run(wait);
        assert_eq!(world.ask(&OVERRIDE), Reply::OK, "after {wait} ms");
        world.until("+switch-master");
    }
}

#[test]
fn an_override_is_forced_if_the_primary_cannot_hand_over() {
    let faults: [fn(&mut World); 4] = [
        |world| world.fake(REPLICA_A).linked = false,
        |world| world.fake(PRIMARY).offset = 200,
        |world| world.fake(PRIMARY).burst = 100,
        |world| world.fake(PRIMARY).accepts_slaveof = false,
    ];
    let coordinated = [&OVERRIDE[..], &["COORDINATED"]].concat();
    for fault in faults {
        for (words, is_forced) in [(&OVERRIDE[..], true), (&OVERRIDE[..5], false), (&coordinated, false)] {
            let mut world = World::new(settings());
            world.run(11_000);
            fault(&mut world);
            world.send_command(words);
            world.run(7000);
            assert_eq!(world.saw("+switch-master"), is_forced, "{words:?} {:#?}", world.events);
            assert!(!world.fake(PRIMARY).paused);
        }
    }
}

#[test]
fn a_primary_that_has_lost_its_replicas_is_reported_with_the_override() {
    let mut world = World::new(settings());
    let command = |world: &mut World| {
        world.run(11_000);
        world.engine.explain(&["mymaster".to_owned()], world.now).remove(0).checkup.findings.remove(0).command
    };
    world.fake(PRIMARY).extra = "min_slaves_good_slaves:0\r\n".to_owned();
    assert!(command(&mut world).starts_with("vedette switchover mymaster --to 127.0.0.1:6380 --accept-loss"));
    world.kill(REPLICA_B);
    assert_eq!(command(&mut world), "", "the next primary would have no replica either");
}

#[test]
fn a_plain_failover_replaces_a_primary_that_has_lost_its_replicas() {
    let mut world = World::new(settings());
    world.fake(PRIMARY).extra = "min_slaves_good_slaves:2\r\n".to_owned();
    world.run(41_000);
    world.fake(PRIMARY).extra = "min_slaves_good_slaves:0\r\n".to_owned();
    [REPLICA_A, REPLICA_B].into_iter().for_each(|port| world.fake(port).linked = false);
    world.send_command(&OVERRIDE[..3]);
    world.until("+switch-master");
}

#[test]
fn an_override_does_not_force_an_empty_replica_on_a_working_primary() {
    let mut world = World::new(settings());
    world.fake(PRIMARY).extra = "db0:keys=5\r\n".to_owned();
    world.fake(REPLICA_A).linked = false;
    world.run(11_000);
    world.send_command(&OVERRIDE);
    world.run(7000);
    assert!(world.saw("-failover-abort") && !world.saw("+switch-master"), "{:#?}", world.events);
}

#[test]
fn overwrite_outranks_the_failovers_of_unreachable_daemons() {
    let mut world = World::new(settings());
    [PEER_A, PEER_B].into_iter().for_each(|port| world.kill(port));
    world.run(11_000);
    world.send_command(&[&OVERRIDE[..5], &["OVERWRITE"]].concat());
    world.until("+switch-master");
    assert!(world.engine.snapshot().groups[0].config_epoch >= 100);
}

#[test]
fn the_last_replica_is_not_detached_while_the_primary_needs_it() {
    for (fields, is_refused) in [("", false), ("min_slaves_good_slaves:1\r\n", true)] {
        let mut world = World::new(settings());
        world.fake(PRIMARY).extra = fields.to_owned();
        world.kill(REPLICA_B);
        world.run(11_000);
        let reply = world.ask(&["SENTINEL", "DETACH", "mymaster", "127.0.0.1:6380", "CHECK"]);
        assert_eq!(reply != Reply::OK, is_refused, "{reply:?}");
    }
}
