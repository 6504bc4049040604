//! Data nodes of other groups at reused addresses. Also failovers in difficult cases: with late replicas, after a
//! RESET, after a restart without data.

use std::fs;
use std::time::Duration;

use crate::support::group::NAME;
use crate::support::poll::holds_for;
use crate::support::sentinel::SentinelSpec;
use crate::support::{Group, Sentinel, Spec, eventually};

/// A Sentinel waits for four publish periods before it corrects a role.
fn shorten_publish_period(group: &Group) {
    for sentinel in group.running() {
        sentinel.ok(&["SENTINEL", "DEBUG", "PUBLISH-PERIOD", "750"]);
    }
}

/// Starts a primary of another application, with its own Sentinel, at the address of the dead node at `port`.
fn start_foreign_primary(group: &mut Group, port: u16, name: &str) -> Sentinel {
    let node = group.node(port);
    let lines = fs::read_to_string(node.conf()).unwrap();
    let lines: Vec<&str> = lines.lines().filter(|line| !line.starts_with("replicaof")).collect();
    fs::write(node.conf(), lines.join("\n") + "\n").unwrap();
    node.restart();
    let theirs = node.call(&["SET", "theirs", "precious"]);
    assert_eq!(theirs.text(), "OK");
    let line = format!("sentinel monitor {name} 127.0.0.1 {port} 1");
    let sentinel = Sentinel::start(&SentinelSpec { lines: vec![line], ..SentinelSpec::default() });
    sentinel.ok(&["SENTINEL", "DEBUG", "PUBLISH-PERIOD", "750"]);
    sentinel
}

/// Checks that the daemons leave the node alone and log a warning, also when its old group fails over.
fn check_left_alone(group: &mut Group, port: u16) {
    for sentinel in group.running() {
        eventually("the log says why", || sentinel.log().contains("belongs to another group"));
    }
    let old = group.primary_port();
    group.node(old).kill();
    assert_ne!(group.wait_for_switch_from(old), port);
    let node = group.nodes.iter().find(|node| node.port() == port).unwrap();
    holds_for(Duration::from_secs(5), "it stays a primary with its data", || {
        node.info("role") == "master" && node.call(&["GET", "theirs"]).text() == "precious"
    });
}

#[test]
fn a_primary_of_another_group_at_a_reused_address_is_left_alone() {
    let mut group = Group::start();
    shorten_publish_period(&group);
    let port = group.nodes[2].port();
    group.node(port).kill();
    let _other = start_foreign_primary(&mut group, port, "other");
    check_left_alone(&mut group, port);
}

#[test]
fn two_fleets_with_the_same_group_name_stay_separate() {
    let mut group = Group::start();
    shorten_publish_period(&group);
    let port = group.nodes[2].port();
    group.node(port).kill();
    let other = start_foreign_primary(&mut group, port, NAME);
    check_left_alone(&mut group, port);
    assert_eq!(other.address(NAME).unwrap().1, port);
    assert_eq!(other.master_field(NAME, "num-other-sentinels"), "0");
}

#[test]
fn a_replica_that_returns_after_a_failed_attempt_is_promoted_at_once() {
    let mut group =
        Spec { replicas: 1, failover_timeout: Duration::from_secs(180), ..Spec::default() }.start();
    let old = group.primary_port();
    group.nodes[1].kill();
    group.node(old).kill();
    group.wait_for_log("-failover-abort-no-good-slave");
    group.nodes[1].restart();
    assert_eq!(group.wait_for_switch_from(old), group.nodes[1].port());
}

#[test]
fn a_primary_that_died_while_no_daemon_ran_is_replaced() {
    let mut group = Spec { replicas: 1, down_after: Duration::from_millis(200), ..Spec::default() }.start();
    let old = group.primary_port();
    group.sentinels.iter_mut().for_each(Sentinel::kill);
    group.node(old).kill();
    eventually("the link is down for longer than allowed", || {
        group.nodes[1].info("master_link_down_since_seconds").parse::<i64>().is_ok_and(|seconds| seconds > 3)
    });
    group.sentinels.iter_mut().for_each(Sentinel::restart);
    group.wait_for_switch_from(old);
    group.wait_for_log("although it may lack writes");
}

#[test]
fn a_reset_after_the_primary_died_does_not_prevent_the_failover() {
    let mut group = Spec { down_after: Duration::from_secs(4), ..Spec::default() }.start();
    let old = group.primary_port();
    group.node(old).kill();
    for sentinel in group.running() {
        assert_eq!(sentinel.call(&["SENTINEL", "RESET", NAME]).text(), "1");
        assert_eq!(sentinel.master_field(NAME, "num-slaves"), "0");
    }
    let new = group.wait_for_switch_from(old);
    group.wait_for_replicas(new);
}

/// This needs no configuration. The delay of the primary's synchronizations gives the daemons the time to act
/// before the replicas are overwritten.
#[test]
fn a_primary_that_restarts_empty_at_once_is_replaced() {
    let mut group = Spec { down_after: Duration::from_secs(600), ..Spec::default() }.start();
    let old = group.primary_port();
    let mut client = group.node(old).connect().unwrap();
    for key in 0..100 {
        client.call(&["SET", &format!("key:{key}"), "value"]);
    }
    assert_eq!(client.call(&["WAIT", "2", "30000"]).text(), "2");
    group.node(old).call(&["CONFIG", "SET", "repl-diskless-sync-delay", "5"]);
    group.node(old).call(&["CONFIG", "REWRITE"]);
    group.node(old).kill();
    group.node(old).restart();
    let new = group.wait_for_switch_from(old);
    assert_eq!(group.node(new).call(&["DBSIZE"]).text(), "100");
    group.wait_for_replicas(new);
}

#[test]
fn a_primary_that_loads_its_data_for_minutes_is_replaced_only_with_a_reboot_period() {
    let mut group = Spec {
        node_lines: vec!["appendonly yes".to_owned()],
        down_after: Duration::from_secs(3),
        ..Spec::default()
    }
    .start();
    let old = group.primary_port();
    group.node(old).call(&["DEBUG", "POPULATE", "20000"]);
    group.node(old).call(&["BGREWRITEAOF"]);
    eventually("the data are written", || group.nodes[0].info("aof_rewrite_in_progress") == "0");
    group.node(old).call(&["CONFIG", "SET", "key-load-delay", "10000"]);
    // Lets it answer commands while it loads.
    group.node(old).call(&["CONFIG", "SET", "loading-process-events-interval-bytes", "1024"]);
    group.node(old).call(&["CONFIG", "REWRITE"]);
    group.node(old).kill();
    group.node(old).launch();
    eventually("the explanation names the setting", || {
        group.sentinels[0]
            .call(&["SENTINEL", "EXPLAIN", NAME])
            .text()
            .contains("master-reboot-down-after-period")
    });
    holds_for(Duration::from_secs(4), "the primary stays", || group.primary_port() == old);
    for sentinel in group.running() {
        sentinel.ok(&["SENTINEL", "SET", NAME, "master-reboot-down-after-period", "1000"]);
    }
    group.wait_for_switch_from(old);
    assert_eq!(group.node(old).info("loading"), "1");
}
