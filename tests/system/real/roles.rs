//! Old primaries that resume or restart empty, and how the daemons check roles.

use std::time::Duration;

use crate::support::group::NAME;
use crate::support::poll::holds_for;
use crate::support::{Group, Sentinel, Spec, eventually, rounds};

/// Sentinels wait for four publish periods before they correct a role. Here this is longer than the test
/// runs. Hellos still arrive during the test, because a demotion without this wait needs them.
fn postpone_corrections(group: &Group) {
    for sentinel in group.running() {
        sentinel.ok(&["SENTINEL", "DEBUG", "PUBLISH-PERIOD", "30000"]);
    }
}

fn count(sentinel: &Sentinel, event: &str) -> usize {
    sentinel.log().lines().filter(|line| line.contains(event)).count()
}

#[test]
fn an_old_primary_that_resumes_is_demoted_at_once() {
    let mut group = Group::start();
    let old = group.primary_port();
    postpone_corrections(&group);
    group.node(old).pause();
    let new = group.wait_for_switch_from(old);
    group.node(old).resume();
    group.wait_for_replicas(new);
    group.wait_for_log("+convert-to-slave");
}

#[test]
fn an_old_primary_that_restarts_is_demoted_at_once_even_while_it_loads() {
    let mut group = Spec { node_lines: vec!["appendonly yes".to_owned()], ..Spec::default() }.start();
    let old = group.primary_port();
    postpone_corrections(&group);
    group.node(old).call(&["DEBUG", "POPULATE", "20000"]);
    group.node(old).call(&["BGREWRITEAOF"]);
    eventually("the data are written", || group.nodes[0].info("aof_rewrite_in_progress") == "0");
    group.node(old).call(&["CONFIG", "SET", "key-load-delay", "100"]);
    group.node(old).call(&["CONFIG", "REWRITE"]);
    group.node(old).kill();
    let new = group.wait_for_switch_from(old);
    group.node(old).launch();
    group.wait_for_replicas(new);
}

#[test]
fn after_a_restart_an_old_primary_is_demoted_with_sentinel_s_delay() {
    let mut group = Group::start();
    let old = group.primary_port();
    group.node(old).pause();
    let new = group.wait_for_switch_from(old);
    for sentinel in &mut group.sentinels {
        sentinel.kill();
        sentinel.restart();
    }
    postpone_corrections(&group);
    group.node(old).resume();
    for sentinel in group.running() {
        eventually("the daemon sees that the old primary reports the role 'master'", || {
            sentinel.replica(NAME, old).is_some_and(|row| row["role-reported"] == "master")
        });
    }
    holds_for(Duration::from_secs(2), "it stays a primary", || group.node(old).info("role") == "master");
    for sentinel in group.running() {
        sentinel.ok(&["SENTINEL", "DEBUG", "PUBLISH-PERIOD", "200"]);
    }
    group.wait_for_replicas(new);
}

#[test]
fn with_a_short_down_after_each_daemon_reports_each_failover_once() {
    let mut group = Spec { down_after: Duration::from_millis(300), ..Spec::default() }.start();
    for round in 1..=2 + rounds() {
        group.fail_over();
        for sentinel in group.running() {
            eventually("the switch is logged", || count(sentinel, "+switch-master") >= round);
            assert_eq!(count(sentinel, "+switch-master"), round, "{}", sentinel.log());
        }
    }
}

#[test]
fn the_promotion_is_noticed_without_the_right_to_call_role() {
    let rights = "user sentinel on >secret ~* &* +@all -role";
    let mut group = Spec {
        node_lines: vec![rights.to_owned()],
        group_lines: vec![format!("auth-user {NAME} sentinel"), format!("auth-pass {NAME} secret")],
        ..Spec::default()
    }
    .start();
    let old = group.primary_port();
    group.node(old).kill();
    let new = group.wait_for_switch_from(old);
    group.node(old).restart();
    group.wait_for_replicas(new);
    group.wait_until_settled();
    let refused = group.nodes.iter().any(|node| {
        node.call(&["ACL", "LOG"]).items().iter().any(|entry| entry.fields()["object"] == "role")
    });
    assert!(refused, "the daemon must have tried ROLE");
}

/// Kills a primary and restarts it at once, so that only its run id changes. It isn't replaced before
/// `patience` milliseconds are over.
fn restarted_at_once(spec: Spec, patience: u32) -> (Group, u16) {
    let mut group = Spec {
        down_after: Duration::from_secs(600),
        group_lines: vec![format!("master-reboot-down-after-period {NAME} {patience}")],
        ..spec
    }
    .start();
    let old = group.primary_port();
    let mut client = group.node(old).connect().unwrap();
    for key in 0..100 {
        client.call(&["SET", &format!("key:{key}"), "value"]);
    }
    assert_eq!(client.call(&["WAIT", "2", "30000"]).text(), "2");
    // Delay the full synchronization, so that the daemons can react before the replicas are overwritten.
    group.node(old).call(&["CONFIG", "SET", "repl-diskless-sync-delay", "120"]);
    group.node(old).call(&["CONFIG", "REWRITE"]);
    group.node(old).kill();
    group.node(old).restart();
    (group, old)
}

#[test]
fn a_primary_that_restarts_empty_is_replaced_without_loss() {
    let (mut group, old) = restarted_at_once(Spec::default(), 200);
    let new = group.wait_for_switch_from(old);
    assert_eq!(group.node(new).call(&["DBSIZE"]).text(), "100");
    group.wait_for_replicas(new);
    assert_eq!(group.node(old).call(&["DBSIZE"]).text(), "100");
}

#[test]
fn a_primary_that_restarts_with_its_data_stays_the_primary() {
    let (mut group, old) =
        restarted_at_once(Spec { node_lines: vec!["appendonly yes".to_owned()], ..Spec::default() }, 20_000);
    let good = |group: &Group| {
        group.running().all(|sentinel| sentinel.master_field(NAME, "flags") == "master")
            && group.primary_port() == old
    };
    for sentinel in group.running() {
        eventually("the new process is seen", || count(sentinel, "+reboot") > 0);
    }
    eventually("it is the primary for all daemons", || good(&group));
    holds_for(Duration::from_secs(2), "it stays the primary", || good(&group));
    assert_eq!(group.node(old).call(&["DBSIZE"]).text(), "100");
}
