//! What the reports of SENTINEL BACKUP-REPORT say about one group. They stay outside the engine, so no report can
//! change a decision. They are kept in memory only.

use std::collections::VecDeque;

use super::followers::Followers;
use crate::types::backup::{LARGEST_REPORT, Operation, Report, Summary, Verdict};
use crate::types::explanation::{BackupFailure, NewestSnapshot};
use crate::types::restorable::Following;
use crate::types::text::cut;

/// This many reports are remembered, to recognize a repeated one.
const REMEMBERED: usize = 32;
/// Longest part of an error that is kept, in bytes.
const LONGEST_ERROR: usize = 1000;
/// Longest name of a snapshot, in bytes.
const LONGEST_NAME: usize = 64;
/// The last millisecond of the year 9998. No later time can be shown everywhere.
const LATEST_TIME: u64 = 253_370_764_799_999;

/// The two kinds of reports.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Received {
    Result(Report),
    State(Following),
}

/// Reads a report about `group`.
pub(super) fn parse(group: &str, json: &[u8]) -> Result<Received, String> {
    #[derive(serde::Deserialize)]
    struct Head {
        command: String,
        group: String,
        store: String,
    }
    if json.len() > LARGEST_REPORT {
        return Err(format!("it has {} bytes, and {LARGEST_REPORT} are allowed", json.len()));
    }
    let text = |error: serde_json::Error| error.to_string();
    let head: Head = serde_json::from_slice(json).map_err(text)?;
    if head.group != group {
        return Err(format!("it is about the group '{}', not '{group}'", head.group));
    }
    let authority = head.store.split_once("://").and_then(|(_, rest)| rest.split('/').next());
    if authority.and_then(|text| text.rsplit_once('@')).is_some_and(|(login, _)| login.contains(':')) {
        return Err("'store' contains a password".to_owned());
    }
    if head.command == "follow" {
        checked_state(serde_json::from_slice(json).map_err(text)?).map(Received::State)
    } else {
        checked_result(serde_json::from_slice(json).map_err(text)?).map(Received::Result)
    }
}

fn checked_state(state: Following) -> Result<Following, String> {
    if state.store.is_empty() || state.stored_as.is_empty() {
        return Err("a follower needs 'store' and 'stored_as'".to_owned());
    }
    let Some(mut all) = state.restorable else { return Ok(state) };
    let gaps = all.gaps.iter().map(|gap| (gap.from_ms, gap.to_ms));
    let failovers = all.failovers_ms.iter().map(|at| (*at, *at));
    let mut ranges = gaps.chain(failovers).chain([(all.from_ms, all.to_ms)]);
    if let Some((from, to)) = ranges.find(|(from, to)| from > to || *to > LATEST_TIME) {
        return Err(format!(
            "'restorable' has the time from {from} to {to}, which runs backwards or is too late"
        ));
    }
    all.gap_count = all.gap_count.max(all.gaps.len() as u64);
    all.failover_count = all.failover_count.max(all.failovers_ms.len() as u64);
    Ok(Following { restorable: Some(all.abridged()), ..state })
}

fn checked_result(report: Report) -> Result<Report, String> {
    let Some(snapshot) = &report.snapshot else {
        let has_result = report.error.is_some() || report.command == Operation::Restore;
        return if has_result { Ok(report) } else { Err("it has neither 'snapshot' nor 'error'".to_owned()) };
    };
    let name = &snapshot.name;
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    if !is_plain || !(1..=LONGEST_NAME).contains(&name.len()) {
        return Err(format!(
            "a snapshot's name has 1 to {LONGEST_NAME} letters, digits and '-', unlike '{name}'"
        ));
    }
    if report.store.is_empty() || report.stored_as.is_empty() {
        return Err("a snapshot needs 'store' and 'stored_as'".to_owned());
    }
    Ok(report)
}

/// A text of a client as one short line.
pub(super) fn one_line(text: &str) -> String {
    cut(text, LONGEST_ERROR).replace(char::is_control, " ")
}

/// The runs of one command. Times are in milliseconds since 1970, on this daemon's clock.
#[derive(Debug, Default)]
pub(super) struct Runs {
    /// The last failure, with its error, unless a success followed it.
    pub(super) failure: Option<(u64, String)>,
    pub(super) succeeded_at: Option<u64>,
    pub(super) failures: u64,
}

/// The backups of one group.
#[derive(Debug, Default)]
pub(super) struct Backups {
    newest: Option<NewestSnapshot>,
    take: Runs,
    verify: Runs,
    restore: Runs,
    pub(super) followers: Followers,
    /// The command and the end of the latest reports, as they were sent, and whether they were failures.
    seen: VecDeque<(Operation, u64, bool)>,
}

