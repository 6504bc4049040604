//! Strict mode on real servers, with daemons that vote.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::console::{ask, open_admin_port, request};
use super::init::Machine;
use crate::support::group::NAME;
use crate::support::node::NodeSpec;
use crate::support::{
    Group, Network, Node, Port, Process, Program, Sentinel, Spec, eventually, external, poll,
};

const SETTINGS: [&str; 3] = ["min-replicas-to-write 1", "min-replicas-max-lag 2", "repl-backlog-ttl 0"];
const PROTECTED: &str = "Strict mode protected: no failover loses a write that WAIT 1 confirmed";

pub(super) fn spec() -> Spec {
    Spec { node_lines: SETTINGS.map(str::to_owned).into(), ..Spec::default() }
}

/// Waits until the output of a command contains `text`, apart from its line breaks.
#[track_caller]
pub(super) fn wait_for_output(sentinel: &Sentinel, command: &str, text: &str) {
    poll(&format!("'{command}' prints '{text}'"), || {
        let output = ask(sentinel, &[command, NAME]).1.split_whitespace().collect::<Vec<_>>().join(" ");
        if output.contains(text) { Ok(()) } else { Err(output) }
    });
}

#[track_caller]
pub(super) fn wait_until_protected(group: &Group) {
    group.running().for_each(|sentinel| wait_for_output(sentinel, "status", PROTECTED));
}

fn set_strict(group: &Group, value: &str) {
    let (status, text) = ask(&group.sentinels[0], &["set", NAME, "strict", value]);
    assert_eq!(status, 0, "{text}");
}

fn check_quorum(sentinel: &Sentinel) -> String {
    sentinel.call(&["SENTINEL", "CKQUORUM", NAME]).text()
}

fn restart_parked(group: &mut Group, port: u16) {
    group.node(port).restart_with(&["replicaof 127.0.0.1 1"]);
}

#[test]
fn a_running_group_becomes_strict_keeps_its_writes_and_returns_to_the_default_mode() {
    let mut spec = spec();
    let rights = "allchannels -@all +multi +slaveof +ping +exec +subscribe +config|rewrite +role +publish +info \
                  +client|setname +client|kill +script|kill +client|pause +client|unpause +failover +client|list";
    spec.node_lines.push(format!("user vedette on >secret {rights}"));
    spec.group_lines = vec![format!("auth-user {NAME} vedette"), format!("auth-pass {NAME} secret")];
    let mut group = spec.start();
    let admin = open_admin_port(&mut group);
    let is_protected = |value: &str| {
        let metrics = request(&admin, "GET /metrics", "", "");
        metrics
            .lines()
            .any(|line| line.starts_with("vedette_group_strict_protected{") && line.ends_with(value))
    };
    let (status, text) = ask(&group.sentinels[0], &["set", NAME, "strict", "101"]);
    assert!(status != 0 && text.contains("'101'"), "{text}");
    // These nodes have min-replicas-to-write, so the default mode asks for their settings. It needs no other right.
    for node in &group.nodes {
        let refused = node.call(&["ACL", "LOG"]);
        let is_config_get = |entry: &crate::support::Value| {
            entry.items().chunks(2).any(|pair| pair[0].text() == "object" && pair[1].text() == "config|get")
        };
        assert!(refused.items().iter().all(is_config_get), "{refused:?}");
    }

    set_strict(&group, "1");
    wait_for_output(&group.sentinels[0], "doctor", "acl setuser vedette '+config|get'");
    assert!(is_protected(" 0"));
    group.nodes[1].set("min-replicas-to-write", "0");
    let grant =
        |node: &Node| assert_eq!(node.call(&["ACL", "SETUSER", "vedette", "+config|get"]).text(), "OK");
    group.nodes.iter().for_each(grant);
    let lacks =
        format!("not protected, because 127.0.0.1:{} has min-replicas-to-write 0", group.nodes[1].port());
    wait_for_output(&group.sentinels[0], "status", &lacks);
    assert!(check_quorum(&group.sentinels[0]).contains(&lacks));
    group.nodes[1].set("min-replicas-to-write", "1");
    wait_until_protected(&group);
    eventually("the metric is 1", || is_protected(" 1"));

    let first = group.primary_port();
    group.node(first).write_replicated("first", "confirmed", 2);
    group.node(first).kill();
    let second = group.wait_for_switch_from(first);
    restart_parked(&mut group, first);
    grant(group.node(first));
    group.wait_for_replicas(second);
    wait_until_protected(&group);

    // On a busy machine a switchover can take too long. Then it is undone.
    eventually("the switchover succeeds", || ask(&group.sentinels[1], &["switchover", NAME, "--yes"]).0 == 0);
    let third = group.wait_for_switch_from(second);
    group.wait_for_replicas(third);
    wait_until_protected(&group);
    assert!(group.nodes.iter().all(|node| node.call(&["GET", "first"]).text() == "confirmed"));
    assert!(group.running().all(|sentinel| !sentinel.log().contains("+strict-void")));

    set_strict(&group, "0");
    eventually("strict mode is off", || {
        group.running().all(|sentinel| !check_quorum(sentinel).contains("trict"))
    });
}

