//! The `vedette NAME ...` lines: directives that Sentinel doesn't have.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use super::Identity;
use super::kubernetes::FleetLines;
#[doc(inline)]
pub use crate::sql::Place as HistoryPlace;
use crate::telemetry::LogFormat;
use crate::types::ids::GroupName;
use crate::types::input::Secret;
use crate::types::settings::{MAX_STRICT, Settings, parse_strict};

/// Limit for `switchover-pause-milliseconds`, because clients can't write for that time.
const MAX_PAUSE: u64 = 60_000;
/// Limit for `empty-replica-wait-milliseconds`: a year, which in practice waits for ACCEPT-LOSS.
const MAX_EMPTY_WAIT: u64 = 365 * 24 * 3_600_000;

/// The `vedette` directives. They are read from the file and the command line, and never written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Directives {
    /// `admin`: the address for `/metrics`, `/live`, `/ready`, `/state` and the web page. `None`: they are not
    /// served. Of several lines, this is the last one.
    pub admin: Option<SocketAddr>,
    /// `admin-host`: names by which browsers may reach the web page, besides IP addresses and localhost.
    pub admin_hosts: Vec<String>,
    /// `admin-token-file`: the file with the tokens that allow actions on the web page. `None` disables actions.
    pub admin_tokens: Option<PathBuf>,
    /// `admin-token-from`: addresses from which tokens are accepted, besides loopback.
    pub admin_token_sources: Vec<IpAddr>,
    /// `history`.
    pub history: KeepHistory,
    /// `rescue-dir`: the folder for snapshots of old primaries.
    pub rescue_dir: Option<PathBuf>,
    /// `notify-file`: the receivers of the message after a failover.
    pub receivers: Vec<MessageReceiver>,
    /// `log-format`.
    pub log_format: LogFormat,
    /// `identity`, if the file or the command line contains it.
    pub identity: Option<Identity>,
    /// `auth-pass-file`, `auth-user-file`, `sentinel-pass-file`, `fleet-key-file`.
    pub credential_files: Vec<CredentialFile>,
    /// `fast-down-after-milliseconds` by group; zero disables it.
    pub fast_down_after: BTreeMap<GroupName, Duration>,
    /// `quorum NAME majority`.
    pub majority_quorum: BTreeSet<GroupName>,
    /// `switchover sentinel`.
    pub plain_switchover: bool,
    /// `switchover-pause-milliseconds` by group.
    pub switchover_pause: BTreeMap<GroupName, Duration>,
    /// `empty-replica-wait-milliseconds` by group.
    pub empty_replica_wait: BTreeMap<GroupName, Duration>,
    /// `strict` by group.
    pub strict: BTreeMap<GroupName, u32>,
    /// `coordination` and the lines about the fleet. [`super::Config::coordination`] has the result.
    pub fleet: FleetLines,
}

/// Where past failovers are kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum KeepHistory {
    /// In a file beside the configuration file.
    #[default]
    Beside,
    /// In this database.
    In(HistoryPlace),
    /// Only in memory.
    Off,
}

/// A line `notify-file FORM PATH`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageReceiver {
    /// The format that the receiver expects.
    pub form: MessageForm,
    /// The file with the receiver's URL. The URL is a secret: it alone authorizes a message to the receiver.
    pub file: PathBuf,
}

/// The form of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageForm {
    /// `text`, and all values in `failovers`.
    Json,
    /// Only `text`, as Slack and Mattermost expect it.
    Slack,
    /// Alerts for the API v2 of Prometheus's Alertmanager.
    Alertmanager,
}

/// A file with a credential.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CredentialFile {
    /// Which credential it contains.
    pub target: Secret,
    /// Its path, which can be relative to the working directory.
    pub path: PathBuf,
}

