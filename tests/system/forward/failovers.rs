//! Changes of the primary that may lose writes.

use super::{after, closed, last_words};
use crate::support::group::NAME;
use crate::support::{Forwarder, Program, Spec, Value, eventually, poll};

/// A frozen server closes no connection, and continues as a primary.
fn leaves_a_frozen_primary(program: Program) {
    let mut group = Spec { programs: vec![program; 3], ..Spec::default() }.start();
    let forwarder = Forwarder::start(&group, &[]);
    let [mut idle, mut busy] = [(); 2].map(|()| after(forwarder.connect(), "SET a 1, WAIT 2 0"));
    group.nodes[0].pause();
    busy.send(&["INCR", "a"]).unwrap();
    assert_eq!([last_words(&mut idle), last_words(&mut busy)], ["", ""]);
    forwarder.wait_for(&closed("failover"), 2);
    group.wait_for_switch_from(group.nodes[0].port());
    let mut client = forwarder.connect();
    assert_eq!(client.call(&["INCR", "a"]), Value::Int(2), "the unanswered command is not sent again");

    group.sentinels.iter_mut().for_each(|daemon| daemon.kill());
    group.nodes[0].resume();
    forwarder.wait_for("daemons", 0);
    assert_eq!(client.call(&["INCR", "a"]), Value::Int(3));
    assert_eq!(forwarder.connect().call(&["INCR", "a"]), Value::Int(4));
}

#[test]
fn a_failover_closes_all_connections() {
    leaves_a_frozen_primary(Program::subject());
}

#[test]
fn it_follows_redis_sentinel() {
    leaves_a_frozen_primary(Program::genuine());
}

#[test]
fn new_clients_wait_for_a_primary_unless_they_give_up() {
    let mut group = super::bad_input::alone();
    let forwarder = Forwarder::start(&group, &[]);
    group.nodes[0].kill();
    forwarder.wait_for("ready", 0);
    assert_eq!(last_words(&mut forwarder.connect()), "", "workers end at an error");
    forwarder.wait_for_log("was not reached in 10 s");
    assert!(forwarder.get("/ready").unwrap().contains("no\nthe "));
    forwarder.connect().send(&["INCR", "a"]).unwrap();
    forwarder.wait_for("connections_total", 2);
    forwarder.wait_for("clients", 0);
    let mut waiting = forwarder.connect();
    waiting.send(&["INCR", "a"]).unwrap();
    group.nodes[0].restart();
    assert_eq!(waiting.read().unwrap(), Value::Int(1));

    // No client reaches the next process before its role is checked.
    group.nodes[0].kill();
    last_words(&mut waiting);
    group.nodes[0].restart_with(&["replicaof 127.0.0.1 1"]);
    let mut early = forwarder.connect();
    early.send(&["INCR", "b"]).unwrap();
    forwarder.wait_for_log("it is no primary");
    group.nodes[0].call(&["REPLICAOF", "NO", "ONE"]);
    assert_eq!(early.read().unwrap(), Value::Int(1));
}

#[test]
fn a_group_that_is_monitored_anew_is_followed_at_its_lower_epoch() {
    let spec = Spec { replicas: 1, programs: vec![Program::subject()], quorum: 1, ..super::patient() };
    let (group, other) = (spec.start(), super::bad_input::alone());
    super::switch_over(&group);
    let forwarder = Forwarder::start(&group, &[]);
    group.sentinels[0].ok(&["SENTINEL", "REMOVE", NAME]);
    group.sentinels[0].ok(&[
        "SENTINEL",
        "MONITOR",
        NAME,
        "127.0.0.1",
        &other.nodes[0].port().to_string(),
        "2",
    ]);
    other.nodes[0].call(&["SET", "a", "other"]);
    poll("the other server answers", || match forwarder.connect().command(&["GET", "a"]) {
        Ok(Value::Bulk(_)) => Ok(()),
        reply => Err(reply),
    });
    eventually("the epoch is lower", || forwarder.metric("epoch") == Some(0));
}
