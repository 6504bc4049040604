//! Tries an address or a login for `vedette set` and `add`. Otherwise a mistake would show only at the next failover.

use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::Failure;
use super::args::ConnectArgs;
use super::confirm::confirmed;
use super::source::Source;
use super::table::Terminal;
use crate::agent::options::address;
use crate::agent::rights;
use crate::link::Login;
use crate::link::client::{Error, Refusal};
use crate::protocol::info::{Details, Mode};

/// How long a daemon may take to get a reply from the primary. It sends PING at least once a second.
const REPLY_LIMIT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How the daemons would log in on some data nodes.
pub(super) struct Trial<'a> {
    pub(super) nodes: Vec<&'a str>,
    pub(super) user: Option<&'a str>,
    pub(super) password: Option<&'a str>,
    pub(super) uses_tls: bool,
}

impl Trial<'_> {
    /// Logs in from this machine, and prints what could not be tried. If a node refuses, a person is asked. Scripts
    /// go on, because they may change the daemons before the data nodes.
    pub(super) async fn run(
        &self,
        connect: &ConnectArgs,
        yes: bool,
        terminal: &mut Terminal,
    ) -> Result<(), Failure> {
        let password = self.password.filter(|text| !text.is_empty());
        let login = Login {
            user: self.user.map(str::to_owned),
            passwords: password.map(|text| Bytes::from(text.to_owned())).into_iter().collect(),
            tls: connect.node_tls()?.tls.filter(|_| self.uses_tls),
        };
        let is_near = is_loopback(&connect.address()?.0);
        let results = join_all(self.nodes.iter().map(|at| self.try_node(&login, at, is_near))).await;
        for (at, result) in self.nodes.iter().zip(&results) {
            match result {
                Ok(None) => {}
                Ok(Some(note)) => terminal.paragraph("", &format!("{at} {note}"))?,
                Err(why) => terminal.paragraph("", &format!("Warning: {at} {why}."))?,
            }
        }
        let asks = results.iter().any(Result::is_err) && !yes;
        if asks && !confirmed("Make the change nevertheless?")? {
            return Err(Failure::Refused("Nothing was changed".to_owned()));
        }
        Ok(())
    }

    /// A note about the node, or why the daemons can't use it. `is_near`: the daemon runs on this machine.
    async fn try_node(&self, login: &Login, at: &str, is_near: bool) -> Result<Option<String>, &'static str> {
        let untried = |why: &str| Ok(Some(format!("was not tried from this machine: {why}.")));
        let Some(place) = address(at).ok().filter(|(host, _)| is_near || !is_loopback(host)) else {
            return untried("the address is valid only for the daemon");
        };
        if self.uses_tls && login.tls.is_none() {
            return untried("it uses TLS, and --cacert is missing");
        }
        // The server's words are not shown, because they can repeat the password.
        match login
            .client(&place)
            .ask(&["INFO"])
            .await
            .as_ref()
            .map(|reply| Details::parse(reply.text().unwrap_or_default()).mode)
        {
            Ok(Some(Mode::Sentinel)) => Err("is a Sentinel or a vedette, not a data node"),
            Ok(Some(Mode::Cluster)) => Err("is a node of a Redis Cluster, which fails over by itself"),
            Ok(_) => Ok(rights::lacking(login, &place).await),
            Err(Error::Refused(Refusal::NoLogin, _)) => Err("requires a password"),
            Err(Error::Refused(Refusal::WrongLogin, _)) => Err("refuses the user or the password"),
            Err(Error::Refused(Refusal::MissingRight, _)) => Err("doesn't allow this user to run INFO"),
            Err(Error::Refused(..)) => untried("it refuses the connection, AUTH or INFO"),
            Err(Error::Silent(error)) => untried(&error.to_string()),
        }
    }
}

/// Waits until the daemon gets a new valid reply from the group's primary. Returns false if none comes.
pub(super) async fn is_primary_usable(source: &mut Source, group: &str) -> Result<bool, Failure> {
    let began = Instant::now();
    while began.elapsed() < REPLY_LIMIT {
        // The daemon rounds the age, so the last interval doesn't count.
        let waited = began.elapsed().as_millis();
        sleep(POLL_INTERVAL).await;
        let row = source.ask(&["SENTINEL", "MASTER", group]).await?.map_err(Failure::Refused)?;
        if row
            .field("last-ok-ping-reply")
            .and_then(|age| age.parse::<u128>().ok())
            .is_some_and(|age| age < waited)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

pub(super) fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}