impl Directives {
    /// Applies one line.
    ///
    /// # Errors
    /// Why the line is invalid.
    pub fn set(&mut self, name: &str, words: &[String]) -> Result<(), String> {
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        if self.fleet.set(name, &words)? {
            return Ok(());
        }
        match (name, words.as_slice()) {
            ("admin", [addr]) => {
                let addr =
                    addr.parse().map_err(|_| format!("vedette admin needs ADDRESS:PORT, not '{addr}'"))?;
                self.fleet.admin.add(addr)?;
                self.admin = Some(addr);
            }
            ("admin-host", [name]) => self.admin_hosts.push((*name).to_owned()),
            ("admin-token-file", [path]) if !path.is_empty() => self.admin_tokens = Some(PathBuf::from(path)),
            ("rescue-dir", [path]) if !path.is_empty() => self.rescue_dir = Some(PathBuf::from(path)),
            ("admin-token-from", words) => {
                let source = if let [word] = words { word.parse::<IpAddr>().ok() } else { None };
                let source = source.filter(|ip| !ip.is_unspecified()).ok_or_else(|| {
                    format!("vedette {name} takes the IP address of one host, not '{}'", words.join(" "))
                })?;
                self.admin_token_sources.push(source.to_canonical());
            }
            ("history", [place]) => {
                self.history = if place.eq_ignore_ascii_case("off") {
                    KeepHistory::Off
                } else {
                    let place = HistoryPlace::parse(place);
                    KeepHistory::In(place.map_err(|error| format!("vedette history: {error}"))?)
                };
            }
            ("notify-file", [form, path]) => {
                let form = match form.to_ascii_lowercase().as_str() {
                    "json" => MessageForm::Json,
                    "slack" => MessageForm::Slack,
                    "alertmanager" => MessageForm::Alertmanager,
                    _ => {
                        return Err(format!(
                            "vedette notify-file takes json, slack or alertmanager, not '{form}'"
                        ));
                    }
                };
                self.receivers.push(MessageReceiver { form, file: PathBuf::from(path) });
            }
            ("log-format", [word]) => {
                self.log_format = match word.to_ascii_lowercase().as_str() {
                    "sentinel" => LogFormat::Sentinel,
                    "json" => LogFormat::Json,
                    _ => return Err(format!("vedette log-format must be sentinel or json, not '{word}'")),
                };
            }
            ("identity", [word]) => {
                self.identity =
                    Some(Identity::parse(word).ok_or_else(|| {
                        format!("vedette identity must be {}, not '{word}'", Identity::NAMES)
                    })?);
            }
            ("auth-pass-file", [name, path]) => self.credential(Secret::AuthPass(group(name)), path)?,
            ("auth-user-file", [name, path]) => self.credential(Secret::AuthUser(group(name)), path)?,
            ("sentinel-pass-file", [path]) => self.credential(Secret::SentinelPass, path)?,
            ("fleet-key-file", [path]) => self.credential(Secret::FleetKey, path)?,
            ("fast-down-after-milliseconds", [name, millis]) => {
                let millis = millis.parse().map_err(|_| {
                    format!("vedette fast-down-after-milliseconds needs milliseconds, not '{millis}'")
                })?;
                self.fast_down_after.insert(GroupName::from(*name), Duration::from_millis(millis));
            }
            ("quorum", [name, word]) => {
                if !word.eq_ignore_ascii_case("majority") {
                    return Err(format!(
                        "vedette quorum must be majority, not '{word}'; a number belongs in 'sentinel monitor'"
                    ));
                }
                self.majority_quorum.insert(GroupName::from(*name));
            }
            ("switchover", [word]) => {
                self.plain_switchover = match word.to_ascii_lowercase().as_str() {
                    "safe" => false,
                    "sentinel" => true,
                    _ => return Err(format!("vedette switchover must be safe or sentinel, not '{word}'")),
                };
            }
            ("switchover-pause-milliseconds", [group, word]) => {
                let millis =
                    word.parse().ok().filter(|millis| (1..=MAX_PAUSE).contains(millis)).ok_or_else(|| {
                        format!("vedette {name} takes 1 to {MAX_PAUSE} milliseconds, not '{word}'")
                    })?;
                self.switchover_pause.insert(GroupName::from(*group), Duration::from_millis(millis));
            }
            ("empty-replica-wait-milliseconds", [group, word]) => {
                let millis =
                    word.parse().ok().filter(|millis| *millis <= MAX_EMPTY_WAIT).ok_or_else(|| {
                        format!("vedette {name} takes 0 to {MAX_EMPTY_WAIT} milliseconds, not '{word}'")
                    })?;
                self.empty_replica_wait.insert(GroupName::from(*group), Duration::from_millis(millis));
            }
            ("strict", words) => self.set_strict(words)?,
            ("marks" | "strict-wait", words) => self.set_durability(name, words)?,
            (
                "admin" | "admin-host" | "admin-token-file" | "history" | "log-format" | "identity"
                | "sentinel-pass-file" | "fleet-key-file" | "switchover",
                _,
            ) => {
                return Err(format!("vedette {name} takes one value"));
            }
            (
                "fast-down-after-milliseconds"
                | "switchover-pause-milliseconds"
                | "empty-replica-wait-milliseconds",
                _,
            ) => {
                return Err(format!("vedette {name} takes a master name and milliseconds"));
            }
            ("rescue-dir", _) => return Err("vedette rescue-dir takes the path of one folder".to_owned()),
            ("notify-file", _) => {
                return Err("vedette notify-file takes json, slack or alertmanager, and a path".to_owned());
            }
            ("quorum", _) => {
                return Err("vedette quorum takes a master name and the word majority".to_owned());
            }
            ("auth-pass-file" | "auth-user-file", _) => {
                return Err(format!("vedette {name} takes a master name (or *) and a path"));
            }
            _ => return Err(format!("'vedette {name}' is not a directive of this version")),
        }
        Ok(())
    }

