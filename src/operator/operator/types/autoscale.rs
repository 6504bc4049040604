//! `spec.autoscale` and `status.size`.

use serde::{Deserialize, Serialize};

use super::quantity::Quantity;

/// The largest size of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Autoscale {
    /// Largest memory limit of an instance. The limit rises by half when the data use 80 % of maxmemory. It requires
    /// resources.limits.memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) max_memory: Option<Quantity>,
    /// Largest size of a volume. Volumes grow before the memory does, to at least 5 times maxmemory, and when they are
    /// full. It requires storage, and a StorageClass that allows expansion.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) max_storage: Option<Quantity>,
    /// Largest number of shards. Shards are added when the memory can't rise further, or when the primaries are busy. It
    /// requires shards.
    #[cfg_attr(test, schemars(range(min = 3, max = 256)))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) max_shards: Option<i32>,
    /// Whether shards and memory that aren't needed are given back, down to the size in the spec. Less memory replaces the
    /// Pods. Volumes never shrink. Default: false.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) shrink: bool,
    /// Time for which the load must be low before each step down, from 1m to 744h. Default: 24h.
    #[cfg_attr(test, schemars(length(max = 6), regex(pattern = "^[0-9]+(m|h)$"), extend("x-kubernetes-validations" = [
        {"rule": "duration(self) >= duration('1m') && duration(self) <= duration('744h')",
         "message": "autoscale.shrinkAfter must be from 1m to 744h; without it, the time is 24h"},
    ])))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) shrink_after: Option<String>,
}

/// The size that a group has, or is getting.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct SizeStatus {
    /// Memory limit of each instance.
    pub(crate) memory: Option<Quantity>,
    /// Size of each volume.
    pub(crate) storage: Option<Quantity>,
    /// Number of shards.
    pub(crate) shards: Option<i32>,
    /// The last automatic step and its cause, in a sentence.
    pub(crate) last_step: Option<String>,
    /// Time of that step.
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub(crate) last_step_at: Option<String>,
}
