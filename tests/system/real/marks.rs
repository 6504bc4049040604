//! Marks on real servers with append-only files, and strict failovers that rest on them.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use super::console::ask;
use super::strict::{self, wait_for_output, wait_until_protected};
use crate::support::group::NAME;
use crate::support::node::{REDIS, redis_8_8};
use crate::support::poll::holds_for;
use crate::support::{Group, Node, Sentinel, Spec, eventually};

fn with_files(mut spec: Spec, directive: &str) -> Spec {
    spec.node_lines.push("appendonly yes".to_owned());
    spec.head.push(directive.replace("NAME", NAME));
    spec
}

fn start_strict() -> Group {
    let group = with_files(strict::spec(), "vedette strict NAME 1").start();
    wait_until_protected(&group);
    group
}

fn mark(node: &Node) -> Option<String> {
    Some(node.call(&["FCALL_RO", "vedette_mark", "0"])).filter(|reply| !reply.is_error()).map(|it| it.text())
}

/// Runs a command on the primary, and waits until these nodes have a later mark in their files.
fn write_marked(group: &Group, nodes: &[usize], words: &[&str]) {
    let primary = &group.nodes[0];
    assert!(!primary.call(words).is_error());
    let after: u64 = primary.info("master_repl_offset").parse().unwrap();
    let offset = |name: String| name.split('_').nth(3)?.parse::<u64>().ok();
    // Another write makes a mark due if one came between the command and that offset.
    eventually("a mark follows the write", || {
        let is_later = mark(primary).and_then(offset) >= Some(after);
        is_later || primary.call(&["DEL", "no such key"]).is_error()
    });
    let last = mark(primary).and_then(offset);
    for node in nodes.iter().map(|index| &group.nodes[*index]) {
        eventually("the node has the mark", || {
            mark(node).and_then(offset) >= last && node.info("aof_rewrite_in_progress") == "0"
        });
    }
}

/// The file to which a node appends its writes, and its size.
fn newest_file(node: &Node) -> (PathBuf, u64) {
    let files = fs::read_dir(node.dir().join("appendonlydir")).unwrap().map(|entry| entry.unwrap().path());
    let path = files.filter(|path| path.to_string_lossy().ends_with(".incr.aof")).max().unwrap();
    let size = fs::metadata(&path).unwrap().len();
    (path, size)
}

fn truncate((path, size): (PathBuf, u64)) {
    fs::OpenOptions::new().write(true).open(path).unwrap().set_len(size).unwrap();
}

fn start_parked(node: &mut Node) {
    node.restart_with(&["replicaof 127.0.0.1 1"]);
}

fn wait_for_all(group: &Group, words: &[&str], expected: &str) {
    eventually("all nodes have the same primary again", || {
        let linked = group.nodes.iter().filter(|node| node.info("role") == "slave");
        linked.filter(|node| node.info("master_link_status") == "up").count() == group.nodes.len() - 1
    });
    for node in &group.nodes {
        assert_eq!(node.call(words).text(), expected, "{}", node.port());
    }
}

#[test]
fn a_replica_wins_against_a_primary_whose_file_lacks_its_end() {
    let mut group = start_strict();
    write_marked(&group, &[1, 2], &["SET", "key", "old"]);
    let file = newest_file(&group.nodes[0]);
    write_marked(&group, &[1, 2], &["SET", "key", "new"]);
    group.sentinels.iter_mut().for_each(Sentinel::kill);
    group.nodes[0].kill();
    group.nodes[1..].iter_mut().for_each(Node::shut_down);
    truncate(file);
    group.nodes.iter_mut().for_each(start_parked);
    assert_eq!(group.nodes[0].call(&["GET", "key"]).text(), "old");
    group.sentinels.iter_mut().for_each(Sentinel::restart);
    wait_for_all(&group, &["GET", "key"], "new");
}

#[test]
fn a_primary_that_restarts_without_its_last_mark_is_reported_by_each_daemon() {
    let spec = Spec { down_after: Duration::from_secs(600), ..Spec::default() };
    let mut group = with_files(spec, "vedette marks NAME yes").start();
    write_marked(&group, &[1, 2], &["SET", "key", "old"]);
    let file = newest_file(&group.nodes[0]);
    write_marked(&group, &[1, 2], &["SET", "key", "new"]);
    let last = mark(&group.nodes[0]);
    let offset: u64 = group.nodes[0].info("master_repl_offset").parse().unwrap();
    eventually("a daemon has seen that mark", || {
        let info = group.sentinels[0].call(&["SENTINEL", "INFO-CACHE", NAME]);
        let text = info.items()[1].items()[0].items()[1].text();
        text.lines().find_map(|line| line.strip_prefix("master_repl_offset:")?.parse().ok()) >= Some(offset)
    });
    group.nodes[1..].iter_mut().for_each(Node::kill);
    group.nodes[0].kill();
    truncate(file);
    group.nodes[0].restart();
    assert_ne!(mark(&group.nodes[0]), last);
    for sentinel in group.running() {
        wait_for_output(sentinel, "status", "Lost writes");
    }
}

