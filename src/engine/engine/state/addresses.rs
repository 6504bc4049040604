//! Addresses of instances: the host as it was given, its IP address, and the port.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use crate::types::action::{Action, Level};
use crate::types::ids::ResolveId;
use crate::types::settings::HostPort;
use crate::types::text::with_port;
use crate::types::time::Time;

/// A name is looked up at most once in this time.
const PERIOD: Duration = Duration::from_secs(1);
/// A result that took longer than [`PERIOD`] is still used for this time.
const MIN_VALIDITY: Duration = Duration::from_millis(100);
/// How long the first result for a name is awaited.
const FIRST_RESULT_WAIT: Duration = Duration::from_secs(5);
/// Most names kept. The name that was needed longest ago is removed first.
const MAX_NAMES: usize = 4096;

/// The address of an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Address {
    /// Host name or IP address, as it was given.
    pub(crate) host: String,
    /// The IP address of the host. `None` while it is unknown.
    pub(crate) ip: Option<IpAddr>,
    /// Nothing connects to port 0.
    pub(crate) port: u16,
}

impl Address {
    /// False while the coordination has not found the primary yet.
    pub(crate) fn is_known(&self) -> bool {
        self.port != 0 || !self.host.is_empty()
    }

    /// The host to show: the IP address, or the given host with `announce-hostnames` and while the IP address
    /// is unknown.
    pub(crate) fn shown(&self, hostnames: bool) -> String {
        self.ip.filter(|_| !hostnames).map_or_else(|| self.host.clone(), |ip| ip.to_string())
    }

    /// Whether the host is an IP address.
    pub(crate) fn is_literal(&self) -> bool {
        self.host.parse::<IpAddr>().is_ok()
    }

    /// `host:port` or `[v6]:port`: the name of a replica.
    pub(crate) fn shown_with_port(&self, hostnames: bool) -> String {
        with_port(&self.shown(hostnames), self.port)
    }

    /// The form for the configuration file.
    pub(crate) fn saved(&self, hostnames: bool) -> HostPort {
        HostPort { host: self.shown(hostnames), port: self.port }
    }

    /// Whether both are the same instance: same port, and same IP address or same host.
    pub(crate) fn same(&self, other: &Self) -> bool {
        self.port == other.port
            && (self.ip.is_some() && self.ip == other.ip || self.host.eq_ignore_ascii_case(&other.host))
    }
}

#[derive(Debug, Default)]
struct Entry {
    ip: Option<IpAddr>,
    /// When the first look-up was started.
    first_asked_at: Time,
    /// When the last look-up was started.
    asked_at: Time,
    wanted_at: Time,
    asking: Option<ResolveId>,
    /// The last result is used without another look-up until this time. `None` while there is no result.
    fresh_until: Option<Time>,
    /// The log already shows that it has no address.
    reported: bool,
}

/// The results of name look-ups. The engine never waits for the resolver: it requests a look-up, goes on, and
/// gets the result as an input.
#[derive(Debug, Default)]
pub(crate) struct Names {
    entries: BTreeMap<String, Entry>,
    next: u64,
    /// `resolve-hostnames`.
    pub(crate) enabled: bool,
}

/// The result of a look-up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lookup {
    /// A name with a result, or an IP address.
    Ip(IpAddr),
    /// The resolver doesn't know the name.
    Failed,
    /// The look-up is under way.
    Asking,
    /// It is a name, and 'resolve-hostnames' is off.
    Disabled,
}

impl Names {
    /// Names are looked up only if `enabled`.
    pub(crate) fn new(enabled: bool) -> Self {
        Self { enabled, ..Self::default() }
    }

    /// Looks up `host`. Asks the resolver if the last result is too old, and returns the old address
    /// meanwhile.
    pub(crate) fn lookup(&mut self, host: &str, now: Time, out: &mut Vec<Action>) -> Lookup {
        if let Ok(ip) = host.parse() {
            return Lookup::Ip(ip);
        }
        if !self.enabled || host.is_empty() {
            return Lookup::Disabled;
        }
        let id = ResolveId(self.next + 1);
        let entry = self.entry(host, now);
        let fresh = entry.fresh_until.is_some_and(|until| now < until);
        let ask = !fresh && entry.asking.is_none();
        if ask {
            entry.asking = Some(id);
            entry.asked_at = now;
            out.push(Action::Resolve { id, host: host.to_owned() });
        }
        let entry = (entry.ip, entry.asking);
        self.next += u64::from(ask);
        match entry {
            (Some(ip), _) => Lookup::Ip(ip),
            (None, None) => Lookup::Failed,
            (None, Some(_)) => Lookup::Asking,
        }
    }

