//! What a backup command says about its work. It prints this with `--output json`, sends it to the daemons, and leaves
//! it to the operator as the termination message of its Pod.

use serde::{Deserialize, Serialize};

/// Limit for a report as JSON, in bytes. Kubernetes cuts a longer termination message.
pub const LARGEST_REPORT: usize = 4096;
/// Names of deleted snapshots in a report.
pub const MOST_DELETED: usize = 32;

/// The result of one command. Readers ignore fields that they don't know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub command: Operation,
    /// The group's name at the daemons.
    pub group: String,
    /// A folder or a URL. It never has a login.
    pub store: String,
    /// The group's name in the store.
    pub stored_as: String,
    /// When the command ended, in milliseconds since 1970.
    pub ended_ms: u64,
    /// Why the command failed.
    pub error: Option<String>,
    /// The snapshot that it took, verified or restored. With an error it is the one whose verification failed, or one
    /// that was stored before a later step failed.
    pub snapshot: Option<Summary>,
    /// The number of keys in the snapshot before that one.
    pub previous_keys: Option<u64>,
    /// The name of the oldest snapshot that the store has now. Names sort by time.
    pub oldest: Option<String>,
    /// The SHA-256 of the snapshot's bytes in the store. A snapshot of a Redis Cluster has one for each shard instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
    /// The number of shards in a snapshot of a Redis Cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard_count: Option<usize>,
    /// The snapshots that it has deleted: the newest [`MOST_DELETED`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deleted: Vec<String>,
    /// Why `--keep` wasn't applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_pruned: Option<String>,
    /// The store was read, and has no such backup. That was no error for this command.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_backup: bool,
    /// The owner of the snapshot, if `take --reuse` has found it in the store and taken none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reused_from: Option<String>,
    /// The bytes of memory that the data need, if a restore has failed because `maxmemory` is lower.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needed_memory: Option<u64>,
}

/// The commands that report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum Operation {
    Take,
    Verify,
    Restore,
}

impl Operation {
    /// The name in JSON.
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
pub struct Summary {
    /// Such as `20270104T030000Z-7f3a`.
    pub name: String,
    /// The moment of its data, in milliseconds since 1970.
    pub taken_ms: u64,
    /// The server's count of keys at about that moment.
    pub keys: u64,
    /// The size of the RDB file.
    pub bytes: u64,
    /// Its size in the store.
    pub stored_bytes: u64,
    /// Such as `valkey 9.1.0`.
    pub server: String,
    pub encrypted: bool,
    /// The latest verification. `None` if there was none.
    pub verified: Option<Verified>,
}

/// One verification of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Verified {
    pub result: Verdict,
    /// In milliseconds since 1970.
    pub at_ms: u64,
}

/// What a verification has shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// The store returned the bytes that were written.
    Checksum,
    /// A server has loaded it, too.
    Loaded,
    /// It is missing or changed, and can't be restored.
    Damaged,
}