#[test]
fn a_refusal_lasts_until_the_loss_is_accepted_and_a_restarted_primary_erases_nothing() {
    let mut group = Spec { head: vec![format!("vedette strict {NAME} 1")], ..spec() }.start();
    wait_until_protected(&group);
    let [old, lost, left] = [0, 1, 2].map(|index| group.nodes[index].port());
    group.node(old).write_replicated("key", "confirmed", 2);
    group.node(lost).kill();
    wait_for_output(&group.sentinels[0], "status", "a failover would fail: too few data nodes count");
    assert!(check_quorum(&group.sentinels[0]).starts_with("NOQUORUM A failover would be refused"));

    group.node(old).kill();
    group.wait_for_log("Strict mode refuses a failover");
    let to = format!("127.0.0.1:{left}");
    wait_for_output(&group.sentinels[0], "explain", &format!("--to {to} --accept-loss"));
    assert_eq!((group.primary_port(), group.node(left).info("role").as_str()), (old, "slave"));
    let (status, text) =
        ask(&group.sentinels[0], &["switchover", NAME, "--to", &to, "--accept-loss", "--yes"]);
    assert_eq!(status, 0, "{text}");
    assert_eq!(group.wait_for_switch_from(old), left);
    wait_for_output(&group.sentinels[1], "history", "The promises of strict mode were void");

    [old, lost].into_iter().for_each(|port| restart_parked(&mut group, port));
    group.wait_for_replicas(left);
    wait_until_protected(&group);
    restart_parked(&mut group, left);
    let new = group.wait_for_switch_from(left);
    group.wait_for_replicas(new);
    wait_until_protected(&group);
    assert!(group.nodes.iter().all(|node| node.call(&["GET", "key"]).text() == "confirmed"));
    for sentinel in group.running() {
        poll("the history has the restart as an outage", || {
            let history = ask(sentinel, &["history", NAME]).1;
            let is_newest = history.lines().nth(1).is_some_and(|newest| newest.ends_with("primary down"));
            if is_newest { Ok(()) } else { Err(history) }
        });
    }
}

#[test]
fn a_follower_is_no_replica_and_leaves_the_group_protected() {
    let mut group = Spec { head: vec![format!("vedette strict {NAME} 1")], ..spec() }.start();
    let (folder, admin) = (tempfile::tempdir().unwrap(), Port::reserve());
    let mut follow = Command::new(env!("CARGO_BIN_EXE_vedette"));
    follow.args(["backup", "follow", NAME, "--interval", "1s", "--store"]).arg(folder.path().join("store"));
    follow.args(["--at", &format!("127.0.0.1:{}", group.sentinels[0].port())]);
    follow.args(["--admin", &format!("127.0.0.1:{}", admin.number())]);
    let _follower = Process::spawn("follower", follow, folder.path());
    let check = |group: &Group| {
        // The daemon has read an INFO that lists the follower.
        eventually("a daemon sees the follower at a replica", || {
            let cached = group.sentinels[0].connect().unwrap().raw(&["SENTINEL", "INFO-CACHE", NAME]);
            let cached = String::from_utf8_lossy(&cached);
            let lists = |info: &str| info.starts_with("slave") && info.contains(",port=65536,state=online");
            cached.split("\nrole:").any(lists)
        });
        wait_until_protected(group);
        assert_eq!(group.sentinels[0].call(&["SENTINEL", "REPLICAS", NAME]).items().len(), 2);
    };
    group
        .running()
        .for_each(|daemon| wait_for_output(daemon, "status", "runs; the newest restorable time is"));
    check(&group);
    for (path, part) in [
        ("live", "\r\n\r\nyes"),
        ("status", "\"to_ms\""),
        ("metrics", "\nvedette_backup_restorable_timestamp_seconds{"),
    ] {
        eventually(path, || request(&admin, &format!("GET /{path}"), "", "").contains(part));
    }

    let old = group.primary_port();
    group.node(old).kill();
    let new = group.wait_for_switch_from(old);
    restart_parked(&mut group, old);
    group.wait_for_replicas(new);
    check(&group);
}

