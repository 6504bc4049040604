//! The observed state of a group.

use serde::{Deserialize, Serialize};

use super::{LastBackup, Request, RestorableStatus, SizeStatus};
use crate::types::conditions::{Kind, Reason, Status};

/// Observed state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct GroupStatus {
    /// Value of metadata.generation that the status describes.
    pub observed_generation: i64,
    /// Name of the Pod that is the primary. Missing with spec.shards.
    pub primary: Option<String>,
    /// Number of instances that are ready, and number of all instances, for example 3/3.
    pub ready: String,
    /// Number of existing instances. With spec.shards, the number in shard 0.
    pub replicas: i32,
    /// Label selector of the Pods, for autoscalers. With spec.shards, it selects shard 0.
    pub selector: String,
    /// Secret with type, host, port, username, password and uri, in the format of the Service Binding
    /// specification.
    pub binding: Option<Binding>,
    /// One entry for each Pod.
    #[cfg_attr(test, schemars(length(max = 8192), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"])))]
    pub instances: Vec<Instance>,
    /// One entry for each shard, including those that are being removed. Missing without spec.shards.
    #[cfg_attr(test, schemars(length(max = 256), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"])))]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub shards: Vec<ShardStatus>,
    /// Number of slots that must still move to another shard. Missing if there is none.
    pub slots_to_move: Option<i32>,
    /// The size that the group has or is getting. Without spec.autoscale it is missing, unless the data still need
    /// the size to which the group has grown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) size: Option<SizeStatus>,
    /// The newest verified snapshot that this group has stored.
    pub last_backup: Option<LastBackup>,
    /// The time that the continuous backup can restore. Missing without spec.backup.continuous, and until its first
    /// snapshot is stored. The condition Following says why it doesn't advance.
    pub restorable: Option<RestorableStatus>,
    /// The last 32 requests that were made by annotations, the oldest first. A request in this list is never repeated.
    #[cfg_attr(test, schemars(length(max = 32), extend("x-kubernetes-list-type" = "atomic")))]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<Request>,
    /// Available: the Service leads to a primary that accepts writes; with spec.shards, each slot has one. Ready: the observed state matches the
    /// spec. Reconciling and Stalled: present only while Ready is not true. Spread: present only while the loss of one
    /// node would take all instances, a majority of the vedettes, or half of the primaries. PasswordClean: present only while a password ends
    /// with a line feed. BackedUp: the last backup is stored and verified; present only with spec.backup. Restored: present
    /// once the data of spec.source have arrived. DataKept: present for an hour after a shard has restarted without its data,
    /// and while a new group lacks the data of an earlier one in its store.
    /// RequestAccepted: present only while an annotation has a request that was refused. PodsPublished: the hashes are up to
    /// date; present only with spec.publishPods. Protected: strict mode is in force, and the instances have what it needs;
    /// present only with spec.failover.strictReplicas. Following: new writes become restorable; present only with
    /// spec.backup.continuous. CanGrow: false while the group needs more than it can get; present only with spec.autoscale.
    /// Forwarding: all forwarders are ready and up to date; present only with spec.forwarder.
    #[cfg_attr(test, schemars(length(max = 32), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"])))]
    pub conditions: Vec<Condition>,
}

impl GroupStatus {
    /// The condition of this type.
    #[must_use]
    pub fn condition(&self, kind: &str) -> Option<&Condition> {
        self.conditions.iter().find(|condition| condition.kind == kind)
    }

    pub(crate) fn get(&self, kind: Kind) -> Option<&Condition> {
        self.condition(kind.as_str())
    }
}

/// Reference to the Secret with the connection data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Binding {
    /// Name of the Secret.
    pub name: String,
}

/// One instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Instance {
    /// Name of the Pod.
    pub name: String,
    /// Primary, Replica, or None while the Pod is not ready or doesn't answer.
    #[serde(default)]
    pub role: String,
    /// Name of the node.
    #[serde(default)]
    pub node: String,
    /// Zone of the node, if the operator may read nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// Product and version that the server reports, for example Valkey 9.0.1. Missing if it doesn't answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Seconds for which the primary had no acknowledgement from this replica when the status was written; 0 for less
    /// than two. Missing if the replica has no link.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<i64>,
    /// HOST:PORT at which clients outside Kubernetes reach it. Missing without spec.service.perInstance, and until its
    /// Service has an address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outside: Option<String>,
}

/// One shard of a Redis Cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ShardStatus {
    /// Name of its StatefulSet.
    pub name: String,
    /// Name of the Pod that is its primary. Missing if that is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub primary: Option<String>,
    /// Number of its slots, as far as the instances report them.
    #[serde(default)]
    pub slots: i32,
    /// These slots as ranges, for example 0-5460,6000. Missing if it has none, or if the text would be too long.
    #[cfg_attr(test, schemars(length(max = 1024)))]
    #[serde(default, rename = "slotRanges", skip_serializing_if = "Option::is_none")]
    pub slot_ranges: Option<String>,
}

/// One condition, in the form of metav1.Condition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Condition {
    /// Name of the condition.
    #[serde(rename = "type")]
    pub kind: String,
    /// True, False or Unknown.
    #[cfg_attr(test, schemars(extend("enum" = ["True", "False", "Unknown"])))]
    pub status: String,
    /// Reason for the status, in one word.
    pub reason: String,
    /// Reason for the status, in a sentence.
    pub message: String,
    /// Time at which the status last changed.
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub last_transition_time: String,
    /// Value of metadata.generation that this condition describes.
    #[serde(default)]
    pub observed_generation: i64,
}

impl Condition {
    pub(crate) fn is(&self, kind: Kind) -> bool {
        self.kind == kind.as_str()
    }

    pub(crate) fn has(&self, status: Status) -> bool {
        self.status == status.as_str()
    }

    /// `None` if this version doesn't know it.
    pub(crate) fn reason(&self) -> Option<Reason> {
        Reason::parse(&self.reason)
    }
}
