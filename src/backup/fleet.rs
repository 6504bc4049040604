//! Finds a group's data nodes by a daemon, and tells the daemons about a backup.

use futures_util::future::join_all;

use super::node::Node;
use super::{Error, Progress};
use crate::link::client::{self, Client, Refusal};
pub use crate::link::login::{Address, Login};
use crate::protocol::instance_flags::CLOSED;
use crate::protocol::resp::Reply;
use crate::types::text::with_port;

/// Most replicas or daemons of a group that are contacted.
pub(super) const MOST_MEMBERS: usize = 32;

/// Connects to a data node, and reads its INFO.
pub(super) async fn examine(login: &Login, address: &Address) -> Result<(Client, Node), NoInfo> {
    let (mut client, name) = (login.client(address), with_port(&address.0, address.1));
    let reply = ask_twice(&mut client, &["INFO"]).await.map_err(|error| NoInfo(name.clone(), error))?;
    Ok((client, Node::new(&name, &reply)))
}

/// Repeats a question if its connection has broken.
async fn ask_twice(client: &mut Client, words: &[&str]) -> Result<Reply, client::Error> {
    match client.ask(words).await {
        Err(client::Error::Silent(error)) if error.kind() != std::io::ErrorKind::TimedOut => {
            client.ask(words).await
        }
        answer => answer,
    }
}

/// A data node, and why there is no INFO from it.
pub(super) struct NoInfo(String, pub(super) client::Error);

impl From<NoInfo> for Error {
    fn from(NoInfo(node, error): NoInfo) -> Self {
        explain(&node, "INFO", &error)
    }
}

/// The error for a request that a data node has refused or not answered.
pub(super) fn explain(server: &str, command: &str, error: &client::Error) -> Error {
    explain_with(["data nodes", "--node"], server, command, error)
}

/// `owners` are the servers that share a login, and `prefix` begins its options.
fn explain_with([owners, prefix]: [&str; 2], server: &str, command: &str, error: &client::Error) -> Error {
    let kind = error.refusal();
    let scope = if kind == Some(Refusal::Tls) {
        "; --tls node or --tls vedettes limits TLS to one kind of server"
    } else {
        ""
    };
    let hint = if kind == Some(Refusal::WrongLogin) {
        Some(format!("the {owners}' login: {prefix}-user, {prefix}-pass-file"))
    } else {
        error.hint(&format!("{prefix}-pass-file"))
    };
    let hint = hint.map(|hint| format!(" ({hint}{scope})")).unwrap_or_default();
    let Some(kind) = kind.filter(|kind| *kind != Refusal::Tls) else {
        return Error::NoAnswer(format!("{server} doesn't answer: {error}{hint}"));
    };
    let text = format!("{server} refuses {command}: {error}{hint}");
    if kind.is_about_login() { Error::NoAnswer(text) } else { Error::Failed(text) }
}

/// Why a question to a daemon has no answer.
pub(super) enum AskError {
    /// The server doesn't know SENTINEL, so it may be a data node.
    NoDaemon(Error),
    Other(Error),
}

impl From<AskError> for Error {
    fn from((AskError::NoDaemon(error) | AskError::Other(error)): AskError) -> Self {
        error
    }
}

/// One daemon: a vedette or a Sentinel.
#[derive(Clone)]
pub struct Fleet {
    pub at: Address,
    pub login: Login,
}

/// The data nodes that a command may use.
#[derive(Clone)]
pub enum Nodes {
    OfGroup(Fleet, String),
    One(Address),
    /// A shard of a Redis Cluster. A replica that hasn't reached `offset` may have the keys of other slots.
    Shard {
        primary: Address,
        replicas: Vec<Address>,
        offset: u64,
    },
}

