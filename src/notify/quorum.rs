//! Finds the groups whose quorum this daemon has lost or regained.
//!
//! Each daemon reports its own view. Without a quorum, the daemons can't agree on a single sender.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use crate::types::explanation::{Activity, Explanation};

/// Consecutive checks without a quorum before the loss is reported. A restart of a daemon takes less time.
const REPORT_AFTER: u64 = 3;
/// Checks between two reminders: five minutes.
const REMIND_EVERY: u64 = 30;

/// Whether one daemon has the quorum for one group.
#[derive(Clone, Debug, Serialize)]
pub struct QuorumReport {
    pub(super) group: String,
    /// The daemon's id.
    pub(super) daemon: String,
    /// The daemon's `host:port`. A daemon without any connection may not know its host.
    address: String,
    /// Why the quorum is missing, and the remedy. `None` if the daemon has the quorum.
    pub(super) problem: Option<String>,
    /// Whether the loss was reported before.
    #[serde(skip)]
    pub(super) is_reminder: bool,
}

impl QuorumReport {
    /// `None` if the daemon only observes the group, and so needs no quorum.
    #[must_use]
    pub fn of(explanation: &Explanation) -> Option<Self> {
        let Explanation { facts, checkup, .. } = explanation;
        let finding = checkup.findings.iter().find(|finding| finding.check == "quorum");
        let own = facts.daemons.first()?;
        (facts.activity != Activity::Observing).then(|| Self {
            group: facts.group.clone(),
            daemon: own.id.clone(),
            address: own.address.clone(),
            problem: finding.map(|finding| format!("{} {}", finding.why, finding.remedy)),
            is_reminder: false,
        })
    }

    pub(super) fn summary(&self) -> String {
        let Self { group, address, .. } = self;
        match &self.problem {
            Some(problem) => format!("{group}: the daemon {address} has no quorum for a failover. {problem}"),
            None => format!("{group}: the daemon {address} has a quorum again."),
        }
    }
}

/// For each group without a quorum, the number of consecutive checks that found none.
#[derive(Debug, Default)]
pub struct QuorumLosses(BTreeMap<String, u64>);

impl QuorumLosses {
    /// The time between two calls of [`Self::check`].
    pub const PERIOD: Duration = Duration::from_secs(10);

    /// Takes the reports of all groups, and returns those that must be sent. Forgets groups without a report.
    #[must_use]
    pub fn check(&mut self, mut reports: Vec<QuorumReport>) -> Vec<QuorumReport> {
        let previous = std::mem::take(&mut self.0);
        reports.retain_mut(|report| {
            let before = previous.get(&report.group).copied().unwrap_or(0);
            let was_reported = before >= REPORT_AFTER;
            if report.problem.is_none() {
                return was_reported;
            }
            let checks = before + 1;
            self.0.insert(report.group.clone(), checks);
            report.is_reminder = was_reported;
            checks % REMIND_EVERY == REPORT_AFTER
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
        let mut losses = QuorumLosses::default();
        let check = |state| {
            let report = (state != ' ').then(|| QuorumReport {
                group: "cache".to_owned(),
                daemon: "a".repeat(40),
                address: "10.0.0.1:26379".to_owned(),
                problem: (state == '-').then(String::new),
                is_reminder: false,
            });
            match losses.check(report.into_iter().collect()).pop() {
                None => '.',
                Some(QuorumReport { is_reminder: true, .. }) => 'R',
                Some(QuorumReport { problem: None, .. }) => 'B',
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
