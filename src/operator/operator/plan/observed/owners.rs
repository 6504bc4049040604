//! To which group and shard an object belongs.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

use crate::operator::render::cluster::SHARD_LABEL;
use crate::operator::render::{GROUP_LABEL, MANAGED_BY};
use crate::operator::types::RedisGroup;

/// Most shards of a group.
pub(super) const MOST_SHARDS: usize = 256;

/// Whether the operator created an object.
pub(in crate::operator) fn is_managed(object: &Value) -> bool {
    object["metadata"]["labels"].get(MANAGED_BY.0).is_some_and(|value| value == MANAGED_BY.1)
}

pub(in crate::operator) fn has_owner(metadata: &ObjectMeta, group: &RedisGroup) -> bool {
    metadata.owner_references.iter().flatten().any(|owner| owner.uid == group.uid())
}

pub(in crate::operator) fn owners(object: &Value) -> impl Iterator<Item = &Value> {
    object["metadata"]["ownerReferences"].as_array().into_iter().flatten()
}

/// Whether an object belongs to the group, or did to an earlier one of its name.
pub(in crate::operator) fn belongs_to(group: &RedisGroup, object: &Value) -> bool {
    owners(object).any(|owner| owner["uid"] == group.uid())
        || is_managed(object) && object["metadata"]["labels"][GROUP_LABEL] == group.name()
}

/// The number of the shard to which a Pod or a claim belongs.
pub(in crate::operator) fn shard_of(object: &ObjectMeta) -> Option<usize> {
    object.labels.as_ref()?.get(SHARD_LABEL)?.parse().ok().filter(|number| *number < MOST_SHARDS)
}
