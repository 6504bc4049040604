//! Replicas that are empty, or have not finished a synchronization.

use std::time::{Duration, Instant};

use super::{KEYS, expect_new_primary, fill, keys, patient};
use crate::support::group::NAME;
use crate::support::poll::holds_for;
use crate::support::{Group, Spec, eventually};

/// Restarts the last replica with the best priority. The primary never begins its full synchronization.
fn restart_without_synchronization(group: &mut Group) {
    group.nodes[0].set("repl-diskless-sync-delay", "3600");
    let replicas = group.nodes.len() - 1;
    let node = &mut group.nodes[replicas];
    node.restart_with(&["replica-priority 1"]);
    let (port, run_id) = (node.port(), node.info("run_id"));
    eventually("the primary lists the waiting replica", || {
        let text = group.nodes[0].call(&["INFO", "replication"]).text();
        text.contains(&format!("port={port},state=wait_bgsave"))
    });
    for sentinel in group.running() {
        eventually("the daemon knows the new process", || {
            sentinel.replica(NAME, port).is_some_and(|row| {
                row["runid"] == run_id && ["slave", "s_down,slave,no_data"].contains(&row["flags"].as_str())
            })
        });
    }
}

/// Removes the snapshot that the replica received at its first synchronization, and restarts it.
fn empty_the_last_replica(group: &mut Group) {
    let node = group.nodes.last_mut().unwrap();
    node.kill();
    std::fs::remove_file(node.dir().join("dump.rdb")).unwrap();
    restart_without_synchronization(group);
    assert_eq!(keys(group.nodes.last().unwrap()), 0);
}

fn expect_promotion_of_the_complete_replica(mut group: Group) {
    let old = group.primary_port();
    assert!(keys(&group.nodes[2]) < KEYS);
    group.node(old).kill();
    let new = expect_new_primary(&group, old);
    assert_eq!(new, group.nodes[1].port());
    eventually("the other replica gets the data", || keys(&group.nodes[2]) == KEYS);
}

#[test]
fn a_replica_that_never_had_the_data_is_not_preferred() {
    expect_promotion_of_the_complete_replica(patient(2).start_after(|group| {
        fill(group);
        empty_the_last_replica(group);
    }));
}

#[test]
fn a_replica_that_restarted_empty_is_not_preferred() {
    let mut group = patient(2).start_after(fill);
    empty_the_last_replica(&mut group);
    expect_promotion_of_the_complete_replica(group);
}

#[test]
fn a_replica_that_restarted_from_an_old_snapshot_is_not_preferred() {
    // The backlog is too small for a partial resynchronization.
    let spec = Spec { node_lines: vec!["repl-backlog-size 16kb".to_owned()], ..patient(2) };
    expect_promotion_of_the_complete_replica(spec.start_after(|group| {
        group.nodes[0].write_replicated("key:0", "old", 2);
        assert_eq!(group.nodes[2].call(&["SAVE"]).text(), "OK");
        group.nodes[2].kill();
        fill(group);
        restart_without_synchronization(group);
        assert_eq!(keys(&group.nodes[2]), 1);
    }));
}

fn pair_that_waits(milliseconds: u64) -> Spec {
    Spec {
        head: vec![format!("vedette empty-replica-wait-milliseconds {NAME} {milliseconds}")],
        ..patient(1)
    }
}

/// A primary that has saved its data, and an empty replica.
fn with_empty_replica(spec: Spec) -> Group {
    let mut group = spec.start_after(fill);
    assert_eq!(group.nodes[0].call(&["SAVE"]).text(), "OK");
    empty_the_last_replica(&mut group);
    group
}

/// Kills the primary, and checks that the daemons don't promote the replica.
fn kill_and_expect_no_promotion(group: &mut Group) {
    group.nodes[0].kill();
    group.wait_for_log("+odown");
    holds_for(Duration::from_secs(3), "the empty replica isn't promoted", || {
        group.nodes[1].info("role") == "slave"
    });
}

#[test]
fn by_default_the_daemons_wait_for_the_primary_instead_of_promoting_an_empty_replica() {
    let mut group = with_empty_replica(patient(1));
    kill_and_expect_no_promotion(&mut group);
    group.nodes[0].restart();
    let primary = group.nodes[0].port();
    group.wait_for_replicas(primary);
    group.wait_until_settled();
    assert_eq!(group.primary_port(), primary);
    assert_eq!((keys(&group.nodes[0]), keys(&group.nodes[1])), (KEYS, KEYS));
}

#[test]
fn a_primary_that_restarts_empty_does_not_overwrite_a_replica_that_restarted_with_the_data() {
    for file in ["appendonly no", "appendonly yes"] {
        let mut group = patient(1).start_after(|group| {
            group.nodes[1].restart_with(&[file]);
            fill(group);
        });
        let replica = &group.nodes[1];
        eventually("the replica's file is complete", || replica.info("aof_rewrite_in_progress") == "0");
        assert_eq!(replica.call(&["SAVE"]).text(), "OK");
        let old = group.primary_port();
        group.nodes[1].shut_down();
        group.nodes[0].kill();
        group.nodes[1].restart();
        group.wait_for_log("+odown");
        drop(std::fs::remove_file(group.nodes[0].dir().join("dump.rdb")));
        group.nodes[0].restart_with(&["repl-diskless-sync-delay 3600"]);
        assert_eq!(expect_new_primary(&group, old), group.nodes[1].port());
        eventually("the old primary gets the data", || keys(&group.nodes[0]) == KEYS);
    }
}

#[test]
fn an_empty_replica_is_promoted_with_a_warning_after_the_wait() {
    let mut group = with_empty_replica(pair_that_waits(4000));
    let (old, begin) = (group.primary_port(), Instant::now());
    group.node(old).kill();
    eventually("the replica is promoted", || group.nodes[1].info("role") == "master");
    // A slow machine can only make this time longer.
    assert!(begin.elapsed() >= Duration::from_millis(4000), "promoted after {:?}", begin.elapsed());
    assert_eq!(group.wait_for_switch_from(old), group.nodes[1].port());
    let replica = format!("127.0.0.1:{}", group.nodes[1].port());
    let log = group.wait_for_log("+promoted-slave").log();
    let is_warning =
        |line: &str| line.contains(" # ") && line.contains(&replica) && line.contains("is promoted");
    assert!(log.lines().any(is_warning), "{log}");
}

#[test]
fn accept_loss_ends_the_wait() {
    let mut group = with_empty_replica(pair_that_waits(3_600_000));
    let old = group.primary_port();
    kill_and_expect_no_promotion(&mut group);
    let to = format!("127.0.0.1:{}", group.nodes[1].port());
    let words = ["SENTINEL", "FAILOVER", NAME, "TO", &to, "ACCEPT-LOSS"];
    let reply = group.sentinels[0].call(&words[..5]);
    assert!(reply.is_error(), "without ACCEPT-LOSS: {reply:?}");
    group.sentinels[0].ok(&words);
    assert_eq!(group.wait_for_switch_from(old), group.nodes[1].port());
}

#[test]
fn a_group_without_data_does_not_wait() {
    let mut group = pair_that_waits(3_600_000).start_after(empty_the_last_replica);
    let old = group.primary_port();
    group.node(old).kill();
    assert_eq!(group.wait_for_switch_from(old), group.nodes[1].port());
}
