//! `vedette boot`, `vedette ready` and `vedette leave`, which run in the Pods of data
//! nodes, with real data nodes.

mod boot;

use std::fs;
use std::net::TcpListener;
use std::process::{Command, Output, Stdio};
use std::rc::Rc;
use std::time::Duration;

use crate::support::group::{NAME, Spec};
use crate::support::node::NodeSpec;
use crate::support::{Certs, Client, Group, Login, Node, Port, Program, eventually, poll};
use tempfile::TempDir;

fn vedette() -> Command {
    Program::subject().named("vedette").command()
}

/// A fleet that starts no failover by itself during a test.
fn fleet(spec: Spec) -> Group {
    Spec { down_after: Duration::from_secs(60), ..spec }.start()
}

fn tool(name: &str, vedettes: u16, node: u16) -> Command {
    let [vedettes, node] = [vedettes, node].map(|port| format!("127.0.0.1:{port}"));
    let mut command = vedette();
    command.args([name, NAME, "--vedettes", &vedettes, "--node", &node]);
    command
}

fn leave(vedettes: u16, node: u16, more: &[&str]) -> Output {
    tool("leave", vedettes, node).args(more).output().unwrap()
}

/// Whether the node is ready, and the reason.
fn ready(vedettes: u16, node: u16) -> (bool, String) {
    let output = tool("ready", vedettes, node).output().unwrap();
    (output.status.success(), output_text(&output))
}

/// Delays full synchronizations of replicas by `seconds`, as if a large data set had to be sent.
fn delay_synchronization(primary: u16, seconds: &str) {
    let mut client = Client::connect("127.0.0.1", primary).unwrap();
    for (name, value) in [("repl-diskless-sync-max-replicas", "0"), ("repl-diskless-sync-delay", seconds)] {
        assert_eq!(client.call(&["CONFIG", "SET", name, value]).text(), "OK");
    }
}

fn output_text(output: &Output) -> String {
    let text = [output.stdout.as_slice(), output.stderr.as_slice()].concat();
    String::from_utf8(text).unwrap()
}

#[test]
fn leave_hands_the_role_of_a_primary_over() {
    let group = fleet(Spec::default());
    let old = group.primary_port();
    let output = leave(group.sentinels[0].port(), old, &[]);
    assert!(output.status.success(), "{}", output_text(&output));
    assert_eq!(output_text(&output), "this data node is no longer the primary\n");
    let new = group.sentinels[0].address(NAME).unwrap().1;
    assert_ne!(new, old);
    let mut client = Client::connect("127.0.0.1", old).unwrap();
    assert_eq!(client.call(&["ROLE"]).texts()[0], "slave");

    // A second call from the same node, and a call from a replica: there is nothing to hand over.
    let third = group.nodes.iter().map(Node::port).find(|port| ![old, new].contains(port)).unwrap();
    for port in [old, third] {
        let output = leave(group.sentinels[0].port(), port, &[]);
        assert!(output.status.success(), "{}", output_text(&output));
        assert_eq!(output_text(&output), "this data node is not a primary: nothing to hand over\n");
    }
    assert_eq!(group.sentinels[0].address(NAME).unwrap().1, new);
}

#[test]
fn a_replica_is_ready_once_it_has_the_data_and_stays_ready() {
    let group = fleet(Spec::default());
    let vedettes = group.sentinels[0].port();
    for node in &group.nodes {
        let (is_ready, why) = ready(vedettes, node.port());
        assert!(is_ready, "{why}");
    }
    let (primary, closed) = (group.primary_port(), Port::reserve());
    let primary_text = primary.to_string();
    delay_synchronization(primary, "3600");
    let lines = vec![format!("replicaof 127.0.0.1 {}", closed.number())];
    let new = Node::start(&NodeSpec { lines, ..NodeSpec::default() });
    let begun =
        "vedette ready: not ready: the first synchronization has not begun; the primary is 127.0.0.1:";
    assert_eq!(ready(vedettes, new.port()), (false, format!("{begun}{primary}\n")));
    new.call(&["REPLICAOF", "127.0.0.1", &primary_text]);
    eventually("the new replica waits for its full synchronization", || {
        let info = Client::connect("127.0.0.1", primary).unwrap().call(&["INFO", "replication"]).text();
        info.contains("state=wait_bgsave")
    });
    let (is_ready, why) = ready(vedettes, new.port());
    assert!(!is_ready && why.contains("the first synchronization"), "{why}");
    delay_synchronization(primary, "0");
    eventually("the new replica is ready", || ready(vedettes, new.port()).0);
    // The replica loses its primary, as in a failover.
    new.call(&["REPLICAOF", "127.0.0.1", &closed.number().to_string()]);
    let was = "ready: the replica was in sync and waits for a primary\n";
    assert_eq!(ready(vedettes, new.port()), (true, was.to_owned()));
}

