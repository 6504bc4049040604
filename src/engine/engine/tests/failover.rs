use super::*;
use crate::types::machine::Machine;

/// Port of a third replica.
const THIRD: u16 = 6391;

fn fail_over(world: &mut World) {
    world.peers_answer(&opinion(true, &id('a'), 1));
    world.kill(PRIMARY);
    world.run(5_000);
    world.peers_report(REPLICA_A, 1);
}

#[test]
fn a_dead_primary_is_replaced_step_by_step() {
    let mut world = World::new(settings());
    world.fake(REPLICA_B).offset = 200;
    world.run(3_000);
    world.sent.clear();
    fail_over(&mut world);
    assert_eq!(
        world.events_from("+sdown")[..20],
        [
            "+sdown",
            "+odown",
            "+new-epoch",
            "+try-failover",
            "+vote-for-leader",
            "+elected-leader",
            "+failover-state-select-slave",
            "+selected-slave",
            "+failover-state-send-slaveof-noone",
            "+failover-state-wait-promotion",
            "-role-change",
            "+promoted-slave",
            "+failover-state-reconf-slaves",
            "+slave-reconf-sent",
            "+slave-reconf-inprog",
            "+slave-reconf-done",
            "+failover-end",
            "+switch-master",
            "+slave",
            "+slave",
        ],
        "{:#?}",
        world.events
    );
    assert!(world.saw("+switch-master mymaster 127.0.0.1 6379 127.0.0.1 6381"), "the replica with more data");
    let commands: Vec<&String> = world
        .sent
        .iter()
        .filter(|line| line.starts_with("6381: ") && !line.contains("PUBLISH"))
        .take(4)
        .collect();
    assert_eq!(
        commands,
        [
            "6381: SLAVEOF NO ONE",
            "6381: CONFIG REWRITE",
            "6381: CLIENT KILL TYPE normal",
            "6381: CLIENT KILL TYPE pubsub",
        ]
    );
    let saved = &world.engine.snapshot().groups[0];
    assert_eq!((saved.primary.port, saved.config_epoch, saved.leader_epoch), (REPLICA_B, 1, 1));
    let mut replicas: Vec<u16> = saved.known_replicas.iter().map(|replica| replica.port).collect();
    replicas.sort_unstable();
    assert_eq!(replicas, [PRIMARY, REPLICA_A]);
}

#[test]
fn no_failover_without_a_quorum() {
    let mut world = World::new(settings());
    world.kill(PRIMARY);
    world.run(60_000);
    assert!(world.saw("+sdown master") && !world.saw("+odown") && !world.saw("+try-failover"));
}

#[test]
fn no_failover_without_a_majority_and_the_next_attempt_waits() {
    let mut world = World::new(settings());
    world.ask(&["sentinel", "set", "mymaster", "quorum", "1"]);
    [PEER_A, PEER_B, PRIMARY].into_iter().for_each(|port| world.kill(port));
    world.run(19_000);
    assert!(world.saw("+try-failover") && world.saw("-failover-abort-not-elected"));
    assert!(!world.saw("+elected-leader"));
    let tries = |world: &World| world.events.iter().filter(|line| line.starts_with("+try-failover")).count();
    assert_eq!(tries(&world), 1);
    world.run(4_000);
    assert_eq!(tries(&world), 2, "after twice the failover timeout");
}

#[test]
fn votes_of_another_epoch_do_not_count() {
    let mut world = World::new(settings());
    world.peers_answer(&opinion(true, &id('a'), 7));
    world.kill(PRIMARY);
    world.run(5_000);
    assert!(world.saw("+try-failover") && !world.saw("+elected-leader"));
}

#[test]
fn no_votes_are_requested_before_the_own_vote_is_saved() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.disk = None;
    fail_over(&mut world);
    let asked = |world: &World| world.sent.iter().filter(|line| line.ends_with(&id('a'))).count();
    assert_eq!(asked(&world), 0, "its own vote is not saved yet");
    world.disk = Some(true);
    let upto = world.unsaved.pop().unwrap();
    world.handle(Input::Persisted { upto, ok: true });
    assert!(asked(&world) > 0 && world.saw("+elected-leader"));
}

