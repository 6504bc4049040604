//! One rule: no step removes, restarts or shrinks the only current copy of the data.
//!
//! [`super::instances`] keeps it for Pods. This module keeps it for memory and files, and knows which volumes hold the
//! newest data. A change that could drop data reaches the running servers first. Only when they have accepted it is it
//! written to the file with which the next server starts.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, VolumeMount};
use serde_json::Value;

use super::model::{Observed, Problem};
use super::servers::Report;
use super::{pods, recovery, volumes};
use crate::files::value::memory;
use crate::operator::render::{
    self, APPENDONLY, INSTANCES, MAX_LAG, MAXMEMORY, MIN_REPLICAS, SERVER_IMAGE, directives,
};
use crate::operator::types::{ALLOW_EVICTION, Quantity, RedisGroup};
use crate::types::lease::PRIMARY as RECORDED_PRIMARY;
use crate::types::objects::AWAIT_PRIMARY;

/// A number of replicas that no primary has. One that needs so many refuses all writes.
const NO_WRITES: &str = "1000000";
/// The directive with the number of databases, and its default.
pub(super) const DATABASES: &str = "databases";
/// The annotation by which the user allows fewer databases.
const ALLOW_FEWER_DATABASES: &str = "vedette.dev/allow-fewer-databases";
const DEFAULT_DATABASES: u64 = 16;
/// The directive that replaces it in a cluster of Valkey 9. Its default is 1.
pub(super) const CLUSTER_DATABASES: &str = "cluster-databases";
/// The directives that name the append-only file, and their defaults.
pub(super) const FILE_NAMES: [(&str, &str); 2] =
    [("appenddirname", "appendonlydir"), ("appendfilename", "appendonly.aof")];

/// The report of the primary.
pub(super) fn primary(seen: &Observed) -> Option<&Report> {
    seen.servers.report(seen.primary()?).filter(|report| report.is_primary)
}

fn wanted(group: &RedisGroup, name: &str) -> Option<String> {
    render::settings(&group.spec).get(name).map(|value| directives::argument(value).to_ascii_lowercase())
}

/// A value of `maxmemory` in bytes. `None` means no limit.
fn bytes(value: Option<&str>) -> Option<u64> {
    u64::try_from(memory(value?)?).ok().filter(|bytes| *bytes > 0)
}

/// Whether a limit is lower than another. `None` means no limit.
fn is_lower(new: u64, old: Option<u64>) -> bool {
    old.is_none_or(|old| new < old)
}

/// Reports a change to fewer databases. A server that loads its append-only file would write what belongs to a missing
/// database into another one, even if all those keys were deleted since. Without a file, it would not synchronize.
pub(super) fn too_few_databases(group: &RedisGroup, seen: &Observed) -> Option<Problem> {
    let (directive, default) =
        if group.is_cluster() { (CLUSTER_DATABASES, 1) } else { (DATABASES, DEFAULT_DATABASES) };
    let number = |text: Option<&str>| text.and_then(|text| text.parse::<u64>().ok());
    let needed = if group.spec.storage.is_some() {
        let recorded = || Some(number(render::recorded(seen.record(group)?, directive)).unwrap_or(default));
        primary(seen).and_then(|report| number(report.setting(directive))).or_else(recorded)
    } else {
        primary(seen).map(|report| report.used_databases)
    };
    let wanted = number(wanted(group, directive).as_deref()).unwrap_or(default);
    let needed = needed.filter(|needed| *needed > wanted && !group.says_yes(ALLOW_FEWER_DATABASES))?;
    let message = format!(
        "The instances would have {wanted} databases, but their data or files may use {needed}. They stay as they are. Set \
         '{directive}: {needed}' in spec.config. If no client has written to the others, run 'kubectl annotate redisgroup {} \
         {ALLOW_FEWER_DATABASES}=yes'",
        group.name()
    );
    Some(Problem::stalled("TooFewDatabases", message))
}

/// The memory limit of new servers in bytes, and its field.
fn memory_limit(group: &RedisGroup) -> Option<(&'static str, u64)> {
    let in_template = || {
        let mut containers = group.spec.template.as_ref()?["spec"]["containers"].as_array()?.iter();
        let limit =
            &containers.find(|container| container["name"] == pods::SERVER)?["resources"]["limits"]["memory"];
        Some((
            "the memory limit in spec.template",
            serde_json::from_value::<Quantity>(limit.clone()).ok()?.units()?,
        ))
    };
    in_template().or_else(|| {
        Some(("spec.resources.limits.memory", group.spec.resources.limits.get("memory")?.units()?))
    })
}

