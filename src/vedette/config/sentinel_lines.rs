//! Creates [`Settings`] from the `sentinel` lines.
//!
//! The lines are applied after the whole configuration has been read, in three passes. Lines about a group
//! can therefore stand before its `monitor` line.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use super::grammar::leading_number;
use super::system::System;
use crate::types::ids::{GroupName, RunId};
use crate::types::settings::{GroupSettings, HostPort, KnownSentinel, Settings};

/// A `sentinel` line that was read but not applied yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Queued {
    /// Its line number.
    pub line: usize,
    /// Its text.
    pub text: String,
    /// Its words after `sentinel`; at least one.
    pub words: Vec<String>,
    /// Whether it is in an included file.
    pub included: bool,
}

/// Why a line can't be applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Index of the line in the queue.
    pub index: usize,
    /// The error text.
    pub message: String,
    /// An additional line for the log.
    pub note: Option<String>,
}

/// The directives of the first pass.
const FIRST: [&str; 9] = [
    "announce-ip",
    "announce-port",
    "deny-scripts-reconfig",
    "sentinel-user",
    "sentinel-pass",
    "current-epoch",
    "myid",
    "resolve-hostnames",
    "announce-hostnames",
];

/// Applies all queued lines.
///
/// # Errors
/// The first error, in the order in which the lines are applied.
pub fn apply(queue: &[Queued], system: &dyn System) -> Result<Settings, Failure> {
    let mut settings = Settings::default();
    let mut seen = Seen::default();
    for pass in 0..3 {
        for (index, queued) in queue.iter().enumerate() {
            let Some(directive) = queued.words.first().map(|word| word.to_ascii_lowercase()) else {
                continue;
            };
            let due = match directive.as_str() {
                name if FIRST.contains(&name) => 0,
                "monitor" => 1,
                _ => 2,
            };
            if due == pass {
                seen.reads_included = queued.included;
                let words: Vec<&str> = queued.words[1..].iter().map(String::as_str).collect();
                apply_one(&mut settings, &mut seen, &directive, &words, system).map_err(|problem| {
                    Failure { index, message: problem.message.to_owned(), note: problem.note }
                })?;
            }
        }
    }
    Ok(settings)
}

struct Problem {
    message: &'static str,
    note: Option<String>,
}

impl From<&'static str> for Problem {
    fn from(message: &'static str) -> Self {
        Self { message, note: None }
    }
}

const UNRECOGNIZED: &str = "Unrecognized sentinel configuration statement.";
const NOT_POSITIVE: &str = "negative or zero time parameter.";

/// The groups, replicas and daemons so far. With these indexes duplicates are found quickly even in very long
/// files.
#[derive(Debug, Default)]
struct Seen {
    /// Index of each group in the settings.
    groups: BTreeMap<String, usize>,
    /// Indexes of groups whose `monitor` line is in an included file.
    included: BTreeSet<usize>,
    /// Whether the line that is being applied is in an included file.
    reads_included: bool,
    /// Index of the group, host in lower case, port.
    replicas: BTreeSet<(usize, String, u16)>,
    /// Index of the group, run id.
    peers: BTreeSet<(usize, String)>,
}

