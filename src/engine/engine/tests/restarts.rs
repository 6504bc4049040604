//! The moments after a restart, and the reports about it.

use super::copies::{APPENDS, KEYS, OLD_SNAPSHOT, group};
use super::*;

#[test]
fn a_primary_that_has_loaded_older_data_is_noticed_before_the_next_regular_ping() {
    let mut world = group(KEYS);
    world.ask(&["SENTINEL", "SET", "mymaster", "down-after-milliseconds", "30000"]);
    world.lose_primary();
    world.fake(PRIMARY).pong = "LOADING";
    world.start_node(PRIMARY, '0', 0, "loading:1");
    world.run(3_130);
    assert!(!world.saw("+sdown"), "{:#?}", world.events);
    world.fake(PRIMARY).pong = "PONG";
    world.start_node(PRIMARY, '1', 40, OLD_SNAPSHOT);
    world.run(50);
    assert!(world.saw("+sdown"), "{:#?}", world.events);
}

#[test]
fn a_primary_that_starts_together_with_its_replica_keeps_its_role() {
    // The daemon tries each node once a second, so either can be reached first.
    for delay in (0..1_000).step_by(100) {
        let mut world = group(APPENDS);
        world.kill(PRIMARY);
        world.run(delay);
        world.kill(REPLICA_A);
        world.kill(REPLICA_B);
        assert_eq!(world.primary_after(30, true), PRIMARY);
        world.run(delay / 2);
        world.fake(REPLICA_A).linked = false;
        world.start_node(REPLICA_A, '0', 0, APPENDS);
        world.start_node(PRIMARY, '0', 0, APPENDS);
        assert_eq!(world.primary_after(5, true), PRIMARY, "{delay}: {:#?}", world.events);
    }
}

#[test]
fn a_report_from_another_daemon_is_shown_and_is_passed_on_after_each_restart() {
    let mut world = group(KEYS);
    assert_eq!(
        world.ask(&["SENTINEL", "LOSS", "mymaster", "certain 60000 A node has lost writes"]),
        Reply::OK
    );
    assert!(matches!(world.ask(&["SENTINEL", "LOSS", "mymaster", "certain"]), Reply::Error(_)));
    assert!(world.loss().ends_with("ago: A node has lost writes."), "{}", world.loss());
    let sent = |world: &World| {
        world
            .sent
            .iter()
            .filter(|line| line.starts_with(&format!("{PEER_A}: SENTINEL loss mymaster certain")))
            .count()
    };
    world.run(5_000);
    assert_eq!(sent(&world), 1);
    world.kill(PEER_A);
    world.fake(PEER_A).up = true;
    world.run(5_000);
    assert_eq!(sent(&world), 2);
}

#[test]
fn a_restore_that_a_failover_undoes_is_reported() {
    for (fields, is_reported) in [(OLD_SNAPSHOT, true), ("", false)] {
        let mut world = group(KEYS);
        world.lose_primary();
        world.start_node(PRIMARY, if is_reported { '1' } else { '0' }, 40, fields);
        assert_eq!(world.primary_after(2, true), REPLICA_A);
        let findings = world.engine.explain(&["mymaster".to_owned()], world.now).remove(0).checkup.findings;
        assert_eq!(findings.iter().any(|finding| finding.check == "replaced-restart"), is_reported);
    }
}

#[test]
fn a_primary_that_had_not_finished_its_first_file_is_replaced_after_a_restart() {
    let rewriting = format!("{APPENDS} aof_rewrite_in_progress:1");
    for (has_synchronized, later, primary) in
        [(true, rewriting.as_str(), REPLICA_B), (true, APPENDS, REPLICA_A), (false, &rewriting, REPLICA_A)]
    {
        let mut world = group(APPENDS);
        world.fake(REPLICA_A).linked = !has_synchronized;
        world.run(11_000);
        world.fake(REPLICA_A).linked = true;
        world.show(REPLICA_A, &rewriting);
        world.run(11_000);
        world.kill(PRIMARY);
        assert_eq!(world.primary_after(5, true), REPLICA_A);
        world.show(REPLICA_A, &format!("{later} second_repl_offset:101"));
        world.fake(REPLICA_B).history = world.fake(REPLICA_A).history;
        world.primary_after(25, false);
        world.kill(REPLICA_A);
        world.fake(REPLICA_B).linked = false;
        world.show(REPLICA_B, &format!("{APPENDS} master_link_down_since_seconds:0"));
        world.start_node(REPLICA_A, '0', 0, APPENDS);
        assert_eq!(world.primary_after(5, true), primary, "{has_synchronized} {later}: {:#?}", world.events);
    }
}
