//! The options of `vedette forward`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, value_parser};

use super::connection::ConnectArgs;
use super::group::{self, ONLY};
use super::{Exit, Failure};
use crate::agent::options::seconds;
use crate::config::general::{AuthClients, Tls};
use crate::forward::{self, Credentials, Place, Settings};
use crate::server::tls::configure;
use crate::telemetry::{LogConfig, LogFormat, Telemetry};

#[derive(Args, Clone, Debug)]
pub(crate) struct ForwardArgs {
    /// The group. [default: the only one]
    #[arg(default_value = ONLY, hide_default_value = true)]
    group: String,
    /// The address for the clients: IP:PORT, localhost:PORT, or the path of a Unix socket. May be given several times.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:6379")]
    listen: Vec<Place>,
    /// Let the next forwarder listen while this one still runs, so that a restart refuses no client. Both need it.
    #[arg(long)]
    reuse_port: bool,
    /// After SIGTERM, go on for this time while /ready says no. In seconds, or with a unit.
    #[arg(long, value_name = "TIME", default_value_t = 0, value_parser = |text: &str| seconds(text, 0..=3600))]
    stop_delay: u64,
    /// Deliver the reply to a write only when the replicas have it. The group must be in strict mode.
    #[arg(long)]
    confirm: bool,
    /// How long the replicas may take, in seconds or with a unit. Then the client's connection is closed.
    #[arg(long, value_name = "TIME", default_value_t = 5, requires = "confirm")]
    #[arg(value_parser = |text: &str| seconds(text, 1..=600))]
    confirm_timeout: u64,
    /// Wait for this many replicas, also if the strict number is lower. Set it before you raise that number.
    #[arg(long, value_name = "NUMBER", requires = "confirm", value_parser = value_parser!(u32).range(1..=100))]
    confirm_replicas: Option<u32>,
    /// Listen beyond loopback although the servers need no password, or although clients get the identity of --cert.
    #[arg(long)]
    allow_anyone: bool,
    /// Refuse further clients at this number.
    #[arg(long, value_name = "NUMBER", default_value_t = 10_000, value_parser = value_parser!(u32).range(1..=1_000_000))]
    max_clients: u32,
    /// Serve /metrics, /live, /ready and /clients at this address.
    #[arg(long, value_name = "IP:PORT")]
    admin: Option<SocketAddr>,
    /// Write the log as JSON.
    #[arg(long)]
    json: bool,
    /// Certificate for the clients' connections. Turns TLS on for them.
    #[arg(long, value_name = "FILE", requires = "listen_key")]
    listen_cert: Option<PathBuf>,
    /// Private key of that certificate.
    #[arg(long, value_name = "FILE", requires = "listen_cert")]
    listen_key: Option<PathBuf>,
    /// Accept only clients with a certificate of these CAs.
    #[arg(long, value_name = "FILE", requires = "listen_cert")]
    listen_cacert: Option<PathBuf>,
    #[command(flatten)]
    logins: ConnectArgs,
}

impl ForwardArgs {
    fn credentials(&self) -> Result<Credentials, Failure> {
        let tls = Tls {
            cert_file: self.listen_cert.clone(),
            key_file: self.listen_key.clone(),
            ca_cert_file: self.listen_cacert.clone(),
            auth_clients: if self.listen_cacert.is_some() { AuthClients::Yes } else { AuthClients::No },
            ..Tls::default()
        };
        let listener = self.listen_cert.as_ref().map(|_| configure(&tls)).transpose();
        Ok(Credentials {
            daemons: self.logins.daemon_login()?,
            nodes: self.logins.node_login(None)?,
            listener: listener.map_err(|error| Failure::Usage(error.to_string()))?,
        })
    }
}

pub(super) async fn run(mut args: ForwardArgs) -> Result<Exit, Failure> {
    args.logins.settle_for_proxy()?;
    // With a name, the forwarder starts also while no daemon answers.
    group::select(&mut args.group, &mut args.logins, group::Search::ForName).await?;
    args.logins.drop_needless_user().await?;
    let files = args.clone();
    let settings = Settings {
        group: args.group.clone(),
        listen: args.listen.clone(),
        reuses_port: args.reuse_port,
        stop_delay: Duration::from_secs(args.stop_delay),
        daemons: args.logins.addresses()?,
        admin: args.admin,
        confirm: args.confirm.then(|| Duration::from_secs(args.confirm_timeout)),
        least_replicas: args.confirm_replicas.unwrap_or(1),
        allows_anyone: args.allow_anyone || args.listen_cacert.is_some(),
        max_clients: args.max_clients as usize,
        credentials: Arc::new(move || files.credentials().map_err(|error| error.to_string())),
    };
    if let Some(listen) = settings.exposed().filter(|_| args.logins.has_node_certificate()) {
        return Err(Failure::Usage(format!(
            "anyone who reaches {listen} would connect to the servers with the certificate in --cert. Listen on \
             127.0.0.1, demand certificates with --listen-cacert, or add --allow-anyone"
        )));
    }
    let format = if args.json { LogFormat::Json } else { LogFormat::Sentinel };
    let log = Telemetry::init(LogConfig { format, ..LogConfig::default() })?;
    let result = forward::run(settings, log.clone()).await;
    log.flush();
    match result {
        Ok(()) => Ok(Exit::Done),
        Err(forward::Error::Usage(why)) => Err(Failure::Usage(why)),
        Err(error) => Err(Failure::Refused(error.to_string())),
    }
}