    fn set_strict(&mut self, words: &[&str]) -> Result<(), String> {
        let [group, word] = words else {
            return Err("vedette strict takes a master name and a number of replicas".to_owned());
        };
        let replicas = parse_strict(word).ok_or_else(|| {
            format!("vedette strict takes a number of replicas from 0 (off) to {MAX_STRICT}, not '{word}'")
        })?;
        self.strict.insert(GroupName::from(*group), replicas);
        Ok(())
    }

    /// A warning for each group that `marks` or `strict-wait` names, and that isn't monitored.
    pub(super) fn unknown_groups(&self, settings: &Settings) -> impl Iterator<Item = String> {
        let is_unknown = |name: &&GroupName| settings.groups.iter().all(|group| group.name != **name);
        self.fleet.durability.keys().filter(is_unknown).map(|name| {
            format!("'vedette marks' or 'strict-wait' names the group '{name}', but no 'sentinel monitor' line does")
        })
    }

    fn set_durability(&mut self, name: &str, words: &[&str]) -> Result<(), String> {
        let [group, word] = words else {
            return Err(format!("vedette {name} takes a master name, and yes or no"));
        };
        let is_on = word.eq_ignore_ascii_case("yes");
        if !is_on && !word.eq_ignore_ascii_case("no") {
            return Err(format!("vedette {name} must be yes or no, not '{word}'"));
        }
        let durability = self.fleet.durability.entry(GroupName::from(*group)).or_default();
        if name == "marks" {
            durability.marks = Some(is_on);
        } else {
            durability.skips_wait = !is_on;
        }
        Ok(())
    }

    fn credential(&mut self, target: Secret, path: &str) -> Result<(), String> {
        if path.is_empty() {
            return Err("the path of a credential file is empty".to_owned());
        }
        self.credential_files.retain(|file| file.target != target);
        self.credential_files.push(CredentialFile { target, path: PathBuf::from(path) });
        Ok(())
    }
}

