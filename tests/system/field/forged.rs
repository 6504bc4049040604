//! Forged messages of an attacker who can publish on a data node or connect to a daemon. They don't change
//! the primary, and they don't prevent the next failover.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crate::support::group::{Group, NAME, Spec};
use crate::support::node::NodeSpec;
use crate::support::poll::holds_for;
use crate::support::{Login, Node, Program, Sentinel, eventually};

/// Just below the largest signed 64-bit integer.
const TOP: &str = "9223372036854775806";

/// A fleet in which a failed failover attempt would delay the next attempt by six minutes.
fn with_long_timeout() -> Spec {
    Spec { failover_timeout: Duration::from_secs(180), ..Spec::default() }
}

/// Publishes a hello on all data nodes and on the daemons.
fn forge(group: &Group, hello: &str) {
    let words = ["PUBLISH", "__sentinel__:hello", hello];
    group.nodes.iter().filter(|node| node.running()).for_each(|node| drop(node.call(&words)));
    group.running().for_each(|sentinel| drop(sentinel.call(&words)));
}

/// The beginning of a hello that pretends to come from `sentinel`.
fn in_the_name_of(sentinel: &Sentinel) -> String {
    let id = sentinel.call(&["SENTINEL", "MYID"]).text();
    format!("127.0.0.1,{},{id}", sentinel.port())
}

#[test]
fn a_hello_that_names_another_primary_is_not_followed() {
    let mut group = Group::start();
    let primary = group.primary_port();
    let evil = Node::start(&NodeSpec::default());
    let known = in_the_name_of(&group.sentinels[0]);
    let unknown = format!("127.0.0.1,1,{}", "f".repeat(40));
    for who in [known, unknown] {
        for to in [evil.port(), group.nodes[1].port()] {
            forge(&group, &format!("{who},50,{NAME},127.0.0.1,{to},50"));
        }
    }
    holds_for(Duration::from_secs(3), "the primary stays", || {
        group.running().all(|sentinel| sentinel.address(NAME).is_some_and(|(_, port)| port == primary))
    });
    assert_eq!(evil.info("connected_slaves"), "0");
    group.fail_over();
}

#[test]
fn forged_vote_requests_do_not_prevent_the_next_failover() {
    let mut group = with_long_timeout().start();
    let primary = group.primary_port();
    let ids: Vec<String> =
        group.sentinels.iter().map(|sentinel| sentinel.call(&["SENTINEL", "MYID"]).text()).collect();
    let port = primary.to_string();
    let ask_for_votes = |group: &Group, epoch: &str| {
        for sentinel in &group.sentinels {
            for id in ["nobody", ids[0].as_str()] {
                sentinel.call(&["SENTINEL", "IS-MASTER-DOWN-BY-ADDR", "127.0.0.1", &port, epoch, id]);
            }
        }
    };
    ask_for_votes(&group, "77");
    ask_for_votes(&group, TOP);
    group.node(primary).kill();
    let (mut epoch, mut asked_at) = (100, Instant::now());
    eventually("there is a new primary although votes are requested each second", || {
        if asked_at.elapsed() >= Duration::from_secs(1) {
            (epoch, asked_at) = (epoch + 1, Instant::now());
            ask_for_votes(&group, &epoch.to_string());
        }
        group.running().all(|sentinel| sentinel.address(NAME).is_some_and(|(_, port)| port != primary))
    });
    group.wait_for_switch_from(primary);
    for sentinel in &group.sentinels {
        let text = sentinel.conf_text();
        let epoch = text.lines().find_map(|line| line.strip_prefix("sentinel current-epoch ")).unwrap();
        assert!(epoch.parse::<u64>().unwrap() < 1_000_000, "{epoch}");
    }
}

#[test]
fn invented_daemons_do_not_count() {
    let mut group = with_long_timeout().start();
    let primary = group.primary_port();
    for number in 0..20 {
        forge(&group, &format!("127.0.1.{number},9,{number:040x},0,{NAME},127.0.0.1,{primary},0"));
    }
    // These hellos give known daemons a wrong address.
    for sentinel in &group.sentinels {
        let id = sentinel.call(&["SENTINEL", "MYID"]).text();
        forge(&group, &format!("127.0.0.1,9,{id},0,{NAME},127.0.0.1,{primary},0"));
    }
    group.node(primary).kill();
    group.wait_for_switch_from(primary);
    assert!(group.running().all(|sentinel| sentinel.rows("SENTINELS", NAME).len() == 2));
}

