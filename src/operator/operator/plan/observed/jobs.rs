//! Reads what a Job or a container says about a backup or a restore.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::model::{Backups, Observed};
use super::{pods, times};
use crate::operator::render::backups::{STORES, TAKE};
use crate::operator::render::tasks::TASK;
use crate::operator::types::{RedisBackup, Stored, Verify};
use crate::types::backup::{Report, Verdict};
use crate::types::text::cut;

/// Longest text of a container in a status, in bytes.
pub(in crate::operator) const LONGEST: usize = 600;
/// How long a Pod may need to start before that counts as a failure.
const START_LIMIT: SignedDuration = SignedDuration::from_mins(5);
/// The reasons of a container that waits in the ordinary way.
const STARTING: [&str; 2] = ["ContainerCreating", "PodInitializing"];

/// How far a Job is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::operator) enum Outcome {
    Running,
    /// Its Pod doesn't start, for this reason.
    Stuck(String),
    Complete(Box<Stored>),
    Failed(String),
}

pub(in crate::operator) fn name(job: &Job) -> &str {
    job.metadata.name.as_deref().unwrap_or_default()
}

pub(in crate::operator) fn annotation<'j>(job: &'j Job, name: &str) -> Option<&'j str> {
    job.metadata.annotations.as_ref()?.get(name).map(String::as_str)
}

/// Its Pods, the oldest first.
pub(in crate::operator) fn pods_of<'p>(job: &Job, all: &'p [Pod]) -> Vec<&'p Pod> {
    let is_own = |pod: &&Pod| {
        pod.metadata
            .owner_references
            .iter()
            .flatten()
            .any(|owner| Some(&owner.uid) == job.metadata.uid.as_ref())
    };
    let mut own: Vec<&Pod> = all.iter().filter(is_own).collect();
    own.sort_by_key(|pod| &pod.metadata.creation_timestamp);
    own
}

fn containers(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    pod.status
        .iter()
        .flat_map(|status| status.init_container_statuses.iter().chain(&status.container_statuses))
        .flatten()
}

pub(in crate::operator) fn container<'p>(pod: &'p Pod, name: &str) -> Option<&'p ContainerStatus> {
    containers(pod).find(|container| container.name == name)
}

/// The end of the last run that has ended.
fn end(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    [&container.state, &container.last_state]
        .into_iter()
        .find_map(|state| state.as_ref()?.terminated.as_ref())
}

pub(super) fn message(container: &ContainerStatus) -> Option<&str> {
    end(container)?.message.as_deref()
}

pub(in crate::operator) fn report(container: &ContainerStatus) -> Option<Report> {
    serde_json::from_str(message(container)?).ok()
}

pub(in crate::operator) fn is_out_of_memory(container: &ContainerStatus) -> bool {
    end(container).is_some_and(|end| end.reason.as_deref() == Some("OOMKilled"))
}

/// Why the last run of a container has failed.
pub(in crate::operator) fn failure(container: &ContainerStatus) -> Option<String> {
    let end = end(container).filter(|end| end.exit_code != 0)?;
    if is_out_of_memory(container) {
        return Some(format!("the container '{}' ran out of memory; raise its limit", container.name));
    }
    // Without a report, the kubelet gives the end of the log.
    let log = || Some(end.message.as_deref()?.split_whitespace().collect::<Vec<_>>().join(" "));
    let text = report(container).and_then(|report| report.error).or_else(log).filter(|text| !text.is_empty());
    let text = text
        .unwrap_or_else(|| format!("the container '{}' ended with status {}", container.name, end.exit_code));
    Some(cut(&text, LONGEST).trim_end_matches('.').to_owned())
}

/// Whether a Job has succeeded, when it ended, and what Kubernetes says about that. `None` while it runs.
pub(in crate::operator) fn ended(job: &Job) -> Option<(bool, Timestamp, &str)> {
    let mut holding =
        job.status.as_ref()?.conditions.iter().flatten().filter(|condition| condition.status == "True");
    let last = holding.find(|condition| ["Complete", "Failed"].contains(&condition.type_.as_str()))?;
    let at = last.last_transition_time.as_ref().map(|time| time.0).unwrap_or_default();
    Some((last.type_ == "Complete", at, last.message.as_deref().unwrap_or("no reason is given")))
}

pub(in crate::operator) fn outcome(job: &Job, seen: &Observed) -> Outcome {
    let pods = pods_of(job, &seen.backups.pods);
    match ended(job) {
        None => obstacle(job, pods.last().copied(), seen).map_or(Outcome::Running, Outcome::Stuck),
        Some((true, ..)) => pods.iter().rev().find_map(|pod| stored(job, pod)).map_or_else(
            || {
                Outcome::Failed(
                    "it has succeeded, but its Pod or its report is gone, so the snapshot is unknown"
                        .to_owned(),
                )
            },
            |stored| Outcome::Complete(Box::new(stored)),
        ),
        Some((false, _, why)) => {
            let own = pods.iter().rev().find_map(|pod| containers(pod).find_map(failure));
            Outcome::Failed(own.unwrap_or_else(|| why.to_owned()))
        }
    }
}

