//! Which servers and volumes have the newest data, and whether these outlast a restart.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, VolumeMount};
use serde_json::Value;

use super::model::Observed;
use super::servers::Report;
use super::{nodes, pods, volumes};
use crate::operator::render::{self, APPENDONLY, INSTANCES, MIN_REPLICAS, SERVER_IMAGE, directives};
use crate::operator::types::{GroupSpec, RedisGroup};
use crate::types::explanation::WriteObstacle;
use crate::types::lease::PRIMARY as RECORDED_PRIMARY;
use crate::types::objects::AWAIT_PRIMARY;

/// A number of replicas that no primary has. One that needs so many refuses all writes.
pub(in crate::operator) const NO_WRITES: &str = "1000000";
/// The directive with the number of databases, and its default.
pub(in crate::operator) const DATABASES: &str = "databases";
/// The directive that replaces it in a cluster of Valkey 9. Its default is 1.
pub(in crate::operator) const CLUSTER_DATABASES: &str = "cluster-databases";
/// The directives that name the append-only file, and their defaults.
pub(in crate::operator) const FILE_NAMES: [(&str, &str); 2] =
    [("appenddirname", "appendonlydir"), ("appendfilename", "appendonly.aof")];

/// The report of the primary.
pub(in crate::operator) fn primary(seen: &Observed) -> Option<&Report> {
    seen.servers.report(seen.primary()?).filter(|report| report.is_primary)
}

pub(in crate::operator) fn wanted(spec: &GroupSpec, name: &str) -> Option<String> {
    render::settings(spec).get(name).map(|value| directives::argument(value).to_ascii_lowercase())
}

pub(in crate::operator) fn is_yes(value: &str) -> bool {
    value.eq_ignore_ascii_case("yes")
}

/// Whether new servers are to load an append-only file from their volume. They then ignore a snapshot.
pub(in crate::operator) fn wants_append_only(group: &RedisGroup) -> bool {
    group.spec.storage.is_some() && wanted(&group.spec, APPENDONLY).is_some_and(|value| is_yes(&value))
}

/// Whether the running servers must still write the append-only files that the next ones load.
pub(in crate::operator) fn is_converting(group: &RedisGroup, seen: &Observed) -> bool {
    let recorded = seen.record(group).and_then(|record| render::recorded(record, APPENDONLY));
    recorded.is_some_and(|value| !is_yes(value))
        && primary(seen).is_some()
        && without_file(group, seen).is_some()
}

/// The first server that lacks a complete append-only file, if it needs one. A replica without a link doesn't: it gets
/// its data from the primary again.
pub(in crate::operator) fn without_file<'s>(
    group: &RedisGroup,
    seen: &'s Observed,
) -> Option<(&'s str, &'s Report)> {
    let mut current = seen.servers.reports().filter(|(_, report)| report.is_primary || report.is_linked);
    current.find(|(_, report)| !report.has_complete_file).filter(|_| wants_append_only(group))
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

/// Whether a server writes its data to a volume. Without the report of a running one, only the spec counts.
pub(in crate::operator) fn saves(spec: &GroupSpec, running: Option<&Report>) -> bool {
    // The server may get the spec's value at any moment.
    let holds = |name, test: fn(&str) -> bool| {
        let present = running.and_then(|report| report.setting(name));
        wanted(spec, name).is_none_or(|value| test(&value)) && present.is_none_or(test)
    };
    spec.storage.is_some() && (holds(APPENDONLY, is_yes) || holds("save", |points| !points.is_empty()))
}

/// Whether the primary's data outlast its Pod.
pub(in crate::operator) fn can_restart(group: &RedisGroup, seen: &Observed) -> bool {
    let foreign = seen.primary_pod().filter(|pod| pods::is_foreign(pod));
    // Such a server can't be made to refuse writes, so the whole group must not stop.
    let is_usable = |pod| group.spec.replicas > 0 && leaves_usable_file(group, seen, pod) == Some(true);
    saves(&group.spec, primary(seen)) && foreign.is_none_or(is_usable)
}

/// Whether all instances may stop: the primary refuses writes, and its replicas have received the last one. A primary
/// that doesn't answer may still serve clients, unless its container has ended or its node is lost.
pub(in crate::operator) fn have_writes_ended(seen: &Observed) -> bool {
    let Some(primary) = primary(seen) else {
        let runs = |pod: &Pod| {
            pods::may_run(pod) && !pods::is_leaving(pod) && nodes::lost_since(pod, seen).is_none()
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

/// Why the primary refuses writes. Only the status may depend on it: an update or a repair can be the remedy.
pub(in crate::operator) fn write_obstacle(seen: &Observed) -> Option<WriteObstacle> {
    let report = primary(seen)?;
    let needed = report.setting(MIN_REPLICAS).and_then(|needed| needed.parse().ok());
    // Full volumes also stop the replicas, so they are the cause to name.
    report.has_disk_error().then_some(WriteObstacle::Disk).or_else(|| report.writes.obstacle(needed))
}

/// The primary that the vedettes have recorded last, with its Pod and its epoch.
pub(in crate::operator) fn recorded_primary(seen: &Observed) -> Option<Value> {
    serde_json::from_str(seen.lease.as_ref()?.metadata.annotations.as_ref()?.get(RECORDED_PRIMARY)?).ok()
}

/// Its ordinal.
fn last_primary(group: &RedisGroup, seen: &Observed) -> Option<i32> {
    pods::ordinal(group, recorded_primary(seen)?["pod"].as_str()?)
}

/// The claim of the last primary, while a stopped or deleted group starts again. That primary may have outlived its
/// replicas, so the vedettes must wait for it, however long its Pod needs.
pub(in crate::operator) fn awaited_primary<'s>(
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
pub(in crate::operator) fn count_to_start(group: &RedisGroup, seen: &Observed) -> Option<i32> {
    let last_primary = last_primary(group, seen)?;
    let ordinals = volumes::ordinals(group, &seen.claims);
    let highest = *ordinals.last().filter(|_| ordinals.contains(&last_primary))?;
    // The vedettes choose at once only if all instances that they knew are back.
    let last_count = seen.recorded(group, INSTANCES).and_then(|count| count.parse().ok()).unwrap_or(0);
    Some(last_count.clamp(last_primary + 1, highest + 1))
}

/// The report of the primary, if it has the size of all data.
pub(in crate::operator) fn loaded_primary(seen: &Observed) -> Option<&Report> {
    primary(seen).filter(|report| !report.is_loading)
}

/// Whether a volume may have data.
pub(in crate::operator) fn has_used_volumes(seen: &Observed) -> bool {
    let mut kept = seen.claims.iter().filter(|claim| volumes::is_kept(claim));
    kept.any(|claim| volumes::phase(claim) == "Bound" || has_recorded_primary(seen))
}

/// Whether the vedettes have recorded a primary.
pub(in crate::operator) fn has_recorded_primary(seen: &Observed) -> bool {
    let annotations = seen.lease.as_ref().and_then(|lease| lease.metadata.annotations.as_ref());
    annotations.is_some_and(|all| all.contains_key(RECORDED_PRIMARY))
}
