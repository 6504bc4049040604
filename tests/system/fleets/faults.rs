//! The faults that tests cause in a fleet of three hosts, each with a data node and a daemon.

use super::fleet::Fleet;
use crate::support::group::NAME;
use crate::support::{Client, Events, Value, eventually};

/// A fault, with its repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    /// kill -9 of the primary, and a restart after the failover.
    KillPrimary,
    /// kill -9 of the primary and an immediate restart: it has lost its data, and often the
    /// daemons haven't noticed yet.
    RebootPrimary,
    /// kill -9 of a replica, and a restart when it is considered down.
    KillReplica,
    /// SIGSTOP of the primary, and SIGCONT after the failover.
    FreezePrimary,
    /// SIGSTOP of a replica, and SIGCONT when it is considered down.
    FreezeReplica,
    /// DEBUG SLEEP of the primary for longer than down-after.
    SleepPrimary,
    /// SENTINEL FAILOVER.
    Switchover,
    /// SENTINEL RESET of a daemon.
    Reset,
    /// kill -9 of the third daemon, and a restart when it is considered down.
    KillDaemon,
    /// SIGTERM of the third daemon, and an immediate restart.
    RestartDaemon,
    /// SIGSTOP of a daemon, and SIGCONT when it is considered down.
    FreezeDaemon,
    /// The primary's host is cut off until the others have failed over.
    CutPrimary,
    /// Another host is cut off until it is considered down.
    CutOther,
    /// CLIENT KILL for all connections of all data nodes.
    CutClients,
    /// A replica requires an unknown password until it is considered down.
    LockReplica,
    /// Two hundred clients connect to each daemon and disconnect again.
    Crowd,
}

pub(crate) const ALL: [Fault; 16] = [
    Fault::KillPrimary,
    Fault::RebootPrimary,
    Fault::KillReplica,
    Fault::FreezePrimary,
    Fault::FreezeReplica,
    Fault::SleepPrimary,
    Fault::Switchover,
    Fault::Reset,
    Fault::KillDaemon,
    Fault::RestartDaemon,
    Fault::FreezeDaemon,
    Fault::CutPrimary,
    Fault::CutOther,
    Fault::CutClients,
    Fault::LockReplica,
    Fault::Crowd,
];

/// The daemon that some faults stop and start. The others run during the whole test.
pub(crate) const RESTARTED: usize = 2;
const DAEMONS: [usize; 3] = [0, 1, 2];

