//! What would happen if a host, a node or a daemon were lost together with the primary.

use serde::Serialize;

use super::facts::{Facts, Replica};
use super::next_primary::Promotion;
use super::outlook::Outlook;
use super::text::size;

/// What is lost besides the primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lost {
    /// Every node and daemon on a host.
    Host(String),
    /// One data node, `host:port`.
    Node(String),
    /// One daemon, `host:port` or its id.
    Daemon(String),
}

impl Lost {
    /// Parses `host:ADDRESS`, `node:ADDRESS:PORT` or `daemon:ADDRESS:PORT`.
    ///
    /// # Errors
    /// Another form. The text says what is allowed.
    pub fn parse(text: &str) -> Result<Self, String> {
        match text.split_once(':') {
            Some(("host", host)) if !host.is_empty() => Ok(Self::Host(host.to_owned())),
            Some(("node", node)) if !node.is_empty() => Ok(Self::Node(node.to_owned())),
            Some(("daemon", daemon)) if !daemon.is_empty() => Ok(Self::Daemon(daemon.to_owned())),
            _ => Err(format!("'{text}' must be host:ADDRESS, node:ADDRESS:PORT or daemon:ADDRESS:PORT")),
        }
    }

    fn name(&self) -> &str {
        match self {
            Self::Host(name) | Self::Node(name) | Self::Daemon(name) => name,
        }
    }

    fn takes_node(&self, address: &str) -> bool {
        match self {
            Self::Host(host) => is_on(address, host),
            Self::Node(node) => address == node,
            Self::Daemon(_) => false,
        }
    }

    fn takes_daemon(&self, address: &str, id: &str) -> bool {
        match self {
            Self::Host(host) => is_on(address, host),
            Self::Node(_) => false,
            Self::Daemon(daemon) => address == daemon || id == daemon,
        }
    }
}

fn is_on(address: &str, host: &str) -> bool {
    address
        .rsplit_once(':')
        .is_some_and(|(on, _)| on.trim_matches(['[', ']']) == host.trim_matches(['[', ']']))
}

/// The predicted outcome of a loss.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Aftermath {
    /// The replica that would be promoted. Absent if there would be no failover.
    pub promoted: Option<String>,
    /// The outcome as text.
    pub text: String,
}

impl Facts {
    /// Checks that the group has such a member. The error lists those that it has.
    #[doc(hidden)]
    pub fn check_member(&self, lost: &Lost) -> Result<(), String> {
        let nodes =
            || std::iter::once(&self.primary).chain(self.replicas.iter().map(|replica| &replica.node));
        if nodes().any(|node| lost.takes_node(&node.address))
            || self.daemons.iter().any(|daemon| lost.takes_daemon(&daemon.address, &daemon.id))
        {
            return Ok(());
        }
        let daemons = self.daemons.iter().map(|daemon| format!("daemon:{}", daemon.address));
        let known: Vec<String> =
            nodes().map(|node| format!("node:{}", node.address)).chain(daemons).collect();
        Err(format!("'{}' has no such member at '{}'. It has: {}", self.group, lost.name(), known.join(", ")))
    }

    /// What would happen if the primary were lost, and `lost` with it.
    #[must_use]
    pub fn without(&self, lost: &Lost) -> Aftermath {
        let next: Option<&Replica> = self.fit().find(|replica| !lost.takes_node(&replica.node.address));
        let remaining = self.voters().filter(|daemon| daemon.other_primary.is_none());
        let remaining = remaining.filter(|daemon| !lost.takes_daemon(&daemon.address, &daemon.id)).count();
        let (known, needed, name) = (self.daemons.len(), self.votes_needed(), lost.name());
        let daemons = format!("{remaining} of {known} daemons remain, {needed} are needed.");
        let counting = self
            .strict
            .as_ref()
            .map(|strict| strict.counting.iter().filter(|at| !lost.takes_node(at)).count());
        let mut left = self.clone();
        left.replicas.retain(|replica| !lost.takes_node(&replica.node.address));
        let lost = format!("If {name} and the primary are lost");
        if remaining < needed {
            return Aftermath { promoted: None, text: format!("{lost}, nothing is promoted. {daemons}") };
        }
        let pause = self.paused.as_ref().map(|_| "Automatic failovers are paused");
        if let Some(problem) = self.problems.first().map(String::as_str).or(pause) {
            return Aftermath { promoted: None, text: format!("{lost}, nothing is promoted. {problem}.") };
        }
        if let Some(strict) = self.strict_in_force() {
            let (count, needed) = (counting.unwrap_or(0), strict.needed());
            if count < needed || strict.refusal.is_some() {
                let text = format!(
                    "{lost}, nothing is promoted. Strict mode needs {needed} data nodes, and {count} would count."
                );
                return Aftermath { promoted: None, text };
            }
        }
        let Some(next) = next.filter(|_| !self.all_fit_refuse()) else {
            return Aftermath {
                promoted: None,
                text: format!("{lost}, no replica is left to promote. {daemons}"),
            };
        };
        let at = next.node.address.clone();
        let behind = next
            .behind
            .map_or_else(String::new, |behind| format!(" It is {} behind the primary.", size(behind)));
        let writes = match left.outlook(&next.node, Promotion::Failover) {
            Outlook::Accepts => String::new(),
            Outlook::Unknown(why) => format!(" It may refuse writes: {}.", why.text()),
            Outlook::Refuses(why) => format!(" It refuses writes: {}.", why.text()),
        };
        Aftermath { text: format!("{lost}, {at} is promoted.{behind}{writes} {daemons}"), promoted: Some(at) }
    }
}
