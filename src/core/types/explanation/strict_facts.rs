//! What a daemon knows about strict mode in one group, as plain values.

use serde::{Deserialize, Serialize};

/// Strict mode in one group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(default)]
pub struct StrictFacts {
    /// This daemon's setting. 0 while strict mode is being turned off.
    #[doc(hidden)]
    pub wanted: u32,
    /// Whether the daemons have a record of the group. Until then failovers are those of the default mode.
    #[doc(hidden)]
    pub in_force: bool,
    /// The number for WAIT: that of the record, or else the setting.
    #[doc(hidden)]
    pub replicas: u32,
    /// The number of data nodes in the record. Without a record, of those that the daemon knows.
    #[doc(hidden)]
    pub nodes: usize,
    /// The replicas that would count in a failover now, as `host:port`.
    #[doc(hidden)]
    pub counting: Vec<String>,
    /// The recorded nodes that wouldn't count.
    #[doc(hidden)]
    pub uncounted: Vec<UncountedNode>,
    /// Replicas that are up and not in the record, as `host:port`. A client such as `redis-cli --replica` has port 0.
    #[doc(hidden)]
    pub outside: Vec<String>,
    /// The nodes that are parked: they follow no primary and accept no writes.
    #[doc(hidden)]
    pub parked: Vec<String>,
    /// What the primary and the replicas that are up have replied to CONFIG GET.
    #[doc(hidden)]
    pub settings: Vec<NodeSettings>,
    /// The other daemons that aren't known to have this daemon's setting.
    #[doc(hidden)]
    pub daemons: Vec<OtherSetting>,
    /// Why a failover is refused, or would be if the primary were lost.
    #[doc(hidden)]
    pub refusal: Option<String>,
    /// The node that this refusal offers, as `host:port`. It is the most likely to have all confirmed writes.
    #[doc(hidden)]
    pub offer: Option<String>,
    /// Why this daemon writes no marks, as words that follow "because".
    #[doc(hidden)]
    pub lacks_marks: Option<String>,
    /// A failover by this daemon doesn't wait until the old primary refuses writes.
    #[doc(hidden)]
    pub skips_wait: bool,
}

/// A recorded node that wouldn't count in a failover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[doc(hidden)]
pub struct UncountedNode {
    /// `host:port`, or the name of a Pod that has no address.
    pub node: String,
    /// The reason, as words that follow the node's name.
    pub why: String,
}

/// The settings of a data node that strict mode depends on. A value is absent while it is unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[doc(hidden)]
pub struct NodeSettings {
    /// `host:port`.
    pub address: String,
    /// `min-replicas-to-write`.
    pub min_replicas: Option<u64>,
    /// `min-replicas-max-lag`, in seconds.
    pub max_lag: Option<u64>,
    /// `repl-backlog-ttl`, in seconds.
    pub backlog_ttl: Option<u64>,
    /// The error with which the node refuses CONFIG GET.
    pub error: Option<String>,
}

/// Another daemon's setting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[doc(hidden)]
pub struct OtherSetting {
    /// `host:port`.
    pub address: String,
    /// Its setting. Absent if it has not reported one.
    pub wanted: Option<u32>,
    /// It is a genuine Sentinel, or a vedette without strict mode.
    pub lacks_strict: bool,
}

impl StrictFacts {
    /// The number for WAIT, to compare with numbers of nodes.
    pub(super) fn confirming(&self) -> usize {
        usize::try_from(self.replicas).unwrap_or(usize::MAX)
    }

    /// How many nodes a failover must compare.
    pub(super) fn needed(&self) -> usize {
        self.nodes.saturating_sub(self.confirming())
    }

    /// Why each of the nodes doesn't count, without a full stop.
    pub(super) fn why_uncounted(&self) -> String {
        self.uncounted
            .iter()
            .map(|one| format!("{} {}", one.node, one.why))
            .collect::<Vec<_>>()
            .join(", and ")
    }
}
