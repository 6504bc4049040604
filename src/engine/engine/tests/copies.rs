//! Which copy survives a restart or a promotion by hand, and which fleet may change a node.

use super::refusals::sent_to;
use super::roles::{announce_switch, failed_over, slaveof_count};
use super::*;

pub(super) const KEYS: &str = "db0:keys=10";
pub(super) const APPENDS: &str = "db0:keys=10 aof_enabled:1 aof_current_size:500 rdb_last_load_keys_loaded:0";
/// It has more keys than the replicas, and was saved 60 bytes earlier.
pub(super) const OLD_SNAPSHOT: &str = "db0:keys=99 second_repl_offset:41";

impl World {
    pub(super) fn show(&mut self, port: u16, fields: &str) {
        self.fake(port).extra = fields.replace(' ', "\r\n") + "\r\n";
    }

    /// The primary's process ends, and its replicas notice that.
    pub(super) fn lose_primary(&mut self) {
        self.kill(PRIMARY);
        for port in [REPLICA_A, REPLICA_B] {
            self.fake(port).linked = false;
            self.fake(port).extra.push_str("master_link_down_since_seconds:0\r\n");
        }
    }

    /// A new process starts, which continues the stream `earlier`.
    pub(super) fn start_node(&mut self, port: u16, earlier: char, offset: u64, fields: &str) {
        let (fake, name) = (self.fake(port), if port == PRIMARY { 'd' } else { '7' });
        (fake.run_id, fake.history, fake.offset, fake.up) = (id(name), (name, earlier), offset, true);
        self.show(port, fields);
    }

    fn promote_by_hand(&mut self, port: u16) {
        let fake = self.fake(port);
        (fake.follows, fake.history) = (None, ('9', fake.history.0));
        fake.extra.push_str(&format!("second_repl_offset:{}\r\n", fake.offset + 1));
        fake.offset += 30;
    }

    fn pause(&mut self, millis: &str) {
        self.ask(&["SENTINEL", "PAUSE-STATE", "mymaster", "5", millis]);
    }

    /// The primary after some seconds in which the other daemons vote for this one, with this opinion.
    pub(super) fn primary_after(&mut self, seconds: u64, is_down: bool) -> u16 {
        for _ in 0..seconds * 10 {
            let epoch = self.engine.snapshot().current_epoch;
            self.peers_answer(&opinion(is_down, &id('a'), epoch.try_into().unwrap()));
            self.run(100);
        }
        self.engine.snapshot().groups[0].primary.port
    }

    pub(super) fn loss(&mut self) -> String {
        let explanation = self.engine.explain(&["mymaster".to_owned()], self.now).remove(0);
        explanation.loss().unwrap_or_default().to_owned()
    }

    fn hear(&mut self, at: u16, hello: &str, seconds: u64) {
        for _ in 0..seconds {
            self.run(1_000);
            lineage::receive_hello_on_latest(self, at, hello);
        }
    }
}

pub(super) fn group(fields: &str) -> World {
    let mut world = World::new(settings());
    for port in [PRIMARY, REPLICA_A, REPLICA_B] {
        world.show(port, fields);
    }
    world.run(3_000);
    world
}

#[test]
fn a_restarted_primary_is_replaced_only_on_evidence() {
    let fewer = APPENDS.replace("keys=10", "keys=1");
    let busy = format!("{fewer} total_commands_processed:10");
    let quiet = format!("{KEYS} rdb_changes_since_last_save:7");
    for (before, earlier, offset, after, primary, loss) in [
        (KEYS, '1', 40, OLD_SNAPSHOT, REPLICA_A, ""),
        (KEYS, '1', 100, "db0:keys=1 second_repl_offset:101", PRIMARY, ""),
        (&quiet, '1', 40, OLD_SNAPSHOT, REPLICA_A, ""),
        (KEYS, '0', 900, "db0:keys=99 rdb_last_load_keys_loaded:0", REPLICA_A, ""),
        (APPENDS, '0', 0, APPENDS, PRIMARY, ""),
        (APPENDS, '0', 0, &fewer, PRIMARY, "as with redis-sentinel"),
        (APPENDS, '0', 0, &busy, PRIMARY, ""),
        (KEYS, '0', 0, "db0:keys=99 rdb_last_load_keys_loaded:99", PRIMARY, "as with redis-sentinel"),
    ] {
        let mut world = group(before);
        world.lose_primary();
        world.start_node(PRIMARY, earlier, offset, after);
        assert_eq!(world.primary_after(11, true), primary, "{after}");
        if primary == PRIMARY {
            let said = world.loss();
            assert!(said.contains(loss) && said.is_empty() == loss.is_empty(), "{after}: {said}");
        }
    }
}