fn group(name: &str) -> Option<GroupName> {
    (name != "*").then(|| GroupName::from(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(directives: &mut Directives, line: &str) -> Result<(), String> {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        directives.set(&words[0], &words[1..])
    }

    #[test]
    fn valid_lines_are_applied() {
        let mut own = Directives::default();
        for line in [
            "admin 127.0.0.1:9355",
            "admin-host vedette.example",
            "admin-token-file /run/tokens",
            "history sqlite:/var/lib/h",
            "notify-file slack /run/url",
            "log-format json",
            "identity valkey-8.0",
            "auth-pass-file * /run/pass",
            "auth-pass-file one /run/old",
            "auth-pass-file one /run/one",
            "sentinel-pass-file /run/peer",
            "fleet-key-file /run/key",
            "coordination peers",
            "fast-down-after-milliseconds one 100",
            "fast-down-after-milliseconds two 0",
            "quorum one majority",
            "switchover sentinel",
            "switchover-pause-milliseconds one 250",
            "empty-replica-wait-milliseconds one 0",
            "strict one 2",
            "marks one YES",
            "strict-wait one no",
        ] {
            set(&mut own, line).unwrap();
        }
        assert_eq!(own.admin, Some("127.0.0.1:9355".parse().unwrap()));
        assert_eq!(
            (own.admin_hosts[0].as_str(), own.admin_tokens),
            ("vedette.example", Some("/run/tokens".into()))
        );
        assert_eq!(own.log_format, LogFormat::Json);
        assert_eq!(own.history, KeepHistory::In(HistoryPlace::Sqlite("/var/lib/h".into())));
        let receiver = MessageReceiver { form: MessageForm::Slack, file: "/run/url".into() };
        assert_eq!(own.receivers, [receiver]);
        assert!(own.plain_switchover);
        let durability = own.fleet.durability[&GroupName::from("one")];
        assert_eq!((durability.marks, durability.skips_wait), (Some(true), true));
        assert_eq!(own.strict, BTreeMap::from([(GroupName::from("one"), 2)]));
        assert_eq!(own.majority_quorum, BTreeSet::from([GroupName::from("one")]));
        let pause = [(GroupName::from("one"), Duration::from_millis(250))];
        assert_eq!(own.switchover_pause, BTreeMap::from(pause));
        assert_eq!(own.empty_replica_wait, BTreeMap::from([(GroupName::from("one"), Duration::ZERO)]));
        assert_eq!(own.identity, Some(Identity::Valkey80));
        let fast = [("one", 100), ("two", 0)]
            .map(|(name, millis)| (GroupName::from(name), Duration::from_millis(millis)));
        assert_eq!(own.fast_down_after, BTreeMap::from(fast));
        let targets: Vec<_> =
            own.credential_files.iter().map(|file| (file.target.clone(), file.path.clone())).collect();
        assert_eq!(
            targets,
            [
                (Secret::AuthPass(None), PathBuf::from("/run/pass")),
                (Secret::AuthPass(Some(GroupName::from("one"))), PathBuf::from("/run/one")),
                (Secret::SentinelPass, PathBuf::from("/run/peer")),
                (Secret::FleetKey, PathBuf::from("/run/key")),
            ]
        );
    }

    #[test]
    fn invalid_and_unknown_lines_are_refused() {
        for line in [
            "admin x",
            "admin-host",
            "admin-token-file a b",
            "history postgres:",
            "history sqlite:",
            "history oracle://h/d",
            "history postgres://h",
            "notify-file /run/url",
            "notify-file xml /run/url",
            "admin",
            "log-format xml",
            "identity redis",
            "coordination raft",
            "fast-down-after-milliseconds one",
            "fast-down-after-milliseconds one -1",
            "quorum one 2",
            "quorum majority",
            "switchover careful",
            "switchover",
            "switchover-pause-milliseconds 100",
            "switchover-pause-milliseconds one 0",
            "switchover-pause-milliseconds one 60001",
            "empty-replica-wait-milliseconds 100",
            "empty-replica-wait-milliseconds one 5s",
            "empty-replica-wait-milliseconds one 31536000001",
            "strict 1",
            "marks yes",
            "strict-wait one 0",
            "strict one yes",
            "strict one -1",
            "strict one 101",
            "nosuch 1",
        ] {
            assert!(set(&mut Directives::default(), line).is_err(), "{line}");
        }
    }
}
