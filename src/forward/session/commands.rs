//! What is known about a command by its name.

use std::collections::BTreeMap;

use crate::protocol::resp::Reply;

/// The commands that leave nothing behind at their connection. No flag of the server shows this.
const STATELESS: &str = include_str!("stateless.txt");

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) is_stateless: bool,
    pub(super) is_read_only: bool,
    pub(super) may_block: bool,
    /// It takes constant or logarithmic time.
    pub(super) is_fast: bool,
}

/// The commands by their names in lower case.
#[derive(Debug)]
pub(crate) struct Commands {
    entries: BTreeMap<Vec<u8>, Entry>,
    is_read: bool,
}

impl Default for Commands {
    fn default() -> Self {
        let entry = |name: &str| (name.into(), Entry { is_stateless: true, ..Entry::default() });
        Self { entries: STATELESS.split_whitespace().map(entry).collect(), is_read: false }
    }
}

impl Commands {
    /// Reads the reply to COMMAND.
    pub(crate) fn parse(reply: &Reply) -> Self {
        let mut commands = Self::default();
        for command in reply.elements().unwrap_or_default() {
            let Some(name) = command.elements().and_then(|parts| parts.first()?.text()) else { continue };
            let name = name.to_ascii_lowercase().into_bytes();
            // Their flags say nothing about what they run.
            let runs_others = name == b"exec" || is_script(&name);
            // These lack the flag only because they may replace a large value of another type.
            let is_plain_write = matches!(name.as_slice(), b"set" | b"setex" | b"psetex");
            let entry = commands.entries.entry(name).or_default();
            entry.is_read_only = !runs_others && !may_write(command);
            entry.may_block = has_flag(command, "blocking");
            entry.is_fast = is_plain_write || has_flag(command, "fast");
            commands.is_read = true;
        }
        commands
    }

    /// Whether the server has listed its commands. Until then each one may write.
    pub(crate) const fn is_read(&self) -> bool {
        self.is_read
    }

    pub(super) fn get(&self, name: &[u8]) -> Entry {
        self.entries.get(name).copied().unwrap_or_default()
    }
}

/// `name` is in lower case. The read-only forms don't count.
pub(super) fn is_script(name: &[u8]) -> bool {
    matches!(name, b"eval" | b"evalsha" | b"fcall")
}

fn list(command: &Reply, index: usize) -> Option<&[Reply]> {
    command.elements()?.get(index)?.elements()
}

fn has_flag(command: &Reply, flag: &str) -> bool {
    list(command, 2).unwrap_or_default().iter().any(|one| one.text() == Some(flag))
}

fn may_write(command: &Reply) -> bool {
    list(command, 2).is_none()
        || has_flag(command, "write")
        || has_flag(command, "module") && !has_flag(command, "readonly")
        || list(command, 9).is_some_and(|inner| inner.iter().any(may_write))
}
