//! What an old primary had beyond the new one, and the snapshot that keeps it.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::explanation::grouped;
use super::ids::GroupName;

/// The longest time for which the demotion of an old primary waits for its snapshot.
#[doc(hidden)]
pub const TIME_LIMIT: Duration = Duration::from_secs(30);

/// The request for a snapshot of an old primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    #[doc(hidden)]
    pub group: GroupName,
    /// `host:port`, as the log shows it.
    #[doc(hidden)]
    pub node: String,
    #[doc(hidden)]
    pub at: SocketAddr,
    /// AUTH commands, to be tried in this order. They contain passwords: never log them.
    #[doc(hidden)]
    pub logins: Vec<Vec<Bytes>>,
    /// The name of INFO on this server.
    #[doc(hidden)]
    pub info: String,
}

/// The answer to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    #[doc(hidden)]
    pub group: GroupName,
    #[doc(hidden)]
    pub node: String,
    /// The error is the reason, without a full stop.
    #[doc(hidden)]
    pub result: Result<Saved, String>,
}

/// A snapshot in `vedette rescue-dir`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Saved {
    /// The arguments of `vedette restore` that select it.
    pub arguments: String,
    /// The replication offset that it stands for.
    pub offset: u64,
}

/// What an old primary had beyond the new one when it was made a replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Discarded {
    /// Bytes of the replication stream, which include pings and hellos. Null if the amount is unknown.
    #[doc(hidden)]
    pub bytes: Option<u64>,
    /// The arguments of `vedette restore` that select its snapshot, on the machine of the daemon that saved it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub snapshot: Option<String>,
}

impl Discarded {
    /// Adds what another daemon knows about the same old primary.
    #[cfg(feature = "daemon")]
    #[doc(hidden)]
    pub fn completed_by(self, other: Self) -> Self {
        Self { bytes: self.bytes.max(other.bytes), snapshot: self.snapshot.or(other.snapshot) }
    }

    /// Such as `up to 1,024 bytes`.
    #[doc(hidden)]
    pub fn amount(&self) -> String {
        self.bytes
            .map_or_else(|| "an unknown amount".to_owned(), |bytes| format!("up to {} bytes", grouped(bytes)))
    }
}
