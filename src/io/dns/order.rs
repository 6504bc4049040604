//! Sorts the addresses of a name by the main rules of `getaddrinfo`. The daemon uses only the first address, and
//! it should be the one that Sentinels and data nodes use.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

/// How suitable an address is, the best first.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Ipv6,
    Ipv4,
    /// For example a global address, if this machine has only a link-local one.
    Ipv6OfOtherScope,
    NoRoute,
}

/// The preferred address first. Addresses of the same rank keep their order.
pub(super) fn sorted(mut ips: Vec<IpAddr>) -> Vec<IpAddr> {
    ips.sort_by_cached_key(|ip| rank(*ip, source(*ip)));
    ips
}

fn rank(destination: IpAddr, source: Option<IpAddr>) -> Rank {
    let scope = |ip: Ipv6Addr| (ip.is_loopback(), ip.is_unicast_link_local(), ip.is_unique_local());
    match (destination, source) {
        (_, None) => Rank::NoRoute,
        (IpAddr::V4(_), Some(_)) => Rank::Ipv4,
        (IpAddr::V6(to), Some(IpAddr::V6(from))) if scope(to) == scope(from) => Rank::Ipv6,
        (IpAddr::V6(_), Some(_)) => Rank::Ipv6OfOtherScope,
    }
}

/// The address that this machine would send from. Connecting a UDP socket sends nothing.
#[expect(clippy::disallowed_methods, reason = "these are addresses, not names")]
fn source(destination: IpAddr) -> Option<IpAddr> {
    let any: IpAddr =
        if destination.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((destination, 9)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv6_comes_first_only_if_this_machine_can_use_it() {
        let of = |to: &str, from: &str| rank(to.parse().unwrap(), from.parse().ok());
        let ipv4 = of("192.0.2.1", "192.0.2.2");
        assert!(of("2001:db8::1", "2001:db8::2") < ipv4);
        assert!(of("fd00::1", "fd00::2") < ipv4);
        for from in ["fe80::2", "fd00::2", "no route"] {
            assert!(ipv4 < of("2001:db8::1", from), "{from}");
        }
        assert!(of("2001:db8::1", "fd00::2") < of("192.0.2.1", "no route"));
    }
}
