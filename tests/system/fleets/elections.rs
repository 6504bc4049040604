//! Elections without a winner, and a second fault right after a failover.
//!
//! `failover-timeout` is longer than a poll, so a test fails if a daemon waits for it.

use std::time::Duration;

use super::fleet::{Fleet, spec};
use crate::support::group::NAME;
use crate::support::poll::{LIMIT, holds_for};
use crate::support::{Program, Spec, eventually};

fn patient(daemons: usize, quorum: usize) -> Spec {
    Spec { failover_timeout: LIMIT * 2, ..spec(&Program::subject(), daemons, quorum) }
}

/// The primary's host is dead. The two other hosts can't reach each other, and each of their daemons has voted
/// for itself. With the quorum 1 neither needs the other's opinion.
fn split_votes(election_timeout_ms: u64) -> Fleet {
    let mut fleet = Fleet::start(patient(3, 1), 3, &[0, 1, 2], &[0, 1, 2]);
    fleet.group.set_period("ELECTION-TIMEOUT", election_timeout_ms);
    fleet.network.cut(&[1], &[2]);
    fleet.group.sentinels[0].kill();
    fleet.group.nodes[0].kill();
    for sentinel in fleet.group.running() {
        let id = sentinel.call(&["SENTINEL", "MYID"]).text();
        sentinel.wait_for_log(&format!("+vote-for-leader {id}"));
    }
    fleet
}

fn heal_and_expect_a_failover(fleet: &Fleet) {
    fleet.network.heal();
    let new = fleet.wait_for_new_primary(&[1, 2], fleet.group.nodes[0].port());
    assert!(fleet.group.nodes.iter().any(|node| node.port() == new && holds(node, "first")));
}

fn holds(node: &crate::support::Node, key: &str) -> bool {
    node.call(&["EXISTS", key]).text() == "1"
}

#[test]
fn a_split_vote_is_repeated_while_the_daemon_of_the_primary_is_down() {
    heal_and_expect_a_failover(&split_votes(10_000));
}

#[test]
fn an_election_that_reached_no_majority_in_time_is_repeated() {
    let fleet = split_votes(300);
    // An election ends up to a second after its timeout.
    holds_for(Duration::from_secs(2), "no daemon is elected alone", || {
        fleet.group.running().all(|sentinel| !sentinel.log().contains("+elected-leader"))
    });
    heal_and_expect_a_failover(&fleet);
}

/// The hosts 0 and 1 have a data node and a daemon each. The third daemon is on host 2, the third node on host 3.
/// In the first failover daemon 2 promotes node 1.
fn fleet_with_known_leader() -> Fleet {
    let fleet = Fleet::start(patient(3, 2), 4, &[0, 1, 3], &[0, 1, 2]);
    fleet.group.nodes[1].set("replica-priority", "1");
    fleet.group.set_period("PUBLISH-PERIOD", 500);
    // Daemon 1 votes, but doesn't reach this quorum while daemon 0 is away.
    fleet.group.sentinels[1].ok(&["SENTINEL", "SET", NAME, "quorum", "3"]);
    fleet
}

/// Cuts off host 0, and waits until the other hosts have promoted node 1.
fn first_cut(fleet: &Fleet) {
    fleet.network.split_off(&[0]);
    let new = fleet.wait_for_new_primary(&[1, 2], fleet.group.nodes[0].port());
    assert_eq!(new, fleet.group.nodes[1].port());
}

/// Waits until these daemons name the node with this index, and it is a primary.
fn wait_for_primary(fleet: &Fleet, daemons: &[usize], node: usize) {
    let node = &fleet.group.nodes[node];
    eventually("the daemons name the last replica, and it is a primary", || {
        let names = |index: &usize| fleet.group.sentinels[*index].address(NAME).map(|(_, port)| port);
        daemons.iter().all(|index| names(index) == Some(node.port())) && node.info("role") == "master"
    });
}

#[test]
fn a_leader_that_still_reconfigures_replicas_replaces_a_promoted_replica_that_dies() {
    let mut fleet = fleet_with_known_leader();
    // Node 2 can't connect to the new primary, so the first failover doesn't end.
    fleet.network.cut(&[1], &[3]);
    first_cut(&fleet);
    fleet.group.sentinels[1].ok(&["SENTINEL", "SET", NAME, "quorum", "2"]);
    fleet.group.nodes[1].kill();
    wait_for_primary(&fleet, &[1, 2], 2);
    assert!(holds(&fleet.group.nodes[2], "first"));
}

#[test]
fn a_leader_that_still_reconfigures_replicas_handles_a_second_cut() {
    let fleet = fleet_with_known_leader();
    fleet.network.cut(&[1], &[3]);
    first_cut(&fleet);
    fleet.network.split_off_only(&[1]);
    // Node 0 is back and has the same data as node 2, so either may be the primary.
    let new = fleet.wait_for_new_primary(&[0, 2], fleet.group.nodes[1].port());
    let (first, last) = (&fleet.group.nodes[0], &fleet.group.nodes[2]);
    eventually("one of the two nodes follows the other", || {
        first.follows(last.port()) || last.follows(first.port())
    });
    assert!(holds(first, "first") && holds(last, "first"), "the primary is {new}");
}

#[test]
fn after_a_second_cut_the_first_primary_does_not_undo_the_writes_of_the_second() {
    let fleet = fleet_with_known_leader();
    first_cut(&fleet);
    let [first, second, last] = &fleet.group.nodes[..] else { panic!("three nodes") };
    eventually("the replica follows the second primary", || last.follows(second.port()));
    second.write_replicated("second", "write", 1);
    fleet.network.split_off_only(&[1]);
    wait_for_primary(&fleet, &[0, 2], 2);
    eventually("the first primary follows the third", || first.follows(last.port()));
    assert!(holds(first, "second") && holds(last, "second"));
}
