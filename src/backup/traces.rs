//! What tells a running group from another of the same name: its replication ids and its addresses.
//!
//! A failover or a restart keeps the addresses, and a move keeps the id. The previous id is no trace: a test system that
//! was restored from a snapshot has it, too.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;

use super::fleet::{Login, Nodes, examine};
use super::layout::Layout;
use super::node::Node;
use crate::types::text::with_port;

/// So many shards of a cluster are enough to recognize it.
const MOST_SHARDS: usize = 16;

#[derive(Clone, Debug, Default)]
pub struct Traces {
    /// The name for a new origin: the address of the primary, or of the named node.
    pub(super) name: String,
    pub(super) all: BTreeSet<String>,
    /// A data node has answered.
    pub(super) is_complete: bool,
}

fn machine() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// Each machine has its own loopback addresses.
fn address(host: &str, port: u16) -> String {
    let host = if host.eq_ignore_ascii_case("localhost") { "127.0.0.1" } else { host };
    if host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback() || ip.is_unspecified()) {
        format!("{}@{}", with_port(host, port), machine())
    } else {
        with_port(host, port)
    }
}

pub(super) fn is_loopback(host: &str) -> bool {
    address(host, 0).contains('@')
}

/// A host in the INFO of the node at `dialed`. A loopback address there means the node's machine.
pub(super) fn seen_from_here<'a>(host: &'a str, dialed: &'a str) -> &'a str {
    if is_loopback(host) && !is_loopback(dialed) { dialed } else { host }
}

impl Traces {
    pub(super) fn of_file(path: &Path) -> Self {
        let name = format!("{}@{}", path.display(), machine());
        Self { all: [name.clone()].into(), name, is_complete: true }
    }

    /// A daemon or a node that doesn't answer only leaves fewer traces.
    pub async fn of(nodes: &Nodes, login: &Login) -> Self {
        let mut traces = Self::default();
        if let Nodes::OfGroup(fleet, group) = nodes {
            traces.name = format!("{}/{group}", address(&fleet.at.0, fleet.at.1));
            traces.all.insert(traces.name.clone());
        }
        let Ok(primary) = nodes.primary().await else { return traces };
        traces.name = address(&primary.0, primary.1);
        let replicas = nodes.replicas().await.unwrap_or_default();
        traces.all.extend(replicas.iter().chain([&primary]).map(|(host, port)| address(host, *port)));
        let Ok((_, node)) = examine(login, &primary).await else { return traces };
        traces.add(&node, &primary.0);
        if node.is_in_cluster()
            && let Ok(layout) = Layout::read(login, &primary).await
        {
            for owner in layout.0.iter().take(MOST_SHARDS) {
                traces.all.insert(address(&owner.address.0, owner.address.1));
                traces.add(&owner.node, &owner.address.0);
            }
        }
        traces
    }

    /// `dialed` is the node's host.
    fn add(&mut self, node: &Node, dialed: &str) {
        let info = node.parsed();
        self.is_complete = true;
        self.all.extend((!info.replication_id.is_empty()).then(|| info.replication_id.to_owned()));
        for (host, port) in
            info.replicas.iter().map(|replica| (replica.host, replica.port)).chain(info.primary)
        {
            self.all.insert(address(seen_from_here(host, dialed), port));
        }
    }
}
