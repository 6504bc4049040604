//! The settings of the data nodes that a failover depends on.

use super::connect::{Connector, Node, Place};
use super::primary::Primary;
use crate::agent::rights;
use crate::agent::settings::read_rules;
use crate::link::Login;
use crate::types::explanation::{Duty, Outlook};

/// `min-replicas-max-lag` in strict mode, in seconds. A failover waits this long, and 2.5 seconds more.
pub(super) const MAX_LAG: u32 = 2;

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
    /// `min-replicas-max-lag`, for strict mode.
    MaxLag,
    /// `repl-backlog-ttl`, for strict mode.
    Backlog,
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
pub(super) async fn check(primary: &mut Primary, strict: u32, connector: &Connector) -> Missing {
    let mut missing = Vec::new();
    let outlook = outlook(primary, connector).await;
    primary.notes.extend(outlook);
    for node in std::iter::once(&mut primary.node).chain(&mut primary.replicas) {
        let place = node.place.clone();
        let has_file = node.details().config_file.is_some();
        if !has_file {
            primary.notes.push(format!(
                "{place} runs without a configuration file. After a restart it has its old role and settings again."
            ));
        }
        if node.info().priority == Some(0) {
            primary.notes.push(format!("{place} has replica-priority 0, so it is never promoted."));
        }
        let lacking = rights::lacking(&Login::of(&node.client), &place.address()).await;
        primary.notes.extend(lacking.map(|text| format!("{place} {text}")));
        match lacks(node, strict, connector).await {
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

/// A note if clients would not be able to write after a failover with the present settings, or if that is unknown.
async fn outlook(primary: &mut Primary, connector: &Connector) -> Option<String> {
    let clients = primary.replicas.iter_mut().map(|node| (node.place.to_string(), &mut node.client));
    let mut replicas = Vec::new();
    for rules in read_rules(clients.collect()).await {
        let node = primary.replicas.iter().find(|node| node.place.to_string() == rules.address)?;
        let duty = if node.info().link_up { Duty::LinkedReplica } else { Duty::UnlinkedReplica };
        replicas.push((rules, duty, node.info().priority));
    }
    let needs_login =
        connector.uses_tls() || primary.replicas.iter().any(|node| !node.client.passwords.is_empty());
    let best =
        replicas.iter().filter_map(|(.., priority)| *priority).filter(|priority| *priority > 0).min()?;
    let outlooks = replicas.iter().filter(|(.., priority)| *priority == Some(best)).map(|(next, ..)| {
        let others = replicas.iter().filter(|(other, ..)| other.address != next.address);
        let others: Vec<_> = others.map(|(rules, duty, _)| (rules.clone(), *duty)).collect();
        Outlook::after_promotion(next, &others, needs_login)
    });
    match Outlook::worst(outlooks)? {
        Outlook::Accepts => None,
        Outlook::Unknown(why) => {
            Some(format!("It is unknown whether clients could write after a failover: {}.", why.text()))
        }
        Outlook::Refuses(why) => {
            Some(format!("Clients would not be able to write after a failover: {}.", why.text()))
        }
    }
}

async fn lacks(node: &mut Node, strict: u32, connector: &Connector) -> Option<Vec<Setting>> {
    let has_password = !node.client.passwords.is_empty();
    // The old names work with all versions.
    let checks = [
        (Setting::ReplicationPassword, has_password && get(node, "masterauth").await?.is_empty()),
        (Setting::ReplicationTls, connector.uses_tls() && get(node, "tls-replication").await? != "yes"),
        (Setting::Persistence, get(node, "appendonly").await? == "no" && get(node, "save").await?.is_empty()),
        (Setting::WriteGuard, number(node, "min-slaves-to-write").await? < strict.max(1)),
        (Setting::MaxLag, strict > 0 && !(1..=MAX_LAG).contains(&number(node, "min-slaves-max-lag").await?)),
        (Setting::Backlog, strict > 0 && get(node, "repl-backlog-ttl").await? != "0"),
    ];
    Some(checks.into_iter().filter_map(|(setting, is_missing)| is_missing.then_some(setting)).collect())
}

async fn get(node: &mut Node, name: &str) -> Option<String> {
    let reply = node.client.ask(&["CONFIG", "GET", name]).await.ok()?;
    reply.elements()?.get(1)?.text().map(str::to_owned)
}

async fn number(node: &mut Node, name: &str) -> Option<u32> {
    get(node, name).await?.parse().ok()
}
