//! Connections to data nodes and daemons, with the passwords and certificates of the arguments.

use std::fmt;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::path::Path;

use bytes::Bytes;

use super::{Error, InitArgs};
use crate::link::client::{self, Client, Refusal};
use crate::link::login::{Address, Login, certificates, passwords};
use crate::protocol::info::{Details, Info, Mode};
use crate::protocol::resp::Reply;
use crate::protocol::role::Role;
use crate::types::text::{cut, with_port};

/// Longest error reply that is repeated, in bytes.
const LONGEST_REPLY: usize = 200;

/// The address of a data node or daemon.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub(super) host: String,
    pub(super) port: u16,
}

impl Place {
    pub(super) fn address(&self) -> Address {
        (self.host.clone(), self.port)
    }

    pub(super) fn is_name(&self) -> bool {
        self.host.parse::<IpAddr>().is_err()
    }

    /// Whether the address means another machine on each machine.
    pub(super) fn is_local(&self) -> bool {
        let ip = self.host.parse::<IpAddr>().map(|ip| ip.to_canonical());
        ip.map_or(self.host == "localhost", |ip| ip.is_loopback() || ip.is_unspecified())
    }

    /// This address as `reporter` means it: its loopback is its own machine.
    pub(super) fn seen_from(self, reporter: &Self) -> Self {
        if self.is_local() && !reporter.is_local() {
            Self { host: reporter.host.clone(), ..self }
        } else {
            self
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&with_port(&self.host, self.port))
    }
}

/// A data node that has answered.
pub(super) struct Node {
    pub(super) place: Place,
    /// Its connection. `passwords` has the password that it accepted, or none if it needs none.
    pub(super) client: Client,
    info: String,
}

impl Node {
    pub(super) fn info(&self) -> Info<'_> {
        Info::parse(&self.info).unwrap_or_default()
    }

    pub(super) fn details(&self) -> Details<'_> {
        Details::parse(&self.info)
    }

    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.info().run_id == other.info().run_id
    }

    /// The primary that it replicates from, as its own configuration names it.
    pub(super) fn follows(&self) -> Option<Place> {
        let info = self.info();
        let (host, port) = info.primary.filter(|_| info.role != Some(Role::Primary))?;
        Some(Place { host: host.to_owned(), port })
    }

    /// The addresses that its replicas announce.
    pub(super) fn replicas(&self) -> Vec<Place> {
        self.info().replicas.iter().map(|one| Place { host: one.host.to_owned(), port: one.port }).collect()
    }
}

pub(super) struct Connector {
    /// For the data nodes. The daemons have the same certificates.
    login: Login,
    /// The password of the daemons.
    pub(super) daemon_password: Option<Bytes>,
    /// The forms that the fleet key may have. Empty without one.
    pub(super) fleet_keys: Vec<Bytes>,
}

impl Connector {
    pub(super) fn new(args: &InitArgs) -> Result<Self, Error> {
        let empty = |path: &String| Error(format!("the file '{path}' is empty"));
        let read = |path: &String| match passwords(path) {
            Ok(found) if found.is_empty() => Err(empty(path)),
            found => found.map_err(|error| Error(error.to_string())),
        };
        let tls = args.cacert.as_ref().map(|_| certificates(&args.cacert, &args.cert, &args.key));
        let tls = tls.transpose().map_err(|error| Error(error.to_string()))?;
        let login = Login::read(args.user.as_deref(), args.pass_file.as_ref().map(Path::new), tls)
            .map_err(|error| Error(error.to_string()))?;
        if let Some(path) = args.pass_file.as_ref().filter(|_| login.passwords.is_empty()) {
            return Err(empty(path));
        }
        if let Some(user) = args.user.as_ref().filter(|_| login.passwords.is_empty()) {
            return Err(Error(format!("the user '{user}' needs a password: add --node-pass-file FILE")));
        }
        let fleet_keys = args.fleet_key_file.as_ref().map(read).transpose()?.unwrap_or_default();
        let daemon_passwords = args.sentinel_pass_file.as_ref().map(read).transpose()?;
        Ok(Self { login, fleet_keys, daemon_password: daemon_passwords.into_iter().flatten().next() })
    }

