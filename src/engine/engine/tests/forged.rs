//! Forged hellos and vote requests: from a client that can publish on a data node, or that reaches the
//! daemon's port.

use super::*;
use crate::types::input::Secret;

const UNKNOWN: u16 = 6999;
const NEW_PEER: u16 = 26390;

/// A hello with the id of the first daemon.
fn hello(epoch: u64, primary: u16) -> String {
    format!("127.0.0.1,{PEER_A},{},{epoch},mymaster,127.0.0.1,{primary},{epoch}", id('b'))
}

/// The primary of this daemon's configuration, and its epoch.
fn adopted(world: &World) -> (u16, u64) {
    let saved = &world.engine.snapshot().groups[0];
    (saved.primary.port, saved.config_epoch)
}

#[test]
fn a_forged_hello_does_not_change_the_primary() {
    for named in [REPLICA_A, UNKNOWN, PRIMARY] {
        let mut world = World::new(settings());
        world.run(3_000);
        for _ in 0..100 {
            world.receive_hello(&hello(50, named));
            world.run(100);
        }
        assert_eq!(adopted(&world), (PRIMARY, 0), "{named}");
        assert!(!world.connects.contains_key(&UNKNOWN), "it would receive the password");
        assert!(!world.saw("+switch-master"));
    }
}

#[test]
fn forged_hellos_do_not_prevent_a_failover() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.peers_answer(&opinion(true, &id('a'), 51));
    world.kill(PRIMARY);
    for _ in 0..300 {
        world.receive_hello_at(REPLICA_B, &hello(50, UNKNOWN));
        world.run(10);
    }
    assert!(world.saw("+switch-master mymaster 127.0.0.1 6379 127.0.0.1 6380"), "{:#?}", world.events);
}

#[test]
fn a_replica_that_reports_to_be_a_primary_is_adopted_at_once() {
    let mut world = World::new(settings());
    world.run(3_000);
    (world.fake(REPLICA_A).follows, world.fake(REPLICA_A).history) = (None, ('e', '1'));
    world.receive_hello(&hello(1, REPLICA_A));
    assert_eq!(adopted(&world), (REPLICA_A, 1));
}

#[test]
fn but_not_if_it_has_the_history_of_another_group() {
    let mut world = World::new(settings());
    world.run(3_000);
    (world.fake(REPLICA_A).follows, world.fake(REPLICA_A).history) = (None, ('e', 'd'));
    world.receive_hello(&hello(1, REPLICA_A));
    assert_eq!(adopted(&world), (PRIMARY, 0));
    // The replica may have this history because it restarted. Then the other daemons confirm the switch.
    world.peers_report(REPLICA_A, 1);
    world.run(2_000);
    world.receive_hello(&hello(1, REPLICA_A));
    assert_eq!(adopted(&world), (REPLICA_A, 1));
}

#[test]
fn nor_if_it_is_the_former_primary_that_returned() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.peers_answer(&opinion(true, &id('a'), 1));
    world.kill(PRIMARY);
    world.until("+switch-master");
    world.peers_report(REPLICA_A, 1);
    world.fake(REPLICA_A).history = ('e', world.fake(PRIMARY).history.0);
    world.revive(PRIMARY);
    for _ in 0..100 {
        world.receive_hello_at(REPLICA_A, &hello(2, PRIMARY));
        world.run(50);
    }
    assert_eq!(adopted(&world), (REPLICA_A, 1));
}

#[test]
fn a_replica_that_was_promoted_on_the_other_side_of_a_partition_is_adopted() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.kill(REPLICA_B);
    world.ask(&["sentinel", "failover", "mymaster"]);
    world.until("+switch-master");
    world.peers_report(REPLICA_A, 1);
    // There it was promoted instead of the present primary: both continue the same history.
    (world.fake(REPLICA_B).follows, world.fake(REPLICA_B).history) = (None, ('f', '1'));
    world.fake(REPLICA_A).history = ('e', '1');
    world.revive(REPLICA_B);
    for _ in 0..20 {
        world.receive_hello_at(REPLICA_A, &hello(2, REPLICA_B));
        world.run(100);
    }
    assert_eq!(adopted(&world), (REPLICA_B, 2));
}

#[test]
fn a_new_primary_that_dies_before_the_others_accept_it_is_given_up() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.ask(&["sentinel", "failover", "mymaster"]);
    world.until("+switch-master mymaster 127.0.0.1 6379 127.0.0.1 6380");
    world.kill(REPLICA_A);
    world.fake(PRIMARY).follows = None;
    world.peers_report(PRIMARY, 0);
    world.run(60_000);
    assert_eq!(adopted(&world), (PRIMARY, 2));
}

#[test]
fn a_hello_that_all_daemons_contradict_does_not_protect_a_second_primary() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.kill(REPLICA_A);
    world.run(2_000);
    world.receive_hello(&hello(50, REPLICA_A));
    world.fake(REPLICA_B).follows = None;
    world.until("+convert-to-slave");
}

