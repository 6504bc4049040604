//! Addresses of Pods for clients outside of the cluster, from annotations.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv6Addr;

use super::objects::Objects;
use crate::types::action::{Action, Actions, Level};
use crate::types::objects::{OUTSIDE, POD_KEY};
use crate::types::settings::HostPort;

/// Longest host name in DNS.
const LONGEST_HOST: usize = 253;
/// Most characters of an invalid value that are logged.
const SHOWN: usize = 80;

#[derive(Debug, Default)]
pub(crate) struct OutsidePods {
    /// By the Pod's name.
    addresses: BTreeMap<String, HostPort>,
    /// The present problems. Each was logged once.
    problems: BTreeSet<String>,
}

impl OutsidePods {
    pub(crate) fn is_empty(&self) -> bool {
        self.addresses.is_empty()
    }

    pub(crate) fn of(&self, pod: &str) -> Option<&HostPort> {
        self.addresses.get(pod)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&String, &HostPort)> {
        self.addresses.iter()
    }

    /// Reads all annotations again, and logs each new problem. Returns whether an address changed.
    ///
    /// The annotation of a Pod has priority over that of a Service that selects only this Pod. The one on the
    /// Service survives when the Pod is replaced: a StatefulSet creates the next Pod without the annotation.
    pub(crate) fn read(&mut self, objects: &Objects, out: &mut Actions) -> bool {
        let mut found: BTreeMap<String, HostPort> = BTreeMap::new();
        let mut problems = BTreeSet::new();
        let pods = objects
            .pods
            .values()
            .filter_map(|pod| Some(("Pod", &pod.name, pod.outside.as_ref()?, &pod.name)));
        let services = objects.services.values().filter_map(|service| {
            let text = service.annotations.get(OUTSIDE)?;
            Some(("Service", &service.name, text, service.selector.get(POD_KEY)?))
        });
        for (kind, name, text, pod) in pods.chain(services) {
            match parse(text) {
                Some(address) => drop(found.entry(pod.clone()).or_insert(address)),
                None => {
                    let shown: String = text.chars().filter(|c| !c.is_control()).take(SHOWN).collect();
                    problems.insert(format!(
                        "{kind} '{name}': annotation {OUTSIDE}: '{shown}' is not HOST:PORT, such as \
                         203.0.113.5:31000 or [2001:db8::5]:31000. The annotation is ignored"
                    ));
                }
            }
        }
        let mut owners: BTreeMap<&HostPort, Vec<&str>> = BTreeMap::new();
        for (pod, address) in &found {
            owners.entry(address).or_default().push(pod);
        }
        let shared = owners.into_iter().filter(|(_, pods)| pods.len() > 1);
        let shared: BTreeSet<HostPort> = shared
            .map(|(address, pods)| {
                problems.insert(format!(
                    "Pods '{}' and '{}' have the same address {address} in the annotation {OUTSIDE}. Clients \
                     outside get neither. Give each Pod its own address",
                    pods[0], pods[1]
                ));
                address.clone()
            })
            .collect();
        found.retain(|_, address| !shared.contains(address));
        for text in problems.difference(&self.problems) {
            out.push(Action::Log { level: Level::Warning, group: None, text: text.clone() });
        }
        self.problems = problems;
        let changed = self.addresses != found;
        self.addresses = found;
        changed
    }
}

/// Parses `HOST:PORT`, with an IPv6 address in brackets.
fn parse(text: &str) -> Option<HostPort> {
    let (host, port) = text.rsplit_once(':')?;
    let port = port.parse().ok().filter(|port| *port > 0)?;
    let host = match host.strip_prefix('[') {
        Some(rest) => rest.strip_suffix(']')?.parse::<Ipv6Addr>().ok()?.to_string(),
        None => host.to_owned(),
    };
    let is_name = host.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'));
    let is_host = (1..=LONGEST_HOST).contains(&host.len()) && (is_name || text.starts_with('['));
    is_host.then_some(HostPort { host, port })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_host_and_a_port() {
        for (text, host, port) in [
            ("203.0.113.5:31000", "203.0.113.5", 31000),
            ("redis-0.example.org:6379", "redis-0.example.org", 6379),
            ("[2001:DB8::5]:1", "2001:db8::5", 1),
        ] {
            assert_eq!(parse(text), Some(HostPort { host: host.to_owned(), port }), "{text}");
        }
        let long = format!("{}:1", "x".repeat(LONGEST_HOST + 1));
        for text in [
            "",
            ":1",
            "a",
            "a:",
            "a:0",
            "a:65536",
            "a b:1",
            "2001:db8::5:1",
            "[a]:1",
            "[::1:1",
            "redis://a:1",
            " a:1",
            &long,
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
