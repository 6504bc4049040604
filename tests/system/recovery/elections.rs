//! Votes and choices that must not block a failover. `fleets::elections` has the cases that need a network.

use std::time::Duration;

use rustix::process::Signal;

use super::{expect_new_primary, fill, patient};
use crate::support::group::NAME;
use crate::support::poll::{LIMIT, holds_for};
use crate::support::{Spec, eventually};

#[test]
fn a_request_with_the_own_id_gets_the_vote_and_does_not_block_a_failover() {
    let mut group = patient(2).start_after(fill);
    let old = group.primary_port();
    group.sentinels[0].kill();
    for sentinel in group.running() {
        let id = sentinel.call(&["SENTINEL", "MYID"]).text();
        let words = ["SENTINEL", "IS-MASTER-DOWN-BY-ADDR", "127.0.0.1", &old.to_string(), "50", &id];
        assert_eq!(sentinel.call(&words).texts()[1..], [id.as_str(), "50"]);
    }
    group.node(old).kill();
    expect_new_primary(&group, old);
}

#[test]
fn another_replica_is_promoted_if_the_chosen_one_stops_before_its_promotion() {
    let mut group = Spec { down_after: Duration::from_secs(3), ..patient(2) }.start_after(|group| {
        fill(group);
        group.nodes[1].set("replica-priority", "1");
    });
    group.set_period("INFO-PERIOD", 500);
    let old = group.primary_port();
    group.node(old).kill();
    // The replica stops so late that it isn't down yet when the leader chooses.
    std::thread::sleep(Duration::from_millis(1500));
    group.nodes[1].pause();
    group.sentinels.iter().for_each(|sentinel| {
        eventually("the daemon names the other replica", || {
            sentinel.address(NAME).is_some_and(|(_, port)| port == group.nodes[2].port())
        });
    });
    expect_new_primary(&group, old);
}

#[test]
fn a_primary_that_dies_during_tilt_is_replaced_afterwards() {
    let mut group = patient(1).start_after(fill);
    let old = group.primary_port();
    group.set_period("TILT-PERIOD", u64::try_from(LIMIT.as_millis()).unwrap());
    group.sentinels.iter_mut().for_each(|sentinel| sentinel.process().pause());
    // TILT begins after a stop of two seconds.
    std::thread::sleep(Duration::from_secs(3));
    group.sentinels.iter_mut().for_each(|sentinel| sentinel.process().signal(Signal::CONT));
    for sentinel in group.running() {
        sentinel.wait_for_log("+tilt");
        // A replica may be without its link for ten times this value.
        sentinel.ok(&["SENTINEL", "SET", NAME, "down-after-milliseconds", "400"]);
    }
    holds_for(Duration::from_millis(500), "the primary stays", || group.primary_port() == old);
    group.node(old).kill();
    eventually("the replica is without its link for longer than allowed", || {
        group.nodes[1].info("master_link_down_since_seconds").parse::<i64>().is_ok_and(|seconds| seconds > 5)
    });
    assert_eq!(group.primary_port(), old, "a daemon in TILT starts no failover");
    group.set_period("TILT-PERIOD", 1);
    expect_new_primary(&group, old);
}
