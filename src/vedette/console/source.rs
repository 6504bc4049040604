//! One daemon as the source of all answers: a vedette, or a genuine Sentinel.

use super::connection::ConnectArgs;
use super::{Failure, sentinel};
use crate::agent::unmoved;
use crate::link::client::{Client, Error, Refusal};
use crate::protocol::resp::Reply;
use crate::types::explanation::{Access, Explanation, GroupDetails};
use crate::types::history::FailoverRecord;
use crate::types::text::with_port;

/// What the user can do about a daemon's error, in parentheses. Empty if nothing is known.
pub(super) fn hint(error: &Error) -> String {
    let hint = match error.refusal() {
        Some(Refusal::NoLogin) => {
            "the daemons' login is missing: give the password in --sentinel-pass-file, \
                                   VEDETTE_SENTINEL_PASS or REDISCLI_AUTH; a file must not be empty"
                .to_owned()
        }
        Some(Refusal::WrongLogin) => "the daemons' login: --sentinel-user, --sentinel-pass-file".to_owned(),
        _ => error.hint("--sentinel-pass-file").unwrap_or_default(),
    };
    if hint.is_empty() { hint } else { format!(" ({hint})") }
}

pub(super) struct Source {
    client: Client,
    /// The daemon's address.
    pub(super) at: String,
    /// The daemon is a redis-sentinel or valkey-sentinel: it doesn't support SENTINEL EXPLAIN.
    pub(super) is_genuine: bool,
    /// How this command reaches it. A genuine Sentinel doesn't tell that, nor whether its data nodes need a password.
    pub(super) access: Access,
}

impl Source {
    pub(super) fn new(connect: &ConnectArgs) -> Result<Self, Failure> {
        let (host, port) = connect.address()?;
        let client = connect.client()?;
        let files = connect.tls_files().into_iter();
        let files = files.map(|(option, path)| (option.to_owned(), path.display().to_string()));
        let tls = client.tls.as_ref().map(|_| files.collect());
        let access = Access { daemon_password: !client.passwords.is_empty(), tls, ..Access::default() };
        Ok(Self { client, at: with_port(&host, port), is_genuine: false, access })
    }

    /// Sends a command. The inner error is the daemon's error reply. The outer error is a failure of the
    /// connection, the login or an ACL check.
    pub(super) async fn ask(&mut self, words: &[&str]) -> Result<Result<Reply, String>, Failure> {
        let answer = self.client.ask(words).await;
        let hint = answer.as_ref().err().map(hint).unwrap_or_default();
        match answer {
            Ok(reply) => Ok(Ok(reply)),
            Err(Error::Refused(kind, text)) if kind.is_about_login() || kind == Refusal::Tls => {
                Err(Failure::NoAnswer(format!("{} refuses: {text}{hint}", self.at)))
            }
            Err(Error::Refused(_, text)) => Ok(Err(text)),
            Err(Error::Silent(error)) => {
                Err(Failure::NoAnswer(format!("no daemon answers at {}: {error}{hint}", self.at)))
            }
        }
    }

    /// The explanation of one group, or of all.
    pub(super) async fn explain(&mut self, group: Option<&str>) -> Result<Vec<Explanation>, Failure> {
        Ok(self.details(group).await?.into_iter().map(|details| details.explanation).collect())
    }

    /// The same, with the backups. A genuine Sentinel and an older vedette say nothing about them.
    pub(super) async fn details(&mut self, group: Option<&str>) -> Result<Vec<GroupDetails>, Failure> {
        if !self.is_genuine {
            let words = ["SENTINEL", "EXPLAIN", group.unwrap_or_default()];
            match self.ask(&words[..2 + usize::from(group.is_some())]).await? {
                Ok(reply) => return self.explanations(&reply),
                Err(text) if Refusal::of(&text).is_unknown() => self.is_genuine = true,
                Err(text) => return Err(self.unknown_group(group, &text).await),
            }
        }
        let found = sentinel::explain(self, group).await?;
        if found.is_empty() && group.is_some() {
            return Err(self.unknown_group(group, "").await);
        }
        Ok(found.into_iter().map(|explanation| GroupDetails { explanation, backup: None }).collect())
    }

