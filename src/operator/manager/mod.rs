//! The manager: one page and one API for all groups of a Kubernetes cluster.
//!
//! It has no rights of its own. Each request to the API server carries the identity of the person who caused it.
//!
//! - `api`: the routes, who calls them, and what they may see
//! - `cluster`: requests to the API server, and their errors as sentences
//! - `view`, `connect`, `draft`, `yaml`: pure functions from objects to what the page shows
//! - `fleet`, `usage`: what the daemons and the operator have observed
//! - `records`: what has happened, in SQL
//! - `ui`: the page

mod api;
mod browser;
mod change;
mod cluster;
mod connect;
mod draft;
mod fleet;
mod identity;
mod point;
mod records;
mod ui;
mod usage;
mod view;
mod yaml;

use std::io::{self, Write as _};
use std::net::TcpListener;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use clap::Args;
use tokio::signal::unix::{SignalKind, signal};

use self::api::Shared;
use self::identity::{Identity, Own};
use self::records::DatabaseArgs;
pub use self::records::{RecordArgs, run as record};
use crate::kubernetes::{self, Choice};
use crate::random;
use crate::telemetry::{LogConfig, LogFormat, Telemetry};
use crate::types::action::Level;
use crate::web::{self, Limits};

/// All users may come through one gateway, whose cookies and tokens are long.
const LIMITS: Limits =
    Limits { connections: 1024, request_time: Duration::from_secs(60), request_bytes: 1 << 20 };

/// Arguments of `vedette ui`.
#[derive(Args, Clone, Debug)]
pub struct UiArgs {
    /// The kubeconfig. [default: the files in KUBECONFIG, or ~/.kube/config]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// The context of the kubeconfig. [default: the current one at the start]
    #[arg(long, value_name = "NAME")]
    context: Option<String>,
    /// Another cluster of the kubeconfig than that of the context.
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// The port on 127.0.0.1. [default: a free one]
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
    /// Only print the address of the page.
    #[arg(long)]
    no_browser: bool,
    #[command(flatten)]
    common: Common,
}

/// Arguments of `vedette manager`.
#[derive(Args, Clone, Debug)]
pub struct ManagerArgs {
    /// Serve the page at this address. It has no TLS, so put an Ingress or a gateway before it.
    #[arg(long, value_name = "ADDR:PORT", default_value = "127.0.0.1:9356")]
    listen: String,
    /// Also serve everything below this path, for a gateway that doesn't remove it.
    #[arg(long, value_name = "PATH", default_value = "/", value_parser = prefix)]
    prefix: String,
    /// Write the log as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    common: Common,
}

#[derive(Args, Clone, Debug)]
struct Common {
    /// Look for groups in this namespace, too, for a user who may not list all. It can be repeated. The first one is
    /// suggested for new groups.
    #[arg(short, long = "namespace", value_name = "NAMESPACE", value_parser = namespace)]
    namespaces: Vec<String>,
    /// The operator's port for metrics, which has the memory and the operations of the groups. [default: through the
    /// API server, if the user may reach the operator's Pods]
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    operator: Option<(String, u16)>,
    #[command(flatten)]
    database: DatabaseArgs,
}

fn namespace(text: &str) -> Result<String, String> {
    cluster::checked("namespace", text).map(str::to_owned).map_err(|problem| problem.detail)
}

fn address(text: &str) -> Result<(String, u16), String> {
    let parts = text
        .rsplit_once(':')
        .and_then(|(host, port)| Some((host.trim_matches(['[', ']']), port.parse().ok()?)));
    let (host, port) =
        parts.filter(|(host, _)| !host.is_empty()).ok_or("it must be like operator.example:9355")?;
    Ok((host.to_owned(), port))
}

/// The path with a slash before it and none after it. Empty for the root.
fn prefix(text: &str) -> Result<String, String> {
    let parts: Vec<&str> = text.split('/').filter(|part| !part.is_empty()).collect();
    let is_plain = |part: &&str| {
        !part.starts_with('.')
            && part.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.~".contains(letter))
    };
    if !parts.iter().all(is_plain) {
        return Err("it must be like /redis, with letters, digits and the signs - _ . ~".to_owned());
    }
    if matches!(parts[..], ["api" | "ui" | "live"] | ["api", "v1", ..]) {
        return Err("the manager has this path itself; choose another".to_owned());
    }
    Ok(parts.iter().flat_map(|part| ["/", part]).collect())
}

/// Serves the page on loopback with the identity of the kubeconfig, until SIGTERM or SIGINT.
///
/// # Errors
/// The kubeconfig can't be used, or the port can't be opened.
pub fn ui(args: &UiArgs) -> anyhow::Result<()> {
    run(LogFormat::Sentinel, async |log| {
        let choice = Choice {
            kubeconfig: args.kubeconfig.clone(),
            context: args.context.clone(),
            cluster: args.cluster.clone(),
        };
        let key = random::hex40();
        let own = Own::new(choice, &key).await?;
        let listener = listen(&format!("127.0.0.1:{}", args.port.unwrap_or(0)))?;
        let address = format!("http://{}/#key={key}", listener.local_addr()?);
        writeln!(
            io::stdout(),
            "The manager for the context '{}' is at\n\n    {address}\n\nWhoever on this machine has this address acts as you. Ctrl-C ends it.",
            own.context()
        )?;
        let shared = Shared::new(Identity::Own(Box::new(own)), &args.common, log.clone())?;
        let _opened = (!args.no_browser).then(|| browser::open(&address, log));
        serve(listener, api::router(shared, "")).await
    })
}

/// Serves the page for callers who send their Kubernetes token, until SIGTERM or SIGINT.
///
/// # Errors
/// No API server is configured, or the port can't be opened.
pub fn manager(args: &ManagerArgs) -> anyhow::Result<()> {
    run(if args.json { LogFormat::Json } else { LogFormat::Sentinel }, async |log| {
        let identity = Identity::Sent(kubernetes::without_identity().await?);
        let shared = Shared::new(identity, &args.common, log.clone())?;
        let listener = listen(&args.listen)?;
        log.line(
            Level::Notice,
            None,
            &format!("The manager is at http://{}{}/", listener.local_addr()?, args.prefix),
        );
        serve(listener, api::router(shared, &args.prefix)).await
    })
}

fn run(format: LogFormat, work: impl AsyncFnOnce(&Telemetry) -> anyhow::Result<()>) -> anyhow::Result<()> {
    let log = Telemetry::init(LogConfig { format, ..LogConfig::default() })?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let result = runtime.block_on(work(&log));
    runtime.shutdown_background();
    log.flush();
    result
}

fn listen(address: &str) -> anyhow::Result<TcpListener> {
    web::bind(address).with_context(|| format!("failed to listen on {address}"))
}

async fn serve(listener: TcpListener, router: axum::Router) -> anyhow::Result<()> {
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    tokio::select! {
        ended = web::serve(listener, router, LIMITS) => ended?,
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    Ok(())
}

/// Milliseconds since 1970.
fn now() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_is_read_however_its_slashes_are_set() {
        for (text, read) in [("/", ""), ("", ""), ("redis", "/redis"), ("/tools/redis/", "/tools/redis")] {
            assert_eq!(prefix(text).unwrap(), read);
        }
        for text in ["/a b", "/..", "/redis(/|$)(.*)", "/api", "/ui/", "https://example.org/redis"] {
            assert!(prefix(text).is_err(), "{text}");
        }
    }
}
