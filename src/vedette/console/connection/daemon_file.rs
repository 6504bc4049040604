//! Takes the addresses, logins and certificates of a fleet from the configuration of one of its daemons.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};

use super::settings::{Account, Password, Settings, Tls};
use crate::agent::options::TlsWith;
use crate::config::refusal::Cause;
use crate::config::{Config, Sources, load};
use crate::console::addresses::is_same;
use crate::console::read_only::ReadOnly;
use crate::daemon::Credential;
use crate::files::{self, LARGEST_SECRET};
use crate::link::login::Address;
use crate::types::ids::GroupName;
use crate::types::input::Secret;
use crate::types::settings::{GroupSettings, HostPort};

/// What a daemon's file has besides [`Settings`].
#[derive(Clone, Debug, Default)]
pub(super) struct Daemon {
    /// The addresses that lead to this daemon.
    own: Vec<Address>,
    /// Its port, if it listens on all addresses of this machine.
    open_port: Option<u16>,
    /// A daemon has saved its state in the file, so it is no untouched sample.
    pub(super) has_run: bool,
    pub(super) groups: BTreeMap<String, Group>,
}

#[derive(Clone, Debug)]
pub(super) struct Group {
    pub(super) nodes: Vec<Address>,
    /// The other daemons that monitor it.
    pub(super) daemons: Vec<Address>,
    pub(super) account: Account,
}

/// The error doesn't repeat the line, which can have a password.
pub(super) fn read(path: &Path) -> Result<(Settings, Daemon), String> {
    let sources = Sources { file: Some(path.to_owned()), ..Sources::default() };
    let loaded = load(&sources, &ReadOnly::default()).map_err(|refusal| match &refusal.cause {
        Cause::Statement { line: Some((number, _)), message } => {
            format!("line {number}: {message}")
        }
        cause @ (Cause::Statement { .. } | Cause::Logged(_)) => cause.to_string(),
    })?;
    let config = loaded.config;
    let (general, lines) = (&config.general, &config.settings);
    let uses_tls = general.tls.port != 0 && (general.tls.replication || general.port == 0);
    let port = if uses_tls { general.tls.port } else { general.port };
    if port == 0 {
        return Err("the daemon has no TCP port".to_owned());
    }
    let bound: Vec<&str> = general.bind.iter().map(|host| host.trim_start_matches('-')).collect();
    let mut own: Vec<Address> = bound.iter().map(|host| (reachable(host).to_owned(), port)).collect();
    if own.is_empty() {
        own.push((reachable("*").to_owned(), port));
    }
    let mut at: Vec<Address> = own.iter().take(1).cloned().collect();
    for known in lines.groups.iter().flat_map(|group| &group.known_sentinels) {
        let known = address(&known.addr);
        if !at.contains(&known) {
            at.push(known);
        }
    }
    let announced_port = if lines.announce_port == 0 { port } else { lines.announce_port };
    own.extend(lines.announce_ip.clone().map(|host| (host, announced_port)));
    let is_open = bound.is_empty() || bound.iter().any(|host| reachable(host) != *host);
    let groups = lines.groups.iter().map(|one| (one.name.to_string(), group(&config, one))).collect();
    let has_run = lines.my_id.is_some() || at.len() > 1;
    let settings = Settings {
        at,
        daemons: daemon_account(&config),
        nodes: Account::default(),
        tls: tls(&config, uses_tls),
    };
    Ok((settings, Daemon { own, open_port: is_open.then_some(port), has_run, groups }))
}

impl Daemon {
    /// Whether this address leads to the daemon itself.
    pub(super) fn is_at(&self, at: &Address) -> bool {
        self.own.iter().any(|own| is_same(own, at))
            || (self.open_port == Some(at.1) && at.0.parse().is_ok_and(is_of_this_machine))
    }
}