impl Backups {
    /// Adds a report that arrives at `now`. Returns false if it is a repeated one.
    pub(super) fn add(&mut self, report: &Report, now: u64) -> bool {
        let verified = report.snapshot.as_ref().and_then(|snapshot| snapshot.verified);
        let is_damaged = verified.is_some_and(|verified| verified.result == Verdict::Damaged);
        let damage = is_damaged.then_some("the snapshot is damaged");
        let error = report.error.as_deref().or(damage.filter(|_| report.command != Operation::Restore));
        let id = (report.command, report.ended_ms, error.is_some());
        if self.seen.contains(&id) {
            return false;
        }
        self.seen.truncate(REMEMBERED - 1);
        self.seen.push_front(id);
        // A report from the future would hide all later ones, so its times are moved back. A clock that is behind
        // can't be told from a delayed report. Its times stay: a backup must never look newer than it is.
        let ahead = report.ended_ms.saturating_sub(now);
        let local = |time: u64| time.min(report.ended_ms).saturating_sub(ahead);
        self.add_snapshot(report, &local);
        let runs = match report.command {
            Operation::Take => &mut self.take,
            Operation::Verify => &mut self.verify,
            Operation::Restore => &mut self.restore,
        };
        runs.add(local(report.ended_ms), error, now);
        true
    }

    fn add_snapshot(&mut self, report: &Report, local: &dyn Fn(u64) -> u64) {
        let Some(mut summary) = report.snapshot.clone() else { return };
        // Another machine, whose clock was ahead, has taken it. So its age is unknown.
        let is_misdated = report.command != Operation::Take && summary.taken_ms > report.ended_ms;
        summary.taken_ms = local(summary.taken_ms);
        if let Some(verified) = &mut summary.verified {
            verified.at_ms = local(verified.at_ms);
        }
        match &mut self.newest {
            Some(known) if known.summary.name == summary.name => {
                let time = |summary: &Summary| summary.verified.map(|one| one.at_ms);
                // The verification of a copy says nothing about the original, but a folder can have several paths.
                if known.stored_as == report.stored_as
                    && (known.store == report.store || !(is_url(&known.store) || is_url(&report.store)))
                {
                    if time(&summary) >= time(&known.summary) {
                        known.summary.verified = summary.verified;
                    }
                    known.previous_keys = known.previous_keys.or(report.previous_keys);
                }
            }
            Some(known) if is_misdated || summary.taken_ms < known.summary.taken_ms => {}
            Some(_) | None => {
                summary.server = one_line(&summary.server);
                let (store, stored_as) = (report.store.clone(), report.stored_as.clone());
                let previous_keys = report.previous_keys;
                self.newest = Some(NewestSnapshot { summary, age_ms: 0, store, stored_as, previous_keys });
            }
        }
    }

    /// The newest snapshot, with its age at `now`.
    pub(super) fn newest(&self, now: u64) -> Option<NewestSnapshot> {
        let newest = self.newest.clone()?;
        Some(NewestSnapshot { age_ms: now.saturating_sub(newest.summary.taken_ms), ..newest })
    }

    pub(super) const fn runs(&self) -> [(Operation, &Runs); 3] {
        [
            (Operation::Take, &self.take),
            (Operation::Verify, &self.verify),
            (Operation::Restore, &self.restore),
        ]
    }

    /// The failures that no success has followed, with their ages at `now`.
    pub(super) fn failures(&self, now: u64) -> Vec<BackupFailure> {
        let failure = |(command, runs): (Operation, &Runs)| {
            let (at_ms, error) = runs.failure.clone()?;
            Some(BackupFailure { command, error, at_ms, age_ms: now.saturating_sub(at_ms) })
        };
        self.runs().into_iter().filter_map(failure).collect()
    }
}

fn is_url(store: &str) -> bool {
    store.contains("://") && !store.starts_with("file://")
}

