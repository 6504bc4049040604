//! Accepts or refuses new connections, and starts their tasks.

use std::future::poll_fn;
use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::path::Path;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio::time::error::Elapsed;
use tokio_rustls::TlsAcceptor;

use super::access::must_authenticate;
use super::client::{Client, TLS_BUFFER};
use super::conn;
use super::counters::bump;
use super::descriptors::are_scarce;
use super::inner::Inner;
use super::listen::Listener;
use super::peer::Peer;
use super::tls_socket::TlsSocket;
use crate::link::tls::failure::Failure;
use crate::telemetry::strerror;
use crate::types::action::Level;

/// Pause after a failed accept. Without it, a lack of file descriptors would cause a busy loop.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
/// Timeout for the TLS handshake of a client.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

const TOO_MANY: &[u8] = b"-ERR max number of clients reached\r\n";
const PROTECTED: &[u8] =
    b"-DENIED Redis is running in protected mode because protected mode is enabled and no password is set for the \
      default user. In this mode connections are only accepted from the loopback interface. To connect from another \
      machine, set a password for the default user, or set 'protected-mode no' in the configuration file and start \
      again, after making sure that this port can't be reached from untrusted networks.\r\n";

/// Starts the task that accepts the connections of a listener.
pub(super) fn spawn(server: &Rc<Inner>, listener: Listener) -> io::Result<()> {
    let shared = Rc::clone(server);
    let task = match listener {
        Listener::Tcp { socket, tls } => {
            let socket = TcpListener::from_std(socket)?;
            tokio::task::spawn_local(async move { accept_tcp(shared, socket, tls).await })
        }
        Listener::Unix { socket, path } => {
            let socket = UnixListener::from_std(socket)?;
            tokio::task::spawn_local(async move { accept_unix(shared, socket, path.into()).await })
        }
    };
    server.tasks.borrow_mut().push(task.abort_handle());
    Ok(())
}

async fn accept_tcp(server: Rc<Inner>, socket: TcpListener, tls: bool) {
    loop {
        match socket.accept().await {
            Ok((stream, remote)) => {
                let Ok(local) = stream.local_addr() else { continue };
                prepare(&server, &stream);
                if let Some(client) = admit(&server, Peer::Tcp { remote, local }, &stream, tls) {
                    start_tcp(&server, stream, client, tls);
                }
            }
            Err(error) => back_off(&server, &error).await,
        }
    }
}

async fn accept_unix(server: Rc<Inner>, socket: UnixListener, path: Rc<Path>) {
    loop {
        match socket.accept().await {
            Ok((stream, _)) => {
                if let Some(client) = admit(&server, Peer::Unix(Rc::clone(&path)), &stream, false) {
                    start_unix(&server, stream, client);
                }
            }
            Err(error) => back_off(&server, &error).await,
        }
    }
}

fn start_tcp(server: &Rc<Inner>, stream: TcpStream, client: Rc<Client>, tls: bool) {
    let server = Rc::clone(server);
    if !tls {
        tokio::task::spawn_local(conn::serve(stream, server, client));
        return;
    }
    tokio::task::spawn_local(async move {
        let config = server.tls.borrow().clone();
        let result = match config {
            Some(config) => {
                let socket = TlsSocket { stream, client: Rc::clone(&client) };
                let handshake = TlsAcceptor::from(config).accept(socket);
                until_ended(&server, &client, tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake)).await
            }
            None => Ok(Err(io::ErrorKind::NotConnected.into())),
        };
        let problem = match result {
            Ok(Ok(mut stream)) => {
                stream.get_mut().1.set_buffer_limit(Some(TLS_BUFFER));
                if !must_authenticate(&server, &client) {
                    server.slots.borrow_mut().mark_authenticated(&client);
                }
                conn::serve(stream, server, client).await;
                return;
            }
            Ok(Err(error)) => {
                if let Some(failure) = Failure::of(&error) {
                    let cause = failure.cause;
                    let text =
                        format!("The TLS connection of a client at '{}' failed: {cause}", client.peer.host());
                    server.backend.warn_once(&text);
                }
                error.to_string()
            }
            Err(_) => "handshake timed out".to_owned(),
        };
        server.log(
            Level::Verbose,
            &format!(
                "Error accepting a client connection: {problem} (addr={} laddr={})",
                client.peer,
                client.peer.local()
            ),
        );
        server.dismiss(&client);
    });
}

/// Waits until the handshake is done or the client is closed.
async fn until_ended<T>(
    server: &Inner,
    client: &Client,
    handshake: impl Future<Output = Result<io::Result<T>, Elapsed>>,
) -> Result<io::Result<T>, Elapsed> {
    let mut handshake = Box::pin(handshake);
    poll_fn(|cx| {
        client.enter(cx.waker());
        let result = handshake.as_mut().poll(cx);
        if result.is_ready() {
            client.encrypted.set(0);
        }
        server.count_memory(client);
        client.leave();
        if client.ending.get().is_some() {
            return Poll::Ready(Ok(Err(io::ErrorKind::ConnectionAborted.into())));
        }
        result
    })
    .await
}

fn start_unix(server: &Rc<Inner>, stream: UnixStream, client: Rc<Client>) {
    tokio::task::spawn_local(conn::serve(stream, Rc::clone(server), client));
}

/// Registers a new connection, or refuses it and sends the reason.
fn admit(server: &Inner, peer: Peer, socket: &(impl AsFd + AsRawFd), tls: bool) -> Option<Rc<Client>> {
    let refusal = if server.config.general.protected_mode
        && !peer.is_local()
        && server.acl.borrow().default_user_has_nopass()
    {
        Some(PROTECTED)
    } else if !server.free_slot(&peer, socket.as_raw_fd()) {
        Some(TOO_MANY)
    } else {
        None
    };
    if let Some(text) = refusal {
        bump(&server.counters.rejected);
        if are_scarce(socket.as_raw_fd()) {
            let text = "Refusing clients: the file descriptors that are left are reserved for data nodes, other Sentinels and \
                        files. Raise 'ulimit -n'.";
            server.log(Level::Warning, text);
        }
        if !tls {
            // The buffer of a new socket is empty, so this doesn't block. An error doesn't matter, because
            // the connection is closed anyway.
            let _ = rustix::io::write(socket, text);
        }
        return None;
    }
    bump(&server.counters.connections);
    let client = server.admit(peer, socket.as_raw_fd());
    if !tls && !must_authenticate(server, &client) {
        server.slots.borrow_mut().mark_authenticated(&client);
    }
    Some(client)
}

fn prepare(server: &Inner, stream: &TcpStream) {
    // The connection also works without these options.
    drop(stream.set_nodelay(true));
    let idle = server.config.general.tcp_keepalive;
    if idle > 0 {
        let idle = u64::from(idle);
        let probes = TcpKeepalive::new()
            .with_time(Duration::from_secs(idle))
            .with_interval(Duration::from_secs((idle / 3).max(1)))
            .with_retries(3);
        drop(SockRef::from(stream).set_tcp_keepalive(&probes));
    }
}

async fn back_off(server: &Inner, error: &io::Error) {
    use io::ErrorKind::{ConnectionAborted, ConnectionReset, Interrupted};
    if [ConnectionAborted, ConnectionReset, Interrupted].contains(&error.kind()) {
        // The client closed the connection before it was accepted.
        return;
    }
    server.log(Level::Warning, &format!("Accepting client connection: accept: {}", strerror(error)));
    tokio::time::sleep(ACCEPT_BACKOFF).await;
}