#[test]
fn the_configuration_of_a_majority_is_adopted_even_if_its_primary_is_unknown() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.fake(PEER_A).reported_primary = (UNKNOWN, 5_000);
    world.receive_hello(&hello(5_000, UNKNOWN));
    world.run(2_000);
    assert_eq!(adopted(&world), (PRIMARY, 0), "only one of two daemons confirms it");
    world.fake(PEER_B).reported_primary = (UNKNOWN, 5_000);
    world.receive_hello(&hello(5_000, UNKNOWN));
    assert_eq!(adopted(&world), (UNKNOWN, 5_000), "even if the epoch is high");
}

#[test]
fn one_of_two_daemons_is_enough_when_the_other_is_unreachable() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.kill(PEER_B);
    world.fake(PEER_A).reported_primary = (UNKNOWN, 5);
    world.receive_hello(&hello(5, UNKNOWN));
    assert_eq!(adopted(&world), (UNKNOWN, 5));
}

#[test]
fn hellos_of_the_daemon_that_got_the_vote_count_while_the_primary_is_down() {
    for (voted, followed) in [('b', UNKNOWN), ('c', PRIMARY)] {
        let mut world = World::new(settings());
        world.run(3_000);
        world.kill(PRIMARY);
        world.run(2_000);
        let port = PRIMARY.to_string();
        world.ask(&["sentinel", "is-master-down-by-addr", "127.0.0.1", &port, "7", &id(voted)]);
        world.fake(PEER_A).reported_primary = (UNKNOWN, 7);
        world.receive_hello_at(REPLICA_B, &hello(7, UNKNOWN));
        assert_eq!(adopted(&world).0, followed, "{voted}");
    }
}

#[test]
fn a_primary_that_became_a_replica_confirms_the_new_primary() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.fake(PRIMARY).follows = Some(UNKNOWN);
    world.receive_hello(&hello(5, UNKNOWN));
    world.run(2_000);
    world.receive_hello(&hello(5, UNKNOWN));
    assert_eq!(adopted(&world), (UNKNOWN, 5));
}

#[test]
fn a_message_can_raise_the_epoch_only_by_a_limited_step() {
    let mut world = World::new(settings());
    let epoch = |world: &World| world.engine.snapshot().current_epoch;
    let top = i64::MAX - 1;
    world.receive_hello(&format!("127.0.0.1,{PEER_A},{},{top},mymaster,127.0.0.1,{PRIMARY},0", id('b')));
    assert_eq!(epoch(&world), 1_000);
    let port = PRIMARY.to_string();
    let ask = |world: &mut World, epoch: &str| {
        world.ask(&["sentinel", "is-master-down-by-addr", "127.0.0.1", &port, epoch, &id('b')])
    };
    assert_eq!(ask(&mut world, &top.to_string()), opinion(false, "*", 0), "no vote either");
    assert_eq!(epoch(&world), 2_000);
    assert_eq!(ask(&mut world, "2001"), opinion(false, &id('b'), 2_001));
}

#[test]
fn a_daemon_counts_after_its_first_answer() {
    let mut world = World::new(settings());
    world.run(3_000);
    let peers = |world: &World| world.engine.snapshot().groups[0].known_sentinels.len();
    let new = format!("127.0.0.1,{NEW_PEER},{},0,mymaster,127.0.0.1,{PRIMARY},0", id('d'));
    world.receive_hello(&new);
    assert_eq!(peers(&world), 2, "nothing answers at its address");
    let fake = Fake { my_id: Some(id('e')), ..world.fake(PEER_A).clone() };
    world.fakes.insert(NEW_PEER, fake);
    world.run(2_000);
    world.receive_hello(&new);
    assert_eq!(peers(&world), 2, "another daemon answers at its address");
    world.fake(NEW_PEER).my_id = None;
    world.run(2_000);
    world.receive_hello(&new);
    assert_eq!(peers(&world), 3);
    world.kill(NEW_PEER);
    world.run(60_000);
    assert_eq!(peers(&world), 3, "also while it is down");
}

#[test]
fn the_id_and_the_address_of_a_known_daemon_cannot_be_taken_over() {
    let mut world = World::new(settings());
    world.run(3_000);
    let before = world.engine.snapshot().groups[0].known_sentinels.clone();
    let about = format!("0,mymaster,127.0.0.1,{PRIMARY},0");
    // Hellos announce the first daemon at another address, and another id at its address.
    world.receive_hello(&format!("127.0.0.1,{NEW_PEER},{},{about}", id('b')));
    world.fake(PEER_A).my_id = Some(id('b'));
    world.receive_hello(&format!("127.0.0.1,{PEER_A},{},{about}", id('d')));
    assert_eq!(world.engine.snapshot().groups[0].known_sentinels, before);
    // The daemon has really moved.
    world.unknown_daemons_answer = true;
    world.run(2_000);
    world.receive_hello(&format!("127.0.0.1,{NEW_PEER},{},{about}", id('b')));
    assert!(world.saw("+sentinel-address-switch"), "{:#?}", world.events);
    assert_ne!(world.engine.snapshot().groups[0].known_sentinels, before);
}

