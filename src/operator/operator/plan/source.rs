//! Gives a new group its first data, from a store, another group or a running server.
//!
//! A restore or a clone has one Pod until the fleet has made it the primary. With further Pods, the fleet would promote an
//! empty one while the first still loads. Then the Pod template loses the container that restores, the other instances
//! start, and an ordinary update replaces the first Pod. [`super::moving`] has the rules for a running server.

use k8s_openapi::api::core::v1::{Pod, PodSpec};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::instances::{Instances, Next, Waiting};
use super::model::{Observed, Problem};
use super::point::{self, Point};
use super::{data, follower, jobs, moving, objects, passwords, pods, set, volumes};
use crate::operator::render::{self, AUTHORITY, Origin, PRIVATE_KEY, RESTORE, SOURCE};
use crate::operator::types::{Backup, Phase, RedisGroup, Source, SourceObject};
use crate::protocol::cluster::SLOTS;

/// The condition that says where the data came from.
pub(crate) const RESTORED: &str = "Restored";
/// Begins the note of a group that has the volumes of an earlier one.
const INHERITED: &str =
    "Nothing was restored now: the group continues with the volumes of an earlier one. Back then: ";

/// How far the first data are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Stage {
    /// No primary has them yet.
    Loading,
    /// Only the memory of the first instance has them.
    Copying,
    /// That instance has ended too early. Later writes must not hide this.
    Lost,
    Done,
}

/// What the ConfigMap records. It lasts as long as the volumes, so it may be that of an earlier group.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Progress {
    /// The uid of the group.
    group: String,
    /// The digest of `spec.source`.
    source: String,
    pub(super) stage: Stage,
    /// A sentence about the origin of the data.
    pub(super) note: String,
    /// What the first shard has restored, while the others need to know that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    point: Option<Point>,
}

fn recorded(group: &RedisGroup, seen: &Observed) -> Option<Progress> {
    serde_json::from_str(seen.recorded(group, SOURCE)?).ok()
}

fn restores(pod: Option<&PodSpec>) -> bool {
    pod.is_some_and(|pod| pod.init_containers.iter().flatten().any(|container| container.name == RESTORE))
}

/// Whether this is the Pod that has got the first data.
pub(super) fn is_first(group: &RedisGroup, pod: &Pod) -> bool {
    group.data_source().is_some() && restores(pod.spec.as_ref())
}

/// `None` if the group has no such source.
pub(super) fn progress(group: &RedisGroup, seen: &Observed) -> Option<Progress> {
    let source = group.data_source()?;
    let digest = render::digest(&json!(source));
    let has_volumes = seen.claims.iter().any(volumes::is_kept);
    let is_own = |known: &Progress| known.source == digest && (known.group == group.uid() || has_volumes);
    let known = recorded(group, seen).filter(|known| is_own(known) && known.stage != Stage::Loading);
    // The status replaces a ConfigMap that was deleted.
    let reported = || Some((Stage::Done, group.status.condition(RESTORED)?.message.clone()));
    let noted = |known: Progress| {
        let is_news = known.group != group.uid() && !known.note.starts_with(INHERITED);
        (known.stage, if is_news { format!("{INHERITED}{}", known.note) } else { known.note })
    };
    let (stage, note) = match known.map(noted).or_else(reported) {
        Some((Stage::Copying, note)) if has_second_copy(group, seen) => (Stage::Done, note),
        Some((Stage::Copying, note)) if has_no_copy(group, seen) => (Stage::Lost, note),
        Some(known) => known,
        None if !has_arrived(group, source, seen) => (Stage::Loading, String::new()),
        None => {
            let has_keys = data::primary(seen).is_some_and(|primary| primary.used_databases > 0);
            let is_at_risk =
                has_keys && !group.is_cluster() && group.spec.storage.is_none() && source.address.is_none();
            (if is_at_risk { Stage::Copying } else { Stage::Done }, note(group, source, seen))
        }
    };
    let point = (stage == Stage::Loading && point::is_open(group)).then(|| {
        let known = recorded(group, seen).filter(is_own).and_then(|known| known.point);
        known.or_else(|| point::of_first_shard(seen))
    });
    Some(Progress { group: group.uid().to_owned(), source: digest, stage, note, point: point.flatten() })
}

/// The point for all shards. It counts once it is recorded, because the first Pod and its report may go.
fn chosen_point(group: &RedisGroup, seen: &Observed) -> Option<Point> {
    recorded(group, seen).filter(|known| known.group == group.uid())?.point
}

