//! Data nodes that refuse commands, because these are renamed or an ACL forbids them.

use std::process::Command;

use super::{expect_new_primary, fill, patient, planned, request_switchover};
use crate::support::group::NAME;
use crate::support::{Group, Sentinel, Spec, eventually, poll};

const NO_CONFIG: &[&str] = &["rename-command CONFIG \"\""];
const CONFIG_FORBIDDEN: &[&str] = &["user default on nopass ~* &* +@all -config"];
const NO_CLIENT: &[&str] = &["rename-command CLIENT \"\""];
const NO_MULTI: &[&str] = &["rename-command MULTI \"\""];
const NO_EXEC: &[&str] = &["rename-command EXEC \"\""];

fn hardened(spec: Spec, lines: &[&str]) -> Group {
    Spec { node_lines: lines.iter().map(|line| (*line).to_owned()).collect(), ..spec }.start_after(fill)
}

fn switch_over(lines: &[&str]) {
    let group = hardened(planned(1), lines);
    let old = group.primary_port();
    request_switchover(&group);
    group.wait_for_replicas(expect_new_primary(&group, old));
}

/// The old primary returns with its data and its old role.
fn fail_over(lines: &[&str]) {
    let mut group = hardened(patient(2), lines);
    group.set_period("PUBLISH-PERIOD", 500);
    group.set_period("INFO-PERIOD", 1000);
    let old = group.primary_port();
    assert_eq!(group.node(old).call(&["SAVE"]).text(), "OK");
    group.node(old).kill();
    let new = expect_new_primary(&group, old);
    group.node(old).restart();
    group.wait_for_replicas(new);
}

#[test]
fn a_switchover_works_without_config() {
    switch_over(NO_CONFIG);
}

#[test]
fn a_switchover_works_without_the_right_for_config() {
    switch_over(CONFIG_FORBIDDEN);
}

/// The primary can't block writes, so a switchover could lose some.
#[test]
fn a_switchover_without_client_needs_accept_loss() {
    let group = hardened(planned(1), NO_CLIENT);
    let (old, leader) = (group.primary_port(), &group.sentinels[0]);
    request_switchover(&group);
    leader.wait_for_log("-failover-abort-master-refused");
    leader.wait_for_log("unknown command");
    group.wait_for_replicas(old);
    let to = format!("127.0.0.1:{}", group.nodes[1].port());
    poll("SENTINEL FAILOVER is accepted", || {
        let reply = leader.call(&["SENTINEL", "FAILOVER", NAME, "TO", &to, "ACCEPT-LOSS"]);
        if reply.is_error() { Err(reply) } else { Ok(()) }
    });
    group.wait_for_replicas(expect_new_primary(&group, old));
}

#[test]
fn a_switchover_works_without_multi() {
    switch_over(NO_MULTI);
}

#[test]
fn a_failover_works_without_config() {
    fail_over(NO_CONFIG);
}

#[test]
fn a_failover_works_without_the_right_for_config() {
    fail_over(CONFIG_FORBIDDEN);
}

#[test]
fn a_failover_works_without_client() {
    fail_over(NO_CLIENT);
}

#[test]
fn a_failover_works_without_multi() {
    fail_over(NO_MULTI);
}

#[test]
fn a_failover_works_without_exec() {
    fail_over(NO_EXEC);
}

/// What all versions of both servers reply to a command that an ACL forbids, before the command's name.
const REFUSAL: &str = "has no permissions to run the";

/// Node 1 has the best priority, and refuses to change its role.
fn with_refusing_replica(spec: Spec) -> Group {
    spec.start_after(|group| {
        fill(group);
        group.nodes[1].set("replica-priority", "1");
        let reply = group.nodes[1].call(&["ACL", "SETUSER", "default", "-slaveof", "-replicaof"]);
        assert_eq!(reply.text(), "OK");
    })
}

/// The output of a command of the program, in one line.
fn output(sentinel: &Sentinel, words: &[&str]) -> String {
    let at = format!("127.0.0.1:{}", sentinel.port());
    let output =
        Command::new(env!("CARGO_BIN_EXE_vedette")).args(words).args(["--at", &at]).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Checks that `explain` and `doctor` show the server's words, and that the log has them once.
fn expect_report(sentinel: &Sentinel) {
    for words in [&["explain", NAME][..], &["doctor"]] {
        poll(&format!("{} shows the refusal", words[0]), || {
            let text = output(sentinel, words);
            if text.contains(REFUSAL) { Ok(()) } else { Err(text) }
        });
    }
    sentinel.wait_for_log(REFUSAL);
    let log = sentinel.log();
    assert_eq!(log.matches(REFUSAL).count(), 1, "{log}");
}

#[test]
fn another_replica_is_promoted_if_the_best_one_refuses() {
    let mut group = with_refusing_replica(patient(2));
    // The refusing replica can't follow the new primary either.
    group.set_period("SLAVE-RECONF-TIMEOUT", 1000);
    let old = group.primary_port();
    group.node(old).kill();
    assert_eq!(expect_new_primary(&group, old), group.nodes[2].port());
    expect_report(group.wait_for_log(REFUSAL));
}

#[test]
fn a_switchover_is_undone_if_the_only_replica_refuses() {
    let group = with_refusing_replica(planned(1));
    let (primary, leader) = (group.primary_port(), &group.sentinels[0]);
    let expect_old_roles = || {
        eventually("the switchover is over", || leader.master_field(NAME, "flags") == "master");
        eventually("the primary accepts writes", || {
            !group.nodes[0].call(&["SET", "key:0", "new"]).is_error()
        });
        group.wait_for_replicas(primary);
        assert_eq!(group.primary_port(), primary);
    };
    request_switchover(&group);
    leader.wait_for_log("-failover-abort");
    expect_old_roles();
    // The daemon may refuse the second request, or try again. Neither logs the refusal a second time.
    eventually("the daemon considers another request", || {
        !leader.call(&["SENTINEL", "FAILOVER", NAME]).text().starts_with("INPROG")
    });
    expect_old_roles();
    expect_report(leader);
}