fn apply_one(
    settings: &mut Settings,
    seen: &mut Seen,
    directive: &str,
    words: &[&str],
    system: &dyn System,
) -> Result<(), Problem> {
    match (directive, words) {
        ("announce-ip", [ip]) => settings.announce_ip = non_empty(ip).or(settings.announce_ip.take()),
        ("announce-port", [port]) => {
            // Sentinel doesn't check the range. A number that is no valid port counts as 0.
            settings.announce_port = u16::try_from(leading_number(port)).unwrap_or(0);
        }
        ("deny-scripts-reconfig", [word]) => {
            settings.allow_scripts_reconfig =
                !yes_or_no(word).ok_or("Please specify yes or no for the deny-scripts-reconfig options.")?;
        }
        ("sentinel-user", [user]) => {
            settings.sentinel_user = non_empty(user).or(settings.sentinel_user.take());
        }
        ("sentinel-pass", [pass]) => {
            settings.sentinel_pass = non_empty(pass).or(settings.sentinel_pass.take());
        }
        ("current-epoch", [epoch]) => settings.current_epoch = settings.current_epoch.max(parse_epoch(epoch)),
        ("myid", [id]) => {
            if id.len() != 40 {
                return Err("Malformed Sentinel id in myid option.".into());
            }
            settings.my_id = Some(RunId::from(*id));
        }
        ("resolve-hostnames", [word]) => {
            settings.resolve_hostnames =
                yes_or_no(word).ok_or("Please specify yes or no for the resolve-hostnames option.")?;
        }
        ("announce-hostnames", [word]) => {
            settings.announce_hostnames =
                yes_or_no(word).ok_or("Please specify yes or no for the announce-hostnames option.")?;
        }
        ("monitor", [name, host, port, quorum]) => monitor(settings, seen, name, host, port, quorum)?,
        _ => {
            let Some((name, words)) = words.split_first().filter(|_| takes(directive, words.len())) else {
                return Err(UNRECOGNIZED.into());
            };
            let resolve = settings.resolve_hostnames;
            let at = seen.groups.get(*name).copied();
            let Some((at, group)) = at.and_then(|at| Some((at, settings.groups.get_mut(at)?))) else {
                return Err("No such master with specified name.".into());
            };
            match directive {
                "known-replica" | "known-slave" | "known-sentinel" => {
                    add_known((at, group), seen, resolve, directive, words)?;
                }
                _ => apply_to_group(group, directive, words, system)?,
            }
            // The current epoch must not be lower than a group's epoch.
            settings.current_epoch = settings.current_epoch.max(group.config_epoch);
        }
    }
    Ok(())
}

/// Whether `directive` is about a group and takes this number of words, including the group's name.
fn takes(directive: &str, words: usize) -> bool {
    match directive {
        "down-after-milliseconds"
        | "failover-timeout"
        | "parallel-syncs"
        | "notification-script"
        | "client-reconfig-script"
        | "auth-pass"
        | "auth-user"
        | "master-reboot-down-after-period"
        | "primary-reboot-down-after-period"
        | "config-epoch"
        | "leader-epoch" => words == 2,
        "known-replica" | "known-slave" | "rename-command" => words == 3,
        "known-sentinel" => words == 3 || words == 4,
        _ => false,
    }
}

fn monitor(
    settings: &mut Settings,
    seen: &mut Seen,
    name: &str,
    host: &str,
    port: &str,
    quorum: &str,
) -> Result<(), Problem> {
    let quorum =
        u32::try_from(leading_number(quorum)).unwrap_or(if quorum.starts_with('-') { 0 } else { u32::MAX });
    if quorum == 0 {
        return Err("Quorum must be 1 or greater.".into());
    }
    let primary = address(settings.resolve_hostnames, host, port)?;
    if let Some(&at) = seen.groups.get(name) {
        // After a failover the main file contains the new primary, while an included file still contains the
        // first one.
        return match (settings.groups.get_mut(at), seen.included.contains(&at), seen.reads_included) {
            (Some(group), true, false) => {
                seen.included.remove(&at);
                (group.primary, group.quorum) = (primary, quorum);
                Ok(())
            }
            (Some(_), false, true) => Ok(()),
            _ => Err("Duplicate master name.".into()),
        };
    }
    let at = settings.groups.len();
    seen.groups.insert(name.to_owned(), at);
    if seen.reads_included {
        seen.included.insert(at);
    }
    settings.groups.push(GroupSettings::new(GroupName::from(name), primary, quorum));
    Ok(())
}