/// Reports a change that leaves the data less memory than they need. The server would evict keys, or refuse writes.
pub(super) fn too_little_memory(group: &RedisGroup, seen: &Observed) -> Option<Problem> {
    let (report, pod) = primary(seen).zip(seen.primary_pod()).filter(|_| !group.says_yes(ALLOW_EVICTION))?;
    let shrinks = |new: Option<u64>, old| new.filter(|new| is_lower(*new, old) && *new < report.data_bytes);
    let (field, limit) = memory_limit(group).unzip();
    let by_directive = shrinks(bytes(wanted(group, MAXMEMORY).as_deref()), bytes(report.setting(MAXMEMORY)));
    let (what, size) = match (by_directive, shrinks(limit, pods::memory_limit(pod))) {
        (Some(size), _) if group.spec.config.contains_key(MAXMEMORY) => ("maxmemory of spec.config", size),
        (Some(size), _) => ("maxmemory, which is 75 % of spec.resources.limits.memory,", size),
        (None, size) => (field?, size?),
    };
    let message = format!(
        "The data need {} MiB, but {what} would be {} MiB. The instances stay as they are. Raise the value, or delete \
         data. To let the server evict keys, run 'kubectl annotate redisgroup {} {ALLOW_EVICTION}=yes'",
        report.data_bytes.div_ceil(1 << 20),
        size >> 20,
        group.name()
    );
    Some(Problem::stalled("MemoryTooSmall", message))
}

/// Changes the directives for a running server, as far as its data need that.
pub(super) fn adjust(
    group: &RedisGroup,
    seen: &Observed,
    pod: &Pod,
    settings: &mut BTreeMap<String, String>,
) {
    if primary(seen).is_none() || too_little_memory(group, seen).is_some() {
        settings.remove(MAXMEMORY);
    }
    // After the limit was raised, an old Pod keeps its value: its data could grow until the kernel kills the server.
    if !group.spec.config.contains_key(MAXMEMORY)
        && let Some(value) = settings.get_mut(MAXMEMORY)
        && let Some(allowed) = pods::memory_limit(pod).map(render::maxmemory)
        && value.parse().is_ok_and(|wanted: u64| wanted > allowed)
    {
        *value = allowed.to_string();
        if primary(seen).is_some_and(|primary| allowed < primary.data_bytes) {
            settings.remove(MAXMEMORY);
        }
    }
    // A server that restarted with the old file would load an append-only file that has stopped growing.
    let recorded = seen.record(group).and_then(|record| render::recorded(record, APPENDONLY));
    if !wants_append_only(group) && recorded.is_some_and(is_yes) {
        settings.remove(APPENDONLY);
    }
    if group.spec.replicas == 0 && can_restart(group, seen) {
        // With a lag of 0 the server would ignore the number.
        settings.extend(
            [(MIN_REPLICAS, NO_WRITES), (MAX_LAG, "1")].map(|(name, value)| (name.into(), value.into())),
        );
    }
}

/// The directives that keep their value in the file, because no running server has accepted the new one yet.
pub(super) fn held(group: &RedisGroup, seen: &Observed) -> BTreeMap<&'static str, Option<String>> {
    let Some(record) = seen.record(group).filter(|_| group.spec.storage.is_some()) else {
        return BTreeMap::new();
    };
    let (is_up, recorded) = (primary(seen).is_some(), |name| render::recorded(record, name));
    let new_limit = bytes(wanted(group, MAXMEMORY).as_deref()).filter(|_| !group.says_yes(ALLOW_EVICTION));
    let shrinks = new_limit.is_some_and(|new| is_lower(new, bytes(recorded(MAXMEMORY))));
    let changes_file = recorded(APPENDONLY).is_some_and(|old| is_yes(old) != wants_append_only(group));
    let all =
        [(MAXMEMORY, shrinks && !is_up), (APPENDONLY, changes_file && !is_up || is_converting(group, seen))];
    let held = all.into_iter().filter(|(_, is_held)| *is_held);
    held.map(|(name, _)| (name, recorded(name).map(str::to_owned))).collect()
}

fn is_yes(value: &str) -> bool {
    value.eq_ignore_ascii_case("yes")
}

/// Whether new servers are to load an append-only file from their volume. They then ignore a snapshot.
pub(super) fn wants_append_only(group: &RedisGroup) -> bool {
    group.spec.storage.is_some() && wanted(group, APPENDONLY).is_some_and(|value| is_yes(&value))
}

