//! Leaves the parts of a spec pending that would lose writes, lock the operator out, or let the kernel kill the servers.

use crate::operator::catalog::{Action, canonical};
use crate::operator::hazards::{self, Surroundings};
use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::{data, owners, pods};
use crate::operator::plan::rules::autoscale;
use crate::operator::plan::rules::instances::safety;
use crate::operator::render::resources::{self, MEMORY};
use crate::operator::render::{self, MAXMEMORY, directives, effective};
use crate::operator::types::{ALLOW_EVICTION, RedisGroup, Resources};

/// The annotation of the ConfigMap while its Pod template has the earlier memory limit.
pub(super) const KEPT_MEMORY: &str = "vedette.dev/kept-memory";

/// Notes the hazards of the spec, and replaces the values that must wait.
pub(in crate::operator) fn postpone(group: &mut RedisGroup, seen: &mut Observed) {
    let known = Surroundings {
        earlier_resources: earlier_resources(group, seen),
        has_server: seen.pods.iter().any(pods::has_ready_server),
        ..Surroundings::default()
    };
    seen.postponed.hazards = hazards::hazards(group, &known);
    if let Some(earlier) = known.earlier_resources {
        keep_limit(&mut group.spec.resources, &earlier);
        seen.postponed.keeps_memory = true;
    }
    if let Some(bytes) = safe_maxmemory(group, seen) {
        group.spec.config.insert(MAXMEMORY.to_owned(), bytes.to_string());
        seen.postponed.maxmemory = Some(bytes);
    }
    seen.postponed.directives = keep_directives(group, seen);
    if let Some(count) = instances_for_writes(group, seen) {
        group.spec.replicas = count;
        seen.postponed.instances = Some(count);
    }
}

/// Gives harmful directives the values that were applied last. Returns the names of those whose edit is now pending.
///
/// A harmful value that the servers have already is therefore kept, and an upgrade of the operator changes nothing.
fn keep_directives(group: &mut RedisGroup, seen: &Observed) -> Vec<String> {
    let record = seen.record(group);
    let spec = &mut group.spec;
    let violated = effective::of_file(spec).violations_in(&hazards::directives::context(spec));
    let postponed = violated.iter().filter(|rule| rule.action == Action::Postpone);
    let mut pending = Vec::new();
    for name in postponed.flat_map(|rule| [Some(rule.name), rule.depends_on]).flatten() {
        let mut applied = record.map(effective::applied).unwrap_or_default();
        applied.retain(|key, _| canonical(key) == name);
        let wanted = effective::of_file(spec);
        spec.config.retain(|key, value| canonical(key) != name || directives::mistake(key, value).is_some());
        for (key, value) in applied {
            spec.config.entry(key).or_insert(value);
        }
        // The value was harmless until the password was removed. Once locked out, the operator couldn't correct it.
        if name == "protected-mode" {
            spec.config.entry(name.to_owned()).and_modify(|value| *value = "no".to_owned());
        }
        if effective::of_file(spec).get(name) != wanted.get(name) {
            pending.push(name.to_owned());
        }
    }
    pending
}

/// The number of instances at which scaling down stops, because the primary would refuse writes with fewer.
///
/// With `min-replicas-to-write 1`, a group that is scaled from 3 to 1 keeps 2. Lowering the directive instead would give
/// up a guarantee that the user has asked for. No instance is added for this, but an update's temporary one stays if the
/// group accepts writes only with it.
fn instances_for_writes(group: &RedisGroup, seen: &Observed) -> Option<i32> {
    let present = seen.sets().filter_map(|set| set.spec.as_ref()?.replicas).max()?;
    if !(1..present).contains(&group.spec.replicas) {
        return None;
    }
    let needed = i32::try_from(effective::of_file(&group.spec).needed_replicas()).ok()?;
    (group.spec.replicas..present).contains(&needed).then(|| needed + 1)
}

/// The larger resources with which the data on the volumes were last used, while the servers start on them. Only a server
/// that has loaded the data can say whether less memory is enough.
fn earlier_resources(group: &RedisGroup, seen: &Observed) -> Option<Resources> {
    let runs = seen.sets().any(|set| {
        owners::has_owner(&set.metadata, group)
            && set.spec.as_ref().is_some_and(|spec| spec.replicas != Some(0))
    });
    let is_starting = !runs || seen.recorded(group, KEPT_MEMORY).is_some();
    let applies = is_starting
        && data::has_used_volumes(seen)
        // The Pods of a deleted group are ready until they end.
        && !(runs && autoscale::is_up(group, seen))
        && group.source_set().is_none()
        && group.spec.memory_in_template().is_none()
        && !group.says_yes(ALLOW_EVICTION)
        // A quota or a LimitRange may refuse the earlier limit.
        && !seen.failed_creations.iter().filter_map(|event| event.note.as_ref()).any(|note| note.contains(MEMORY));
    let earlier = hazards::recorded_resources(seen.record(group).filter(|_| applies)?)?;
    hazards::has_less_memory(&group.spec, &earlier).then_some(earlier)
}

/// The request stays that of the spec, so the Pods fit the same nodes.
fn keep_limit(wanted: &mut Resources, earlier: &Resources) {
    let request = resources::request(wanted, MEMORY).cloned();
    wanted.requests.extend(request.map(|amount| (MEMORY.to_owned(), amount)));
    wanted.limits.remove(MEMORY);
    wanted.limits.extend(earlier.limits.get(MEMORY).map(|amount| (MEMORY.to_owned(), amount.clone())));
}

/// The value that takes the place of a `maxmemory` above the memory limit.
///
/// It is never below the one that the servers have with this limit, because a lower one could evict keys.
fn safe_maxmemory(group: &RedisGroup, seen: &Observed) -> Option<u64> {
    let (wanted, limit) =
        hazards::excessive_maxmemory(&group.spec).zip(hazards::memory_limit(&group.spec))?;
    let record = seen.record(group);
    // The data of a source have an unknown size.
    if record.is_none() && group.spec.source.is_some() {
        return None;
    }
    let keeps_limit = |old: Resources| !hazards::has_less_memory(&group.spec, &old);
    let present = record
        .filter(|record| hazards::recorded_resources(record).is_some_and(keeps_limit))
        .and_then(|record| render::recorded(record, MAXMEMORY))
        .map_or(0, |value| safety::bytes(Some(value)).unwrap_or(u64::MAX));
    Some(present.max(render::maxmemory(limit))).filter(|bytes| *bytes < wanted)
}
