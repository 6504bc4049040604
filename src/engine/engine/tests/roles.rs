use super::*;
use crate::types::machine::Machine;

/// Fails over to the first replica. The old primary stays down.
pub(crate) fn failed_over() -> World {
    let mut world = World::new(settings());
    world.run(3_000);
    world.peers_answer(&opinion(true, &id('a'), 1));
    world.kill(PRIMARY);
    world.run(2_000);
    assert!(world.saw("+switch-master mymaster 127.0.0.1 6379 127.0.0.1 6380"), "{:#?}", world.events);
    world.peers_answer(&opinion(false, "*", 0));
    world.sent.clear();
    world.events.clear();
    world
}

/// The other daemons adopt the new primary and publish it.
pub(crate) fn announce_switch(world: &mut World) {
    world.peers_report(REPLICA_A, 1);
    for (port, letter) in [(PEER_A, 'b'), (PEER_B, 'c')] {
        let hello = format!("127.0.0.1,{port},{},1,mymaster,127.0.0.1,{REPLICA_A},1", id(letter));
        world.receive_hello_at(REPLICA_B, &hello);
    }
}

pub(crate) fn slaveof_count(world: &World, port: u16) -> usize {
    let start = format!("{port}: SLAVEOF");
    world.sent.iter().filter(|line| line.starts_with(&start)).count()
}

#[test]
fn ping_is_sent_each_tenth_of_down_after_and_at_least_each_second() {
    for (down_after, expected) in [(1_000, 90..=101), (5_000, 18..=21), (30_000, 9..=11)] {
        let mut settings = settings();
        settings.groups[0].down_after = Duration::from_millis(down_after);
        let mut world = World::new(settings);
        world.run(5_000);
        world.pings.clear();
        world.run(10_000);
        for port in [PRIMARY, REPLICA_A, PEER_A] {
            assert!(expected.contains(&world.pings[&port]), "{down_after}: {port} got {:?}", world.pings);
        }
    }
}

#[test]
fn hellos_are_sent_together_with_a_ping() {
    let mut settings = settings();
    settings.groups[0].down_after = Duration::from_millis(30_000);
    let mut world = World::new(settings);
    world.run(5_300);
    for port in [PRIMARY, REPLICA_A, PEER_A] {
        // After a reconnect, PINGs and hellos are due at different times.
        world.reset(port);
        world.run(3_300);
        let publish = format!("{port}: PUBLISH");
        let (mut together, mut alone) = (0, 0);
        for _ in 0..20_000 {
            world.sent.clear();
            world.pings.clear();
            world.run(1);
            let hellos = world.sent.iter().filter(|line| line.starts_with(&publish)).count();
            if world.pings.contains_key(&port) {
                together += hellos;
            } else {
                alone += hellos;
            }
        }
        assert_eq!(alone, 0, "{port}: {together} with a PING");
        assert!((9..=11).contains(&together), "{port}: {together}");
    }
}

#[test]
fn a_lost_connection_is_retried_at_once_and_then_less_and_less_often() {
    let mut settings = settings();
    settings.groups[0].down_after = Duration::from_millis(30_000);
    let mut world = World::new(settings);
    world.run(3_000);
    world.connects.clear();
    world.kill(REPLICA_A);
    assert!(world.connects[&REPLICA_A] >= 1, "at once");
    world.run(1_000);
    let first = world.connects[&REPLICA_A];
    assert!((5..=8).contains(&first), "{first}");
    world.run(10_000);
    let later = world.connects[&REPLICA_A] - first;
    assert!((9..=12).contains(&later), "each second: {later}");
}

#[test]
fn a_connection_that_breaks_repeatedly_is_retried_at_a_limited_rate() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.connects.clear();
    for _ in 0..500 {
        let conn = world.conns.iter().find(|(_, (port, subscribed))| *port == REPLICA_A && !subscribed);
        if let Some(conn) = conn.map(|(conn, _)| *conn) {
            world.cut(conn);
        }
        world.run(2);
    }
    assert!((5..=20).contains(&world.connects[&REPLICA_A]), "{:?}", world.connects);
}

#[test]
fn a_refused_subscription_is_retried_each_second() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.connects.clear();
    world.fake(REPLICA_A).subscription_refused = true;
    let conn = world.subscription(REPLICA_A);
    world.cut(conn);
    world.run(4_900);
    let attempts = world.connects[&REPLICA_A];
    assert!((4..=7).contains(&attempts), "{attempts}");
}

