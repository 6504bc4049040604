//! A model of a server: its settings, its data and its files. Data are the number of writes that they contain.

use std::collections::BTreeMap;

use crate::operator::plan::{Command, Report};

/// The memory that any data need.
const DATA_BYTES: u64 = 100 << 20;

/// The files on a volume.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Files {
    append_only: u64,
    snapshot: u64,
}

#[derive(Debug)]
pub(super) struct Server {
    pub(super) settings: BTreeMap<String, String>,
    pub(super) run_id: String,
    pub(super) data: u64,
    /// Whether the append-only file was just turned on, and doesn't have the data yet.
    pub(super) is_rewriting: bool,
    /// Whether the fleet has made it the primary.
    pub(super) is_promoted: bool,
}

impl Server {
    /// Starts with this redis.conf, and loads the one file that it names.
    pub(super) fn start(config: &str, files: Files, run_id: String) -> Self {
        let defaults = [
            ("save", "3600 1"),
            ("maxmemory", "0"),
            ("repl-backlog-ttl", "3600"),
            ("replica-priority", "100"),
        ]
        .into_iter();
        let lines = defaults.chain(config.lines().filter_map(|line| line.split_once(' ')));
        let settings =
            lines.map(|(name, value)| (name.to_owned(), value.trim_matches('"').to_owned())).collect();
        let mut server = Self { settings, run_id, data: 0, is_rewriting: false, is_promoted: false };
        server.data = if server.appends() { files.append_only } else { files.snapshot };
        server
    }

    /// Ends by SIGTERM.
    pub(super) fn stop(&self, files: &mut Files) {
        self.append_to(files);
        if !self.settings["save"].is_empty() {
            files.snapshot = self.data;
        }
    }

    fn append_to(&self, files: &mut Files) {
        if self.appends() && !self.is_rewriting {
            files.append_only = self.data;
        }
    }

    pub(super) fn appends(&self) -> bool {
        self.settings["appendonly"] == "yes"
    }

    pub(super) fn accepts_writes(&self) -> bool {
        self.settings["min-replicas-to-write"] == "0"
    }

    /// Only a primary does this.
    pub(super) fn evict(&mut self) {
        if (1..DATA_BYTES).contains(&self.settings["maxmemory"].parse().unwrap()) {
            self.data = 0;
        }
    }

    /// Returns whether the command has changed it.
    pub(super) fn execute(&mut self, command: &Command, is_primary: bool) -> bool {
        let Command::Set(name, value) = command else { return false };
        if name == "appendonly" {
            self.is_rewriting = value == "yes";
        }
        self.settings.insert(name.clone(), value.clone());
        if is_primary {
            self.evict();
        }
        true
    }

    pub(super) fn report(&self, is_primary: bool, is_linked: bool) -> Report {
        Report {
            version: (7, 2),
            run_id: self.run_id.clone(),
            is_primary,
            is_linked: is_linked && !is_primary,
            offset: self.data,
            data_bytes: DATA_BYTES,
            has_complete_file: self.appends() && !self.is_rewriting,
            settings: self.settings.clone(),
            ..Report::default()
        }
    }
}
