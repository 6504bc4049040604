//! The time that a continuous backup can restore, and what `vedette backup follow` says about itself.

use serde::{Deserialize, Serialize};

/// Gaps and failovers in a report. It then stays below [`super::backup::LARGEST_REPORT`].
pub(crate) const MOST_GAPS: usize = 12;
pub(crate) const MOST_FAILOVERS: usize = 32;

/// The state of a follower. It sends this by SENTINEL BACKUP-REPORT, and serves it at `/status`. Readers ignore fields
/// that they don't know.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct Following {
    #[doc(hidden)]
    pub command: Follow,
    /// The group's name at the daemons.
    #[doc(hidden)]
    pub group: String,
    /// A folder or a URL. It never has a login.
    #[doc(hidden)]
    pub store: String,
    /// The group's name in the store.
    #[doc(hidden)]
    pub stored_as: String,
    /// When the follower started, and when it made this report, in milliseconds since 1970.
    #[doc(hidden)]
    pub started_ms: u64,
    #[doc(hidden)]
    pub sent_ms: u64,
    /// The value of `--interval`.
    #[doc(hidden)]
    pub interval_ms: u64,
    #[doc(hidden)]
    pub encrypted: bool,
    /// Why new writes don't become restorable now.
    #[doc(hidden)]
    pub error: Option<String>,
    /// What the store has. `None` if it has no restorable time, or hasn't been read yet.
    #[doc(hidden)]
    pub restorable: Option<Restorable>,
    /// How often this process has lost its place in the stream.
    #[doc(hidden)]
    pub gaps: u64,
    /// Bytes of segments that this process has uploaded.
    #[doc(hidden)]
    pub stored_bytes: u64,
    /// Bytes of segments in the upload queue.
    #[doc(hidden)]
    pub queued_bytes: u64,
}

/// The JSON tag that distinguishes a [`Following`] from a [`super::backup::Report`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[doc(hidden)]
pub enum Follow {
    #[default]
    Follow,
}

/// Each time from `from_ms` to `to_ms` can be restored, except in the gaps. Times are in milliseconds since 1970, by
/// the clocks of the data nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[doc(hidden)]
pub struct Restorable {
    #[doc(hidden)]
    pub from_ms: u64,
    #[doc(hidden)]
    pub to_ms: u64,
    /// The oldest first. A report has only the newest ones.
    #[doc(hidden)]
    pub gaps: Vec<Gap>,
    /// The number of all gaps. If it is higher than that of `gaps`, earlier ones aren't listed.
    #[doc(hidden)]
    pub gap_count: u64,
    /// When another primary began, or the same after a restart. The oldest first. A report has only the newest ones.
    #[doc(hidden)]
    pub failovers_ms: Vec<u64>,
    #[doc(hidden)]
    pub failover_count: u64,
}

/// No time between these two can be restored. They themselves can.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[doc(hidden)]
pub struct Gap {
    #[doc(hidden)]
    pub from_ms: u64,
    #[doc(hidden)]
    pub to_ms: u64,
    /// The store has the writes of the gap, but not their times. `--before` and `--position` can restore them.
    #[doc(hidden)]
    pub has_writes: bool,
}

impl Restorable {
    /// With only as many gaps and failovers as a report may have.
    #[doc(hidden)]
    pub fn abridged(mut self) -> Self {
        self.gaps.drain(..self.gaps.len().saturating_sub(MOST_GAPS));
        self.failovers_ms.drain(..self.failovers_ms.len().saturating_sub(MOST_FAILOVERS));
        self
    }
}