pub(super) fn is_loading(group: &RedisGroup, seen: &Observed) -> bool {
    progress(group, seen).is_some_and(|progress| progress.stage == Stage::Loading)
}

fn has_arrived(group: &RedisGroup, source: &Source, seen: &Observed) -> bool {
    let Some(set) = seen.sets().find(|set| objects::has_owner(&set.metadata, group)) else { return false };
    if group.is_cluster() {
        let is_served = seen.cluster.as_ref().is_some_and(|cluster| cluster.served == usize::from(SLOTS));
        return is_served && has_all_parts(group, seen);
    }
    if source.address.is_some() {
        // The fleet records a primary before a client can write to it.
        return data::has_recorded_primary(seen);
    }
    let template = set.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
    !restores(template) || data::primary(seen).is_some() && !ignores_files(group, seen)
}

/// A server before Redis 7.0 looks for another append-only file, and starts empty.
fn ignores_files(group: &RedisGroup, seen: &Observed) -> bool {
    let is_old =
        data::primary(seen).is_some_and(|primary| primary.version < (7, 0) && primary.used_databases == 0);
    is_old && data::wants_append_only(group)
}

/// It is decided before the fleet promotes an empty instance, if possible: then a client's write looks like the data.
fn has_no_copy(group: &RedisGroup, seen: &Observed) -> bool {
    let is_empty = |pod: &Pod| {
        let report = seen.servers.report(pods::name(pod));
        !pods::may_run(pod) || report.is_some_and(|report| report.used_databases == 0 && !report.is_loading)
    };
    !seen.pods.iter().any(|pod| is_first(group, pod))
        && (data::primary(seen).is_some() || seen.pods.iter().all(is_empty))
}

fn has_second_copy(group: &RedisGroup, seen: &Observed) -> bool {
    let has_first_primary = seen.primary_pod().is_some_and(|pod| is_first(group, pod));
    seen.pods.iter().filter(|pod| !is_first(group, pod)).any(|pod| {
        let report = seen.servers.report(pods::name(pod));
        report.is_some_and(|report| {
            report.is_linked && has_first_primary
                || (report.is_linked || report.is_primary) && report.used_databases > 0
        })
    })
}

fn note(group: &RedisGroup, source: &Source, seen: &Observed) -> String {
    let now = passwords::written(seen.now);
    if let Some(address) = &source.address {
        return format!(
            "The group has the writes of '{}' until its link last ended. The cutover was at {now}",
            moving::name(address)
        );
    }
    let report = seen.pods.iter().find_map(|pod| jobs::report(jobs::container(pod, RESTORE)?));
    match (&source.group, report.and_then(|report| report.snapshot)) {
        (Some(other), _) => format!("The data of the RedisGroup '{other}' were copied at {now}"),
        (None, Some(snapshot)) => match seen.pods.iter().find_map(point::replayed) {
            Some(replayed) => {
                let end =
                    replayed.time_ms.map_or_else(|| "the requested point".to_owned(), follower::written);
                // The newest state may be an empty one. A Pod of a cluster knows only its shard.
                let keys =
                    if group.is_cluster() { String::new() } else { format!(". Keys: {}", replayed.keys) };
                format!(
                    "The snapshot '{}' and the writes up to {end} were restored at {now}{keys}",
                    snapshot.name
                )
            }
            None => format!(
                "The snapshot '{}' with about {} keys was restored at {now}",
                snapshot.name, snapshot.keys
            ),
        },
        (None, None) => format!("The data were restored by {now}"),
    }
}

/// Whether each shard runs with its part of the same point. Only then may the shards meet, and serve clients.
pub(super) fn has_all_parts(group: &RedisGroup, seen: &Observed) -> bool {
    seen.servers.reports().count() >= group.wanted_shards() && point::all_restored(seen).len() <= 1
}

/// Reports shards that have restored different points, because the store has changed between their starts.
pub(super) fn mixed_parts(group: &RedisGroup, seen: &Observed) -> Option<Problem> {
    let names = Vec::from_iter(point::all_restored(seen));
    let message = format!(
        "The shards have restored different points: {}. Delete the RedisGroup and its volumes, and create it again with \
         source.object.name or source.object.time",
        names.join(", ")
    );
    (names.len() > 1 && is_loading(group, seen)).then(|| Problem::stalled("RestoreFailed", message))
}

