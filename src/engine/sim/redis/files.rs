//! Nodes with the files of a real server: what they know after a restart, and how many keys they have.

use std::fmt::Write as _;

use super::*;

/// The files that a node keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(test), allow(dead_code))]
pub(crate) enum Persistence {
    /// A snapshot has the replication id and the offset.
    Rdb,
    /// An append-only file has neither.
    Aof,
    /// Redis 8 derives an offset from the size of an append-only file, under a new replication id.
    AofWithOffset,
    Nothing,
}

/// A write with this bit in its number changes a value. Without a bit it adds a key.
pub(crate) const OVERWRITE: u32 = 1 << 30;
/// A write with this bit in its number deletes a key, but never the last one.
pub(crate) const DELETE: u32 = 1 << 31;

impl Persistence {
    pub(crate) const fn appends(self) -> bool {
        matches!(self, Self::Aof | Self::AofWithOffset)
    }
}

/// The last snapshot or full copy that a node has loaded. Its append-only file begins with it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Base {
    pub(super) writes: usize,
    pub(super) offset: u64,
}

/// The bytes of a snapshot without keys.
const EMPTY_SNAPSHOT: usize = 88;
/// The bytes of a key in a snapshot.
const KEY_SIZE: usize = 10;

impl FakeRedis {
    /// Keeps of a process that has just started only what a real server reads from such files. `history` is the
    /// replication id of its data, or empty.
    pub(crate) fn load_from(&mut self, persistence: Persistence, history: &str) {
        let has_position = persistence == Persistence::Rdb && !history.is_empty();
        (self.persistence, self.has_position) = (Some(persistence), has_position);
        self.has_backlog = has_position && self.is_primary();
        if has_position {
            self.base = Base { writes: self.data.len(), offset: self.offset };
            self.old_history = self.is_primary().then(|| (history.to_owned(), self.offset + 1));
        } else {
            self.history = self.rng.run_id();
            let continues = persistence == Persistence::AofWithOffset;
            self.offset = if continues { self.base.offset + self.appended_bytes() } else { 0 };
        }
    }

    /// A primary's first replica begins a new history.
    pub(super) fn create_backlog(&mut self) {
        if !std::mem::replace(&mut self.has_backlog, true) {
            (self.history, self.old_history) = (self.rng.run_id(), None);
        }
    }

    pub(super) fn keys(&self) -> usize {
        if self.persistence.is_some() { keys_after(&self.data) } else { self.data.len() }
    }

    fn appended_bytes(&self) -> u64 {
        (self.data.len() - self.base.writes) as u64 * Item::Write(0).bytes()
    }

    /// Adds the lines of INFO that tell where its data come from.
    pub(super) fn info_files(&self, text: &mut String) {
        let Some(persistence) = self.persistence else { return };
        let keys = keys_after(&self.data[..self.base.writes]);
        let saved_writes = match &self.details {
            Some(details) if details.saves > 0 => details.snapshot.data.len(),
            Some(_) | None => self.base.writes,
        };
        let base_size = (EMPTY_SNAPSHOT + KEY_SIZE * keys) as u64;
        let fields = [
            ("rdb_changes_since_last_save", (self.data.len() - saved_writes) as u64),
            ("rdb_saves", self.details.as_ref().map_or(0, |details| details.saves)),
            ("rdb_last_load_keys_loaded", keys as u64),
            ("aof_enabled", persistence.appends().into()),
            ("sync_full", self.full_syncs),
            ("repl_backlog_active", self.has_backlog.into()),
        ];
        let sizes = [("aof_current_size", base_size + self.appended_bytes()), ("aof_base_size", base_size)];
        for (name, value) in fields.iter().chain(sizes.iter().filter(|_| persistence.appends())) {
            let _ = write!(text, "{name}:{value}\r\n");
        }
    }
}

fn keys_after(writes: &[u32]) -> usize {
    writes.iter().fold(0, |keys: usize, write| match write & (OVERWRITE | DELETE) {
        0 => keys + 1,
        OVERWRITE => keys.max(1),
        _ => keys.saturating_sub(1).max(1),
    })
}
