//! Reads the options that name a server, by host and port or by a URL.

use std::ffi::{OsStr, OsString};
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use clap::builder::TypedValueParser;
use clap::error::ErrorKind;
use clap::{Arg, ArgMatches, Command};

pub(super) use crate::agent::options::DAEMON_PORT;
use crate::agent::options::{NODE_PORT, address, host_and_port};
use crate::backup::endpoint::Endpoint;
use crate::link::login::Address;
use crate::types::text::is_host_literal;

/// The arguments that take a name or an address. Messages and reports repeat them, as they repeat each path.
const REPEATED: [&str; 8] = ["group", "name", "into_group", "node", "to", "primary", "snapshot", "claim"];
/// The arguments that take an address, or something that must exist. There `A:B@C` is a login, whatever the host is.
const EXISTING: [&str; 8] = ["node", "to", "primary", "snapshot", "claim", "file", "identity", "server"];

/// A parser whose error doesn't repeat the password of a URL, as clap's would.
#[derive(Clone)]
pub(super) struct Secretive<T>(pub(super) fn(&str) -> Result<T, String>);

impl<T: Clone + Send + Sync + 'static> TypedValueParser for Secretive<T> {
    type Value = T;

    fn parse_ref(&self, command: &Command, arg: Option<&Arg>, value: &OsStr) -> Result<T, clap::Error> {
        let text = value.to_string_lossy();
        self.0(&text).map_err(|why| {
            let option = arg.map(ToString::to_string).unwrap_or_default();
            let message = format!("invalid value '{}' for '{option}': {why}\n", without_login(&text));
            clap::Error::raw(ErrorKind::ValueValidation, message).with_cmd(command)
        })
    }
}

/// Leaves out the parts of a URL that can have a password.
pub(super) fn without_login(text: &str) -> String {
    let before_query = text.split(['?', '#']).next().unwrap_or_default();
    match before_query.rsplit_once('@') {
        _ if text[before_query.len()..].contains('@') => "***".to_owned(),
        Some((_, rest)) => format!("***@{rest}"),
        None => before_query.to_owned(),
    }
}

/// Whether it is a URL that can have a password, or `USER:PASSWORD@HOST` with a port or an IP address.
fn has_login(text: &str) -> bool {
    let is_address = |host: &str| {
        is_host_literal(host) || host.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok())
    };
    text.split_once("://").is_some_and(|(_, rest)| rest.contains(['@', '?']))
        || host_after_login(text).is_some_and(is_address)
}

/// The host of `USER:PASSWORD@HOST`. A path such as `./a:b@c` has none.
fn host_after_login(text: &str) -> Option<&str> {
    let (login, host) = text.rsplit_once('@')?;
    login.split_once(':').filter(|(user, _)| !user.contains('/')).map(|_| host)
}

/// The first value of an argument that has a login, although the argument takes none.
fn misplaced_login(matches: &ArgMatches, id: &str) -> Option<String> {
    let is_path = matches!(matches.try_get_one::<PathBuf>(id), Ok(Some(_)));
    if !is_path && (!REPEATED.contains(&id) || matches.try_get_one::<Endpoint>(id).is_ok()) {
        return None;
    }
    // `init` has its own type for the primary, and its own error, which names the option for the password.
    if id == "primary" && matches.try_get_one::<Address>(id).is_err() {
        return None;
    }
    let values = matches.try_get_raw(id).ok()??.filter(|value| !(is_path && Path::new(value).exists()));
    values
        .map(|value| value.to_string_lossy().into_owned())
        .find(|value| has_login(value) || (EXISTING.contains(&id) && host_after_login(value).is_some()))
}

/// Fails if an argument that takes no URL has one with a login.
pub(crate) fn refuse_logins(matches: &ArgMatches) -> Result<(), clap::Error> {
    if let Some(value) = matches.ids().find_map(|id| misplaced_login(matches, id.as_str())) {
        let message = format!(
            "'{}' has a login, but a name, a path or HOST:PORT belongs there; --help shows the options that take a URL\n",
            without_login(&value)
        );
        return Err(clap::Error::raw(ErrorKind::ValueValidation, message));
    }
    matches.subcommand().map_or(Ok(()), |(_, inner)| refuse_logins(inner))
}