#[test]
fn finished_jobs_do_not_return_from_a_replica_that_was_stopped_earlier() {
    let mut group = start_strict();
    write_marked(&group, &[1, 2], &["RPUSH", "jobs", "a", "b"]);
    group.nodes[2].shut_down();
    write_marked(&group, &[1], &["LPOP", "jobs", "2"]);
    group.nodes[..2].iter_mut().for_each(Node::shut_down);
    group.nodes.iter_mut().rev().for_each(start_parked);
    wait_for_all(&group, &["LLEN", "jobs"], "0");
}

#[test]
fn without_marks_explain_offers_the_primary_and_not_the_node_that_was_cut_off() {
    let mut spec = with_files(strict::spec(), "vedette strict NAME 1");
    spec.head.push(format!("vedette marks {NAME} no"));
    let mut group = spec.start();
    wait_until_protected(&group);
    group.nodes[0].write_replicated("key", "old", 2);
    group.sentinels.iter_mut().for_each(Sentinel::kill);
    assert_eq!(group.nodes[2].call(&["REPLICAOF", "127.0.0.1", "1"]).text(), "OK");
    group.nodes[0].write_replicated("key", "new", 1);
    group.nodes[..2].iter_mut().for_each(Node::shut_down);
    group.nodes[..2].iter_mut().for_each(start_parked);
    group.sentinels.iter_mut().for_each(Sentinel::restart);
    let at = format!("127.0.0.1:{}", group.nodes[0].port());
    wait_for_output(&group.sentinels[0], "explain", &format!("promote {NAME} {at} --yes"));
    let (status, text) = ask(&group.sentinels[0], &["promote", NAME, &at, "--yes"]);
    assert_eq!(status, 0, "{text}");
    wait_for_all(&group, &["GET", "key"], "new");
}

#[test]
fn a_file_with_a_later_mark_is_reported_when_it_is_overwritten() {
    let mut group = with_files(Spec::default(), "vedette marks NAME yes").start();
    let old = group.primary_port();
    write_marked(&group, &[1, 2], &["SET", "key", "old"]);
    group.nodes[1..].iter_mut().for_each(Node::shut_down);
    write_marked(&group, &[], &["SET", "key", "new"]);
    group.sentinels.iter_mut().for_each(Sentinel::kill);
    group.nodes[0].shut_down();
    group.nodes[1..].iter_mut().for_each(Node::restart);
    group.sentinels.iter_mut().for_each(Sentinel::restart);
    let new = group.wait_for_switch_from(old);
    let first = mark(group.node(new));
    eventually("the new primary's stream has a mark", || {
        let primary = group.node(new);
        !primary.call(&["SET", "other", "1"]).is_error() && mark(primary) != first
    });

    start_parked(&mut group.nodes[0]);
    let run_id = group.nodes[0].info("run_id");
    for sentinel in group.running() {
        eventually("the daemon knows the new process", || {
            sentinel.replica(NAME, old).is_some_and(|row| row["runid"] == run_id)
        });
    }
    assert_eq!(group.nodes[0].call(&["REPLICAOF", "127.0.0.1", &new.to_string()]).text(), "OK");
    group.wait_for_log(&format!(
        "'127.0.0.1:{old}' of '{NAME}' has copied the primary, and may have discarded"
    ));
}

#[test]
fn an_idle_group_gets_no_further_marks_and_one_value_removes_the_last() {
    let mut group = with_files(Spec::default(), "vedette marks NAME yes").start();
    write_marked(&group, &[1, 2], &["SET", "key", "value"]);
    let primary = &group.nodes[0];
    let calls = |node: &Node| {
        let stats = node.call(&["INFO", "commandstats"]).text();
        let count = |name: &str| {
            let rest = stats.split_once(&format!("cmdstat_{name}:calls=")).map_or("0", |(_, rest)| rest);
            rest.split(',').next().unwrap().parse::<u64>().unwrap()
        };
        count("set") + count("del")
    };
    let last = format!("_{}_2", calls(primary));
    eventually("the last write is marked", || mark(primary).is_some_and(|name| name.ends_with(&last)));
    let last = mark(primary);
    assert_eq!(primary.call(&["SAVE"]).text(), "OK");
    holds_for(Duration::from_secs(3), "the mark stays", || mark(primary) == last);

    group.sentinels.iter_mut().for_each(Sentinel::kill);
    let conf = group.sentinels[0].conf();
    let text = fs::read_to_string(&conf).unwrap();
    fs::write(&conf, text.replace(&format!("marks {NAME} yes"), &format!("marks {NAME} no"))).unwrap();
    group.sentinels[0].restart();
    eventually("no node has a mark", || group.nodes.iter().all(|node| mark(node).is_none()));
}