/// Refuses what an earlier group of this name has left: its data would take the place of the source's.
pub(super) fn check(group: &RedisGroup, seen: &Observed) -> Result<(), Problem> {
    let known = recorded(group, seen);
    if !is_loading(group, seen) || known.as_ref().is_some_and(|known| known.group == group.uid()) {
        return Ok(());
    }
    let has_begun = seen.sets().any(|set| objects::has_owner(&set.metadata, group));
    // Even a group that never had a primary leaves files. Only those of the same source may count as restored.
    let digest = group.data_source().map(|source| render::digest(&json!(source)));
    let is_unused = known.is_some_and(|known| known.stage == Stage::Loading && Some(known.source) == digest)
        && !data::has_recorded_primary(seen);
    let claims: Vec<&str> =
        seen.claims.iter().filter(|claim| volumes::is_kept(claim)).map(volumes::name).collect();
    if has_begun || is_unused {
        Ok(())
    } else if !claims.is_empty() {
        let message = format!(
            "The volumes of an earlier RedisGroup with this name may have data, and spec.source never overwrites data. Use \
             another name, or delete those data by 'kubectl delete pvc {}'",
            claims.join(" ")
        );
        Err(Problem::stalled("SourceUnsuitable", message))
    } else if data::has_recorded_primary(seen) {
        let message = format!(
            "The Lease '{}' of an earlier group with this name still exists. If this takes long, delete it",
            render::lease_name(group)
        );
        Err(Problem::passing("WaitingForDeletion", message))
    } else {
        Ok(())
    }
}

/// Where the first Pod gets its data. `None` if no Pod is to restore.
pub(super) fn origin<'s>(group: &RedisGroup, seen: &'s Observed) -> Result<Option<Origin<'s>>, Problem> {
    let Some(source) = group.data_source().filter(|_| is_loading(group, seen)) else { return Ok(None) };
    if let Some(name) = &source.group {
        let other = seen.groups.iter().find(|other| other.name() == name);
        if other.is_some_and(|other| other.is_cluster()) {
            let message = format!(
                "The RedisGroup '{name}' of spec.source is a Redis Cluster. Create this group without a source, and run \
                 'vedette restore --into-group'"
            );
            return Err(Problem::stalled("SourceUnsuitable", message));
        }
        let message = format!("The RedisGroup '{name}' of spec.source doesn't exist in this namespace");
        return other.map(|other| Some(Origin::Group(other))).ok_or_else(|| missing(message));
    }
    if let Some(name) = &source.backup {
        return Ok(Some(Origin::Store(Box::new(of_backup(group, seen, name)?))));
    }
    let Some(object) = &source.object else { return Ok(None) };
    let keys = [
        (&object.destination.secret_name, None),
        (&object.destination.ca_secret_name, Some(AUTHORITY)),
        (&object.identity_secret_name, Some(PRIVATE_KEY)),
    ];
    match keys.into_iter().find_map(|(name, key)| lacking(group, seen, name.as_ref()?, key)) {
        Some(message) => Err(missing(message)),
        None => {
            let point = chosen_point(group, seen).unwrap_or(Point::Unknown);
            Ok(Some(Origin::Store(Box::new(point.of(object.clone())))))
        }
    }
}

/// The name of another group whose follower has mounted the claim of this origin.
pub(super) fn claim_user<'s>(origin: &Origin<'_>, group: &RedisGroup, seen: &'s Observed) -> Option<&'s str> {
    let Origin::Store(object) = origin else { return None };
    let claim = object.destination.claim_name.as_ref()?;
    let mounts = |backup: &Backup| {
        backup.continuous.is_some() && backup.destination.claim_name.as_ref() == Some(claim)
    };
    let mut others = seen.groups.iter().filter(|other| other.name() != group.name());
    others.find(|other| other.spec.backup.as_ref().is_some_and(mounts)).map(|other| other.name())
}

pub(super) const fn missing(message: String) -> Problem {
    Problem::stalled("SourceMissing", message)
}

/// Says that a Secret or its key is missing. A Pod that mounts it would wait without a reason in its status.
pub(super) fn lacking(group: &RedisGroup, seen: &Observed, name: &str, key: Option<&str>) -> Option<String> {
    let Some(secret) = seen.secret(group, name) else {
        return Some(format!("The Secret '{name}' doesn't exist. Create it"));
    };
    let key = key.filter(|key| render::text(secret, key).is_none())?;
    Some(format!("The key '{key}' of the Secret '{name}' is missing, empty or not UTF-8. Set it"))
}

