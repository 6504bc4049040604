//! Options that `vedette ready` and `vedette leave` share: how to reach the data node and the vedettes.

use std::io;
use std::net::Ipv6Addr;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use thiserror::Error;

use crate::link::client::Client;
use crate::link::login::{Login, PasswordError, certificates, passwords};
use crate::link::tls;

/// Timeout for connecting and logging in, and for each reply.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The port of a daemon, if its address has none.
pub(crate) const DAEMON_PORT: u16 = 26379;
/// The port of a data node, if its address has none.
pub(crate) const NODE_PORT: u16 = 6379;

/// Where the data node and the vedettes are, and how to log in there.
#[derive(Args, Clone, Debug)]
pub struct ConnOptions {
    /// Address of the vedettes, usually their Service.
    #[arg(long = "at", visible_alias = "vedettes", value_name = "HOST:PORT", default_value = "vedette:26379", value_parser = daemon_address)]
    pub vedettes: (String, u16),
    /// Address of the data node.
    #[arg(long, value_name = "HOST:PORT", default_value = "localhost:6379", value_parser = node_address)]
    pub node: (String, u16),
    /// The data node's unixsocket, instead of its address. It needs no TLS, so a change of certificates can't
    /// break it.
    #[arg(long, value_name = "FILE", conflicts_with = "node")]
    pub node_socket: Option<PathBuf>,
    /// User on the data node. It needs the right to run INFO.
    #[arg(long = "node-user", visible_alias = "user", value_name = "NAME")]
    pub user: Option<String>,
    /// File with the data node's password. A second line may hold the previous one. [default: the environment
    /// variable REDISCLI_AUTH]
    #[arg(long = "node-pass-file", visible_alias = "pass-file", value_name = "FILE")]
    pub pass_file: Option<PathBuf>,
    /// User on the vedettes.
    #[arg(long, value_name = "NAME")]
    pub sentinel_user: Option<String>,
    /// File with the vedettes' password. A second line may hold the previous one.
    #[arg(long, value_name = "FILE")]
    pub sentinel_pass_file: Option<PathBuf>,
    /// Use TLS for the data node, the vedettes, or both.
    #[arg(
        long,
        value_name = "SERVER",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "both",
        requires = "cacert"
    )]
    pub tls: Option<TlsWith>,
    /// CA certificates that the servers' certificates are verified with. Names in certificates aren't
    /// checked.
    #[arg(long, value_name = "FILE", requires = "tls")]
    pub cacert: Option<PathBuf>,
    /// Client certificate.
    #[arg(long, value_name = "FILE", requires_all = ["tls", "key"])]
    pub cert: Option<PathBuf>,
    /// Private key of the client certificate.
    #[arg(long, value_name = "FILE", requires_all = ["tls", "cert"])]
    pub key: Option<PathBuf>,
}

/// Which connections use TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum TlsWith {
    /// The data node and the vedettes.
    Both,
    /// The data node.
    Node,
    /// The vedettes.
    Vedettes,
}

impl TlsWith {
    pub(crate) fn includes(self, server: Self) -> bool {
        self == Self::Both || self == server
    }
}

/// Why an option can't be used.
#[derive(Debug, Error)]
pub enum OptionsError {
    /// A password file can't be read.
    #[error("failed to read the password file '{}': {_1}", .0.display())]
    Password(PathBuf, #[source] io::Error),
    /// A certificate or key can't be used.
    #[error(transparent)]
    Certificates(#[from] tls::Error),
}

pub(crate) fn address(text: &str) -> Result<(String, u16), &'static str> {
    let (host, port) = text.rsplit_once(':').unwrap_or_default();
    let port = port.parse().ok().filter(|_| !host.is_empty()).ok_or("expected HOST:PORT")?;
    Ok((host.replace(['[', ']'], ""), port))
}

/// Reads an address as a person writes it: `HOST:PORT`, a host that gets `port`, or a `redis://` URL without a login.
pub(crate) fn host_and_port(text: &str, port: u16) -> Result<(String, u16), &'static str> {
    let url = ["redis://", "valkey://"].iter().find_map(|scheme| text.strip_prefix(scheme));
    let (text, port) = match url {
        Some(rest) if !rest.contains('@') => (rest.trim_end_matches("/0").trim_end_matches('/'), NODE_PORT),
        Some(_) | None => (text, port),
    };
    let host = text.trim_start_matches('[').trim_end_matches(']');
    // `::1:6379` is also an IPv6 address, but its end is meant as the port.
    let ends_with_port = address(text).is_ok_and(|(host, _)| host.parse::<Ipv6Addr>().is_ok());
    let is_name = !text.bytes().all(|byte| byte.is_ascii_digit())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    if is_name || (host.parse::<Ipv6Addr>().is_ok() && !ends_with_port) {
        return Ok((host.to_owned(), port));
    }
    address(text)
}

