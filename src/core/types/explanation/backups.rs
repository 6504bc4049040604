//! What a daemon says about the backups of a group, and the checks of them. It knows them only from reports.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::commands::chain;
use super::facts::Facts;
use super::findings::Finding;
use super::follower::{self, FollowerStatus};
use super::stored::{Stored, advice, option};
use super::text::{grouped, size, span};
use crate::types::backup::{Operation, Summary, Verdict};

/// A snapshot is old after this time, in milliseconds: a day, and two hours for delays. VedetteBackupOld has the same.
const OLD_AFTER: u64 = 26 * 3_600_000;
/// A snapshot with fewer keys than this may halve without advice. VedetteBackupShrank has the same limit.
const FEW_KEYS: u64 = 100;

/// The backups of a group. Times are in milliseconds since 1970, and never ahead of the daemon's clock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[doc(hidden)]
pub struct BackupStatus {
    /// The age and the verification of the newest snapshot in words, or why they are unknown.
    pub text: String,
    /// The newest snapshot that was reported. Null means unknown: the store may have snapshots all the same.
    pub snapshot: Option<NewestSnapshot>,
    /// The last failure of each command that has not succeeded since.
    pub failures: Vec<BackupFailure>,
    /// A shell command that restores the snapshot. Empty if the snapshot is unknown or damaged.
    pub restore_command: String,
    /// The continuous backups, one for each store. Absent if no follower has reported.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub followers: Vec<FollowerStatus>,
    /// What the primary has written within a minute, in bytes. It is measured only while a follower reports.
    #[serde(skip)]
    pub minute_bytes: u64,
}

/// The newest snapshot, and its place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[doc(hidden)]
pub struct NewestSnapshot {
    #[serde(flatten)]
    pub summary: Summary,
    /// Its age, in milliseconds.
    pub age_ms: u64,
    /// A folder or a URL.
    pub store: String,
    /// The group's name in the store.
    pub stored_as: String,
    /// The number of keys in the snapshot before it.
    pub previous_keys: Option<u64>,
}

/// A backup command that has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[doc(hidden)]
pub struct BackupFailure {
    pub command: Operation,
    /// Its error message.
    pub error: String,
    /// When it ended.
    pub at_ms: u64,
    /// The time since then, in milliseconds.
    pub age_ms: u64,
}

impl BackupFailure {
    /// The failure in words.
    pub fn text(&self) -> String {
        format!("'{}' failed {} ago: {}", self.command.word(), span(self.age_ms), self.error)
    }
}

impl BackupStatus {
    pub fn new(facts: &Facts, snapshot: Option<NewestSnapshot>, failures: Vec<BackupFailure>) -> Self {
        let text = match &snapshot {
            Some(snapshot) => snapshot.text(),
            None => "unknown: no snapshot was reported to this daemon since its start".to_owned(),
        };
        let usable = snapshot.as_ref().filter(|snapshot| snapshot.verdict() != Some(Verdict::Damaged));
        let restore_command = usable.map(|snapshot| snapshot.restore_command(facts)).unwrap_or_default();
        Self { text, snapshot, failures, restore_command, followers: Vec::new(), minute_bytes: 0 }
    }

    /// What needs attention, the worst first.
    pub(super) fn findings(&self, facts: &Facts) -> Vec<Finding> {
        let advice = |check: &str, title: &str, why: String, remedy: &str, command: String| {
            advice(facts, check, title, why, remedy, command)
        };
        let mut found = follower::findings(facts, &self.followers, self.minute_bytes);
        if !self.failures.is_empty() {
            let why: Vec<String> = self.failures.iter().map(BackupFailure::text).collect();
            let why = format!("{}.", why.join("; ").trim_end_matches('.'));
            let remedy = "Remove the cause, and run the command again.";
            found.push(advice("backup-failed", "A backup command has failed", why, remedy, String::new()));
        }
        let Some(snapshot) = &self.snapshot else { return found };
        let Summary { name, keys, .. } = &snapshot.summary;
        let list = || snapshot.stored().command("backup list", &[]).unwrap_or_default();
        if snapshot.verdict() == Some(Verdict::Damaged) {
            let why = format!("Snapshot {name} is missing or changed, and can't be restored.");
            let remedy = "Take a new backup now. Then check the store and its other snapshots.";
            found.insert(0, advice("backup-damaged", "The newest backup is damaged", why, remedy, list()));
        }
        if snapshot.age_ms > OLD_AFTER {
            let age = span(snapshot.age_ms);
            let why = format!("Snapshot {name} is {age} old, and no newer one was reported to this daemon.");
            let remedy = "Check the timer or CronJob that takes the backups, and what the store has.";
            found.push(advice("backup-old", "The newest backup is old", why, remedy, list()));
        }
        if let Some(before) =
            snapshot.previous_keys.filter(|before| *before >= FEW_KEYS && *keys < before.div_ceil(2))
        {
            let why = format!(
                "Snapshot {name} has {} keys; the one before had {}.",
                grouped(*keys),
                grouped(before)
            );
            let remedy = "If keys were lost, restore an earlier snapshot before it is pruned.";
            found.push(advice(
                "backup-shrank",
                "The newest backup has less than half the keys",
                why,
                remedy,
                list(),
            ));
        }
        if snapshot.verdict().is_none() {
            let why = format!("Snapshot {name} was not read back from the store.");
            let (title, command) = ("The newest backup is not verified", snapshot.verify_command(facts));
            found.push(advice("backup-unverified", title, why, "Verify it.", command));
        }
        found
    }
}

impl NewestSnapshot {
    fn verdict(&self) -> Option<Verdict> {
        self.summary.verified.map(|verified| verified.result)
    }

    fn text(&self) -> String {
        let verified = match self.verdict() {
            None => "not verified",
            Some(Verdict::Checksum) => "its checksum is verified",
            Some(Verdict::Loaded) => "a server has loaded it",
            Some(Verdict::Damaged) => "DAMAGED",
        };
        let (keys, stored) = (grouped(self.summary.keys), size(self.summary.stored_bytes));
        let unit = if self.summary.keys == 1 { "key" } else { "keys" };
        format!("{} old, {keys} {unit}, {stored}; {verified}", span(self.age_ms))
    }

    fn stored(&self) -> Stored<'_> {
        Stored { store: &self.store, name: &self.stored_as }
    }

    /// Empty on Kubernetes, where the daemon's address is of no use outside the cluster.
    fn verify_command(&self, facts: &Facts) -> String {
        let options = [option("--snapshot", &self.summary.name), facts.daemon_options()].concat();
        let command =
            self.stored().command("backup verify", &options).filter(|_| facts.access.kubernetes.is_none());
        command.map(|command| chain(facts.daemon_login().into_iter().chain([command]))).unwrap_or_default()
    }

    fn restore_command(&self, facts: &Facts) -> String {
        self.stored().restore_command(facts, option("--snapshot", &self.summary.name), self.summary.encrypted)
    }
}
