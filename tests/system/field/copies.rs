//! Which copy of the data survives a restart or a promotion by hand.

use std::time::Duration;

use crate::support::group::NAME;
use crate::support::{Group, Spec, eventually};

/// The primary restarts at once from a snapshot with an older value. Returns its port.
fn restart_from_snapshot(lines: &[&str], prepare: impl Fn(&Group)) -> (Group, u16) {
    let mut group = Spec { down_after: Duration::from_secs(600), ..Spec::default() }.start();
    let port = group.primary_port();
    prepare(&group);
    let primary = group.node(port);
    primary.write_replicated("key", "old", 2);
    assert_eq!(primary.call(&["SAVE"]).text(), "OK");
    primary.write_replicated("key", "new", 2);
    primary.kill();
    primary.restart_with(lines);
    (group, port)
}

#[test]
fn a_primary_that_restarts_from_an_older_snapshot_is_replaced() {
    let (mut group, old) =
        restart_from_snapshot(&["repl-diskless-sync yes", "repl-diskless-sync-delay 120"], |_| {});
    group.wait_for_replicas(group.wait_for_switch_from(old));
    assert_eq!(group.node(old).call(&["GET", "key"]).text(), "new");
    group.sentinels[0].kill();
    group.sentinels[0].restart();
    for sentinel in group.running() {
        eventually("each daemon reports it", || {
            sentinel.call(&["SENTINEL", "EXPLAIN", NAME]).text().contains("the restore is undone")
        });
    }
}

#[test]
fn a_rollback_during_a_pause_stays_and_is_reported() {
    let (group, port) = restart_from_snapshot(&[], |group| {
        for sentinel in group.running() {
            sentinel.call(&["SENTINEL", "PAUSE-STATE", NAME, "5", "3600000"]);
        }
    });
    eventually("all nodes have the snapshot", || {
        group.nodes.iter().all(|node| node.call(&["GET", "key"]).text() == "old")
    });
    for sentinel in group.running() {
        eventually("the loss is shown", || {
            sentinel.call(&["SENTINEL", "EXPLAIN", NAME]).text().contains("discarded-writes")
        });
        let history = sentinel.call(&["SENTINEL", "HISTORY", NAME]);
        assert!(history.items()[0].text().contains("writes_discarded"), "{history:?}");
    }
    assert_eq!(group.primary_port(), port);
}

#[test]
fn a_replica_that_is_promoted_by_hand_during_a_pause_keeps_its_writes() {
    let mut group = Group::start();
    let (old, chosen) = (group.primary_port(), group.nodes[2].port());
    group.node(old).write_replicated("key", "old", 2);
    for sentinel in group.running() {
        sentinel.call(&["SENTINEL", "PAUSE-STATE", NAME, "5", "3600000"]);
    }
    group.node(old).kill();
    assert_eq!(group.node(chosen).call(&["REPLICAOF", "NO", "ONE"]).text(), "OK");
    assert_eq!(group.node(chosen).call(&["SET", "key", "new"]).text(), "OK");
    assert_eq!(group.wait_for_switch_from(old), chosen);
    group.node(old).restart();
    group.wait_for_replicas(chosen);
    assert_eq!(group.node(old).call(&["GET", "key"]).text(), "new");
}
