//! The users in a reply to ACL LIST, and what their rules allow.
//!
//! Versions spell the same rules differently: Redis 7.0 shows `+@read +@write` as a list of other categories and single
//! commands. So rules are compared by the commands that they allow.

use std::collections::{BTreeMap, BTreeSet};

/// The users that are on, by their names.
pub(super) type Users = BTreeMap<String, User>;

/// It has no `Debug`, so that no hash is printed.
#[derive(Default)]
pub(super) struct User {
    pub(super) needs_no_password: bool,
    pub(super) hashes: BTreeSet<String>,
    /// Its own rules, followed by its selectors.
    pub(super) rules: Vec<Rules>,
}

#[derive(Default, PartialEq, Eq)]
pub(super) struct Rules {
    /// Such as `+@read` and `-keys`. The last one that fits a command decides.
    commands: Vec<String>,
    /// Such as `~app:*` and `%R~log:*`.
    pub(super) keys: BTreeSet<String>,
    /// Such as `&news:*`. `None` from Redis 6.0, which allows all channels.
    channels: Option<BTreeSet<String>>,
}

pub(super) fn parse(lines: &[impl AsRef<str>]) -> Users {
    lines.iter().filter_map(|line| parse_user(line.as_ref())).collect()
}

/// Returns `None` if the user is off, or has neither a password nor `nopass`.
fn parse_user(line: &str) -> Option<(String, User)> {
    let (name, text) = line.strip_prefix("user ")?.split_once(' ')?;
    let (mut user, mut is_on) = (User::default(), false);
    for (index, part) in text.split(" (").enumerate() {
        let mut rules = Rules::default();
        let part = if index == 0 { part } else { part.strip_suffix(')').unwrap_or(part) };
        for word in part.split(' ') {
            match word {
                "on" => is_on = true,
                "nopass" => user.needs_no_password = true,
                "resetchannels" => rules.channels = Some(BTreeSet::new()),
                _ if word.starts_with('#') => user.hashes.extend([word.to_owned()]),
                _ if word.starts_with(['+', '-']) => rules.commands.push(word.to_ascii_lowercase()),
                _ if word.starts_with(['~', '%']) => rules.keys.extend([word.to_owned()]),
                _ if word.starts_with('&') => {
                    rules.channels.get_or_insert_default().extend([word.to_owned()]);
                }
                _ => {}
            }
        }
        user.rules.push(rules);
    }
    (is_on && (user.needs_no_password || !user.hashes.is_empty())).then(|| (name.to_owned(), user))
}

/// The categories of each command of a server, by ACL CAT.
#[derive(Default)]
pub(super) struct Categories(BTreeMap<String, BTreeSet<String>>);

impl Categories {
    pub(super) fn add(&mut self, category: &str, commands: &[impl AsRef<str>]) {
        for command in commands {
            self.0.entry(command.as_ref().to_ascii_lowercase()).or_default().insert(category.to_owned());
        }
    }

    /// The commands that two servers have in the same categories. Only their subcommands count for commands like CLIENT.
    pub(super) fn common(&self, other: &Self) -> Self {
        let parents: BTreeSet<&str> =
            self.0.keys().filter_map(|name| Some(name.split_once('|')?.0)).collect();
        let same = self
            .0
            .iter()
            .filter(|(name, all)| other.0.get(*name) == Some(*all) && !parents.contains(name.as_str()));
        Self(same.map(|(name, all)| (name.clone(), all.clone())).collect())
    }

    /// Whether applications usually do without this command.
    pub(super) fn is_for_administrators(&self, command: &str) -> bool {
        self.0.get(command).is_some_and(|all| all.contains("admin") || all.contains("dangerous"))
    }
}

/// What one set of rules allows, and another one doesn't.
#[derive(Debug, Default)]
pub(super) struct Lost {
    pub(super) commands: Vec<String>,
    pub(super) keys: Vec<String>,
    pub(super) channels: Vec<String>,
}

impl Lost {
    pub(super) const fn count(&self) -> usize {
        self.commands.len() + self.keys.len() + self.channels.len()
    }
}

impl Rules {
    fn allows(&self, command: &str, categories: &BTreeSet<String>) -> bool {
        let fits = |target: &str| match target.strip_prefix('@') {
            Some(category) => category == "all" || categories.contains(category),
            None => command == target || command.split('|').next() == Some(target),
        };
        let last = self.commands.iter().rfind(|rule| rule.get(1..).is_some_and(fits));
        last.is_some_and(|rule| rule.starts_with('+'))
    }

    /// What these rules allow, and `other` doesn't.
    pub(super) fn lost_in(&self, other: &Self, categories: &Categories) -> Lost {
        let commands =
            categories.0.iter().filter(|(name, all)| self.allows(name, all) && !other.allows(name, all));
        let channels = self.channels.as_ref().zip(other.channels.as_ref());
        Lost {
            commands: commands.map(|(name, _)| name.clone()).collect(),
            keys: uncovered(&self.keys, &other.keys),
            channels: channels.map(|(own, others)| uncovered(own, others)).unwrap_or_default(),
        }
    }
}

/// The patterns of `own` that are neither in `others`, nor covered by a prefix there.
fn uncovered(own: &BTreeSet<String>, others: &BTreeSet<String>) -> Vec<String> {
    let covers = |other: &String, pattern: &String| {
        let without_mode = pattern.trim_start_matches(['%', 'R', 'W']);
        [pattern.as_str(), without_mode].into_iter().any(|pattern| {
            other == pattern || other.strip_suffix('*').is_some_and(|prefix| pattern.starts_with(prefix))
        })
    };
    own.iter().filter(|pattern| !others.iter().any(|other| covers(other, pattern))).cloned().collect()
}
