//! `vedette forward`: one address that leads to a group's primary, for clients without Sentinel support.
//!
//! [`fleet`] asks the daemons, [`choice`] decides which primary to follow, and [`probe`] checks it. Each client has a
//! [`relay`] with its own connection to that server, and a [`session`] that knows whether the connection can move.
//! [`hold`] takes the steps before a switchover.

#![allow(missing_docs, reason = "the crate `vedette` exports none of these items")]

mod ask;
mod choice;
mod clients;
mod confirm;
mod daemon;
mod drain;
mod fleet;
mod hold;
mod listener;
mod metrics;
mod notice;
mod pipe;
mod probe;
mod relay;
mod script_cache;
mod session;
mod settings;
mod shared;
mod sockets;
mod standby;
mod stop;
#[cfg(test)]
mod tests;

use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::{LocalSet, spawn_blocking, spawn_local};
use tokio::time::{sleep, timeout};
use vedette_core::{protocol, types};
use vedette_io::{dns, link, telemetry, web};

use self::fleet::Fleet;
use self::metrics::Metrics;
#[cfg(feature = "fuzz")]
pub use self::session::fuzz::fuzz;
pub use self::settings::{Credentials, Place, Settings};
use self::shared::Shared;
use self::sockets::Sockets;
use self::telemetry::Telemetry;

/// How often passwords and certificates are read again.
const RELOAD: Duration = Duration::from_secs(10);

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file is wrong, or the options don't fit the group.
    #[error("{0}")]
    Usage(String),
    #[error("failed to listen on {0}: {1}. --listen names another address")]
    Listen(Place, io::Error),
    #[error("failed to serve the admin port on {0}: {1}")]
    SharedAdmin(SocketAddr, io::Error),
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
    let settings = &shared.settings;
    shared.max_clients.set(listener::make_room(&shared));
    let mut sockets = Sockets::new(settings);
    // It comes first, so that a start which fails here takes no socket from another process.
    if let Some(addr) = settings.admin {
        let port = if settings.reuses_port {
            let socket = sockets.bind_admin(addr).map_err(|error| Error::SharedAdmin(addr, error))?;
            web::admin::Port::of(socket.into(), addr)
        } else {
            web::admin::Port::open(&addr.to_string())?
        };
        let owner = Rc::clone(&shared);
        port.serve(shared.metrics.routes().merge(clients::route(move || owner.clients.list())))?;
    }
    for place in &settings.listen {
        let failed = |error| Error::Listen(place.clone(), error);
        // An earlier `--listen` may have left a socket in the way. It is gone at the next start.
        let opened = sockets.open(place).inspect_err(|_| drop(sockets.release_others()));
        for (socket, name) in opened.map_err(failed)? {
            shared.note(&format!("Listening on {name} for clients of '{}'", settings.group));
            let socket = listener::Listener::new(socket).map_err(failed)?;
            spawn_local(listener::accept(Rc::clone(&shared), socket, sockets.are_kept()));
        }
        if let (Place::Unix(path), true) = (place, settings.reuses_port) {
            spawn_local(listener::keep_path(Rc::clone(&shared), path.clone()));
        }
    }
    sockets.release_others().iter().for_each(|name| {
        shared.warn(&format!("The socket {name} was passed to this process, but --listen doesn't name it"));
    });
    let fleet = Fleet::start(Rc::clone(&shared));
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
        () = shared.stop.cancelled() => {}
    }
    if let Some(why) = shared.failure.take() {
        return Err(Error::Usage(why));
    }
    shared.is_leaving.set(true);
    shared.set_ready(None);
    if !settings.stop_delay.is_zero() {
        shared.note(&format!("Stopping in {} s", settings.stop_delay.as_secs()));
        // A second signal ends the wait.
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
            () = sleep(settings.stop_delay) => {}
        }
    }
    stop::stop(&shared, fleet).await;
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
