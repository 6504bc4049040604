//! Metrics of backups. A group has them only after a report: a missing series means unknown.

use prometheus::{GaugeVec, IntCounterVec, Opts, Registry};

use super::Error;
use crate::types::backup::{Operation, Verdict};
use crate::types::explanation::NewestSnapshot;

pub(super) const GROUP: &[&str] = &["master_name"];
const COMMAND: &[&str] = &["master_name", "command"];

#[doc(hidden)]
pub struct BackupMetrics {
    taken: GaugeVec,
    keys: GaugeVec,
    previous_keys: GaugeVec,
    verified: GaugeVec,
    failed: GaugeVec,
    succeeded: GaugeVec,
    failures: IntCounterVec,
}

impl BackupMetrics {
    pub(super) fn new(registry: &Registry) -> Result<Self, Error> {
        let gauge = |name: &str, help: &str, labels: &[&str]| gauge(registry, name, help, labels);
        let failures = Opts::new("vedette_backup_failures_total", "Backup commands that have failed.");
        let failures = IntCounterVec::new(failures, COMMAND)?;
        registry.register(Box::new(failures.clone()))?;
        Ok(Self {
            taken: gauge(
                "vedette_backup_snapshot_timestamp_seconds",
                "Time of the newest snapshot's data.",
                GROUP,
            )?,
            keys: gauge("vedette_backup_snapshot_keys", "Keys in the newest snapshot.", GROUP)?,
            previous_keys: gauge(
                "vedette_backup_previous_snapshot_keys",
                "Keys in the snapshot before the newest.",
                GROUP,
            )?,
            verified: gauge(
                "vedette_backup_verified_timestamp_seconds",
                "When the newest snapshot was verified. 0 if it is not verified, or damaged.",
                GROUP,
            )?,
            failed: gauge(
                "vedette_backup_failure_timestamp_seconds",
                "When the command last failed. Absent after a later success.",
                COMMAND,
            )?,
            succeeded: gauge(
                "vedette_backup_success_timestamp_seconds",
                "When the command last succeeded.",
                COMMAND,
            )?,
            failures,
        })
    }

    pub fn set_snapshot(&self, group: &str, newest: &NewestSnapshot) {
        let summary = &newest.summary;
        let verified = summary.verified.filter(|verified| verified.result != Verdict::Damaged);
        set(&self.taken, &[group], Some(seconds(summary.taken_ms)));
        set(&self.keys, &[group], Some(summary.keys as f64));
        set(&self.previous_keys, &[group], newest.previous_keys.map(|keys| keys as f64));
        set(&self.verified, &[group], Some(verified.map_or(0.0, |verified| seconds(verified.at_ms))));
    }

    /// The times are in milliseconds since 1970.
    pub fn set_runs(
        &self,
        group: &str,
        command: Operation,
        failures: u64,
        failed_at: Option<u64>,
        succeeded_at: Option<u64>,
    ) {
        let labels = &[group, command.word()];
        let counter = self.failures.with_label_values(labels);
        counter.inc_by(failures.saturating_sub(counter.get()));
        set(&self.failed, labels, failed_at.map(seconds));
        set(&self.succeeded, labels, succeeded_at.map(seconds));
    }

    /// Removes all series of a group.
    pub fn remove(&self, group: &str) {
        for family in [&self.taken, &self.keys, &self.previous_keys, &self.verified] {
            set(family, &[group], None);
        }
        for command in [Operation::Take, Operation::Verify, Operation::Restore] {
            let labels = &[group, command.word()];
            set(&self.failed, labels, None);
            set(&self.succeeded, labels, None);
            // Fails only if the series doesn't exist.
            let _ = self.failures.remove_label_values(labels);
        }
    }
}

pub(super) fn gauge(registry: &Registry, name: &str, help: &str, labels: &[&str]) -> Result<GaugeVec, Error> {
    let family = GaugeVec::new(Opts::new(name, help), labels)?;
    registry.register(Box::new(family.clone()))?;
    Ok(family)
}

/// Sets a series, or removes it.
pub(super) fn set(family: &GaugeVec, labels: &[&str], value: Option<f64>) {
    match value {
        Some(value) => family.with_label_values(labels).set(value),
        // Fails only if the series doesn't exist.
        None => drop(family.remove_label_values(labels)),
    }
}

pub(super) fn seconds(millis: u64) -> f64 {
    millis as f64 / 1000.0
}
