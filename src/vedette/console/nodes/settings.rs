//! Checks of a data node's settings.

use std::net::IpAddr;

use crate::console::daemons::finding;
use crate::console::probe::Probe;
use crate::operator::catalog::{Configuration, HIDDEN, Rule};
use crate::types::explanation::{Facts, Finding, Node, Severity};

pub(super) const CUT_OFF: &str = "cut-off-primary";
pub(super) const PERSISTENCE: &str = "persistence";

/// `None` if the server doesn't show its settings.
async fn read(probe: &mut Probe) -> Option<Configuration> {
    let mut config = Configuration::default();
    for pattern in std::iter::once("*").chain(HIDDEN) {
        let reply = probe.ask(&["CONFIG", "GET", pattern]).await?;
        for pair in reply.elements()?.chunks(2) {
            if let [name, value] = pair
                && let Some((name, value)) = name.text().zip(value.text())
            {
                config.set(name, value);
            }
        }
    }
    Some(config)
}

fn unsafe_directive(facts: &Facts, node: &Node, config: &Configuration, rule: &Rule) -> Finding {
    let title = format!("A server has an unsafe value of {}", rule.name);
    let why = format!("{} has '{}': {}.", node.address, rule.line(config), rule.harm);
    // The same advice is printed only once, so its command must fix all servers.
    let (remedy, command) = if rule.needs_restart() && facts.access.kubernetes.is_none() {
        (
            format!("Set '{} {}' in redis.conf, and restart the server.", rule.name, rule.safe_value),
            String::new(),
        )
    } else {
        facts.set_on_nodes(&facts.nodes_up(), rule.name, rule.safe_value)
    };
    Finding { command, ..finding(facts, "directives", Severity::Advice, &title, why, &remedy) }
}

/// The results of [`CUT_OFF`] and [`PERSISTENCE`], and a finding for each unsafe directive. `None` if the node doesn't
/// show its settings.
pub(super) async fn check(probe: &mut Probe, facts: &Facts, node: &Node) -> Option<Vec<Option<Finding>>> {
    let at = &node.address;
    let config = read(probe).await?;
    let guard = config.get("min-replicas-to-write")?;
    let advice = |check: &str, title: &str, why: String, (remedy, command): (String, String)| Finding {
        command,
        ..finding(facts, check, Severity::Advice, title, why, &remedy)
    };
    // With half of the nodes, a primary in the smaller part of a partition has too few replicas.
    let nodes = facts.nodes_up();
    let half = nodes.len() / 2;
    let is_default = facts.strict.is_none();
    let too_low = guard.parse().ok().filter(|guard| is_default && (1..half).contains(guard)).map(|guard: usize| {
        let why = format!(
            "min-replicas-to-write is {guard} on {at}, and {} data nodes are up. If it is cut off as the primary \
             together with {guard} of them, it takes writes that are lost.",
            nodes.len()
        );
        let remedy = facts.set_on_nodes(&nodes, "min-replicas-to-write", &half.to_string());
        advice(CUT_OFF, "A cut-off primary can take writes", why, remedy)
    });
    let unguarded = (is_default && guard == "0").then(|| {
        let why = format!("min-replicas-to-write is 0 on {at}. If it is cut off as the primary, it takes writes that are lost.");
        advice(CUT_OFF, "A primary that is cut off takes writes", why, facts.guard_writes())
    });
    let unsaved = (!config.is_persistent()).then(|| {
        let why = format!("{at} saves nothing to its disk: appendonly is no, and save is empty.");
        advice(PERSISTENCE, "A restart of the whole group loses all data", why, facts.turn_on_persistence())
    });
    let mut results = vec![unguarded.or(too_low), unsaved];
    results.extend(
        config.violations().into_iter().map(|rule| Some(unsafe_directive(facts, node, &config, rule))),
    );
    Some(results)
}

/// What decides whether a node accepts clients from other hosts.
#[derive(Clone, Debug)]
pub(super) struct Reach {
    pub(super) has_protected_mode: bool,
    /// Whether the default user needs no password.
    pub(super) is_open: bool,
    /// The setting `bind`.
    pub(super) bind: String,
    /// In Redis 6 any `bind` ends the protected mode.
    pub(super) is_redis_6: bool,
}

impl Reach {
    const fn is_protected(&self) -> bool {
        self.has_protected_mode && self.is_open && (!self.is_redis_6 || self.bind.is_empty())
    }

    /// Whether this node is in protected mode, while `primary` accepts clients from other hosts.
    pub(super) fn refuses_clients_of(&self, primary: &Self) -> bool {
        let is_loopback = |word: &str| {
            let host = word.trim_start_matches('-');
            host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
        };
        self.is_protected() && !primary.is_protected() && !primary.bind.split(' ').all(is_loopback)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn protected_mode_matters_only_if_the_primary_accepts_other_hosts() {
        let protected =
            Reach { has_protected_mode: true, is_open: true, bind: "* -::*".to_owned(), is_redis_6: false };
        let primary = Reach { has_protected_mode: false, ..protected.clone() };
        assert!(protected.refuses_clients_of(&primary));
        assert!(!protected.refuses_clients_of(&protected));
        assert!(!protected.refuses_clients_of(&Reach { bind: "127.0.0.1 -::1".to_owned(), ..primary }));
        assert!(!Reach { is_open: false, ..protected.clone() }.refuses_clients_of(&primary));
        assert!(!Reach { is_redis_6: true, ..protected }.refuses_clients_of(&primary));
    }
}