#[test]
fn a_new_node_is_ready_if_there_is_no_primary() {
    let closed = Port::reserve();
    let lines = vec![format!("replicaof 127.0.0.1 {}", closed.number())];
    let node = Node::start(&NodeSpec { lines, ..NodeSpec::default() });
    let (is_ready, why) = ready(closed.number(), node.port());
    assert!(is_ready && why.contains("no vedette answers"), "{why}");
    let mut group = fleet(Spec { replicas: 0, ..Spec::default() });
    let (vedettes, primary) = (group.sentinels[0].port(), group.primary_port());
    assert!(!ready(vedettes, node.port()).0);
    group.node(primary).kill();
    eventually("the new node is ready", || ready(vedettes, node.port()).0);
    let (is_ready, why) = ready(vedettes, primary);
    assert!(!is_ready && why.contains("the data node does not answer"), "{why}");
}

#[test]
fn an_empty_node_is_not_ready_while_another_replica_has_the_data() {
    let mut group = fleet(Spec::default());
    group.set_period("info-period", 300);
    let (vedettes, primary) = (group.sentinels[0].port(), group.primary_port());
    group.node(primary).write_replicated("key", "value", 2);
    delay_synchronization(primary, "3600");
    let new = Node::start(&NodeSpec {
        lines: vec![format!("replicaof 127.0.0.1 {primary}")],
        ..NodeSpec::default()
    });
    eventually("the node is listed", || group.sentinels[0].replica(NAME, new.port()).is_some());
    group.node(primary).kill();
    eventually("the other replicas serve the reads", || {
        let (is_ready, why) = ready(vedettes, new.port());
        !is_ready && why.contains("another replica has the data")
    });
}

#[test]
fn leave_waits_for_a_replica_that_synchronizes() {
    let group = fleet(Spec { replicas: 0, ..Spec::default() });
    let (vedettes, primary) = (group.sentinels[0].port(), group.primary_port());
    delay_synchronization(primary, "3600");
    let lines = vec![format!("replicaof 127.0.0.1 {primary}")];
    let replica = Node::start(&NodeSpec { lines, ..NodeSpec::default() });
    eventually("the vedettes know the replica", || {
        group.sentinels[0].replica(NAME, replica.port()).is_some()
    });
    let log = replica.dir().join("leave.txt");
    let mut command = tool("leave", vedettes, primary);
    command.args(["--within", "80", "--log"]).arg(&log).stdout(Stdio::piped()).stderr(Stdio::piped());
    let leaving = command.spawn().unwrap();
    let waits = format!(
        "waiting for the replica 127.0.0.1:{} to finish its synchronization: no other replica can become the primary\n",
        replica.port()
    );
    eventually("vedette leave logs that it waits for the replica", || {
        fs::read_to_string(&log).is_ok_and(|text| text == format!("vedette leave: {waits}"))
    });
    assert_eq!(replica.info("role"), "slave");
    delay_synchronization(primary, "0");
    let output = leaving.wait_with_output().unwrap();
    assert!(output.status.success(), "{}", output_text(&output));
    assert_eq!(output_text(&output), format!("{waits}this data node is no longer the primary\n"));
    assert!(
        fs::read_to_string(&log)
            .unwrap()
            .ends_with("vedette leave: this data node is no longer the primary\n")
    );
}

