//! What the reports of `vedette backup follow` say about one group. Times are in milliseconds since 1970, on this
//! daemon's clock. Only those inside a report are by other clocks.

use super::backups::one_line;
use crate::metrics::follower::FollowerMetrics;
use crate::types::explanation::{Facts, FollowerStatus};
use crate::types::restorable::Following;

/// This many processes are remembered.
const MOST: usize = 8;
/// A silent follower is no longer shown after this time, if another one reports: the backup has moved.
const SHOWN_FOR: u64 = 86_400_000;
const MINUTE: u64 = 60_000;

/// One process.
#[derive(Debug)]
struct Follower {
    report: Following,
    /// When its first and its last report arrived.
    first_at: u64,
    last_at: u64,
    /// Its newest restorable time, but at most the arrival of the first report with that time. So a data node whose
    /// clock is ahead can't hide that the backup stands still. Without a restorable time: since when there is none.
    reached_at: u64,
}

impl Follower {
    fn newest(&self) -> Option<u64> {
        self.report.restorable.as_ref().map(|all| all.to_ms)
    }

    fn has_store_of(&self, report: &Following) -> bool {
        self.report.store == report.store && self.report.stored_as == report.stored_as
    }

    /// Higher is better.
    fn rank(&self) -> (bool, u64, u64) {
        (self.newest().is_some(), self.reached_at, self.last_at)
    }

    fn status(&self, facts: &Facts, now: u64) -> FollowerStatus {
        let age = |time: u64| now.saturating_sub(time);
        FollowerStatus::new(facts, &self.report, age(self.last_at), age(self.reached_at))
    }
}

/// The followers of one group.
#[derive(Debug, Default)]
pub(super) struct Followers {
    /// The one with the latest report is last.
    all: Vec<Follower>,
    /// How often they have lost their place.
    gaps: u64,
    pub(super) writes: Writes,
}

impl Followers {
    /// Adds a report that arrives at `now`. Returns whether it begins or ends a time with errors.
    pub(super) fn add(&mut self, mut report: Following, now: u64) -> bool {
        report.error = report.error.as_deref().map(one_line);
        let is_same =
            |known: &Follower| known.has_store_of(&report) && known.report.started_ms == report.started_ms;
        let same = self.all.iter().position(is_same).map(|place| self.all.remove(place));
        let (first_at, gaps) = same.as_ref().map_or((now, 0), |same| (same.first_at, same.report.gaps));
        self.gaps = self.gaps.saturating_add(report.gaps.saturating_sub(gaps));
        // A follower that restarts again and again must not look new each time.
        let before = same.as_ref().or_else(|| self.all.iter().rfind(|known| known.has_store_of(&report)));
        let has_changed =
            before.is_some_and(|before| before.report.error.is_some()) != report.error.is_some();
        let newest = report.restorable.as_ref().map(|all| all.to_ms);
        let unchanged = before.filter(|before| before.newest() == newest);
        let reached_at = unchanged.map(|before| before.reached_at).or(newest).unwrap_or(now).min(now);
        self.all.drain(..self.all.len().saturating_sub(MOST - 1));
        self.all.push(Follower { report, first_at, last_at: now, reached_at });
        has_changed
    }

    /// The best follower of each store. One that has not reported since another began there was replaced by it.
    fn current(&self) -> Vec<&Follower> {
        let is_replaced = |one: &&Follower| {
            self.all.iter().any(|other| other.has_store_of(&one.report) && other.first_at > one.last_at)
        };
        let mut found: Vec<&Follower> = self.all.iter().filter(|one| !is_replaced(one)).collect();
        found.sort_by_key(|one| (&one.report.store, &one.report.stored_as, std::cmp::Reverse(one.rank())));
        found.dedup_by(|one, better| better.has_store_of(&one.report));
        found
    }

    /// One entry for each store.
    pub(super) fn status(&self, facts: &Facts, now: u64) -> Vec<FollowerStatus> {
        let latest = self.all.last().map_or(0, |one| one.last_at);
        let shown = self.current().into_iter().filter(|one| latest.saturating_sub(one.last_at) < SHOWN_FOR);
        shown.map(|one| one.status(facts, now)).collect()
    }

