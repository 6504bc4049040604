//! Clients that are busy when a switchover begins, and what is reported about those that can't move.

use std::process::Command;

use super::switchovers::count_through_switchovers;
use super::{after, begin_switchover, closed, confirm, holding, last_words, patient, switch_over};
use crate::support::group::NAME;
use crate::support::{Client, Forwarder, Group, Program, Value, eventually, vedette};

/// Runs a command of vedette at the daemon that leads the switchovers. Returns its standard output and standard error.
fn run(group: &Group, words: &[&str]) -> (String, String) {
    let at = format!("--at=127.0.0.1:{}", group.sentinels[2].port());
    let output = Command::new(vedette()).args(words).args([NAME, &at]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
}

/// The client takes a value that is larger than the sockets' buffers, and reads it only after the switchover.
fn read_a_large_reply_late(group: &Group, proxy: &Forwarder) {
    const SIZE: usize = 30 << 20;
    let mut client = after(proxy.connect(), &format!("SETRANGE large {} x", SIZE - 1));
    client.send_bytes(b"GETDEL large\r\nINCR count\r\n").unwrap();
    eventually("the value is deleted", || group.nodes[0].call(&["EXISTS", "large"]) == Value::Int(0));
    switch_over(group);
    let reply = client.read().unwrap_or_else(|error| panic!("{error}\n{}", proxy.log()));
    assert!(matches!(reply, Value::Bulk(bytes) if bytes.len() == SIZE && bytes.ends_with(b"x")));
    assert_eq!(client.read().unwrap(), Value::Int(1));
    assert_eq!(client.call(&["INCR", "count"]), Value::Int(2));
}

#[test]
fn a_slow_reader_gets_all_of_a_large_reply() {
    let group = patient().start();
    read_a_large_reply_late(&group, &holding(&group, &[]));
}

#[test]
fn a_slow_reader_gets_all_of_a_large_confirmed_reply() {
    let group = confirm::strict();
    read_a_large_reply_late(&group, &holding(&group, &["--confirm", "--confirm-timeout=60"]));
}

/// Begins a switchover, and calls `keep_busy` until its first hold has been declined. Returns the old primary's port.
fn outlast_a_hold(group: &Group, mut keep_busy: impl FnMut()) -> u16 {
    // A longer hold would use up the time for further attempts.
    group.set_period("HOLD-WAIT", 1000);
    let old = begin_switchover(group);
    eventually("the second attempt begins", || {
        keep_busy();
        group.sentinels[2].log().matches("+hold-notice").count() >= 2
    });
    group.set_period("HOLD-WAIT", 10_000);
    old
}

/// Ends a transaction that has queued `INCR a`, and continues at the next primary.
fn commit_and_move(group: &Group, mut client: Client, old: u16) {
    assert_eq!(client.call(&["EXEC"]), Value::Array(vec![Value::Int(1)]));
    group.wait_for_switch_from(old);
    assert_eq!(client.call(&["INCR", "a"]), Value::Int(2));
    assert!(!group.sentinels[2].log().contains("can't move"));
}

#[test]
fn a_switchover_waits_for_a_slow_multi() {
    let group = patient().start();
    let proxy = holding(&group, &[]);
    let client = after(proxy.connect(), "MULTI, INCR a");
    let old = outlast_a_hold(&group, || {});
    commit_and_move(&group, client, old);
    assert_eq!(proxy.metric("holds_total"), Some(1));
}

#[test]
fn a_switchover_waits_for_a_slow_watch_that_needs_a_second_connection() {
    let group = patient().start();
    let proxy = holding(&group, &[]);
    let mut client = after(proxy.connect(), "WATCH a");
    // A WATCH counts as abandoned after a second, which may pass on a busy machine.
    let old = outlast_a_hold(&group, || assert_eq!(client.call(&["WATCH", "a"]).text(), "OK"));
    client = after(client, "MULTI, INCR a");
    after(proxy.connect(), "INCR b");
    commit_and_move(&group, client, old);
}

#[test]
fn a_stuck_transaction_is_closed_and_named_while_other_clients_move() {
    let group = patient().start();
    let proxy = holding(&group, &[]);
    let mut stuck = after(proxy.connect(), "CLIENT SETNAME stuck-job, MULTI, INCR a");
    let mut subscriber = after(proxy.connect(), "CLIENT SETNAME bystander, SUBSCRIBE news");
    let (json, text) = run(&group, &["switchover", "--yes", "--output=json"]);
    let report: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert!(report["unmoved"][0].as_str().is_some_and(|line| line.contains("stuck-job")), "{json}");
    assert!(text.contains("stuck-job") && !text.contains("bystander"), "{text}");
    assert_eq!(last_words(&mut stuck), "");
    proxy.wait_for_log("stuck-job");
    group.sentinels[2].wait_for_log("stuck-job");
    assert_eq!(after(proxy.connect(), "PUBLISH news 1").call(&["INCR", "a"]), Value::Int(1));
    assert_eq!(subscriber.read().unwrap().texts(), ["message", "news", "1"]);
}

#[test]
fn leave_waits_for_the_last_attempt_and_names_the_stuck_client() {
    let group = patient().start();
    let proxy = holding(&group, &[]);
    let _stuck = after(proxy.connect(), "CLIENT SETNAME stuck-job, MULTI");
    let (text, _) = run(&group, &["leave", &format!("--node=127.0.0.1:{}", group.primary_port())]);
    assert!(text.contains("stuck-job"), "{text}");
}

#[test]
fn a_script_from_another_proxy_runs_inside_and_outside_of_multi() {
    let group = patient().start();
    let loader = holding(&group, &[]);
    let proxy = holding(&group, &[]);
    let hash = loader.connect().call(&["SCRIPT", "LOAD", "return redis.call('incr', 'a')"]).text();
    let transaction = format!("MULTI, EVALSHA {hash} 0");
    let mut outside = after(proxy.connect(), &format!("EVALSHA {hash} 0"));
    let inside = after(proxy.connect(), &format!("{transaction}, EXEC"));
    let old = begin_switchover(&group);
    proxy.wait_for("holds_total", 1);
    assert_eq!(outside.call(&["EVALSHA", &hash, "0"]), Value::Int(3));
    group.wait_for_switch_from(old);
    assert_eq!(after(inside, &transaction).call(&["EXEC"]).items(), [Value::Int(4)]);
    assert_eq!(proxy.metric(&closed("cannot_move")), Some(0));
}

#[test]
fn keyspace_notifications_that_only_the_primary_sends_cause_warnings() {
    const SETTING: &str = "notify-keyspace-events";
    let group = patient().start();
    let proxy = holding(&group, &[]);
    let doctor = ["doctor", "--node-user=default"];
    assert!(!run(&group, &doctor).0.contains(SETTING));
    let _subscriber =
        after(proxy.connect(), &format!("CONFIG SET {SETTING} Ex, PSUBSCRIBE __keyevent@0__:*"));
    for command in [&doctor[..], &["switchover", "--yes", "--node-user=default"]] {
        let (text, _) = run(&group, command);
        assert!(text.contains(&format!("{SETTING} is 'xE'")), "{text}");
    }
    proxy.wait_for_log(&format!("{SETTING} is 'xE'"));
}

#[test]
fn a_proxy_of_the_last_release_takes_part_in_repeated_attempts() {
    let group = patient().start();
    let proxy = holding(&group, &[]);
    let released = Forwarder::start_program(Program::last_release().path().to_str().unwrap(), &group, &[]);
    released.wait_for("holding_daemons", 3);
    let clients = vec![after(released.connect(), "SELECT 1"), released.connect(), proxy.connect()];
    let slow = after(proxy.connect(), "MULTI, INCR a");
    let old = outlast_a_hold(&group, || {});
    commit_and_move(&group, slow, old);
    count_through_switchovers(&group, clients);
}
