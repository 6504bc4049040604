//! What a node has replied at one moment, and the writes that it really had.
//!
//! The engine's test `recorded` reads this text, and checks the comparison of copies against it.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::client::Writes;

/// The beginnings of the names of the fields that are kept.
const FIELDS: [&str; 23] = [
    "redis_version",
    "valkey_version",
    "run_id",
    "uptime_in_seconds",
    "server_time_usec",
    "loading",
    "rdb_changes",
    "rdb_last_save_time",
    "rdb_saves",
    "rdb_last_load",
    "aof_enabled",
    "aof_rewrite_",
    "aof_current_size",
    "aof_base_size",
    "role",
    "master_link_status",
    "master_link_down",
    "master_repl",
    "master_sync_in",
    "slave_repl_offset",
    "second_repl_offset",
    "repl_backlog_active",
    "db0",
];

#[derive(Clone, Debug)]
pub(super) struct Sample {
    pub(super) node: usize,
    pub(super) mark: Option<String>,
    pub(super) info: String,
    pub(super) writes: Writes,
    /// It has the data with which the group began, or what the client made of them.
    pub(super) has_data: bool,
    /// No planned stop of this node follows.
    pub(super) is_final: bool,
}

impl Sample {
    pub(super) fn has_more_than(&self, other: &Self) -> bool {
        (self.has_data && !other.has_data) || !self.writes.is_subset(&other.writes)
    }
}

/// Such as `0-57,60`.
pub(super) fn ranges(writes: &Writes) -> String {
    let all: Vec<usize> = writes.iter().copied().collect();
    let range = |run: &[usize]| format!("{}-{}", run[0], run[run.len() - 1]);
    all.chunk_by(|one, next| one + 1 == *next).map(range).collect::<Vec<_>>().join(",")
}

/// A line for the run, and one for each sample. That has only the fields that differ from the node's previous sample.
///
/// `first_primary` is the number of writes that had begun when the first primary stopped.
pub(super) fn print(title: &str, first_primary: usize, samples: &[Sample]) -> String {
    let mut text = format!("run {title} {first_primary}\n");
    let mut known: BTreeMap<usize, BTreeMap<&str, &str>> = BTreeMap::new();
    for sample in samples {
        let fields = sample.info.lines().filter_map(|line| line.split_once(':'));
        let mut fields: BTreeMap<&str, &str> = fields
            .filter(|(name, _)| !name.starts_with("db0_") && FIELDS.iter().any(|kept| name.starts_with(kept)))
            .collect();
        fields.extend(sample.mark.as_deref().map(|mark| ("mark", mark)));
        let before = known.insert(sample.node, fields.clone()).unwrap_or_default();
        write!(text, "{} [{}]", sample.node, ranges(&sample.writes)).unwrap();
        let removed = before.keys().filter(|name| !fields.contains_key(*name)).map(|name| (name, &""));
        for (name, value) in
            fields.iter().filter(|(name, value)| before.get(*name) != Some(value)).chain(removed)
        {
            write!(text, " {name}:{value}").unwrap();
        }
        text.push('\n');
    }
    text
}