/// Applies a `known-replica` or `known-sentinel` line. `at` is the index of its group.
fn add_known(
    (at, group): (usize, &mut GroupSettings),
    seen: &mut Seen,
    resolve: bool,
    directive: &str,
    words: &[&str],
) -> Result<(), Problem> {
    match (directive, words) {
        ("known-sentinel", [host, port, id]) => {
            let addr = address(resolve, host, port)?;
            if !seen.peers.insert((at, (*id).to_owned())) {
                return Err("Duplicate runid for sentinel.".into());
            }
            group.known_sentinels.push(KnownSentinel { addr, run_id: RunId::from(*id) });
        }
        ("known-replica" | "known-slave", [host, port]) => {
            let addr = address(resolve, host, port)?;
            if !seen.replicas.insert((at, addr.host.to_ascii_lowercase(), addr.port)) {
                return Err("Duplicate hostname and port for replica.".into());
            }
            group.known_replicas.push(addr);
        }
        // A daemon without an id is ignored. It is discovered again by its hello.
        _ => {}
    }
    Ok(())
}

fn apply_to_group(
    group: &mut GroupSettings,
    directive: &str,
    words: &[&str],
    system: &dyn System,
) -> Result<(), Problem> {
    match (directive, words) {
        ("down-after-milliseconds", [ms]) => group.down_after = positive(ms).ok_or(NOT_POSITIVE)?,
        ("failover-timeout", [ms]) => group.failover_timeout = positive(ms).ok_or(NOT_POSITIVE)?,
        ("parallel-syncs", [count]) => {
            let count = leading_number(count);
            group.parallel_syncs = u32::try_from(count).unwrap_or(if count < 0 { 0 } else { u32::MAX });
        }
        ("notification-script", [path]) => {
            if !system.executable(path) {
                return Err("Notification script seems non existing or non executable.".into());
            }
            group.notification_script = Some((*path).to_owned());
        }
        ("client-reconfig-script", [path]) => {
            if !system.executable(path) {
                return Err("Client reconfiguration script seems non existing or non executable.".into());
            }
            group.client_reconfig_script = Some((*path).to_owned());
        }
        ("auth-pass", [pass]) => group.auth_pass = non_empty(pass),
        ("auth-user", [user]) => group.auth_user = non_empty(user),
        ("master-reboot-down-after-period" | "primary-reboot-down-after-period", [ms]) => {
            let ms = u64::try_from(leading_number(ms)).map_err(|_| "negative time parameter.")?;
            group.reboot_down_after = Duration::from_millis(ms);
        }
        ("config-epoch", [epoch]) => group.config_epoch = parse_epoch(epoch),
        ("leader-epoch", [epoch]) => group.leader_epoch = parse_epoch(epoch),
        ("rename-command", [old, new]) => {
            if group.renamed_commands.iter().any(|(known, _)| known.eq_ignore_ascii_case(old)) {
                return Err("Same command renamed multiple times with rename-command.".into());
            }
            group.renamed_commands.push(((*old).to_owned(), (*new).to_owned()));
        }
        _ => return Err(UNRECOGNIZED.into()),
    }
    Ok(())
}

/// Parses an address as Sentinel does. Literal addresses are normalized. Host names are kept and resolved
/// later.
fn address(resolve: bool, host: &str, port: &str) -> Result<HostPort, Problem> {
    let port = u16::try_from(leading_number(port)).map_err(|_| "Invalid port number.")?;
    let host = match host.parse::<IpAddr>() {
        Ok(ip) => ip.to_string(),
        Err(_) if resolve => host.to_owned(),
        Err(_) => {
            return Err(Problem {
                message: "Can't resolve instance hostname.",
                note: Some(format!("Failed to resolve hostname '{host}'")),
            });
        }
    };
    Ok(HostPort { host, port })
}

fn non_empty(word: &str) -> Option<String> {
    (!word.is_empty()).then(|| word.to_owned())
}

fn yes_or_no(word: &str) -> Option<bool> {
    match word.to_ascii_lowercase().as_str() {
        "yes" => Some(true),
        "no" => Some(false),
        _ => None,
    }
}

/// Parses an epoch. Invalid and negative numbers become 0, because a negative one would be a huge epoch after
/// conversion and prevent elections.
fn parse_epoch(word: &str) -> u64 {
    u64::try_from(leading_number(word)).unwrap_or(0)
}

fn positive(word: &str) -> Option<Duration> {
    u64::try_from(leading_number(word)).ok().filter(|ms| *ms > 0).map(Duration::from_millis)
}
