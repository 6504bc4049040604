//! The continuous backup of a group: `spec.backup.continuous` and `status.restorable`.

use serde::{Deserialize, Serialize};

use super::Resources;

/// How every write is stored.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(extend("x-kubernetes-validations" = [
    {"rule": "duration(self.interval) <= duration('1h')", "message": "backup.continuous.interval can be at most 60m"},
])))]
pub struct Continuous {
    /// How far back a time can be restored, in minutes, hours or days. Older writes are deleted. Default: 7d.
    #[cfg_attr(test, schemars(length(max = 16), regex(pattern = "^[1-9][0-9]{0,4}(m|h|d)$")))]
    #[serde(default = "usual_window")]
    pub window: String,
    /// How often new writes are stored. The writes of this time are lost with the whole group. Default: 10s.
    #[cfg_attr(test, schemars(length(max = 16), regex(pattern = "^[1-9][0-9]{0,3}(s|m)$")))]
    #[serde(default = "usual_interval")]
    pub interval: String,
    /// CPU and memory of the follower. Default: at most 192Mi of memory, and 64Mi more for each primary.
    pub resources: Option<Resources>,
}

fn usual_window() -> String {
    "7d".to_owned()
}

fn usual_interval() -> String {
    "10s".to_owned()
}

/// The time that the store can restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct RestorableStatus {
    /// The oldest time.
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub from: String,
    /// The newest time. It is renewed about every 30 seconds.
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub to: String,
    /// The newest gaps, the oldest first.
    #[cfg_attr(test, schemars(length(max = 32), extend("x-kubernetes-list-type" = "atomic")))]
    pub gaps: Vec<GapStatus>,
    /// Number of all gaps. 'vedette backup list' shows each.
    pub gap_count: i64,
    /// The times of the newest failovers, the oldest first.
    #[cfg_attr(test, schemars(length(max = 64), extend("x-kubernetes-list-type" = "atomic")))]
    pub failovers: Vec<String>,
    /// Number of all failovers.
    pub failover_count: i64,
    /// The store that has these times.
    pub store: String,
    /// When the follower reported this. The values stay while it doesn't answer.
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub reported_at: String,
}

/// No time between two others can be restored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct GapStatus {
    /// The last restorable time before the gap.
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub from: String,
    /// The first restorable time after it.
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub to: String,
    /// The store has its writes, but not their times. source.object.before and position can restore them.
    pub has_writes: bool,
}