impl Nodes {
    /// The primary that the daemon names, or the one node.
    pub(super) async fn primary(&self) -> Result<Address, AskError> {
        let (fleet, group) = match self {
            Self::OfGroup(fleet, group) => (fleet, group),
            Self::One(address) | Self::Shard { primary: address, .. } => return Ok(address.clone()),
        };
        let reply = fleet.ask("GET-MASTER-ADDR-BY-NAME", group).await?;
        let named = reply.elements().and_then(|words| {
            let [host, port] = words else { return None };
            Some((host.text()?.to_owned(), port.text()?.parse().ok()?))
        });
        named.ok_or_else(|| {
            AskError::Other(Error::Usage(format!("{} monitors no group '{group}'", fleet.name())))
        })
    }

    /// The replicas that aren't down for the daemon.
    pub(super) async fn replicas(&self) -> Result<Vec<Address>, Error> {
        match self {
            Self::OfGroup(fleet, group) => Ok(members(&fleet.ask("REPLICAS", group).await?)),
            Self::One(_) => Ok(Vec::new()),
            Self::Shard { replicas, .. } => Ok(replicas.clone()),
        }
    }
}

impl Fleet {
    fn name(&self) -> String {
        format!("the daemon {}", with_port(&self.at.0, self.at.1))
    }

    fn explain(&self, command: &str, error: &client::Error) -> Error {
        explain_with(["daemons", "--sentinel"], &self.name(), command, error)
    }

    async fn ask(&self, subcommand: &str, group: &str) -> Result<Reply, AskError> {
        ask_twice(&mut self.login.client(&self.at), &["SENTINEL", subcommand, group]).await.map_err(|error| {
            let explained = self.explain(&format!("SENTINEL {subcommand}"), &error);
            if error.refusal() == Some(Refusal::UnknownCommand) {
                let hint = "; a single server, or a node of a cluster, belongs in --node";
                AskError::NoDaemon(explained.map(|text| text + hint))
            } else {
                AskError::Other(explained)
            }
        })
    }

    /// Whether the daemon lists this node in the group.
    pub async fn has_node(&self, group: &str, node: &Address) -> bool {
        let nodes = Nodes::OfGroup(self.clone(), group.to_owned());
        let replicas = self.ask("REPLICAS", group).await;
        let listed =
            replicas.iter().flat_map(|reply| reply.elements().unwrap_or_default()).filter_map(address);
        listed.chain(nodes.primary().await).any(|member| member == *node)
    }

    /// The other daemons of the group that aren't down.
    pub(super) async fn others(&self, group: &str) -> Result<Vec<Address>, Error> {
        Ok(members(&self.ask("SENTINELS", group).await?))
    }

    /// Sends a report to all daemons of the group. A Sentinel doesn't know the command, which is no error.
    pub async fn report(&self, group: &str, report: &str, progress: &dyn Progress) {
        let others = self.others(group).await;
        let daemons = others.iter().flatten().cloned().chain([self.at.clone()]);
        let send = async |at: Address| {
            let daemon = Self { at, login: self.login.clone() };
            match daemon.login.client(&daemon.at).ask(&["SENTINEL", "BACKUP-REPORT", group, report]).await {
                Err(client::Error::Refused(Refusal::UnknownSubcommand, _)) => None,
                answer => answer.err().map(|error| daemon.explain("SENTINEL BACKUP-REPORT", &error)),
            }
        };
        let missed = join_all(daemons.map(send)).await;
        if let Some(error) = missed.into_iter().flatten().next().or(others.err()) {
            progress.note(&format!("Not all daemons know the result: {error}"));
        }
    }
}

/// The addresses of the replicas or daemons that are up. A closed replica disconnects most users,
/// but not their replication, so it counts if there is no other one.
fn members(reply: &Reply) -> Vec<Address> {
    let with = |fits: fn(&str) -> bool| -> Vec<Address> {
        let all = reply.elements().unwrap_or_default().iter();
        let all = all.filter(|member| fits(member.field("flags").unwrap_or_default()));
        all.filter_map(address).take(MOST_MEMBERS).collect()
    };
    let up = with(|flags| !flags.contains("s_down"));
    if up.is_empty() { with(|flags| flags.contains(CLOSED)) } else { up }
}

fn address(member: &Reply) -> Option<Address> {
    Some((member.field("ip")?.to_owned(), member.field("port")?.parse().ok()?))
}
