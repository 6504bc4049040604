//! The consequences of other resources and of `spec.autoscale`.

use super::{Effect, counted, plain, warning};
use crate::operator::types::GroupSpec;

/// The policy by which keys are evicted, if they are.
fn eviction(spec: &GroupSpec) -> Option<&String> {
    spec.config.get("maxmemory-policy").filter(|name| !name.eq_ignore_ascii_case("noeviction"))
}

/// What happens when the memory is full, if that changes.
pub(super) fn of_eviction(old: &GroupSpec, new: &GroupSpec) -> Option<Effect> {
    let has_limit = new.resources.limits.contains_key("memory") || new.config.contains_key("maxmemory");
    (eviction(old) != eviction(new)).then(|| match eviction(new) {
        None => warning("When the memory is full, the server refuses writes."),
        Some(_) if !has_limit => warning("No key is evicted until you set a memory limit."),
        Some(policy) if policy.starts_with("volatile") => warning(
            "When the memory is full, the server deletes keys that have a TTL. Without such keys, it refuses writes.",
        ),
        Some(_) => warning("When the memory is full, the server deletes keys by this policy."),
    })
}

pub(super) fn of_autoscale(old: &GroupSpec, new: &GroupSpec) -> Vec<Effect> {
    let before = growth(old);
    let mut all = growth(new);
    if all.is_empty() && !before.is_empty() {
        return vec![warning(
            "Autoscaling ends. Memory and shards return to the spec, and volumes keep their size.",
        )];
    }
    all.retain(|effect| old.autoscale != new.autoscale || !before.contains(effect));
    all
}

fn growth(spec: &GroupSpec) -> Vec<Effect> {
    let bounds = spec.autoscale.clone().unwrap_or_default();
    let parts = [
        bounds.max_memory.as_ref().map(|most| format!("{} of memory in each instance", most.0)),
        bounds.max_storage.as_ref().map(|most| format!("volumes of {}", most.0)),
        bounds.max_shards.map(|most| counted(most, "shard")),
    ];
    let parts = Vec::from_iter(parts.into_iter().flatten()).join(", and ");
    if parts.is_empty() {
        return Vec::new();
    }
    let mut all = vec![plain(format!("The group grows by itself, up to {parts}."))];
    if eviction(spec).is_some() && (bounds.max_memory.is_some() || bounds.max_shards.is_some()) {
        all.push(warning("A cache that evicts keys is always full, so it grows to its bound."));
    }
    if spec.storage.is_some() && bounds.max_memory.is_some() && bounds.max_storage.is_none() {
        all.push(warning(
            "The memory stops at what the volumes can hold. Give them a bound too, of 4 times that of the memory.",
        ));
    }
    if bounds.shrink {
        let after = bounds.shrink_after.as_deref().unwrap_or("24h");
        all.push(plain(format!(
            "After {after} of low load it shrinks by a step. Less memory replaces the instances, one at a time."
        )));
    }
    all
}
