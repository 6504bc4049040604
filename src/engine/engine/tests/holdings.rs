//! A replica with less data never replaces one with more.

use super::*;

const KEYS: &str = "db0:keys=5000\r\n";
const LOST_LINK: &str = "master_link_down_since_seconds:0\r\n";
/// The INFO of replicas that lack data: never synchronized, emptied by a full synchronization that broke off, started
/// from an old snapshot, and loading.
const INCOMPLETE: [&str; 4] = ["", LOST_LINK, "db0:keys=4000\r\n", "loading:1\r\ndb0:keys=7\r\n"];

/// Replica A has the best priority and this INFO. Replica B has the data.
fn world(info: &str) -> World {
    let mut world = World::new(settings());
    world.fake(PRIMARY).extra = KEYS.to_owned();
    world.fake(REPLICA_B).extra = KEYS.to_owned();
    let a = world.fake(REPLICA_A);
    (a.priority, a.linked, a.offset, a.extra) = (1, false, 1, info.to_owned());
    world.run(11_000);
    world
}

impl World {
    /// The daemon starts again with this file.
    pub(super) fn restart_with(&mut self, settings: Settings) {
        self.engine = Engine::new(settings, Node::default(), 1, Level::Notice, self.now);
        self.conns.clear();
        let mut out = Vec::new();
        self.engine.start(self.now, &mut out);
        self.carry_out(out);
    }
}

/// The primary dies, and the other daemons vote for this one in each election. Returns the port of the replica that is
/// chosen within `seconds`.
fn chosen_within(world: &mut World, seconds: u64) -> Option<u16> {
    world.kill(PRIMARY);
    let b = world.fake(REPLICA_B);
    b.linked = false;
    b.extra.push_str(LOST_LINK);
    elect(world, seconds)
}

/// As [`chosen_within`], for a primary that is dead already.
fn elect(world: &mut World, seconds: u64) -> Option<u16> {
    for _ in 0..seconds * 10 {
        let epoch = world.engine.snapshot().current_epoch;
        world.peers_answer(&opinion(true, &id('a'), epoch.try_into().unwrap()));
        world.run(100);
        if let Some(line) = world.events.iter().find(|line| line.starts_with("+selected-slave")) {
            return line.split(' ').nth(4)?.parse().ok();
        }
    }
    None
}

#[test]
fn an_incomplete_replica_is_never_preferred() {
    for info in INCOMPLETE {
        assert_eq!(chosen_within(&mut world(info), 5), Some(REPLICA_B), "{info}");
    }
}

#[test]
fn the_priority_decides_only_among_replicas_that_lost_the_primary_together() {
    // The primary last reported the offset 100.
    for (offset, link_down, chosen) in [(100, 0, REPLICA_A), (99, 0, REPLICA_B), (100, 5, REPLICA_B)] {
        let mut world = world(&format!("{KEYS}master_link_down_since_seconds:{link_down}\r\n"));
        (world.fake(REPLICA_A).offset, world.fake(REPLICA_B).offset) = (offset, 200);
        assert_eq!(chosen_within(&mut world, 5), Some(chosen), "{offset} {link_down}");
    }
}

#[test]
fn a_replica_of_an_empty_former_primary_is_not_preferred() {
    let mut world = world("");
    let a = world.fake(REPLICA_A);
    (a.follows, a.linked, a.history) = (Some(7000), true, ('e', '1'));
    world.fakes.insert(7000, Fake { up: false, ..world.fakes[&PRIMARY].clone() });
    let mut settings = world.engine.snapshot();
    settings.groups[0].known_replicas.push(HostPort { host: "127.0.0.1".to_owned(), port: 7000 });
    world.restart_with(settings);
    world.run(2000);
    assert_eq!(chosen_within(&mut world, 5), Some(REPLICA_B));
}

#[test]
fn a_replica_with_priority_0_and_the_only_data_does_not_block_the_group() {
    for (info, chosen) in
        INCOMPLETE.into_iter().zip([Some(REPLICA_A), Some(REPLICA_A), Some(REPLICA_A), None])
    {
        let mut world = world(info);
        world.fake(REPLICA_B).priority = 0;
        assert_eq!([55, 10].map(|seconds| chosen_within(&mut world, seconds)), [None, chosen], "{info}");
    }
}

