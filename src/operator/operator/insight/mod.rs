//! The load and the slow log of a group's instances, as the operator serves them to the manager. Times are in milliseconds since 1970.

mod proof;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub(crate) use self::proof::{PROOF, SecretKey, password_place};

/// One measurement of an instance. A rate is the mean since the previous one, and null without it
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct LoadSample {
    pub(super) at: i64,
    /// In all databases.
    pub(super) keys: u64,
    /// `used_memory`, in bytes.
    pub(super) memory: u64,
    /// The part of one core that the thread for commands has used. 1 is all of it.
    pub(super) cpu: Option<f32>,
    /// Connections, including those of the monitoring.
    pub(super) clients: Option<u32>,
    /// The part of the lookups that have found their key, from 0 to 1. Also null if there were none.
    pub(super) hit_rate: Option<f32>,
    /// Evicted keys in a second.
    pub(super) evictions: Option<f32>,
}

/// The load of one instance
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct InstanceLoad {
    pub(super) name: String,
    /// `maxmemory`, in bytes. Null if it has none, or without `latest`.
    pub(super) limit: Option<u64>,
    /// Null if it hasn't answered the last request.
    pub(super) latest: Option<LoadSample>,
}

/// When the data reach `maxmemory` if their trend continues
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Forecast {
    pub(super) full_at: i64,
    /// The growth of all primaries together.
    pub(super) bytes_per_hour: u64,
    /// The start of the time that shows the trend.
    pub(super) since: i64,
    /// Whether the group first grows to the bounds of `spec.autoscale`.
    pub(super) counts_autoscale: bool,
}

/// The load of a group's instances
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub(crate) struct GroupLoad {
    /// The running instances.
    pub(super) instances: Vec<InstanceLoad>,
    /// The last hour of the instance that the request names, the oldest first.
    pub(super) samples: Vec<LoadSample>,
    /// Null without a trend.
    pub(super) forecast: Option<Forecast>,
    /// Why the load is unknown.
    pub(super) problem: Option<String>,
}

impl GroupLoad {
    pub(crate) fn unknown(why: String) -> Self {
        Self { problem: Some(why), ..Self::default() }
    }
}

/// One slow command. In its texts, `\xNN` is a byte that can't be shown, and `\\` a backslash
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct SlowCommand {
    /// Unique until the instance restarts.
    pub(super) id: i64,
    pub(super) at: i64,
    pub(super) microseconds: i64,
    /// The command and its arguments. The server shortens them, and says so in the text.
    pub(super) arguments: Vec<String>,
    /// The address of the client.
    pub(super) client: String,
    /// Empty if it has set none.
    pub(super) client_name: String,
}

/// The slow log of one instance
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct SlowLog {
    /// At most 128, the newest first.
    pub(super) commands: Vec<SlowCommand>,
    /// Why it is unknown.
    pub(super) problem: Option<String>,
}

impl SlowLog {
    pub(crate) fn unknown(why: &str) -> Self {
        Self { commands: Vec::new(), problem: Some(format!("The slow log is unknown: {why}")) }
    }
}

/// An answer of the operator. An earlier group may have had the same name.
#[derive(Serialize, Deserialize)]
pub(crate) struct OfGroup<T> {
    pub(crate) uid: String,
    #[serde(flatten)]
    pub(crate) content: T,
}
