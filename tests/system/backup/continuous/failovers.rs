//! The stream goes on across failovers.

use std::time::Duration;

use super::super::site::{NAME, Site};
use super::{BACKLOG, at_position, at_time, daemon_option, send};
use crate::support::churn::Churn;
use crate::support::node::{REDIS, server_of_this_test};
use crate::support::{Program, Spec, eventually, poll};

fn spec(server: &'static str, daemon: Program, replicas: usize) -> Spec {
    let node_lines = vec![BACKLOG.to_owned()];
    Spec { server, replicas, programs: vec![daemon], quorum: 1, node_lines, ..Spec::default() }
}

fn has_no_gap(program: &'static str, daemon: Program) {
    // With one replica, the follower has to use the primary after each failover.
    let (site, mut group) = (Site::new(), spec(program, daemon, 1).start());
    group.set_period("info-period", 200);
    group.set_period("publish-period", 200);
    let follower = site.follow(&daemon_option(&group));
    let churn = Churn::in_group(&group);
    let mut points = vec![site.stored_point_in(&churn, &group.nodes[0])];

    let old = group.primary_port();
    group.node(old).kill();
    let new = group.wait_for_switch_from(old);
    points.push(site.stored_point_in(&churn, group.node(new)));
    assert_eq!(group.node(new).info("connected_slaves"), "1");
    group.node(old).restart();
    group.wait_for_replicas(new);
    group.wait_until_settled();
    points.push(churn.point(group.node(new)));
    site.wait_until_stored();

    poll("the switchover begins", || match group.sentinels[0].call(&["SENTINEL", "FAILOVER", NAME]) {
        reply if reply.is_error() => Err(reply),
        _ => Ok(()),
    });
    assert_eq!(group.wait_for_switch_from(new), old);
    group.wait_for_replicas(old);
    let last = site.stored_point_in(&churn, group.node(old));
    drop(churn);
    follower.stop();

    assert_eq!(group.sentinels[0].rows("REPLICAS", NAME).len(), 1);
    assert!(!group.sentinels[0].log().contains(":65536"));
    site.assert_unbroken();
    assert_eq!(site.restorable()["failover_count"], 2);
    for point in &points {
        site.assert_restores(program, &at_position(point), point);
    }
    site.assert_restores(program, &at_time(points[0].time_ms), &points[0]);
    site.assert_restores(program, &at_time(last.time_ms), &last);
}

#[test]
fn by_vedette() {
    has_no_gap(server_of_this_test(), Program::subject());
}

#[test]
fn by_redis_sentinel() {
    has_no_gap(REDIS, Program::genuine());
}

#[test]
fn another_daemon_names_the_new_primary_if_the_first_one_has_died() {
    let program = server_of_this_test();
    let spec = Spec { programs: vec![Program::subject(); 3], ..spec(program, Program::subject(), 1) };
    let (site, mut group) = (Site::new(), spec.start());
    let follower = site.follow(&format!("{},127.0.0.1:{}", daemon_option(&group), group.sentinels[1].port()));
    group.nodes[0].write_replicated("before", "kept", 1);
    site.wait_until_stored();

    let old = group.primary_port();
    group.sentinels[0].kill();
    group.node(old).kill();
    let new = group.wait_for_switch_from(old);
    send(group.node(new), "SET after kept");
    // The new primary has no other replica, and closes the follower's connection if it has survived.
    send(group.node(new), "CLIENT KILL TYPE replica");
    eventually("the follower uses the new primary", || group.node(new).info("connected_slaves") == "1");
    let last = site.stored_point(group.node(new));
    follower.stop();

    site.assert_unbroken();
    site.assert_restores(program, "", &last);
}

#[test]
fn the_writes_that_a_failover_lost_can_be_restored() {
    let program = server_of_this_test();
    // The test promotes the replica itself.
    let spec = Spec { down_after: Duration::from_secs(600), ..spec(program, Program::subject(), 1) };
    let (site, mut group) = (Site::new(), spec.start());
    let follower = site.follow(&daemon_option(&group));
    group.nodes[0].write_replicated("order:1", "replicated", 1);
    send(&group.nodes[1], "CONFIG SET masteruser nobody masterauth wrong; CLIENT KILL TYPE master");
    send(&group.nodes[0], "SET order:2 lost");
    let lost = site.stored_point(&group.nodes[0]);

    group.nodes[0].kill();
    let (new, daemon) = (&group.nodes[1], &group.sentinels[0]);
    // The offsets of the two primaries overlap.
    send(new, &format!("REPLICAOF NO ONE; SET order:3 {}", "x".repeat(1000)));
    daemon.ok(&["SENTINEL", "REMOVE", NAME]);
    daemon.ok(&["SENTINEL", "MONITOR", NAME, "127.0.0.1", &new.port().to_string(), "1"]);
    eventually("the follower uses the new primary", || new.info("connected_slaves") == "1");
    let last = site.stored_point(new);
    follower.stop();

    site.assert_unbroken();
    site.assert_restores(program, "", &last);
    site.assert_restores(program, &at_position(&lost), &lost);
    let restore = |folder, time| {
        site.run(&format!("restore {NAME} --into {folder} {} --server {program}", at_time(time))).ok()
    };
    restore("old", lost.time_ms).says("was replaced");
    restore("new", last.time_ms).hides("was replaced");
    let found = site.find("--key 'order:*'");
    let facts =
        Vec::from_iter(found.iter().map(|write| (write["key"].as_str().unwrap(), write["lost"] == true)));
    assert_eq!(facts, [("order:1", false), ("order:2", true), ("order:3", false)]);
}

#[test]
fn a_primary_that_restarts_from_an_old_file_and_is_replaced_makes_no_gap() {
    let program = server_of_this_test();
    // The test promotes the replica itself.
    let spec = Spec { down_after: Duration::from_secs(600), ..spec(program, Program::subject(), 1) };
    let (site, mut group) = (Site::new(), spec.start());
    let follower = site.follow(&daemon_option(&group));
    send(&group.nodes[0], "SET saved 1; SAVE");
    for round in 0..30 {
        group.nodes[0].write_replicated(&format!("later:{round}"), &"x".repeat(10_000), 1);
    }
    let before = site.stored_point(&group.nodes[0]);
    // The replica's backlog no longer reaches back to the file, and it can't copy the restarted primary.
    send(&group.nodes[1], "CONFIG SET repl-backlog-size 16kb masteruser nobody masterauth wrong");
    group.sentinels[0].ok(&["SENTINEL", "SET", NAME, "quorum", "9"]);
    group.nodes[0].kill();
    group.nodes[0].restart();
    send(&group.nodes[0], "SET stale 1");
    // Until the follower's next look at the primary, the replica gives the marks.
    eventually("the follower uses the restarted primary", || group.nodes[0].info("connected_slaves") == "1");
    let stale = site.stored_point(&group.nodes[0]);

    let (new, daemon) = (&group.nodes[1], &group.sentinels[0]);
    send(new, "REPLICAOF NO ONE; SET new 1");
    daemon.ok(&["SENTINEL", "REMOVE", NAME]);
    daemon.ok(&["SENTINEL", "MONITOR", NAME, "127.0.0.1", &new.port().to_string(), "1"]);
    eventually("the follower uses the new primary", || new.info("connected_slaves") == "1");
    let last = site.stored_point(new);
    follower.stop();

    site.assert_unbroken();
    site.run(&format!("backup verify {NAME}")).ok();
    for point in [&before, &stale, &last] {
        site.assert_restores(program, &at_time(point.time_ms), point);
    }
}