#[test]
fn a_replica_that_was_cut_off_does_not_undo_deletions_by_its_keys() {
    let mut world = group(APPENDS);
    world.kill(PRIMARY);
    for port in [REPLICA_A, REPLICA_B] {
        world.fake(port).linked = false;
        world.show(port, &format!("{APPENDS} master_link_down_since_seconds:60"));
    }
    world.start_node(PRIMARY, '0', 0, &APPENDS.replace("keys=10", "keys=1"));
    assert_eq!(world.primary_after(11, true), PRIMARY);
}

#[test]
fn replicas_that_are_ahead_only_by_hellos_replace_no_primary() {
    for (changes, primary) in [(7, PRIMARY), (8, REPLICA_A)] {
        let mut world = group(&format!("{KEYS} rdb_changes_since_last_save:7"));
        for port in [PRIMARY, REPLICA_A, REPLICA_B] {
            world.fake(port).offset = 500;
            world.show(port, &format!("{KEYS} rdb_changes_since_last_save:{changes}"));
        }
        world.run(11_000);
        world.lose_primary();
        world.start_node(PRIMARY, '1', 200, &format!("{KEYS} second_repl_offset:201"));
        assert_eq!(world.primary_after(11, true), primary, "{changes}");
        assert!(primary != PRIMARY || world.loss().is_empty(), "{:#?}", world.logs);
    }
}

#[test]
fn a_primary_that_answers_is_stopped_before_its_successor_is_promoted() {
    let mut world = group(KEYS);
    world.lose_primary();
    world.start_node(PRIMARY, '1', 40, OLD_SNAPSHOT);
    assert_eq!(world.primary_after(2, true), REPLICA_A);
    let at = |start: &str| world.sent.iter().position(|line| line.starts_with(start)).expect(start);
    let steps = ["6379: CLIENT PAUSE", "6380: SLAVEOF NO ONE", "6379: SLAVEOF", "6379: CLIENT UNPAUSE"];
    assert!(steps.map(at).is_sorted(), "{:#?}", world.sent);
}

#[test]
fn an_old_primary_with_its_append_only_file_is_reported_only_if_it_may_have_more() {
    for (uptime, is_reported) in [(0, false), (60, true)] {
        let mut world = group(APPENDS);
        world.lose_primary();
        world.fake(REPLICA_A).extra.push_str("second_repl_offset:101\r\n");
        assert_eq!(world.primary_after(5, true), REPLICA_A);
        world.peers_report(REPLICA_A, 1);
        let fields =
            format!("{APPENDS} aof_base_size:88 rdb_changes_since_last_save:9 uptime_in_seconds:{uptime}");
        world.start_node(PRIMARY, '0', 0, &fields);
        // It keeps its data until the report.
        world.fake(PRIMARY).ignores_slaveof = true;
        world.primary_after(15, false);
        assert!(world.saw("+convert-to-slave"), "{:#?}", world.events);
        assert_eq!(world.loss().contains("old primary"), is_reported, "{:#?}", world.logs);
    }
}

#[test]
fn the_loss_is_reported_if_the_replicas_were_faster() {
    for (fields, text) in [
        (OLD_SNAPSHOT, "without some of its writes"),
        ("db0:keys=9 second_repl_offset:101 sync_full:2", "unknown"),
    ] {
        let mut world = group(KEYS);
        world.kill(PRIMARY);
        world.start_node(PRIMARY, '1', 120, fields);
        for port in [REPLICA_A, REPLICA_B] {
            (world.fake(port).history, world.fake(port).offset) = (('d', '0'), 120);
        }
        assert_eq!(world.primary_after(11, true), PRIMARY);
        assert!(world.loss().contains(text), "{:#?}", world.logs);
    }
}

#[test]
fn a_primary_that_is_restored_during_a_pause_stays() {
    let mut world = group(KEYS);
    world.pause("2000");
    world.lose_primary();
    world.start_node(PRIMARY, '1', 40, OLD_SNAPSHOT);
    assert_eq!(world.primary_after(15, true), PRIMARY);
}