/// Causes a fault and repairs it. `turn` selects the affected node or daemon. The
/// fleet must recover by itself.
pub(crate) fn inject(fleet: &mut Fleet, fault: Fault, turn: usize) {
    let old = fleet.group.primary_port();
    let primary = fleet.group.nodes.iter().position(|node| node.port() == old).unwrap();
    let other = (primary + 1 + turn % 2) % 3;
    match fault {
        Fault::KillPrimary => {
            fleet.group.nodes[primary].kill();
            fleet.wait_for_new_primary(&DAEMONS, old);
            fleet.group.nodes[primary].restart();
        }
        Fault::RebootPrimary => {
            fleet.group.nodes[primary].kill();
            fleet.group.nodes[primary].restart();
        }
        Fault::KillReplica => {
            fleet.group.nodes[other].kill();
            wait_until_down(fleet, &DAEMONS, "REPLICAS", fleet.group.nodes[other].port());
            fleet.group.nodes[other].restart();
        }
        Fault::FreezePrimary => {
            fleet.group.nodes[primary].pause();
            fleet.wait_for_new_primary(&DAEMONS, old);
            fleet.group.nodes[primary].resume();
        }
        Fault::FreezeReplica => {
            fleet.group.nodes[other].pause();
            wait_until_down(fleet, &DAEMONS, "REPLICAS", fleet.group.nodes[other].port());
            fleet.group.nodes[other].resume();
        }
        Fault::SleepPrimary => {
            let mut client = fleet.group.nodes[primary].connect().unwrap();
            client.send(&["DEBUG", "SLEEP", "4"]).unwrap();
            fleet.wait_for_new_primary(&DAEMONS, old);
        }
        Fault::Switchover => {
            fleet.group.sentinels[turn % 3].ok(&["SENTINEL", "FAILOVER", NAME]);
            fleet.wait_for_new_primary(&DAEMONS, old);
        }
        Fault::Reset => {
            let reply = fleet.group.sentinels[turn % 3].call(&["SENTINEL", "RESET", "*"]);
            assert_eq!(reply, Value::Int(1));
        }
        Fault::KillDaemon => {
            fleet.group.sentinels[RESTARTED].kill();
            wait_until_down(fleet, &[0, 1], "SENTINELS", fleet.group.sentinels[RESTARTED].port());
            restart_daemon(fleet);
        }
        Fault::RestartDaemon => {
            fleet.group.sentinels[RESTARTED].terminate();
            restart_daemon(fleet);
        }
        Fault::FreezeDaemon => {
            let frozen = turn % 3;
            let watchers: Vec<usize> = DAEMONS.into_iter().filter(|daemon| *daemon != frozen).collect();
            fleet.group.sentinels[frozen].process().signal(rustix::process::Signal::STOP);
            wait_until_down(fleet, &watchers, "SENTINELS", fleet.group.sentinels[frozen].port());
            fleet.group.sentinels[frozen].process().signal(rustix::process::Signal::CONT);
        }
        Fault::CutPrimary => {
            let rest: Vec<usize> = DAEMONS.into_iter().filter(|host| *host != primary).collect();
            fleet.network.split_off(&[primary]);
            fleet.wait_for_new_primary(&rest, old);
            fleet.network.heal();
        }
        Fault::CutOther => {
            let rest: Vec<usize> = DAEMONS.into_iter().filter(|host| *host != other).collect();
            fleet.network.split_off(&[other]);
            wait_until_down(fleet, &rest, "REPLICAS", fleet.group.nodes[other].port());
            fleet.network.heal();
        }
        Fault::CutClients => {
            for node in &fleet.group.nodes {
                let mut client = node.connect().unwrap();
                for kind in ["normal", "pubsub", "replica"] {
                    let killed = client.call(&["CLIENT", "KILL", "TYPE", kind, "SKIPME", "yes"]);
                    assert!(matches!(killed, Value::Int(_)), "{killed:?}");
                }
            }
        }
        Fault::LockReplica => {
            let mut client = fleet.group.nodes[other].connect().unwrap();
            client.call(&["CONFIG", "SET", "requirepass", "unknown"]);
            // Open connections stay logged in.
            for kind in ["normal", "pubsub"] {
                client.call(&["CLIENT", "KILL", "TYPE", kind, "SKIPME", "yes"]);
            }
            wait_until_down(fleet, &DAEMONS, "REPLICAS", fleet.group.nodes[other].port());
            assert_eq!(client.call(&["CONFIG", "SET", "requirepass", ""]).text(), "OK");
        }
        Fault::Crowd => {
            for sentinel in &fleet.group.sentinels {
                let mut crowd: Vec<Client> = (0..200).map(|_| sentinel.connect().unwrap()).collect();
                for (number, client) in crowd.iter_mut().enumerate() {
                    let words: &[&str] = if number % 2 == 0 { &["PING"] } else { &["PSUBSCRIBE", "*"] };
                    assert!(!client.call(words).is_error());
                }
            }
        }
    }
}

fn restart_daemon(fleet: &mut Fleet) {
    fleet.group.sentinels[RESTARTED].restart();
    fleet.events[RESTARTED] = Events::listen(&fleet.group.sentinels[RESTARTED]);
}

/// Waits until these daemons consider the replica or daemon at `port` down.
#[track_caller]
fn wait_until_down(fleet: &Fleet, daemons: &[usize], what: &str, port: u16) {
    eventually("it is considered down", || {
        daemons.iter().all(|&daemon| {
            let rows = fleet.group.sentinels[daemon].rows(what, NAME);
            rows.iter().any(|row| row["port"] == port.to_string() && row["flags"].contains("s_down"))
        })
    });
}
