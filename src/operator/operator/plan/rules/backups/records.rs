//! The RedisBackups of a group. Each is a request of the user, or the record of a scheduled backup.
//!
//! They come from a watch, and may be outdated. So each write names the version or the uid that it was decided for.

use std::cmp::Reverse;
use std::sync::Arc;

use serde_json::Value;

use crate::kubernetes::ObjectId;
use crate::operator::plan::observed::ids::id;
use crate::operator::plan::observed::jobs::{self, Outcome};
use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::rules::finding;
use crate::operator::plan::rules::step::Step;
use crate::operator::render::backups::{OF_JOB, RECORDED, job, job_name, record};
use crate::operator::types::{
    API_GROUP, BACKUP_KIND, BackupStatus, Phase, RedisBackup, RedisGroup, Stored, VERSION,
};
use crate::types::conditions::{Kind, Reason, Status};

/// Number of failed scheduled backups whose records are kept.
const KEPT_FAILURES: usize = 3;

fn record_id(group: &RedisGroup, backup: &RedisBackup) -> ObjectId {
    id(group, &format!("{API_GROUP}/{VERSION}"), BACKUP_KIND, backup.name())
}

fn is_scheduled(backup: &RedisBackup) -> bool {
    backup.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(OF_JOB))
}

/// Whether it has waited for an earlier group of this name. It must not get the data of this one.
fn is_of_earlier_group(group: &RedisGroup, backup: &RedisBackup) -> bool {
    let since = backup.status.conditions.first().and_then(|first| first.last_transition_time.parse().ok());
    since
        .zip(group.metadata.creation_timestamp.as_ref())
        .is_some_and(|(since, created): (jiff::Timestamp, _)| since < created.0)
}

/// The next writes. `template` is that of a new Job, or why none can start now.
pub(super) fn steps(group: &RedisGroup, seen: &Observed, mut template: Result<&Value, String>) -> Vec<Step> {
    let Ok(all) = &seen.backups.records else { return Vec::new() };
    let mut own: Vec<&RedisBackup> =
        all.iter().map(Arc::as_ref).filter(|one| one.spec.group == group.name()).collect();
    own.sort_by_key(|backup| (&backup.metadata.creation_timestamp, backup.name()));
    let mut steps = Vec::new();
    for job in seen.backups.jobs.iter().filter(|job| jobs::annotation(job, RECORDED).is_none()) {
        let name = jobs::name(job);
        if own.iter().any(|backup| backup.name() == name) {
            steps.push(Step::MarkRecorded(id(group, "batch/v1", "Job", name)));
        } else if job.metadata.deletion_timestamp.is_none() {
            steps.push(Step::Create(record(group, name)));
        }
    }
    own.retain(|backup| backup.metadata.deletion_timestamp.is_none());
    for backup in own.iter().filter(|backup| matches!(backup.status.phase, Phase::Pending | Phase::Running)) {
        let name = job_name(backup);
        let known = seen.backups.jobs.iter().find(|job| jobs::name(job) == name);
        let (phase, message, snapshot) = match (known.map(|job| jobs::outcome(job, seen)), &template) {
            (Some(Outcome::Running), _) => (Phase::Running, format!("See 'kubectl logs job/{name}'"), None),
            (Some(Outcome::Stuck(why)), _) => (Phase::Running, format!("The Job can't start: {why}"), None),
            (Some(Outcome::Failed(why)), _) => (Phase::Failed, format!("The Job has failed: {why}"), None),
            (Some(Outcome::Complete(stored)), _) => {
                (Phase::Complete, "The snapshot is stored and verified".to_owned(), Some(*stored))
            }
            (None, _) if is_scheduled(backup) || backup.status.phase == Phase::Running => {
                (Phase::Failed, "The Job was deleted before its result was recorded".to_owned(), None)
            }
            (None, _) if is_of_earlier_group(group, backup) => {
                (Phase::Failed, "Its RedisGroup was deleted before the backup began".to_owned(), None)
            }
            (None, Err(why)) => (Phase::Pending, why.clone(), None),
            (None, Ok(startable)) => {
                steps.push(Step::Create(job(backup, startable)));
                template = Err(format!("The Job '{name}' must end first"));
                continue;
            }
        };
        let (holds, reason) = match phase {
            Phase::Pending => (Status::Unknown, Reason::Pending),
            Phase::Running => (Status::Unknown, Reason::Running),
            Phase::Complete => (Status::True, Reason::Complete),
            Phase::Failed => (Status::False, Reason::Failed),
        };
        let found = (holds, reason, message.clone());
        let conditions = vec![finding::condition(
            &backup.metadata,
            &backup.status.conditions,
            seen.now,
            Kind::Complete,
            found,
        )];
        let job = (phase != Phase::Pending).then_some(name);
        let new = BackupStatus { phase, message, job, snapshot, conditions };
        if new != backup.status {
            let version = backup.metadata.resource_version.clone();
            steps.push(Step::SetResult(record_id(group, backup), version, Box::new(new)));
        }
    }
    let failed =
        own.iter().rev().filter(|backup| is_scheduled(backup) && backup.status.phase == Phase::Failed);
    let gone = failed.skip(KEPT_FAILURES).copied().chain(pruned(&own));
    steps.extend(
        gone.filter_map(|backup| Some(Step::Delete(record_id(group, backup), backup.metadata.uid.clone()?))),
    );
    steps
}

/// The records whose snapshots the newest backup has deleted, or didn't find in its store.
fn pruned<'b>(own: &[&'b RedisBackup]) -> Vec<&'b RedisBackup> {
    let mut all: Vec<(&RedisBackup, &Stored)> =
        own.iter().filter_map(|backup| Some((*backup, backup.status.snapshot.as_ref()?))).collect();
    all.sort_by_key(|(_, stored)| Reverse(&stored.name));
    let Some(&(_, newest)) = all.first() else { return Vec::new() };
    all.retain(|(_, stored)| stored.destination.is_same_store(&newest.destination));
    // The oldest snapshot may be one of an earlier group, which stays. So does the largest after a loss of keys.
    let of_owner = all.iter().map(|(_, stored)| *stored).filter(|stored| stored.owner == newest.owner);
    let keep = usize::try_from(newest.keep.max(1)).unwrap_or(usize::MAX);
    let most_keys = of_owner.clone().take(keep).map(|stored| stored.keys).max().unwrap_or(0);
    let largest = of_owner.clone().max_by_key(|stored| (stored.keys, &stored.name));
    let largest = largest.filter(|stored| stored.keys > most_keys.saturating_mul(2));
    let kept: Vec<&String> = of_owner.take(keep).chain(largest).map(|stored| &stored.name).collect();
    all.retain(|(_, stored)| {
        Some(&stored.name) < newest.oldest.as_ref()
            || stored.owner == newest.owner && !kept.contains(&&stored.name)
    });
    all.into_iter().map(|(backup, _)| backup).collect()
}
