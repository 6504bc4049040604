//! The entry of a command in the table, from which dispatch, ACL rules, COMMAND and HELP are made.

use bytes::Bytes;

use super::argument::Argument;
use super::category::Categories;
use super::flags::Flags;
use crate::protocol::identity::Identity;

/// A command or a subcommand.
#[derive(Clone, Copy, Debug)]
pub struct CommandSpec {
    /// Its bit in sets of commands.
    pub id: u8,
    /// Its own name in lower case: `master`.
    pub name: &'static str,
    /// Its name with that of the container command: `sentinel|master`.
    pub full_name: &'static str,
    /// Number of words in a request, including the command's name. Negative: the minimum.
    pub arity: i8,
    /// Number of additional words that are accepted although `arity` is fixed. Later versions know them;
    /// COMMAND INFO doesn't show them.
    pub optional: u8,
    /// Flags.
    pub flags: Flags,
    /// Its ACL categories.
    pub categories: Categories,
    /// The arguments that are channels, for which a user needs rights.
    pub channels: Channels,
    /// Hints for clients and proxies, as in COMMAND INFO.
    pub tips: &'static [&'static str],
    /// Subcommands, if this is a container command.
    pub subcommands: &'static [Self],
    /// The identities that list it.
    pub listing: Listing,
    /// Full name of the command whose ACL permission also covers this one where it isn't listed. Empty: it
    /// needs no permission. Its own name: it has its own permission.
    pub covered_by: &'static str,
    /// Its group in COMMAND DOCS.
    pub group: &'static str,
    /// The version that introduced it.
    pub since: &'static str,
    /// Time complexity. Can be empty.
    pub complexity: &'static str,
    /// What it does.
    pub summary: &'static str,
    /// Version since which it is deprecated, and the command that replaces it.
    pub replaced: Option<(&'static str, &'static str)>,
    /// Versions and their changes.
    pub history: &'static [(&'static str, &'static str)],
    /// Arguments.
    pub arguments: &'static [Argument],
    /// Its lines in the reply to HELP: usage, and indented description.
    pub help: &'static [&'static str],
    /// The subcommand that follows in the reply to HELP. The default is HELP itself, which is the last.
    pub help_before: &'static str,
}

/// A command that all identities list, without documentation and subcommands.
pub(super) const fn row(
    group: &'static str,
    full_name: &'static str,
    arity: i8,
    flags: Flags,
    categories: Categories,
) -> CommandSpec {
    CommandSpec {
        id: 0,
        name: after_bar(full_name),
        full_name,
        arity,
        optional: 0,
        flags,
        categories,
        channels: Channels::None,
        tips: &[],
        subcommands: &[],
        listing: Listing::All,
        covered_by: "",
        group,
        since: "",
        complexity: "",
        summary: "",
        replaced: None,
        history: &[],
        arguments: &[],
        help: &[],
        help_before: "help",
    }
}

/// Sets the ids of the rows, beginning with `id`. Each container command has its own range, with room for more.
pub(super) const fn numbered<const N: usize>(mut id: u8, mut rows: [CommandSpec; N]) -> [CommandSpec; N] {
    let mut at = 0;
    while at < N {
        rows[at].id = id;
        at += 1;
        id += 1;
    }
    rows
}

impl CommandSpec {
    pub(super) const fn optional(mut self, words: u8) -> Self {
        self.optional = words;
        self
    }

    pub(super) const fn channels(mut self, channels: Channels) -> Self {
        self.channels = channels;
        self
    }