#[test]
fn leave_ends_when_a_replica_can_be_stopped() {
    let primary = Node::start(&NodeSpec::default());
    assert_eq!(primary.call(&["SET", "key", "value"]).text(), "OK");
    let mut replica = Node::start(&NodeSpec {
        lines: vec![format!("replicaof 127.0.0.1 {}", primary.port())],
        ..NodeSpec::default()
    });
    eventually("the replica has the key", || replica.call(&["EXISTS", "key"]).text() == "1");
    // The first rewrite, as after a full synchronization. Its process sleeps for half an hour.
    replica.set("rdb-key-save-delay", "1800000000");
    replica.set("appendonly", "yes");
    eventually("the replica writes its file", || replica.info("aof_rewrite_in_progress") == "1");
    let (log, closed) = (replica.dir().join("leave.txt"), Port::reserve());
    let mut command = tool("leave", closed.number(), replica.port());
    command.args(["--within", "600", "--log"]).arg(&log).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut leaving = command.spawn().unwrap();
    let first = poll("vedette leave logs a line", || {
        fs::read_to_string(&log).ok().filter(|text| text.ends_with('\n')).ok_or("no line")
    });
    let has_ended = leaving.try_wait().unwrap().is_some();
    // This ends the sleeping process, and starts another.
    replica.set("rdb-key-save-delay", "0");
    let switch = [["CONFIG", "SET", "appendonly", "no"], ["CONFIG", "SET", "appendonly", "yes"]];
    let mut client = replica.connect().unwrap();
    client.call(&["MULTI"]);
    switch.iter().for_each(|words| drop(client.call(words)));
    assert_eq!(client.call(&["EXEC"]).texts(), ["OK", "OK"]);
    assert!(first.contains("to write its append-only file") && !has_ended, "{first}");
    let output = leaving.wait_with_output().unwrap();
    assert!(output.status.success(), "{}", output_text(&output));
    // The server refuses this in the same cases as SIGTERM.
    replica.shut_down();
}

#[test]
fn leave_works_with_genuine_sentinels() {
    let group = fleet(Spec { programs: vec![Program::genuine(); 3], ..Spec::default() });
    let output = leave(group.sentinels[0].port(), group.primary_port(), &["--within", "60"]);
    assert!(output.status.success(), "{}", output_text(&output));
    assert_eq!(output_text(&output), "this data node is no longer the primary\n");
}

