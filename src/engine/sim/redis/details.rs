//! Behaviour of a real server that only the choice of a primary depends on. It costs many events, so a simulation must
//! enable it.
//!
//! With details, hellos raise the replication offset, replicas acknowledge the stream once a second, and replication has
//! Redis's default periods. The server also reports its uptime, its saves and a full disk, and no offset while it loads.

use std::fmt::Write as _;

use super::*;

/// The default of `repl-ping-replica-period`.
pub(super) const DEFAULT_PING_PERIOD: Duration = Duration::from_secs(10);
pub(super) const MISCONF: &str = "MISCONF Errors writing to the AOF file: No space left on device";

/// How a full disk affects a server with an AOF.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(test), allow(dead_code))]
pub(crate) enum DiskFault {
    /// It can't append, so it answers PING and writes with MISCONF.
    Append,
    /// It can't create a new AOF, as it must after a full synchronization. It keeps working, but saves nothing.
    Rewrite,
}

#[derive(Debug)]
pub(super) struct Details {
    started_at: Time,
    loaded_at: Time,
    saved_at: Time,
    /// It has no save points.
    pub(super) is_cache: bool,
    pub(super) saves: u64,
    pub(super) commands: u64,
    /// The content of its RDB file.
    pub(super) snapshot: Durable,
    disk_fault: Option<DiskFault>,
}

#[cfg(test)]
impl FakeRedis {
    /// Enables the details in a process that has just started, and that needs this time to load its files.
    pub(crate) fn enable_details(&mut self, now: Time, loading: Duration, is_cache: bool) {
        let snapshot = if self.data.is_empty() { Durable::default() } else { self.loaded_snapshot() };
        self.config.repl_timeout = Duration::from_secs(60);
        self.loading_until = (!loading.is_zero()).then(|| now + loading);
        self.details = Some(Details {
            started_at: now,
            loaded_at: now + loading,
            saved_at: now,
            is_cache,
            saves: 0,
            commands: 0,
            snapshot,
            disk_fault: None,
        });
    }

    /// A primary has begun a new history at its start, but its file still names the previous one.
    fn loaded_snapshot(&self) -> Durable {
        let mut snapshot = self.durable();
        if let Some((history, _)) = &self.old_history {
            snapshot.history.clone_from(history);
        }
        snapshot
    }

    /// SAVE.
    pub(crate) fn save(&mut self, now: Time) {
        self.replace_snapshot();
        if let Some(details) = &mut self.details {
            details.saves += 1;
            details.saved_at = now;
        }
    }

    /// The content of its RDB file.
    pub(crate) fn snapshot(&self) -> Durable {
        self.details.as_ref().map(|details| details.snapshot.clone()).unwrap_or_default()
    }

    pub(crate) fn set_disk_fault(&mut self, fault: Option<DiskFault>) {
        if let Some(details) = &mut self.details {
            details.disk_fault = fault;
        }
    }
}

impl FakeRedis {
    /// A full synchronization also writes the RDB file, even if the server is configured never to save.
    pub(super) fn replace_snapshot(&mut self) {
        if let Some(mut details) = self.details.take() {
            details.snapshot = self.durable();
            self.details = Some(details);
        }
    }

    pub(super) fn count_command(&mut self) {
        if let Some(details) = &mut self.details {
            details.commands += 1;
        }
    }

    pub(super) fn has_disk_fault(&self, fault: DiskFault) -> bool {
        self.details.as_ref().is_some_and(|details| details.disk_fault == Some(fault))
    }

    /// Whether it is still loading the files that it found at its start.
    pub(super) fn is_starting(&self, now: Time) -> bool {
        self.details.as_ref().is_some_and(|details| now < details.loaded_at)
    }

    pub(super) fn info_details(&self, now: Time, text: &mut String) {
        let Some(details) = &self.details else { return };
        let _ = write!(
            text,
            "uptime_in_seconds:{}\r\nserver_time_usec:{}\r\nrdb_last_save_time:{}\r\ntotal_commands_processed:{}\r\n",
            now.since(details.started_at).as_secs(),
            now.as_micros(),
            details.saved_at.since(Time::ZERO).as_secs(),
            details.commands,
        );
        for (name, fault) in
            [("aof_last_write_status", DiskFault::Append), ("aof_last_bgrewrite_status", DiskFault::Rewrite)]
        {
            let status = if self.has_disk_fault(fault) { "err" } else { "ok" };
            let _ = write!(text, "{name}:{status}\r\n");
        }
        let is_scheduled = self.has_disk_fault(DiskFault::Rewrite);
        let _ = write!(text, "aof_rewrite_scheduled:{}\r\n", u8::from(is_scheduled));
    }
}
