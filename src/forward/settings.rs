//! What `vedette forward` is started with.

use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;

use crate::link::login::{Address, Login};

/// Where clients connect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    Tcp(SocketAddr),
    /// A port of both loopback addresses, because a client may try either.
    Localhost(u16),
    Unix(PathBuf),
}

impl Place {
    pub(crate) fn addrs(&self) -> Vec<SocketAddr> {
        match self {
            Self::Tcp(addr) => vec![*addr],
            Self::Localhost(port) => {
                vec![(Ipv4Addr::LOCALHOST, *port).into(), (Ipv6Addr::LOCALHOST, *port).into()]
            }
            Self::Unix(_) => Vec::new(),
        }
    }
}

impl FromStr for Place {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let place = match text.rsplit_once(':') {
            _ if text.starts_with(['/', '.']) && text.contains('/') => Some(Self::Unix(text.into())),
            Some((host, port)) if host.eq_ignore_ascii_case("localhost") => {
                port.parse().ok().map(Self::Localhost)
            }
            _ => text.parse().ok().map(Self::Tcp),
        };
        place.ok_or(
            "it must be IP:PORT, localhost:PORT, or the path of a Unix socket, which begins with / or ./",
        )
    }
}

impl fmt::Display for Place {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(addr) => write!(out, "{addr}"),
            Self::Localhost(port) => write!(out, "localhost:{port}"),
            Self::Unix(path) => write!(out, "{}", path.display()),
        }
    }
}

pub struct Settings {
    pub group: String,
    pub listen: Vec<Place>,
    /// Another process may listen there, too.
    pub reuses_port: bool,
    /// How long it goes on after the signal to end.
    pub stop_delay: Duration,
    /// The daemons that are asked first. They name the others.
    pub daemons: Vec<Address>,
    pub admin: Option<SocketAddr>,
    /// With `--confirm`, how long the replicas may take.
    pub confirm: Option<Duration>,
    /// With `--confirm`, it counts if the strict number is lower.
    pub least_replicas: u32,
    /// Clients on other machines may use a server that needs no password.
    pub allows_anyone: bool,
    pub max_clients: usize,
    /// Reads the files. It is called again and again, so renewed passwords and certificates need no restart.
    pub credentials: Arc<dyn Fn() -> Result<Credentials, String> + Send + Sync>,
}

pub struct Credentials {
    pub daemons: Login,
    /// Clients' connections use only its TLS settings.
    pub nodes: Login,
    /// `None`: clients connect without TLS.
    pub listener: Option<Arc<ServerConfig>>,
}

impl Settings {
    /// An address that other machines can reach, unless the user has accepted that.
    pub fn exposed(&self) -> Option<SocketAddr> {
        self.addrs().find(|addr| !self.allows_anyone && !addr.ip().to_canonical().is_loopback())
    }

    /// The TCP addresses for clients.
    pub(crate) fn addrs(&self) -> impl Iterator<Item = SocketAddr> {
        self.listen.iter().flat_map(Place::addrs)
    }
}

/// `HOST:PORT`, with brackets around an IPv6 address.
pub(crate) fn shown((host, port): &Address) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
