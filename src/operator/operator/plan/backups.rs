//! The CronJob and the Jobs of a group, and the condition `BackedUp`.
//!
//! No step deletes stored data: only a Job does, after it has verified a new snapshot. Nothing here decides whether the
//! group is ready.

use std::sync::Arc;

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;

use super::follower::Follower;
use super::jobs::{self, Outcome};
use super::model::{Observed, Step, id};
use super::{data, objects, passwords, records, rivals, source};
use crate::kubernetes::ObjectId;
use crate::operator::render::backups::{JOB_FOR, cron_job, cron_job_name, job_template};
use crate::operator::render::{self, AUTHORITY, BACKUP, PRIVATE_KEY, TEMPLATE};
use crate::operator::settings::Settings;
use crate::operator::types::{Backup, LastBackup, RedisBackup, RedisGroup};
use crate::protocol::cluster::SLOTS;

/// The name of the condition.
pub(in crate::operator) const BACKED_UP: &str = "BackedUp";
/// Its reason after a failed Job.
const FAILED: &str = "BackupFailed";

/// What exists of a group's backups.
#[derive(Clone, Debug)]
pub(in crate::operator) struct Backups {
    /// Its RedisBackups and that of `spec.source`, as a watch has shown them before the Jobs were read. The error says
    /// why they are unknown.
    pub(in crate::operator) records: Result<Vec<Arc<RedisBackup>>, String>,
    pub(in crate::operator) cron_job: Option<Value>,
    pub(in crate::operator) jobs: Vec<Job>,
    /// The Pods of the Jobs and of the follower.
    pub(in crate::operator) pods: Vec<Pod>,
    /// Why the CronJob, the Jobs or their Pods are unknown.
    pub(in crate::operator) error: Option<String>,
    pub(in crate::operator) follower: Follower,
}

impl Default for Backups {
    fn default() -> Self {
        Self {
            records: Ok(Vec::new()),
            cron_job: None,
            jobs: Vec::new(),
            pods: Vec::new(),
            error: None,
            follower: Follower::default(),
        }
    }
}

impl Backups {
    pub(super) fn running(&self) -> impl Iterator<Item = &Job> {
        self.jobs.iter().filter(|job| jobs::ended(job).is_none() && job.metadata.deletion_timestamp.is_none())
    }

    /// Whether something may change that no watch reports.
    pub(super) fn need_polling(&self) -> bool {
        self.error.is_some() || self.running().next().is_some()
    }
}

pub(in crate::operator) fn cron_job_id(group: &RedisGroup) -> ObjectId {
    id(group, "batch/v1", "CronJob", &cron_job_name(group))
}

/// The template of the Jobs, or why there is none.
fn template(group: &RedisGroup, seen: &Observed, settings: &Settings) -> Result<Value, String> {
    let backup = group.spec.backup.as_ref();
    let backup =
        backup.ok_or_else(|| format!("The RedisGroup '{}' has no spec.backup. Add it", group.name()))?;
    let instance = instance(group, seen).ok_or("The objects of the RedisGroup aren't written yet")?;
    Ok(job_template(group, backup, settings, &instance))
}

/// The Pod template of the instances, once the user of the backups has its password.
pub(super) fn instance(group: &RedisGroup, seen: &Observed) -> Option<Value> {
    render::text(passwords::users_secret(group, seen)?, BACKUP)?;
    serde_json::from_str(seen.recorded(group, TEMPLATE)?).ok()
}

pub(super) fn lacks_data(group: &RedisGroup, seen: &Observed) -> bool {
    source::progress(group, seen).is_some_and(|progress| progress.stage != source::Stage::Done)
}

/// A backup of a Redis Cluster fails while slots move. A move that can't begin must not stop the backups.
fn is_resharding(seen: &Observed) -> bool {
    let cluster = seen.cluster.as_ref();
    cluster.is_some_and(|cluster| cluster.is_moving || cluster.to_move > 0 && !cluster.commands.is_empty())
}

/// The next writes. Each is independent of the others.
pub(super) fn steps(group: &RedisGroup, seen: &Observed, settings: &Settings) -> Vec<Step> {
    if group.spec.paused || rivals::problem(seen).is_some() || seen.backups.error.is_some() {
        return Vec::new();
    }
    let template = template(group, seen, settings);
    // Its empty snapshot would be the newest in the store that it is restored from.
    let lacks_data = lacks_data(group, seen);
    let startable = template.as_ref().map_err(Clone::clone).and_then(|template| {
        if let Some(job) = seen.backups.running().next() {
            Err(format!("The Job '{}' must end first", jobs::name(job)))
        } else if lacks_data {
            Err(format!("The RedisGroup '{}' doesn't have the data of its source yet", group.name()))
        } else if is_resharding(seen) {
            Err(format!("The RedisGroup '{}' moves slots", group.name()))
        } else if seen
            .cluster
            .as_ref()
            .map_or(data::primary(seen).is_none(), |cluster| cluster.served < usize::from(SLOTS))
        {
            Err(format!("The RedisGroup '{}' has no primary", group.name()))
        } else {
            Ok(template)
        }
    });
    let mut steps = records::steps(group, seen, startable);
    // A CronJob knows only its own Jobs. It makes up for the run that it misses while it is suspended.
    let is_foreign =
        |job: &Job| !job.metadata.owner_references.iter().flatten().any(|owner| owner.kind == "CronJob");
    let must_wait = lacks_data
        || is_resharding(seen)
        || group.spec.replicas == 0
        || seen.backups.running().any(is_foreign);
    let known = seen.backups.cron_job.as_ref();
    if !is_name_taken(group, seen) {
        let has_schedule = group.spec.backup.as_ref().is_some_and(|backup| backup.schedule.is_some());
        let wanted = template.as_ref().ok().and_then(|template| cron_job(group, template, must_wait));
        steps.extend(wanted.into_iter().flat_map(|wanted| objects::writes_over(wanted, known)));
        let uid = known.and_then(|known| known["metadata"]["uid"].as_str()).filter(|_| !has_schedule);
        steps.extend(uid.map(|uid| Step::Delete(cron_job_id(group), uid.to_owned())));
    }
    // After the user has corrected the spec, a Job that can't start would block the next ones until its deadline.
    let digest =
        template.as_ref().ok().and_then(|template| template["metadata"]["annotations"][JOB_FOR].as_str());
    for job in
        seen.backups.running().filter(|job| digest.is_some() && jobs::annotation(job, JOB_FOR) != digest)
    {
        if let (Outcome::Stuck(_), Some(uid)) = (jobs::outcome(job, seen), &job.metadata.uid) {
            steps.push(Step::Delete(id(group, "batch/v1", "Job", jobs::name(job)), uid.clone()));
        }
    }
    steps
}

