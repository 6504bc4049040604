//! `vedette status` and `vedette doctor` at a node of a Redis Cluster.

use std::fs;
use std::process::Command;
use std::rc::Rc;

use serde_json::Value;

use crate::support::node::{NodeSpec, REDIS, newest_valkey};
use crate::support::{Certs, Cluster, Login, Node, poll};

/// The exit status and the output.
fn ask(at: &str, words: &[&str], options: &[&str]) -> (i32, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_vedette"));
    let output =
        command.env_remove("REDISCLI_AUTH").args(words).args(["--at", at]).args(options).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// Waits until doctor has exactly these checks among its findings. Returns the exit status and the findings.
#[track_caller]
fn finds(at: &str, options: &[&str], expected: &[&str]) -> (i32, Vec<Value>) {
    poll(&format!("doctor finds {expected:?}"), || {
        let (status, text) = ask(at, &["doctor", "--output", "json"], options);
        let findings: Vec<Value> = serde_json::from_str(&text).unwrap_or_default();
        let checks: Vec<&str> = findings.iter().filter_map(|finding| finding["check"].as_str()).collect();
        if status < 2 && checks == expected { Ok((status, findings)) } else { Err(text) }
    })
}

#[test]
fn faults_are_found_with_a_login_and_tls() {
    let certs = Rc::new(Certs::new());
    let lines = [
        "requirepass secret",
        "masterauth secret",
        "user viewer on >view +info +cluster|nodes +cluster|info",
    ];
    let spec = NodeSpec {
        program: newest_valkey(),
        lines: lines.map(str::to_owned).into(),
        login: Login::password("secret"),
        certs: Some(certs.clone()),
        ..NodeSpec::default()
    };
    let mut cluster = Cluster::start(&spec, 3, 2);
    assert_eq!(cluster.check(), Ok(()));
    let at = cluster.address(4);
    let [ca, cert, key, password] = ["ca.crt", "node.crt", "node.key", "password"]
        .map(|name| certs.dir().join(name).display().to_string());
    fs::write(&password, "view").unwrap();
    let options = [
        "--cacert",
        &ca,
        "--cert",
        &cert,
        "--key",
        &key,
        "--sentinel-user",
        "viewer",
        "--sentinel-pass-file",
        &password,
    ];
    poll("a missing password is reported", || match ask(&at, &["status"], &options[..6]) {
        (3, text) if text.contains("NOAUTH") => Ok(()),
        other => Err(other),
    });
    assert_eq!(finds(&at, &options, &["host"; 3]).0, 0);
    let text = poll("all is served", || match ask(&at, &["status"], &options) {
        (0, text) if text.contains("6 of 6 nodes answer") => Ok(text),
        other => Err(other),
    });
    assert!(text.starts_with("Clients can write   yes") && text.contains("5461-10921"), "{text}");

    cluster.ok(0, &["CLUSTER", "SETSLOT", "7", "MIGRATING", &cluster.id(1)]);
    let (status, findings) = finds(&at, &options, &["open-slots", "host", "host", "host"]);
    assert_eq!((status, findings[0]["why"].as_str().unwrap().contains("is migrating 7")), (0, true));
    cluster.ok(0, &["CLUSTER", "SETSLOT", "7", "STABLE"]);

    // Without its replica, the shard stays down.
    [5, 2].into_iter().for_each(|node| cluster.nodes[node].kill());
    poll("the slots are not served", || {
        let (status, text) = ask(&at, &["status", "--output", "json"], &options);
        let json: Value = serde_json::from_str(&text).unwrap_or_default();
        let is_right = status == 1 && json["served"] == "0-10921" && json["nodes"][4]["keys"].is_null();
        if is_right && ["unknown", "down"].iter().any(|set| json[set] == "10922-16383") {
            Ok(())
        } else {
            Err(text)
        }
    });
}

#[test]
fn the_remedy_for_an_old_address_works() {
    let spec = NodeSpec { program: REDIS, ..NodeSpec::default() };
    let mut cluster = Cluster::start(&spec, 3, 1);
    let at = cluster.address(0);
    assert_eq!(finds(&at, &[], &["replica"; 3]).0, 1);

    // Nodes 1 and 2 lose each other's addresses, as after a swap.
    let ids = [1, 2].map(|node| cluster.id(node));
    [1, 2].into_iter().for_each(|node| cluster.nodes[node].kill());
    for (node, other) in [(1, &ids[1]), (2, &ids[0])] {
        let path = cluster.nodes[node].dir().join("nodes.conf");
        let change = |line: &str| match line.splitn(4, ' ').collect::<Vec<_>>()[..] {
            [id, _, _, rest] if id == other => format!("{id} :0@0 master,noaddr {rest}\n"),
            _ => format!("{line}\n"),
        };
        fs::write(&path, fs::read_to_string(&path).unwrap().lines().map(change).collect::<String>()).unwrap();
        cluster.nodes[node].restart();
    }
    let (_, findings) = finds(&at, &[], &["address", "address", "replica", "replica", "replica"]);
    let command = findings[0]["command"].as_str().unwrap();
    assert!(Command::new("sh").args(["-c", command]).output().unwrap().status.success(), "{command}");
    finds(&at, &[], &["replica"; 3]);

    cluster.ok(0, &["CLUSTER", "DELSLOTS", "5"]);
    poll("an outage is reported", || match ask(&at, &["status"], &[]) {
        (1, text) if text.contains("no, not to 1 of 16384 slots") && text.contains("disagree") => Ok(()),
        other => Err(other),
    });

    let single = Node::start(&spec);
    poll("a single server is no cluster", || {
        match ask(&format!("127.0.0.1:{}", single.port()), &["status"], &[]) {
            (1, text) if text.contains("unknown command") => Ok(()),
            other => Err(other),
        }
    });
}
