//! Finds one node of a Redis Cluster, and asks it which nodes it knows.

use super::ask;
use crate::link::client::{Client, Error, Refusal};
use crate::link::login::{Address, Login};
use crate::protocol::cluster::{Node, Nodes, ports_to_try};

/// What a server says about itself, and about all nodes.
pub async fn view(client: &mut Client) -> Result<(Node, Nodes), Error> {
    let reply = ask(client, &["CLUSTER", "NODES"]).await?;
    let nodes = Nodes::parse(reply.text().unwrap_or_default()).map_err(|error| {
        Error::Refused(Refusal::Unreadable, format!("its reply to CLUSTER NODES can't be read: {error}"))
    })?;
    let missing = || Error::other("its reply to CLUSTER NODES has no line with 'myself'".to_owned());
    Ok((nodes.myself().cloned().ok_or_else(missing)?, nodes))
}

/// Where a node may answer. The announced host name may be one for clients outside, so it isn't used.
pub fn addresses(node: &Node, entry: &Address) -> Vec<Address> {
    if node.ip.is_empty() || node.has_no_address {
        return Vec::from_iter((node.is_myself && node.is_primary).then(|| entry.clone()));
    }
    ports_to_try(node.port, entry.1).map(|port| (node.ip.clone(), port)).collect()
}

/// A node that has reported the expected id.
pub struct Reached {
    pub at: Address,
    pub client: Client,
    pub own: Node,
    pub nodes: Nodes,
}

/// Why a node was not found at an address.
pub enum Miss {
    Failed(Error),
    OtherNode,
}

impl Reached {
    /// Tries the addresses in their order.
    pub async fn find(
        login: &Login,
        id: &str,
        addresses: Vec<Address>,
    ) -> Result<Self, Vec<(Address, Miss)>> {
        let mut misses = Vec::new();
        for at in addresses {
            let mut client = login.client(&at);
            match view(&mut client).await {
                Ok((own, nodes)) if own.id == id => return Ok(Self { at, client, own, nodes }),
                Ok(_) => misses.push((at, Miss::OtherNode)),
                Err(error) => misses.push((at, Miss::Failed(error))),
            }
        }
        Err(misses)
    }
}
