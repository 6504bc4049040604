//! Options that `vedette ready` and `vedette leave` share: how to reach the data node and the vedettes.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clap::{Args, ValueEnum};
use rustls::ClientConfig;
use thiserror::Error;

use crate::files::{self, LARGEST_SECRET, secret};
use crate::link::client::Client;
use crate::link::tls::{self, TlsFiles, client_config};

/// Timeout for connecting and logging in, and for each reply.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Where the data node and the vedettes are, and how to log in there.
#[derive(Args, Clone, Debug)]
pub struct ConnOptions {
    /// Address of the vedettes, usually their Service.
    #[arg(long, value_name = "HOST:PORT", default_value = "vedette:26379", value_parser = address)]
    pub vedettes: (String, u16),
    /// Address of the data node.
    #[arg(long, value_name = "HOST:PORT", default_value = "localhost:6379", value_parser = address)]
    pub node: (String, u16),
    /// The data node's unixsocket, instead of its address. It needs no TLS, so a change of certificates can't
    /// break it.
    #[arg(long, value_name = "FILE", conflicts_with = "node")]
    pub node_socket: Option<PathBuf>,
    /// User on the data node. It needs the right to run INFO.
    #[arg(long, value_name = "NAME")]
    pub user: Option<String>,
    /// File with the data node's password. A second line may hold the previous one. [default: the environment
    /// variable REDISCLI_AUTH]
    #[arg(long, value_name = "FILE")]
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

impl ConnOptions {
    /// Clients of the data node and of the vedettes.
    pub(super) fn clients(&self) -> Result<(Client, Client), OptionsError> {
        let node_passwords = match &self.pass_file {
            Some(path) => passwords(path)?,
            None => {
                let given = std::env::var("REDISCLI_AUTH").ok().filter(|text| !text.is_empty());
                given.map(Bytes::from).into_iter().collect()
            }
        };
        let fleet_passwords = self.sentinel_pass_file.as_deref().map(passwords).transpose()?;
        let tls = self.tls.map(|with| Ok::<_, OptionsError>((with, self.certificates()?))).transpose()?;
        let client = |(host, port): &(String, u16), user: &Option<String>, passwords, server| {
            let tls = tls.as_ref().filter(|(with, _)| [TlsWith::Both, server].contains(with));
            let mut client = Client::new(host, *port, TIMEOUT);
            client.user.clone_from(user);
            client.passwords = passwords;
            client.tls = tls.map(|(_, config)| config.clone());
            client
        };
        let mut node = client(&self.node, &self.user, node_passwords, TlsWith::Node);
        node.socket.clone_from(&self.node_socket);
        let fleet_passwords = fleet_passwords.unwrap_or_default();
        Ok((node, client(&self.vedettes, &self.sentinel_user, fleet_passwords, TlsWith::Vedettes)))
    }

    fn certificates(&self) -> Result<Arc<ClientConfig>, OptionsError> {
        let files = TlsFiles {
            cert_file: self.cert.clone(),
            key_file: self.key.clone(),
            ca_cert_file: self.cacert.clone(),
            ..TlsFiles::default()
        };
        Ok(client_config(&files)?)
    }
}

/// The passwords in a file, one per line. Empty lines are skipped.
pub(crate) fn passwords(path: impl AsRef<Path>) -> Result<Vec<Bytes>, OptionsError> {
    let path = path.as_ref();
    let found = files::read_file_or_pipe(path, LARGEST_SECRET).and_then(|bytes| secret::passwords(&bytes));
    let found = found.map_err(|error| OptionsError::Password(path.to_owned(), error))?;
    Ok(found.into_iter().map(Bytes::from).collect())
}