pub(crate) fn daemon_address(text: &str) -> Result<(String, u16), &'static str> {
    host_and_port(text, DAEMON_PORT)
}

pub(crate) fn node_address(text: &str) -> Result<(String, u16), &'static str> {
    host_and_port(text, NODE_PORT)
}

/// Reads numbers with units, such as `1h30m` or `2 weeks`.
pub(crate) fn duration(text: &str) -> Result<Duration, &'static str> {
    const EXPECTED: &str = "expected a number with s, m, h, d or w, such as 30m";
    let (mut rest, mut all) = (text.trim(), 0_u64);
    while !rest.is_empty() {
        let (count, after) = rest.split_at(rest.find(char::is_alphabetic).ok_or(EXPECTED)?);
        let (unit, after) =
            after.split_at(after.find(|next: char| !next.is_alphabetic()).unwrap_or(after.len()));
        let seconds = match unit {
            "s" | "sec" | "secs" | "second" | "seconds" => 1,
            "m" | "min" | "mins" | "minute" | "minutes" => 60,
            "h" | "hour" | "hours" => 3600,
            "d" | "day" | "days" => 86_400,
            "w" | "week" | "weeks" => 604_800,
            _ => return Err(EXPECTED),
        };
        let count: u32 = count.trim().parse().map_err(|_| EXPECTED)?;
        (rest, all) = (after, all.saturating_add(u64::from(count) * seconds));
    }
    Ok(Duration::from_secs(all))
}

/// Reads a [`duration`] or a bare number, as seconds.
pub(crate) fn seconds(text: &str, allowed: RangeInclusive<u64>) -> Result<u64, String> {
    let with_units = || duration(text).ok().filter(|_| !text.is_empty()).map(|time| time.as_secs());
    let seconds = text.parse().ok().or_else(with_units);
    let seconds = seconds.ok_or("expected whole seconds, or a number with s, m, h or d, such as 30s")?;
    if allowed.contains(&seconds) {
        Ok(seconds)
    } else {
        Err(format!("expected {} to {} seconds", allowed.start(), allowed.end()))
    }
}

impl ConnOptions {
    /// Clients of the data node and of the vedettes.
    pub(super) fn clients(&self) -> Result<(Client, Client), OptionsError> {
        let unreadable = |PasswordError(path, error)| OptionsError::Password(path, error);
        let tls = self.tls.map(|_| certificates(&self.cacert, &self.cert, &self.key)).transpose()?;
        let tls_for = |server| tls.clone().filter(|_| self.tls.is_some_and(|with| with.includes(server)));
        let node = Login::read(self.user.as_deref(), self.pass_file.as_deref(), tls_for(TlsWith::Node));
        let mut node = node.map_err(unreadable)?.client_within(&self.node, TIMEOUT);
        node.socket.clone_from(&self.node_socket);
        // In a data node's container, REDISCLI_AUTH is not the password of the vedettes.
        let passwords = self.sentinel_pass_file.as_ref().map(passwords).transpose().map_err(unreadable)?;
        let fleet = Login {
            user: self.sentinel_user.clone(),
            passwords: passwords.unwrap_or_default(),
            tls: tls_for(TlsWith::Vedettes),
        };
        Ok((node, fleet.client_within(&self.vedettes, TIMEOUT)))
    }
}
