//! The daemon's present state, for `/state` and the gauges in `/metrics`.
//!
//! The field names are a public interface. They change only with a major version.

use bytes::Bytes;
use serde::Serialize;

/// The whole state.
#[derive(Clone, Debug, Serialize)]
pub struct View {
    /// This daemon's id.
    pub my_id: String,
    /// Highest epoch seen.
    pub current_epoch: u64,
    /// Whether the daemon is in TILT mode, in which it makes no decisions.
    pub tilt: bool,
    /// Milliseconds since TILT began; absent outside of TILT.
    pub tilt_since_ms: Option<u64>,
    /// Number of running scripts.
    pub running_scripts: usize,
    /// Number of queued scripts, including the running ones.
    pub queued_scripts: usize,
    /// Milliseconds until the engine's next deadline; absent if there is none.
    pub next_deadline_in_ms: Option<u64>,
    /// The reason for that deadline.
    pub next_deadline_why: Option<&'static str>,
    /// The groups, in the order of SENTINEL MASTERS.
    pub groups: Vec<GroupView>,
}

/// One group.
#[derive(Clone, Debug, Serialize)]
pub struct GroupView {
    /// Name.
    pub name: String,
    /// `ok`, `sdown` or `odown`.
    pub status: &'static str,
    /// The configured primary.
    pub primary: InstanceView,
    /// The primary's address as clients receive it.
    pub current_host: String,
    /// Its port.
    pub current_port: u16,
    /// Number of daemons that must agree that the primary is down.
    pub quorum: u32,
    /// Whether enough daemons are usable for the quorum and for a majority, as SENTINEL CKQUORUM reports.
    pub quorum_reachable: bool,
    /// Number of usable daemons, including this one.
    pub usable_sentinels: usize,
    /// Epoch of the present configuration.
    pub config_epoch: u64,
    /// Epoch of the last vote given.
    pub leader_epoch: u64,
    /// The daemon that received that vote.
    pub leader: Option<String>,
    /// Sentinel's name for the failover's state; absent when none runs.
    pub failover_state: Option<&'static str>,
    /// `down-after-milliseconds`.
    pub down_after_ms: u64,
    /// `fast-down-after-milliseconds`; 0 if disabled.
    pub fast_down_after_ms: u64,
    /// Whether the primary was marked down early, by the rules of `fast-down-after-milliseconds`.
    pub fast_down: bool,
    /// `failover-timeout`, in milliseconds.
    pub failover_timeout_ms: u64,
    /// How many replicas are reconfigured at the same time.
    pub parallel_syncs: u32,
    /// Milliseconds until the pause of automatic failovers ends; absent if the group isn't paused.
    pub paused_for_ms: Option<u64>,
    /// The number of strict mode: the one in force, or else the setting. 0 in the default mode.
    pub strict: u32,
    /// Whether strict mode is known to protect the group. It needs the group's explanation, so only a scrape of the
    /// metrics sets it.
    #[serde(skip)]
    pub is_protected: bool,
    /// Replicas, in the order of SENTINEL REPLICAS.
    pub replicas: Vec<InstanceView>,
    /// The other daemons, in the order of SENTINEL SENTINELS.
    pub sentinels: Vec<InstanceView>,
}

/// A data node or another daemon.
#[derive(Clone, Debug, Serialize)]
pub struct InstanceView {
    /// Its name as in Sentinel's replies: `ip:port` of a replica, the id of a daemon.
    pub name: String,
    /// Its announced address.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// Its run id; empty while unknown.
    pub run_id: String,
    /// Sentinel's flags, separated by commas.
    pub flags: String,
    /// Whether it is subjectively down.
    pub down: bool,
    /// Whether at least one of the connections to it is missing.
    pub disconnected: bool,
    /// Milliseconds since the last valid reply to PING.
    pub last_ok_reply_ms: u64,
    /// The role that it last reported; absent for daemons.
    pub role: Option<&'static str>,
    /// The replication offset that it last reported; absent for daemons.
    pub offset: Option<u64>,
    /// Only for replicas: whether the replication link to the primary is up.
    pub link_ok: Option<bool>,
    /// Its last INFO reply, for the metrics. Not part of `/state`.
    #[serde(skip)]
    pub info: Option<Bytes>,
}
