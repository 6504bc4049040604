//! The Deployment of a continuous backup, `status.restorable`, and the condition `Following`.
//!
//! Nothing here decides whether the group is ready, or holds back a Job.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

use super::model::{Observed, Step, id};
use super::{backups, jobs, objects, passwords, pods, rivals, source};
use crate::kubernetes::ObjectId;
use crate::operator::render::backups::TAKE;
use crate::operator::render::follower::{self as rendered, FOLLOWER, SECRETS, STORE, SUFFIXES};
use crate::operator::render::{self, AUTHORITY, BACKUP};
use crate::operator::settings::Settings;
use crate::operator::types::{Backup, GapStatus, RedisGroup, RestorableStatus};
use crate::types::restorable::{Following, Restorable};
use crate::types::text::cut;

/// The name of the condition.
pub(in crate::operator) const FOLLOWING: &str = "Following";
/// How often the follower is asked, and how often the advancing time is written to the status.
const INTERVAL: Duration = Duration::from_secs(30);
/// How often it is asked until it has stored writes.
const START_INTERVAL: Duration = Duration::from_secs(5);
/// How far the newest restorable time may be behind, beyond `interval`.
const MOST_BEHIND: SignedDuration = SignedDuration::from_mins(5);
/// For how long a new follower may not have read its store, in milliseconds.
const READING_MS: u64 = 60_000;
const STARTING: &str = "FollowerStarting";

/// What exists of a group's follower. Its Pods are among those of the backups.
#[derive(Clone, Debug, Default)]
pub(in crate::operator) struct Follower {
    /// The objects that [`ids`] names.
    pub(in crate::operator) objects: [Option<Value>; 2],
    /// Why they are unknown.
    pub(in crate::operator) error: Option<String>,
    /// What the Pod at [`address`] has answered.
    pub(in crate::operator) answer: Option<Result<Following, String>>,
}

/// The NetworkPolicy and the Deployment, in the order in which they are written and deleted.
pub(in crate::operator) fn ids(group: &RedisGroup) -> [ObjectId; 2] {
    let [deployment, policy] = SUFFIXES.map(|suffix| format!("{}{suffix}", group.name()));
    [
        id(group, "networking.k8s.io/v1", "NetworkPolicy", &policy),
        id(group, "apps/v1", "Deployment", &deployment),
    ]
}

/// `spec.backup`, if it is continuous.
fn wanted(group: &RedisGroup) -> Option<&Backup> {
    group.spec.backup.as_ref().filter(|backup| backup.continuous.is_some())
}

/// The newest Pod that writes to the store of the spec. During an update there are two.
fn pod<'s>(group: &RedisGroup, seen: &'s Observed) -> Option<&'s Pod> {
    let store = wanted(group)?.destination.name();
    let is_own = |pod: &&Pod| {
        let (labels, annotations) = (pod.metadata.labels.as_ref(), pod.metadata.annotations.as_ref());
        labels.and_then(|all| all.get("app.kubernetes.io/name")).is_some_and(|name| name == FOLLOWER)
            && annotations.and_then(|all| all.get(STORE)) == Some(&store)
            && !pods::is_leaving(pod)
            // An evicted Pod stays until it is collected.
            && pod.status.as_ref().is_none_or(|status| !matches!(status.phase.as_deref(), Some("Failed" | "Succeeded")))
    };
    seen.backups.pods.iter().filter(is_own).max_by_key(|pod| &pod.metadata.creation_timestamp)
}

fn runs(pod: &Pod) -> bool {
    jobs::container(pod, TAKE).and_then(|container| container.state.as_ref()?.running.as_ref()).is_some()
}

/// The IP address of the follower to ask.
pub(in crate::operator) fn address<'s>(group: &RedisGroup, seen: &'s Observed) -> Option<&'s str> {
    pod(group, seen).filter(|pod| runs(pod))?.status.as_ref()?.pod_ip.as_deref()
}

/// Why no follower is to run.
fn pause(group: &RedisGroup, seen: &Observed) -> Option<&'static str> {
    if backups::lacks_data(group, seen) {
        // Its empty snapshot would be the newest in the store that the group is restored from.
        Some("The follower starts when the group has the data of its source")
    } else if !group.may_change() {
        Some("The follower starts after the cutover")
    } else {
        // It stays for the last writes.
        (group.spec.replicas == 0 && seen.pods.is_empty())
            .then_some("No follower runs while spec.replicas is 0")
    }
}

