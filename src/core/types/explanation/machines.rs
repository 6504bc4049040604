//! Whether a failover would also work if the primary's whole machine were lost. No failover depends on the answer.
//!
//! The servers and daemons on the other machines must be enough by themselves. For example, each of three machines has a
//! server and a daemon, and the daemon beside a replica is down. The two other daemons can replace a primary that crashes,
//! but one of them would be lost with the primary's machine, and the last one has no majority.
//!
//! A group that runs entirely on one machine, such as the demo, isn't meant to survive that loss, so it is exempt.

use std::mem::discriminant;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::commands::host;
use super::facts::Facts;
use super::next_primary::Promotion;
use super::outlook::Outlook;
use super::text::counted;
use super::verdict::Found;

/// The name of the check.
pub(super) const CHECK: &str = "hosts";

/// What identifies a machine. Values of different variants may be the same machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Machine {
    /// The machine of the daemon that reports.
    Local,
    V4(Ipv4Addr),
    V6(Ipv6Addr),
    /// A host name whose address is unknown, or a Kubernetes node.
    Named(String),
}

impl Machine {
    pub(super) fn parse(host: &str) -> Self {
        match host.parse::<IpAddr>().map(|ip| ip.to_canonical()) {
            Ok(ip) if ip.is_loopback() || ip.is_unspecified() => Self::Local,
            Ok(IpAddr::V4(ip)) => Self::V4(ip),
            Ok(IpAddr::V6(ip)) => Self::V6(ip),
            Err(_) if host.is_empty() || host.eq_ignore_ascii_case("localhost") => Self::Local,
            Err(_) => Self::Named(host.to_ascii_lowercase()),
        }
    }

    fn is_distinct_from(&self, other: &Self) -> bool {
        discriminant(self) == discriminant(other) && self != other
    }
}

/// Why clients couldn't write again after the loss of the primary's machine. Neither text has a full stop.
pub(super) struct Shortage {
    pub(super) why: String,
    fix: String,
}

impl Shortage {
    pub(super) fn finding(self, facts: &Facts) -> Found {
        let machine = facts.machine_name(&facts.primary.address);
        Found {
            title: "The group would not survive the loss of the primary's machine",
            why: format!("If {machine} is lost, {}.", self.why),
            remedy: format!("{}.", self.fix),
            command: facts.kubectl(&["get", "pods", "-o", "wide"]),
            short: self.fix,
        }
    }
}

impl Facts {
    fn machine_name<'a>(&'a self, address: &'a str) -> &'a str {
        self.access.machines.get(address).map_or_else(|| host(address), String::as_str)
    }

    fn machine(&self, address: &str) -> Machine {
        match (Machine::parse(self.machine_name(address)), self.daemons.first()) {
            (Machine::Local, Some(own)) => Machine::parse(self.machine_name(&own.address)),
            (machine, _) => machine,
        }
    }

    fn is_beside_primary(&self, address: &str) -> bool {
        self.machine(address) == self.machine(&self.primary.address)
    }

    /// Whether the addresses of the servers and daemons, up or down, show more than one machine.
    pub(super) fn spans_machines(&self) -> bool {
        let replicas = self.replicas.iter().map(|replica| &replica.node.address);
        // The address of a redis-sentinel that reports is the one that the user has typed, which may be a tunnel.
        let daemons = self.daemons.iter().skip(usize::from(self.is_genuine())).map(|daemon| &daemon.address);
        let addresses = std::iter::once(&self.primary.address).chain(replicas).chain(daemons);
        let machines: Vec<Machine> = addresses.map(|at| Machine::parse(self.machine_name(at))).collect();
        machines.iter().any(|one| machines.iter().any(|other| one.is_distinct_from(other)))
    }

    /// The group without the replicas on the primary's machine. `None` if it has none there, or is exempt.
    pub(super) fn with_remote_replicas(&self) -> Option<Self> {
        let is_shared = self.replicas.iter().any(|replica| self.is_beside_primary(&replica.node.address));
        if !is_shared || !self.spans_machines() {
            return None;
        }
        let mut left = self.clone();
        left.replicas.retain(|replica| !self.is_beside_primary(&replica.node.address));
        if let Some(strict) = &mut left.strict {
            strict.counting.retain(|address| !self.is_beside_primary(address));
        }
        Some(left)
    }

    /// What would be missing without the primary's machine. Other checks report a failover that fails in any case.
    pub(super) fn machine_shortage(&self) -> Option<Shortage> {
        if !self.writes.has_primary() || !self.could_promote() || !self.spans_machines() {
            return None;
        }
        self.daemon_shortage().or_else(|| self.replica_shortage())
    }

    fn daemon_shortage(&self) -> Option<Shortage> {
        let voters = self.voters().filter(|daemon| daemon.other_primary.is_none());
        let left = voters.filter(|daemon| !self.is_beside_primary(&daemon.address)).count();
        let needed = self.votes_needed();
        if left >= needed {
            return None;
        }
        let down = self.daemons.iter().find(|daemon| daemon.down && !self.is_beside_primary(&daemon.address));
        let fix = if let Some(daemon) = down {
            format!("Start the daemon {} again, or check the network to it", daemon.address)
        } else if let Some((fix, _)) = self.without_vote() {
            fix
        } else if left >= self.majority {
            format!("Lower the quorum to {left}, or add a daemon on another machine")
        } else {
            "Run at least three daemons, each on a different machine".to_owned()
        };
        let known = counted(self.daemons.len() as u64, "daemon");
        Some(Shortage { why: format!("{left} of {known} could vote, and a failover needs {needed}"), fix })
    }

    fn replica_shortage(&self) -> Option<Shortage> {
        // The replicas of a new primary report one after the other.
        if self.is_settling() || self.activity.is_acting() {
            return None;
        }
        let left = self.with_remote_replicas()?;
        if matches!(self.worst_outlook(Promotion::Failover), Some(Outlook::Refuses(_))) {
            return None;
        }
        let why = left.why_replicas_fail()?;
        let fix = match left.replicas.iter().find(|replica| replica.node.down) {
            Some(replica) => format!("Start {} again, or check the network to it", replica.node.address),
            None => "Move the replicas on the primary's machine to other machines".to_owned(),
        };
        Some(Shortage { why, fix })
    }

    /// Why these replicas wouldn't yield a primary that accepts writes.
    fn why_replicas_fail(&self) -> Option<String> {
        if self.fit().next().is_none() || self.all_fit_refuse() {
            return Some("no replica on another machine could be promoted".to_owned());
        }
        if let Some(strict) = self.strict_in_force()
            && strict.counting.len() < strict.needed()
        {
            let left = counted(strict.counting.len() as u64, "server");
            return Some(format!("{left} would remain, and strict mode must compare {}", strict.needed()));
        }
        match self.worst_outlook(Promotion::Failover)? {
            Outlook::Refuses(why) => Some(why.text()),
            Outlook::Accepts | Outlook::Unknown(_) => None,
        }
    }
}

/// A title and the reason, if a failover would fail because of where the servers and daemons run.
pub(super) fn misplacement(facts: &Facts) -> Option<(&'static str, String)> {
    if let Some(address) = facts.ambiguous_server() {
        let why = format!("{address} is a loopback address, but the group runs on several machines");
        return Some(("Watching; a failover would fail", why));
    }
    let shortage = facts.machine_shortage()?;
    // A fault that also follows a mere crash of the primary comes first.
    if matches!(facts.settled_outlook(), Some(Outlook::Refuses(_))) {
        return None;
    }
    Some(("Watching; a failover would fail if the primary's machine were lost", shortage.why))
}

#[cfg(test)]
mod tests;
