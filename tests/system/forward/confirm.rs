//! `--confirm` in a strict group.

use std::process::Command;

use super::switchovers::count_through_switchovers;
use super::{after, closed, holding, last_words, patient};
use crate::support::group::NAME;
use crate::support::{Group, Login, Value, eventually, poll};

fn printed_user(option: &str) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_vedette")).args(["acl", "proxy", option]).output().unwrap();
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// The primary goes on accepting writes while its replicas are frozen.
pub(super) fn strict() -> Group {
    let mut spec = patient();
    let on_nodes = printed_user("--with=strict");
    spec.node_lines =
        ["min-replicas-to-write 1", "min-replicas-max-lag 600", "repl-backlog-ttl 0", &on_nodes]
            .map(str::to_owned)
            .into();
    spec.head.extend([format!("vedette strict {NAME} 1"), printed_user("--on=daemons")]);
    let mut group = spec.start();
    group.spec.node_login = Login::user("forwarder", "PASSWORD");
    for daemon in group.running() {
        poll("the group is protected", || {
            let reply = daemon.call(&["SENTINEL", "CKQUORUM", NAME]).text();
            if reply.contains("no failover loses") { Ok(()) } else { Err(reply) }
        });
    }
    group
}

#[test]
fn a_strict_group_switches_over_unnoticed_with_the_documented_rights() {
    let group = strict();
    let forwarder = holding(&group, &["--confirm", "--confirm-timeout=60", "--sentinel-user=forwarder"]);
    count_through_switchovers(&group, (0..4).map(|_| forwarder.connect()).collect());
    super::moves::pass_numbers_through_switchovers(&group, &[&forwarder]);
    let logs = group.nodes.iter().map(|node| node.call(&["ACL", "LOG"]));
    for log in logs.chain(group.running().map(|daemon| daemon.call(&["ACL", "LOG"]))) {
        assert_eq!(log.items(), []);
    }
}

#[test]
fn no_write_is_acknowledged_before_a_replica_has_it() {
    let mut group = strict();
    let forwarder = holding(&group, &["--confirm", "--confirm-timeout=6"]);
    let mut reader = after(forwarder.connect(), "SET a 1");
    let mut blocked = forwarder.connect();
    blocked.send(&["BLPOP", "jobs", "0"]).unwrap();
    eventually("the client is blocked", || group.nodes[0].info("blocked_clients") == "1");
    group.nodes[1..].iter_mut().for_each(|node| node.pause());
    group.nodes[0].call(&["SADD", "set", "present"]);
    group.nodes[0].call(&["RPUSH", "jobs", "1"]);
    let writes = [
        ("PING", "INCR b"),
        ("PING", "SADD set present"),
        ("PING", "INCR b\r\nBLPOP nothing 0"),
        ("PING", "EVAL \"return redis.call('incr', 'b')\" 0"),
        ("PING", "EVAL \"redis.call('incr', 'd') return {err = 'LIMIT'}\" 0"),
        ("PING", "XGROUP CREATE stream group $ MKSTREAM"),
        ("MULTI, INCR b", "EXEC"),
        ("HELLO 3, SUBSCRIBE news", "INCR b"),
    ];
    let mut clients = vec![blocked];
    for (before, write) in writes {
        let mut client = after(forwarder.connect(), before);
        client.send_bytes(format!("{write}\r\n").as_bytes()).unwrap();
        clients.push(client);
    }
    clients.iter_mut().for_each(|client| assert_eq!(last_words(client), ""));
    forwarder.wait_for(&closed("unconfirmed"), 9);
    assert_eq!(reader.call(&["GET", "b"]).text(), "5", "reads go on");
    assert!(reader.call(&["LPUSH", "a", "1"]).is_error(), "so do errors");

    group.nodes[1..].iter_mut().for_each(|node| node.resume());
    group.nodes[0].write_replicated("c", "1", 2);
    assert_eq!(reader.call(&["INCR", "a"]), Value::Int(2));
    reader.send_bytes(b"INCR a\r\nCLIENT REPLY OFF\r\nINCR a\r\n").unwrap();
    assert_eq!(last_words(&mut reader), ":3\r\n");
    assert_eq!(group.nodes[0].call(&["GET", "a"]).text(), "3");

    let mut demanding = holding(&group, &["--confirm", "--confirm-replicas=3", "--confirm-timeout=1"]);
    assert!(demanding.connect().command(&["INCR", "a"]).is_err());
    demanding.wait_for_log("has not confirmed");
    demanding.process.kill();

    group.nodes[0].call(&["ACL", "SETUSER", "forwarder", "-wait"]);
    assert!(forwarder.connect().command(&["INCR", "a"]).is_err());
    forwarder.wait_for("ready", 0);
    assert_eq!(last_words(&mut forwarder.connect()), "");
    assert!(forwarder.get("/ready").unwrap().contains("--confirm needs a login"));
    group.nodes[0].call(&["ACL", "SETUSER", "forwarder", "+wait"]);
    forwarder.wait_for("ready", 1);
    after(forwarder.connect(), "INCR a");
}
