//! The settings of the data nodes that a failover depends on.

use super::connect::{Connector, Node, Place};
use super::primary::Primary;

/// A setting that a data node should have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Setting {
    /// `masterauth`. Without it the node can't replicate after a failover.
    ReplicationPassword,
    /// `tls-replication`, for the same reason.
    ReplicationTls,
    /// `appendonly`, for a node that saves nothing.
    Persistence,
    /// `min-replicas-to-write`.
    WriteGuard,
}

/// What one data node lacks.
pub(super) struct Lack {
    pub(super) place: Place,
    pub(super) settings: Vec<Setting>,
    /// Whether CONFIG REWRITE can save them.
    pub(super) has_file: bool,
}

pub(super) type Missing = Vec<Lack>;

/// Adds a note for each node that can't be checked, or that has a problem that no command solves.
pub(super) async fn check(primary: &mut Primary, connector: &Connector) -> Missing {
    let mut missing = Vec::new();
    for node in std::iter::once(&mut primary.node).chain(&mut primary.replicas) {
        let place = node.place.clone();
        let has_file = !node.info("config_file").is_empty();
        if !has_file {
            primary.notes.push(format!(
                "{place} runs without a configuration file. After a restart it has its old role and settings again."
            ));
        }
        if node.info("slave_priority") == "0" {
            primary.notes.push(format!("{place} has replica-priority 0, so it is never promoted."));
        }
        match lacks(node, connector).await {
            Some(settings) if settings.is_empty() => {}
            Some(settings) => missing.push(Lack { place, settings, has_file }),
            None => {
                primary
                    .notes
                    .push(format!("The settings of {place} are not checked: it refuses CONFIG GET."));
            }
        }
    }
    missing
}

async fn lacks(node: &mut Node, connector: &Connector) -> Option<Vec<Setting>> {
    let has_password = !node.client.passwords.is_empty();
    // The old names work with all versions.
    let checks = [
        (Setting::ReplicationPassword, has_password && get(node, "masterauth").await?.is_empty()),
        (Setting::ReplicationTls, connector.uses_tls() && get(node, "tls-replication").await? != "yes"),
        (Setting::Persistence, get(node, "appendonly").await? == "no" && get(node, "save").await?.is_empty()),
        (Setting::WriteGuard, get(node, "min-slaves-to-write").await? == "0"),
    ];
    Some(checks.into_iter().filter_map(|(setting, is_missing)| is_missing.then_some(setting)).collect())
}

async fn get(node: &mut Node, name: &str) -> Option<String> {
    let reply = node.client.ask(&["CONFIG", "GET", name]).await.ok()?;
    reply.elements()?.get(1)?.text().map(str::to_owned)
}