#[test]
fn leave_uses_tls_with_the_node_the_vedettes_or_both() {
    let certs = Rc::new(Certs::new());
    let group = fleet(Spec { certs: Some(certs.clone()), ..Spec::default() });
    let plain = fleet(Spec::default());
    let file = |name: &str| certs.dir().join(name).to_str().unwrap().to_owned();
    let (ca, cert, key) = (file("ca.crt"), file("node.crt"), file("node.key"));
    let shown = ["--cacert", &ca, "--cert", &cert, "--key", &key];
    let (vedettes, node) = (group.sentinels[0].port(), group.primary_port());
    let tls = |with: &'static str| [&[with][..], &shown].concat();

    let other = Certs::new();
    let foreign = other.ca();
    let output = leave(vedettes, node, &["--tls", "--cacert", foreign.to_str().unwrap()]);
    assert_eq!(output.status.code(), Some(1));
    assert!(
        output_text(&output)
            .starts_with("vedette leave: refused by the data node: the TLS handshake failed:"),
        "{}",
        output_text(&output)
    );
    let output = leave(vedettes, node, &["--tls", "--cacert", "/nonexistent"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(
        output_text(&output).contains("failed to read a CA certificate from '/nonexistent'"),
        "{}",
        output_text(&output)
    );

    let output = leave(vedettes, plain.primary_port(), &tls("--tls=vedettes"));
    assert_eq!(output_text(&output), "the vedettes know another primary: nothing to hand over\n");
    let output = leave(plain.sentinels[0].port(), node, &tls("--tls=node"));
    assert_eq!(output_text(&output), "the vedettes know another primary: nothing to hand over\n");
    let output = leave(vedettes, node, &tls("--tls"));
    assert!(output.status.success(), "{}", output_text(&output));
    assert_eq!(output_text(&output), "this data node is no longer the primary\n");
}

#[test]
fn passwords_come_from_files_and_the_environment() {
    let spec = Spec {
        node_lines: vec!["requirepass one".to_owned(), "masterauth one".to_owned()],
        node_login: Login::password("one"),
        head: vec!["requirepass two".to_owned(), "sentinel sentinel-pass two".to_owned()],
        sentinel_login: Login::password("two"),
        group_lines: vec![format!("auth-pass {NAME} one")],
        ..Spec::default()
    };
    let group = fleet(spec);
    let dir = TempDir::with_prefix("vedette-pass").unwrap();
    let file = |name: &str, text: &str| {
        let path = dir.path().join(name);
        fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let (one, two, wrong) =
        (file("one", "next\none\n"), file("two", "two"), file("wrong", "wrong\n\nfalse\none"));
    let (vedettes, node) = (group.sentinels[0].port(), group.primary_port());
    for (arguments, wanted) in [
        (&[][..], "vedette leave: refused by the data node: NOAUTH"),
        (&["--pass-file", &wrong], "vedette leave: refused by the data node: WRONGPASS"),
        (
            &["--pass-file", "/nonexistent"],
            "vedette leave: failed to read the password file '/nonexistent': No such file",
        ),
        (&["--pass-file", &one], "vedette leave: refused by the vedettes: NOAUTH"),
    ] {
        let output = leave(vedettes, node, arguments);
        assert!(
            !output.status.success() && output_text(&output).starts_with(wanted),
            "{}",
            output_text(&output)
        );
    }
    let output = vedette()
        .args(["leave", NAME, "--vedettes", &format!("127.0.0.1:{vedettes}")])
        .args(["--node", &format!("localhost:{node}"), "--sentinel-pass-file", &two])
        .env("REDISCLI_AUTH", "one")
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", output_text(&output));
    assert_eq!(output_text(&output), "this data node is no longer the primary\n");
}

#[test]
fn leave_succeeds_at_once_if_the_node_or_the_vedettes_do_not_answer() {
    let node = Node::start(&NodeSpec::default());
    let closed = Port::reserve();
    // Neither the data node nor a vedette answers.
    let output = leave(closed.number(), closed.number(), &[]);
    assert!(output.status.success(), "{}", output_text(&output));
    assert!(
        output_text(&output).starts_with("the data node does not answer (Connection refused"),
        "{}",
        output_text(&output)
    );
    // The data node is a primary, but no vedette answers: connections are refused, or nothing is received.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    for (port, why) in
        [(closed.number(), "Connection refused"), (silent.local_addr().unwrap().port(), "timed out")]
    {
        let output = leave(port, node.port(), &[]);
        assert!(output.status.success(), "{}", output_text(&output));
        assert!(
            output_text(&output).starts_with(&format!("no vedette answers ({why}")),
            "{}",
            output_text(&output)
        );
    }
}

#[test]
fn leave_moves_nothing_for_a_node_of_no_group() {
    let group = fleet(Spec::default());
    let unknown = Node::start(&NodeSpec::default());
    let vedettes = group.sentinels[0].port();
    let output = leave(vedettes, unknown.port(), &[]);
    assert!(output.status.success(), "{}", output_text(&output));
    assert_eq!(output_text(&output), "the vedettes know another primary: nothing to hand over\n");
    assert_eq!(group.sentinels[0].address(NAME).unwrap().1, group.primary_port());

    let output = vedette()
        .args(["leave", "nosuch", "--vedettes", &format!("127.0.0.1:{vedettes}")])
        .args(["--node", &format!("127.0.0.1:{}", unknown.port())])
        .output()
        .unwrap();
    assert!(!output.status.success());
    assert!(
        output_text(&output).starts_with("vedette leave: refused by the vedettes: ERR No such master"),
        "{}",
        output_text(&output)
    );
}

#[test]
fn leave_fails_at_once_without_the_permission_to_ask() {
    let head = vec!["user onlooker on >look allchannels +sentinel|master +auth".to_owned()];
    let group = fleet(Spec { head, ..Spec::default() });
    let dir = TempDir::with_prefix("vedette-pass").unwrap();
    let file = dir.path().join("look");
    fs::write(&file, "look").unwrap();
    let login = ["--sentinel-user", "onlooker", "--sentinel-pass-file", file.to_str().unwrap()];
    // The timeout is one day: if `vedette leave` waited, the test would time out.
    let more = [&login[..], &["--within", "86400"]].concat();
    let output = leave(group.sentinels[0].port(), group.primary_port(), &more);
    assert_eq!(output.status.code(), Some(1));
    assert!(
        output_text(&output).starts_with("vedette leave: refused by the vedettes: NOPERM"),
        "{}",
        output_text(&output)
    );
}

#[test]
fn leave_fails_if_no_replica_can_take_the_role() {
    let group = fleet(Spec { replicas: 0, ..Spec::default() });
    let output = leave(group.sentinels[0].port(), group.primary_port(), &["--within", "1"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(
        output_text(&output)
            .starts_with("vedette leave: this data node is still the primary; last result of SENTINEL FAILOVER: NOGOODSLAVE"),
        "{}",
        output_text(&output)
    );
    let role =
        poll("the data node answers", || Client::connect("127.0.0.1", group.primary_port())).call(&["ROLE"]);
    assert_eq!(role.items()[0].text(), "master");
}
