//! Daemons that hold different primaries: of two fleets with one group name, and of two sites of one fleet.

use std::time::Duration;

use super::{KEYS, fill, keys, patient, request_switchover};
use crate::support::group::NAME;
use crate::support::poll::{holds_for, holds_until};
use crate::support::{Group, Node, Port, PortMap, Program, Sentinel, Spec, eventually};

/// Gives the address of a dead replica of one fleet to a new replica of another fleet, which has an older epoch.
/// The new replica's first synchronization begins after `sync_delay` seconds.
fn reuse_an_address(sync_delay: &str) {
    let mut newer = Spec {
        head: vec!["sentinel current-epoch 7".to_owned()],
        group_lines: vec![format!("config-epoch {NAME} 7")],
        ..patient(1)
    }
    .start_after(|group| group.nodes[0].write_replicated("owner", "newer", 1));
    let older = patient(1).start_after(|group| group.nodes[0].write_replicated("owner", "older", 1));
    for group in [&newer, &older] {
        group.set_period("PUBLISH-PERIOD", 400);
        group.set_period("INFO-PERIOD", 1000);
    }
    older.nodes[0].set("repl-diskless-sync-delay", sync_delay);
    let primary = older.nodes[0].port();
    newer.nodes[1].restart_with(&[&format!("replicaof 127.0.0.1 {primary}")]);
    let is_intact = |group: &Group, owner: &str| {
        let node = &group.nodes[0];
        node.info("role") == "master"
            && node.call(&["GET", "owner"]).text() == owner
            && group.running().all(|sentinel| {
                let master = sentinel.master(NAME);
                master["port"] == node.port().to_string() && master["num-other-sentinels"] == "2"
            })
    };
    let what = "each fleet keeps its primary, its data and its daemons";
    let are_separate = || is_intact(&newer, "newer") && is_intact(&older, "older");
    let moved = &newer.nodes[1];
    holds_until(what, are_separate, || {
        moved.follows(primary) && older.running().all(|one| one.replica(NAME, moved.port()).is_some())
    });
    // Both fleets are connected to the node now. This is the time of ten hellos.
    holds_for(Duration::from_secs(4), what, are_separate);
    assert!(moved.follows(primary));
}

#[test]
fn two_fleets_stay_separate_when_a_replica_gets_an_address_of_the_other() {
    reuse_an_address("0");
}

#[test]
fn two_fleets_stay_separate_while_the_replica_at_a_reused_address_waits_for_its_data() {
    reuse_an_address("3");
}

/// The large site has the nodes 0 and 1 and three daemons. The small site has node 2 and the first daemon, whose
/// replies always come last. The large site's nodes start from append-only files, and so with new replication ids.
#[test]
fn a_forced_failover_at_the_small_site_stays_when_the_large_site_returns() {
    let spec = Spec { node_lines: vec!["appendonly yes".to_owned()], ..patient(2) };
    let mut group = spec.start_after(fill);
    let (old, new) = (group.nodes[0].port(), group.nodes[2].port());
    let port = Port::reserve();
    let line = PortMap::delayed("127.0.0.1", port.number(), Duration::from_millis(50));
    let mut far = group.spec.sentinel(&Program::subject(), old);
    far.lines.push(format!("sentinel announce-port {}", line.port()));
    group.sentinels.insert(0, Sentinel::prepare_at(&far, port));
    group.sentinels[0].restart();
    group.wait_until_settled();
    for sentinel in group.running() {
        eventually("the file has all daemons", || {
            sentinel.conf_text().matches("known-sentinel").count() == 3
        });
    }

    group.sentinels[1..].iter_mut().for_each(Sentinel::kill);
    group.nodes[..2].iter_mut().for_each(Node::kill);
    eventually("the large site is down", || {
        let far = &group.sentinels[0];
        far.master_field(NAME, "flags").contains("s_down")
            && far.replica(NAME, group.nodes[1].port()).is_some_and(|row| row["flags"].contains("s_down"))
    });
    request_switchover(&group);
    assert_eq!(group.wait_for_switch_from(old), new);
    assert_eq!(group.nodes[2].call(&["SET", "meanwhile", "1"]).text(), "OK");
    group.sentinels[0].terminate();

    group.nodes[..2].iter_mut().for_each(Node::restart);
    eventually("the large site replicates again", || group.nodes[1].follows(old));
    group.sentinels[1..].iter_mut().for_each(Sentinel::restart);
    // A daemon corrects a role after four of these periods. It must not do that before the far daemon is back.
    group.set_period("PUBLISH-PERIOD", 600_000);
    // The large site knows the histories of all nodes before the first hello of the far daemon arrives.
    for sentinel in group.running() {
        eventually("the daemon has the INFO of all nodes", || {
            !sentinel.master_field(NAME, "runid").is_empty()
                && sentinel.rows("REPLICAS", NAME).iter().all(|row| !row["runid"].is_empty())
        });
    }
    group.sentinels[0].restart();
    group.set_period("PUBLISH-PERIOD", 1000);
    group.set_period("INFO-PERIOD", 1000);
    let names_new = |sentinel: &Sentinel| sentinel.address(NAME).is_some_and(|(_, port)| port == new);
    holds_until(
        "the small site keeps its primary",
        || names_new(&group.sentinels[0]) && group.nodes[2].info("role") == "master",
        || group.running().all(names_new) && group.nodes[0].follows(new),
    );
    assert_eq!(keys(&group.nodes[0]), KEYS + 1);
}
