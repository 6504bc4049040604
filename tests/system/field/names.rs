//! Host names that are resolved late, slowly or never.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::support::group::NAME;
use crate::support::node::NodeSpec;
use crate::support::sentinel::SentinelSpec;
use crate::support::{Group, NameServer, Names, Node, Port, Sentinel, Spec, eventually};

/// The settings of a daemon that uses these names.
fn spec(names: &Names, primary: &str, port: u16, quorum: usize, lines: &[String]) -> SentinelSpec {
    let mut all = vec![
        "sentinel resolve-hostnames yes".to_owned(),
        format!("sentinel monitor {NAME} {primary} {port} {quorum}"),
        format!("sentinel down-after-milliseconds {NAME} 1500"),
        format!("sentinel failover-timeout {NAME} 3000"),
    ];
    all.extend_from_slice(lines);
    SentinelSpec { program: names.program(), lines: all, ..SentinelSpec::default() }
}

fn node(lines: &[String]) -> NodeSpec {
    NodeSpec { lines: lines.to_vec(), ..NodeSpec::default() }
}

fn is_well(sentinel: &Sentinel, name: &str) -> bool {
    sentinel.master_field(name, "flags") == "master"
}

/// As with Docker Compose and StatefulSets: the daemons start first, and the names exist
/// only when the data nodes run.
#[test]
fn names_that_appear_after_the_start_are_resolved() {
    let names = Names::new(&[], "attempts:1");
    let ports = [Port::reserve(), Port::reserve()];
    let primary = ports[0].number();
    let daemon = |number: usize| {
        Sentinel::start(&spec(&names, "db0", primary, 2, &[format!("sentinel announce-ip s{number}")]))
    };
    let sentinels: Vec<Sentinel> = (0..3).map(daemon).collect();
    for sentinel in &sentinels {
        eventually("the daemon can't resolve the name", || {
            sentinel.log().contains("Failed to resolve hostname 'db0'") && !is_well(sentinel, NAME)
        });
        assert_eq!(sentinel.address(NAME), None);
        eventually("the daemon counts the primary as down", || {
            sentinel.master_field(NAME, "flags").contains("s_down")
        });
    }
    names.set("db0 db1 s0 s1 s2");
    let lines = |number: usize| {
        let follow = (number > 0).then(|| format!("replicaof 127.0.0.1 {primary}"));
        let announce = format!("replica-announce-ip db{number}");
        follow.into_iter().chain([announce]).collect::<Vec<_>>()
    };
    let nodes =
        ports.into_iter().enumerate().map(|(number, port)| Node::start_at(&node(&lines(number)), port));
    let mut group = Group { nodes: nodes.collect(), sentinels, spec: Spec::default() };
    group.wait_until_settled();
    for sentinel in &group.sentinels {
        assert_eq!(sentinel.address(NAME), Some(("127.0.0.1".to_owned(), primary)));
        let log = sentinel.log();
        assert_eq!(log.matches("Failed to resolve hostname 'db0'").count(), 1, "{log}");
        assert!(log.contains("The address of hostname 'db0' is 127.0.0.1 now"), "{log}");
    }
    group.nodes[0].kill();
    let new = group.wait_for_switch_from(primary);
    assert_eq!(new, group.nodes[1].port());
}

/// The resolver waits for the first name server for four seconds before it asks the second one.
#[test]
fn a_dead_first_name_server_does_not_prevent_monitoring() {
    let (dead, works) = (NameServer::start(|_| None), NameServer::start(|_| Some(Duration::ZERO)));
    let names = Names::new(&[&dead, &works], "timeout:4 attempts:1");
    let primary = Node::start(&node(&[]));
    let sentinel = Sentinel::start(&spec(&names, "db0.example", primary.port(), 1, &[]));
    eventually("the primary is watched", || is_well(&sentinel, NAME));
}

#[test]
fn clients_get_no_address_before_the_name_is_resolved() {
    let answers = Arc::new(AtomicBool::new(false));
    let is_late = answers.clone();
    let server = NameServer::start(move |_| is_late.load(Ordering::Relaxed).then_some(Duration::ZERO));
    let names = Names::new(&[&server], "timeout:1 attempts:5");
    let primary = Node::start(&node(&[]));
    let sentinel = Sentinel::start(&spec(&names, "db0.example", primary.port(), 1, &[]));
    assert_eq!(sentinel.address(NAME), None);
    assert_eq!(sentinel.master(NAME)["ip"], "db0.example");
    answers.store(true, Ordering::Relaxed);
    let mut first = None;
    eventually("there is an answer", || {
        first = sentinel.address(NAME);
        first.is_some()
    });
    assert_eq!(first, Some(("127.0.0.1".to_owned(), primary.port())));
}

#[test]
fn names_that_are_never_resolved_delay_no_others() {
    let server = NameServer::start(|name| name.starts_with("good").then_some(Duration::ZERO));
    let names = Names::new(&[&server], "timeout:30 attempts:1");
    let primary = Node::start(&node(&[]));
    let port = primary.port();
    let mut lines: Vec<String> =
        (0..100).map(|number| format!("sentinel monitor g{number} hangs{number}.example {port} 1")).collect();
    lines.push(format!("sentinel monitor good good.example {port} 1"));
    let sentinel = Sentinel::start(&spec(&names, "hangs.example", port, 1, &lines));
    eventually("the group 'good' is monitored", || is_well(&sentinel, "good"));
    assert!(!is_well(&sentinel, "g0"));
}

/// The primary dies before the name of its only replica can be resolved.
#[test]
fn a_replica_whose_name_is_resolved_late_is_promoted() {
    let names = Names::new(&[], "attempts:1");
    let mut primary = Node::start(&node(&[]));
    let follow = format!("replicaof 127.0.0.1 {}", primary.port());
    let replica = Node::start(&node(&[follow, "replica-announce-ip db1".to_owned()]));
    eventually("the replica's link is up", || replica.follows(primary.port()));
    let sentinel = Sentinel::start(&spec(&names, "127.0.0.1", primary.port(), 1, &[]));
    eventually("the replica is listed", || sentinel.replica(NAME, replica.port()).is_some());
    assert_eq!(sentinel.replica(NAME, replica.port()).unwrap()["ip"], "db1");
    primary.kill();
    eventually("the primary is down", || sentinel.master_field(NAME, "flags").contains("o_down"));
    names.set("db1");
    eventually("it is replaced", || sentinel.address(NAME) == Some(("127.0.0.1".to_owned(), replica.port())));
    assert_eq!(replica.info("role"), "master");
}
