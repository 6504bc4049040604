//! Checks of the addresses and ids by which the members know each other.

use super::commands::host;
use super::facts::{Facts, Node};
use super::machines::Machine;
use super::verdict::{Found, Severity, Verdict, advice};

pub(super) fn is_loopback(address: &str) -> bool {
    !host(address).is_empty() && Machine::parse(host(address)) == Machine::Local
}

impl Facts {
    /// The loopback address of a server that is or may become the primary, in a group on several machines.
    ///
    /// Each daemon reaches a different server at that address, so a failover can leave two primaries.
    pub(super) fn ambiguous_server(&self) -> Option<&str> {
        // A replica that is down for this daemon and linked to the primary may be promoted by another daemon.
        let replicas = self.replicas.iter().filter(|one| one.priority != 0 && (!one.node.down || one.online));
        // With Leases the addresses come from the Pods, so the primary's list doesn't matter.
        let doubled = if self.access.kubernetes.is_none() { self.doubled_address.as_ref() } else { None };
        let mut all = std::iter::once(&self.primary.address)
            .chain(replicas.map(|one| &one.node.address))
            .chain(doubled);
        let address = all.find(|address| is_loopback(address))?;
        self.spans_machines().then_some(address.as_str())
    }
}

fn ambiguous(facts: &Facts, address: &str) -> Found {
    let short = if address == facts.primary.address {
        "Monitor the primary at an address that all machines reach"
    } else {
        "Set replica-announce-ip on each server to an address that all machines reach"
    };
    Found {
        title: "A server is known by a loopback address",
        why: format!(
            "The group runs on several machines, and {address} means a different server on each of them. A failover \
             can leave two primaries, or none."
        ),
        remedy: format!(
            "{short}. Then send SENTINEL RESET to one daemon after the other, so that they forget {address}."
        ),
        command: if facts.access.kubernetes.is_none() { facts.reset_sentinels() } else { String::new() },
        short: short.to_owned(),
    }
}

pub(super) fn addresses(facts: &Facts) -> Verdict {
    if let Some(address) = facts.ambiguous_server() {
        return Verdict::Found(Severity::Fails, ambiguous(facts, address));
    }
    let nodes = std::iter::once(&facts.primary).chain(facts.replicas.iter().map(|replica| &replica.node));
    // The first daemon is the one that reports. How the others reach it is known only to them.
    let all: Vec<&str> = nodes
        .map(|node| node.address.as_str())
        .chain(facts.daemons.iter().skip(1).map(|daemon| daemon.address.as_str()))
        .collect();
    let local = all.iter().find(|address| is_loopback(address));
    match local.filter(|_| all.iter().any(|address| !is_loopback(address))) {
        None => Verdict::Passed,
        Some(address) => advice(
            "An address is only valid on its own host",
            format!("{address} is announced, but other members are on other hosts."),
            "Announce an address that all hosts reach: replica-announce-ip, or sentinel announce-ip.",
        ),
    }
}

/// Behind NAT a member announces an address that only its own host knows.
pub(super) fn unreachable(facts: &Facts) -> Verdict {
    if let Some(address) = &facts.doubled_address {
        return advice(
            "Two data nodes announce the same address",
            format!(
                "The primary lists {address} twice, or as its own replica. Only one node is monitored there."
            ),
            "Set replica-announce-ip and replica-announce-port on each replica to the address that all hosts reach.",
        );
    }
    let never_replied = |node: &Node| node.down && node.last_reply.is_none() && !node.replies_with_errors;
    if let Some(replica) = facts.replicas.iter().find(|one| one.online && never_replied(&one.node)) {
        let at = &replica.node.address;
        return advice(
            "A replica announces an address that doesn't work",
            format!(
                "The primary has a working replica that announces {at}. Nothing replies to this daemon there."
            ),
            "Set replica-announce-ip and replica-announce-port there to the address that all hosts reach.",
        );
    }
    let Some(daemon) = facts.uncounted.iter().find(|daemon| !daemon.has_own_id) else {
        return Verdict::Passed;
    };
    advice(
        "A daemon announces an address that doesn't work",
        format!("A daemon announces {}. It doesn't reply there, so its vote doesn't count.", daemon.address),
        "Set 'sentinel announce-ip' and 'sentinel announce-port' there to the address that all hosts reach.",
    )
}

/// Two daemons with one id count as one.
pub(super) fn same_id(facts: &Facts) -> Verdict {
    let Some(daemon) = facts.uncounted.iter().find(|daemon| daemon.has_own_id) else {
        return Verdict::Passed;
    };
    advice(
        "Two daemons have the same id",
        format!("{} has the id of the daemon that reports. Neither counts the other.", daemon.address),
        "Remove the line 'sentinel myid' from the copied configuration file, and restart that daemon.",
    )
}
