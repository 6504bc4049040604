//! The addresses in the `vedette admin` lines.
//!
//! Each line adds an address, with two exceptions. A line replaces earlier ones that can't be open beside it, as
//! `0.0.0.0:9355` and `127.0.0.1:9355` can't. Options on the command line replace all lines of the file.

use std::net::{IpAddr, SocketAddr};

/// Each address has a thread of its own.
const MOST_ADDRESSES: usize = 8;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AdminAddresses {
    /// In the order of their lines.
    pub(crate) all: Vec<SocketAddr>,
    is_from_options: bool,
}

impl AdminAddresses {
    /// Says where the next line comes from.
    pub(super) fn begin_line(&mut self, is_option: bool) {
        if is_option && !self.is_from_options {
            self.all.clear();
            self.is_from_options = true;
        }
    }

    pub(super) fn add(&mut self, address: SocketAddr) -> Result<(), String> {
        self.all.retain(|earlier| !overlap(*earlier, address));
        if self.all.len() >= MOST_ADDRESSES {
            return Err(format!(
                "vedette admin can name {MOST_ADDRESSES} addresses at most, and '{address}' is one more"
            ));
        }
        self.all.push(address);
        Ok(())
    }
}

fn overlap(one: SocketAddr, other: SocketAddr) -> bool {
    // `[::]` also covers IPv4.
    let covers =
        |wide: IpAddr, ip: IpAddr| wide == ip || wide.is_unspecified() && (wide.is_ipv6() || ip.is_ipv4());
    one.port() == other.port() && (covers(one.ip(), other.ip()) || covers(other.ip(), one.ip()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(lines: &str, options: &str) -> String {
        let mut addresses = AdminAddresses::default();
        for (text, is_option) in [(lines, false), (options, true)] {
            for word in text.split_whitespace() {
                addresses.begin_line(is_option);
                addresses.add(word.parse().unwrap()).unwrap();
            }
        }
        addresses.all.iter().map(SocketAddr::to_string).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_line_replaces_only_what_cannot_be_open_beside_it() {
        for both in ["127.0.0.1:1 10.0.0.1:1", "0.0.0.0:1 127.0.0.1:2", "0.0.0.0:1 [::1]:1"] {
            assert_eq!(listed(both, ""), both);
        }
        assert_eq!(listed("127.0.0.1:1 127.0.0.1:1", ""), "127.0.0.1:1");
        assert_eq!(listed("0.0.0.0:1 127.0.0.1:1", ""), "127.0.0.1:1");
        assert_eq!(listed("127.0.0.1:1 10.0.0.1:1 [::]:1", ""), "[::]:1");
    }

    #[test]
    fn options_replace_the_file() {
        assert_eq!(listed("10.0.0.1:1", "127.0.0.1:1 [::1]:1"), "127.0.0.1:1 [::1]:1");
    }
}