    /// The metrics are those of the store with the newest restorable time.
    pub(super) fn export(&self, metrics: &FollowerMetrics) {
        if let Some(best) = self.current().into_iter().max_by_key(|one| one.rank()) {
            let started = best.report.started_ms.min(best.first_at);
            metrics.set(&best.report, best.newest().map(|_| best.reached_at), started, self.gaps);
        }
    }
}

/// Measures how many bytes the primary writes to the replication stream in a minute.
#[derive(Debug, Default)]
pub(super) struct Writes {
    /// The primary, and a moment with its offset then.
    start: Option<(String, u64, u64)>,
    last_minute: Option<u64>,
    this_minute: u64,
}

impl Writes {
    pub(super) fn note(&mut self, primary: &str, moment: u64, offset: u64) {
        let start = self.start.as_ref().filter(|(known, _, from)| known == primary && *from <= offset);
        if let Some((_, since, from)) = start {
            let (elapsed, bytes) = (moment.saturating_sub(*since), offset - from);
            if elapsed < MINUTE {
                self.this_minute = bytes;
                return;
            }
            self.last_minute = Some(bytes.saturating_mul(MINUTE) / elapsed);
        }
        (self.start, self.this_minute) = (Some((primary.to_owned(), moment, offset)), 0);
    }

    /// The bytes of the last minute, or those of the present one if they are more already.
    pub(super) fn per_minute(&self) -> u64 {
        self.last_minute.unwrap_or(0).max(self.this_minute)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::restorable::Restorable;

    fn report(store: &str, started_ms: u64, to_ms: Option<u64>) -> Following {
        let restorable = to_ms.map(|to_ms| Restorable { to_ms, ..Restorable::default() });
        Following { store: store.to_owned(), started_ms, restorable, ..Following::default() }
    }

    /// The start of each process that is shown, and how far it has come.
    fn shown(followers: &Followers) -> Vec<(u64, u64)> {
        followers.current().iter().map(|one| (one.report.started_ms, one.reached_at)).collect()
    }

    #[test]
    fn a_clock_that_is_ahead_does_not_hide_a_backup_that_stands_still() {
        let mut followers = Followers::default();
        for (started, now) in [(1, 100), (1, 200), (2, 300)] {
            followers.add(report("a", started, Some(9000)), now);
        }
        assert_eq!(shown(&followers), [(2, 100)]);
        followers.add(report("a", 2, Some(9001)), 400);
        assert_eq!(shown(&followers), [(2, 400)]);
    }

    #[test]
    fn each_store_shows_its_best_follower_unless_that_was_replaced() {
        let mut followers = Followers::default();
        followers.add(report("b", 3, Some(10)), 90);
        followers.add(report("a", 1, Some(95)), 100);
        followers.add(report("a", 2, None), 110);
        assert_eq!(shown(&followers), [(2, 110), (3, 10)]);
        followers.add(report("a", 1, Some(115)), 120);
        followers.add(report("a", 2, Some(50)), 130);
        assert_eq!(shown(&followers), [(1, 115), (3, 10)]);
    }

    #[test]
    fn gaps_and_errors_count_once_also_with_restarts() {
        let mut followers = Followers::default();
        let failing =
            |started, gaps| Following { gaps, error: Some("x".to_owned()), ..report("a", started, None) };
        assert!(followers.add(failing(1, 2), 100));
        for started in 1..30 {
            assert!(!followers.add(failing(started, if started == 1 { 3 } else { 0 }), 100 + started));
        }
        assert_eq!((shown(&followers), followers.all.len()), (vec![(29, 100)], MOST));
        assert!(followers.add(Following { gaps: 1, ..report("a", 29, None) }, 200));
        assert_eq!(followers.gaps, 4);
    }

    #[test]
    fn writes_are_measured_on_one_primary() {
        let mut writes = Writes::default();
        for (primary, seconds, offset, expected) in [
            ("a", 0, 5000, 0),
            ("a", 10, 5100, 100),
            ("a", 120, 5600, 300),
            ("b", 130, 90_000, 300),
            ("b", 190, 90_010, 10),
        ] {
            writes.note(primary, seconds * 1000, offset);
            assert_eq!(writes.per_minute(), expected, "after {seconds} s");
        }
    }
}
