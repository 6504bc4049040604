use super::*;

const OTHER_PRIMARY: u16 = 6389;
const OTHER_REPLICA: u16 = 6390;

/// Two groups. The other daemons agree that the primaries are down, but don't vote.
fn two_groups() -> World {
    let mut settings = settings();
    let mut other = settings.groups[0].clone();
    other.name = "other".into();
    other.primary.port = OTHER_PRIMARY;
    other.known_replicas.truncate(1);
    other.known_replicas[0].port = OTHER_REPLICA;
    settings.groups.push(other);
    let mut world = World::new(settings);
    for (port, model) in [(OTHER_PRIMARY, PRIMARY), (OTHER_REPLICA, REPLICA_A)] {
        let fake = Fake { run_id: id('e'), ..world.fakes[&model].clone() };
        world.fakes.insert(port, Fake { follows: fake.follows.map(|_| OTHER_PRIMARY), ..fake });
    }
    world.run(5000);
    world.peers_answer(&opinion(true, "*", 0));
    world.events.clear();
    world
}

/// The epochs in which this daemon requested votes to fail over a primary.
fn vote_request_epochs(world: &World, primary: u16) -> Vec<u64> {
    let about = format!("{PEER_A}: SENTINEL is-master-down-by-addr 127.0.0.1 {primary} ");
    let words = world.sent.iter().filter_map(|line| line.strip_prefix(&about)?.split_once(' '));
    let mut epochs: Vec<u64> =
        words.filter(|(_, who)| *who == id('a')).map(|(epoch, _)| epoch.parse().unwrap()).collect();
    epochs.dedup();
    epochs
}

fn count(world: &World, event: &str) -> usize {
    world.events.iter().filter(|line| line.starts_with(event)).count()
}

#[test]
fn groups_that_fail_together_share_an_epoch() {
    let mut world = two_groups();
    world.kill(PRIMARY);
    world.kill(OTHER_PRIMARY);
    world.run(2500);
    assert_eq!(count(&world, "+try-failover"), 2);
    assert_eq!(
        (vote_request_epochs(&world, PRIMARY), vote_request_epochs(&world, OTHER_PRIMARY)),
        (vec![1], vec![1])
    );
    assert_eq!(count(&world, "+new-epoch"), 1, "{:?}", world.events);
}

#[test]
fn a_group_that_fails_later_has_its_own_epoch() {
    let mut world = two_groups();
    world.kill(PRIMARY);
    world.run(5000);
    world.kill(OTHER_PRIMARY);
    world.run(2500);
    assert_eq!(vote_request_epochs(&world, OTHER_PRIMARY), [2]);
}

#[test]
fn an_attempt_continues_in_an_epoch_that_another_group_began() {
    let mut world = two_groups();
    world.kill(PRIMARY);
    world.run(2500);
    assert_eq!(vote_request_epochs(&world, PRIMARY), [1]);
    let port = OTHER_PRIMARY.to_string();
    world.ask(&["sentinel", "is-master-down-by-addr", "127.0.0.1", &port, "7", &id('b')]);
    world.run(500);
    assert_eq!(vote_request_epochs(&world, PRIMARY), [1, 7]);
    world.peers_answer(&opinion(true, &id('a'), 7));
    world.run(1500);
    assert!(world.saw("+elected-leader"), "{:?}", world.events);
    assert_eq!(count(&world, "+try-failover"), 1);
}

#[test]
fn after_a_split_vote_votes_are_requested_again() {
    let mut world = World::new(settings());
    world.run(3000);
    for (port, letter) in [(PEER_A, 'b'), (PEER_B, 'c')] {
        world.fake(port).opinion = opinion(true, &id(letter), 1);
    }
    world.kill(PRIMARY);
    world.run(3000);
    assert_eq!(vote_request_epochs(&world, PRIMARY), [1, 2]);
    world.peers_answer(&opinion(true, &id('a'), 2));
    world.run(1500);
    assert!(world.saw("+elected-leader"), "{:?}", world.events);
    assert_eq!(count(&world, "+try-failover"), 1);
}

#[test]
fn no_new_election_begins_while_another_daemon_can_win() {
    let mut world = World::new(settings());
    world.run(3000);
    world.peers_answer(&opinion(true, &id('b'), 1));
    // It hasn't counted its votes yet.
    (world.fake(PEER_A).flags, world.fake(PEER_A).failover_state) =
        ("master,failover_in_progress", "wait_start");
    world.kill(PRIMARY);
    world.run(9000);
    assert_eq!(vote_request_epochs(&world, PRIMARY), [1]);
    world.kill(PEER_B);
    world.run(4000);
    assert!(world.saw("-failover-abort-not-elected"));
    assert_eq!(vote_request_epochs(&world, PRIMARY), [1]);
}

#[test]
fn an_unreachable_quorum_does_not_cause_repeated_elections() {
    let mut world = World::new(settings());
    world.run(3000);
    world.peers_answer(&opinion(true, "*", 0));
    world.kill(PRIMARY);
    world.until("+try-failover");
    // From here on saving takes time. Otherwise an election that is repeated at once would never end.
    world.disk = None;
    world.send_command(&["sentinel", "set", "mymaster", "quorum", "4"]);
    world.kill(PEER_A);
    world.kill(PEER_B);
    for _ in 0..50 {
        world.run(100);
        if let Some(save) = world.unsaved.pop() {
            world.unsaved.clear();
            world.handle(Input::Persisted { upto: save, ok: true });
        }
    }
    assert_eq!(count(&world, "+sdown sentinel"), 2, "{:?}", world.events);
    assert_eq!(count(&world, "+new-epoch"), 1, "{:?}", world.events);
}