#[test]
fn a_restarted_replica_waits_only_if_the_primary_wrote_without_it_whenever_it_returns() {
    for (changes, primary) in [(7, REPLICA_A), (8, PRIMARY)] {
        for away in [0, 3_000] {
            let mut world = group(&format!("{APPENDS} rdb_changes_since_last_save:7"));
            world.run(11_000);
            world.kill(REPLICA_A);
            world.kill(REPLICA_B);
            world.run(600);
            world.show(PRIMARY, &format!("{APPENDS} rdb_changes_since_last_save:{changes}"));
            world.run(1_500);
            world.kill(PRIMARY);
            world.run(away);
            world.fake(REPLICA_A).linked = false;
            world.start_node(REPLICA_A, '0', 0, APPENDS);
            let primaries = [10, 45, 10].map(|seconds| world.primary_after(seconds, true));
            assert_eq!(primaries, [primary, primary, REPLICA_A], "{changes} {away}");
        }
    }
}

#[test]
fn sentinel_failover_ends_the_wait_for_a_primary() {
    let mut world = group(APPENDS);
    world.ask(&["SENTINEL", "SET", "mymaster", "failover-timeout", "60000"]);
    world.kill(REPLICA_A);
    world.kill(REPLICA_B);
    world.run(600);
    world.lose_primary();
    world.run(3_000);
    world.start_node(REPLICA_A, '1', 40, KEYS);
    assert_eq!(world.primary_after(30, true), PRIMARY);
    world.send_command(&["SENTINEL", "FAILOVER", "mymaster"]);
    assert_eq!(world.primary_after(3, true), REPLICA_A);
}

#[test]
fn a_replica_of_a_replaced_primary_does_not_win_by_its_offset() {
    let mut world = group(&format!("{KEYS} second_repl_offset:51"));
    world.fake(PRIMARY).history = ('1', '8');
    (world.fake(REPLICA_A).history, world.fake(REPLICA_A).offset) = (('8', '0'), 9_000);
    world.run(2_000);
    world.lose_primary();
    assert_eq!(world.primary_after(5, true), REPLICA_B);
}

#[test]
fn before_the_first_strict_record_the_most_advanced_replica_is_promoted() {
    for (strict, primary) in [(0, REPLICA_A), (1, REPLICA_B)] {
        let mut world = group(KEYS);
        world.lose_primary();
        world.engine.state.groups.values_mut().for_each(|group| group.options.strict = strict);
        (world.fake(REPLICA_A).priority, world.fake(REPLICA_B).offset) = (1, 110);
        assert_eq!(world.primary_after(5, true), primary);
    }
}

#[test]
fn a_replica_that_is_promoted_while_the_primary_is_down_keeps_its_role() {
    // The other daemons know of it too, or were stopped together with the primary.
    for (is_paused, others_know) in [(false, true), (true, true), (false, false)] {
        let mut world = group(APPENDS);
        if is_paused {
            world.fake(REPLICA_B).priority = 0;
            world.pause("600000");
        }
        world.lose_primary();
        world.run(3_000);
        world.promote_by_hand(REPLICA_B);
        world.run(40_000);
        world.start_node(PRIMARY, '0', 0, APPENDS);
        world.run(1_500);
        assert_eq!(world.primary_after(5, others_know), REPLICA_B, "{is_paused}: {:#?}", world.events);
    }
}

#[test]
fn a_replica_that_is_promoted_beside_a_working_primary_during_a_pause_is_left_alone() {
    let mut world = group(KEYS);
    world.pause("60000");
    world.promote_by_hand(REPLICA_B);
    world.run(59_000);
    assert_eq!(slaveof_count(&world, REPLICA_B), 0);
    assert!(world.logs.iter().any(|line| line.contains("vedette detach mymaster 127.0.0.1:6381")));
    assert_eq!((world.primary_after(15, true), slaveof_count(&world, REPLICA_B)), (PRIMARY, 0));
    world.lose_primary();
    assert_eq!((world.primary_after(40, true), slaveof_count(&world, REPLICA_B)), (REPLICA_A, 0));
}

#[test]
fn a_replica_that_was_promoted_long_ago_in_a_pause_does_not_overwrite_the_primary() {
    let mut world = group(APPENDS);
    world.pause("600000");
    world.promote_by_hand(REPLICA_B);
    world.run(30_000);
    world.lose_primary();
    assert_eq!((world.primary_after(10, true), slaveof_count(&world, REPLICA_B)), (PRIMARY, 0));
    // A person completes the move.
    let other = world.fake(REPLICA_A);
    (other.follows, other.history, other.linked) = (Some(REPLICA_B), ('9', '1'), true);
    assert_eq!(world.primary_after(15, true), REPLICA_B);
}

