//! What administrators do by hand or by script: remove nodes that no longer exist, add a known group again, let the
//! daemon calculate the quorum.

use std::fs;

use crate::support::group::NAME;
use crate::support::{Group, Program, Sentinel, Spec, eventually};

/// A primary with two replicas. The quorum is always a majority of the known daemons.
fn fleet(daemons: usize) -> Group {
    Spec {
        programs: vec![Program::subject(); daemons],
        quorum: 1,
        head: vec![format!("vedette quorum {NAME} majority")],
        ..Spec::default()
    }
    .start()
}

fn forget(sentinel: &Sentinel, what: &str) -> String {
    sentinel.call(&["SENTINEL", "FORGET", NAME, what]).text()
}

fn quorum(sentinel: &Sentinel) -> String {
    sentinel.master_field(NAME, "quorum")
}

#[test]
fn forgotten_daemons_and_replicas_are_found_again_when_they_return() {
    let mut group = fleet(4);
    let id = group.sentinels[3].call(&["SENTINEL", "MYID"]).text();
    let replica = format!("127.0.0.1:{}", group.nodes[2].port());
    for what in [&id, &replica] {
        let reply = forget(&group.sentinels[0], what);
        assert!(reply.starts_with(&format!("ERR '{what}' is not down: ")), "{reply}");
    }
    assert_eq!(quorum(&group.sentinels[0]), "3");
    group.sentinels[3].kill();
    group.nodes[2].kill();
    let down = |sentinel: &Sentinel, what: &str| {
        sentinel.rows(what, NAME).iter().any(|row| row["flags"].contains("s_down"))
    };
    for sentinel in &group.sentinels[..3] {
        eventually("both are down", || down(sentinel, "SENTINELS") && down(sentinel, "REPLICAS"));
        assert_eq!(forget(sentinel, &id), "OK");
        assert_eq!(forget(sentinel, &replica), "OK");
        let master = sentinel.master(NAME);
        assert_eq!((&*master["num-other-sentinels"], &*master["num-slaves"]), ("2", "1"));
        assert_eq!(master["quorum"], "2", "a majority of three");
        let text = sentinel.conf_text();
        assert!(!text.contains(&id), "{text}");
        let reply = sentinel.call(&["SENTINEL", "CKQUORUM", NAME]).text();
        assert!(reply.starts_with("OK 3 usable Sentinels."), "{reply}");
    }
    group.sentinels[3].restart();
    group.nodes[2].restart();
    group.wait_until_settled();
    assert!(group.sentinels.iter().all(|sentinel| quorum(sentinel) == "3"));
}

#[test]
fn redis_sentinel_can_take_over_from_a_daemon_with_an_automatic_quorum() {
    let mut group = fleet(3);
    let port = group.nodes[0].port().to_string();
    let sentinel = &mut group.sentinels[0];
    assert_eq!(quorum(sentinel), "2");
    let line = format!("sentinel monitor {NAME} 127.0.0.1 {port} 2\n");
    eventually("the file has the calculated quorum", || sentinel.conf_text().contains(&line));
    let refused = sentinel.call(&["SENTINEL", "SET", NAME, "quorum", "1"]).text();
    assert!(refused.contains("at least 2"), "{refused}");
    sentinel.terminate();
    let text = sentinel.conf_text();
    let kept = text.lines().filter(|line| !line.starts_with("vedette "));
    fs::write(sentinel.conf(), kept.map(|line| format!("{line}\n")).collect::<String>()).unwrap();
    sentinel.restart();
    sentinel.replace_by(Program::genuine());
    assert_eq!(quorum(sentinel), "2");
    group.wait_until_settled();
}

#[test]
fn adding_a_known_group_again_with_the_same_values_succeeds() {
    let group =
        Spec { programs: vec![Program::subject()], quorum: 1, replicas: 0, ..Spec::default() }.start();
    let port = group.nodes[0].port().to_string();
    let monitor = |port: &str, quorum: &str| {
        group.sentinels[0].call(&["SENTINEL", "MONITOR", NAME, "127.0.0.1", port, quorum]).text()
    };
    assert_eq!(monitor(&port, "1"), "OK");
    assert_eq!(monitor(&port, "2"), "ERR Duplicate master name.");
    assert_eq!(monitor("1", "1"), "ERR Duplicate master name.");
}
