//! Failovers and switchovers in difficult situations. Each must end with one primary that has the data.
//!
//! The timeouts are longer than a poll, so a test fails if a daemon waits for one of them.

mod elections;
mod histories;
mod incomplete;
mod listing;
mod refusals;
mod switchovers;

use crate::support::group::NAME;
use crate::support::poll::LIMIT;
use crate::support::{Group, Node, Spec, Value, eventually, poll};

/// The number of keys that [`fill`] writes.
const KEYS: usize = 500;

/// A group whose `failover-timeout` doesn't end during a test.
fn patient(replicas: usize) -> Spec {
    Spec { replicas, failover_timeout: LIMIT * 2, ..Spec::default() }
}

/// As [`patient`], and no node counts as down during a test. A busy machine doesn't undo a switchover.
fn planned(replicas: usize) -> Spec {
    Spec {
        down_after: LIMIT * 2,
        head: vec![format!("vedette switchover-pause-milliseconds {NAME} 30000")],
        ..patient(replicas)
    }
}

/// Writes 100 kB to the first node, and waits until all running replicas have them.
fn fill(group: &mut Group) {
    let (mut client, value) = (group.nodes[0].connect().unwrap(), "x".repeat(200));
    for key in 0..KEYS {
        assert_eq!(client.call(&["SET", &format!("key:{key}"), &value]).text(), "OK");
    }
    for node in group.nodes.iter().filter(|node| node.running()) {
        eventually("the node has all keys", || keys(node) == KEYS);
    }
}

/// The number of keys; 0 while the node loads its data.
fn keys(node: &Node) -> usize {
    node.call(&["DBSIZE"]).text().parse().unwrap_or(0)
}

/// Sends SENTINEL FAILOVER to the first daemon. It is refused until the daemon has the INFO of a replica.
fn request_switchover(group: &Group) {
    poll("SENTINEL FAILOVER is accepted", || {
        let reply = group.sentinels[0].call(&["SENTINEL", "FAILOVER", NAME]);
        if reply == Value::Simple("OK".to_owned()) { Ok(()) } else { Err(reply) }
    });
}

/// Waits until the daemons name a new primary and it accepts writes. It must have all keys. Returns its port.
#[track_caller]
fn expect_new_primary(group: &Group, old: u16) -> u16 {
    let new = group.wait_for_switch_from(old);
    let node = group.nodes.iter().find(|node| node.port() == new).unwrap();
    assert_eq!(keys(node), KEYS, "keys of the new primary");
    eventually("the new primary accepts writes", || !node.call(&["SET", "key:0", "new"]).is_error());
    new
}
