//! The port for metrics and health checks, which a thread of its own serves.

use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use super::listener::{Limits, bind, serve};

const LIMITS: Limits =
    Limits { connections: 128, request_time: Duration::from_secs(10), request_bytes: 16 * 1024 };

/// The port can't be opened, or its thread can't be started.
#[derive(Debug, thiserror::Error)]
#[error("failed to serve the admin port on {addr}: {source}")]
pub struct Error {
    addr: String,
    source: std::io::Error,
}

/// An open port that isn't served yet.
#[derive(Debug)]
pub struct Port {
    listener: TcpListener,
    addr: SocketAddr,
}

impl Port {
    /// Opens the port at `ADDR:PORT`.
    pub fn open(addr: &str) -> Result<Self, Error> {
        let fail = |source| Error { addr: addr.to_owned(), source };
        let listener = bind(addr).map_err(fail)?;
        let addr = listener.local_addr().map_err(fail)?;
        Ok(Self { listener, addr })
    }

    /// Takes a listener that doesn't block.
    #[doc(hidden)]
    pub const fn of(listener: TcpListener, addr: SocketAddr) -> Self {
        Self { listener, addr }
    }

    pub const fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Starts the thread.
    pub fn serve(self, router: axum::Router) -> Result<(), Error> {
        let addr = self.addr.to_string();
        let thread = std::thread::Builder::new().name("admin".to_owned());
        let started = thread.spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(serve(self.listener, router, LIMITS))
        });
        started.map(drop).map_err(|source| Error { addr, source })
    }
}