#[test]
fn a_promotion_is_announced_after_it_is_saved() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.disk = None;
    fail_over(&mut world);
    let vote = world.unsaved.pop().unwrap();
    world.handle(Input::Persisted { upto: vote, ok: true });
    world.run(1_000);
    assert!(world.saw("-role-change slave"), "the replica was promoted");
    assert!(!world.saw("+promoted-slave"), "but that is not saved yet");
    assert_eq!(
        world.engine.snapshot().groups[0].config_epoch,
        1,
        "the state that is being saved contains it"
    );
    let commit = world.unsaved.pop().unwrap();
    // The replica is a primary already. A failed save doesn't undo that.
    world.handle(Input::Persisted { upto: commit, ok: false });
    assert!(world.saw("+promoted-slave") && world.saw("+switch-master"), "{:#?}", world.events);
}

#[test]
fn no_promotion_without_a_suitable_replica() {
    let mut world = World::new(settings());
    world.fake(REPLICA_A).priority = 0;
    world.fake(REPLICA_B).priority = 0;
    world.run(11_000);
    fail_over(&mut world);
    assert!(world.saw("-failover-abort-no-good-slave"), "{:#?}", world.events);
    assert!(!world.sent.iter().any(|line| line.contains("SLAVEOF")));
    let tries = |world: &World| world.events.iter().filter(|line| line.starts_with("+try-failover")).count();
    let before = tries(&world);
    ask_for_vote(&mut world, 9);
    world.run(12_000);
    assert_eq!(tries(&world), before, "nothing has changed");
    world.fake(REPLICA_A).priority = 1;
    world.peers_answer(&opinion(true, &id('a'), 10));
    world.until("+elected-leader");
    world.until("+selected-slave");
}

/// Another daemon requests this daemon's vote.
fn ask_for_vote(world: &mut World, epoch: u64) {
    let (port, epoch) = (PRIMARY.to_string(), epoch.to_string());
    world.ask(&["sentinel", "is-master-down-by-addr", "127.0.0.1", &port, &epoch, &id('b')]);
}

#[test]
fn a_failed_save_does_not_prevent_a_failover() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.disk = Some(false);
    fail_over(&mut world);
    assert!(world.saw("+elected-leader") && world.saw("+switch-master"), "{:#?}", world.events);
}

#[test]
fn a_newer_configuration_is_adopted_and_an_older_one_is_ignored() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.fake(REPLICA_A).follows = None;
    world.fake(PRIMARY).follows = Some(REPLICA_A);
    world.fake(REPLICA_B).follows = Some(REPLICA_A);
    world.receive_hello(&format!("127.0.0.1,{PEER_A},{},3,mymaster,127.0.0.1,{REPLICA_A},3", id('b')));
    assert_eq!(
        world.events_from("+new-epoch"),
        ["+new-epoch", "-role-change", "+config-update-from", "+switch-master", "+slave", "+slave"],
        "{:#?}",
        world.events
    );
    world.events.clear();
    let older = format!("127.0.0.1,{PEER_B},{},3,mymaster,127.0.0.1,{PRIMARY},2", id('c'));
    world.receive_hello_at(REPLICA_A, &older);
    assert!(world.events.is_empty(), "{:?}", world.events);
    assert_eq!(world.engine.snapshot().groups[0].primary.port, REPLICA_A);
}

#[test]
fn an_old_primary_that_returns_becomes_a_replica_after_sentinels_wait() {
    let mut world = World::new(settings());
    world.run(3_000);
    fail_over(&mut world);
    world.fake(PRIMARY).up = true;
    world.fake(PRIMARY).follows = None;
    world.run(40_000);
    assert!(world.saw("+convert-to-slave slave 127.0.0.1:6379"), "{:#?}", world.events);
    assert!(world.fake(PRIMARY).follows.is_some());
}

#[test]
fn a_returned_primary_that_another_daemon_promotes_is_not_demoted_again() {
    let mut world = World::new(settings());
    world.run(3_000);
    fail_over(&mut world);
    world.fake(PRIMARY).up = true;
    world.fake(PRIMARY).follows = None;
    let mut waited = 0;
    while !world.saw("+convert-to-slave slave 127.0.0.1:6379") {
        world.run(50);
        waited += 50;
        assert!(waited < 40_000, "{:#?}", world.events);
    }
    // Another Sentinel is ordered to fail over to it. This daemon doesn't know that yet.
    world.events.clear();
    world.run(100);
    world.fake(PRIMARY).follows = None;
    world.run(10_000);
    assert!(!world.saw("+convert-to-slave"), "{:#?}", world.events);
    assert!(world.fake(PRIMARY).follows.is_none());
}

