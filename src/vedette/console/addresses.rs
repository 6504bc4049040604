//! Reads the options that name a server, by host and port or by a URL.

use std::ffi::{OsStr, OsString};
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use clap::builder::TypedValueParser;
use clap::error::ErrorKind;
use clap::{Arg, ArgMatches, Command};

use crate::agent::options::address;
use crate::backup::endpoint::Endpoint;
use crate::link::login::Address;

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
        host == "localhost"
            || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || host.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok())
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
    if text.contains("://") {
        return Endpoint::from_url(text);
    }
    let plain = address(text).ok().filter(|_| !text.contains('@'));
    Ok(plain.ok_or("expected HOST:PORT, or a URL such as redis://HOST:PORT")?.into())
}

pub(super) fn daemon(text: &str) -> Result<Address, String> {
    let plain = Some(data_node(text)?).filter(Endpoint::is_plain);
    let why =
        "expected HOST:PORT; give a daemon's password in --sentinel-pass-file, and use --cacert for TLS";
    Ok(plain.ok_or(why)?.address)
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
    }
}
