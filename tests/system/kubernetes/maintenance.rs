//! `vedette pause`, `resume`, `set` and `status` with a fleet whose quorum rests on Leases.

use std::process::Command;

use crate::k8s::Member;
use crate::k8s::member::{PORT, three_more};
use crate::k8s::world::{GROUP, World};
use crate::support::poll::holds_until;
use crate::support::{eventually, poll};

/// Runs a command against one member. Returns its exit status, and its output in one line.
fn ask(world: &World, member: usize, words: &[&str]) -> (i32, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_vedette"));
    command.args(words).args(["--at", &format!("{}:{PORT}", world.members[member].address())]);
    let output = world.client().run(|| command.output()).unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), text.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[track_caller]
fn succeeds(world: &World, member: usize, words: &[&str]) {
    let (status, text) = ask(world, member, words);
    assert_eq!(status, 0, "{words:?}: {text}");
}

#[track_caller]
fn wait_for_status(world: &World, member: usize, expected: i32, words: &str) {
    poll(words, || match ask(world, member, &["status", GROUP]) {
        (status, text) if status == expected && text.contains(words) => Ok(()),
        other => Err(other),
    });
}

fn is_paused(member: &Member) -> bool {
    member.command(&["SENTINEL", "EXPLAIN", GROUP]).unwrap().text().contains("\"paused\":{")
}

#[test]
fn a_pause_and_a_setting_reach_all_members_and_outlast_a_restart() {
    let mut world = World::new(0);
    let first = world.wait_for_primary();
    for member in 0..world.members.len() {
        wait_for_status(&world, member, 0, "Clients can write yes");
    }
    succeeds(&world, 0, &["set", GROUP, "failover-timeout", "45000"]);
    succeeds(&world, 1, &["pause", GROUP, "--for", "1h"]);
    world.members[2].kill();
    world.members[2].start();
    let has_setting =
        |member: &Member| member.master(GROUP).get("failover-timeout").is_some_and(|value| value == "45000");
    eventually("all members have both", || {
        world.running().all(|member| has_setting(member) && is_paused(member))
    });
    let (status, text) = ask(&world, 0, &["remove", GROUP, "--yes"]);
    assert!(status == 1 && text.contains("kubectl label service redis vedette.dev/group-"), "{text}");

    world.kubelet.kill_and_hold(&first);
    let what = "no replica is promoted";
    let others = ["redis-0", "redis-1", "redis-2"].into_iter().filter(|pod| *pod != first);
    let are_replicas = || others.clone().all(|pod| world.role(pod).unwrap().starts_with("slave"));
    let sees_it = |member: &Member| member.master(GROUP)["flags"].contains("s_down");
    holds_until(what, are_replicas, || world.running().all(sees_it));
    holds_until(what, are_replicas, three_more(world.running(), Member::renewals));
    wait_for_status(&world, 2, 1, "Clients can write no");
    wait_for_status(&world, 2, 1, &format!("You should resume {GROUP}"));

    succeeds(&world, 2, &["resume", GROUP]);
    poll("another primary", || world.selects_another_than(&first));
    world.kubelet.release(&first);
    world.wait_for_other_primary(&first);
    wait_for_status(&world, 0, 0, "Clients can write yes");

    // Without the API server nothing is stored, and nothing fails over. The commands must say so.
    world.plane.kill_api();
    let (status, text) = ask(&world, 0, &["pause", GROUP]);
    assert_eq!(status, 1, "{text}");
    assert!(!world.running().any(is_paused));
    wait_for_status(&world, 0, 1, "API server");
}