/// The system sends to an own address from that address. No packet is sent to find that out.
#[expect(clippy::disallowed_methods, reason = "these are addresses, not names")]
fn is_of_this_machine(ip: IpAddr) -> bool {
    let any = if ip.is_ipv4() { IpAddr::from(Ipv4Addr::UNSPECIFIED) } else { Ipv6Addr::UNSPECIFIED.into() };
    let source = UdpSocket::bind(SocketAddr::new(any, 0)).and_then(|socket| {
        socket.connect(SocketAddr::new(ip, 1))?;
        socket.local_addr()
    });
    source.is_ok_and(|source| source.ip() == ip)
}

/// The address at which a value of `bind` is reached from this machine.
fn reachable(host: &str) -> &str {
    match host {
        "*" | "0.0.0.0" => "127.0.0.1",
        "::*" | "::" => "::1",
        host => host,
    }
}

fn address(place: &HostPort) -> Address {
    (place.host.clone(), place.port)
}

fn text(password: Option<&String>) -> Option<Password> {
    password.filter(|text| !text.is_empty()).map(|text| Password::Text(text.clone().into()))
}

/// The file of a `vedette ...-file` line.
fn credential_file(config: &Config, target: &Secret) -> Option<PathBuf> {
    let line = config.own.credential_files.iter().find(|line| line.target == *target)?;
    Some(config.general.dir.join(&line.path))
}

/// The password that the daemon requires, or else its login on the other daemons.
fn daemon_account(config: &Config) -> Account {
    if let Some(password) = text(config.general.requirepass.as_ref()) {
        return Account { user: None, password: Some(password) };
    }
    let file = credential_file(config, &Secret::SentinelPass).map(Password::File);
    Account {
        user: config.settings.sentinel_user.clone(),
        password: file.or_else(|| text(config.settings.sentinel_pass.as_ref())),
    }
}

fn group(config: &Config, group: &GroupSettings) -> Group {
    let user_in = |target: Secret| {
        let bytes = files::read(&credential_file(config, &target)?, LARGEST_SECRET).ok()?;
        Credential::parse(&bytes, &target).ok()?.value
    };
    let password_in = |target: Secret| credential_file(config, &target).map(Password::File);
    let user = used_by(group, Secret::AuthUser, group.auth_user.clone(), user_in);
    let account = Account {
        user: user.filter(|user| user != "default"),
        password: used_by(group, Secret::AuthPass, text(group.auth_pass.as_ref()), password_in),
    };
    Group {
        nodes: std::iter::once(&group.primary).chain(&group.known_replicas).map(address).collect(),
        daemons: group.known_sentinels.iter().map(|known| address(&known.addr)).collect(),
        account,
    }
}

/// The user or the password that the daemon sends to a group's nodes: from the group's own file, or else from its
/// `sentinel` line, or else from the file for all groups.
pub(in crate::console) fn used_by<T>(
    group: &GroupSettings,
    kind: fn(Option<GroupName>) -> Secret,
    line: Option<T>,
    from_file: impl Fn(Secret) -> Option<T>,
) -> Option<T> {
    from_file(kind(Some(group.name.clone()))).or(line).or_else(|| from_file(kind(None)))
}

fn tls(config: &Config, for_daemons: bool) -> Tls {
    let tls = &config.general.tls;
    let with = match (for_daemons, tls.replication) {
        (true, true) => TlsWith::Both,
        (true, false) => TlsWith::Vedettes,
        (false, true) => TlsWith::Node,
        (false, false) => return Tls::default(),
    };
    let path = |path: &Option<PathBuf>| path.as_ref().map(|path| config.general.dir.join(path));
    let has_own = tls.client_cert_file.is_some();
    Tls {
        cacert: path(&tls.ca_cert_file),
        cert: path(if has_own { &tls.client_cert_file } else { &tls.cert_file }),
        key: path(if has_own { &tls.client_key_file } else { &tls.key_file }),
        with: Some(with),
        checks_names: false,
    }
}
