//! A selector: the permissions for commands, keys and channels. Each user has a root selector, and can have
//! more in parentheses.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::databases::Databases;
use super::rule::{RuleError, check_text};
use crate::protocol::commands::{self, Category, Channels, CommandSpec};
use crate::protocol::glob;
use crate::protocol::identity::Identity;

/// A set of permissions.
#[derive(Clone, Debug, Default)]
pub(super) struct Selector {
    /// The allowed commands, as bits by command id. Only ids of listed commands are used; see
    /// [`commands::acl_command`].
    commands: u128,
    /// Whether commands of later versions are allowed. Determines whether the rules are shown from `+@all` or
    /// `-@all`.
    future: bool,
    /// By command id: first arguments with which a command is allowed that is denied otherwise. The lists are
    /// never empty.
    first_args: BTreeMap<u8, Vec<String>>,
    all_keys: bool,
    keys: Vec<KeyPattern>,
    all_channels: bool,
    channels: Vec<Vec<u8>>,
    databases: Databases,
}

/// Keys that can be read, written or both. The commands of this daemon use no keys; the rules are only kept
/// for the file.
#[derive(Clone, Debug)]
struct KeyPattern {
    read: bool,
    write: bool,
    pattern: Vec<u8>,
}

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verdict {
    Granted,
    /// The command is not allowed.
    Command,
    /// The command is allowed, but not the channel at this argument.
    Channel(usize),
}

impl Selector {
    /// No permissions, except for all channels if `acl-pubsub-default allchannels` is set.
    pub(super) fn new(all_channels: bool) -> Self {
        Self { all_channels, ..Self::default() }
    }

    /// All permissions.
    pub(super) fn unlimited() -> Self {
        Self { commands: u128::MAX, future: true, all_keys: true, all_channels: true, ..Self::default() }
    }

    /// Applies a rule about commands, keys, channels or databases.
    pub(super) fn apply(&mut self, rule: &[u8], identity: Identity) -> Result<(), RuleError> {
        let is = |word: &str| rule.eq_ignore_ascii_case(word.as_bytes());
        if is("allkeys") || rule == b"~*" {
            self.all_keys = true;
            self.keys.clear();
        } else if is("resetkeys") {
            self.all_keys = false;
            self.keys.clear();
        } else if is("allchannels") || rule == b"&*" {
            self.all_channels = true;
            self.channels.clear();
        } else if is("resetchannels") {
            self.all_channels = false;
            self.channels.clear();
        } else if is("allcommands") || is("+@all") {
            self.set_all(true);
        } else if is("nocommands") || is("-@all") {
            self.set_all(false);
        } else if let Some(databases) = Databases::parse(rule) {
            self.databases = databases?;
        } else {
            match rule {
                [b'~' | b'%', ..] => self.add_key(rule)?,
                [b'&', pattern @ ..] => self.add_channel(pattern)?,
                [sign @ (b'+' | b'-'), b'@', name @ ..] => {
                    let category = Category::parse(name).ok_or(RuleError::UnknownCommand)?;
                    self.set_category(category, *sign == b'+', identity);
                }
                [b'+', name @ ..] => self.allow(name, identity)?,
                [b'-', name @ ..] => {
                    let spec = commands::lookup_full(name).ok_or(RuleError::UnknownCommand)?;
                    self.set(commands::acl_command(spec, identity), false);
                }
                _ => return Err(RuleError::Syntax),
            }
        }
        Ok(())
    }

    fn add_key(&mut self, rule: &[u8]) -> Result<(), RuleError> {
        if self.all_keys {
            return Err(RuleError::AfterAllKeys);
        }
        let (read, write, pattern) = match rule {
            [b'%', rest @ ..] => key_permission(rest).ok_or(RuleError::Syntax)?,
            _ => (true, true, &rule[1..]),
        };
        check_text(pattern)?;
        match self.keys.iter_mut().find(|key| key.pattern == pattern) {
            Some(key) => {
                key.read |= read;
                key.write |= write;
            }
            None => self.keys.push(KeyPattern { read, write, pattern: pattern.to_vec() }),
        }
        Ok(())
    }

    fn add_channel(&mut self, pattern: &[u8]) -> Result<(), RuleError> {
        if self.all_channels {
            return Err(RuleError::AfterAllChannels);
        }
        check_text(pattern)?;
        if !self.channels.iter().any(|known| known == pattern) {
            self.channels.push(pattern.to_vec());
        }
        Ok(())
    }