#[test]
fn strict_mode_waits_beside_a_genuine_sentinel_which_still_reads_the_file() {
    let mut group =
        Spec { programs: vec![Program::subject(), Program::subject(), Program::genuine()], ..spec() }.start();
    group.sentinels[..2].iter().for_each(|sentinel| sentinel.ok(&["SENTINEL", "SET", NAME, "strict", "1"]));
    let reason = format!(
        "not protected, because the daemon 127.0.0.1:{} has no strict mode",
        group.sentinels[2].port()
    );
    wait_for_output(&group.sentinels[0], "status", &reason);
    wait_for_output(&group.sentinels[0], "doctor", "no record of the data nodes");

    group.sentinels[2].replace_by(Program::subject());
    group.sentinels[2].ok(&["SENTINEL", "SET", NAME, "strict", "1"]);
    wait_until_protected(&group);
    // redis-sentinel rewrites the file, and keeps the comments with the setting and the record.
    group.sentinels[0].replace_by(Program::genuine());
    assert_eq!(group.sentinels[0].address(NAME).unwrap().1, group.nodes[0].port());
    wait_for_output(&group.sentinels[1], "status", "has no strict mode");
    group.sentinels[0].replace_by(Program::subject());
    wait_until_protected(&group);
}

#[test]
fn init_writes_the_setting_and_prints_what_the_nodes_lack() {
    let network = Network::new(1);
    let (host, machine) = (network.host(0), Machine::new(network.host(0)));
    let node = Node::start(&NodeSpec {
        host: host.address().to_owned(),
        place: Some(host.clone()),
        ..NodeSpec::default()
    });
    let init = format!("vedette init {}:{} --strict", node.host(), node.port());
    let (status, text) = machine.run(&format!("{init} 101"));
    assert!(status == 1 && text.contains("0..=100"), "{text}");
    let report = machine.ok(&format!("{init} 2"));
    for text in [
        "Attach 3 replicas",
        "min-replicas-to-write 2",
        "min-replicas-max-lag 2",
        "repl-backlog-ttl 0",
        " --strict 2",
    ] {
        assert!(report.contains(text), "{text}: {report}");
    }
    assert!(machine.read("sentinel.conf").contains("\nvedette strict mymaster 2\n"));
}

/// Runs the guide's program in this language. Returns whether it succeeds, and its errors.
fn run_client(language: &str, sentinel: &Sentinel) -> (bool, String) {
    let guide = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/strict.md")).unwrap();
    let code = guide.split_once(&format!("```{language}\n")).unwrap().1.split_once("```").unwrap().0;
    let own = format!("\"127.0.0.1\", {}", sentinel.port());
    let code =
        (1..=3).fold(code.to_owned(), |code, host| code.replace(&format!("\"10.0.0.{host}\", 26379"), &own));
    assert!(!code.contains("10.0.0."), "the program must reach only this test's daemon");
    let output = if language == "python" {
        Command::new(external("client-python").join("venv/bin/python")).args(["-c", &code]).output()
    } else {
        Command::new("node").args(["-e", &code]).current_dir(external("client-node")).output()
    };
    let output = output.unwrap();
    (output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn the_clients_of_the_guide_accept_only_a_confirmed_write() {
    let mut group = Spec { replicas: 1, programs: vec![Program::subject()], ..Spec::default() }.start();
    let languages = ["python", "js"];
    for language in languages {
        poll("the write is confirmed", || {
            Some(run_client(language, &group.sentinels[0])).filter(|run| !run.0).map_or(Ok(()), Err)
        });
        assert_eq!(group.nodes[1].call(&["GET", "order:17"]).text(), "paid");
        group.nodes[0].write_replicated("order:17", "open", 1);
    }
    let fails_with = |group: &Group, text: &str| {
        for language in languages {
            let (succeeds, errors) = run_client(language, &group.sentinels[0]);
            assert!(!succeeds && errors.contains(text), "{language}: {errors}");
        }
    };
    // WAIT returns 1 after this refusal.
    group.nodes[0].set("min-replicas-to-write", "2");
    fails_with(&group, "Not enough good replicas");
    group.nodes[0].set("min-replicas-to-write", "0");
    group.nodes[1].kill();
    fails_with(&group, "not confirmed: 0 of 1");
}