    /// The entry of a host that is needed now.
    fn entry(&mut self, host: &str, now: Time) -> &mut Entry {
        if !self.entries.contains_key(host) && self.entries.len() >= MAX_NAMES {
            let oldest = self.entries.iter().min_by_key(|(_, entry)| entry.wanted_at);
            if let Some(name) = oldest.map(|(name, _)| name.clone()) {
                self.entries.remove(&name);
            }
        }
        let new = || Entry { first_asked_at: now, ..Entry::default() };
        let entry = self.entries.entry(host.to_owned()).or_insert_with(new);
        entry.wanted_at = now;
        entry
    }

    /// How many look-ups are under way.
    pub(crate) fn running_lookups(&self) -> usize {
        self.entries.values().filter(|entry| entry.asking.is_some()).count()
    }

    /// The address of a host, if it is known without a look-up.
    pub(crate) fn known(&self, host: &str) -> Option<IpAddr> {
        host.parse()
            .ok()
            .or_else(|| if self.enabled { self.entries.get(host).and_then(|entry| entry.ip) } else { None })
    }

    /// Records a result. Returns its host, and a line for the log if this is the first failure, or the first
    /// success after one.
    pub(crate) fn answered(
        &mut self,
        id: ResolveId,
        ip: Option<IpAddr>,
        now: Time,
    ) -> Option<(String, Option<(Level, String)>)> {
        let (host, entry) = self.entries.iter_mut().find(|(_, entry)| entry.asking == Some(id))?;
        entry.asking = None;
        entry.fresh_until = Some((entry.asked_at + PERIOD).max(now + MIN_VALIDITY));
        let news = std::mem::replace(&mut entry.reported, ip.is_none()) != ip.is_none();
        let line = match (ip, entry.ip) {
            (Some(ip), _) => (Level::Notice, format!("The address of hostname '{host}' is {ip} now")),
            (None, None) => {
                (Level::Warning, format!("Failed to resolve hostname '{host}': retrying every second"))
            }
            (None, Some(last)) => (
                Level::Warning,
                format!("Failed to resolve hostname '{host}': using its last address, {last}"),
            ),
        };
        // A resolver that fails for a moment must not remove an address that worked.
        entry.ip = ip.or(entry.ip);
        let host = host.clone();
        Some((host, news.then_some(line)))
    }

    /// A data node announces a host name while 'resolve-hostnames' is off. Returns a line for the log, once
    /// for each name.
    pub(crate) fn refuse(&mut self, host: &str, now: Time) -> Option<String> {
        let news = !std::mem::replace(&mut self.entry(host, now).reported, true);
        news.then(|| {
            format!(
                "Ignoring a replica that announces the hostname '{host}': set 'sentinel resolve-hostnames yes' \
                 to allow hostnames"
            )
        })
    }

    /// When to look up a host again. `None` for an IP address, and while 'resolve-hostnames' is off.
    pub(crate) fn next_lookup_at(&self, host: &str, now: Time) -> Option<Time> {
        let entry = self.entries.get(host).filter(|_| self.enabled)?;
        // A result with another address is handled when it comes.
        Some(entry.fresh_until.filter(|until| *until > now).unwrap_or(now + PERIOD))
    }

    /// Whether the first result for a host is missing and may still come soon.
    pub(crate) fn is_awaited(&self, host: &str, now: Time) -> bool {
        let entry = self.entries.get(host).filter(|_| self.enabled);
        entry.is_some_and(|entry| {
            entry.fresh_until.is_none() && now < entry.first_asked_at + FIRST_RESULT_WAIT
        })
    }

    /// Whether `address` is what a data node or peer calls `host`:`port`. A name without a result is compared
    /// as text.
    pub(crate) fn equals(&self, address: &Address, host: &str, port: u16) -> bool {
        address.port == port
            && (address.host.eq_ignore_ascii_case(host)
                || self.known(host).is_some_and(|ip| address.ip == Some(ip)))
    }
}

