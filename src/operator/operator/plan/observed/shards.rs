//! Which shards of a Redis Cluster exist, and which must.

use super::ids::id;
use super::model::Observed;
use super::owners::{self, MOST_SHARDS};
use crate::kubernetes::ObjectId;
use crate::operator::render::cluster::{FORMED, SHARDS};
use crate::operator::types::RedisGroup;

/// The number of shards of which something may exist, besides their volumes.
pub(in crate::operator) fn span(group: &RedisGroup, seen: &Observed) -> usize {
    let with_pods =
        seen.pods.iter().filter_map(|pod| owners::shard_of(&pod.metadata)).map(|number| number + 1);
    let known = [group.wanted_shards(), recorded(group, seen).unwrap_or_default(), group.status.shards.len()];
    with_pods.chain(known).max().filter(|_| group.is_cluster()).unwrap_or_default()
}

fn recorded(group: &RedisGroup, seen: &Observed) -> Option<usize> {
    seen.recorded(group, SHARDS)?.parse().ok().filter(|count| *count <= MOST_SHARDS)
}

/// The number of shards that must exist. It exceeds that of the spec while slots may be in the others.
pub(in crate::operator) fn kept(group: &RedisGroup, seen: &Observed) -> usize {
    recorded(group, seen).unwrap_or_else(|| span(group, seen)).max(group.wanted_shards())
}

/// Whether instances without slots mean that volumes were lost, and not that the cluster is new.
pub(in crate::operator) fn was_formed(group: &RedisGroup, seen: &Observed) -> bool {
    seen.recorded(group, FORMED) == Some(group.uid())
}

/// The PodDisruptionBudget and the StatefulSet of a shard.
pub(in crate::operator) fn ids_of(group: &RedisGroup, number: usize) -> [ObjectId; 2] {
    let name = format!("{}-{number}", group.name());
    [id(group, "policy/v1", "PodDisruptionBudget", &name), id(group, "apps/v1", "StatefulSet", &name)]
}

/// Those of all shards.
pub(in crate::operator) fn ids(group: &RedisGroup, seen: &Observed) -> Vec<ObjectId> {
    (0..span(group, seen)).flat_map(|number| ids_of(group, number)).collect()
}
