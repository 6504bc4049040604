//! Scripts in a switchover. The new primary doesn't have the scripts that clients sent to the old one.

use std::process::Command;

use tempfile::TempDir;

use super::{closed, holding, patient, switch_over};
use crate::support::{Node, Process, eventually, external};

/// Waits for further transfers. Each adds 1 to two keys in a transaction: to one by a command, to the other by a script.
fn wait_for_whole_transfers(node: &Node) {
    let count = || {
        let counts = node.call(&["MGET", "debited", "credited"]).texts();
        assert_eq!(counts[0], counts[1], "a transaction has run without its script");
        counts[0].parse::<u64>().unwrap_or(0)
    };
    let before = count();
    eventually("the client transfers", || count() > before + 5);
}

#[test]
fn no_transaction_of_ioredis_runs_without_its_script() {
    let mut group = patient().start();
    let forwarder = holding(&group, &[]);
    let mut command = Command::new("node");
    command
        .arg("transfers.js")
        .current_dir(external("client-node"))
        .env("PORT", forwarder.port().to_string());
    let dir = TempDir::with_prefix("vedette-client").unwrap();
    let _client = Process::spawn("node", command, dir.path());
    wait_for_whole_transfers(&group.nodes[0]);
    let new = switch_over(&group);
    wait_for_whole_transfers(group.node(new));
    assert_eq!(forwarder.metric(&closed("cannot_move")), Some(0));
}
