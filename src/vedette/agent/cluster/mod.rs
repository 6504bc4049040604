//! `vedette boot`, `ready` and `leave` for the nodes of a Redis Cluster. They need neither a daemon nor the operator.

mod boot;
mod empty;
mod leave;
mod moving;
mod peers;
mod ready;
mod rejoin;
mod settings;

use std::io::{self, Write as _};

pub use self::boot::ClusterBootArgs;
pub(super) use self::boot::boot;
pub use self::leave::leave_cluster;
pub use self::ready::ready_in_cluster;
use crate::link::client::{Client, Error};
use crate::link::cluster::view;
use crate::protocol::cluster::{Node, Nodes};

/// The reply to a command, as text.
async fn text(client: &mut Client, words: &[&str]) -> Result<String, Error> {
    let reply = client.ask(words).await?;
    let text = reply.text().map(str::to_owned);
    text.ok_or_else(|| Error::other(format!("the reply to {} is not text", words.join(" "))))
}

/// Whether more than half of the primaries with slots pass `test`. A failover needs the votes of so many.
fn is_majority(nodes: &Nodes, test: impl Fn(&Node) -> bool) -> bool {
    let voters = || nodes.0.iter().filter(|node| node.is_primary && !node.slots.is_empty());
    voters().filter(|node| test(node)).count() * 2 > voters().count()
}

/// How messages name a node.
fn label(node: &Node) -> String {
    format!("'{}'", node.nodename.as_ref().or(node.hostname.as_ref()).unwrap_or(&node.id))
}

/// Writes a line of `vedette boot` to the container's log.
fn log(text: &str) {
    let _ = io::stderr().lock().write_all(format!("vedette boot: {text}\n").as_bytes());
}
