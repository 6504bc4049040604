//! The arguments of `vedette init`.

use std::net::{Ipv6Addr, SocketAddr};

use clap::Args;

use super::connect::Place;
use crate::agent::options::{DAEMON_PORT, NODE_PORT, node_address};
use crate::types::settings::MAX_STRICT;

pub(super) const DEFAULT_FILE: &str = "sentinel.conf";
pub(super) const DEFAULT_PORT: u16 = DAEMON_PORT;
pub(super) const DEFAULT_ADMIN: &str = "127.0.0.1:9355";
/// Limit for a group's name, in bytes. The history's table stores no longer one.
const LONGEST_NAME: usize = 255;

/// Arguments of `vedette init`.
#[derive(Args, Clone, Debug)]
pub struct InitArgs {
    /// The primary, as HOST, HOST:PORT or redis://HOST:PORT. A replica leads to its primary.
    #[arg(value_parser = node)]
    pub(super) primary: Place,
    /// The name by which clients ask for the group. [default: the name that other daemons use, or mymaster]
    #[arg(long, value_parser = name)]
    pub(super) name: Option<String>,
    /// The file to write. It must not exist.
    #[arg(long, default_value = DEFAULT_FILE, value_parser = line)]
    pub(super) file: String,
    /// The daemon's port.
    #[arg(long, default_value_t = DEFAULT_PORT, value_parser = clap::value_parser!(u16).range(1..))]
    pub(super) port: u16,
    /// The address of the web page.
    #[arg(long, value_name = "IP:PORT", default_value = DEFAULT_ADMIN)]
    pub(super) admin: SocketAddr,
    /// Turn strict mode on: no failover loses a write that 'WAIT N' confirmed. Use 1 with three data nodes, 2 with five.
    /// [default: the value of the other daemons, or 0]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(0..=i64::from(MAX_STRICT)))]
    pub(super) strict: Option<u32>,
    /// User on the data nodes.
    #[arg(long = "node-user", visible_alias = "user", value_name = "NAME", value_parser = line)]
    pub(super) user: Option<String>,
    /// File with the password of the data nodes. [default: the environment variable REDISCLI_AUTH]
    #[arg(long = "node-pass-file", visible_alias = "pass-file", value_name = "FILE", value_parser = line)]
    pub(super) pass_file: Option<String>,
    /// File with a password that the daemons require from clients and from each other.
    #[arg(long, value_name = "FILE", value_parser = line)]
    pub(super) sentinel_pass_file: Option<String>,
    /// File with the key that signs the messages of the daemons.
    #[arg(long, value_name = "FILE", value_parser = line)]
    pub(super) fleet_key_file: Option<String>,
    /// CA certificates. Turns TLS on, for the data nodes and for the daemon's port.
    #[arg(long, value_name = "FILE", value_parser = line, requires_all = ["cert", "key"])]
    pub(super) cacert: Option<String>,
    /// The daemon's certificate, as a client and as a server.
    #[arg(long, value_name = "FILE", value_parser = line, requires = "cacert")]
    pub(super) cert: Option<String>,
    /// Private key of this certificate.
    #[arg(long, value_name = "FILE", value_parser = line, requires = "cacert")]
    pub(super) key: Option<String>,
}

impl InitArgs {
    pub(crate) fn file(&self) -> &str {
        &self.file
    }
}

fn node(text: &str) -> Result<Place, String> {
    // clap would repeat the value in its error, and a URL can contain a password. `primary::find` refuses it.
    let plain = text.strip_prefix("redis://").or_else(|| text.strip_prefix("valkey://")).unwrap_or(text);
    if plain.trim_end_matches('/').contains(['@', '/', '?']) {
        return Ok(Place { host: String::new(), port: 0 });
    }
    let host = text.trim_start_matches('[').trim_end_matches(']');
    let (host, port) = if host.parse::<Ipv6Addr>().is_ok() || !text.contains(':') {
        (host.to_owned(), NODE_PORT)
    } else {
        node_address(text)?
    };
    if host.is_empty() || port == 0 {
        return Err("expected HOST or HOST:PORT, with a port from 1 to 65535".to_owned());
    }
    Ok(Place { host, port })
}

/// Hellos separate their fields by commas, and events by blanks.
pub(super) fn name(text: &str) -> Result<String, String> {
    let is_allowed = |letter: char| !letter.is_whitespace() && !letter.is_control() && letter != ',';
    if (1..=LONGEST_NAME).contains(&text.len()) && text.chars().all(is_allowed) {
        return Ok(text.to_owned());
    }
    Err(format!("a name has 1 to {LONGEST_NAME} bytes, and no blank, comma or control character"))
}

/// A text that a printed command can repeat.
fn line(text: &str) -> Result<String, String> {
    if text.is_empty() || text.contains(char::is_control) {
        return Err("it must not be empty or contain control characters".to_owned());
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_port_of_the_primary_is_optional() {
        for (text, expected) in [
            ("db", "db:6379"),
            ("db:7", "db:7"),
            ("redis://db:7/", "db:7"),
            ("::1", "[::1]:6379"),
            ("[::1]", "[::1]:6379"),
            ("[::1]:7", "[::1]:7"),
        ] {
            assert_eq!(node(text).unwrap().to_string(), expected);
        }
        for text in ["", ":7", "db:", "db:0", "db:70000"] {
            assert!(node(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_name_fits_into_a_hello() {
        assert!(name("a;b'é").is_ok());
        for text in ["", "a b", "a,b", "a\x1b", &"a".repeat(256)] {
            assert!(name(text).is_err(), "{text}");
        }
    }
}
