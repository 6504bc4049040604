//! Tests `vedette pause`, `resume`, `set`, `add` and `remove`, and what a switchover says before it acts.

use std::fs;
use std::time::Duration;

use super::console::{TOKEN, ask, open_admin_port, request};
use crate::support::group::NAME;
use crate::support::node::NodeSpec;
use crate::support::poll::holds_for;
use crate::support::{Group, Node, Port, Program, Sentinel, Spec, eventually};

/// Runs a command, checks its exit status, and returns its output in one line.
fn run(sentinel: &Sentinel, words: &[&str], expected: i32) -> String {
    let (status, text) = ask(sentinel, words);
    assert_eq!(status, expected, "{words:?}: {text}");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn is_paused(sentinel: &Sentinel) -> bool {
    sentinel.call(&["SENTINEL", "EXPLAIN", NAME]).text().contains("\"paused\":{")
}

fn act(admin: &Port, method: &str, what: &str, body: &str) -> String {
    let headers = format!(
        "Host: localhost\r\nAuthorization: Bearer {TOKEN}\r\nIf-Match: \"0\"\r\nContent-Length: {}\r\n",
        body.len()
    );
    request(admin, &format!("{method} /api/v1/groups/{NAME}/{what}"), &headers, body)
}

#[test]
fn a_pause_holds_on_all_daemons_until_it_is_resumed() {
    let mut group = Group::start();
    let (old, absent) = (group.primary_port(), group.sentinels[2].port());
    group.sentinels[2].kill();
    let text = run(&group.sentinels[0], &["pause", NAME, "--for", "1h"], 0);
    assert!(text.contains(&format!("Not confirmed by 127.0.0.1:{absent}")), "{text}");

    // No other daemon runs, so the pause comes from the file.
    group.sentinels[..2].iter_mut().for_each(Sentinel::kill);
    group.sentinels[0].restart();
    assert!(is_paused(&group.sentinels[0]));
    group.sentinels[1..].iter_mut().for_each(Sentinel::restart);
    eventually("the absent daemon receives the pause", || is_paused(&group.sentinels[2]));
    group.wait_until_settled();
    assert!(run(&group.sentinels[2], &["doctor"], 1).contains("Automatic failovers are paused"));

    group.node(old).kill();
    group.sentinels.iter().for_each(|sentinel| sentinel.wait_for_log("+odown"));
    holds_for(Duration::from_secs(2), "no failover begins", || {
        group.running().all(|sentinel| !sentinel.log().contains("+try-failover"))
    });
    assert!(run(&group.sentinels[1], &["status", NAME], 1).contains("paused: no automatic failover"));

    group.sentinels[2].kill();
    run(&group.sentinels[1], &["resume", NAME], 0);
    group.wait_for_switch_from(old);
    group.sentinels[2].restart();
    eventually("the absent daemon learns of the resume", || !is_paused(&group.sentinels[2]));
    assert!(!group.running().any(is_paused));
}

#[test]
fn a_pause_allows_a_switchover_and_expires() {
    let mut group = Group::start();
    let old = group.primary_port();
    run(&group.sentinels[0], &["pause", NAME], 0);
    // On a busy machine a switchover can take too long. Then it is undone.
    eventually("the switchover succeeds", || ask(&group.sentinels[1], &["switchover", NAME, "--yes"]).0 == 0);
    let new = group.wait_for_switch_from(old);
    group.wait_for_replicas(new);
    group.wait_until_settled();
    assert!(group.running().all(is_paused));
    run(&group.sentinels[2], &["pause", NAME, "--for", "5s"], 0);
    group.node(new).kill();
    group.wait_for_switch_from(new);
    group.wait_for_log("the pause has expired");
}

#[test]
fn other_programs_read_the_file_of_a_pause_and_prevent_the_next_one() {
    let mut group = Group::start();
    run(&group.sentinels[0], &["pause", NAME], 0);
    let older = Program::subject_at(crate::support::external("first-release").join("vedette"));
    for program in [older, Program::genuine()] {
        run(&group.sentinels[0], &["resume", NAME], 0);
        assert!(group.sentinels[2].conf_text().contains("# vedette-pause mymaster "));
        group.sentinels[2].replace_by(program);
        let other =
            format!("127.0.0.1:{}: it is a redis-sentinel, or an older vedette", group.sentinels[2].port());
        // The reply to a request on a new connection shows that the first daemon has reconnected.
        eventually("the daemons are connected", || {
            !run(&group.sentinels[0], &["resume", NAME], 0).contains("Not confirmed")
        });
        assert!(run(&group.sentinels[0], &["pause", NAME], 1).contains(&other));
        assert!(run(&group.sentinels[2], &["pause", NAME], 1).contains("has no pause"));
        assert!(!group.sentinels[..2].iter().any(is_paused));
    }
}

#[test]
fn set_add_and_remove_reach_every_daemon_or_name_it() {
    let programs = vec![Program::subject(), Program::genuine(), Program::subject()];
    let mut group = Spec { programs, ..Spec::default() }.start();
    let first = &group.sentinels[0];
    let all = |group: &Group, name, field, value: &str| {
        assert!(group.running().all(|sentinel| sentinel.master_field(name, field) == value), "{field}");
    };
    run(first, &["set", NAME, "parallel-syncs", "4"], 0);
    all(&group, NAME, "parallel-syncs", "4");
    assert!(run(first, &["set", NAME, "quorum", "many"], 1).contains("other daemons were not changed"));
    assert!(run(first, &["set", NAME, "quorum", "4"], 2).contains("above the number of daemons, 3"));
    all(&group, NAME, "quorum", "2");
    run(first, &["set", NAME, "quorum", "4", "--yes"], 0);
    all(&group, NAME, "quorum", "4");

    let node = Node::start(&NodeSpec::default());
    let (primary, file) = (format!("127.0.0.1:{}", node.port()), first.dir().join("password"));
    fs::write(&file, "first-secret\n").unwrap();
    let add = ["add", "orders", &primary, "--auth-pass-file", file.to_str().unwrap()];
    for _ in 0..2 {
        assert!(!run(first, &add, 0).contains("secret"));
    }
    all(&group, "orders", "quorum", "2");
    assert!(group.running().all(|sentinel| sentinel.conf_text().contains("first-secret")));
    assert!(run(first, &["add", "orders", "127.0.0.1:1"], 1).contains("Duplicate"));
    eventually("the daemons know each other", || {
        group.running().all(|sentinel| sentinel.master_field("orders", "num-other-sentinels") == "2")
    });

    group.sentinels[2].kill();
    let (first, absent) = (&group.sentinels[0], format!("127.0.0.1:{}: NOT DONE", group.sentinels[2].port()));
    let text = run(first, &["set", "orders", "auth-pass", "-second-secret"], 1);
    assert!(text.contains(&absent) && !text.contains("secret"), "{text}");
    assert!(group.running().all(|sentinel| sentinel.conf_text().contains("-second-secret")));
    run(first, &["remove", "orders"], 2);
    assert!(run(first, &["remove", "orders", "--yes"], 1).contains(&absent));
    group.sentinels[2].restart();
    run(&group.sentinels[2], &["remove", "orders", "--yes"], 0);
    assert!(group.running().all(|sentinel| !sentinel.conf_text().contains("monitor orders")));
}

#[test]
fn set_and_add_try_the_login_and_the_address() {
    let group = Spec {
        node_lines: vec!["user limited on >pass allchannels +@all -client|pause".to_owned()],
        group_lines: ["auth-user mymaster limited", "auth-pass mymaster pass"].map(str::to_owned).into(),
        ..Spec::default()
    }
    .start();
    let first = &group.sentinels[0];
    assert!(run(first, &["set", NAME, "auth-pass", "pass"], 0).contains("refuses CLIENT PAUSE, which"));

    assert!(
        run(first, &["set", NAME, "auth-pass", "secret"], 0).contains("refuses the user or the password")
    );
    let is_reported = || ask(first, &["doctor"]).1.contains("A restarted daemon could not log in");
    eventually("doctor reports the password", is_reported);
    for node in &group.nodes {
        node.call(&["ACL", "SETUSER", "limited", ">secret"]);
    }
    eventually("the daemon uses the new password", || !is_reported());

    assert!(
        run(first, &["add", "wrong", &format!("127.0.0.1:{}", first.port())], 0).contains("not a data node")
    );
    let mut node = Node::start(&NodeSpec::default());
    node.kill();
    assert!(
        run(first, &["add", "orders", &format!("127.0.0.1:{}", node.port())], 0).contains("no valid reply")
    );
}

#[test]
fn the_api_pauses_and_changes_all_daemons() {
    let mut group = Group::start();
    let admin = open_admin_port(&mut group);
    let expect = |method, what, body, part: &str| {
        let response = act(&admin, method, what, body);
        assert!(response.contains(part), "{what} {body}: {response}");
    };
    expect("POST", "pauses", r#"{"seconds": 0}"#, "'seconds' must be from 1 to 604800, not 0");
    expect("POST", "pauses", r#"{"seconds": 600}"#, r#""missed":[]"#);
    assert!(group.running().all(is_paused));
    let metrics = request(&admin, "GET /metrics", "Host: localhost\r\n", "");
    assert!(metrics.lines().any(|line| line.starts_with("vedette_group_paused{") && line.ends_with(" 1")));
    expect("POST", "resumptions", "", r#""missed":[]"#);
    assert!(!group.running().any(is_paused));

    expect("PATCH", "settings", r#"{"quorum": 4, "accept_high_quorum": false}"#, "problems/high-quorum");
    expect("PATCH", "settings", r#"{"quorum": 3, "parallel_syncs": 0}"#, "Invalid argument '0'");
    assert!(group.running().all(|sentinel| sentinel.master_field(NAME, "quorum") == "2"));
    group.sentinels[2].kill();
    let missed = format!(r#""missed":[{{"address":"127.0.0.1:{}""#, group.sentinels[2].port());
    expect("PATCH", "settings", r#"{"quorum": 4, "accept_high_quorum": true}"#, &missed);
    assert!(group.running().all(|sentinel| sentinel.master_field(NAME, "quorum") == "4"));
    expect("PATCH", "settings", r#"{"quorum": 5}"#, &missed);
    assert!(group.running().all(|sentinel| sentinel.master_field(NAME, "quorum") == "5"));
}

#[test]
fn a_switchover_that_would_lose_writes_says_so_first() {
    let mut group = Spec {
        node_lines: vec!["user limited on >pass allchannels +@all -client|pause".to_owned()],
        group_lines: ["auth-user mymaster limited", "auth-pass mymaster pass"].map(str::to_owned).into(),
        ..Spec::default()
    }
    .start();
    let admin = open_admin_port(&mut group);
    let old = group.primary_port();
    let text = run(&group.sentinels[1], &["switchover", NAME, "--yes"], 1);
    assert!(text.contains("+client|pause") && text.contains("--accept-loss"), "{text}");
    for body in [r#"{"dry_run": true}"#, "{}"] {
        assert!(act(&admin, "POST", "switchovers", body).contains("problems/loses-writes"));
    }
    assert!(group.running().all(|sentinel| !sentinel.log().contains("+try-failover")));

    group.node(old).call(&["ACL", "SETUSER", "limited", "+client|pause"]);
    assert!(act(&admin, "POST", "switchovers", r#"{"dry_run": true}"#).contains(" 204 "));
    group.node(old).call(&["ACL", "SETUSER", "limited", "-client|pause"]);
    let text = run(&group.sentinels[1], &["switchover", NAME, "--yes", "--accept-loss"], 0);
    let new = group.wait_for_switch_from(old);
    assert!(text.contains(&format!("-> 127.0.0.1:{new}")) && text.contains("can be lost"), "{text}");
}

#[test]
fn the_replica_that_the_command_names_is_promoted() {
    let group = Group::start();
    let (first, old) = (&group.sentinels[0], group.primary_port());
    let (named, other) = (&group.nodes[1], &group.nodes[2]);
    named.set("replica-priority", "10");
    let priority = |node: &Node| first.replica(NAME, node.port()).unwrap()["slave-priority"].clone();
    eventually("the daemon knows the priority", || priority(named) == "10");
    // The daemon learns of the better replica only from the INFO that it requests for the switchover.
    first.ok(&["SENTINEL", "DEBUG", "info-period", "600000"]);
    other.set("replica-priority", "1");
    let text = run(first, &["switchover", NAME, "--yes", "--accept-loss"], 0);
    let new = group.wait_for_switch_from(old);
    assert!(text.contains(&format!("-> 127.0.0.1:{new}")), "{text}");
}