    /// The explanation of one group.
    pub(super) async fn explain_one(&mut self, group: &str) -> Result<Explanation, Failure> {
        Ok(self.details_of(group).await?.explanation)
    }

    /// The explanation of one group, with its backups.
    pub(super) async fn details_of(&mut self, group: &str) -> Result<GroupDetails, Failure> {
        let found = self.details(Some(group)).await?.pop();
        found.ok_or_else(|| Failure::Usage(format!("no group is named '{group}'")))
    }

    /// The failovers that the daemon has seen, the latest first. `None` from a genuine Sentinel, which keeps
    /// none.
    pub(super) async fn history(
        &mut self,
        group: Option<&str>,
    ) -> Result<Option<Vec<FailoverRecord>>, Failure> {
        let words = ["SENTINEL", "HISTORY", group.unwrap_or_default()];
        match self.ask(&words[..2 + usize::from(group.is_some())]).await? {
            Ok(reply) => {
                let texts = reply.elements().unwrap_or_default().iter().filter_map(Reply::text);
                let records = texts.map(serde_json::from_str).collect::<Result<_, _>>();
                records.map(Some).map_err(|error| self.unreadable(&error))
            }
            Err(text) if Refusal::of(&text).is_unknown() => Ok(None),
            Err(text) => Err(Failure::Refused(text)),
        }
    }

    /// As [`Self::history`], without the records that only tell of discarded writes.
    pub(super) async fn failovers(
        &mut self,
        group: Option<&str>,
    ) -> Result<Option<Vec<FailoverRecord>>, Failure> {
        Ok(self
            .history(group)
            .await?
            .map(|all| all.into_iter().filter(FailoverRecord::is_failover).collect()))
    }

    /// See [`unmoved::clients`].
    pub(super) async fn unmoved_clients(&mut self, group: &str) -> Vec<String> {
        if self.is_genuine { Vec::new() } else { unmoved::clients(&mut self.client, group).await }
    }

    fn explanations(&self, reply: &Reply) -> Result<Vec<GroupDetails>, Failure> {
        let all = reply.elements().unwrap_or(std::slice::from_ref(reply));
        let texts = all.iter().filter_map(Reply::text);
        texts.map(serde_json::from_str).collect::<Result<_, _>>().map_err(|error| self.unreadable(&error))
    }

    fn unreadable(&self, error: &serde_json::Error) -> Failure {
        Failure::NoAnswer(format!(
            "{} is another version of vedette, and its reply can't be read: {error}",
            self.at
        ))
    }

    /// The error for an unknown group. It lists the groups that exist.
    async fn unknown_group(&mut self, group: Option<&str>, text: &str) -> Failure {
        let Some(group) = group.filter(|_| text.is_empty() || text.contains("No such master")) else {
            return Failure::Refused(text.to_owned());
        };
        let known = match self.ask(&["SENTINEL", "MASTERS"]).await {
            Ok(Ok(reply)) => sentinel::names(&reply),
            Ok(Err(_)) | Err(_) => Vec::new(),
        };
        let names = match &known[..] {
            [] => "none is monitored".to_owned(),
            known if known.len() > 10 => {
                format!("{} and {} more exist", known[..10].join(", "), known.len() - 10)
            }
            known => format!("known: {}", known.join(", ")),
        };
        Failure::Usage(format!("no group is named '{group}'; {names}"))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;
    use tokio::net::TcpListener;

    use super::*;
    use crate::link::Login;

    #[tokio::test]
    async fn a_missing_password_gets_a_hint() {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = Login::default().client(&("127.0.0.1".to_owned(), server.local_addr().unwrap().port()));
        let mut source = Source { client, at: String::new(), is_genuine: false, access: Access::default() };
        let serve = async {
            let (mut stream, _) = server.accept().await.unwrap();
            stream.write_all(b"-NOAUTH\r\n").await.unwrap();
            stream
        };
        let (_stream, answer) = tokio::join!(serve, source.ask(&["PING"]));
        assert!(matches!(answer, Err(Failure::NoAnswer(text)) if text.contains("--sentinel-pass-file")));
    }
}
