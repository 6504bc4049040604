//! Before this daemon demotes the old primary early, a majority of the daemons must consent.

use super::roles::{announce_switch, failed_over, slaveof_count};
use super::*;

/// The other daemons may have elected a leader that promoted the old primary again. This daemon can reach the
/// old primary before it learns of that.
#[test]
fn no_primary_is_demoted_early_without_the_consent_of_a_majority() {
    let mut world = failed_over();
    announce_switch(&mut world);
    for port in [PEER_A, PEER_B] {
        world.kill(port);
    }
    world.revive(PRIMARY);
    world.run(800);
    assert_eq!(slaveof_count(&world, PRIMARY), 0, "no daemon answers");
    for port in [PEER_A, PEER_B] {
        world.revive(port);
    }
    let refusals: [fn(&mut Fake); 3] = [
        |fake| fake.reported_primary.0 = PRIMARY,
        |fake| fake.reported_primary.1 = 2,
        |fake| fake.flags = "s_down,master",
    ];
    for refuse in refusals {
        for port in [PEER_A, PEER_B] {
            let fake = world.fake(port);
            (fake.reported_primary, fake.flags) = ((REPLICA_A, 1), "master");
            refuse(fake);
        }
        world.run(800);
        assert_eq!(slaveof_count(&world, PRIMARY), 0, "{:#?}", world.sent);
    }
    world.fake(PEER_B).flags = "master";
    world.run(500);
    assert_eq!(slaveof_count(&world, PRIMARY), 1, "one of two is enough");
}

/// A daemon that gave a vote learns the result of that election later than others do.
#[test]
fn a_daemon_that_voted_in_a_later_epoch_does_not_consent() {
    let mut world = failed_over();
    announce_switch(&mut world);
    world.peers_answer(&opinion(false, &id('b'), 2));
    world.revive(PRIMARY);
    world.run(2_000);
    assert_eq!(slaveof_count(&world, PRIMARY), 0);
    let asked = format!("{PEER_A}: SENTINEL is-master-down-by-addr 127.0.0.1 {REPLICA_A} 0 {}", id('a'));
    assert!(world.sent.contains(&asked), "{:#?}", world.sent);
    world.fake(PEER_B).opinion = opinion(false, &id('b'), 1);
    world.run(500);
    assert_eq!(slaveof_count(&world, PRIMARY), 1, "one of two is enough");
}

/// SENTINEL FAILOVER needs no votes, so a majority may not know of that failover.
#[test]
fn a_failover_of_one_daemon_prevents_the_demotion_despite_a_majority() {
    let mut world = failed_over();
    announce_switch(&mut world);
    world.fake(PEER_A).flags = "master,failover_in_progress";
    world.revive(PRIMARY);
    world.run(1_000);
    assert_eq!(slaveof_count(&world, PRIMARY), 0);
    world.fake(PEER_A).flags = "master";
    world.fake(PEER_A).reported_primary = (PRIMARY, 2);
    world.run(1_000);
    assert_eq!(slaveof_count(&world, PRIMARY), 0);
    world.fake(PEER_A).reported_primary = (REPLICA_A, 1);
    world.run(500);
    assert_eq!(slaveof_count(&world, PRIMARY), 1);
}

#[test]
fn daemons_that_were_reachable_in_the_last_minute_are_waited_for() {
    let mut world = failed_over();
    world.run(2_000);
    announce_switch(&mut world);
    world.kill(PEER_A);
    world.run(50_000);
    assert!(world.saw(&format!("+sdown sentinel {}", id('b'))), "{:#?}", world.events);
    world.revive(PRIMARY);
    world.run(7_000);
    assert_eq!(slaveof_count(&world, PRIMARY), 0, "the missing daemon may have promoted the old primary");
    world.revive(PEER_A);
    world.run(1_500);
    assert_eq!(slaveof_count(&world, PRIMARY), 1);

    let mut world = failed_over();
    announce_switch(&mut world);
    world.kill(PEER_A);
    world.run(63_000);
    world.revive(PRIMARY);
    world.run(2_000);
    assert_eq!(slaveof_count(&world, PRIMARY), 1, "the missing daemon no longer counts");
}

