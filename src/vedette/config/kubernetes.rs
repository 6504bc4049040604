//! The `vedette` lines about the coordination by Kubernetes Leases.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use super::system::System;
use crate::types::ids::GroupName;
use crate::types::names::is_label;
use crate::types::settings::{Durability, Fleet, PodSelector, Routes};

/// The environment variable with the fleet's name, if there is no `vedette fleet`.
pub const FLEET_VARIABLE: &str = "VEDETTE_FLEET";
/// The environment variable with the namespace, if there is no `vedette namespace`.
pub const NAMESPACE_VARIABLE: &str = "POD_NAMESPACE";
/// The environment variable with the name of the daemon's Pod, if there is no `vedette member`.
pub const MEMBER_VARIABLE: &str = "POD_NAME";

/// Limit for the name of a fleet. The name of a Lease consists of it and the name of a group or Pod.
const LONGEST_FLEET: usize = 40;
/// Limit for names that are DNS subdomains, such as a Pod's.
const LONGEST_NAME: usize = 253;
/// Limit for the number of members in a fleet.
const MOST_MEMBERS: usize = 99;
/// Limit for `cold-start-wait-milliseconds`.
const LONGEST_WAIT: u64 = 3_600_000;
const DEFAULT_WAIT: Duration = Duration::from_secs(30);

/// The settings of `coordination kubernetes`, complete and checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Coordination {
    /// The settings for the engine.
    pub fleet: Fleet,
    /// `namespace`. `None`: the namespace of the credentials.
    pub namespace: Option<String>,
    /// `outside-port`: the port for clients outside of the cluster.
    pub outside_port: Option<u16>,
    /// The reason why the daemon can't save its state in the configuration file. `None`: it can. The
    /// important state is in the Leases in any case.
    pub unsaved: Option<String>,
}

/// The lines as read, not yet checked against each other.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FleetLines {
    kubernetes: bool,
    fleet: Option<String>,
    namespace: Option<String>,
    member: Option<String>,
    size: Option<usize>,
    observe: Option<bool>,
    cold_start_wait: Option<Duration>,
    pods: BTreeMap<GroupName, PodSelector>,
    services: BTreeMap<GroupName, Routes>,
    outside_port: Option<u16>,
    pub(super) outside_read_only: Option<bool>,
    pub(crate) anonymous_read_only: Option<bool>,
    pub(crate) group_key_file: Option<PathBuf>,
    /// `marks` and `strict-wait`, with any coordination. The released types around this one can't grow.
    pub(crate) durability: BTreeMap<GroupName, Durability>,
    /// All `admin` lines, here for the same reason.
    pub(crate) admin: super::admin::AdminAddresses,
}

/// A line is missing, or lines contradict each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FleetError {
    /// The directive that the error is about.
    pub directive: &'static str,
    /// The error text.
    pub message: String,
}

