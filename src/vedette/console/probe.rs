//! Questions to one data node or daemon that only read, and that it may refuse.

use std::collections::BTreeSet;

use super::gaps::Reason;
use crate::link::client::{Client, Error, Refusal};
use crate::protocol::resp::Reply;

/// After one question without an answer no further one is sent, so a silent server costs one timeout.
pub(super) struct Probe {
    pub(super) client: Client,
    /// Why the server can't be asked at all.
    pub(super) failure: Option<Reason>,
}

impl Probe {
    pub(super) const fn new(client: Client) -> Self {
        Self { client, failure: None }
    }

    /// `None` if the server refuses the command, or doesn't answer.
    pub(super) async fn ask(&mut self, words: &[&str]) -> Option<Reply> {
        if self.failure.is_some() {
            return None;
        }
        let answer = self.client.ask(words).await;
        self.failure = match &answer {
            Err(Error::Refused(Refusal::NoLogin, _)) => Some(Reason::NoLogin),
            Err(Error::Refused(Refusal::WrongLogin, _)) => Some(Reason::RefusedLogin),
            Err(
                Error::Silent(_)
                | Error::Refused(Refusal::Tls | Refusal::ProtectedMode | Refusal::TooManyClients, _),
            ) => Some(Reason::NoAnswer),
            Ok(_) | Err(Error::Refused(..)) => None,
        };
        answer.ok()
    }

    /// A reply that is a list of texts.
    pub(super) async fn texts(&mut self, words: &[&str]) -> Option<Vec<String>> {
        Some(self.ask(words).await?.elements()?.iter().filter_map(Reply::text).map(str::to_owned).collect())
    }

    pub(super) async fn setting(&mut self, name: &str) -> Option<String> {
        self.texts(&["CONFIG", "GET", name]).await?.into_iter().nth(1)
    }

    /// Whether `user` may send `command`. `None` also from servers before Redis 7, and for a renamed command.
    pub(super) async fn allows(&mut self, user: &str, command: &[&str]) -> Option<bool> {
        let words: Vec<&str> = ["ACL", "DRYRUN", user].into_iter().chain(command.iter().copied()).collect();
        Some(self.ask(&words).await? == Reply::OK)
    }

    pub(super) async fn logins(&mut self) -> Option<Logins> {
        self.ask(&["CLIENT", "LIST"]).await?.text().map(Logins::parse)
    }
}

/// The users of a server's open connections.
#[derive(Debug, Default)]
pub(super) struct Logins {
    pub(super) of_daemons: BTreeSet<String>,
    pub(super) of_replicas: BTreeSet<String>,
    pub(super) of_clients: BTreeSet<String>,
}

impl Logins {
    /// Reads the reply to CLIENT LIST.
    pub(super) fn parse(list: &str) -> Self {
        let mut logins = Self::default();
        for line in list.lines() {
            let field = |name: &str| line.split(' ').find_map(|word| word.strip_prefix(name));
            let Some(user) = field("user=") else { continue };
            let name = field("name=").unwrap_or_default();
            // The connection that asks, and one that has sent nothing, show no need for their user.
            let is_idle = matches!(field("cmd="), Some("client|list" | "client" | "NULL"));
            if name.starts_with("sentinel-") {
                logins.of_daemons.insert(user.to_owned());
            } else if field("flags=").is_some_and(|flags| flags.contains('S')) {
                logins.of_replicas.insert(user.to_owned());
            } else if !is_idle && name != "vedette-marks" {
                logins.of_clients.insert(user.to_owned());
            }
        }
        logins
    }
}