/// An address that needs no look-up.
pub(crate) fn literal(ip: IpAddr, port: u16) -> Address {
    Address { host: ip.to_string(), ip: Some(ip), port }
}

/// Parses an address from a Lease.
pub(crate) fn parse_address(text: &str) -> Option<Address> {
    let at: std::net::SocketAddr = text.parse().ok()?;
    Some(literal(at.ip(), at.port()))
}

/// An address whose host may still have to be looked up.
pub(crate) fn address(host: &str, port: u16, names: &Names) -> Address {
    Address { host: host.to_owned(), ip: names.known(host), port }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(host: &str, port: u16) -> Address {
        Address { host: host.to_owned(), ip: host.parse().ok(), port }
    }

    #[test]
    fn ipv6_is_bracketed_with_a_port_only() {
        let v6 = address("::1", 6379);
        assert_eq!(v6.shown(false), "::1");
        assert_eq!(v6.shown_with_port(false), "[::1]:6379");
    }

    #[test]
    fn names_are_refused_unless_enabled() {
        let (mut names, mut out) = (Names::default(), Vec::new());
        assert_eq!(names.lookup("db", Time::ZERO, &mut out), Lookup::Disabled);
        assert!(out.is_empty());
        names.enabled = true;
        assert_eq!(names.lookup("db", Time::ZERO, &mut out), Lookup::Asking);
        assert_eq!(names.lookup("db", Time::ZERO, &mut out), Lookup::Asking);
        assert_eq!(out.len(), 1, "the resolver is asked once");
    }

    #[test]
    fn failed_lookup_keeps_the_last_address() {
        let (mut names, mut out) = (Names { enabled: true, ..Names::default() }, Vec::new());
        names.lookup("db", Time::ZERO, &mut out);
        let ip: IpAddr = [10, 0, 0, 1].into();
        assert_eq!(names.answered(ResolveId(1), Some(ip), Time::ZERO), Some(("db".to_owned(), None)));
        let later = Time::from_millis(5000);
        assert_eq!(names.lookup("db", later, &mut out), Lookup::Ip(ip));
        let (_, line) = names.answered(ResolveId(2), None, later).unwrap();
        assert!(line.unwrap().1.ends_with("using its last address, 10.0.0.1"));
        assert_eq!(names.known("db"), Some(ip));
        assert!(names.equals(&address("10.0.0.1", 1), "db", 1));
        assert!(!names.equals(&address("10.0.0.1", 1), "db", 2));
    }

    #[test]
    fn slow_lookup_result_is_used_and_soon_renewed() {
        let (mut names, mut out) = (Names { enabled: true, ..Names::default() }, Vec::new());
        names.lookup("db", Time::ZERO, &mut out);
        assert!(
            names.is_awaited("db", Time::from_millis(4_999))
                && !names.is_awaited("db", Time::from_millis(5_000))
        );
        let late = Time::from_millis(20_000);
        names.answered(ResolveId(1), None, late);
        assert_eq!(names.lookup("db", late, &mut out), Lookup::Failed);
        let next = names.next_lookup_at("db", late).unwrap();
        assert_eq!((next, out.len()), (Time::from_millis(20_100), 1));
        assert_eq!(names.lookup("db", next, &mut out), Lookup::Asking);
        assert_eq!(names.next_lookup_at("10.0.0.1", late), None);
    }

    #[test]
    fn first_failure_and_next_success_are_logged_once() {
        let (mut names, mut out) = (Names { enabled: true, ..Names::default() }, Vec::new());
        let mut lines = Vec::new();
        for (number, ip) in
            [None, None, Some([10, 0, 0, 1].into()), Some([10, 0, 0, 1].into())].into_iter().enumerate()
        {
            let now = Time::from_millis(number as u64 * 1000);
            names.lookup("db", now, &mut out);
            lines.extend(names.answered(ResolveId(number as u64 + 1), ip, now).unwrap().1);
        }
        let failed = "Failed to resolve hostname 'db': retrying every second";
        let levels: Vec<_> = lines.iter().map(|(level, text)| (*level, text.as_str())).collect();
        assert_eq!(
            levels,
            [(Level::Warning, failed), (Level::Notice, "The address of hostname 'db' is 10.0.0.1 now")]
        );
    }
}