    pub(super) const fn tips(mut self, tips: &'static [&'static str]) -> Self {
        self.tips = tips;
        self
    }

    pub(super) const fn subcommands(mut self, subcommands: &'static [Self]) -> Self {
        self.subcommands = subcommands;
        self
    }

    pub(super) const fn listed_by(mut self, listing: Listing, covered_by: &'static str) -> Self {
        self.listing = listing;
        self.covered_by = covered_by;
        self
    }

    pub(super) const fn doc(
        mut self,
        since: &'static str,
        complexity: &'static str,
        summary: &'static str,
    ) -> Self {
        self.since = since;
        self.complexity = complexity;
        self.summary = summary;
        self
    }

    pub(super) const fn replaced(mut self, since: &'static str, by: &'static str) -> Self {
        self.replaced = Some((since, by));
        self
    }

    pub(super) const fn history(mut self, history: &'static [(&'static str, &'static str)]) -> Self {
        self.history = history;
        self
    }

    pub(super) const fn arguments(mut self, arguments: &'static [Argument]) -> Self {
        self.arguments = arguments;
        self
    }

    pub(super) const fn help(mut self, lines: &'static [&'static str]) -> Self {
        self.help = lines;
        self
    }

    pub(super) const fn help_before(mut self, name: &'static str) -> Self {
        self.help_before = name;
        self
    }

    /// The subcommand that a request names, or this command if it has none.
    #[must_use]
    pub fn requested(&'static self, args: &[Bytes]) -> Option<&'static Self> {
        match args.get(1) {
            Some(word) if !self.subcommands.is_empty() => self.subcommand(word),
            Some(_) | None => Some(self),
        }
    }

    /// The names of the command and of the subcommand. The latter is empty for a top-level command.
    #[must_use]
    pub fn names(&self) -> (&'static str, &'static str) {
        match self.full_name.len().checked_sub(self.name.len() + 1) {
            Some(separator) => (&self.full_name[..separator], self.name),
            None => (self.name, ""),
        }
    }

    /// The subcommand with this name, in any case. Does not allocate.
    #[must_use]
    pub fn subcommand(&self, name: &[u8]) -> Option<&'static Self> {
        self.subcommands.iter().find(|spec| spec.name.as_bytes().eq_ignore_ascii_case(name))
    }

    /// The subcommands that the identity lists.
    pub fn listed_subcommands(&self, identity: Identity) -> impl Iterator<Item = &'static Self> {
        self.subcommands.iter().filter(move |spec| spec.listing.by(identity))
    }

    /// `ERR wrong number of arguments for 'sentinel|master' command`.
    #[must_use]
    pub fn arity_text(&self) -> String {
        format!("ERR wrong number of arguments for '{}' command", self.full_name)
    }

    /// Whether a request can have this number of words, including the command's name.
    #[must_use]
    pub fn accepts(&self, words: usize) -> bool {
        let wanted = usize::from(self.arity.unsigned_abs());
        let most = wanted + usize::from(self.optional);
        words >= wanted && (self.arity < 0 || words <= most)
    }
}

/// Two specs are equal if their ids are.
impl PartialEq for CommandSpec {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl Eq for CommandSpec {}

/// The arguments of a request that are channels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Channels {
    /// None.
    None,
    /// The first.
    First,
    /// All.
    All,
    /// All, and they are patterns.
    Patterns,
}

/// The identities whose COMMAND LIST contains a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listing {
    /// All identities.
    All,
    /// Products newer than Redis 7.0.
    AfterRedis70,
    /// Only Valkey.
    Valkey,
    /// No identity, because only vedette has this command. COMMAND DOCS describes it if asked for it by name.
    Own,
    /// No identity.
    Unlisted,
}

impl Listing {
    /// Whether this identity lists the command.
    #[must_use]
    pub const fn by(self, identity: Identity) -> bool {
        match (self, identity) {
            (Self::All, _)
            | (
                Self::AfterRedis70,
                Identity::Redis80 | Identity::Redis88 | Identity::Valkey80 | Identity::Valkey91,
            )
            | (Self::Valkey, Identity::Valkey80 | Identity::Valkey91) => true,
            (Self::AfterRedis70, Identity::Redis70)
            | (Self::Valkey, Identity::Redis70 | Identity::Redis80 | Identity::Redis88)
            | (Self::Own | Self::Unlisted, _) => false,
        }
    }
}

/// The part of a full name after `|`, or the whole name.
const fn after_bar(full_name: &'static str) -> &'static str {
    let bytes = full_name.as_bytes();
    let mut at = 0;
    while at < bytes.len() {
        if bytes[at] == b'|' {
            return full_name.split_at(at + 1).1;
        }
        at += 1;
    }
    full_name
}