/// Removes the logins in `args` from an error of clap, which repeats a wrong argument.
pub(crate) fn hide_logins(mut message: String, args: &[OsString]) -> String {
    for arg in args.iter().map(|arg| arg.to_string_lossy()) {
        let value = arg.split_once('=').filter(|_| arg.starts_with("--")).map_or(&*arg, |(_, value)| value);
        if has_login(value) || value.rsplit_once('@').is_some_and(|(login, _)| login.contains(':')) {
            message = message.replace(value, &without_login(value));
        }
    }
    message
}

pub(super) fn data_node(text: &str) -> Result<Endpoint, String> {
    server(text, NODE_PORT)
}

fn server(text: &str, port: u16) -> Result<Endpoint, String> {
    if text.contains("://") {
        return Endpoint::from_url(text);
    }
    let plain = host_and_port(text, port).ok().filter(|_| !text.contains('@'));
    Ok(plain.ok_or("expected HOST:PORT, a host, or a URL such as redis://HOST:PORT")?.into())
}

pub(super) fn daemon(text: &str) -> Result<Address, String> {
    let plain = Some(server(text, DAEMON_PORT)?).filter(Endpoint::is_plain);
    let why =
        "expected HOST:PORT; give a daemon's password in --sentinel-pass-file, and use --cacert for TLS";
    Ok(plain.ok_or(why)?.address)
}

/// Reads addresses of daemons that commas or blanks separate.
pub(super) fn daemons(text: &str) -> Result<Vec<Address>, String> {
    // A part of a password must not pass for a host.
    if text.contains('@') {
        return daemon(text).map(|one| vec![one]);
    }
    let parts = text.split([',', ' ', '\t', '\r', '\n']).filter(|part| !part.is_empty());
    let all: Vec<Address> = parts.map(daemon).collect::<Result<_, _>>()?;
    if all.is_empty() { Err("expected HOST:PORT".to_owned()) } else { Ok(all) }
}

/// The daemon on this machine.
pub(super) fn default_daemon() -> Address {
    ("127.0.0.1".to_owned(), DAEMON_PORT)
}

/// Whether two addresses are the same without asking a name server.
pub(super) fn is_same(one: &Address, other: &Address) -> bool {
    let host = |host: &str| match host.parse::<IpAddr>() {
        Ok(ip) => ip.to_canonical().to_string(),
        Err(_) if host == "localhost" => default_daemon().0,
        Err(_) => host.to_ascii_lowercase(),
    };
    one.1 == other.1 && host(&one.0) == host(&other.0)
}

/// The member of a group that a user means by a URL, or by a host that only one of them has. Otherwise the text itself.
pub(super) fn member<'a>(text: &'a str, members: impl Iterator<Item = &'a str>) -> &'a str {
    let Ok(wanted) = host_and_port(text, 0) else { return text };
    let is_meant = |member: &&str| {
        address(member).is_ok_and(|(host, port)| host == wanted.0 && [0, port].contains(&wanted.1))
    };
    match members.filter(is_meant).collect::<Vec<_>>()[..] {
        [only] => only,
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_password_is_shown() {
        for text in
            ["redis://:secret@h:1", "a:secret@h:1", "redis://:secret?a@h", "redis://h?password=a@secret"]
        {
            assert!(!format!("{} {}", without_login(text), daemon(text).unwrap_err()).contains("secret"));
        }
        assert_eq!(daemon("redis://h:1"), daemon("h:1"));
        assert!(daemons("redis://:top,secret@h").is_err());
    }

    #[test]
    fn a_list_of_daemons_needs_no_ports() {
        let all = daemons("a:1, b,redis://c:3 ::1,[::2]:5").unwrap();
        let shown: Vec<String> = all.iter().map(|(host, port)| format!("{host} {port}")).collect();
        assert_eq!(shown, ["a 1", "b 26379", "c 3", "::1 26379", "::2 5"]);
        for wrong in ["", ",", "26379", "a:", "a:b", "#", "a/b"] {
            assert!(daemons(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_host_names_a_member_only_if_it_has_one() {
        let named = |text| member(text, ["a:1", "b:1", "b:2"].into_iter());
        assert_eq!(["a", "redis://b:2", "b", "a:2"].map(named), ["a:1", "b:2", "b", "a:2"]);
    }
}