/// Accepts connections, answers OK to everything and records what it receives.
fn listen() -> (u16, Arc<Mutex<Vec<u8>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (port, received) = (listener.local_addr().unwrap().port(), Arc::new(Mutex::new(Vec::new())));
    let all = received.clone();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let all = all.clone();
            std::thread::spawn(move || {
                let mut buffer = [0; 1024];
                while let Ok(count @ 1..) = stream.read(&mut buffer) {
                    all.lock().unwrap().extend_from_slice(&buffer[..count]);
                    if stream.write_all(b"+OK\r\n").is_err() {
                        return;
                    }
                }
            });
        }
    });
    (port, received)
}

#[test]
fn no_password_goes_to_an_address_that_a_hello_names() {
    let login = Login::password("secret");
    let group = Spec {
        node_lines: vec!["requirepass secret".to_owned(), "masterauth secret".to_owned()],
        group_lines: vec![format!("auth-pass {NAME} secret")],
        head: vec!["requirepass secret".to_owned()],
        node_login: login.clone(),
        sentinel_login: login,
        ..Spec::default()
    }
    .start();
    let primary = group.primary_port();
    let (daemon, received_as_daemon) = listen();
    let (node, received_as_node) = listen();
    let id = "f".repeat(40);
    forge(&group, &format!("127.0.0.1,{daemon},{id},0,{NAME},127.0.0.1,{primary},0"));
    forge(&group, &format!("127.0.0.1,{daemon},{id},9,{NAME},127.0.0.1,{node},9"));
    eventually("the daemon is asked for its id", || !received_as_daemon.lock().unwrap().is_empty());
    holds_for(Duration::from_secs(2), "no password is sent", || {
        let received = [&received_as_daemon, &received_as_node]
            .map(|received| received.lock().unwrap().clone())
            .concat();
        !String::from_utf8_lossy(&received).contains("secret")
    });
}

#[test]
fn with_a_fleet_key_only_signed_messages_count() {
    let folder = tempfile::tempdir().unwrap();
    let key = folder.path().join("key");
    fs::write(&key, "0123456789abcdef0123456789abcdef\n").unwrap();
    let head = vec![format!("vedette fleet-key-file {}", key.display())];
    let mut group = Spec { head, ..Spec::default() }.start();
    // A daemon without the key isn't part of the fleet, although it answers.
    let primary = group.primary_port();
    let keyless = Sentinel::start(&Spec::default().sentinel(&Program::subject(), primary));
    forge(&group, &format!("{},0,{NAME},127.0.0.1,{primary},0", in_the_name_of(&keyless)));
    holds_for(Duration::from_secs(3), "the fleet stays as it is", || {
        group.running().all(|sentinel| sentinel.master_field(NAME, "num-other-sentinels") == "2")
    });
    drop(keyless);
    group.fail_over();
}

#[test]
fn a_file_with_impossible_epochs_is_repaired() {
    let mut group = with_long_timeout().start();
    for sentinel in &mut group.sentinels {
        sentinel.terminate();
        let lines = sentinel.conf_text();
        let poisoned = lines.lines().map(|line| match line.rsplit_once(' ') {
            Some((name, _)) if name.contains("-epoch") => format!("{name} {TOP}\n"),
            _ => format!("{line}\n"),
        });
        fs::write(sentinel.conf(), poisoned.collect::<String>()).unwrap();
        let output = Command::new(env!("CARGO_BIN_EXE_vedette")).arg("repair").arg(sentinel.conf()).output();
        let output = output.unwrap();
        assert!(output.status.success(), "{output:?}");
        assert!(!sentinel.conf_text().contains(TOP));
    }
    group.sentinels.iter_mut().for_each(Sentinel::restart);
    group.fail_over();
}
