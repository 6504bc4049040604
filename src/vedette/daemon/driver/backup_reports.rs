//! SENTINEL BACKUP-REPORT, and what the driver shows of the reports.

use bytes::Bytes;

use super::Driver;
use crate::daemon::backups::{self, Received, one_line};
use crate::protocol::resp::Reply;
use crate::types::action::Level;
use crate::types::explanation::{BackupStatus, Explanation, Facts, GroupDetails};
use crate::types::restorable::Following;

impl Driver {
    /// Answers SENTINEL BACKUP-REPORT.
    pub(super) fn receive_backup_report(&self, args: &[Bytes]) -> Reply {
        let [_, _, group, json] = args else { return Reply::err("ERR syntax error") };
        let Some(group) = self.group_names().into_iter().find(|name| name.as_bytes() == group) else {
            return Reply::NO_SUCH_GROUP;
        };
        let report = match backups::parse(&group, json) {
            Ok(Received::Result(report)) => report,
            Ok(Received::State(state)) => {
                self.receive_following(&group, state);
                return Reply::OK;
            }
            Err(why) => return Reply::error(format!("ERR Invalid backup report: {}", one_line(&why))),
        };
        let now = self.clock.since_1970();
        let mut all = self.backups.borrow_mut();
        let known = all.entry(group.clone()).or_default();
        if !known.add(&report, now) {
            return Reply::OK;
        }
        let metrics = &self.metrics.backups;
        if let Some(newest) = known.newest(now) {
            metrics.set_snapshot(&group, &newest);
        }
        for (command, runs) in known.runs() {
            let failed_at = runs.failure.as_ref().map(|(at, _)| *at);
            metrics.set_runs(&group, command, runs.failures, failed_at, runs.succeeded_at);
        }
        drop(all);
        if let Some(error) = &report.error {
            let text = format!(
                "Backup command '{}' of '{group}' failed: {}",
                report.command.word(),
                one_line(error)
            );
            self.line(Level::Warning, Some(&group.as_str().into()), &text);
        }
        self.mark_changed(&group);
        Reply::OK
    }

    /// Logs only the first of several errors, and their end.
    fn receive_following(&self, group: &str, state: Following) {
        let store = one_line(&state.store);
        let (level, text) = match &state.error {
            Some(error) => (Level::Warning, format!("fails: {}", one_line(error))),
            None => (Level::Notice, "reports no error any more".to_owned()),
        };
        let explanation = self.machine.borrow_mut().explain(&[group.to_owned()], self.clock.now()).pop();
        let mut all = self.backups.borrow_mut();
        let followers = &mut all.entry(group.to_owned()).or_default().followers;
        if let Some(primary) = explanation.map(|one| one.facts.primary)
            && let Some((moment, offset)) = primary.reported_at.zip(primary.offset)
        {
            followers.writes.note(&primary.address, moment, offset);
        }
        let has_changed = followers.add(state, self.clock.since_1970());
        followers.export(&self.metrics.followers);
        drop(all);
        if has_changed {
            self.line(
                level,
                Some(&group.into()),
                &format!("The continuous backup of '{group}' to {store} {text}"),
            );
            self.mark_changed(group);
        }
    }

    /// Drops the reports about a group that is no longer monitored.
    pub(super) fn forget_backups(&self, group: &str) {
        if self.backups.borrow_mut().remove(group).is_some() {
            self.metrics.backups.remove(group);
            self.metrics.followers.remove(group);
        }
    }

    /// `None` if the group had no report.
    pub(super) fn backup_status(&self, facts: &Facts) -> Option<BackupStatus> {
        let (all, now) = (self.backups.borrow(), self.clock.since_1970());
        let known = all.get(&facts.group)?;
        Some(BackupStatus {
            followers: known.followers.status(facts, now),
            minute_bytes: known.followers.writes.per_minute(),
            ..BackupStatus::new(facts, known.newest(now), known.failures(now))
        })
    }

    /// Adds the backups to an explanation.
    pub(crate) fn details(&self, explanation: Explanation) -> GroupDetails {
        let facts = &explanation.facts;
        let backup = self.backup_status(facts).unwrap_or_else(|| BackupStatus::new(facts, None, Vec::new()));
        GroupDetails { explanation, backup: Some(backup) }
    }
}
