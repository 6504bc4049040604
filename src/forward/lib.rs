//! `vedette forward`: one address that leads to a group's primary, for clients without Sentinel support.
//!
//! [`fleet`] asks the daemons, [`choice`] decides which primary to follow, and [`probe`] checks it. Each client has a
//! [`relay`] with its own connection to that server, and a [`session`] that knows whether the connection can move.

#![allow(missing_docs, reason = "the crate `vedette` exports none of these items")]

mod ask;
mod choice;
mod confirm;
mod daemon;
mod fleet;
mod listener;
mod metrics;
mod pipe;
mod probe;
mod relay;
mod session;
mod settings;
mod shared;

use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::{LocalSet, spawn_blocking, spawn_local};
use tokio::time::{Instant, timeout, timeout_at};
use vedette_core::{protocol, types};
use vedette_io::{dns, link, telemetry, web};

use self::fleet::Fleet;
use self::metrics::Metrics;
#[cfg(feature = "fuzz")]
pub use self::session::fuzz::fuzz;
pub use self::settings::{Credentials, Settings};
use self::shared::{Holding, Shared};
use self::telemetry::Telemetry;

/// How often passwords and certificates are read again.
const RELOAD: Duration = Duration::from_secs(10);
/// How long the last replies may take before the process ends.
const STOP_LIMIT: Duration = Duration::from_secs(2);

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file is wrong, or the options don't fit the group.
    #[error("{0}")]
    Usage(String),
    #[error("failed to listen on {0}: {1}. --listen names another address")]
    Listen(SocketAddr, io::Error),
    #[error(transparent)]
    Admin(#[from] web::admin::Error),
    #[error(transparent)]
    Metrics(#[from] prometheus::Error),
    #[error("failed to handle signals: {0}")]
    Signals(#[from] io::Error),
}

/// Forwards clients until SIGTERM or SIGINT.
pub async fn run(settings: Settings, log: Telemetry) -> Result<(), Error> {
    let credentials = (settings.credentials)().map_err(Error::Usage)?;
    let shared = Rc::new(Shared::new(settings, credentials, Metrics::new()?, log));
    LocalSet::new().run_until(serve(shared)).await
}

async fn serve(shared: Rc<Shared>) -> Result<(), Error> {
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    spawn_local(reload(Rc::clone(&shared), signal(SignalKind::hangup())?));
    let (settings, max_clients) = (&shared.settings, listener::make_room(&shared));
    for addr in &settings.listen {
        let listener =
            listener::open(*addr, &settings.listen).map_err(|error| Error::Listen(*addr, error))?;
        shared.note(&format!(
            "Listening on {} for clients of '{}'",
            listener.local_addr().unwrap_or(*addr),
            settings.group
        ));
        spawn_local(listener::accept(Rc::clone(&shared), listener, max_clients));
    }
    if let Some(addr) = settings.admin {
        web::admin::Port::open(&addr.to_string())?.serve(shared.metrics.routes())?;
    }
    let fleet = Fleet::start(Rc::clone(&shared));
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
        () = shared.stop.cancelled() => {}
    }
    if let Some(why) = shared.failure.take() {
        return Err(Error::Usage(why));
    }
    shared.note("Stopping after the replies that are due");
    drop(fleet);
    shared.stop.cancel();
    shared.change_route(|route| route.holding = Holding::Yes);
    shared.metrics.ready.set(0);
    let end = Instant::now() + STOP_LIMIT;
    let _ = timeout_at(end, shared.drained(end)).await;
    Ok(())
}

async fn reload(shared: Rc<Shared>, mut hangup: Signal) {
    loop {
        let _ = timeout(RELOAD, hangup.recv()).await;
        let read = Arc::clone(&shared.settings.credentials);
        match spawn_blocking(move || read()).await.unwrap_or_else(|error| Err(error.to_string())) {
            Ok(credentials) => drop(shared.credentials.replace(credentials)),
            Err(why) => shared.warn(&format!("The earlier passwords and certificates stay in use: {why}")),
        }
    }
}
