//! Accepts clients, as many as there are descriptors for.

use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;
use std::{fs, io};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use socket2::{SockRef, Socket, TcpKeepalive};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_util::task::AbortOnDropHandle;

use crate::link::raw::Duplex;
use crate::metrics::Closed;
use crate::relay::Relay;
use crate::shared::Shared;
use crate::sockets::{BACKLOG, bind_unix};

const HANDSHAKE_LIMIT: Duration = Duration::from_secs(10);
const PATH_CHECK: Duration = Duration::from_millis(200);
const ACCEPT_RETRY: Duration = Duration::from_millis(100);
/// The server's own probes end at the forwarder, so it must find the clients that are gone.
const KEEPALIVE: TcpKeepalive = TcpKeepalive::new()
    .with_time(Duration::from_secs(60))
    .with_interval(Duration::from_secs(20))
    .with_retries(3);
/// Descriptors for the daemons, the checks and the admin port, but at most half of all.
const RESERVED: u64 = 256;

/// Raises the limit of descriptors as far as the system permits. Returns the possible number of clients.
pub(crate) fn make_room(shared: &Shared) -> u64 {
    let (wanted, Rlimit { current, maximum }) =
        (shared.settings.max_clients as u64, getrlimit(Resource::Nofile));
    let needed = 2 * wanted + RESERVED;
    // In a switchover a subscriber needs a third one.
    let (present, target) = (current.unwrap_or(u64::MAX), maximum.unwrap_or(u64::MAX).min(needed + wanted));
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

pub(crate) enum Listener {
    Tcp(TcpListener),
    Unix(UnixListener),
}

enum Accepted {
    Tcp(TcpStream),
    Unix(UnixStream),
}

impl Listener {
    pub(crate) fn new(socket: Socket) -> io::Result<Self> {
        if socket.local_addr()?.is_unix() {
            UnixListener::from_std(socket.into()).map(Self::Unix)
        } else {
            TcpListener::from_std(socket.into()).map(Self::Tcp)
        }
    }

    async fn accept(&self) -> io::Result<Accepted> {
        Ok(match self {
            Self::Tcp(listener) => Accepted::Tcp(listener.accept().await?.0),
            Self::Unix(listener) => Accepted::Unix(listener.accept().await?.0),
        })
    }

    /// Asks the kernel, which may know of a client that tokio doesn't.
    fn accept_now(&self) -> io::Result<Accepted> {
        let next = |listener: SockRef<'_>| {
            let (socket, _) = listener.accept()?;
            socket.set_nonblocking(true).map(|()| socket)
        };
        Ok(match self {
            Self::Tcp(listener) => Accepted::Tcp(TcpStream::from_std(next(listener.into())?.into())?),
            Self::Unix(listener) => Accepted::Unix(UnixStream::from_std(next(listener.into())?.into())?),
        })
    }
}

/// `is_kept`: the socket outlives this process, so the next one accepts the clients that wait.
pub(crate) async fn accept(shared: Rc<Shared>, listener: Listener, is_kept: bool) {
    while let Some(accepted) = shared.stop.run_until_cancelled(listener.accept()).await {
        match accepted {
            Ok(client) => admit(&shared, client),
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => {
                shared.warn(&format!("Failed to accept a client: {error}"));
                sleep(ACCEPT_RETRY).await;
            }
        }
    }
    // Closing the socket would reset them.
    let waiting = std::iter::from_fn(|| listener.accept_now().ok());
    waiting.take(if is_kept { 0 } else { BACKLOG.into() }).for_each(|client| admit(&shared, client));
}

/// With `--reuse-port`: listens at the path again if a later process has taken it and has ended.
pub(crate) async fn keep_path(shared: Rc<Shared>, path: PathBuf) {
    let identity = || fs::symlink_metadata(&path).ok().map(|file| file.ino());
    let (mut own, mut _accepting) = (identity(), None);
    while shared.stop.run_until_cancelled(sleep(PATH_CHECK)).await.is_some() && !shared.is_leaving.get() {
        let is_dead = |error: io::Error| {
            [io::ErrorKind::ConnectionRefused, io::ErrorKind::NotFound].contains(&error.kind())
        };
        if identity() == own || !UnixStream::connect(&path).await.is_err_and(is_dead) {
            continue;
        }
        match bind_unix(&path, true).and_then(Listener::new) {
            Ok(listener) => {
                shared.note(&format!("Listening on {} again, because no other process does", path.display()));
                let task = spawn_local(accept(Rc::clone(&shared), listener, false));
                (own, _accepting) = (identity(), Some(AbortOnDropHandle::new(task)));
            }
            Err(error) => shared.warn(&format!("Failed to listen on {} again: {error}", path.display())),
        }
    }
    // The last listener ends by itself.
    std::future::pending::<()>().await;
}

fn admit(shared: &Rc<Shared>, client: Accepted) {
    let max_clients = shared.max_clients.get();
    if shared.metrics.clients.get().unsigned_abs() >= max_clients {
        shared.metrics.count(Closed::TooManyClients);
        shared.warn(&format!("Refused a client: {max_clients} are connected. See --max-clients"));
        let socket = match &client {
            Accepted::Tcp(socket) => {
                shared.credentials.borrow().listener.is_none().then(|| SockRef::from(socket))
            }
            Accepted::Unix(socket) => Some(SockRef::from(socket)),
        };
        let _ = socket.map(|socket| socket.send(b"-ERR max number of clients reached\r\n"));
        return;
    }
    shared.metrics.accepted.inc();
    shared.metrics.clients.inc();
    shared.accepted_at.set(Some(Instant::now()));
    spawn_local(serve(Rc::clone(shared), shared.metrics.accepted.get(), client));
}

async fn serve(shared: Rc<Shared>, id: u64, client: Accepted) {
    let peer = if let Accepted::Tcp(socket) = &client { socket.peer_addr().ok() } else { None };
    // Boxed, so that the task doesn't keep the handshake's memory.
    match Box::pin(handshake(&shared, client)).await {
        Ok(stream) => Relay::new(Rc::clone(&shared), id, stream, peer).run().await,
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

/// A Unix socket has no TLS, as that of a server.
async fn handshake(shared: &Shared, client: Accepted) -> io::Result<Box<dyn Duplex>> {
    let socket = match client {
        Accepted::Tcp(socket) => socket,
        Accepted::Unix(socket) => return Ok(Box::new(socket)),
    };
    // These fail only if the client has closed the connection.
    let _ = socket.set_nodelay(true).and_then(|()| SockRef::from(&socket).set_tcp_keepalive(&KEEPALIVE));
    let Some(config) = shared.credentials.borrow().listener.clone() else { return Ok(Box::new(socket)) };
    Ok(Box::new(timeout(HANDSHAKE_LIMIT, TlsAcceptor::from(config).accept(socket)).await??))
}
