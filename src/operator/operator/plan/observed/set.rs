//! One StatefulSet of instances: a group with one primary, or a shard.

use std::borrow::Cow;
use std::sync::Arc;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::model::Observed;
use super::{owners, pods, shards, volumes};
use crate::operator::render::INSTANCES;
use crate::operator::types::RedisGroup;
use crate::protocol::cluster::Slots;
use crate::redis_cluster::Decision;

/// One StatefulSet: a group with one primary, or a shard with only its own Pods, claims and replies.
pub(in crate::operator) struct Set<'a> {
    pub(in crate::operator::plan) group: Cow<'a, RedisGroup>,
    pub(in crate::operator::plan) seen: Cow<'a, Observed>,
}

impl<'a> Set<'a> {
    /// Those of a group.
    pub(in crate::operator::plan) fn all(group: &'a RedisGroup, seen: &'a Observed) -> Vec<Self> {
        if group.is_cluster() {
            of_shards(group, seen)
        } else {
            vec![Self { group: Cow::Borrowed(group), seen: Cow::Borrowed(seen) }]
        }
    }
}

/// The StatefulSet, if it is the operator's.
pub(in crate::operator) fn own<'s>(group: &RedisGroup, seen: &'s Observed) -> Option<&'s StatefulSet> {
    seen.set.as_ref().filter(|_| theirs(group, seen).is_none())
}

/// The StatefulSet of `spec.source`, until the operator has replaced it.
pub(in crate::operator) fn theirs<'s>(group: &RedisGroup, seen: &'s Observed) -> Option<&'s StatefulSet> {
    seen.set.as_ref().filter(|set| group.source_set().is_some() && !owners::has_owner(&set.metadata, group))
}

/// `None` if it has none.
pub(in crate::operator) fn slots<'c>(cluster: &'c Decision, shard: &Set<'_>) -> Option<&'c Slots> {
    let (number, _) = shard.group.shard.as_ref()?;
    Some(&cluster.shards.get(*number)?.slots).filter(|slots| !slots.is_empty())
}

pub(in crate::operator) fn has_slots(cluster: &Decision, shard: &Set<'_>) -> bool {
    slots(cluster, shard).is_some()
}

/// All shards of which something may exist.
pub(in crate::operator) fn of_shards(group: &RedisGroup, seen: &Observed) -> Vec<Set<'static>> {
    let of_number = |own: usize| {
        let is_own = |object: &ObjectMeta| owners::shard_of(object) == Some(own);
        let pods: Vec<Pod> = seen.pods.iter().filter(|pod| is_own(&pod.metadata)).cloned().collect();
        let shard = seen.cluster.as_ref().and_then(|cluster| cluster.shards.get(own));
        let seen = Observed {
            objects: Arc::clone(&seen.objects),
            set: seen.shard_sets.get(&own).cloned(),
            claims: seen.claims.iter().filter(|claim| is_own(&claim.metadata)).cloned().collect(),
            failed_creations: seen.failed_creations.clone(),
            nodes: seen.nodes.clone(),
            for_resize: Arc::clone(&seen.for_resize),
            servers: seen.servers.of(pods.iter().map(pods::name)),
            pods,
            cluster: seen.cluster.clone(),
            shard_primary: shard.and_then(|shard| shard.primary.clone()),
            size: seen.size.clone(),
            now: seen.now,
            new_passwords: seen.new_passwords.clone(),
            recovery_key: seen.recovery_key.clone(),
            evictions: seen.evictions.clone(),
            provisionings: seen.provisionings.clone(),
            ..Observed::default()
        };
        Set { group: Cow::Owned(group.for_shard(own)), seen: Cow::Owned(seen) }
    };
    (0..shards::span(group, seen)).map(of_number).collect()
}

/// With how many instances a shard that doesn't run must start: each volume that was last in use may be its primary's.
pub(in crate::operator) fn count_to_start(group: &RedisGroup, seen: &Observed) -> Option<i32> {
    let is_stopped =
        own(group, seen).is_none_or(|set| set.spec.as_ref().is_some_and(|spec| spec.replicas == Some(0)));
    let last_count = seen.recorded(group, INSTANCES).and_then(|count| count.parse().ok()).unwrap_or(i32::MAX);
    volumes::ordinals(group, &seen.claims)
        .last()
        .filter(|_| is_stopped)
        .map(|highest| last_count.min(highest + 1))
}
