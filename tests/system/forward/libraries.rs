//! Client libraries of five languages in a switchover, without their Sentinel support and without retries.
//!
//! Each program opens one connection to the forwarder, with a password and database 3. It increments its key in an
//! endless loop, alone and in a transaction by turns. It ends at the first error, closed connection or wrong count.

use std::process::Command;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use redis::{Commands as _, RedisResult};
use tempfile::TempDir;

use super::{closed, holding, patient, switch_over};
use crate::support::group::NAME;
use crate::support::node::{newest_redis, newest_valkey};
use crate::support::{Login, Node, Process, Spec, eventually, external};

const PASSWORD: &str = "datapass";
const LANGUAGES: [&str; 4] = ["python", "node", "go", "java"];

fn start(language: &str, port: u16, protocol: u8) -> (Process, TempDir) {
    let place = external(&format!("client-{language}"));
    let (program, arguments): (_, &[&str]) = match language {
        "python" => (place.join("venv/bin/python"), &["plain.py"]),
        "node" => ("node".into(), &["plain.js"]),
        "go" => (place.join("plain/client"), &[]),
        "java" => (
            "java".into(),
            &["-XX:TieredStopAtLevel=1", "-Xmx64m", "-cp", "target/client.jar:target/lib/*", "Plain"],
        ),
        other => panic!("no program for {other}"),
    };
    let mut command = Command::new(program);
    command.args(arguments).current_dir(place).env("KEY", language).env("PASSWORD", PASSWORD);
    command.env("PORT", port.to_string()).env("PROTOCOL", protocol.to_string());
    let dir = TempDir::with_prefix("vedette-client").unwrap();
    (Process::spawn(language, command, dir.path()), dir)
}

/// The client with redis-rs. Its thread ends with the forwarder.
fn start_rust(port: u16, protocol: u8) -> JoinHandle<RedisResult<()>> {
    let url = format!("redis://:{PASSWORD}@127.0.0.1:{port}/3?protocol={protocol}");
    thread::spawn(move || {
        let mut connection = redis::Client::open(url)?.get_connection()?;
        (1_u64..).step_by(2).try_for_each(|count| {
            let first: u64 = connection.incr("rust", 1)?;
            let (second,): (u64,) = redis::pipe().atomic().incr("rust", 1).query(&mut connection)?;
            assert_eq!((first, second), (count, count + 1));
            thread::sleep(Duration::from_millis(20));
            Ok(())
        })
    })
}

fn check_switchover(server: &'static str, protocol: u8) {
    let spec = Spec {
        server,
        node_lines: vec![format!("requirepass {PASSWORD}"), format!("masterauth {PASSWORD}")],
        group_lines: vec![format!("auth-pass {NAME} {PASSWORD}")],
        node_login: Login::password(PASSWORD),
        ..patient()
    };
    let mut group = spec.start();
    let forwarder = holding(&group, &[]);
    let mut programs = LANGUAGES.map(|language| start(language, forwarder.port(), protocol));
    let mut rust = Some(start_rust(forwarder.port(), protocol));
    let mut wait_for_writes = |node: &Node| {
        let mut client = node.connect().unwrap();
        client.call(&["SELECT", "3"]);
        for key in LANGUAGES.into_iter().chain(["rust"]) {
            let mut count = || client.call(&["GET", key]).text().parse::<u64>().unwrap_or(0);
            let before = count();
            eventually(&format!("the {key} client writes"), || {
                for ((process, _), language) in programs.iter_mut().zip(LANGUAGES) {
                    assert_eq!(process.ended(), None, "the {language} client has ended");
                }
                let result = rust.take_if(|thread| thread.is_finished()).map(JoinHandle::join);
                assert!(result.is_none(), "the rust client has ended: {result:?}");
                // By then the client has checked the replies of a whole round.
                count() > before + 4
            });
        }
    };
    wait_for_writes(&group.nodes[0]);
    let new = switch_over(&group);
    wait_for_writes(group.node(new));
}

#[test]
fn no_library_notices_a_switchover_with_resp2() {
    check_switchover(newest_valkey(), 2);
}

#[test]
fn no_library_notices_a_switchover_with_resp3() {
    check_switchover(newest_redis(), 3);
}

/// valkey-go enables tracking by default, and doesn't retry a write after a closed connection.
#[test]
fn valkey_go_gets_no_error_and_its_cache_stays_fresh() {
    let group = Spec { server: newest_valkey(), ..patient() }.start();
    let forwarder = holding(&group, &[]);
    let mut client = forwarder.connect();
    client.call(&["SET", "source", "initial"]);
    let mut command = Command::new(external("client-go").join("valkey/client"));
    command.env("PORT", forwarder.port().to_string());
    let dir = TempDir::with_prefix("vedette-client").unwrap();
    let mut process = Process::spawn("valkey-go", command, dir.path());
    let mut check_cache = |value: &str| {
        client.call(&["SET", "source", value]);
        eventually(&format!("the cache of valkey-go has '{value}'"), || {
            assert_eq!(process.ended(), None, "valkey-go has exited");
            client.call(&["GET", "cached"]).text() == value
        });
    };
    check_cache("before the switchover");
    switch_over(&group);
    // The first change shows that the cache was flushed, and the second that the new primary tracks the key.
    check_cache("first change");
    check_cache("second change");
    assert_eq!(forwarder.metric(&closed("cannot_move")), Some(0), "{}", forwarder.log());
}