    /// `+command`, `+container|subcommand` or `+command|first-argument`.
    fn allow(&mut self, name: &[u8], identity: Identity) -> Result<(), RuleError> {
        if let Some(spec) = commands::lookup_full(name) {
            self.set(commands::acl_command(spec, identity), true);
            return Ok(());
        }
        let bar = name.iter().rposition(|byte| *byte == b'|').ok_or(RuleError::UnknownCommand)?;
        let spec = commands::lookup_full(&name[..bar]).ok_or(RuleError::UnknownCommand)?;
        let argument = &name[bar + 1..];
        if argument.is_empty() {
            return Err(RuleError::Syntax);
        }
        if !spec.subcommands.is_empty() {
            return Err(RuleError::UnknownCommand);
        }
        if spec.full_name.contains('|') {
            return Err(RuleError::FirstArgOfSubcommand);
        }
        // The argument is shown as a word in a line.
        check_text(argument)?;
        let argument = std::str::from_utf8(argument).map_err(|_| RuleError::Syntax)?;
        let known = self.first_args.entry(spec.id).or_default();
        if !known.iter().any(|word| word.eq_ignore_ascii_case(argument)) {
            known.push(argument.to_owned());
        }
        Ok(())
    }

    fn set_all(&mut self, allowed: bool) {
        self.commands = if allowed { u128::MAX } else { 0 };
        self.future = allowed;
        self.first_args.clear();
    }

    /// If the category contains a container command, all its subcommands are included, even those of other
    /// categories.
    fn set_category(&mut self, category: Category, allowed: bool, identity: Identity) {
        for spec in listed(identity).filter(|spec| spec.categories.contains(category)) {
            self.set(spec, allowed);
        }
    }

    /// The permission for a container command includes all its subcommands.
    fn set(&mut self, spec: &'static CommandSpec, allowed: bool) {
        self.set_one(spec, allowed);
        for sub in spec.subcommands {
            self.set_one(sub, allowed);
        }
    }

    fn set_one(&mut self, spec: &CommandSpec, allowed: bool) {
        let bit = 1 << spec.id;
        self.commands = if allowed { self.commands | bit } else { self.commands & !bit };
        self.first_args.remove(&spec.id);
    }

    const fn has(&self, spec: &CommandSpec) -> bool {
        self.commands & (1 << spec.id) != 0
    }

    /// Checks a request.
    pub(super) fn check(&self, spec: &'static CommandSpec, args: &[Bytes], identity: Identity) -> Verdict {
        let spec = commands::acl_command(spec, identity);
        if !self.has(spec) && !self.has_first_arg(spec, args) {
            return Verdict::Command;
        }
        let end = match spec.channels {
            Channels::None => 1,
            Channels::First => 2,
            Channels::All | Channels::Patterns => usize::MAX,
        };
        let is_pattern = spec.channels == Channels::Patterns;
        let mut channels = args.iter().enumerate().take(end).skip(1);
        let denied = channels.find(|(_, channel)| !self.allows_channel(channel, is_pattern));
        denied.map_or(Verdict::Granted, |(at, _)| Verdict::Channel(at))
    }

    fn has_first_arg(&self, spec: &CommandSpec, args: &[Bytes]) -> bool {
        let (Some(known), Some(argument)) = (self.first_args.get(&spec.id), args.get(1)) else {
            return false;
        };
        known.iter().any(|word| word.as_bytes().eq_ignore_ascii_case(argument))
    }

    /// Whether a channel is allowed. A pattern to subscribe must be identical to an allowed pattern.
    pub(super) fn allows_channel(&self, channel: &[u8], is_pattern: bool) -> bool {
        self.all_channels
            || self.channels.iter().any(|allowed| {
                if is_pattern { allowed == channel } else { glob::matches(allowed, channel, false) }
            })
    }

    /// Appends all rules, as in `ACL LIST`.
    pub(super) fn describe(&self, out: &mut Vec<u8>, identity: Identity) {
        let keys = self.keys();
        if !keys.is_empty() {
            out.extend(keys);
            out.push(b' ');
        }
        if self.all_channels {
            out.extend(b"&* ");
        } else {
            out.extend(b"resetchannels ");
            for channel in &self.channels {
                out.push(b'&');
                out.extend(channel);
                out.push(b' ');
            }
        }
        if let Some(rule) = self.databases.rule() {
            out.extend(rule.bytes().chain([b' ']));
        }
        out.extend(self.commands(identity).into_bytes());
    }

