//! Data nodes that refuse a change, or whose roles another program has changed.

use super::*;
use crate::engine::monitor::changes;
use crate::engine::state::instance::InstanceRef;

fn refusals(world: &mut World) -> Vec<String> {
    let facts = world.engine.explain(&["mymaster".to_owned()], world.now).remove(0).facts;
    facts.refusals.iter().map(|it| format!("{} {} {}", it.node, it.command, it.reply)).collect()
}

pub(super) fn sent_to(world: &World, port: u16, command: &str) -> usize {
    world.sent.iter().filter(|line| line.starts_with(&format!("{port}: {command}"))).count()
}

#[test]
fn the_next_replica_is_promoted_if_the_best_one_refuses() {
    let mut world = World::new(settings());
    world.run(3000);
    world.fake(REPLICA_A).accepts_slaveof = false;
    world.peers_answer(&opinion(true, &id('a'), 1));
    let start = world.now;
    world.kill(PRIMARY);
    let end = world.until("+switch-master mymaster 127.0.0.1 6379 127.0.0.1 6381");
    assert!(end.millis_since(start) < 1500);
    world.run(60_000);
    assert!(sent_to(&world, REPLICA_A, "SLAVEOF") > 2);
    assert_eq!(sent_to(&world, REPLICA_A, "CLIENT KILL"), 2, "its clients are disconnected only once");
    assert_eq!(world.logs.iter().filter(|line| line.contains("refuses SLAVEOF: ERR refused")).count(), 1);
    assert_eq!(refusals(&mut world), ["127.0.0.1:6380 SLAVEOF ERR refused"]);

    world.fake(REPLICA_A).accepts_slaveof = true;
    world.run(30_000);
    assert_eq!((refusals(&mut world), sent_to(&world, REPLICA_A, "CLIENT KILL")), (Vec::new(), 4));
}

#[test]
fn the_switch_waits_for_the_replies_of_the_old_primary() {
    let mut world = World::new(settings());
    world.run(3000);
    world.fake(PRIMARY).freezes_after = Some("CONFIG");
    world.send_command(&["SENTINEL", "FAILOVER", "mymaster"]);
    let conn = world.command(PRIMARY);
    world.until("+failover-end");
    world.run(500);
    assert!(world.conns.contains_key(&conn) && !world.saw("+switch-master"));
    world.answers_late(PRIMARY, world.now);
    assert!(world.saw("+switch-master"));
}

#[test]
fn the_servers_own_failover_is_followed_within_seconds() {
    let mut world = World::new(settings());
    world.run(31_000);
    world.fake(PRIMARY).follows = Some(REPLICA_B);
    world.fake(REPLICA_B).follows = None;
    world.peers_answer(&opinion(true, &id('a'), 1));
    let start = world.now;
    // The hello that it sent to the primary, and the one that it sent to replica B.
    for _ in 0..2 {
        world.receive_hello(&format!("127.0.0.1,26379,{},0,mymaster,127.0.0.1,{PRIMARY},0", id('a')));
    }
    let end = world.until("+switch-master mymaster 127.0.0.1 6379 127.0.0.1 6381");
    assert!(end.millis_since(start) < 2500);
    assert_eq!(sent_to(&world, PRIMARY, "CLIENT KILL"), 2);
}

#[test]
fn a_replica_that_is_not_announced_stays_hidden_after_a_switch() {
    let mut world = World::new(settings());
    world.fake(REPLICA_B).extra = "replica_announced:0\r\n".to_owned();
    world.run(11_000);
    world.kill(REPLICA_B);
    world.send_command(&["SENTINEL", "FAILOVER", "mymaster"]);
    world.until("+switch-master");
    let listed = world.ask(&["SENTINEL", "REPLICAS", "mymaster"]);
    let ports: Vec<_> = listed.elements().unwrap().iter().map(|row| row.field("port")).collect();
    assert_eq!(ports, [Some("6379")]);
}