#[test]
fn the_old_primary_is_demoted_at_its_first_reply() {
    let mut world = failed_over();
    world.run(5_000);
    announce_switch(&mut world);
    world.revive(PRIMARY);
    world.run(200);
    assert!(world.saw("+convert-to-slave slave 127.0.0.1:6379 127.0.0.1 6379 @ mymaster 127.0.0.1 6380"));
    let commands: Vec<&String> = world
        .sent
        .iter()
        .skip_while(|line| !line.starts_with("6379: SLAVEOF"))
        .filter(|line| line.starts_with("6379: "))
        .take(4)
        .collect();
    assert_eq!(
        commands,
        [
            "6379: SLAVEOF 127.0.0.1 6380",
            "6379: CONFIG REWRITE",
            "6379: CLIENT KILL TYPE normal",
            "6379: CLIENT KILL TYPE pubsub",
        ]
    );
    world.run(20_000);
    assert_eq!(slaveof_count(&world, PRIMARY), 1);
}

#[test]
fn the_old_primary_is_demoted_at_once_also_after_a_second_failover() {
    let mut world = failed_over();
    world.fake(PRIMARY).history.1 = '8';
    announce_switch(&mut world);
    world.run(25_000);
    world.peers_answer(&opinion(true, &id('a'), 2));
    world.kill(REPLICA_A);
    world.until("+switch-master mymaster 127.0.0.1 6380 127.0.0.1 6381");
    world.peers_answer(&opinion(false, "*", 0));
    world.peers_report(REPLICA_B, 2);
    world.run(1_000);
    world.revive(PRIMARY);
    world.run(1_000);
    assert_eq!(slaveof_count(&world, PRIMARY), 1, "{:#?}", world.events);
}

#[test]
fn a_demotion_is_repeated_until_the_role_has_changed() {
    let mut world = failed_over();
    world.fake(PRIMARY).loading = true;
    world.fake(PRIMARY).run_id = id('d');
    world.fake(PRIMARY).history = ('d', '0');
    announce_switch(&mut world);
    world.revive(PRIMARY);
    // For three seconds the node is left unchanged, because it may belong to another group.
    world.run(6_000);
    assert!(slaveof_count(&world, PRIMARY) > 10, "{}", slaveof_count(&world, PRIMARY));
    world.fake(PRIMARY).loading = false;
    world.run(200);
    assert_eq!(world.fake(PRIMARY).follows, Some(REPLICA_A));
    let before = slaveof_count(&world, PRIMARY);
    world.run(20_000);
    assert_eq!(slaveof_count(&world, PRIMARY), before);
    let events = world.events.iter().filter(|line| line.starts_with("+convert-to-slave")).count();
    assert_eq!(events, 1);
}

#[test]
fn after_an_accepted_demotion_the_next_one_waits_as_in_sentinel() {
    let mut world = failed_over();
    announce_switch(&mut world);
    world.revive(PRIMARY);
    world.run(500);
    assert_eq!(slaveof_count(&world, PRIMARY), 1);
    world.fake(PRIMARY).follows = None;
    world.run(7_000);
    assert_eq!(slaveof_count(&world, PRIMARY), 1);
    world.run(30_000);
    assert_eq!(slaveof_count(&world, PRIMARY), 2);
}

/// The file lists the first replica as the primary. The old primary still reports to be one, too.
fn switched_before_the_start() -> World {
    let mut settings = settings();
    settings.groups[0].primary.port = REPLICA_A;
    settings.groups[0].known_replicas[0].port = PRIMARY;
    settings.groups[0].config_epoch = 1;
    let mut world = World::new(settings);
    world.fake(REPLICA_A).follows = None;
    world.peers_report(REPLICA_A, 1);
    world
}

#[test]
fn a_switch_that_is_known_only_from_the_file_causes_no_early_demotion() {
    let mut world = switched_before_the_start();
    world.run(7_000);
    assert_eq!(slaveof_count(&world, PRIMARY), 0);
    world.run(30_000);
    assert_eq!(slaveof_count(&world, PRIMARY), 1, "after Sentinel's wait");
}

