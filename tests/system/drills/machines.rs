//! "A failover would work" includes the loss of the primary's whole machine.

use std::collections::BTreeSet;
use std::process::Command;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::fleets::fleet::{Fleet, spec};
use crate::support::group::NAME;
use crate::support::{Program, Spec, eventually, poll, vedette};

const MACHINES: usize = 4;

/// The machine of each process. The primary is on machine 0.
#[derive(Debug)]
struct Layout {
    servers: Vec<usize>,
    daemons: Vec<usize>,
    dead_daemon: Option<usize>,
    min_replicas: usize,
}

impl Layout {
    fn usual(dead_daemon: Option<usize>) -> Self {
        Self { servers: vec![0, 1, 2], daemons: vec![0, 1, 2], dead_daemon, min_replicas: 0 }
    }

    fn draw(seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        Self {
            servers: vec![0, random.random_range(0..2), random.random_range(0..MACHINES)],
            // One daemon is never on the primary's machine, because a group on a single machine is exempt.
            daemons: vec![random.random_range(0..2), 1, random.random_range(0..MACHINES)],
            dead_daemon: random.random_bool(0.4).then(|| random.random_range(0..3)),
            min_replicas: random.random_range(0..2),
        }
    }

    fn should_survive(&self) -> bool {
        let voters = (0..3).filter(|index| self.daemons[*index] != 0 && self.dead_daemon != Some(*index));
        voters.count() >= 2
            && self.servers.iter().filter(|machine| **machine != 0).count() > self.min_replicas
    }

    fn start(&self) -> Fleet {
        let mut fleet = Fleet::start(self.spec(), MACHINES, &self.servers, &self.daemons);
        if let Some(index) = self.dead_daemon {
            fleet.group.sentinels[index].kill();
            for daemon in fleet.group.running() {
                eventually("the dead daemon is noticed", || {
                    daemon.rows("SENTINELS", NAME).iter().any(|row| row["flags"].contains("s_down"))
                });
            }
        }
        fleet
    }

    fn spec(&self) -> Spec {
        let node_lines = vec![format!("min-replicas-to-write {}", self.min_replicas)];
        Spec { node_lines, ..spec(&Program::subject(), 3, 2) }
    }
}

/// Waits until `status` has this exit status and text at every running daemon.
fn wait_for_status(fleet: &Fleet, exit: i32, expected: &str) {
    for daemon in fleet.group.running() {
        let at = format!("{}:{}", daemon.host(), daemon.port());
        let machine = fleet.network.host(fleet.network.index_of(daemon.host()));
        poll(&format!("status at {at} says '{expected}'"), || {
            let output =
                machine.run(|| Command::new(vedette()).args(["status", NAME, "--at", &at]).output().unwrap());
            let text =
                String::from_utf8_lossy(&output.stdout).split_whitespace().collect::<Vec<_>>().join(" ");
            if output.status.code() == Some(exit) && text.contains(expected) { Ok(()) } else { Err(text) }
        });
    }
}

/// Returns whether `status` has promised a failover.
fn play(layout: &Layout) -> bool {
    println!("{layout:?}");
    let mut fleet = layout.start();
    if !layout.should_survive() {
        wait_for_status(&fleet, 1, "a failover would fail if the primary's machine were lost");
        return false;
    }
    wait_for_status(&fleet, 0, "a failover would work");
    // A machine that has lost power doesn't even refuse connections.
    fleet.network.split_off(&[0]);
    let lost = fleet.network.host(0).address();
    let group = &mut fleet.group;
    for daemon in group.sentinels.iter_mut().filter(|daemon| daemon.host() == lost && daemon.running()) {
        daemon.kill();
    }
    for server in group.nodes.iter_mut().filter(|server| server.host() == lost) {
        server.kill();
    }
    let new = group.wait_for_switch_from(group.nodes[0].port());
    eventually("a write succeeds", || !group.node(new).call(&["SET", "key", "value"]).is_error());
    true
}

/// `VEDETTE_OUTLOOK_CASES=100` plays more.
#[test]
fn whenever_status_promises_a_failover_the_primarys_machine_may_be_lost() {
    let cases = std::env::var("VEDETTE_OUTLOOK_CASES").map_or(6, |cases| cases.parse().unwrap());
    let answers: BTreeSet<bool> = (0..cases).map(|seed| play(&Layout::draw(seed))).collect();
    assert_eq!(answers.len(), 2, "both answers must occur");
}

#[test]
fn only_the_daemon_beside_the_primary_may_be_down() {
    assert!(play(&Layout::usual(Some(0))));
    assert!(!play(&Layout::usual(Some(2))));
}

#[test]
fn a_replica_that_announces_a_loopback_address_is_reported_by_every_daemon() {
    let fleet = Layout::usual(None).start();
    fleet.group.set_period("info-period", 300);
    let replica = &fleet.group.nodes[2];
    replica.set("replica-announce-ip", "127.0.0.1");
    replica.call(&["CLIENT", "KILL", "TYPE", "master"]);
    wait_for_status(&fleet, 1, "is a loopback address");
}
