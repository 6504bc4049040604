//! Commands that several administrators send at the same time.

use std::sync::Barrier;
use std::thread;
use std::time::Duration;

use super::fleet::wait_for_agreement;
use crate::support::group::NAME;
use crate::support::poll::holds_for;
use crate::support::{Client, Group, Value, Writer, eventually, rounds};

/// Sends all requests at the same moment, each on its own connection.
fn at_once(requests: &[(u16, &[&str])]) -> Vec<Value> {
    let start = Barrier::new(requests.len());
    thread::scope(|scope| {
        let threads: Vec<_> = requests
            .iter()
            .map(|(port, words)| {
                let mut client = Client::connect("127.0.0.1", *port).unwrap();
                let start = &start;
                scope.spawn(move || {
                    start.wait();
                    client.command(words).unwrap()
                })
            })
            .collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    })
}

/// Waits until no failover is running and all daemons agree. Returns the primary's port.
#[track_caller]
fn wait_until_stable(group: &Group, writer: &Writer) -> u16 {
    eventually("no failover is running", || {
        group.running().all(|sentinel| sentinel.master_field(NAME, "flags") == "master")
    });
    group.wait_until_settled();
    let primary = wait_for_agreement(group);
    group.wait_for_replicas(primary);
    group.wait_until_settled();
    // Waits for late changes. Besides, a daemon treats a second SENTINEL FAILOVER within a second
    // as a repetition of the first.
    holds_for(Duration::from_millis(1500), "the primary stays", || {
        group.running().all(|sentinel| sentinel.address(NAME).is_some_and(|(_, port)| port == primary))
    });
    wait_for_agreement(group);
    writer.wait_for_writes();
    primary
}

#[test]
fn two_failovers_at_once_end_in_one_primary() {
    let group = Group::start();
    let writer = Writer::start(&group);
    writer.wait_for_writes();
    let ports: Vec<u16> = group.sentinels.iter().map(crate::support::Sentinel::port).collect();
    for round in 0..rounds() {
        let old = group.primary_port();
        let order: &[&str] = &["SENTINEL", "FAILOVER", NAME];
        let (one, other) = (round % 3, (round + 1) % 3);
        let replies = at_once(&[(ports[one], order), (ports[other], order)]);
        let accepted = replies.iter().filter(|reply| reply.text() == "OK").count();
        assert!(accepted >= 1, "{replies:?}");
        if accepted == 1 {
            assert_ne!(group.wait_for_switch_from(old), old);
        }
        wait_until_stable(&group, &writer);
    }
}

#[test]
fn a_reset_during_a_planned_failover_leaves_one_primary() {
    let group = Group::start();
    let writer = Writer::start(&group);
    writer.wait_for_writes();
    let ports: Vec<u16> = group.sentinels.iter().map(crate::support::Sentinel::port).collect();
    for round in 0..rounds() {
        let order: &[&str] = &["SENTINEL", "FAILOVER", NAME];
        let reset: &[&str] = &["SENTINEL", "RESET", "*"];
        // The daemon that runs the failover is reset, too.
        let asked = round % 3;
        let requests: Vec<(u16, &[&str])> =
            std::iter::once((ports[asked], order)).chain(ports.iter().map(|port| (*port, reset))).collect();
        let replies = at_once(&requests);
        assert!(replies[1..].iter().all(|reply| *reply == Value::Int(1)), "{replies:?}");
        wait_until_stable(&group, &writer);
    }
}

#[test]
fn a_reset_during_the_failover_of_a_killed_primary_leaves_one_primary() {
    let mut group = Group::start();
    let writer = Writer::start(&group);
    writer.wait_for_writes();
    for round in 0..rounds() {
        let old = group.primary_port();
        group.node(old).kill();
        let reset = &group.sentinels[round % 3];
        eventually("the daemon considers the primary down or names a new primary", || {
            reset.master_field(NAME, "flags").contains("down")
                || reset.address(NAME).is_some_and(|(_, port)| port != old)
        });
        assert_eq!(reset.call(&["SENTINEL", "RESET", NAME]), Value::Int(1));
        // After the reset the daemon still names the same primary. Then it learns the new primary from the other
        // daemons, or waits until the old primary returns.
        group.node(old).restart();
        wait_until_stable(&group, &writer);
    }
}
