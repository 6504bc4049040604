//! What a daemon remembers while it writes the marks of a group.

use std::collections::BTreeSet;

use crate::protocol::info::Info;
use crate::protocol::mark::Mark;
use crate::types::time::Time;

/// A replica acknowledges the stream once a second. After this many seconds it counts as lost.
const LONGEST_LAG: u64 = 3;

#[derive(Debug, Default)]
pub(crate) struct Marker {
    /// When the primary was last asked, and when it is asked again.
    pub(crate) asked_at: Time,
    pub(crate) next_at: Time,
    /// The primary's write commands, separated by spaces.
    pub(crate) writes: String,
    /// Its other commands that have an ACL category, in the same form.
    harmless: String,
    pub(crate) read: Reading,
    /// The mark that this daemon last read or wrote.
    pub(crate) known: Option<Mark>,
    /// Why the primary refuses marks, if waiting won't help.
    pub(crate) refusal: Option<String>,
    /// Marks are turned off, and the primary has none.
    pub(crate) is_removed: bool,
    /// How many replicas receive the primary's writes, by its last report.
    pub(crate) replicas: usize,
}

/// What the primary has said about its mark in the present round.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Reading {
    #[default]
    Unknown,
    Missing,
    Found(Mark),
}

impl Marker {
    pub(crate) fn set_writes(&mut self, names: String) {
        self.writes = names;
        self.harmless.clear();
    }

    /// Takes the commands of another category, after [`Self::set_writes`].
    pub(crate) fn add_categorized(&mut self, names: &str) {
        let known: BTreeSet<&str> = self.writes.split(' ').chain(self.harmless.split(' ')).collect();
        let new: Vec<&str> = names.split(' ').filter(|name| !known.contains(name)).collect();
        self.harmless = format!("{} {}", self.harmless, new.join(" "));
    }

    /// A command counts as a write unless its categories say otherwise. Each built-in command is in `@fast` or `@slow`, but
    /// a module's command has only the categories that the module declares. For example, VADD of Redis 8 has none. This
    /// also covers a module that is loaded later.
    pub(crate) fn may_write(&self, command: &str) -> bool {
        !self.harmless.split(' ').any(|name| name == command)
    }

    pub(crate) fn count_replicas(&mut self, primary: &Info<'_>) {
        self.replicas = primary.replicas.iter().filter(|it| it.online && it.lag <= Some(LONGEST_LAG)).count();
    }
}

/// Which request a reply on the connection for marks answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MarkStep {
    /// COMMAND LIST of the category `@write`.
    Writes,
    /// The same for another category.
    Categorized,
    /// `FCALL_RO`.
    Read,
    /// INFO.
    Report,
    /// A command that replaces the mark.
    Queued,
    /// The last of them.
    Written,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_without_a_category_counts_as_a_write() {
        let mut marker = Marker::default();
        marker.set_writes("set incr".to_owned());
        marker.add_categorized("get incr ping");
        marker.add_categorized("set info");
        let commands = ["set", "incr", "VADD", "get", "ping", "info"];
        assert_eq!(commands.map(|name| marker.may_write(name)), [true, true, true, false, false, false]);
    }
}
