//! Elections without a winner, and a second fault during a failover. `failover-timeout` is ten minutes.

use super::*;

fn world() -> World {
    let mut settings = settings();
    settings.groups[0].failover_timeout = Duration::from_secs(600);
    let mut world = World::new(settings);
    world.run(3000);
    world
}

fn epoch(world: &World) -> u64 {
    world.engine.snapshot().current_epoch
}

/// Daemon b votes for `leader` in the present epoch.
fn b_votes_for(world: &mut World, leader: char) {
    world.fake(PEER_A).opinion = opinion(true, &id(leader), epoch(world).max(1).try_into().unwrap());
}

/// Runs until the epoch rises. Returns how long that took, in milliseconds.
fn next_election(world: &mut World) -> u64 {
    let (start, before) = (world.now, epoch(world));
    while epoch(world) == before {
        assert!(world.now.millis_since(start) < 60_000, "{:#?}", world.events);
        world.run(10);
    }
    world.now.millis_since(start)
}

/// The primary and daemon c are gone. This daemon and daemon b have voted for themselves.
fn split() -> World {
    let mut world = world();
    b_votes_for(&mut world, 'b');
    (world.fake(PEER_A).flags, world.fake(PEER_A).failover_state) =
        ("master,failover_in_progress", "wait_start");
    world.kill(PEER_B);
    world.kill(PRIMARY);
    world.until("+try-failover");
    world
}

#[test]
fn a_split_vote_does_not_wait_for_the_daemon_that_is_down() {
    let mut world = split();
    assert!(next_election(&mut world) <= 300);
    b_votes_for(&mut world, 'a');
    world.until("+switch-master");
}

#[test]
fn elections_that_keep_failing_get_rarer_and_never_stop() {
    let mut world = split();
    let mut lose = || {
        b_votes_for(&mut world, 'b');
        next_election(&mut world)
    };
    let waits: Vec<u64> = (0..30).map(|_| lose()).collect();
    assert!(waits.iter().sum::<u64>() > 60_000 && waits.iter().all(|wait| *wait < 40_000), "{waits:?}");
}

#[test]
fn no_election_is_repeated_when_the_primary_is_back() {
    let mut world = split();
    world.fake(PEER_A).failover_state = "wait_promotion";
    world.revive(PRIMARY);
    world.until("-odown");
    world.fake(PEER_A).failover_state = "wait_start";
    world.run(30_000);
    assert_eq!(epoch(&world), 1);
}

#[test]
fn no_election_is_repeated_while_the_other_candidate_leads() {
    let mut world = split();
    world.fake(PEER_A).failover_state = "wait_promotion";
    world.run(30_000);
    assert_eq!(epoch(&world), 1);
    (world.fake(PEER_A).flags, world.fake(PEER_A).failover_state) = ("master", "");
    assert!(next_election(&mut world) <= 1100);
}

#[test]
fn a_daemon_without_a_majority_stands_again_as_soon_as_one_answers() {
    let mut world = world();
    world.ask(&["sentinel", "set", "mymaster", "quorum", "1"]);
    [PEER_A, PEER_B, PRIMARY].into_iter().for_each(|port| world.kill(port));
    world.until("-failover-abort-not-elected");
    world.run(100_000);
    assert_eq!(epoch(&world), 1);
    world.revive(PEER_A);
    assert!(next_election(&mut world) <= 2100);
}

#[test]
fn a_voter_stands_soon_if_its_candidate_dies() {
    let mut world = world();
    world.kill(PRIMARY);
    world.until("+sdown master");
    world.ask(&["sentinel", "is-master-down-by-addr", "127.0.0.1", "6379", "1", &id('c')]);
    world.kill(PEER_B);
    world.fake(PEER_A).opinion = opinion(true, "*", 0);
    assert!((1000..=2100).contains(&next_election(&mut world)));
}

#[test]
fn a_vote_for_the_own_id_is_given_and_delays_nothing() {
    let mut world = world();
    let reply = world.ask(&["sentinel", "is-master-down-by-addr", "127.0.0.1", "6379", "50", &id('a')]);
    assert_eq!(reply, opinion(false, &id('a'), 50));
    world.peers_answer(&opinion(true, &id('a'), 51));
    let start = world.now;
    world.kill(PRIMARY);
    assert!(world.until("+promoted-slave").millis_since(start) < 1300);
}

#[test]
fn a_leader_whose_new_primary_dies_gives_its_vote() {
    let mut world = world();
    world.peers_answer(&opinion(true, &id('a'), 1));
    world.fake(REPLICA_B).linked = false;
    world.kill(PRIMARY);
    world.until("+slave-reconf-inprog");
    world.peers_answer(&opinion(false, "*", 0));
    world.kill(REPLICA_A);
    world.run(1100);
    let reply = world.ask(&["sentinel", "is-master-down-by-addr", "127.0.0.1", "6380", "2", &id('b')]);
    assert_eq!(reply, opinion(true, &id('b'), 2));
}

#[test]
fn another_replica_is_promoted_if_the_chosen_one_dies() {
    let mut world = world();
    world.peers_answer(&opinion(true, &id('a'), 1));
    world.fake(REPLICA_A).dies_before_reply_to = Some("SLAVEOF");
    world.kill(PRIMARY);
    let start = world.until("+failover-state-wait-promotion");
    world.peers_answer(&opinion(true, &id('a'), 2));
    let end = world.until("+switch-master mymaster 127.0.0.1 6379 127.0.0.1 6381");
    assert!(end.millis_since(start) < 2100);
}

#[test]
fn a_crash_during_tilt_leaves_the_replicas_usable() {
    let mut world = world();
    world.now = world.now + Duration::from_secs(6);
    world.run(4000);
    assert!(world.saw("+tilt"));
    world.peers_answer(&opinion(true, &id('a'), 1));
    world.kill(PRIMARY);
    for second in 0..27 {
        for port in [REPLICA_A, REPLICA_B] {
            world.fake(port).linked = false;
            world.fake(port).extra = format!("master_link_down_since_seconds:{second}\r\n");
        }
        world.run(1000);
    }
    world.until("+promoted-slave");
    assert!(!world.logs.iter().any(|line| line.contains("although")), "{:#?}", world.logs);
}
