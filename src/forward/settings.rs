//! What `vedette forward` is started with.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;

use crate::link::login::{Address, Login};

pub struct Settings {
    pub group: String,
    pub listen: Vec<SocketAddr>,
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
        self.listen
            .iter()
            .copied()
            .find(|addr| !self.allows_anyone && !addr.ip().to_canonical().is_loopback())
    }
}

/// `HOST:PORT`, with brackets around an IPv6 address.
pub(crate) fn shown((host, port): &Address) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
