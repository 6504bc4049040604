//! Accepts clients, as many as there are descriptors for.

use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use crate::link::raw::Duplex;
use crate::metrics::Closed;
use crate::relay::Relay;
use crate::shared::Shared;

/// After a failover all clients connect at once.
const BACKLOG: u32 = 4096;
const HANDSHAKE_LIMIT: Duration = Duration::from_secs(10);
const ACCEPT_RETRY: Duration = Duration::from_millis(100);
/// The server's own probes end at the forwarder, so it must find the clients that are gone.
const KEEPALIVE: TcpKeepalive = TcpKeepalive::new()
    .with_time(Duration::from_secs(60))
    .with_interval(Duration::from_secs(20))
    .with_retries(3);
/// Descriptors for the daemons, the checks and the admin port, but at most half of all.
const RESERVED: u64 = 256;

/// `all` are the addresses of all listeners.
pub(crate) fn open(addr: SocketAddr, all: &[SocketAddr]) -> io::Result<TcpListener> {
    let socket = if addr.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    if addr.is_ipv6() && all.iter().any(|other| other.is_ipv4() && other.port() == addr.port()) {
        SockRef::from(&socket).set_only_v6(true)?;
    }
    socket.set_reuseaddr(true)?;
    socket.bind(addr)?;
    socket.listen(BACKLOG)
}

/// Raises the limit of descriptors as far as the system permits. Returns the possible number of clients.
pub(crate) fn make_room(shared: &Shared) -> u64 {
    let (wanted, Rlimit { current, maximum }) =
        (shared.settings.max_clients as u64, getrlimit(Resource::Nofile));
    let needed = 2 * wanted + RESERVED;
    let (present, target) = (current.unwrap_or(u64::MAX), maximum.unwrap_or(u64::MAX).min(needed));
    let is_raised =
        present < target && setrlimit(Resource::Nofile, Rlimit { current: Some(target), maximum }).is_ok();
    let allowed = if is_raised { target } else { present };
    let possible = (allowed - RESERVED.min(allowed / 2)) / 2;
    if possible < wanted {
        shared.warn(&format!(
            "Only {possible} clients can connect, because the process may open {allowed} files. For {wanted} clients, \
             raise 'ulimit -n' to {needed}"
        ));
    }
    possible.min(wanted)
}

pub(crate) async fn accept(shared: Rc<Shared>, listener: TcpListener, max_clients: u64) {
    while let Some(accepted) = shared.stop.run_until_cancelled(listener.accept()).await {
        match accepted {
            Ok((socket, _)) if shared.metrics.clients.get().unsigned_abs() >= max_clients => {
                shared.metrics.count(Closed::TooManyClients);
                shared.warn(&format!("Refused a client: {max_clients} are connected. See --max-clients"));
                if shared.credentials.borrow().listener.is_none() {
                    let _ = socket
                        .into_std()
                        .and_then(|mut it| it.write_all(b"-ERR max number of clients reached\r\n"));
                }
            }
            Ok((socket, _)) => {
                shared.metrics.accepted.inc();
                shared.metrics.clients.inc();
                spawn_local(serve(Rc::clone(&shared), shared.metrics.accepted.get(), socket));
            }
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => {
                shared.warn(&format!("Failed to accept a client: {error}"));
                sleep(ACCEPT_RETRY).await;
            }
        }
    }
}

async fn serve(shared: Rc<Shared>, id: u64, socket: TcpStream) {
    // These fail only if the client has closed the connection.
    let _ = socket.set_nodelay(true).and_then(|()| SockRef::from(&socket).set_tcp_keepalive(&KEEPALIVE));
    // Boxed, so that the task doesn't keep the handshake's memory.
    match Box::pin(handshake(&shared, socket)).await {
        Ok(stream) => Relay::new(Rc::clone(&shared), id, stream).run().await,
        // A health check only connects.
        Err(error)
            if [io::ErrorKind::UnexpectedEof, io::ErrorKind::ConnectionReset].contains(&error.kind()) => {}
        Err(error) => {
            shared.metrics.count(Closed::Tls);
            shared.warn(&format!("The TLS handshake with a client has failed: {error}"));
        }
    }
    shared.metrics.clients.dec();
}

async fn handshake(shared: &Shared, socket: TcpStream) -> io::Result<Box<dyn Duplex>> {
    let Some(config) = shared.credentials.borrow().listener.clone() else { return Ok(Box::new(socket)) };
    Ok(Box::new(timeout(HANDSHAKE_LIMIT, TlsAcceptor::from(config).accept(socket)).await??))
}
