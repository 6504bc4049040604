//! Finds the problems that prevent failovers: a lost quorum, and daemons that disagree about the primary.
//!
//! Each daemon reports its own view. With these problems, the daemons can't elect one to send the message.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use crate::types::explanation::{Activity, Explanation, Finding};

/// Consecutive failures of a check before it is reported. A restart of a daemon takes less time.
const REPORT_AFTER: u64 = 3;
/// Failures between two reminders: five minutes.
const REMIND_EVERY: u64 = 30;

/// A check of `vedette doctor` whose failure is sent to the receivers.
#[derive(Debug, Serialize)]
#[serde(transparent)]
pub(super) struct Check {
    name: &'static str,
    /// The name of the alert in deploy/alerts.yml.
    #[serde(skip)]
    pub(super) alert: &'static str,
    /// What the message says about the daemon when the check fails, and when it passes again.
    #[serde(skip)]
    texts: (&'static str, &'static str),
}

static CHECKS: [Check; 2] = [
    Check {
        name: "quorum",
        alert: "VedetteQuorumLost",
        texts: ("has no quorum for a failover", "has a quorum again"),
    },
    Check {
        name: Finding::AGREEMENT,
        alert: "VedetteDisagreement",
        texts: ("disagrees with another daemon about the primary", "no longer sees a disagreement"),
    },
];

/// The result of one check, for one group and one daemon.
#[derive(Clone, Debug, Serialize)]
pub struct CheckReport {
    pub(super) check: &'static Check,
    pub(super) group: String,
    /// The daemon's id.
    pub(super) daemon: String,
    /// The daemon's `host:port`. A daemon without any connection may not know its host.
    address: String,
    /// The reason and the remedy. `None` if the check passes.
    pub(super) problem: Option<String>,
    /// Whether the problem was reported before.
    #[serde(skip)]
    pub(super) is_reminder: bool,
}

impl CheckReport {
    /// One report for each check. There are none if the daemon only observes the group.
    #[must_use]
    pub fn all(explanation: &Explanation) -> Vec<Self> {
        let Explanation { facts, checkup, .. } = explanation;
        let Some(own) = facts.daemons.first().filter(|_| facts.activity != Activity::Observing) else {
            return Vec::new();
        };
        let report = |check: &'static Check| {
            let finding = checkup.findings.iter().find(|finding| finding.check == check.name);
            Self {
                check,
                group: facts.group.clone(),
                daemon: own.id.clone(),
                address: own.address.clone(),
                problem: finding.map(|finding| format!("{} {}", finding.why, finding.remedy)),
                is_reminder: false,
            }
        };
        CHECKS.iter().map(report).collect()
    }

    pub(super) fn summary(&self) -> String {
        let Self { group, address, .. } = self;
        let (fails, passes) = self.check.texts;
        match &self.problem {
            Some(problem) => format!("{group}: the daemon {address} {fails}. {problem}"),
            None => format!("{group}: the daemon {address} {passes}."),
        }
    }
}

/// The number of consecutive failures, by group and check.
#[derive(Debug, Default)]
pub struct FailedChecks(BTreeMap<(String, &'static str), u64>);

impl FailedChecks {
    /// The time between two calls of [`Self::update`].
    pub const PERIOD: Duration = Duration::from_secs(10);

    /// Counts the failures, and returns the reports that must be sent. `reports` must cover all groups: a missing
    /// group is treated as removed.
    #[must_use]
    pub fn update(&mut self, mut reports: Vec<CheckReport>) -> Vec<CheckReport> {
        let previous = std::mem::take(&mut self.0);
        reports.retain_mut(|report| {
            let key = (report.group.clone(), report.check.name);
            let before = previous.get(&key).copied().unwrap_or(0);
            let was_reported = before >= REPORT_AFTER;
            if report.problem.is_none() {
                return was_reported;
            }
            let failures = before + 1;
            self.0.insert(key, failures);
            report.is_reminder = was_reported;
            failures % REMIND_EVERY == REPORT_AFTER
        });
        reports
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each character is one check: `+` with a quorum, `-` without, a space if the group doesn't exist. The result
    /// shows what is sent: `L` lost, `R` reminder, `B` back, `.` nothing.
    fn sent(checks: &str) -> String {
        let mut failed = FailedChecks::default();
        let check = |state| {
            let report = (state != ' ').then(|| CheckReport {
                check: &CHECKS[0],
                group: "cache".to_owned(),
                daemon: "a".repeat(40),
                address: "10.0.0.1:26379".to_owned(),
                problem: (state == '-').then(String::new),
                is_reminder: false,
            });
            match failed.update(report.into_iter().collect()).pop() {
                None => '.',
                Some(CheckReport { is_reminder: true, .. }) => 'R',
                Some(CheckReport { problem: None, .. }) => 'B',
                Some(_) => 'L',
            }
        };
        checks.chars().map(check).collect()
    }

    #[test]
    fn short_losses_are_not_reported() {
        assert_eq!(sent("+--+--+"), ".......");
    }

    #[test]
    fn each_loss_and_its_end_are_reported_once() {
        assert_eq!(sent("----++---+"), "..L.B...LB");
    }

    #[test]
    fn a_long_loss_has_reminders() {
        assert_eq!(sent(&"-".repeat(63)).replace('.', ""), "LRR");
    }

    #[test]
    fn a_removed_group_is_forgotten() {
        assert_eq!(sent("--- +"), "..L..");
    }
}
