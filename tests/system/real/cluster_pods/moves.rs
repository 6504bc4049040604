//! `vedette leave --cluster` while slots move.

use std::fs;

use super::pods::{IN_MEMORY, Pods, ip};
use crate::support::node::{REDIS, newest_valkey};
use crate::support::{Process, eventually};

/// The slot of the key `b`. Pod 0 has it.
const SLOT: &str = "3300";

fn id(pods: &Pods, pod: usize) -> String {
    pods.ask(pod, &["CLUSTER", "MYID"])
}

/// Starts `vedette leave`, and returns when it says that it waits.
#[track_caller]
fn waiting_leave(pods: &Pods, pod: usize, within: &str) -> Process {
    let dir = pods.data(pod).join("leave");
    fs::create_dir(&dir).unwrap();
    let mut command = pods.tool(pod, &["leave", "--within", within]);
    command.arg("--log").arg(dir.join("lines"));
    let mut leave = Process::spawn("leave", command, &dir);
    eventually("it waits or ends", || lines(pods, pod).contains("waiting") || leave.ended().is_some());
    assert!(lines(pods, pod).contains("waiting until no slots move"), "{}", lines(pods, pod));
    leave
}

fn lines(pods: &Pods, pod: usize) -> String {
    fs::read_to_string(pods.data(pod).join("leave/lines")).unwrap_or_default()
}

#[test]
fn a_source_leaves_when_its_slot_is_closed_and_a_target_when_its_time_runs_out() {
    let pods = Pods::formed(REDIS, IN_MEMORY, None);
    let (port, target) = (pods.port.number().to_string(), id(&pods, 1));
    assert_eq!(pods.ask(0, &["RPUSH", "b", "1", "2", "3"]), "3");
    pods.ok(1, &["CLUSTER", "SETSLOT", SLOT, "IMPORTING", &id(&pods, 0)]);
    pods.ok(0, &["CLUSTER", "SETSLOT", SLOT, "MIGRATING", &target]);
    pods.ok(0, &["MIGRATE", &ip(pods.hosts[1]), &port, "b", "0", "60000"]);
    let mut leave = waiting_leave(&pods, 0, "3600");

    // The slot of the source stays open for as long as the target waits for another one.
    pods.ok(2, &["CLUSTER", "SETSLOT", "7", "IMPORTING", &id(&pods, 0)]);
    assert!(waiting_leave(&pods, 2, "40").wait().success(), "{}", lines(&pods, 2));
    assert!(lines(&pods, 2).contains("handing over although slot 7 is open"), "{}", lines(&pods, 2));
    assert!(pods.is_primary(5));

    // The replica would begin a new list.
    assert!(pods.ask(0, &["RPUSH", "b", "4"]).starts_with("ASK"), "{}", lines(&pods, 0));
    for pod in [1, 0] {
        pods.ok(pod, &["CLUSTER", "SETSLOT", SLOT, "NODE", &target]);
    }
    assert!(leave.wait().success() && pods.is_primary(3), "{}", lines(&pods, 0));
    assert!(!lines(&pods, 0).contains("although"), "{}", lines(&pods, 0));
    assert_eq!(pods.ask(1, &["RPUSH", "b", "4"]), "4");
}

#[test]
fn a_source_leaves_when_its_atomic_migration_has_ended() {
    let pods = Pods::formed(newest_valkey(), IN_MEMORY, None);
    (0..6).for_each(|pod| pods.ok(pod, &["ACL", "SETUSER", "vedette", "+cluster"]));
    pods.ok(0, &["CONFIG", "SET", "rdb-key-save-delay", "100000000"]);
    pods.ok(0, &["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "5000", "NODE", &id(&pods, 1)]);
    let mut leave = waiting_leave(&pods, 0, "3600");
    pods.ok(0, &["CLUSTER", "CANCELSLOTMIGRATIONS"]);
    assert!(leave.wait().success() && pods.is_primary(3), "{}", lines(&pods, 0));
    eventually("all keys can be read", || pods.missing_keys() == 0);
}