/// Whether the running servers must still write the append-only files that the next ones load.
pub(super) fn is_converting(group: &RedisGroup, seen: &Observed) -> bool {
    let recorded = seen.record(group).and_then(|record| render::recorded(record, APPENDONLY));
    recorded.is_some_and(|value| !is_yes(value))
        && primary(seen).is_some()
        && without_file(group, seen).is_some()
}

/// The first server that lacks a complete append-only file, if it needs one. A replica without a link doesn't: it gets
/// its data from the primary again.
fn without_file<'s>(group: &RedisGroup, seen: &'s Observed) -> Option<(&'s str, &'s Report)> {
    let mut current = seen.servers.reports().filter(|(_, report)| report.is_primary || report.is_linked);
    current.find(|(_, report)| !report.has_complete_file).filter(|_| wants_append_only(group))
}

/// Reports a server whose data the next one wouldn't find.
pub(super) fn conversion(group: &RedisGroup, seen: &Observed) -> Option<Problem> {
    let (pod, report) = without_file(group, seen)?;
    let refusal = seen.servers.answers.get(pod).and_then(|answer| answer.errors.get(APPENDONLY));
    Some(if let Some(why) = refusal {
        let message = format!(
            "Pod '{pod}' has no append-only file, and refuses to write one: {why}. A new server would start empty. Turn \
             appendonly on there, or set 'appendonly: no' in spec.config until the group is ready"
        );
        Problem::stalled("SourceUnsuitable", message)
    } else if report.has_failed_rewrite {
        let message = format!(
            "Pod '{pod}' can't write its append-only file. See 'kubectl logs {pod}': is the volume full?"
        );
        Problem::stalled("ConvertingFiles", message)
    } else {
        Problem::passing(
            "ConvertingFiles",
            format!("Pod '{pod}' writes its append-only file. Until then no Pod is replaced"),
        )
    })
}

/// Whether the next Pod would load the append-only file of a server that another program created: it has the same
/// image, needs no module, and finds the file at the same path in the volume, with the right to write it.
fn leaves_usable_file(group: &RedisGroup, seen: &Observed, pod: &Pod) -> Option<bool> {
    let report = seen.servers.report(pods::name(pod))?;
    let adopted = group.adopted.as_ref()?;
    let (volume, _) = adopted.claim.as_ref()?;
    let may_write = adopted.ids.contains_key("runAsUser")
        || !pods::claim(pod, &seen.claims).is_some_and(volumes::may_ignore_fs_group);
    let is_root = |mount: &VolumeMount| {
        let is_whole =
            mount.sub_path.as_deref().unwrap_or_default().is_empty() && mount.sub_path_expr.is_none();
        mount.name == *volume
            && is_whole
            && Some(mount.mount_path.trim_end_matches('/')) == report.setting("dir")
    };
    let mut containers = pod.spec.as_ref()?.containers.iter();
    let server = containers.find(|container| container.volume_mounts.iter().flatten().any(is_root))?;
    let image = group.spec.image.as_deref().or_else(|| seen.recorded(group, SERVER_IMAGE));
    let has_usual_names =
        FILE_NAMES.iter().all(|(name, usual)| report.setting(name).is_none_or(|own| own == *usual));
    Some(
        wants_append_only(group)
            && report.has_complete_file
            && has_usual_names
            && may_write
            && !report.has_modules
            && server.image.as_deref() == image,
    )
}

/// Whether the primary's data outlast its Pod.
pub(super) fn can_restart(group: &RedisGroup, seen: &Observed) -> bool {
    // The server may get the spec's value at any moment.
    let holds = |name, test: fn(&str) -> bool| {
        let present = primary(seen).and_then(|report| report.setting(name));
        wanted(group, name).is_none_or(|value| test(&value)) && present.is_none_or(test)
    };
    let saves = holds(APPENDONLY, is_yes) || holds("save", |points| !points.is_empty());
    let foreign = seen.primary_pod().filter(|pod| pods::is_foreign(pod));
    // Such a server can't be made to refuse writes, so the whole group must not stop.
    let is_usable = |pod| group.spec.replicas > 0 && leaves_usable_file(group, seen, pod) == Some(true);
    group.spec.storage.is_some() && saves && foreign.is_none_or(is_usable)
}

/// Reports an instance without a volume that has keys, while its primary is empty and it has no link. The primary may have
/// lost its data, so this Pod must not be evicted.
pub(super) fn only_copy(group: &RedisGroup, seen: &Observed, ordinal: i32) -> Option<Problem> {
    let pod = format!("{}-{ordinal}", group.set_name());
    let (own, primary) = seen.servers.report(&pod).zip(primary(seen))?;
    let message = format!(
        "The instance '{pod}' isn't replaced: it has keys, and the primary has none. Save these keys, or give them up by \
         'kubectl delete pod {pod}'"
    );
    (group.spec.storage.is_none() && own.used_databases > 0 && !own.is_linked && primary.used_databases == 0)
        .then(|| Problem::stalled("OnlyCopy", message))
}