#[test]
fn an_incomplete_replica_is_promoted_with_a_warning_after_the_wait() {
    for info in INCOMPLETE.into_iter().filter(|info| !info.starts_with("loading")) {
        let mut world = world(info);
        world.kill(REPLICA_B);
        assert_eq!(chosen_within(&mut world, 60), None, "{info}");
        let announced =
            world.logs.iter().find_map(|line| line.split_once("one is promoted in ")?.1.split(',').next());
        assert!(matches!(announced, Some("1 min" | "59 s" | "58 s")), "{:#?}", world.logs);
        assert_eq!(chosen_within(&mut world, 5), Some(REPLICA_A), "{info}");
        assert!(world.logs.iter().any(|line| line.contains("is promoted although")), "{:#?}", world.logs);
    }
}

/// Replica B has just started again from its files. The primary dies.
fn chosen_beside_a_restarted_replica(world: &mut World) -> Option<u16> {
    world.run(11_000);
    world.kill(PRIMARY);
    world.fake(REPLICA_B).linked = false;
    elect(world, 70)
}

#[test]
fn a_former_primary_with_old_data_is_not_preferred_to_a_restarted_replica() {
    let mut world = world("db0:keys=1\r\n");
    (world.fake(REPLICA_A).follows, world.fake(REPLICA_A).history) = (None, ('e', 'd'));
    world.ask(&["sentinel", "debug", "publish-period", "100000"]);
    assert_eq!(chosen_beside_a_restarted_replica(&mut world), Some(REPLICA_B));
}

#[test]
fn a_replica_that_lost_its_link_long_ago_does_not_block_a_restarted_one() {
    let mut world = world("db0:keys=9\r\nmaster_link_down_since_seconds:900\r\n");
    assert_eq!(chosen_beside_a_restarted_replica(&mut world), Some(REPLICA_B));
}

#[test]
fn a_replica_that_copied_an_empty_primary_is_not_preferred_to_a_restarted_one() {
    let mut world = world("");
    world.fake(REPLICA_B).linked = false;
    for port in [PRIMARY, REPLICA_A] {
        let fake = world.fake(port);
        (fake.history, fake.offset, fake.linked, fake.extra) = (('e', '0'), 1, true, String::new());
    }
    world.fake(PRIMARY).run_id = id('e');
    world.reset(PRIMARY);
    assert_eq!(chosen_beside_a_restarted_replica(&mut world), Some(REPLICA_B));
}

#[test]
fn a_replica_that_has_copied_a_former_primary_does_not_block_it() {
    let mut world = world("");
    world.kill(PRIMARY);
    for (port, follows, priority) in [(REPLICA_A, None, 100), (REPLICA_B, Some(REPLICA_A), 0)] {
        let fake = world.fake(port);
        (fake.follows, fake.priority, fake.history, fake.extra) =
            (follows, priority, ('e', '0'), KEYS.to_owned());
    }
    assert_eq!(elect(&mut world, 5), Some(REPLICA_A));
}

#[test]
fn accept_loss_ends_the_wait() {
    let mut world = world("");
    world.kill(REPLICA_B);
    assert_eq!(chosen_within(&mut world, 5), None);
    let refusal = Reply::err("NOGOODSLAVE No suitable replica to promote");
    assert_eq!(world.ask(&["SENTINEL", "FAILOVER", "mymaster"]), refusal);
    world.send_command(&["SENTINEL", "FAILOVER", "mymaster", "TO", "127.0.0.1:6380", "ACCEPT-LOSS"]);
    assert_eq!(chosen_within(&mut world, 1), Some(REPLICA_A));
}

#[test]
fn a_replica_that_has_received_the_deletion_of_all_keys_is_complete() {
    let mut world = world(LOST_LINK);
    world.fake(REPLICA_A).offset = 101;
    assert_eq!(chosen_within(&mut world, 5), Some(REPLICA_A));
}

#[test]
fn a_group_without_keys_does_not_wait() {
    let mut world = world("");
    world.fake(PRIMARY).extra.clear();
    world.kill(REPLICA_B);
    world.run(11_000);
    assert_eq!(chosen_within(&mut world, 5), Some(REPLICA_A));
}

