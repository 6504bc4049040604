//! Classifies the directives of Redis and Valkey, and finds the values that break a guarantee.
//!
//! The rules read a server's whole configuration, because most values are harmful only in combination. For example,
//! `repl-timeout 5` works with `repl-ping-replica-period 1`, but not with the default of 10. The operator checks the
//! configuration that a spec results in, and `vedette doctor` checks the reply to `CONFIG GET *`.

mod table;

use std::collections::BTreeMap;

use self::table::{Class, TABLE, UNRELATED};
use crate::files::value::memory;

/// The directives of the modules of Redis 8 begin like this. Those of other modules have a dot.
const OF_MODULES: [&str; 6] = ["search-", "ts-", "bf-", "cf-", "json-", "vset-"];

/// The directives with a rule for any server that `CONFIG GET *` leaves out. A server shows them only by their exact names.
pub const HIDDEN: [&str; 3] = ["aof-disable-auto-gc", "key-load-delay", "rdb-key-save-delay"];

/// The name under which the table lists a directive: `Slave-Read-Only` is `replica-read-only`.
pub(super) fn canonical(name: &str) -> String {
    name.to_ascii_lowercase().replace("slave", "replica")
}

/// The names of all classified directives.
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    TABLE.iter().flat_map(Class::names).copied().chain(UNRELATED.split_whitespace())
}

/// Whether the table has this directive, or it belongs to a module.
pub fn is_classified(name: &str) -> bool {
    let name = canonical(name);
    name.contains('.')
        || OF_MODULES.iter().any(|start| name.starts_with(start))
        || names().any(|known| known == name)
}

/// The effective directives of a server. One that is absent has the server's default.
#[derive(Clone, Debug, Default)]
pub struct Configuration(BTreeMap<String, String>);

impl Configuration {
    /// Replaces the earlier value of a directive or of its alias, as a later line of redis.conf does.
    pub fn set(&mut self, name: &str, value: &str) {
        self.0.insert(canonical(name), value.to_ascii_lowercase());
    }

    /// The value in lower case.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// A number, or a size in bytes.
    pub fn number(&self, name: &str) -> Option<u64> {
        number(self.get(name)?)
    }

    /// Whether the server writes an AOF or snapshots.
    pub fn is_persistent(&self) -> bool {
        self.has_aof() || self.get("save") != Some("")
    }

    fn has_aof(&self) -> bool {
        self.get("appendonly") == Some("yes")
    }

    /// The number of replicas without which a primary refuses writes.
    pub(super) fn needed_replicas(&self) -> u64 {
        if self.number("min-replicas-max-lag") == Some(0) {
            return 0;
        }
        self.number("min-replicas-to-write").unwrap_or(0)
    }

    /// The rules that this configuration violates on any server, the worst first.
    pub fn violations(&self) -> Vec<&'static Rule> {
        rules().filter(|rule| rule.is_violated(self, None)).collect()
    }

    /// The rules that it violates if all instances of a RedisGroup have it.
    pub(super) fn violations_in(&self, group: &Group) -> Vec<&'static Rule> {
        rules().filter(|rule| rule.is_violated(self, Some(group))).collect()
    }
}

fn number(text: &str) -> Option<u64> {
    u64::try_from(memory(text)?).ok()
}

fn rules() -> impl Iterator<Item = &'static Rule> {
    TABLE.iter().filter_map(|class| if let Class::Checked(rule) = class { Some(rule) } else { None })
}

/// Whether some values of this directive are harmful.
pub(super) fn has_rule(name: &str) -> bool {
    rules().any(|rule| rule.name == name)
}

/// Why no RedisGroup can have this value, whatever else its spec says.
pub(super) fn refusal(name: &str, value: &str) -> Option<&'static str> {
    let mut config = Configuration::default();
    config.set(name, value);
    let mut refusing = rules().filter(|rule| rule.action == Action::Refuse);
    refusing.find(|rule| rule.is_violated(&config, Some(&Group::default()))).map(|rule| rule.harm)
}

/// What the rules know about a RedisGroup.
#[derive(Default)]
pub(super) struct Group {
    /// The instances of the group, or of each shard.
    pub(super) instances: u64,
    pub(super) has_volumes: bool,
    pub(super) has_password: bool,
    pub(super) has_tls: bool,
    pub(super) is_cluster: bool,
    /// In bytes.
    pub(super) memory_limit: Option<u64>,
    /// What the servers would get without `spec.config` and `spec.template`.
    pub(super) intended: Configuration,
}

/// What the operator does with a value of `spec.config` that violates a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Applies it, and reports it in `SpecSafe`.
    Warn,
    /// Reports it, and leaves it pending unless the servers have it already.
    Postpone,
    /// Stalls the group. No further rule may do this, because a spec that a release accepted must stay accepted.
    Refuse,
}

/// The value that a rule examines, and the other directives of its server.
struct Setting<'c> {
    value: &'c str,
    config: &'c Configuration,
}

/// When a value is harmful.
#[derive(Clone, Copy, Debug)]
enum When {
    Anywhere(fn(&Setting<'_>) -> bool),
    /// Elsewhere the value is a default, is reasonable on a single server, or has another check.
    InGroup(fn(&Setting<'_>, &Group) -> bool),
}

/// Says which values of a directive are harmful, and why.
#[derive(Debug)]
pub struct Rule {
    /// The directive.
    pub name: &'static str,
    /// The consequence, as a clause.
    pub harm: &'static str,
    /// A value that satisfies the rule.
    pub safe_value: &'static str,
    pub(super) action: Action,
    /// Another directive whose change can violate the rule, and is then postponed too.
    pub(super) depends_on: Option<&'static str>,
    when: When,
}

impl Rule {
    fn is_violated(&self, config: &Configuration, group: Option<&Group>) -> bool {
        let Some(value) = config.get(self.name) else { return false };
        let setting = Setting { value, config };
        match self.when {
            When::Anywhere(test) => test(&setting),
            When::InGroup(test) => group.is_some_and(|group| test(&setting, group)),
        }
    }

    /// Whether CONFIG SET can't change the directive.
    pub fn needs_restart(&self) -> bool {
        ["rdbchecksum", "logfile"].contains(&self.name)
    }

    /// The directive and its value, as in redis.conf.
    pub fn line(&self, config: &Configuration) -> String {
        let value = config.get(self.name).filter(|value| !value.is_empty());
        format!("{} {}", self.name, value.unwrap_or("\"\""))
    }
}

#[cfg(test)]
mod tests;