#[test]
fn a_replica_of_a_wrong_primary_is_reconfigured() {
    let mut world = World::new(settings());
    world.run(3_000);
    world.fake(REPLICA_B).follows = Some(9999);
    world.run(40_000);
    assert!(world.saw("+fix-slave-config slave 127.0.0.1:6381"), "{:#?}", world.events);
    assert_eq!(world.fake(REPLICA_B).follows, Some(PRIMARY));
}

/// Found by simulation seed 55694: the primary was switched to itself.
#[test]
fn a_hello_is_ignored_until_the_primary_has_an_address() {
    let mut named = settings();
    named.resolve_hostnames = true;
    named.groups[0].primary.host = "db".to_owned();
    let mut world = World::new(named);
    world.peers_report(PRIMARY, 3);
    let text = format!("127.0.0.1,{PEER_A},{},3,mymaster,127.0.0.1,{PRIMARY},3", id('b'));
    assert_eq!(world.ask(&["publish", "__sentinel__:hello", &text]), Reply::Int(1));
    assert_eq!(world.engine.snapshot().groups[0].config_epoch, 0, "the primary has no address yet");
    let ip = Some([127, 0, 0, 1].into());
    world.handle(Input::Resolved { id: ResolveId(1), ip });
    assert_eq!(world.ask(&["publish", "__sentinel__:hello", &text]), Reply::Int(1));
    assert_eq!(world.engine.snapshot().groups[0].config_epoch, 3);
    assert!(!world.saw("+switch-master"), "{:?}", world.events);
}

/// Clients split `+switch-master` into its words. A host name that was never resolved takes the place of the
/// address.
#[test]
fn a_switch_from_a_name_without_an_address_has_all_its_words() {
    let mut named = settings();
    named.resolve_hostnames = true;
    named.groups[0].primary.host = "db".to_owned();
    let mut world = World::new(named);
    world.handle(Input::Resolved { id: ResolveId(1), ip: None });
    world.fake(REPLICA_A).follows = None;
    world.run(10);
    let text = format!("127.0.0.1,{PEER_A},{},3,mymaster,127.0.0.1,{REPLICA_A},3", id('b'));
    assert_eq!(world.ask(&["publish", "__sentinel__:hello", &text]), Reply::Int(1));
    assert!(world.saw("+switch-master mymaster db 6379 127.0.0.1 6380"), "{:?}", world.events);
}

/// This daemon has promoted a replica. It waits for the save after which it reconfigures the other one.
fn about_to_commit() -> (World, crate::types::ids::SaveNo) {
    let mut world = World::new(settings());
    world.fake(REPLICA_B).priority = 0;
    world.run(3_000);
    world.peers_answer(&opinion(true, &id('a'), 1));
    world.disk = None;
    world.kill(PRIMARY);
    world.run(2_000);
    let vote = world.unsaved.pop().unwrap();
    world.handle(Input::Persisted { upto: vote, ok: true });
    world.until("-role-change slave 127.0.0.1:6380");
    let commit = world.unsaved.pop().unwrap();
    (world, commit)
}

/// An old reply of the replica must not lead to a SLAVEOF that undoes another leader's promotion.
#[test]
fn a_replica_is_asked_for_its_role_before_it_is_reconfigured() {
    let (mut world, commit) = about_to_commit();
    world.fake(REPLICA_B).follows = None;
    world.run(300);
    assert!(!world.saw("-role-change slave 127.0.0.1:6381"), "{:#?}", world.events);
    world.handle(Input::Persisted { upto: commit, ok: true });
    world.run(1_000);
    assert!(world.saw("+switch-master"), "{:#?}", world.events);
    assert!(!world.saw("+slave-reconf-sent"), "{:#?}", world.events);
    assert_eq!(world.fake(REPLICA_B).follows, None);
}

/// The same rule applies at the failover timeout.
#[test]
fn a_silent_replica_is_not_reconfigured_at_the_timeout() {
    let (mut world, commit) = about_to_commit();
    world.send_command(&["sentinel", "set", "mymaster", "failover-timeout", "100"]);
    world.fake(REPLICA_B).up = false;
    world.run(300);
    world.handle(Input::Persisted { upto: commit, ok: true });
    world.run(400);
    assert!(!world.saw("+failover-end"), "{:#?}", world.events);
    world.run(1_000);
    assert!(world.saw("+switch-master"), "{:#?}", world.events);
    assert!(!world.saw("+slave-reconf-sent"), "{:#?}", world.events);
}