fn stored(job: &Job, pod: &Pod) -> Option<Stored> {
    let report = report(container(pod, TAKE)?).filter(|report| report.error.is_none())?;
    let snapshot = report.snapshot?;
    let number = |count: u64| i64::try_from(count).unwrap_or(i64::MAX);
    let known: Stored = serde_json::from_str(annotation(job, STORES)?).ok()?;
    Some(Stored {
        name: snapshot.name,
        time: times::written(Timestamp::from_millisecond(number(snapshot.taken_ms)).ok()?),
        keys: number(snapshot.keys),
        bytes: number(snapshot.stored_bytes),
        server: snapshot.server,
        verified: match snapshot.verified?.result {
            Verdict::Checksum => Verify::Checksum,
            Verdict::Loaded => Verify::Load,
            Verdict::Damaged => return None,
        },
        encrypted: snapshot.encrypted,
        oldest: report.oldest,
        sha256: report.sha256,
        shards: report.shard_count.and_then(|count| count.try_into().ok()),
        deleted: report.deleted,
        owner: report.reused_from.unwrap_or(known.owner),
        ..known
    })
}

/// Why the Job that has stored this snapshot couldn't delete older ones.
pub(in crate::operator) fn not_pruned(snapshot: &str, seen: &Observed) -> Option<String> {
    let mut reports = seen.backups.pods.iter().filter_map(|pod| report(container(pod, TAKE)?));
    let why =
        reports.find(|report| report.snapshot.as_ref().is_some_and(|own| own.name == snapshot))?.not_pruned?;
    Some(cut(&why, LONGEST).to_owned())
}

/// Why the Pod of a running Job doesn't start.
fn obstacle(job: &Job, pod: Option<&Pod>, seen: &Observed) -> Option<String> {
    let is_late = is_late(&job.metadata, seen);
    let Some(pod) = pod else {
        let mut events = seen.failed_creations.iter();
        let event =
            events.rfind(|event| event.regarding.as_ref().is_some_and(|one| one.uid == job.metadata.uid));
        let late = || is_late.then(|| format!("it has no Pod; see 'kubectl describe job {}'", name(job)));
        return event.and_then(|event| event.note.clone()).or_else(late);
    };
    start_obstacle(pod, is_late)
}

/// Whether an object is so old that its Pod should have started.
pub(in crate::operator) fn is_late(object: &ObjectMeta, seen: &Observed) -> bool {
    object.creation_timestamp.as_ref().is_some_and(|at| seen.now.duration_since(at.0) > START_LIMIT)
}

/// Why a Pod stays pending.
pub(in crate::operator) fn start_obstacle(pod: &Pod, is_late: bool) -> Option<String> {
    if pod.status.as_ref()?.phase.as_deref() != Some("Pending") {
        return None;
    }
    let unscheduled = pods::condition(pod, "PodScheduled").filter(|scheduled| scheduled.status == "False");
    let waiting = || {
        let mut states = containers(pod).filter_map(|container| container.state.as_ref()?.waiting.as_ref());
        let state =
            states.find(|state| state.reason.as_deref().is_some_and(|reason| !STARTING.contains(&reason)))?;
        state.message.clone().or_else(|| state.reason.clone())
    };
    let late = || is_late.then(|| format!("see 'kubectl describe pod {}'", pods::name(pod)));
    let why = unscheduled.and_then(|scheduled| scheduled.message.clone()).or_else(waiting).or_else(late)?;
    Some(cut(&why, LONGEST).trim_end_matches('.').to_owned())
}

/// What a Job or its Pod does, if it takes no backup.
pub(in crate::operator) fn task(object: &ObjectMeta) -> Option<&str> {
    object.labels.as_ref()?.get(TASK).map(String::as_str)
}

impl Backups {
    pub(in crate::operator) fn set_jobs(&mut self, all: Vec<Job>) {
        (self.tasks, self.jobs) = all.into_iter().partition(|job| task(&job.metadata).is_some());
    }

    pub(in crate::operator::plan) fn tasks_for(&self, kind: &str) -> impl Iterator<Item = &Job> {
        self.tasks.iter().filter(move |job| task(&job.metadata) == Some(kind))
    }

    /// The RedisBackup with this name.
    pub(in crate::operator::plan) fn record(&self, name: &str) -> Option<&RedisBackup> {
        self.records.iter().flatten().map(AsRef::as_ref).find(|backup| backup.name() == name)
    }

    pub(in crate::operator::plan) fn running(&self) -> impl Iterator<Item = &Job> {
        self.jobs.iter().filter(|job| ended(job).is_none() && job.metadata.deletion_timestamp.is_none())
    }

    /// Whether something may change that no watch reports.
    pub(in crate::operator::plan) fn need_polling(&self) -> bool {
        self.error.is_some() || self.running().next().is_some()
    }
}