/// The old primary restarts and loads its data. Until it is ready it refuses SLAVEOF, which is repeated.
fn comes_back_loading(world: &mut World) {
    let fake = world.fake(PRIMARY);
    (fake.loading, fake.run_id, fake.history) = (true, id('d'), ('d', '1'));
    world.revive(PRIMARY);
}

#[test]
fn old_consent_does_not_count() {
    // One of the two daemons was asked for its consent before the previous SLAVEOF, and its consent is
    // unused.
    for freeze_after in [530, 630] {
        let mut world = failed_over();
        announce_switch(&mut world);
        comes_back_loading(&mut world);
        world.run(freeze_after);
        let before = slaveof_count(&world, PRIMARY);
        assert!(before > 1, "{:#?}", world.sent);
        world.kill(PRIMARY);
        world.peers_report(PRIMARY, 2);
        world.run(600);
        assert!(!world.saw("+sdown slave 127.0.0.1:6379"));
        world.revive(PRIMARY);
        world.run(2_000);
        assert_eq!(slaveof_count(&world, PRIMARY), before);
    }
}

/// Consent that is given before the next SLAVEOF is due doesn't cover a failover that begins in between.
#[test]
fn consent_is_not_requested_ahead_of_time() {
    let mut world = failed_over();
    announce_switch(&mut world);
    comes_back_loading(&mut world);
    world.run(500);
    let before = slaveof_count(&world, PRIMARY);
    assert!(before > 1, "{:#?}", world.sent);
    while slaveof_count(&world, PRIMARY) == before {
        world.run(1);
    }
    world.run(20);
    world.fake(PEER_A).flags = "master,failover_in_progress";
    world.run(1_000);
    assert_eq!(slaveof_count(&world, PRIMARY), before + 1);
}

/// A hello has announced a new primary. This daemon's file lists `known` of the other daemons.
fn switched_by_hello(known: usize) -> World {
    let mut settings = settings();
    settings.groups[0].known_sentinels.truncate(known);
    let mut world = World::new(settings);
    world.run(3_000);
    world.fake(REPLICA_A).follows = None;
    world.fake(REPLICA_A).history = ('e', '1');
    world.peers_report(REPLICA_A, 1);
    world.receive_hello(&format!("127.0.0.1,{PEER_A},{},1,mymaster,127.0.0.1,{REPLICA_A},1", id('b')));
    assert!(world.saw("+switch-master mymaster 127.0.0.1 6379 127.0.0.1 6380"), "{:#?}", world.events);
    world
}

#[test]
fn a_daemon_that_knows_no_others_waits_until_they_have_announced_themselves() {
    let mut world = switched_by_hello(0);
    world.run(900);
    assert_eq!(slaveof_count(&world, PRIMARY), 0, "an unknown daemon may have promoted it since");
    world.run(500);
    assert_eq!(slaveof_count(&world, PRIMARY), 1);

    let mut world = switched_by_hello(2);
    world.run(500);
    assert_eq!(slaveof_count(&world, PRIMARY), 1, "the file lists the other daemons");
}

#[test]
fn a_daemon_that_is_adopting_another_primary_does_not_consent() {
    let mut world = World::new(settings());
    world.run(3_000);
    let flags = |world: &mut World| {
        world.ask(&["sentinel", "master", "mymaster"]).field("flags").map(str::to_owned).unwrap()
    };
    assert_eq!(flags(&mut world), "master");
    world.disk = None;
    world.fake(REPLICA_A).follows = None;
    world.receive_hello(&format!("127.0.0.1,{PEER_A},{},1,mymaster,127.0.0.1,{REPLICA_A},1", id('b')));
    assert_eq!(flags(&mut world), "master,failover_in_progress");
    let save = world.unsaved.pop().unwrap();
    world.handle(Input::Persisted { upto: save, ok: true });
    assert!(world.saw("+switch-master mymaster 127.0.0.1 6379 127.0.0.1 6380"), "{:#?}", world.events);
    assert_eq!(flags(&mut world), "master");
}