/// Replicas that answer are reconfigured at the timeout, as in Sentinel.
#[test]
fn the_remaining_replicas_are_reconfigured_at_the_timeout() {
    let mut settings = settings();
    settings.groups[0].failover_timeout = Duration::from_secs(3);
    settings.groups[0].parallel_syncs = 1;
    let third = HostPort { host: "127.0.0.1".to_owned(), port: THIRD };
    settings.groups[0].known_replicas.push(third);
    let mut world = World::new(settings);
    let fake = Fake { run_id: id('9'), ..world.fakes[&REPLICA_A].clone() };
    world.fakes.insert(THIRD, fake);
    world.run(3_000);
    world.peers_answer(&opinion(true, &id('a'), 1));
    // The first replica doesn't follow, and the next one waits for its turn.
    for port in [REPLICA_B, THIRD] {
        world.fake(port).ignores_slaveof = true;
    }
    world.kill(PRIMARY);
    world.until("+failover-end-for-timeout");
    let count =
        |world: &World, event: &str| world.events.iter().filter(|line| line.starts_with(event)).count();
    assert_eq!(count(&world, "+slave-reconf-sent slave"), 1, "{:#?}", world.events);
    assert_eq!(count(&world, "+slave-reconf-sent-be slave"), 1, "{:#?}", world.events);
}

/// An interruption delays replies. They show the state at the time of the request.
#[test]
fn a_reply_to_a_request_before_an_interruption_is_ignored() {
    let (mut world, commit) = about_to_commit();
    world.fake(REPLICA_B).up = false;
    world.run(300);
    world.handle(Input::Persisted { upto: commit, ok: true });
    world.run(200);
    let promoted_at = world.now;
    world.run(200);
    // Another leader has promoted the replica. Its older replies arrive now.
    world.answers_late(REPLICA_B, promoted_at);
    assert!(!world.saw("+slave-reconf-sent"), "{:#?}", world.events);
    world.fake(REPLICA_B).follows = None;
    let now = world.now;
    world.answers_late(REPLICA_B, now);
    world.revive(REPLICA_B);
    world.run(1_000);
    assert!(world.saw("+switch-master"), "{:#?}", world.events);
    assert!(!world.saw("+slave-reconf-sent"), "{:#?}", world.events);
    assert_eq!(world.fake(REPLICA_B).follows, None);
}

#[test]
fn a_disk_that_hangs_holds_back_votes_but_no_new_primary() {
    let (mut leader, _) = about_to_commit();
    leader.until("+switch-master");

    let mut world = World::new(settings());
    world.run(3_000);
    world.disk = None;
    world.send_command(&["sentinel", "is-master-down-by-addr", "127.0.0.1", "6379", "1", &id('b')]);
    world.fake(REPLICA_A).follows = None;
    world.receive_hello(&format!("127.0.0.1,{PEER_A},{},1,mymaster,127.0.0.1,{REPLICA_A},1", id('b')));
    assert!(!world.saw("+switch-master"));
    world.until("+switch-master mymaster 127.0.0.1 6379 127.0.0.1 6380");
    assert_eq!(world.replies, []);
}

#[test]
fn the_switch_does_not_wait_for_a_full_synchronization() {
    let mut settings = settings();
    settings.groups[0].failover_timeout = Duration::from_secs(600);
    settings.groups[0].known_replicas.push(HostPort { host: "127.0.0.1".to_owned(), port: THIRD });
    let mut world = World::new(settings);
    world.fakes.insert(THIRD, Fake { run_id: id('9'), ..world.fakes[&REPLICA_A].clone() });
    world.run(3_000);
    world.fake(REPLICA_B).linked = false;
    fail_over(&mut world);
    assert!(world.saw("+switch-master"), "{:#?}", world.events);
    let row = world.ask(&["sentinel", "master", "mymaster"]);
    assert_eq!((row.field("port"), row.field("flags")), (Some("6380"), Some("master")));
    assert_eq!(world.fake(THIRD).follows, Some(PRIMARY), "parallel-syncs is 1");
    world.fake(REPLICA_B).linked = true;
    world.until("+slave-reconf-done slave 127.0.0.1:6391");
    assert_eq!(world.fake(THIRD).follows, Some(REPLICA_A));
}
