//! The addresses of a client's connection.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::rc::Rc;

/// The addresses of a client's connection.
#[derive(Clone, Debug)]
pub(super) enum Peer {
    /// TCP.
    Tcp {
        /// The client's address.
        remote: SocketAddr,
        /// The daemon's address.
        local: SocketAddr,
    },
    /// The unix socket.
    Unix(Rc<Path>),
}

/// Identifies a client's host, to count its connections. For IPv6 it is the first half of the address,
/// because one host can use any address of its /64 network. None for clients of the unix socket.
pub(super) type HostKey = Option<IpAddr>;

impl Peer {
    /// The client's host.
    pub(super) fn host_key(&self) -> HostKey {
        match self {
            Self::Tcp { remote, .. } => Self::tcp_host(remote.ip()),
            Self::Unix(_) => None,
        }
    }

    /// The host of an IP address.
    pub(super) fn tcp_host(ip: IpAddr) -> HostKey {
        Some(match ip.to_canonical() {
            IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() >> 64 << 64).into(),
            ip @ IpAddr::V4(_) => ip,
        })
    }

    /// The client's address, as CLIENT LIST shows it.
    pub(super) fn remote(&self) -> String {
        match self {
            Self::Tcp { remote, .. } => remote.to_string(),
            Self::Unix(path) => unix(path),
        }
    }

    /// The client's address without its port.
    pub(super) fn host(&self) -> String {
        match self {
            Self::Tcp { remote, .. } => remote.ip().to_canonical().to_string(),
            Self::Unix(path) => path.display().to_string(),
        }
    }

    /// The daemon's address.
    pub(super) fn local(&self) -> String {
        match self {
            Self::Tcp { local, .. } => local.to_string(),
            Self::Unix(path) => unix(path),
        }
    }

    /// The port that the client is connected to. None for the unix socket.
    pub(super) fn local_port(&self) -> Option<u16> {
        match self {
            Self::Tcp { local, .. } => Some(local.port()),
            Self::Unix(_) => None,
        }
    }

    /// Whether the client is on this machine.
    pub(super) fn is_local(&self) -> bool {
        match self {
            Self::Tcp { remote, .. } => remote.ip().to_canonical().is_loopback(),
            Self::Unix(_) => true,
        }
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.remote())
    }
}

fn unix(path: &Path) -> String {
    format!("{}:0", path.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tcp(remote: &str) -> Peer {
        Peer::Tcp { remote: remote.parse().unwrap(), local: "[::1]:26379".parse().unwrap() }
    }

    #[test]
    fn loopback_addresses_are_local() {
        for (remote, local) in [
            ("127.0.0.1:1", true),
            ("127.9.9.9:1", true),
            ("[::1]:1", true),
            ("[::ffff:127.0.0.1]:1", true),
            ("10.0.0.1:1", false),
            ("[2001:db8::1]:1", false),
        ] {
            assert_eq!(tcp(remote).is_local(), local, "{remote}");
        }
        assert!(Peer::Unix(Path::new("/s").into()).is_local());
    }

    #[test]
    fn the_first_half_of_an_ipv6_address_identifies_a_host() {
        let host = |remote: &str| tcp(remote).host_key();
        assert_eq!(host("[2001:db8::1]:1"), host("[2001:db8::2:3]:4"));
        assert_ne!(host("[2001:db8::1]:1"), host("[2001:db8:0:1::1]:1"));
        assert_eq!(host("[::ffff:10.0.0.1]:1"), host("10.0.0.1:2"));
        assert_ne!(host("10.0.0.1:1"), host("10.0.0.2:1"));
    }

    #[test]
    fn addresses_are_shown_as_in_client_list() {
        assert_eq!(tcp("[2001:db8::1]:77").remote(), "[2001:db8::1]:77");
        assert_eq!(tcp("10.0.0.1:5").local(), "[::1]:26379");
        assert_eq!(Peer::Unix(Path::new("/run/s").into()).remote(), "/run/s:0");
    }
}
