//! Which nodes SENTINEL REPLICAS shows to clients.

use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;

use super::{expect_new_primary, fill, patient};
use crate::support::group::NAME;
use crate::support::poll::{holds_for, holds_until};
use crate::support::{Group, Process, eventually};

#[test]
fn a_client_that_fetches_a_snapshot_is_not_a_replica() {
    let group = patient(1).start();
    group.set_period("INFO-PERIOD", 200);
    // The primary lists the client for as long as it waits for the snapshot.
    group.nodes[0].set("repl-diskless-sync-delay", "3600");
    let dir = TempDir::with_prefix("vedette-snapshot").unwrap();
    let mut command = Command::new("redis-cli");
    command.args(["-h", "127.0.0.1", "-p", &group.nodes[0].port().to_string(), "--rdb"]);
    command.arg(dir.path().join("copy.rdb"));
    let _client = Process::spawn("redis-cli", command, dir.path());
    for sentinel in group.running() {
        eventually("the daemon has an INFO that lists the client", || {
            let reply = sentinel.connect().unwrap().raw(&["SENTINEL", "INFO-CACHE", NAME]);
            String::from_utf8_lossy(&reply).contains(",port=0,")
        });
        let ports: Vec<String> =
            sentinel.rows("REPLICAS", NAME).iter().map(|row| row["port"].clone()).collect();
        assert_eq!(ports, [group.nodes[1].port().to_string()]);
        assert_eq!(sentinel.master_field(NAME, "num-slaves"), "1");
    }
}

fn is_hidden(group: &Group) -> bool {
    group.running().all(|sentinel| sentinel.replica(NAME, group.nodes[2].port()).is_none())
}

/// Node 2 has `replica-announced no`, and all daemons know that.
fn with_hidden_replica() -> Group {
    let group = patient(2).start_after(|group| {
        fill(group);
        group.nodes[2].set("replica-announced", "no");
        group.nodes[2].set("replica-priority", "0");
    });
    eventually("no daemon shows the replica", || is_hidden(&group));
    group
}

#[test]
fn a_replica_that_is_not_announced_stays_hidden_during_a_failover() {
    let mut group = with_hidden_replica();
    let (old, new) = (group.nodes[0].port(), group.nodes[1].port());
    // Without a new INFO of the replica, the daemons must remember its setting.
    group.nodes[2].pause();
    group.node(old).kill();
    holds_until(
        "no daemon shows the stopped replica",
        || is_hidden(&group),
        || group.running().all(|sentinel| sentinel.master_field(NAME, "port") == new.to_string()),
    );
    assert_eq!(expect_new_primary(&group, old), new);
    group.nodes[2].resume();
    holds_for(Duration::from_secs(2), "no daemon shows the replica after the failover", || is_hidden(&group));
}