#[test]
fn the_hellos_of_another_fleet_at_a_replica_change_nothing() {
    // The replica is still this group's, has started from an old snapshot, or was moved to the other primary.
    for (follows, linked, history) in [(PRIMARY, true, '1'), (7000, false, '1'), (7000, true, 'e')] {
        let mut world = world("");
        world.unknown_daemons_answer = true;
        world.ask(&["sentinel", "debug", "info-period", "1000"]);
        let b = world.fake(REPLICA_B);
        (b.follows, b.linked, b.history.0) = (Some(follows), linked, history);
        world.run(2000);
        let before = world.engine.snapshot();
        world
            .receive_hello_at(REPLICA_B, &format!("127.0.0.1,27000,{},7,mymaster,127.0.0.1,7000,7", id('f')));
        world.run(3000);
        assert_eq!(world.engine.snapshot(), before);
        let is_reported =
            |line: &String| line.contains("Two fleets may use") || line.contains("another group");
        assert!(world.logs.iter().any(is_reported), "{:#?}", world.logs);
    }
}

/// The first site has started again from its append-only files. Daemon c has promoted replica B meanwhile.
#[test]
fn a_failover_is_followed_by_a_site_that_was_stopped() {
    for (keys, is_followed) in [(KEYS, true), ("", false)] {
        let mut world = World::new(settings());
        world.fake(PRIMARY).extra = KEYS.to_owned();
        let b = world.fake(REPLICA_B);
        (b.follows, b.history, b.extra) = (None, ('e', 'd'), keys.to_owned());
        world.restart_with(settings());
        world.run(2500);
        world.fake(PEER_B).reported_primary = (REPLICA_B, 1);
        world.receive_hello(&format!("127.0.0.1,{PEER_B},{},1,mymaster,127.0.0.1,{REPLICA_B},1", id('c')));
        world.run(2000);
        assert_eq!(world.saw("+switch-master"), is_followed, "{:#?}", world.events);
    }
}

/// The daemon waits for the primary. Then the only replica gets a link and the data.
fn replica_finds_the_primary() -> World {
    let mut world = world("");
    world.kill(REPLICA_B);
    assert_eq!(chosen_within(&mut world, 5), None);
    let a = world.fake(REPLICA_A);
    (a.linked, a.offset, a.extra) = (true, 100, KEYS.to_owned());
    world
}

#[test]
fn a_primary_that_a_replica_finds_first_is_not_replaced() {
    let mut world = replica_finds_the_primary();
    world.peers_answer(&opinion(true, &id('a'), 2));
    world.reset(REPLICA_A);
    world.run(300);
    world.revive(PRIMARY);
    assert_eq!(elect(&mut world, 5), None);
}

#[test]
fn a_primary_that_only_a_replica_reaches_is_replaced() {
    assert_eq!(elect(&mut replica_finds_the_primary(), 5), Some(REPLICA_A));
}

/// Replica B has started again with this INFO, and so has the primary. Replica A copies the primary.
fn chosen_after_both_restarted(replica: &str, earlier: &str, present: &str) -> Option<u16> {
    let mut world = world("");
    world.fake(PRIMARY).extra = earlier.to_owned();
    world.run(11_000);
    world.kill(PRIMARY);
    let b = world.fake(REPLICA_B);
    (b.run_id, b.history, b.offset, b.linked) = (id('7'), ('7', '0'), 0, false);
    b.extra = replica.to_owned();
    world.reset(REPLICA_B);
    world.run(200);
    for port in [PRIMARY, REPLICA_A] {
        let fake = world.fake(port);
        (fake.history, fake.offset, fake.linked, fake.extra) = (('e', '0'), 14, true, present.to_owned());
    }
    world.fake(PRIMARY).run_id = id('e');
    world.revive(PRIMARY);
    elect(&mut world, 4)
}

#[test]
fn a_primary_that_restarts_empty_is_replaced_by_a_replica_that_restarted_with_the_data() {
    let file = format!("{KEYS}aof_enabled:1\r\n");
    assert_eq!(chosen_after_both_restarted(&file, KEYS, ""), Some(REPLICA_B));
    assert_eq!(chosen_after_both_restarted(&file, KEYS, KEYS), None, "the primary has read its data");
    assert_eq!(chosen_after_both_restarted(&file, "", ""), None, "clients had deleted the keys");
    assert_eq!(chosen_after_both_restarted(KEYS, KEYS, ""), None, "the file of its first synchronization");
}
