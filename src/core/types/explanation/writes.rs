//! Whether clients can write, as a plain value.

use serde::{Deserialize, Serialize};

use super::text::{Moment, size};
use crate::protocol::info::Info;

/// Whether clients can write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum Writes {
    /// The primary takes writes.
    Yes {
        /// Since when it is the primary. If `exact` is false, it has been the primary for longer: since
        /// before this daemon began to monitor it.
        since: Option<Moment>,
        /// See `since`.
        exact: bool,
    },
    /// A planned switchover holds back writes.
    Held {
        /// They are released at this time at the latest.
        until: Moment,
    },
    /// The primary is silent, or down for this daemon.
    Down {
        /// Its last reply, if there was one.
        since: Option<Moment>,
    },
    /// The node is up, and reports that it is a replica.
    NotPrimary,
    /// The node is loading its data.
    Loading {
        /// Since when.
        since: Option<Moment>,
    },
    /// The primary is up, but clients can't write to it.
    Refused {
        /// Why not.
        cause: WriteRefusal,
    },
    /// No node has replied yet, or no primary is known.
    Unknown,
}

impl Writes {
    /// Whether the primary works, even if it refuses writes. Its role can then be moved without a loss.
    #[doc(hidden)]
    pub const fn has_primary(&self) -> bool {
        matches!(self, Self::Yes { .. } | Self::Refused { .. })
    }

    /// Whether no node works as the primary for this daemon.
    #[doc(hidden)]
    pub const fn lacks_primary(&self) -> bool {
        matches!(self, Self::Down { .. } | Self::NotPrimary | Self::Loading { .. })
    }
}

/// Why clients can't write to a primary that is up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(tag = "reason", rename_all = "snake_case")]
pub enum WriteRefusal {
    /// It has reached `maxmemory`, and can evict no key: OOM.
    Memory {
        /// `maxmemory`, in bytes.
        limit: u64,
    },
    /// It has fewer replicas than `min-replicas-to-write`: NOREPLICAS.
    Replicas {
        /// The replicas that count.
        good: usize,
    },
    /// The Service has no endpoint, because the primary's Pod is not ready.
    Endpoint {
        /// The Service's name.
        service: String,
        /// The Pod's name.
        pod: String,
    },
}

impl WriteRefusal {
    /// What one INFO of a primary shows. It doesn't say how many replicas are needed.
    #[doc(hidden)]
    pub fn of(info: &Info<'_>) -> Option<Self> {
        WriteState::of(info).refusal(None)
    }

    /// The cause as a part of a sentence. `at` is the primary.
    pub(super) fn text(&self, at: &str) -> String {
        match self {
            Self::Memory { limit } => format!("{at} has reached its maxmemory of {} (OOM)", size(*limit)),
            Self::Replicas { good } => {
                let noun = if *good == 1 { "replica" } else { "replicas" };
                format!("{at} has {good} {noun} in sync, fewer than min-replicas-to-write (NOREPLICAS)")
            }
            Self::Endpoint { service, pod } => {
                format!(
                    "the Service {service} has no endpoint, because Pod {pod} is not ready; Sentinel clients can write"
                )
            }
        }
    }
}

/// What decides whether the primary of a group or of a shard accepts writes.
#[derive(Clone, Copy, Debug, Default)]
#[doc(hidden)]
pub struct WriteState {
    /// `maxmemory` in bytes, if the server exceeds it and can evict no key.
    pub exhausted_limit: Option<u64>,
    /// The replicas that count for `min-replicas-to-write`. `None` if that is 0.
    pub good_replicas: Option<usize>,
    /// Whether its last write to the append-only file has failed.
    pub has_failed_write: bool,
}

/// Why a primary answers writes with an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum WriteObstacle {
    Memory { limit: u64 },
    Replicas { good: usize },
    Disk,
}

impl WriteState {
    pub fn of(info: &Info<'_>) -> Self {
        Self {
            exhausted_limit: info.memory.is_exhausted(info.keys).then_some(info.memory.limit),
            good_replicas: info.good_replicas,
            has_failed_write: info.has_failed_write,
        }
    }

    /// [`Self::obstacle`], as the released type.
    pub(super) fn refusal(&self, needed: Option<usize>) -> Option<WriteRefusal> {
        match self.obstacle(needed)? {
            WriteObstacle::Memory { limit } => Some(WriteRefusal::Memory { limit }),
            WriteObstacle::Replicas { good } => Some(WriteRefusal::Replicas { good }),
            // That enum can't get the variant.
            WriteObstacle::Disk => None,
        }
    }

    /// `None` if clients can write. `needed` is `min-replicas-to-write`, if the caller knows it: INFO only shows
    /// that it is at least 1.
    pub fn obstacle(&self, needed: Option<usize>) -> Option<WriteObstacle> {
        let memory = self.exhausted_limit.map(|limit| WriteObstacle::Memory { limit });
        let too_few = self.good_replicas.filter(|good| *good < needed.unwrap_or(1));
        let replicas = too_few.map(|good| WriteObstacle::Replicas { good });
        memory.or(replicas).or(self.has_failed_write.then_some(WriteObstacle::Disk))
    }
}