    pub(super) const fn databases(&self) -> &Databases {
        &self.databases
    }

    /// The rules about keys, separated by blanks.
    pub(super) fn keys(&self) -> Vec<u8> {
        if self.all_keys {
            return b"~*".to_vec();
        }
        let rules = self.keys.iter().map(|key| {
            let sign: &[u8] = match (key.read, key.write) {
                (true, false) => b"%R~",
                (false, true) => b"%W~",
                (true, true) | (false, false) => b"~",
            };
            [sign, &key.pattern].concat()
        });
        rules.collect::<Vec<_>>().join(&b' ')
    }

    /// The rules about channels, separated by blanks.
    pub(super) fn channels(&self) -> Vec<u8> {
        if self.all_channels {
            return b"&*".to_vec();
        }
        self.channels
            .iter()
            .map(|channel| [b"&", channel.as_slice()].concat())
            .collect::<Vec<_>>()
            .join(&b' ')
    }

    /// The rules about commands, separated by blanks.
    ///
    /// They are calculated from the allowed commands, not from the original rules. The first rule allows all
    /// commands or none. The next ones correct the difference: first categories, then single commands. Redis
    /// does the same.
    pub(super) fn commands(&self, identity: Identity) -> String {
        let adding = !self.future;
        let sign = |allowed: bool| if allowed { '+' } else { '-' };
        let mut text = String::from(if adding { "-@all" } else { "+@all" });
        // `given`: what the rules so far allow. `rest`: what they still have to cover.
        let mut given = Self::default();
        given.set_all(!adding);
        let mut rest = self.clone();
        let mut used = Vec::new();
        while let Some(category) = rest.best_category(adding, &used, identity) {
            given.set_category(category, adding, identity);
            rest.set_category(category, !adding, identity);
            used.push(category);
            text.push_str(&format!(" {}@{}", sign(adding), category.name()));
        }
        // An unlisted command with its own permission appears only after a rule that names it.
        for spec in
            commands::all().filter(|spec| spec.listing.by(identity) || spec.covered_by == spec.full_name)
        {
            let allowed = self.has(spec);
            if allowed != given.has(spec) {
                given.set(spec, allowed);
                text.push_str(&format!(" {}{}", sign(allowed), spec.full_name));
            }
            if !allowed {
                for argument in self.first_args.get(&spec.id).into_iter().flatten() {
                    text.push_str(&format!(" +{}|{argument}", spec.full_name));
                }
            }
        }
        text
    }

    /// Chooses the category for the next rule. The rule helps for some commands of a category (hits), and is
    /// wrong for the others (misses). There must be more hits than misses. The category with the fewest
    /// misses is chosen, then the one with the most hits, then the first.
    fn best_category(&self, adding: bool, used: &[Category], identity: Identity) -> Option<Category> {
        let mut best: Option<(Category, usize, usize)> = None;
        for category in Category::all().filter(|category| !used.contains(category)) {
            let (mut hits, mut misses) = (0, 0);
            for spec in listed(identity).filter(|spec| spec.categories.contains(category)) {
                if self.has(spec) == adding { hits += 1 } else { misses += 1 }
            }
            let better =
                best.is_none_or(|(_, most, fewest)| misses < fewest || misses == fewest && hits > most);
            if hits > misses && better {
                best = Some((category, hits, misses));
            }
        }
        best.map(|(category, _, _)| category)
    }
}

/// The commands that appear in rules. Subcommands follow their container.
fn listed(identity: Identity) -> impl Iterator<Item = &'static CommandSpec> {
    commands::all().filter(move |spec| spec.listing.by(identity))
}

/// Parses the part of a rule after `%`: letters, `~`, pattern.
fn key_permission(rule: &[u8]) -> Option<(bool, bool, &[u8])> {
    let (mut read, mut write) = (false, false);
    let mut at = 0;
    while at < rule.len() {
        match rule[at] {
            b'R' | b'r' if !read => read = true,
            b'W' | b'w' if !write => write = true,
            b'~' if read || write => break,
            _ => return None,
        }
        at += 1;
    }
    (read || write).then(|| (read, write, rule.get(at + 1..).unwrap_or_default()))
}