/// A digest of all that a follower reads at its start. The random password keeps it from revealing the others.
fn secrets(group: &RedisGroup, backup: &Backup, seen: &Observed) -> String {
    let deployment = seen.backups.follower.objects[1].as_ref();
    let known =
        deployment.and_then(|known| known["spec"]["template"]["metadata"]["annotations"][SECRETS].as_str());
    // A new follower would trust only the new CA.
    let is_renewing = seen.servers.reports().any(|(_, report)| report.has_old_certificate);
    if let Some(known) = known.filter(|_| is_renewing) {
        return known.to_owned();
    }
    let tls = group.tls_secret().filter(|_| group.spec.is_encrypted());
    let data = backup.destination.secrets().chain(&tls).map(|name| Some(&seen.secret(group, name)?["data"]));
    let password = passwords::users_secret(group, seen).and_then(|users| render::text(users, BACKUP));
    render::digest(&json!([password, data.collect::<Vec<_>>()]))
}

fn missing_secret(group: &RedisGroup, backup: &Backup, seen: &Observed) -> Option<String> {
    let keys =
        [(&backup.destination.secret_name, None), (&backup.destination.ca_secret_name, Some(AUTHORITY))];
    keys.into_iter().find_map(|(name, key)| source::lacking(group, seen, name.as_ref()?, key))
}

/// An object with one of the names that belongs to another program.
fn taken(group: &RedisGroup, seen: &Observed) -> Option<ObjectId> {
    let mut all = seen.backups.follower.objects.iter().flatten();
    all.find(|known| !objects::belongs_to(group, known)).map(ObjectId::of)
}

/// The next writes.
pub(super) fn steps(group: &RedisGroup, seen: &Observed, settings: &Settings) -> Vec<Step> {
    let found = &seen.backups.follower;
    if group.spec.paused || rivals::problem(seen).is_some() || found.error.is_some() {
        return Vec::new();
    }
    let Some((backup, continuous)) = wanted(group).zip(group.spec.continuous()) else {
        let own = found.objects.iter().flatten().filter(|known| objects::belongs_to(group, known));
        let delete = |known: &Value| {
            Some(Step::Delete(ObjectId::of(known), known["metadata"]["uid"].as_str()?.to_owned()))
        };
        return own.filter_map(delete).collect();
    };
    let is_possible = taken(group, seen).is_none() && missing_secret(group, backup, seen).is_none();
    let Some(instance) = backups::instance(group, seen).filter(|_| is_possible) else { return Vec::new() };
    let (secrets, runs) = (secrets(group, backup, seen), pause(group, seen).is_none());
    let own = rendered::Follower { backup, continuous, instance: &instance, secrets, runs };
    let all = [rendered::policy(group, settings), rendered::deployment(group, &own, settings)];
    all.into_iter()
        .zip(&found.objects)
        .flat_map(|(wanted, known)| objects::writes_over(wanted, known.as_ref()))
        .collect()
}

/// Whether a step is one of [`steps`].
pub(super) fn has_step(group: &RedisGroup, step: &Step) -> bool {
    matches!(step, Step::Apply(object) if ids(group).contains(&ObjectId::of(object)))
        || matches!(step, Step::Delete(id, _) if ids(group).contains(id))
}

/// The time until the follower is asked again.
pub(super) fn due_in(group: &RedisGroup, seen: &Observed) -> Option<Duration> {
    let (_, reason, _) = condition(group, seen)?;
    Some(if reason == STARTING { START_INTERVAL } else { INTERVAL })
}

fn time(milliseconds: u64) -> Timestamp {
    i64::try_from(milliseconds)
        .ok()
        .and_then(|count| Timestamp::from_millisecond(count).ok())
        .unwrap_or_default()
}

/// A time as `source.object.time` takes it. A rounded one could be in a gap.
pub(super) fn written(milliseconds: u64) -> String {
    format!("{:.3}", time(milliseconds))
}

fn described(restorable: Restorable, store: String, now: Timestamp) -> RestorableStatus {
    let Restorable { from_ms, to_ms, gaps, gap_count, failovers_ms, failover_count } = restorable.abridged();
    let gaps = gaps.iter().map(|gap| GapStatus {
        from: written(gap.from_ms),
        to: written(gap.to_ms),
        has_writes: gap.has_writes,
    });
    RestorableStatus {
        from: written(from_ms),
        to: written(to_ms),
        gaps: gaps.collect(),
        gap_count: gap_count.try_into().unwrap_or(i64::MAX),
        failovers: failovers_ms.into_iter().map(written).collect(),
        failover_count: failover_count.try_into().unwrap_or(i64::MAX),
        store,
        reported_at: passwords::written(now),
    }
}