impl FleetLines {
    /// Applies one line. Returns false for a directive that isn't about the fleet.
    ///
    /// # Errors
    /// Why the line is invalid.
    pub fn set(&mut self, name: &str, words: &[&str]) -> Result<bool, String> {
        let wrong = |needed: &str, word: &str| Err(format!("vedette {name} needs {needed}, not '{word}'"));
        match (name, words) {
            ("coordination", [word]) => match word.to_ascii_lowercase().as_str() {
                "peers" => self.kubernetes = false,
                "kubernetes" => self.kubernetes = true,
                _ => return Err(format!("vedette coordination must be peers or kubernetes, not '{word}'")),
            },
            ("fleet", [word]) if is_label(word) && word.len() <= LONGEST_FLEET => {
                self.fleet = Some((*word).to_owned());
            }
            ("fleet", [word]) => return wrong(FLEET_NEEDS, word),
            ("namespace", [word]) if is_label(word) => self.namespace = Some((*word).to_owned()),
            ("namespace", [word]) => return wrong("the name of a namespace", word),
            ("member", [word]) if is_name(word) => self.member = Some((*word).to_owned()),
            ("member", [word]) => return wrong("the name of this daemon's Pod", word),
            ("fleet-size", [word]) => match word.parse() {
                Ok(size @ 1..=MOST_MEMBERS) => self.size = Some(size),
                _ => return wrong(&format!("a number from 1 to {MOST_MEMBERS}"), word),
            },
            ("group-key-file", [path]) if !path.is_empty() => self.group_key_file = Some(PathBuf::from(path)),
            ("observe" | "outside-read-only" | "anonymous-read-only", [word]) => {
                let field = match name {
                    "observe" => &mut self.observe,
                    "outside-read-only" => &mut self.outside_read_only,
                    _ => &mut self.anonymous_read_only,
                };
                match word.to_ascii_lowercase().as_str() {
                    "yes" => *field = Some(true),
                    "no" => *field = Some(false),
                    _ => return wrong("yes or no", word),
                }
            }
            ("cold-start-wait-milliseconds", [word]) => match word.parse() {
                Ok(millis @ 0..=LONGEST_WAIT) => self.cold_start_wait = Some(Duration::from_millis(millis)),
                _ => return wrong(&format!("0 to {LONGEST_WAIT} milliseconds"), word),
            },
            ("outside-port", [word]) => match word.parse() {
                Ok(port @ 1..) => self.outside_port = Some(port),
                _ => return wrong("a port from 1 to 65535", word),
            },
            ("pods", [group, selector]) => self.add_pods(group, selector, None)?,
            ("pods", [group, selector, word]) => match word.parse() {
                Ok(port @ 1..) => self.add_pods(group, selector, Some(port))?,
                _ => return wrong("a port from 1 to 65535", word),
            },
            ("service", [group, primary]) => self.add_service(group, primary, None)?,
            ("service", [group, primary, replicas]) => self.add_service(group, primary, Some(replicas))?,
            ("pods", _) => {
                return Err("vedette pods takes a master name, a selector and optionally a port".to_owned());
            }
            ("service", _) => {
                let text =
                    "vedette service takes a master name, a Service and optionally one for the replicas";
                return Err(text.to_owned());
            }
            (
                "coordination"
                | "fleet"
                | "namespace"
                | "member"
                | "fleet-size"
                | "observe"
                | "cold-start-wait-milliseconds"
                | "outside-port"
                | "outside-read-only"
                | "anonymous-read-only"
                | "group-key-file",
                _,
            ) => return Err(format!("vedette {name} takes one value")),
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn add_pods(&mut self, group: &str, selector: &str, port: Option<u16>) -> Result<(), String> {
        let labels = selector
            .split(',')
            .map(|term| match term.split_once('=') {
                Some((key, value)) if is_key(key) && is_value(value) => {
                    Ok((key.to_owned(), value.to_owned()))
                }
                _ => Err(format!("vedette pods needs a selector such as KEY=VALUE,KEY=VALUE, not '{term}'")),
            })
            .collect::<Result<BTreeMap<_, _>, _>>()?;
        self.pods.insert(GroupName::from(group), PodSelector { labels, port });
        Ok(())
    }

    fn add_service(&mut self, group: &str, primary: &str, replicas: Option<&str>) -> Result<(), String> {
        let wrong = std::iter::once(primary).chain(replicas).find(|name| !is_label(name));
        if let Some(name) = wrong {
            return Err(format!("vedette service needs the name of a Service, not '{name}'"));
        }
        if replicas == Some(primary) {
            return Err(format!(
                "vedette service needs different Services for the primary and the replicas, but both are '{primary}'"
            ));
        }
        let routes = Routes { primary: primary.to_owned(), replicas: replicas.map(str::to_owned) };
        self.services.insert(GroupName::from(group), routes);
        Ok(())
    }

    /// Whether the file contains `coordination kubernetes`.
    pub const fn kubernetes(&self) -> bool {
        self.kubernetes
    }

    /// Checks all lines and adds missing values from the environment. `None` without
    /// `coordination kubernetes`.
    ///
    /// # Errors
    /// A required value is missing, or lines contradict each other.
    pub fn finish(&self, system: &dyn System) -> Result<Option<Coordination>, FleetError> {
        let refuse = |directive, message| Err(FleetError { directive, message });
        if !self.kubernetes {
            return match self.first_set() {
                Some(directive) => {
                    refuse(directive, format!("vedette {directive} needs 'vedette coordination kubernetes'"))
                }
                None => Ok(None),
            };
        }
        let variable = |name| system.variable(name).filter(|value| !value.is_empty());
        let lacks = |directive: &str, variable: &str| FleetError {
            directive: "coordination",
            message: format!(
                "vedette coordination kubernetes needs 'vedette {directive}', or {variable} in the environment"
            ),
        };
        let bad = |directive, name: &str, value: &str, needed: &str| {
            refuse(directive, format!("{name} in the environment must be {needed}, not '{value}'"))
        };
        let name = match (&self.fleet, variable(FLEET_VARIABLE)) {
            (Some(name), _) => name.clone(),
            (None, Some(name)) if is_label(&name) && name.len() <= LONGEST_FLEET => name,
            (None, Some(name)) => return bad("coordination", FLEET_VARIABLE, &name, FLEET_NEEDS),
            (None, None) => return Err(lacks("fleet", FLEET_VARIABLE)),
        };
        let member = match (&self.member, variable(MEMBER_VARIABLE)) {
            (Some(member), _) => member.clone(),
            (None, Some(member)) if is_name(&member) => member,
            (None, Some(member)) => {
                return bad("coordination", MEMBER_VARIABLE, &member, "the name of a Pod");
            }
            (None, None) => return Err(lacks("member", MEMBER_VARIABLE)),
        };
        let namespace = match (&self.namespace, variable(NAMESPACE_VARIABLE)) {
            (Some(namespace), _) => Some(namespace.clone()),
            (None, Some(namespace)) if is_label(&namespace) => Some(namespace),
            (None, Some(namespace)) => {
                return bad("coordination", NAMESPACE_VARIABLE, &namespace, "the name of a namespace");
            }
            (None, None) => None,
        };
        let Some(size) = self.size else {
            // The size determines the majority. It must be configured, because a size that is derived from
            // the known members can be wrong.
            return refuse(
                "coordination",
                "vedette coordination kubernetes needs 'vedette fleet-size'".to_owned(),
            );
        };
        let fleet = Fleet {
            name,
            member,
            size,
            observe: self.observe.unwrap_or_default(),
            cold_start_wait: self.cold_start_wait.unwrap_or(DEFAULT_WAIT),
            began_at: 0,
            pods: self.pods.clone(),
            services: self.services.clone(),
        };
        Ok(Some(Coordination { fleet, namespace, outside_port: self.outside_port, unsaved: None }))
    }

    fn first_set(&self) -> Option<&'static str> {
        let set = [
            ("fleet", self.fleet.is_some()),
            ("namespace", self.namespace.is_some()),
            ("member", self.member.is_some()),
            ("fleet-size", self.size.is_some()),
            ("observe", self.observe.is_some()),
            ("cold-start-wait-milliseconds", self.cold_start_wait.is_some()),
            ("pods", !self.pods.is_empty()),
            ("service", !self.services.is_empty()),
            ("outside-port", self.outside_port.is_some()),
            ("outside-read-only", self.outside_read_only.is_some()),
            ("anonymous-read-only", self.anonymous_read_only.is_some()),
            ("group-key-file", self.group_key_file.is_some()),
        ];
        set.into_iter().find(|(_, set)| *set).map(|(directive, _)| directive)
    }
}

const FLEET_NEEDS: &str = "a name of 1 to 40 lower case letters, digits and '-'";

/// Whether this is a valid name of a Pod: DNS labels, separated by dots.
fn is_name(name: &str) -> bool {
    name.len() <= LONGEST_NAME && name.split('.').all(is_label)
}

/// Whether this is a valid key of a label.
fn is_key(key: &str) -> bool {
    let (prefix, name) = key.rsplit_once('/').unzip();
    prefix.is_none_or(is_name) && is_value(name.unwrap_or(key)) && !name.unwrap_or(key).is_empty()
}

/// Whether this is a valid value of a label.
fn is_value(value: &str) -> bool {
    let edge = |c: Option<char>| c.is_none_or(|c| c.is_ascii_alphanumeric());
    value.len() <= 63
        && value.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'))
        && edge(value.chars().next())
        && edge(value.chars().next_back())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(lines: &mut FleetLines, line: &str) -> Result<bool, String> {
        let words: Vec<&str> = line.split(' ').collect();
        lines.set(words[0], &words[1..])
    }

    #[test]
    fn invalid_lines_are_refused_and_the_error_contains_the_value() {
        for (line, value) in [
            ("coordination raft", "'raft'"),
            ("coordination", "one value"),
            ("fleet Upper", "'Upper'"),
            ("fleet a b", "one value"),
            ("namespace a.b", "'a.b'"),
            ("member -a", "'-a'"),
            ("fleet-size 0", "'0'"),
            ("fleet-size three", "'three'"),
            ("fleet-size 100", "'100'"),
            ("observe maybe", "'maybe'"),
            ("cold-start-wait-milliseconds -1", "'-1'"),
            ("outside-port 0", "'0'"),
            ("outside-port 65536", "'65536'"),
            ("outside-port", "one value"),
            ("outside-read-only maybe", "'maybe'"),
            ("pods one", "selector"),
            ("pods one app", "'app'"),
            ("pods one app!=redis", "'app!=redis'"),
            ("pods one app=redis,", "''"),
            ("pods one =x", "'=x'"),
            ("pods one app=redis 0", "'0'"),
            ("pods one app=redis 65536", "'65536'"),
            ("service one Redis", "'Redis'"),
            ("service one redis a.b", "'a.b'"),
            ("service one redis redis", "'redis'"),
            ("service one", "Service"),
        ] {
            let error = set(&mut FleetLines::default(), line).unwrap_err();
            assert!(error.contains(value), "{line}: {error}");
        }
        assert_eq!(set(&mut FleetLines::default(), "admin x"), Ok(false));
    }
}