fn is_name_taken(group: &RedisGroup, seen: &Observed) -> bool {
    seen.backups.cron_job.as_ref().is_some_and(|known| !objects::belongs_to(group, known))
}

/// The newest verified snapshot of this group.
pub(super) fn last(group: &RedisGroup, seen: &Observed) -> Option<LastBackup> {
    let of_jobs = seen.backups.jobs.iter().filter_map(|job| match jobs::outcome(job, seen) {
        Outcome::Complete(stored) if stored.owner == group.uid() => {
            Some(LastBackup { name: stored.name, time: stored.time, keys: stored.keys, bytes: stored.bytes })
        }
        Outcome::Complete(_) | Outcome::Running | Outcome::Stuck(_) | Outcome::Failed(_) => None,
    });
    of_jobs.chain(group.status.last_backup.clone()).max_by(|one, other| one.name.cmp(&other.name))
}

/// Status, reason and message of the condition. `None` without `spec.backup`.
pub(super) fn condition(group: &RedisGroup, seen: &Observed) -> Option<(&'static str, &'static str, String)> {
    let backup = group.spec.backup.as_ref()?;
    if let Some(why) = &seen.backups.error {
        let message =
            format!("The operator can't read the Jobs: {why}. Does it have the permissions of its version?");
        return Some(("Unknown", "JobsUnknown", message));
    }
    let (status, reason, message) = if let Some((reason, message)) = failure(group, backup, seen) {
        ("False", reason, message)
    } else if backup.suspend || group.spec.replicas == 0 {
        (
            "Unknown",
            "Suspended",
            "No backup is scheduled while spec.backup.suspend is true or spec.replicas is 0".to_owned(),
        )
    } else if let Some(last) = last(group, seen) {
        (
            "True",
            "Verified",
            format!("The snapshot '{}' with about {} keys is stored and verified", last.name, last.keys),
        )
    } else {
        let message = if backup.continuous.is_some() {
            "No scheduled or requested backup has ended yet. The condition Following describes the continuous one"
        } else {
            "No backup has ended yet. To take one now, create a RedisBackup"
        };
        ("Unknown", "NoBackupYet", message.to_owned())
    };
    let hint = seen.backups.records.as_ref().err().filter(|why| !message.contains(*why));
    Some((status, reason, hint.map_or_else(|| message.clone(), |why| format!("{message}. {why}"))))
}

fn failure(group: &RedisGroup, backup: &Backup, seen: &Observed) -> Option<(&'static str, String)> {
    let keys = [
        (backup.destination.secret_name.as_ref(), None),
        (backup.destination.ca_secret_name.as_ref(), Some(AUTHORITY)),
        (backup.needed_identity(), Some(PRIVATE_KEY)),
    ];
    if let Some(message) = keys.into_iter().find_map(|(name, key)| source::lacking(group, seen, name?, key)) {
        return Some(("SecretMissing", message));
    }
    if backup.schedule.is_some() && is_name_taken(group, seen) {
        let name = cron_job_name(group);
        return Some((
            "NameTaken",
            format!("The CronJob '{name}' doesn't belong to this RedisGroup. Delete it"),
        ));
    }
    for job in seen.backups.running() {
        if let Outcome::Stuck(why) = jobs::outcome(job, seen) {
            return Some(("PodNotStarted", format!("The Job '{}' can't start: {why}", jobs::name(job))));
        }
    }
    let last = last(group, seen);
    let since = last.as_ref().and_then(|last| last.time.parse().ok());
    let since = since.max(group.metadata.creation_timestamp.as_ref().map(|at| at.0));
    let ended = seen.backups.jobs.iter().filter_map(|job| Some((jobs::ended(job)?, job)));
    let newest =
        ended.filter(|((_, at, _), _)| Some(*at) >= since).max_by_key(|((is_ok, at, _), _)| (*at, *is_ok));
    match newest.map(|((is_ok, ..), job)| (is_ok, jobs::outcome(job, seen), jobs::name(job))) {
        Some((false, Outcome::Failed(why), name)) => {
            Some((FAILED, format!("The Job '{name}' has failed: {why}")))
        }
        // Deleting the failed Job repairs nothing.
        Some(_) | None => {
            let known = group.status.condition(BACKED_UP).filter(|known| known.reason == FAILED)?;
            (last == group.status.last_backup).then(|| (FAILED, known.message.clone()))
        }
    }
}

/// Reason and message of the condition after the API server has refused a step.
pub(super) fn refusal(step: &Step, why: &str) -> (&'static str, String) {
    if matches!(step, Step::Apply(_)) {
        ("ScheduleRefused", format!("The API server refuses the CronJob: {why}. Correct spec.backup"))
    } else {
        ("WriteRefused", format!("The API server refuses a write for a backup: {why}"))
    }
}
