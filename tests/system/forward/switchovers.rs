//! Planned switchovers: which connections move, and what delays a hold.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use rustix::process::Signal;

use super::{after, begin_switchover, closed, holding, last_words, patient, switch_over, unmoved};
use crate::support::group::NAME;
use crate::support::released::{check, metric_items};
use crate::support::{Certs, Client, Forwarder, Group, Login, Spec, Value, eventually, poll};

pub(crate) fn with_password() -> Spec {
    Spec {
        node_lines: vec!["requirepass hunter2".to_owned(), "masterauth hunter2".to_owned()],
        group_lines: vec![format!("auth-pass {NAME} hunter2")],
        node_login: Login::password("hunter2"),
        ..patient()
    }
}

/// Each client counts in a key of its own, so every lost, repeated or misplaced command shows in its next reply.
pub(super) fn count_through_switchovers(group: &Group, clients: Vec<Client>) {
    let stop = Arc::new(AtomicBool::new(false));
    let count = |(number, mut client): (usize, Client)| {
        let (stop, key) = (Arc::clone(&stop), format!("counter{number}"));
        client = after(client, &format!("SET {key} 0"));
        thread::spawn(move || {
            for expected in 1.. {
                let is_last = stop.load(Ordering::Relaxed);
                let reply = if number % 2 == 0 {
                    client.call(&["INCR", &key])
                } else {
                    client = after(client, &format!("WATCH {key}, MULTI, INCR {key}"));
                    client.call(&["EXEC"]).items()[0].clone()
                };
                assert_eq!(reply, Value::Int(expected));
                if is_last {
                    break;
                }
                thread::sleep(Duration::from_millis(2));
            }
        })
    };
    let threads: Vec<_> = clients.into_iter().enumerate().map(count).collect();
    for _ in 0..3 {
        group.wait_until_settled();
        switch_over(group);
    }
    stop.store(true, Ordering::Relaxed);
    threads.into_iter().for_each(|thread| thread.join().unwrap());
}

#[test]
fn busy_clients_of_two_forwarders_notice_no_switchover() {
    let group = with_password().start();
    // The second has no login, and must find the daemon that leads.
    let forwarders = [holding(&group, &[]), super::bad_input::launch(NAME, group.sentinels[0].port(), &[])];
    forwarders[1].wait_for("holding_daemons", 3);
    let setups = ["AUTH hunter2, SELECT 3", "HELLO 3 AUTH default hunter2 SETNAME shop, SELECT 5"];
    let mut idle = after(forwarders[0].connect(), setups[1]);
    // A server closes a connection without a login that sends so much.
    after(forwarders[1].connect(), "AUTH hunter2").call(&[
        "SCRIPT",
        "LOAD",
        &format!("return '{:20000}'", ""),
    ]);
    let clients = (0..8).map(|number| after(forwarders[number / 4].connect(), setups[number / 2 % 2]));
    count_through_switchovers(&group, clients.collect());
    assert_eq!(idle.call(&["CLIENT", "GETNAME"]).text(), "shop");
    assert_eq!(idle.raw(&["GET", "missing"]), b"_\r\n");
    assert_eq!(idle.call(&["WAIT", "2", "0"]), Value::Int(2));
    for forwarder in &forwarders {
        assert_eq!(forwarder.metric("holds_total"), Some(3));
        assert!(!forwarder.log().contains("hunter2"));
    }
    assert!(group.running().all(|daemon| !daemon.log().contains("have not confirmed")));
}

#[test]
fn connections_that_the_next_server_cannot_continue_are_closed() {
    let mut spec = patient();
    spec.node_lines.push("rename-command SELECT CHOOSE".to_owned());
    // Replicas can't follow SELECT under another name, so all data are in database 0.
    let group = spec.start();
    let forwarder = holding(&group, &[]);
    group.nodes[0].call(&["ACL", "SETUSER", "local", "on", ">hunter2", "+@all"]);
    let states =
        ["MULTI, INCR a", "CLIENT TRACKING ON", "MONITOR", "CHOOSE 1", &format!("SCRIPT EXISTS {:040}", 0)];
    let mut bound = Vec::from(states.map(|commands| after(forwarder.connect(), commands)));
    bound.push(after(forwarder.connect(), "AUTH local hunter2"));
    let mut blocked = forwarder.connect();
    blocked.send(&["WAIT", "9", "0"]).unwrap();
    eventually("the client is blocked", || group.nodes[0].info("blocked_clients") == "1");
    let mut free =
        after(forwarder.connect(), "SUBSCRIBE a, UNSUBSCRIBE, SCAN 0 COUNT 9999, WATCH a, UNWATCH");
    free.send_bytes(b"*2\r\n$4\r\nINCR\r\n$1").unwrap();

    switch_over(&group);
    assert_eq!(last_words(&mut blocked), "");
    bound.iter_mut().for_each(|client| drop(last_words(client)));
    forwarder.wait_for(&closed("cannot_move"), 6);
    for kind in ["transaction", "tracking", "protocol", "state", "scripts", "blocked"] {
        forwarder.wait_for(&unmoved(kind), 1);
    }
    forwarder.wait_for(&closed("setup_refused"), 1);
    forwarder.wait_for_log("has replied WRONGPASS");
    free.send_bytes(b"\r\na\r\n").unwrap();
    assert_eq!(free.read().unwrap(), Value::Int(1));
    check("metrics-forward", &metric_items(&forwarder.get("/metrics").unwrap()));
}