#[test]
fn a_file_keeps_its_last_mark_although_the_default_user_has_no_rights() {
    let mut spec = with_files(Spec::default(), "vedette marks NAME yes");
    spec.node_lines.push("user vedette on >secret allchannels +@all".to_owned());
    spec.group_lines = vec![format!("auth-user {NAME} vedette"), format!("auth-pass {NAME} secret")];
    let mut group = spec.start();
    write_marked(&group, &[1, 2], &["SET", "key", "old"]);
    write_marked(&group, &[1, 2], &["SET", "key", "new"]);
    group.sentinels.iter_mut().for_each(Sentinel::kill);
    let node = &mut group.nodes[0];
    let last = mark(node);
    node.shut_down();
    // The test needs only these commands.
    node.restart_with(&["user default on nopass -@all +ping +fcall_ro"]);
    assert_eq!(mark(node).unwrap(), last.unwrap());
}

#[test]
fn doctor_names_the_rights_for_marks() {
    let mut spec = with_files(strict::spec(), "vedette strict NAME 1");
    spec.node_lines.push("user vedette on >secret allchannels +@all -function".to_owned());
    spec.group_lines = vec![format!("auth-user {NAME} vedette"), format!("auth-pass {NAME} secret")];
    let group = spec.start();
    wait_until_protected(&group);
    wait_for_output(&group.sentinels[0], "doctor", "+function|load");
    for node in &group.nodes {
        assert_eq!(node.call(&["ACL", "SETUSER", "vedette", "+function"]).text(), "OK");
    }
    eventually("the replicas have a mark", || group.nodes.iter().all(|node| mark(node).is_some()));
}

#[test]
fn without_the_wait_a_frozen_primary_is_replaced_and_confirms_nothing_more() {
    let mut spec = strict::spec();
    // With the wait, the failover would outlast the test.
    spec.node_lines.push("min-replicas-max-lag 3600".to_owned());
    spec.head = vec![format!("vedette strict {NAME} 1"), format!("vedette strict-wait {NAME} no")];
    let mut group = spec.start();
    wait_for_output(
        &group.sentinels[0],
        "status",
        "confirmed, but two primaries can accept unconfirmed writes",
    );
    wait_until_protected(&group);
    let old = group.primary_port();
    group.node(old).write_replicated("key", "confirmed", 2);
    let mut client = group.node(old).connect().unwrap();
    group.node(old).pause();
    let new = group.wait_for_switch_from(old);
    assert_eq!(group.node(new).call(&["GET", "key"]).text(), "confirmed");
    group.sentinels.iter_mut().for_each(Sentinel::kill);
    group.node(old).resume();
    let is_accepted = !client.call(&["SET", "key", "late"]).is_error();
    assert!(!is_accepted || client.call(&["WAIT", "1", "200"]).text() == "0");
}

#[test]
fn a_write_by_a_module_of_redis_8_8_causes_a_mark_and_a_read_does_not() {
    let group = with_files(Spec { server: redis_8_8(), ..Spec::default() }, "vedette marks NAME yes").start();
    let primary = &group.nodes[0];
    eventually("the first mark counts no write", || mark(primary).is_some_and(|name| name.ends_with("_0_2")));
    primary.call(&["GET", "key"]);
    assert!(!primary.call(&["VADD", "vectors", "VALUES", "1", "1", "a"]).is_error());
    eventually("a mark counts one write", || mark(primary).is_some_and(|name| name.ends_with("_1_2")));
}

#[test]
fn a_full_primary_keeps_a_mark_that_would_be_replaced_without_a_transaction() {
    let mut spec = with_files(Spec { server: REDIS, ..Spec::default() }, "vedette marks NAME yes");
    spec.node_lines.push("user daemon on >secret ~* &* +@all".to_owned());
    spec.group_lines.extend([format!("auth-user {NAME} daemon"), format!("auth-pass {NAME} secret")]);
    let group = spec.start();
    let primary = &group.nodes[0];
    eventually("the marks have settled", || mark(primary).is_some_and(|name| name.ends_with("_0_2")));
    // No daemon can see the write before the primary is full.
    let mut client = primary.connect().unwrap();
    for words in [&["MULTI"][..], &["DEL", "key"], &["CONFIG", "SET", "maxmemory", "1"], &["EXEC"]] {
        assert!(!client.call(words).is_error());
    }
    holds_for(Duration::from_secs(3), "the primary has a mark", || mark(primary).is_some());
    primary.call(&["CONFIG", "SET", "maxmemory", "0"]);
    write_marked(&group, &[1, 2], &["SET", "key", "2"]);
}