#[test]
fn a_replica_that_left_a_working_primary_does_not_replace_it_later() {
    let mut world = group(KEYS);
    world.promote_by_hand(REPLICA_A);
    world.run(2_000);
    world.fake(REPLICA_B).offset = 110;
    world.lose_primary();
    assert_eq!(world.primary_after(5, true), REPLICA_B);
}

#[test]
fn a_replica_that_another_fleet_manages_is_neither_left_nor_replaced() {
    let mut world = World::new(settings());
    world.fake(PRIMARY).follows = Some(7000);
    world.restart_with(settings());
    world.hear(PRIMARY, &format!("127.0.0.1,27000,{},0,production,127.0.0.1,7000,0", id('f')), 10);
    world.fake(PRIMARY).linked = false;
    assert_eq!(world.primary_after(60, true), PRIMARY);
    assert!(!world.sent.iter().any(|line| line.contains("SLAVEOF")), "{:#?}", world.events);
}

#[test]
fn a_replica_that_another_fleet_has_taken_over_stays_its_primary() {
    let mut world = group(KEYS);
    let hello = format!("127.0.0.1,27000,{},0,standby,127.0.0.1,{REPLICA_B},0", id('f'));
    world.hear(REPLICA_B, &hello, 4);
    world.promote_by_hand(REPLICA_B);
    world.hear(REPLICA_B, &hello, 60);
    assert_eq!(slaveof_count(&world, REPLICA_B), 0);
}

#[test]
fn a_machine_that_is_set_up_again_is_no_other_fleet() {
    for (daemon, demotions) in [(PEER_B, 1), (27000, 0)] {
        let mut world = failed_over();
        announce_switch(&mut world);
        world.sent.clear();
        world.start_node(PRIMARY, '0', 0, KEYS);
        world.hear(PRIMARY, &format!("127.0.0.1,{daemon},{},0,mymaster,127.0.0.1,{PRIMARY},0", id('f')), 30);
        assert_eq!(slaveof_count(&world, PRIMARY), demotions, "{:#?}", world.logs);
    }
}

#[test]
fn a_primary_that_was_demoted_by_hand_saves_its_role() {
    let mut world = group(KEYS);
    world.promote_by_hand(REPLICA_B);
    (world.fake(PRIMARY).follows, world.fake(PRIMARY).history) = (Some(REPLICA_B), ('9', '1'));
    assert_eq!(world.primary_after(20, true), REPLICA_B);
    assert_eq!(sent_to(&world, PRIMARY, "CONFIG REWRITE"), 1);
}

#[test]
fn forwarded_hellos_count_only_if_their_sender_monitors_a_node_of_the_group() {
    for is_own in [false, true] {
        let mut world = group(KEYS);
        let run_id = if is_own { world.fake(PRIMARY).run_id.clone() } else { id('e') };
        let replicas = Reply::Array(vec![Reply::Array(vec![Reply::bulk("runid"), Reply::bulk(run_id)])]);
        let sender = Fake {
            reported_primary: (7000, 0),
            opinion: replicas,
            my_id: None,
            ..world.fakes[&PEER_A].clone()
        };
        world.fakes.insert(27000, sender);
        world.hear(PRIMARY, &format!("127.0.0.1,27000,{},0,mymaster,127.0.0.1,7000,0", id('f')), 3);
        assert_eq!(world.saw("+sentinel "), is_own, "{:#?}", world.events);
    }
}

#[test]
fn a_primary_that_is_linked_to_an_unreachable_node_is_not_promoted_in_a_pause() {
    let mut world = group(KEYS);
    world.pause("600000");
    world.kill(REPLICA_B);
    (world.fake(PRIMARY).follows, world.fake(PRIMARY).linked) = (Some(REPLICA_B), true);
    world.primary_after(40, true);
    assert!(!world.saw("+selected-slave"), "{:#?}", world.events);
}

#[test]
fn a_daemon_that_has_lost_a_replica_lets_the_others_lead() {
    let starts = [&[PRIMARY][..], &[PRIMARY, REPLICA_B]].map(|lost| {
        let mut world = group(KEYS);
        world.peers_answer(&opinion(true, &id('a'), 1));
        lost.iter().for_each(|port| world.kill(*port));
        world.until("+try-failover");
        world.now
    });
    assert!(starts[1].since(starts[0]) > Duration::from_millis(150), "{starts:?}");
}