#[test]
fn a_hold_ends_without_the_forwarder_and_without_the_daemon() {
    let mut group = patient().start();
    let (frozen, forwarder) = (holding(&group, &[]), holding(&group, &[]));
    let [mut client, mut gone, mut large] = [(); 3].map(|()| after(forwarder.connect(), "SET a 1"));
    frozen.process.pause();
    let old = begin_switchover(&group);
    forwarder.wait_for("holds_total", 1);
    gone.send(&["INCR", "a"]).unwrap();
    drop(gone);
    forwarder.wait_for("clients", 2);
    // It fills the forwarder's buffer during the hold, and passes only as a whole.
    large.send(&["EVAL", &format!("return 7{}", " ".repeat(150_000)), "0"]).unwrap();
    group.sentinels[2].kill();
    assert_eq!(large.read().unwrap(), Value::Int(7));
    assert_eq!(client.call(&["INCR", "a"]), Value::Int(2));
    assert_eq!(group.primary_port(), old);

    group.sentinels[2].restart();
    group.wait_until_settled();
    let leader = &group.sentinels[2];
    leader.ok(&["SENTINEL", "DEBUG", "HOLD-WAIT", "100000"]);
    assert!(!leader.call(&["SENTINEL", "FORWARDER", NAME, "dead", "0"]).is_error());
    leader.ok(&["SENTINEL", "DEBUG", "HOLD-WAIT", "250"]);
    switch_over(&group);
    leader.wait_for_log("have not confirmed the hold");
}

#[test]
fn held_clients_do_not_return_to_a_demoted_primary() {
    let mut group = patient().start();
    let (frozen, forwarder) = (holding(&group, &[]), holding(&group, &[]));
    let mut client = after(forwarder.connect(), "SET a 1");
    frozen.process.pause();
    begin_switchover(&group);
    forwarder.wait_for("holds_total", 1);
    client.send(&["INCR", "a"]).unwrap();
    group.nodes[0].call(&["REPLICAOF", "127.0.0.1", "1"]);
    group.sentinels[2].kill();
    assert_eq!(last_words(&mut client), "");
}

#[test]
fn a_client_without_the_right_delays_no_switchover() {
    let mut spec = patient();
    spec.head.push("user guest on nopass +@all -sentinel|forwarder".to_owned());
    let group = spec.start();
    let forwarder = Forwarder::start(&group, &["--sentinel-user=guest"]);
    forwarder.wait_for_log("will close all connections: NOPERM");
    let mut client = after(forwarder.connect(), "SET a 1");
    switch_over(&group);
    assert_eq!(last_words(&mut client), "");
    assert!(!group.sentinels[2].log().contains("+hold"));
    forwarder.wait_for("epoch", 1);
    assert_eq!(forwarder.connect().call(&["INCR", "a"]), Value::Int(2));
}

#[test]
fn tls_works_on_both_sides_and_certificates_are_renewed() {
    let (inner, outer) = (Rc::new(Certs::new()), Certs::named("clients"));
    let group = Spec { certs: Some(Rc::clone(&inner)), ..patient() }.start();
    let files = |prefix: &str, certs: &Certs| {
        [("cacert", "ca.crt"), ("cert", "node.crt"), ("key", "node.key")]
            .map(|(option, file)| format!("--{prefix}{option}={}", certs.dir().join(file).display()))
    };
    let options = [files("", &inner), files("listen-", &outer)].concat();
    let forwarder = holding(&group, &options.iter().map(String::as_str).collect::<Vec<_>>());
    let connect = || Client::connect_tls("127.0.0.1", forwarder.port(), &outer);
    let value = "v".repeat(3 << 20);
    let mut client = after(connect().unwrap(), &format!("SELECT 2, SET large {value}"));
    assert!(forwarder.connect().command(&["PING"]).is_err());
    forwarder.wait_for(&closed("tls"), 1);
    outer.issue();
    forwarder.process.signal(Signal::HUP);
    poll("the new certificate is served", || connect()?.command(&["PING"]));
    switch_over(&group);
    assert!(client.call(&["GET", "large"]).text() == value);
}