/// The node reports to be a primary both times. In between other daemons demoted and promoted it, which only
/// its history shows. Found by simulation seed 922447.
#[test]
fn sentinels_wait_restarts_when_a_second_primary_has_another_history() {
    let mut world = switched_before_the_start();
    world.run(7_000);
    world.fake(PRIMARY).history = ('d', '1');
    world.run(8_000);
    assert_eq!(slaveof_count(&world, PRIMARY), 0);
    world.run(20_000);
    assert_eq!(slaveof_count(&world, PRIMARY), 1);
}

/// Replies that an interruption delayed are older than later changes by other daemons. Found by simulation
/// seed 998752.
#[test]
fn a_replica_is_not_reconfigured_on_a_reply_from_before_an_interruption() {
    // INFO is requested every ten seconds, and more often from a replica that was linked a moment ago.
    for (stray, info_at) in [(None, 11_000), (Some(9999), 12_000)] {
        let mut settings = settings();
        settings.groups[0].failover_timeout = Duration::from_secs(5);
        let mut world = World::new(settings);
        world.fake(REPLICA_B).follows = stray;
        world.run(info_at - 100);
        world.fake(REPLICA_B).up = false;
        world.run(400);
        world.answers_late(REPLICA_B, world.now);
        assert_eq!(slaveof_count(&world, REPLICA_B), 0, "{stray:?}: {:#?}", world.events);
        // It is asked again, and replies the same.
        world.revive(REPLICA_B);
        world.answers_late(REPLICA_B, world.now);
        assert_eq!(slaveof_count(&world, REPLICA_B), 1, "{stray:?}: {:#?}", world.events);
    }
}

/// Other daemons may have reconfigured it while this daemon couldn't reach it.
#[test]
fn sentinels_wait_restarts_when_a_second_primary_was_unreachable() {
    let mut world = switched_before_the_start();
    world.run(3_000);
    world.kill(PRIMARY);
    world.run(20_000);
    assert!(world.saw("+sdown slave 127.0.0.1:6379"));
    world.revive(PRIMARY);
    world.run(7_900);
    assert!(world.saw("-sdown slave 127.0.0.1:6379"));
    assert_eq!(slaveof_count(&world, PRIMARY), 0);
    world.run(20_000);
    assert_eq!(slaveof_count(&world, PRIMARY), 1);
}

#[test]
fn a_primary_of_a_later_switch_is_not_demoted_early() {
    let mut world = failed_over();
    // Other daemons promoted it again, after it had copied the data of the present primary.
    let replication_id = world.fake(REPLICA_A).history.0;
    world.fake(PRIMARY).run_id = id('d');
    world.fake(PRIMARY).history = ('d', replication_id);
    announce_switch(&mut world);
    world.revive(PRIMARY);
    world.run(7_000);
    assert_eq!(slaveof_count(&world, PRIMARY), 0);
}

#[test]
fn a_failover_that_another_daemon_may_have_begun_is_waited_for() {
    let mut world = failed_over();
    announce_switch(&mut world);
    world.receive_hello_at(
        REPLICA_B,
        &format!("127.0.0.1,{PEER_A},{},2,mymaster,127.0.0.1,{REPLICA_A},1", id('b')),
    );
    world.revive(PRIMARY);
    world.run(7_000);
    assert_eq!(slaveof_count(&world, PRIMARY), 0);
}

#[test]
fn no_old_primary_is_demoted_while_the_new_one_does_not_answer() {
    let mut world = failed_over();
    world.fake(REPLICA_A).up = false;
    world.run(2_000);
    announce_switch(&mut world);
    world.revive(PRIMARY);
    world.run(7_000);
    assert_eq!(slaveof_count(&world, PRIMARY), 0);
}

#[test]
fn without_the_right_to_role_info_is_requested_as_often() {
    let mut world = World::new(settings());
    for port in [PRIMARY, REPLICA_A, REPLICA_B] {
        world.fake(port).role_allowed = false;
    }
    world.run(3_000);
    world.peers_answer(&opinion(true, &id('a'), 1));
    world.kill(PRIMARY);
    // The opinions of the other daemons come within a PING period after +sdown. The rest takes a few INFO
    // periods.
    world.run(1_300);
    assert!(world.saw("+switch-master"), "{:#?}", world.events);
}

