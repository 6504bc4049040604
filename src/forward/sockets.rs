//! Opens the sockets for the clients, so that they can outlive the process.
//!
//! systemd keeps them through a restart, and passes them to the next process. Without systemd, the next process opens
//! them while this one still runs.

use std::fs;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsFd as _;
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::os::unix::net::UnixStream;
use std::path::Path;

use listenfd::ListenFd;
use sd_notify::NotifyState;
use sha1::{Digest as _, Sha1};
use socket2::{Domain, SockAddr, Socket, Type};

use crate::protocol::hex::hex;
use crate::settings::{Place, Settings};

/// After a failover all clients connect at once.
pub(crate) const BACKLOG: u16 = 4096;

pub(crate) struct Sockets<'s> {
    settings: &'s Settings,
    /// The sockets that were passed to this process and are not taken yet, with their names.
    passed: Vec<(Socket, String)>,
    are_kept: bool,
}

impl<'s> Sockets<'s> {
    pub(crate) fn new(settings: &'s Settings) -> Self {
        let mut all = ListenFd::from_env();
        let count = all.len();
        let take = |index| {
            let tcp = all.take_tcp_listener(index).ok().flatten().map(Socket::from);
            let socket = tcp.or_else(|| all.take_unix_listener(index).ok().flatten().map(Socket::from))?;
            let name = name(&socket)?;
            Some((socket, name))
        };
        let passed: Vec<_> = (0..count).filter_map(take).collect();
        let are_kept = !passed.is_empty() || std::env::var_os("NOTIFY_SOCKET").is_some();
        Self { settings, passed, are_kept }
    }

    pub(crate) const fn are_kept(&self) -> bool {
        self.are_kept
    }

    /// The sockets with their names.
    pub(crate) fn open(&mut self, place: &Place) -> io::Result<Vec<(Socket, String)>> {
        if let Place::Unix(path) = place {
            let path = std::path::absolute(path)?;
            return Ok(vec![
                self.take_or(path.display().to_string(), |own| bind_unix(&path, own.settings.reuses_port))?,
            ]);
        }
        let mut sockets = Vec::new();
        for addr in place.addrs() {
            match self.take_or(addr.to_string(), |own| own.bind(addr)) {
                Ok(socket) => sockets.push(socket),
                Err(error) if !sockets.is_empty() && may_lack_ipv6(&error) => {}
                Err(error) => {
                    let instead = without_ipv6(addr, &error).ok_or(error)?;
                    if self.settings.addrs().all(|other| other != instead) {
                        sockets.push(self.take_or(instead.to_string(), |own| own.bind(instead))?);
                    }
                }
            }
        }
        Ok(sockets)
    }

    fn take_or(
        &mut self,
        wanted: String,
        bind: impl FnOnce(&Self) -> io::Result<Socket>,
    ) -> io::Result<(Socket, String)> {
        if let Some(index) = self.passed.iter().position(|(_, name)| *name == wanted) {
            let (socket, name) = self.passed.remove(index);
            return socket.set_nonblocking(true).map(|()| (socket, name));
        }
        let socket = bind(self)?;
        let name = name(&socket).filter(|_| wanted.ends_with(":0")).unwrap_or(wanted);
        // Without systemd this does nothing. If it fails, clients are refused during a restart.
        let _ = sd_notify::notify_with_fds(
            &[NotifyState::FdStore, NotifyState::FdName(&label(&name))],
            &[socket.as_fd()],
        );
        Ok((socket, name))
    }

    /// Closes the sockets that were passed but not taken, also at systemd. Returns their names.
    pub(crate) fn release_others(&mut self) -> Vec<String> {
        let release = |(_, name): (Socket, String)| {
            let _ = sd_notify::notify(&[NotifyState::FdStoreRemove, NotifyState::FdName(&label(&name))]);
            name
        };
        self.passed.drain(..).map(release).collect()
    }

    /// Opens the admin port, which another process may have open too.
    pub(crate) fn bind_admin(&self, addr: SocketAddr) -> io::Result<Socket> {
        self.bind(addr).or_else(|error| self.bind(without_ipv6(addr, &error).ok_or(error)?))
    }

    fn bind(&self, addr: SocketAddr) -> io::Result<Socket> {
        let socket = Socket::new(Domain::for_address(addr), Type::STREAM.nonblocking(), None)?;
        if addr.is_ipv6() && self.settings.addrs().any(|other| other.is_ipv4() && other.port() == addr.port())
        {
            socket.set_only_v6(true)?;
        }
        socket.set_reuse_address(true)?;
        if self.settings.reuses_port {
            socket.set_reuse_port(true)?;
        }
        socket.bind(&addr.into())?;
        socket.listen(BACKLOG.into()).map(|()| socket)
    }
}

/// Kernels and sandboxes refuse IPv6 with different errors.
fn may_lack_ipv6(error: &io::Error) -> bool {
    error.kind() != ErrorKind::AddrInUse
}

/// The address to try after this error. On a system without IPv6, `[::]` means `0.0.0.0`.
fn without_ipv6(addr: SocketAddr, error: &io::Error) -> Option<SocketAddr> {
    let is_any = addr.ip() == Ipv6Addr::UNSPECIFIED;
    (is_any && may_lack_ipv6(error)).then(|| (Ipv4Addr::UNSPECIFIED, addr.port()).into())
}

/// Replaces a socket that an earlier process has left, but no other file.
pub(crate) fn bind_unix(path: &Path, is_shared: bool) -> io::Result<Socket> {
    match fs::symlink_metadata(path) {
        Ok(file) if !file.file_type().is_socket() => {
            return Err(io::Error::other("it exists, and is no socket"));
        }
        Ok(_) if !is_shared && UnixStream::connect(path).is_ok() => {
            return Err(io::Error::other("another process listens there"));
        }
        Ok(_) | Err(_) => {}
    }
    // With `--reuse-port`, a client finds one of the two processes at each moment.
    let first = if is_shared { path.with_added_extension("new") } else { path.to_owned() };
    if fs::symlink_metadata(&first).is_ok_and(|file| file.file_type().is_socket()) {
        fs::remove_file(&first)?;
    }
    let socket = Socket::new(Domain::UNIX, Type::STREAM.nonblocking(), None)?;
    socket.bind(&SockAddr::unix(&first)?)?;
    socket.listen(BACKLOG.into())?;
    // As at 127.0.0.1, each user of the machine may connect. The folder's mode can restrict that.
    fs::set_permissions(&first, fs::Permissions::from_mode(0o666))?;
    fs::rename(first, path).map(|()| socket)
}

fn name(socket: &Socket) -> Option<String> {
    let addr = socket.local_addr().ok()?;
    addr.as_socket().map(|addr| addr.to_string()).or_else(|| Some(addr.as_pathname()?.display().to_string()))
}

/// systemd's name for a socket must have no colon.
fn label(name: &str) -> String {
    hex(&Sha1::digest(name))
}