#[test]
fn no_failover_is_promised_after_the_only_replica_has_refused() {
    let mut world = World::new(settings());
    world.kill(REPLICA_B);
    world.fake(REPLICA_A).accepts_slaveof = false;
    world.fake(REPLICA_A).extra = REAL_SERVER.to_owned();
    world.run(6000);
    world.send_command(&["SENTINEL", "FAILOVER", "mymaster"]);
    world.until("-failover-abort");
    world.run(25_000);
    let explanation = world.engine.explain(&["mymaster".to_owned()], world.now).remove(0);
    assert!(!explanation.facts.could_fail_over());
    let found = explanation.checkup.findings.iter().find(|found| found.check == "refusals").unwrap();
    assert_eq!(found.severity, crate::types::explanation::Severity::Fails);
}

#[test]
fn clients_are_disconnected_only_by_the_daemon_that_changed_the_role() {
    for (reply, kills) in [
        (Reply::OK, 2),
        (Reply::Simple("OK Already connected to specified master".into()), 0),
        (Reply::err("LOADING Redis is loading the dataset in memory"), 0),
    ] {
        let mut world = World::new(settings());
        world.run(3000);
        let mut out = Vec::new();
        let (mut cx, groups) = world.engine.state.split(world.now, &mut out);
        let group = groups.values().next().unwrap();
        let which = InstanceRef::Replica("127.0.0.1:6380".to_owned());
        changes::reconfigure(group, &which, Some(&group.primary.address), &mut cx);
        assert_eq!(out.len(), 2, "only SLAVEOF and CONFIG REWRITE are sent before the reply");
        world.handle(Input::Frame { conn: world.command(REPLICA_A), reply });
        assert_eq!(sent_to(&world, REPLICA_A, "CLIENT KILL"), kills);
    }
}

#[test]
fn clients_are_disconnected_later_if_the_reply_to_slaveof_is_lost() {
    for (silence, kills) in [(0, 0), (1500, 2)] {
        let mut world = World::new(settings());
        world.run(3000);
        let mut lost = Vec::new();
        let (mut cx, groups) = world.engine.state.split(world.now, &mut lost);
        let group = groups.values().next().unwrap();
        let which = InstanceRef::Replica("127.0.0.1:6380".to_owned());
        changes::reconfigure(group, &which, Some(&group.primary.address), &mut cx);
        world.fake(REPLICA_A).up = false;
        world.run(silence);
        world.fake(REPLICA_A).up = true;
        world.reset(REPLICA_A);
        world.run(3000);
        assert_eq!(sent_to(&world, REPLICA_A, "CLIENT KILL"), kills);
    }
}

const REAL_SERVER: &str = "executable:/bin/redis-server\r\nredis_version:7.0.15\r\n";

#[test]
fn a_forbidden_slaveof_is_known_before_a_failover() {
    let mut world = World::new(settings());
    world.fake(REPLICA_A).extra = REAL_SERVER.to_owned();
    world.run(30_000);
    assert!(sent_to(&world, REPLICA_A, "ACL DRYRUN default SLAVEOF NO ONE") > 0);
    assert_eq!(sent_to(&world, REPLICA_A, "SLAVEOF") + sent_to(&world, REPLICA_B, "ACL"), 0);

    for (is_forbidden, expected) in [(true, 1), (false, 0), (true, 1)] {
        world.fake(REPLICA_A).forbids_slaveof = is_forbidden;
        world.run(if is_forbidden { 612_000 } else { 12_000 });
        assert_eq!(refusals(&mut world).len(), expected);
    }
    world.kill(PRIMARY);
    assert_eq!(world.primary_after(5, true), REPLICA_B);
    assert_eq!(sent_to(&world, REPLICA_A, "SLAVEOF NO ONE"), 0);
}

#[test]
fn a_user_that_may_send_slaveof_rarely_causes_an_error() {
    for (more, count) in [("", 2), ("config_file:/config/redis.conf\r\n", 0)] {
        let mut settings = settings();
        settings.groups[0].auth_user = Some("watcher".to_owned());
        settings.groups[0].auth_pass = Some("x".to_owned());
        let mut world = World::new(settings);
        world.fake(REPLICA_A).extra = format!("{REAL_SERVER}{more}");
        world.run(900_000);
        assert_eq!((sent_to(&world, REPLICA_A, "SLAVEOF"), sent_to(&world, REPLICA_A, "ACL")), (count, 0));
        assert!(refusals(&mut world).is_empty());
    }
}
