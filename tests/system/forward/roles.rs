//! `/primary` and `/replica` on a daemon's admin port.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use super::patient;
use crate::support::group::NAME;
use crate::support::hosts::with_port;
use crate::support::{Group, Node, Port, Program, Spec, poll};

pub(super) fn address(node: &Node) -> String {
    with_port(node.host(), node.port())
}

/// Sends a request as HAProxy does: HTTP/1.0 without a header.
fn ask(admin: u16, request: &str) -> (u16, String) {
    let (mut stream, mut text) = (TcpStream::connect(("127.0.0.1", admin)).unwrap(), String::new());
    write!(stream, "{request} HTTP/1.0\r\n\r\n").unwrap();
    stream.read_to_string(&mut text).unwrap();
    (text[9..12].parse().unwrap(), text.split_once("\r\n\r\n").unwrap().1.to_owned())
}

#[track_caller]
pub(super) fn wait_for(admin: u16, role: &str, node: &str, status: u16, why: &str) {
    poll(&format!("/{role} of {node} answers {status} '{why}'"), || {
        let answer = ask(admin, &format!("GET /{role}?group={NAME}&node={node}"));
        (answer.0 == status && answer.1.contains(why)).then_some(()).ok_or(answer)
    });
}

/// One daemon, which can't reach its quorum, so the primary stays.
fn start(admin: u16, mut spec: Spec) -> Group {
    spec.head.push(format!("vedette admin 127.0.0.1:{admin}"));
    Spec { programs: vec![Program::subject()], ..spec }.start()
}

#[test]
fn only_a_working_node_has_its_role() {
    let port = Port::reserve();
    let admin = port.number();
    let node_lines = vec!["replica-priority 0".to_owned()];
    let mut group = start(admin, Spec { host: "::1".to_owned(), replicas: 1, node_lines, ..Spec::default() });
    group.set_period("INFO-PERIOD", 200);
    let [primary, replica] = [0, 1].map(|index| address(&group.nodes[index]));
    wait_for(admin, "primary", &primary, 200, "is the primary");
    wait_for(admin, "primary", &primary.replace("[::1]", "%5B0::0:1%5D"), 200, "is the primary");
    wait_for(admin, "primary", &replica, 503, &format!("that is {primary}"));
    wait_for(admin, "replica", &replica, 200, "is a replica");
    wait_for(admin, "replica", &primary, 503, "is the primary");
    wait_for(admin, "replica", "[::1]:1", 503, &format!("known replicas ({replica})"));

    // The restarted replica waits for its full synchronization.
    group.nodes[0].set("repl-diskless-sync", "yes");
    group.nodes[0].set("repl-diskless-sync-delay", "1000");
    group.nodes[1].kill();
    wait_for(admin, "replica", &replica, 503, "is down");
    group.nodes[1].restart_with(&["dbfilename none.rdb"]);
    wait_for(admin, "replica", &replica, 503, "is synchronizing");
    group.nodes[0].set("repl-diskless-sync-delay", "0");
    wait_for(admin, "replica", &replica, 200, "is a replica");

    // Without this right the daemon can't undo the change.
    group.nodes[1].call(&["ACL", "SETUSER", "default", "-slaveof"]);
    group.nodes[1].call(&["REPLICAOF", "NO", "ONE"]);
    wait_for(admin, "replica", &replica, 503, "has no link");
    wait_for(admin, "primary", &replica, 503, "is not the primary");

    group.nodes[0].kill();
    wait_for(admin, "primary", &primary, 503, "is down");
}

#[test]
fn each_request_gets_its_status_and_one_line() {
    let port = Port::reserve();
    let admin = port.number();
    let head = ["resolve", "announce"].map(|what| format!("sentinel {what}-hostnames yes")).into();
    let group = start(admin, Spec { host: "localhost".to_owned(), replicas: 0, head, ..patient() });
    let (host, number) = group.sentinels[0].address(NAME).unwrap();
    let node = format!("{host}:{number}");
    wait_for(admin, "primary", &node.to_uppercase(), 200, "localhost");
    let query = format!("?group={NAME}&node={node}");
    for (request, status, start) in [
        (&*format!("OPTIONS /primary{query}"), 200, &*node),
        (&format!("OPTIONS /replica{query}"), 503, &node),
        (&format!("HEAD /primary{query}"), 200, ""),
        (&format!("HEAD /replica{query}"), 503, ""),
        (&format!("POST /primary{query}"), 405, ""),
        ("GET /primary", 400, "a parameter is missing"),
        ("GET /replica?group=mymaster", 400, "a parameter is missing"),
        ("GET /primary?group=mymaster&node=a%0A%FF", 400, "'node' must be HOST:PORT"),
        ("GET /primary?group=a%0Ab&node=a:1", 404, "no group is named 'a\\nb'"),
    ] {
        let (found, body) = ask(admin, request);
        assert_eq!(
            (found, body.lines().count()),
            (status, usize::from(!start.is_empty())),
            "{request}: {body}"
        );
        assert!(body.starts_with(start), "{request}: {body}");
    }
}
