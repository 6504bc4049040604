//! Finds the primary, and an address of it that all machines can use.

use std::collections::BTreeSet;
use std::fs;
use std::net::Ipv4Addr;

use super::Error;
use super::connect::{Connector, Node, Place};
use crate::dns;

/// Limit for a chain of replicas.
const MOST_HOPS: usize = 8;
/// Limit for the replicas that are asked, and for the addresses of a name or of this machine that are tried.
const MOST_TRIED: usize = 16;
/// Linux lists the IPv4 addresses of this machine here.
const LOCAL_ADDRESSES: &str = "/proc/net/fib_trie";

pub(super) struct Primary {
    /// Its `place` is the address for the configuration file.
    pub(super) node: Node,
    /// The replicas that have answered.
    pub(super) replicas: Vec<Node>,
    /// Sentences about what is unusual.
    pub(super) notes: Vec<String>,
}

impl Primary {
    /// Whether a member is known by a host name, which the daemon then has to resolve.
    pub(super) fn uses_names(&self) -> bool {
        let followed = self.replicas.iter().filter_map(Node::follows);
        self.node.place.is_name()
            || self.node.replicas().into_iter().chain(followed).any(|place| place.is_name())
    }
}

pub(super) async fn find(given: &Place, connector: &Connector) -> Result<Primary, Error> {
    if given.host.is_empty() {
        let text =
            "name the primary as HOST:PORT, not by a URL or a path. A password belongs in --node-pass-file";
        return Err(Error(text.to_owned()));
    }
    let mut notes = Vec::new();
    let (mut node, name) = follow(given, connector, &mut notes).await?;
    let listed = node.replicas();
    let mut replicas = Vec::new();
    for place in listed.iter().take(MOST_TRIED) {
        if place.is_local() && !node.place.is_local() {
            notes.push(format!(
                "A replica announces {place}, which other machines can't use. Set its replica-announce-ip."
            ));
        }
        match connector.node(&place.clone().seen_from(&node.place)).await {
            Ok(replica) => replicas.push(replica),
            Err(error) => notes.push(format!("The daemon can't promote this replica: {error}.")),
        }
    }
    if listed.len() > MOST_TRIED {
        notes.push(format!("Only {MOST_TRIED} of the {} replicas are checked.", listed.len()));
    }
    if node.place.is_local() {
        node = for_other_machines(node, &replicas, connector, &mut notes).await?;
    } else if name.is_name() && listed.iter().any(Place::is_name) {
        // A group that announces names has addresses that can change.
        node.place = name;
    }
    Ok(Primary { node, replicas, notes })
}

/// Follows replicas to their primary. Also returns the primary's address before it was resolved.
async fn follow(
    given: &Place,
    connector: &Connector,
    notes: &mut Vec<String>,
) -> Result<(Node, Place), Error> {
    let (mut node, mut name) = (resolve(given, connector).await?, given.clone());
    for _ in 0..MOST_HOPS {
        let Some(next) = node.follows() else { return Ok((node, name)) };
        let next = next.seen_from(&node.place);
        let found = resolve(&next, connector).await;
        node = found.map_err(|error| Error(format!("{name} is a replica of {next}, and {error}")))?;
        notes.push(format!("{name} is a replica of {next}."));
        name = next;
    }
    Err(Error(format!(
        "{given} is a replica, and {MOST_HOPS} steps lead to no primary: the replicas follow each other"
    )))
}

/// The node at the first address of its host that answers. Loopback addresses come last.
async fn resolve(place: &Place, connector: &Connector) -> Result<Node, Error> {
    let unknown =
        |reason: &dyn std::fmt::Display| Error(format!("'{}' can't be resolved: {reason}", place.host));
    let mut addresses = dns::lookup(&place.host, place.port).await.map_err(|error| unknown(&error))?;
    addresses.sort_by_key(|address| (address.ip().is_loopback(), address.is_ipv6()));
    let mut first_error = None;
    for address in addresses.into_iter().take(MOST_TRIED) {
        match connector.node(&Place { host: address.ip().to_string(), port: place.port }).await {
            Ok(node) => return Ok(node),
            Err(error) => drop(first_error.get_or_insert(error)),
        }
    }
    Err(first_error.unwrap_or_else(|| unknown(&"it has no address")))
}

/// Replaces a loopback address, which the daemon would announce to clients and to other daemons. It stays if the whole
/// group is on this machine.
async fn for_other_machines(
    node: Node,
    replicas: &[Node],
    connector: &Connector,
    notes: &mut Vec<String>,
) -> Result<Node, Error> {
    let (listed, at) = (node.replicas(), node.place.clone());
    let remote = listed.iter().find(|place| !place.is_local());
    let mut candidates: BTreeSet<Place> =
        replicas.iter().filter_map(Node::follows).filter(|place| !place.is_local()).collect();
    if candidates.is_empty() && (listed.is_empty() || remote.is_some()) {
        let own = own_addresses(&fs::read_to_string(LOCAL_ADDRESSES).unwrap_or_default());
        candidates.extend(own.into_iter().map(|ip| Place { host: ip.to_string(), port: at.port }));
    }
    let mut found = Vec::new();
    for place in candidates.iter().take(MOST_TRIED) {
        found.extend(resolve(place, connector).await.ok().filter(|other| other.is_same(&node)));
    }
    found.retain(|other| !other.place.is_local());
    found.dedup_by(|one, other| one.place == other.place);
    let places = found.iter().map(|other| other.place.to_string()).collect::<Vec<_>>().join(" or ");
    match (found.pop(), found.is_empty(), remote) {
        (Some(only), true, _) => {
            notes.push(format!("Other machines can't use {at}. The file names the same server as {places}."));
            Ok(only)
        }
        (Some(_), false, _) => Err(Error(format!(
            "other machines can't use {at}. Name the primary by the address that they reach: {places}"
        ))),
        (None, _, Some(replica)) => Err(Error(format!(
            "other machines, such as that of the replica {replica}, can't use {at}. Name the primary by an address \
             that they reach"
        ))),
        (None, _, None) => {
            notes.push(format!(
                "{at} is a loopback address, so this file is only good for a trial on this machine. For three \
                 machines, let the primary accept them ('bind', and a password or 'protected-mode no'), remove the \
                 file, and name the primary by an address that they reach."
            ));
            Ok(node)
        }
    }
}

/// The addresses of this machine except loopback. In the kernel's list, the kind of an address follows it.
fn own_addresses(list: &str) -> BTreeSet<Ipv4Addr> {
    let pairs = list.lines().zip(list.lines().skip(1));
    let local = pairs.filter(|(_, kind)| kind.trim() == "/32 host LOCAL");
    let addresses = local.filter_map(|(line, _)| line.rsplit(' ').next()?.parse::<Ipv4Addr>().ok());
    addresses.filter(|ip| !ip.is_loopback()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_addresses_are_neither_loopback_nor_broadcast() {
        let list = "Main:\n  |-- 10.0.0.5\n     /32 host LOCAL\n  |-- 10.0.0.255\n     /32 link BROADCAST\n  \
                    |-- 127.0.0.1\n     /32 host LOCAL\nLocal:\n  |-- 10.0.0.5\n     /32 host LOCAL\n";
        assert_eq!(Vec::from_iter(own_addresses(list)), [Ipv4Addr::new(10, 0, 0, 5)]);
    }
}
