//! Opens the listening sockets. This comes first, so that a daemon that can't listen changes nothing.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::io::Errno;
use socket2::{Domain, Protocol, Socket, Type};

use super::error::BindError;
use crate::config::General;
use crate::telemetry::strerror;

/// A socket that clients may connect to.
#[derive(Debug)]
pub(super) enum Listener {
    /// TCP, with or without TLS.
    Tcp {
        /// The socket.
        socket: std::net::TcpListener,
        /// Whether connections begin with a TLS handshake.
        tls: bool,
    },
    /// Unix domain.
    Unix {
        /// The socket.
        socket: UnixListener,
        /// Its path.
        path: PathBuf,
    },
}

/// The sockets, and lines for the log about addresses that can't be used.
#[derive(Debug, Default)]
pub(super) struct Listeners {
    pub(super) sockets: Vec<Listener>,
    pub(super) warnings: Vec<String>,
}

/// Opens all configured sockets. The port for clients outside the Kubernetes cluster uses TLS if there is a
/// `tls-port`.
pub(super) fn open(general: &General, outside_port: Option<u16>) -> Result<Listeners, BindError> {
    let mut opened = Listeners::default();
    let outside = (outside_port.unwrap_or_default(), general.tls.port != 0);
    for (port, tls) in [(general.port, false), (general.tls.port, true), outside] {
        if port != 0 {
            open_port(general, port, tls, &mut opened)?;
        }
    }
    if let Some(path) = general.unixsocket.as_deref().filter(|path| !path.is_empty()) {
        let socket = open_unix(Path::new(path), general).map_err(BindError::Unix)?;
        opened.sockets.push(Listener::Unix { socket, path: path.into() });
    }
    if opened.sockets.is_empty() { Err(BindError::Nowhere) } else { Ok(opened) }
}

fn open_port(general: &General, port: u16, tls: bool, opened: &mut Listeners) -> Result<(), BindError> {
    for word in &general.bind {
        let (addr, optional) = match word.strip_prefix('-') {
            Some(addr) => (addr, true),
            None => (word.as_str(), false),
        };
        if addr.is_empty() {
            continue;
        }
        match open_tcp(addr, port, general.tcp_backlog) {
            Ok(socket) => opened.sockets.push(Listener::Tcp { socket, tls }),
            Err(error) => {
                opened.warnings.push(format!(
                    "Warning: Could not create server TCP listening socket {addr}:{port}: {}",
                    error.text
                ));
                if !error.may_be_skipped(optional) {
                    return Err(BindError::Port {
                        warnings: std::mem::take(&mut opened.warnings),
                        port,
                        tls,
                    });
                }
            }
        }
    }
    Ok(())
}

/// Why one address can't be listened on.
struct AddrError {
    text: String,
    errno: Option<Errno>,
}

impl AddrError {
    fn at(step: &str, error: &io::Error) -> Self {
        let errno = Errno::from_io_error(error);
        Self { text: format!("{step}: {}", strerror(error)), errno }
    }

    /// Whether the daemon may start without this address: because the system doesn't support its type, for
    /// example IPv6, or because it doesn't exist and is marked as optional with `-`.
    fn may_be_skipped(&self, optional: bool) -> bool {
        match self.errno {
            Some(Errno::ADDRNOTAVAIL) => optional,
            Some(errno) => [
                Errno::NOPROTOOPT,
                Errno::PROTONOSUPPORT,
                Errno::SOCKTNOSUPPORT,
                Errno::PFNOSUPPORT,
                Errno::AFNOSUPPORT,
            ]
            .contains(&errno),
            None => false,
        }
    }
}

fn open_tcp(addr: &str, port: u16, backlog: u32) -> Result<std::net::TcpListener, AddrError> {
    let addr = resolve(addr, port)?;
    let socket = Socket::new(Domain::for_address(addr), Type::STREAM, Some(Protocol::TCP))
        .map_err(|error| AddrError::at("socket", &error))?;
    if addr.is_ipv6() {
        // `bind` lists IPv4 addresses separately.
        socket.set_only_v6(true).map_err(|error| AddrError::at("setsockopt", &error))?;
    }
    socket.set_reuse_address(true).map_err(|error| AddrError::at("setsockopt SO_REUSEADDR", &error))?;
    socket.bind(&addr.into()).map_err(|error| AddrError::at("bind", &error))?;
    socket
        .listen(i32::try_from(backlog).unwrap_or(i32::MAX))
        .and_then(|()| socket.set_nonblocking(true))
        .map_err(|error| AddrError::at("listen", &error))?;
    Ok(socket.into())
}

fn resolve(addr: &str, port: u16) -> Result<SocketAddr, AddrError> {
    match addr {
        "*" => return Ok(SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), port)),
        "::*" => return Ok(SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), port)),
        _ => {}
    }
    let found = crate::dns::lookup_blocking(addr, port).ok().and_then(|all| all.first().copied());
    found.ok_or_else(|| AddrError { text: "Name or service not known".into(), errno: None })
}

fn open_unix(path: &Path, general: &General) -> io::Result<UnixListener> {
    // A process that was killed leaves its socket, and bind would fail.
    match fs::remove_file(path) {
        Ok(()) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    socket.bind(&socket2::SockAddr::unix(path)?)?;
    if general.unixsocketperm != 0 {
        fs::set_permissions(path, fs::Permissions::from_mode(general.unixsocketperm))?;
    }
    socket.listen(i32::try_from(general.tcp_backlog).unwrap_or(i32::MAX))?;
    socket.set_nonblocking(true)?;
    Ok(socket.into())
}