/// Whether all instances may stop: the primary refuses writes, and its replicas have received the last one. A primary
/// that doesn't answer may still serve clients, unless its container has ended or its node is lost.
pub(super) fn is_drained(seen: &Observed) -> bool {
    let Some(primary) = primary(seen) else {
        let runs = |pod: &Pod| {
            pods::may_run(pod) && !pods::is_leaving(pod) && recovery::lost_since(pod, seen).is_none()
        };
        return !seen
            .primary_pod()
            .is_some_and(|pod| runs(pod) && seen.servers.report(pods::name(pod)).is_none());
    };
    // The primary was asked first, so a replica that is up to date has at least its offset.
    let mut linked = seen.servers.reports().filter(|(_, report)| report.is_linked);
    primary.setting(MIN_REPLICAS) == Some(NO_WRITES)
        && linked.all(|(_, replica)| replica.offset >= primary.offset)
}

/// Reports the first server that can't write its append-only file.
pub(super) fn full_volume(seen: &Observed) -> Option<Problem> {
    let (pod, _) = seen.servers.reports().find(|(_, report)| report.has_failed_write)?;
    let message = format!(
        "Pod '{pod}' can't write to its volume, which is probably full, and refuses writes. Increase spec.storage.size. \
         'kubectl logs {pod} -c redis' has the error"
    );
    Some(Problem::stalled("VolumeFull", message))
}

/// Whether the primary has fewer replicas than it needs for writes, or a full volume.
pub(super) fn refuses_writes(seen: &Observed) -> bool {
    let needed = |report: &Report| report.setting(MIN_REPLICAS)?.parse::<usize>().ok();
    primary(seen).is_some_and(|report| {
        report.has_failed_write
            || report.good_replicas.zip(needed(report)).is_some_and(|(good, needed)| good < needed)
    })
}

/// The primary that the vedettes have recorded last, with its Pod and its epoch.
pub(super) fn recorded_primary(seen: &Observed) -> Option<Value> {
    serde_json::from_str(seen.lease.as_ref()?.metadata.annotations.as_ref()?.get(RECORDED_PRIMARY)?).ok()
}

/// Its ordinal.
fn last_primary(group: &RedisGroup, seen: &Observed) -> Option<i32> {
    pods::ordinal(group, recorded_primary(seen)?["pod"].as_str()?)
}

/// The claim of the last primary, while a stopped or deleted group starts again. That primary may have outlived its
/// replicas, so the vedettes must wait for it, however long its Pod needs.
pub(super) fn awaited_primary<'s>(
    group: &RedisGroup,
    seen: &'s Observed,
) -> Option<&'s PersistentVolumeClaim> {
    let is_stopped =
        seen.set.as_ref().is_none_or(|set| set.spec.as_ref().is_some_and(|spec| spec.replicas == Some(0)));
    let annotations = seen.service.as_ref().and_then(|service| service.metadata.annotations.as_ref());
    let is_starting = is_stopped || annotations.is_some_and(|all| all.contains_key(AWAIT_PRIMARY));
    let ordinal = last_primary(group, seen).filter(|_| is_starting && primary(seen).is_none())?;
    seen.claims.iter().find(|claim| volumes::ordinal(group, claim) == Some(ordinal))
}

/// With how many instances the group must start, so that the volume of the last primary is among them, and none that
/// went out of use earlier. `None` if that volume doesn't exist.
pub(super) fn count_to_start(group: &RedisGroup, seen: &Observed) -> Option<i32> {
    let last_primary = last_primary(group, seen)?;
    let ordinals = volumes::ordinals(group, &seen.claims);
    let highest = *ordinals.last().filter(|_| ordinals.contains(&last_primary))?;
    // The vedettes choose at once only if all instances that they knew are back.
    let last_count = seen.recorded(group, INSTANCES).and_then(|count| count.parse().ok()).unwrap_or(0);
    Some(last_count.clamp(last_primary + 1, highest + 1))
}

/// Whether the vedettes have recorded a primary.
pub(super) fn has_recorded_primary(seen: &Observed) -> bool {
    let annotations = seen.lease.as_ref().and_then(|lease| lease.metadata.annotations.as_ref());
    annotations.is_some_and(|all| all.contains_key(RECORDED_PRIMARY))
}