#[test]
fn an_old_primary_is_demoted_despite_an_unknown_replica() {
    let file = format!("{APPENDS} aof_base_size:88 rdb_changes_since_last_save:9");
    let written = |changes| format!("{KEYS} rdb_saves:0 rdb_changes_since_last_save:{changes}");
    for (earlier, fields, follows) in [
        ('1', OLD_SNAPSHOT, Some(REPLICA_A)),
        ('5', OLD_SNAPSHOT, None),
        ('0', &file, Some(REPLICA_A)),
        ('0', &written(0), Some(REPLICA_A)),
        ('0', &written(10), None),
    ] {
        let mut world = group(KEYS);
        world.lose_primary();
        assert_eq!(world.primary_after(5, true), REPLICA_A);
        [PEER_A, PEER_B].into_iter().for_each(|port| world.fake(port).reported_primary = (REPLICA_A, 1));
        world.start_node(
            PRIMARY,
            earlier,
            40,
            &format!("{fields} slave0:ip=127.0.0.1,port=7000,state=online,offset=40,lag=0"),
        );
        world.primary_after(30, false);
        assert_eq!(world.fake(PRIMARY).follows, follows, "{earlier} {fields}");
    }
}

#[test]
fn a_replica_that_restarts_as_a_primary_is_demoted_despite_its_own_replica() {
    let site = "slave0:ip=127.0.0.1,port=7000,state=online,offset=40,lag=0";
    for (before, earlier, follows) in [("", '1', Some(PRIMARY)), (site, '0', Some(PRIMARY)), ("", '0', None)]
    {
        let mut world = group(KEYS);
        world.show(REPLICA_B, &format!("{KEYS} {before}"));
        world.run(11_000);
        world.kill(REPLICA_B);
        world.fake(REPLICA_B).follows = None;
        world.start_node(REPLICA_B, earlier, 40, &format!("{KEYS} {site}"));
        world.primary_after(30, false);
        assert_eq!(world.fake(REPLICA_B).follows, follows, "{before} {earlier}");
    }
}

#[test]
fn a_promoted_replica_is_not_demoted_while_the_primary_is_silent() {
    let mut world = group(KEYS);
    world.ask(&["SENTINEL", "SET", "mymaster", "down-after-milliseconds", "30000"]);
    world.lose_primary();
    world.run(3_000);
    world.promote_by_hand(REPLICA_B);
    assert_eq!(world.primary_after(35, true), REPLICA_B);
    assert!(!world.saw("+convert-to-slave"), "{:#?}", world.events);
}

#[test]
fn sentinel_failover_replaces_a_loading_primary() {
    let mut world = group(KEYS);
    world.lose_primary();
    world.fake(PRIMARY).pong = "LOADING";
    world.start_node(PRIMARY, '0', 0, "loading:1");
    assert_eq!(world.primary_after(5, false), PRIMARY);
    world.send_command(&["SENTINEL", "FAILOVER", "mymaster"]);
    assert_eq!(world.primary_after(3, false), REPLICA_A);
}

#[test]
fn a_switchover_is_not_forced_to_a_disconnected_replica_when_the_primary_stops() {
    let mut world = group(KEYS);
    world.ask(&["SENTINEL", "SET", "mymaster", "down-after-milliseconds", "30000"]);
    for port in [REPLICA_A, REPLICA_B] {
        world.fake(port).linked = false;
        world.show(port, &format!("{KEYS} master_link_down_since_seconds:60"));
    }
    world.send_command(&["SENTINEL", "FAILOVER", "mymaster"]);
    world.kill(PRIMARY);
    assert_eq!(world.primary_after(12, false), PRIMARY);
    assert!(world.saw("+try-failover"), "{:#?}", world.events);
}

#[test]
fn another_replica_is_promoted_at_once_if_the_chosen_one_restarts() {
    let mut world = group(KEYS);
    world.fake(REPLICA_A).ignores_slaveof = true;
    world.lose_primary();
    assert_eq!(world.primary_after(2, true), PRIMARY);
    world.kill(REPLICA_A);
    world.start_node(REPLICA_A, '0', 0, "");
    assert_eq!(world.primary_after(4, true), REPLICA_B);
}
