//! One address for clients without Sentinel support.

mod applications;
mod bad_input;
mod busy;
mod confirm;
mod failovers;
mod haproxy;
mod libraries;
pub(crate) mod moves;
mod restarts;
mod roles;
mod scripts;
mod streams;
pub(crate) mod switchovers;

use std::time::Duration;

use crate::support::group::NAME;
use crate::support::{Client, Forwarder, Group, Spec, poll};

/// A group whose switchovers have enough time on a busy machine.
fn patient() -> Spec {
    Spec {
        head: vec![format!("vedette switchover-pause-milliseconds {NAME} 10000")],
        down_after: Duration::from_secs(20),
        failover_timeout: Duration::from_secs(60),
        ..Spec::default()
    }
}

/// Starts a forwarder that all daemons wait for.
fn holding(group: &Group, options: &[&str]) -> Forwarder {
    group.set_period("HOLD-WAIT", 10_000);
    let forwarder = Forwarder::start(group, options);
    forwarder.wait_for("holding_daemons", group.sentinels.len() as u64);
    forwarder
}

/// Lets the last daemon begin a switchover. Returns the old primary's port.
fn begin_switchover(group: &Group) -> u16 {
    let old = group.primary_port();
    poll("the daemon accepts the switchover", || {
        let reply = group.sentinels.last().unwrap().call(&["SENTINEL", "FAILOVER", NAME]);
        if reply.is_error() { Err(reply) } else { Ok(()) }
    });
    old
}

/// Returns the new primary's port.
fn switch_over(group: &Group) -> u16 {
    let new = group.wait_for_switch_from(begin_switchover(group));
    group.wait_for_replicas(new);
    new
}

/// Sends commands that must succeed, separated by commas. Returns the connection.
#[track_caller]
fn after(mut client: Client, commands: &str) -> Client {
    for command in commands.split(", ") {
        let reply = client.call(&command.split(' ').collect::<Vec<_>>());
        assert!(!reply.is_error(), "{command}: {reply:?}");
    }
    client
}

/// Waits until the connection is closed. Returns what has arrived before.
#[track_caller]
fn last_words(client: &mut Client) -> String {
    String::from_utf8(poll("the connection is closed", || client.read_to_close())).unwrap()
}

/// The metric of the connections that could not move for this reason.
fn unmoved(kind: &str) -> String {
    format!("unmoved_total{{kind=\"{kind}\"}}")
}

/// The metric of the connections that were closed for this reason.
fn closed(reason: &str) -> String {
    format!("closed_total{{reason=\"{reason}\"}}")
}