#[test]
fn an_unreachable_daemon_gets_votes_and_its_hellos_count_if_data_nodes_confirm_them() {
    let mut world = World::new(settings());
    world.run(3_000);
    let about = format!("127.0.0.1,{NEW_PEER},{}", id('d'));
    world.receive_hello(&format!("{about},0,mymaster,127.0.0.1,{PRIMARY},0"));
    let port = PRIMARY.to_string();
    let reply = world.ask(&["sentinel", "is-master-down-by-addr", "127.0.0.1", &port, "1", &id('d')]);
    assert_eq!(reply, opinion(false, &id('d'), 1));
    world.fake(REPLICA_A).follows = None;
    world.receive_hello(&format!("{about},1,mymaster,127.0.0.1,{REPLICA_A},1"));
    assert_eq!(adopted(&world), (REPLICA_A, 1));
}

/// Another daemon requests this daemon's vote `requests` times, once a second. Returns after how many
/// milliseconds this daemon makes its own attempt.
fn attempt_after(requests: u64, flags: &'static str) -> u64 {
    let mut settings = settings();
    settings.groups[0].failover_timeout = Duration::from_secs(180);
    let mut world = World::new(settings);
    world.run(3_000);
    world.peers_answer(&opinion(true, "*", 0));
    world.fake(PEER_A).flags = flags;
    world.kill(PRIMARY);
    let begun = world.now;
    let port = PRIMARY.to_string();
    for epoch in 1..=requests {
        let words = ["sentinel", "is-master-down-by-addr", "127.0.0.1", &port, &epoch.to_string(), &id('b')];
        world.ask(&words);
        world.run(1_000);
    }
    if !world.saw("+try-failover") {
        world.run(60_000);
    }
    assert_eq!(world.saw("+try-failover"), flags == "master", "{:#?}", world.events);
    world.now.millis_since(begun)
}

#[test]
fn a_vote_delays_the_own_attempt_for_long_only_if_the_other_daemon_acts() {
    attempt_after(1, "master");
    attempt_after(12, "master");
    attempt_after(1, "master,failover_in_progress");
}

/// Number of AUTH commands that were sent to a port.
fn logins(world: &World, port: u16) -> usize {
    let start = format!("{port}: AUTH");
    world.sent.iter().filter(|line| line.starts_with(&start)).count()
}

#[test]
fn a_password_is_sent_only_to_daemons_that_ask_for_it() {
    let node = Node { port: 26379, requirepass: Some("secret".to_owned()), ..Node::default() };
    let mut world = World::on(node, settings());
    world.run(3_000);
    let fake = Fake { my_id: Some(id('e')), ..world.fake(PEER_A).clone() };
    world.fakes.insert(NEW_PEER, fake);
    world.receive_hello(&format!("127.0.0.1,{NEW_PEER},{},0,mymaster,127.0.0.1,{PRIMARY},0", id('d')));
    assert!(world.connects.contains_key(&NEW_PEER));
    assert_eq!(logins(&world, NEW_PEER), 0, "{:#?}", world.sent);
    assert!(logins(&world, PEER_A) > 0);
}

#[test]
fn with_a_fleet_key_unsigned_messages_are_ignored() {
    use crate::protocol::hello::CHANNEL;
    use crate::protocol::signature::{sign, vote};
    let node = Node { port: 26379, has_fleet_key: true, ..Node::default() };
    let mut world = World::on(node, settings());
    let published = |world: &World| world.sent.iter().filter(|line| line.contains("PUBLISH")).count();
    world.run(3_000);
    assert_eq!(published(&world), 0, "nothing is published without the key");
    world.handle(Input::Secret { secret: Secret::FleetKey, value: Some("key".to_owned()), former: None });
    world.run(3_000);
    assert!(published(&world) > 0);
    world.fake(REPLICA_A).follows = None;
    world.receive_hello(&hello(1, REPLICA_A));
    world.receive_hello(&sign("other", CHANNEL, &hello(1, REPLICA_A)));
    assert_eq!(adopted(&world), (PRIMARY, 0));
    world.receive_hello(&sign("key", CHANNEL, &hello(1, REPLICA_A)));
    assert_eq!(adopted(&world), (REPLICA_A, 1));
    let port = REPLICA_A.to_string();
    let mut ask = |id: &str| world.ask(&["sentinel", "is-master-down-by-addr", "127.0.0.1", &port, "2", id]);
    assert_eq!(ask(&id('b')), opinion(false, "*", 0));
    assert_eq!(ask(&sign("key", &vote("127.0.0.1", &port, "2"), &id('b'))), opinion(false, &id('b'), 2));
}