/// The value of `status.restorable`.
pub(super) fn restorable(group: &RedisGroup, seen: &Observed) -> Option<RestorableStatus> {
    let store = wanted(group)?.destination.name();
    // The store keeps its times without a follower, and that is when they are needed.
    let known = group.status.restorable.clone().filter(|known| known.store == store);
    let Some(Ok(answer)) = &seen.backups.follower.answer else { return known };
    let Some(reported) = answer.restorable.clone() else {
        let may_be_unread =
            answer.error.is_some() || answer.sent_ms.saturating_sub(answer.started_ms) < READING_MS;
        return known.filter(|_| may_be_unread);
    };
    let new = described(reported, store, seen.now);
    let stays = |known: &RestorableStatus| {
        let age = known.reported_at.parse().ok().map(|at| seen.now.duration_since(at).unsigned_abs());
        // A damaged segment can take times away.
        (&known.gaps, &known.failovers) == (&new.gaps, &new.failovers)
            && known.to <= new.to
            && age.is_some_and(|age| age < INTERVAL)
    };
    known.filter(stays).or(Some(new))
}

type Finding = (&'static str, &'static str, String);

/// Status, reason and message of the condition. `None` without `spec.backup.continuous`.
pub(super) fn condition(group: &RedisGroup, seen: &Observed) -> Option<Finding> {
    let (backup, found) = (wanted(group)?, &seen.backups.follower);
    Some(if let Some(why) = found.error.as_ref().or(seen.backups.error.as_ref()) {
        let message = format!(
            "The operator can't read the follower: {why}. Does it have the permissions of its version?"
        );
        ("Unknown", "FollowerUnknown", message)
    } else if let Some(ObjectId { kind, name, .. }) = taken(group, seen) {
        ("False", "NameTaken", format!("The {kind} '{name}' doesn't belong to this RedisGroup. Delete it"))
    } else if let Some(message) = missing_secret(group, backup, seen) {
        ("False", "SecretMissing", message)
    } else if let Some(why) = pause(group, seen) {
        ("Unknown", "FollowerWaiting", why.to_owned())
    } else {
        pod(group, seen).map_or_else(|| without_pod(group, seen), |pod| of_pod(group, pod, seen))
    })
}

fn without_pod(group: &RedisGroup, seen: &Observed) -> Finding {
    let ([_, id], [_, deployment]) = (ids(group), &seen.backups.follower.objects);
    let mut conditions =
        deployment.iter().flat_map(|known| known["status"]["conditions"].as_array()).flatten();
    let failed = conditions.find(|one| {
        one["type"] == "ReplicaFailure" && one["status"] == "True"
            || one["reason"] == "ProgressDeadlineExceeded"
    });
    match failed.and_then(|one| one["message"].as_str()) {
        Some(why) => (
            "False",
            "PodNotStarted",
            format!("The Deployment '{}' has no Pod: {}", id.name, cut(why, jobs::LONGEST)),
        ),
        None => ("Unknown", STARTING, format!("The Deployment '{}' has no Pod yet", id.name)),
    }
}

fn of_pod(group: &RedisGroup, pod: &Pod, seen: &Observed) -> Finding {
    let name = pods::name(pod);
    let log = format!("See 'kubectl logs {name}'");
    let is_late = jobs::is_late(&pod.metadata, seen);
    let failing = |why: &str| {
        let why = cut(why, jobs::LONGEST).trim_end_matches('.');
        ("False", "FollowerFailing", format!("New writes don't become restorable: {why}. {log}"))
    };
    let starting = || ("Unknown", STARTING, format!("Pod '{name}' has stored no writes yet. {log}"));
    match &seen.backups.follower.answer {
        Some(Ok(Following { error: Some(why), .. })) => failing(why),
        Some(Ok(Following { restorable: Some(restorable), stored_bytes, .. })) => {
            let interval = group.spec.continuous().map_or(0, |own| render::milliseconds(&own.interval));
            if seen.now.duration_since(time(restorable.to_ms.saturating_add(interval))) > MOST_BEHIND {
                (
                    "False",
                    "FollowerBehind",
                    format!("The newest restorable time is {}. {log}", written(restorable.to_ms)),
                )
            } else if *stored_bytes == 0 {
                // The times are those of an earlier follower, or of an earlier group.
                starting()
            } else {
                ("True", "WritesStored", "New writes are stored. status.restorable has the times".to_owned())
            }
        }
        Some(Ok(_)) => starting(),
        Some(Err(why)) if pods::is_ready(pod) || is_late => {
            let cause = "Its node may be down, or a NetworkPolicy doesn't admit the operator";
            (
                "Unknown",
                "FollowerSilent",
                format!("Pod '{name}' doesn't answer: {}. {cause}", cut(why, jobs::LONGEST)),
            )
        }
        Some(Err(_)) | None => {
            match (jobs::container(pod, TAKE).and_then(jobs::failure), jobs::start_obstacle(pod, is_late)) {
                (Some(why), _) => failing(&why),
                (None, Some(why)) => ("False", "PodNotStarted", format!("Pod '{name}' can't start: {why}")),
                (None, None) => ("Unknown", STARTING, format!("Pod '{name}' starts")),
            }
        }
    }
}
