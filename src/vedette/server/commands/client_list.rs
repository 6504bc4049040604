//! CLIENT LIST.

use std::collections::BTreeSet;

use bytes::Bytes;
use tokio::time::Instant;

use super::client_filter::Filter;
use super::{integer, is, show};
use crate::protocol::resp::Reply;
use crate::server::client::Client;
use crate::server::describe;
use crate::server::inner::Inner;
use crate::types::ids::ClientId;

/// Longest list, in bytes. It is enough for ten thousand clients with names of usual length.
const LONGEST_LIST: usize = 8 * 1024 * 1024;

/// Types of clients in CLIENT LIST and CLIENT KILL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClientType {
    /// Without subscriptions.
    Normal,
    /// With subscriptions.
    PubSub,
    /// Replication. No client of this daemon is of this type.
    Replication,
}

impl ClientType {
    /// Parses a type.
    pub(super) fn parse(word: &[u8]) -> Result<Self, Reply> {
        if is(word, "normal") {
            Ok(Self::Normal)
        } else if is(word, "pubsub") {
            Ok(Self::PubSub)
        } else if is(word, "master") || is(word, "replica") || is(word, "slave") {
            Ok(Self::Replication)
        } else {
            Err(Reply::error(format!("ERR Unknown client type '{}'", show(word))))
        }
    }

    /// Whether a client is of this type.
    pub(super) fn matches(self, client: &Client) -> bool {
        match self {
            Self::Normal => client.subscription_count() == 0,
            Self::PubSub => client.subscription_count() > 0,
            Self::Replication => false,
        }
    }
}

/// `CLIENT LIST [TYPE type | ID id ... | option value ...]`.
pub(super) fn list(server: &Inner, caller: &Client, args: &[Bytes]) -> Result<Reply, Reply> {
    let clients = server.clients.borrow();
    let mut text = String::new();
    let mut add = |client: &Client| {
        if text.len() <= LONGEST_LIST {
            text.push_str(&describe::line(client));
            text.push('\n');
        }
    };
    match &args[2..] {
        [] => clients.values().for_each(|client| add(client)),
        [option, kind] if is(option, "type") => {
            let kind = ClientType::parse(kind)?;
            clients.values().filter(|client| kind.matches(client)).for_each(|client| add(client));
        }
        [option, ids @ ..] if is(option, "id") && !ids.is_empty() => {
            // Each id counts once, so that a short request can't cause a very long reply.
            let mut seen = BTreeSet::new();
            let mut wanted = Vec::new();
            for id in ids {
                let id = integer(id).ok_or(Reply::err("ERR Invalid client ID"))?;
                if seen.insert(id) {
                    wanted.push(id);
                }
            }
            for id in wanted {
                if let Some(client) = u64::try_from(id).ok().and_then(|id| clients.get(&ClientId(id))) {
                    add(client);
                }
            }
        }
        rest => {
            let filter = Filter::parse(server, caller.id, false, rest)?;
            let now = Instant::now();
            clients.values().filter(|client| filter.matches(client, now)).for_each(|client| add(client));
        }
    }
    if text.len() > LONGEST_LIST {
        return Err(Reply::error(format!(
            "ERR the list is longer than {LONGEST_LIST} bytes: select fewer clients with TYPE or ID"
        )));
    }
    Ok(Reply::Verbatim(Bytes::from(text)))
}