#[test]
fn a_primary_that_became_a_replica_of_an_unknown_node_is_never_promoted() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.fake(PRIMARY).follows = Some(7777);
    world.peers_answer(&opinion(true, &id('a'), 1));
    world.run(120_000);
    assert!(world.saw("+switch-master mymaster 127.0.0.1 6379 127.0.0.1 6380"), "{:#?}", world.events);
    assert!(!world.sent.iter().any(|line| line == "6379: SLAVEOF NO ONE"));
}

/// The primary's process is replaced by one with this history and offset, with a `reboot_down_after` of 200
/// ms.
fn restart_primary(history: (char, char), offset: u64, run: u64) -> World {
    let mut settings = settings();
    settings.groups[0].reboot_down_after = Duration::from_millis(200);
    let mut world = World::new(settings);
    for port in [REPLICA_A, REPLICA_B] {
        world.fake(port).extra = "db0:keys=1\r\n".to_owned();
    }
    world.run(3_000);
    world.kill(PRIMARY);
    world.fake(PRIMARY).run_id = id('d');
    world.fake(PRIMARY).history = history;
    world.fake(PRIMARY).offset = offset;
    world.fake(PRIMARY).extra = format!("second_repl_offset:{}\r\n", offset + 1);
    world.run(100);
    world.revive(PRIMARY);
    world.run(run);
    assert!(world.saw("+reboot master"));
    world
}

#[test]
fn a_primary_that_restarts_without_its_data_is_down() {
    assert!(restart_primary(('d', '0'), 5, 350).saw("+sdown master"));
}

#[test]
fn a_primary_that_restarts_with_its_data_is_not_down() {
    assert!(!restart_primary(('d', '1'), 100, 5_000).saw("+sdown master"));
}

/// The known offsets of the replicas are older than their last writes.
#[test]
fn the_offsets_of_the_replicas_are_requested_again() {
    let mut settings = settings();
    settings.groups[0].reboot_down_after = Duration::from_millis(200);
    let mut world = World::new(settings);
    for port in [REPLICA_A, REPLICA_B] {
        world.fake(port).extra = "db0:keys=1\r\n".to_owned();
    }
    for port in [PRIMARY, REPLICA_A, REPLICA_B] {
        world.fake(port).offset = 0;
    }
    world.run(3_000);
    for port in [REPLICA_A, REPLICA_B] {
        world.fake(port).offset = 100;
    }
    world.kill(PRIMARY);
    world.fake(PRIMARY).run_id = id('d');
    world.fake(PRIMARY).history = ('d', '0');
    world.revive(PRIMARY);
    world.run(350);
    assert!(world.saw("+sdown master"), "{:#?}", world.events);
}

#[test]
fn a_replica_of_the_empty_primary_is_not_preferred_to_one_with_data() {
    let mut world = restart_primary(('d', '0'), 5, 250);
    world.fake(REPLICA_A).history = ('d', '0');
    world.fake(REPLICA_A).offset = 500;
    world.fake(REPLICA_A).priority = 1;
    world.peers_answer(&opinion(true, &id('a'), 1));
    world.run(2_000);
    assert!(world.saw("+switch-master mymaster 127.0.0.1 6379 127.0.0.1 6381"), "{:#?}", world.events);
}

#[test]
fn connections_to_a_node_that_is_down_are_retried_as_often_as_in_sentinel() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.kill(REPLICA_A);
    world.run(2_000);
    assert!(world.saw("+sdown slave 127.0.0.1:6380"));
    world.connects.clear();
    world.run(10_000);
    assert!((9..=11).contains(&world.connects[&REPLICA_A]), "{:?}", world.connects);
}

#[test]
fn after_a_reset_nothing_is_discovered_for_a_moment() {
    let mut world = World::new(settings());
    world.run(3_000);
    let hello = format!("127.0.0.1,{PEER_A},{},0,mymaster,127.0.0.1,{PRIMARY},0", id('b'));
    assert_eq!(world.ask(&["SENTINEL", "RESET", "mymaster"]), Reply::Int(1));
    let peers = |world: &World| world.engine.snapshot().groups[0].known_sentinels.len();
    world.run(90);
    world.receive_hello(&hello);
    assert_eq!(peers(&world), 0);
    world.run(20);
    world.receive_hello(&hello);
    assert_eq!(peers(&world), 1);
}