impl Runs {
    fn add(&mut self, at: u64, error: Option<&str>, now: u64) {
        self.failures += u64::from(error.is_some());
        let latest = self.failure.as_ref().map(|(at, _)| *at).max(self.succeeded_at);
        // A later time than `now` means that this daemon's clock was set back.
        if latest.is_some_and(|latest| at < latest && latest <= now) {
            return;
        }
        self.failure = error.map(|error| (at, one_line(error)));
        self.succeeded_at =
            if error.is_some() { self.succeeded_at.filter(|before| *before < at) } else { Some(at) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::backup::Verified;
    use crate::types::restorable::Restorable;

    fn report(command: Operation, name: &str, taken_ms: u64, ended_ms: u64, result: Verdict) -> Report {
        let snapshot = Summary {
            name: name.to_owned(),
            taken_ms,
            keys: 5,
            bytes: 200,
            stored_bytes: 100,
            server: "valkey 9.1.0".to_owned(),
            encrypted: false,
            verified: Some(Verified { result, at_ms: ended_ms }),
        };
        Report {
            command,
            group: "cache".to_owned(),
            store: "s3://backups".to_owned(),
            stored_as: "cache".to_owned(),
            ended_ms,
            error: None,
            snapshot: Some(snapshot),
            previous_keys: None,
            oldest: None,
            sha256: None,
            shard_count: None,
            not_pruned: None,
            no_backup: false,
            needed_memory: None,
            reused_from: None,
            deleted: Vec::new(),
        }
    }

    fn take(name: &str, at: u64) -> Report {
        report(Operation::Take, name, at - 10, at, Verdict::Checksum)
    }

    fn failed(at: u64) -> Report {
        Report { error: Some("disk\nfull".to_owned()), snapshot: None, ..take("x", at) }
    }

    fn shown(backups: &Backups, now: u64) -> (String, u64, Verdict) {
        let newest = backups.newest(now).unwrap();
        (newest.summary.name, newest.age_ms, newest.summary.verified.unwrap().result)
    }

    #[test]
    fn only_a_later_verification_of_the_newest_snapshot_counts() {
        let mut backups = Backups::default();
        backups.add(&take("b", 210), 210);
        backups.add(&report(Operation::Verify, "a", 100, 300, Verdict::Damaged), 300);
        let copy = report(Operation::Verify, "b", 200, 310, Verdict::Loaded);
        backups.add(&Report { store: "s3://copies".to_owned(), ..copy }, 310);
        assert_eq!(shown(&backups, 310), ("b".to_owned(), 110, Verdict::Checksum));
        backups.add(&report(Operation::Verify, "b", 200, 400, Verdict::Damaged), 400);
        backups.add(&report(Operation::Verify, "b", 200, 350, Verdict::Loaded), 410);
        assert_eq!(shown(&backups, 410), ("b".to_owned(), 210, Verdict::Damaged));
        assert_eq!(backups.failures(410)[0].error, "the snapshot is damaged");
    }

    #[test]
    fn a_failure_counts_once_and_stays_until_its_command_succeeds() {
        let mut backups = Backups::default();
        assert!(backups.add(&failed(200), 200) && !backups.add(&failed(200), 201));
        backups.add(&take("a", 100), 210);
        backups.add(&report(Operation::Verify, "a", 90, 220, Verdict::Loaded), 220);
        assert_eq!(backups.failures(230)[0].text(), "'take' failed 0.0 s ago: disk full");
        backups.add(&take("b", 300), 300);
        backups.add(&failed(250), 310);
        assert_eq!((backups.failures(310), backups.take.failures), (Vec::new(), 2));
    }

    #[test]
    fn a_clock_that_is_ahead_hides_no_later_report() {
        let mut backups = Backups::default();
        backups.add(&take("z", u64::MAX), 100);
        backups.add(&take("z", u64::MAX), 150);
        assert_eq!(shown(&backups, 150), ("z".to_owned(), 60, Verdict::Checksum));
        backups.add(&failed(u64::MAX), 160);
        backups.add(&take("b", 200), 200);
        backups.add(&report(Operation::Verify, "z", u64::MAX - 10, 300, Verdict::Loaded), 300);
        assert_eq!(shown(&backups, 300), ("b".to_owned(), 110, Verdict::Checksum));
        assert_eq!(backups.failures(300), []);
    }

    #[test]
    fn a_bad_report_of_a_follower_is_refused_with_its_cause() {
        let parsed = |state: &Following| parse("cache", &serde_json::to_vec(state).unwrap());
        let [group, store, stored_as] = ["cache", "/srv", "cache"].map(str::to_owned);
        let good = Following { group, store, stored_as, ..Following::default() };
        assert_eq!(parsed(&good), Ok(Received::State(good.clone())));
        let with = |all| Following { restorable: Some(all), ..good.clone() };
        for (bad, cause) in [
            (Following { group: "other".to_owned(), ..good.clone() }, "about the group 'other'"),
            (Following { store: "s3://me:secret@host/x".to_owned(), ..good.clone() }, "contains a password"),
            (Following { stored_as: String::new(), ..good.clone() }, "needs 'store'"),
            (with(Restorable { from_ms: 2, to_ms: 1, ..Restorable::default() }), "from 2 to 1"),
            (with(Restorable { failovers_ms: vec![u64::MAX], ..Restorable::default() }), "too late"),
        ] {
            let error = parsed(&bad).unwrap_err();
            assert!(error.contains(cause) && !error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn a_bad_report_is_refused_with_its_cause() {
        let parsed = |report: &Report| parse("cache", &serde_json::to_vec(report).unwrap());
        let good = take("a", 100);
        assert_eq!(parsed(&good), Ok(Received::Result(good.clone())));
        for (bad, cause) in [
            (Report { group: "other".to_owned(), ..good.clone() }, "about the group 'other'"),
            (Report { store: "s3://me:secret@host/x".to_owned(), ..good.clone() }, "contains a password"),
            (Report { store: String::new(), ..good.clone() }, "needs 'store'"),
            (Report { snapshot: None, ..good.clone() }, "neither"),
            (Report { error: Some("x".repeat(4096)), ..good.clone() }, "4096 are allowed"),
            (take("../a", 100), "unlike '../a'"),
        ] {
            let error = parsed(&bad).unwrap_err();
            assert!(error.contains(cause) && !error.contains("secret"), "{error}");
        }
    }
}
