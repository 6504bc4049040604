//! What a backup command says about its work. It prints this with `--output json`, sends it to the daemons, and leaves
//! it to the operator as the termination message of its Pod.

use serde::{Deserialize, Serialize};

/// Limit for a report as JSON, in bytes. Kubernetes cuts a longer termination message.
#[doc(hidden)]
pub const LARGEST_REPORT: usize = 4096;
/// Names of deleted snapshots in a report.
#[doc(hidden)]
pub const MOST_DELETED: usize = 32;

/// The result of one command. Readers ignore fields that they don't know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct Report {
    #[doc(hidden)]
    pub command: Operation,
    /// The group's name at the daemons.
    #[doc(hidden)]
    pub group: String,
    /// A folder or a URL. It never has a login.
    #[doc(hidden)]
    pub store: String,
    /// The group's name in the store.
    #[doc(hidden)]
    pub stored_as: String,
    /// When the command ended, in milliseconds since 1970.
    #[doc(hidden)]
    pub ended_ms: u64,
    /// Why the command failed.
    #[doc(hidden)]
    pub error: Option<String>,
    /// The snapshot that it took, verified or restored. With an error it is the one whose verification failed, or one
    /// that was stored before a later step failed.
    #[doc(hidden)]
    pub snapshot: Option<Summary>,
    /// The number of keys in the snapshot before that one.
    #[doc(hidden)]
    pub previous_keys: Option<u64>,
    /// The name of the oldest snapshot that the store has now. Names sort by time.
    #[doc(hidden)]
    pub oldest: Option<String>,
    /// The SHA-256 of the snapshot's bytes in the store. A snapshot of a Redis Cluster has one for each shard instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub sha256: Option<String>,
    /// The number of shards in a snapshot of a Redis Cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub shard_count: Option<usize>,
    /// The snapshots that it has deleted: the newest [`MOST_DELETED`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[doc(hidden)]
    pub deleted: Vec<String>,
}

/// The commands that report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
#[doc(hidden)]
pub enum Operation {
    Take,
    Verify,
    Restore,
}

impl Operation {
    /// The name in JSON.
    #[doc(hidden)]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Take => "take",
            Self::Verify => "verify",
            Self::Restore => "restore",
        }
    }
}

/// One snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[doc(hidden)]
pub struct Summary {
    /// Such as `20270104T030000Z-7f3a`.
    #[doc(hidden)]
    pub name: String,
    /// The moment of its data, in milliseconds since 1970.
    #[doc(hidden)]
    pub taken_ms: u64,
    /// The server's count of keys at about that moment.
    #[doc(hidden)]
    pub keys: u64,
    /// The size of the RDB file.
    #[doc(hidden)]
    pub bytes: u64,
    /// Its size in the store.
    #[doc(hidden)]
    pub stored_bytes: u64,
    /// Such as `valkey 9.1.0`.
    #[doc(hidden)]
    pub server: String,
    #[doc(hidden)]
    pub encrypted: bool,
    /// The latest verification. `None` if there was none.
    #[doc(hidden)]
    pub verified: Option<Verified>,
}

/// One verification of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[doc(hidden)]
pub struct Verified {
    #[doc(hidden)]
    pub result: Verdict,
    /// In milliseconds since 1970.
    #[doc(hidden)]
    pub at_ms: u64,
}

/// What a verification has shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
#[doc(hidden)]
pub enum Verdict {
    /// The store returned the bytes that were written.
    Checksum,
    /// A server has loaded it, too.
    Loaded,
    /// It is missing or changed, and can't be restored.
    Damaged,
}