fn of_backup(group: &RedisGroup, seen: &Observed, name: &str) -> Result<SourceObject, Problem> {
    let records =
        seen.backups.records.as_ref().map_err(|why| Problem::passing("SourceMissing", why.clone()))?;
    let backup = records.iter().find(|backup| backup.name() == name).ok_or_else(|| {
        missing(format!(
            "The RedisBackup '{name}' of spec.source doesn't exist. 'kubectl get redisbackups' lists them"
        ))
    })?;
    let Some(snapshot) = &backup.status.snapshot else {
        return Err(if backup.status.phase == Phase::Failed {
            missing(format!(
                "The RedisBackup '{name}' has failed. Create the RedisGroup again with another source"
            ))
        } else {
            Problem::passing("Restoring", format!("The RedisBackup '{name}' isn't complete yet"))
        });
    };
    let own = group.spec.backup.as_ref().and_then(|backup| backup.identity_secret_name.as_ref());
    let identity = snapshot.identity_secret_name.as_ref().or(own).filter(|_| snapshot.encrypted);
    if snapshot.encrypted && identity.is_none() {
        return Err(missing(format!(
            "The RedisBackup '{name}' is encrypted, and names no private key. Set spec.backup.identitySecretName, or create \
             the RedisGroup again with source.object"
        )));
    }
    Ok(SourceObject {
        destination: snapshot.destination.clone(),
        group: backup.spec.group.clone(),
        name: Some(snapshot.name.clone()),
        identity_secret_name: identity.cloned(),
        ..SourceObject::default()
    })
}

/// The next step for the instances while no primary has the data. `None` afterwards.
pub(super) fn next(group: &RedisGroup, seen: &Observed, instances: &Instances) -> Option<Next> {
    let source = group.data_source().filter(|_| is_loading(group, seen))?;
    let count = if source.address.is_some() { instances.wanted } else { instances.wanted.min(1) };
    let is_later_shard = group.shard.as_ref().is_some_and(|(number, _)| *number > 0);
    let awaits_point = is_later_shard && point::is_open(group) && chosen_point(group, seen).is_none();
    let has_begun = instances.replicas > 0 && set::own(group, seen).is_some();
    let count = if awaits_point && !has_begun { 0 } else { count };
    if instances.replicas != count || set::own(group, seen).is_none() {
        return Some(Next::Scale(count));
    }
    // The user may have corrected the image or the memory. A Pod that has the data keeps them until it has replicas.
    let has_data = |ordinal| {
        let report = seen.servers.report(&format!("{}-{ordinal}", group.set_name()));
        !report.is_some_and(|report| {
            if source.address.is_some() { report.was_never_linked } else { ignores_files(group, seen) }
        })
    };
    let mut outdated =
        instances.pods.iter().filter(|pod| instances.is_observed && !pod.is_updated && !pod.is_leaving);
    let unready =
        (0..count).find(|ordinal| !instances.pods.iter().any(|pod| pod.ordinal == *ordinal && pod.is_ready));
    Some(match outdated.find(|pod| !pod.may_run || !has_data(pod.ordinal)) {
        Some(pod) => Next::Evict(pod.ordinal),
        None => Next::Wait(unready.map_or(Waiting::Primary, Waiting::Instance)),
    })
}

/// Why the group doesn't have its first data. `None` if it has them, or if its Pods tell the reason.
pub(super) fn problem(group: &RedisGroup, seen: &Observed) -> Option<Problem> {
    let failed = |message: String| Some(Problem::stalled("RestoreFailed", message));
    let first = seen.pods.iter().find(|pod| is_first(group, pod));
    match progress(group, seen)?.stage {
        Stage::Done | Stage::Copying => None,
        Stage::Lost => failed(
            "The first instance ended before a replica had its data, and the group has no volumes. Delete the RedisGroup \
             and create it again"
                .to_owned(),
        ),
        Stage::Loading if moving::address(group).is_some() => moving::problem(group, seen),
        Stage::Loading if ignores_files(group, seen) => {
            failed("The server hasn't loaded the restored files. Set spec.image to Redis 7.0 or later".to_owned())
        }
        Stage::Loading => {
            let (name, container) = (pods::name(first?), jobs::container(first?, RESTORE)?);
            let log = format!("'kubectl logs {name} -c {RESTORE}'");
            if let Some(why) = jobs::failure(container) {
                return failed(format!("The restore has failed, and is tried again: {why}. See {log}"));
            }
            container.state.as_ref()?.running.as_ref()?;
            Some(Problem::passing("Restoring", format!("Pod '{name}' receives the data. See {log}")))
        }
    }
}
