//! Where a forwarder listens, and how the next process takes over.

use std::net::TcpListener;
use std::os::fd::OwnedFd;
use std::process::{Child, Command};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::bad_input::{alone, launch};
use super::{after, last_words};
use crate::support::group::NAME;
use crate::support::{Client, Port, Value, eventually, poll, vedette};

#[test]
fn the_next_process_listens_before_the_last_one_ends_and_no_job_is_lost() {
    let (group, dir, port) = (alone(), TempDir::new().unwrap(), Port::reserve());
    let (server, path) = (&group.nodes[0], dir.path().join("redis.sock"));
    let places = [format!("--listen={}", path.display()), format!("--listen=localhost:{}", port.number())];
    let start = |more: &[&str]| {
        launch(NAME, group.sentinels[0].port(), &[&[places[0].as_str(), &places[1]], more].concat())
    };
    let mut first = start(&["--reuse-port", "--stop-delay=600"]);
    first.wait_for("ready", 1);
    let mut worker = Client::connect("127.0.0.1", port.number()).unwrap();
    worker.send(&["BRPOP", "jobs", "0"]).unwrap();
    eventually("the worker waits", || server.info("blocked_clients") == "1");
    let seen = first.get("/clients").unwrap();
    let addr = seen.split_whitespace().find(|field| field.starts_with("addr=")).unwrap();
    assert!(
        server
            .call(&["CLIENT", "LIST"])
            .text()
            .lines()
            .any(|line| line.contains(&format!(" {addr} ")) && line.contains("cmd=brpop"))
    );

    let mut other = start(&[]);
    assert_eq!(other.process.wait().code(), Some(1));
    assert!(other.log().replace('\n', " ").contains("another process listens there"), "{}", other.log());

    let failed = start(&["--reuse-port"]);
    failed.wait_for("ready", 1);
    drop(failed);
    first.wait_for_log("again, because no other process does");
    assert_eq!(Client::connect_unix(&path).unwrap().call(&["PING"]).text(), "PONG");

    let second = start(&["--reuse-port"]);
    second.wait_for("ready", 1);
    first.process.signal(Signal::TERM);
    eventually("it is no longer ready", || {
        first.get("/ready").unwrap().ends_with("no\nthe forwarder stops\n")
    });
    assert_eq!(first.connect().call(&["PING"]).text(), "PONG");
    first.process.signal(Signal::TERM);
    assert_eq!(last_words(&mut worker), "");
    assert!(first.process.wait().success());
    assert!(server.call(&["INFO", "commandstats"]).text().contains("cmdstat_client|unblock"));
    assert_eq!(Client::connect_unix(&path).unwrap().call(&["LPUSH", "jobs", "1"]), Value::Int(1));
    assert_eq!(Client::connect("127.0.0.1", port.number()).unwrap().call(&["LLEN", "jobs"]), Value::Int(1));

    drop(second);
    start(&[]).wait_for("ready", 1);
}

#[test]
fn a_worker_that_cannot_be_unblocked_is_disconnected_at_the_server_first() {
    let group = alone();
    let (mut forwarder, server) = (launch(NAME, group.sentinels[0].port(), &[]), &group.nodes[0]);
    server.call(&["ACL", "SETUSER", "worker", "on", "nopass", "~*", "+brpop"]);
    forwarder.wait_for("ready", 1);
    let mut worker = after(forwarder.connect(), "AUTH worker any");
    worker.send(&["BRPOP", "jobs", "0"]).unwrap();
    eventually("the worker waits", || server.info("blocked_clients") == "1");
    forwarder.process.signal(Signal::TERM);
    assert_eq!(last_words(&mut worker), "");
    assert!(
        forwarder.process.wait().success() && forwarder.log().contains("+client|id"),
        "{}",
        forwarder.log()
    );
}

/// A process that is killed when the test ends.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

#[test]
fn a_client_waits_at_a_passed_socket_between_two_processes() {
    let (group, listener) = (alone(), TcpListener::bind("127.0.0.1:0").unwrap());
    let addr = listener.local_addr().unwrap();
    for count in 1..=2 {
        let mut client = Client::connect("127.0.0.1", addr.port()).unwrap();
        client.send(&["INCR", "a"]).unwrap();
        // As systemd passes it.
        let mut command = Command::new("sh");
        command.args([
            "-c",
            "LISTEN_FDS=1 LISTEN_PID=$$ exec \"$@\" 3<&0 >/dev/null",
            "sh",
            vedette(),
            "forward",
            NAME,
        ]);
        command.args([format!("--listen={addr}"), format!("--at=127.0.0.1:{}", group.sentinels[0].port())]);
        let mut process =
            Running(command.stdin(OwnedFd::from(listener.try_clone().unwrap())).spawn().unwrap());
        assert_eq!(client.read().unwrap(), Value::Int(count));
        kill_process(Pid::from_child(&process.0), Signal::TERM).unwrap();
        assert!(poll("it ends", || process.0.try_wait().unwrap().ok_or("it runs")).success());
    }
}