    pub(super) const fn uses_tls(&self) -> bool {
        self.login.tls.is_some()
    }

    /// A client without a login.
    pub(super) fn client(&self, place: &Place) -> Client {
        Login { tls: self.login.tls.clone(), ..Login::default() }.client(&place.address())
    }

    /// Logs in to a data node, and reads its INFO. A password is only sent if the node or `--node-user` requires one.
    pub(super) async fn node(&self, place: &Place) -> Result<Node, Error> {
        let without = self.login.user.is_none().then_some(None);
        let mut refusal = None;
        for password in without.into_iter().chain(self.login.passwords.iter().map(Some)) {
            let login = Login { passwords: Vec::from_iter(password.cloned()), ..self.login.clone() };
            let mut client = login.client(&place.address());
            match client.ask(&["INFO"]).await {
                Ok(reply) => return node(place, client, &reply),
                Err(client::Error::Refused(kind, _)) if kind.is_about_login() => refusal = Some(kind),
                Err(error) => return Err(self.failure(place, &error)),
            }
        }
        Err(Error(if self.login.passwords.is_empty() {
            format!("{place} requires a password: add --node-pass-file FILE, or set REDISCLI_AUTH")
        } else if refusal == Some(Refusal::MissingRight) {
            format!(
                "{place} doesn't allow this user to run INFO. config/acl.conf lists the rights that it needs"
            )
        } else {
            format!("{place} refuses the password: check --node-user, and --node-pass-file or REDISCLI_AUTH")
        }))
    }

    /// Says what to do about an error other than a refused login.
    pub(super) fn failure(&self, place: &Place, error: &client::Error) -> Error {
        Error(match error {
            client::Error::Refused(Refusal::ProtectedMode, _) => format!(
                "{place} is in protected mode, and accepts only clients on its own machine. Give it a password, or \
                 set 'protected-mode no'"
            ),
            client::Error::Refused(Refusal::UnknownCommand, _) => {
                format!(
                    "{place} doesn't know AUTH or INFO. With renamed commands, start from config/sentinel.conf"
                )
            }
            client::Error::Refused(_, text) => format!("{place} refuses: {}", cut(text, LONGEST_REPLY)),
            client::Error::Silent(error) => {
                let closed = [ErrorKind::ConnectionReset, ErrorKind::UnexpectedEof].contains(&error.kind());
                let hint = match (self.login.tls.is_some(), closed) {
                    (false, true) => "If it uses TLS, add --cacert, --cert and --key",
                    (true, _) => "Check that it runs, uses TLS on this port, and accepts the certificate",
                    (false, false) => {
                        "Check that it runs, and that its 'bind' and the firewall allow this address"
                    }
                };
                format!("{place} doesn't answer: {error}. {hint}")
            }
        })
    }
}

fn node(place: &Place, client: Client, reply: &Reply) -> Result<Node, Error> {
    let info = reply.text().unwrap_or_default().to_owned();
    let node = Node { place: place.clone(), client, info };
    let mode = node.details().mode;
    if mode == Some(Mode::Sentinel) {
        return Err(Error(format!("{place} is a Sentinel or a vedette. Name the primary that it monitors")));
    }
    if mode == Some(Mode::Cluster) {
        return Err(Error(format!(
            "{place} is in cluster mode. A cluster fails over by itself, without vedette"
        )));
    }
    if node.info().role.is_none() || node.info().run_id.is_empty() {
        return Err(Error(format!(
            "{place} is no Redis or Valkey server: its INFO has no role or no run_id"
        )));
    }
    Ok(node)
}
