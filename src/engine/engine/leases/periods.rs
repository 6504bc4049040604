//! The periods for which replicas are closed, by this member's own clock.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use super::turn::Turn;
use crate::types::time::Time;

/// The time between two looks at the clients of a closed replica.
const LOOK: Duration = Duration::from_millis(100);
/// The same after [`BUSY_FOR`] without any client.
const IDLE_LOOK: Duration = Duration::from_secs(1);
const BUSY_FOR: Duration = Duration::from_secs(5);
/// A replica that has had readers stays open for this time, so that they don't come back to it.
const READERS_LEAVE: Duration = Duration::from_secs(3);
/// Number of doublings after which the pause between two periods stays the same.
const DOUBLINGS: u32 = 6;

#[derive(Debug)]
pub(crate) struct Period {
    /// Since when the Service lists the replica, or the first look if that is later.
    listed_at: Option<Time>,
    /// When its clients are listed next.
    pub(crate) look_at: Time,
    busy_until: Time,
    /// The highest id among its clients at the last look.
    pub(crate) last_client: u64,
}

impl Period {
    /// `None` while the Service still selects the replica.
    pub(crate) fn end(&self, length: Duration) -> Option<Time> {
        self.listed_at.map(|at| at + length)
    }

    pub(crate) fn is_over(&self, length: Duration, now: Time) -> bool {
        self.end(length).is_some_and(|end| end <= now)
    }

    /// The list of clients was requested. The next request follows its reply, or else a second later.
    pub(crate) fn asked(&mut self, now: Time) {
        self.look_at = now + IDLE_LOOK;
    }

    pub(crate) fn looked(&mut self, has_clients: bool, now: Time) {
        if has_clients {
            self.busy_until = now + BUSY_FOR;
        }
        self.look_at = now + if now < self.busy_until { LOOK } else { IDLE_LOOK };
    }
}

#[derive(Debug, Default)]
pub(crate) struct Periods {
    pub(crate) replicas: BTreeMap<IpAddr, Period>,
    /// The committed epoch at the last update.
    epoch: u64,
    /// How many periods have ended in this epoch, and the earliest start of the next one.
    ended: u32,
    pause_until: Time,
    /// For each open replica: when its INFO was last read, and how many writes it had refused, if that is known.
    pub(crate) refused: BTreeMap<IpAddr, (Time, Option<u64>)>,
    /// The replicas that have refused a write between their last two reports.
    pub(crate) with_writer: BTreeSet<IpAddr>,
    /// For a change of the Service's list.
    pub(crate) change: Turn,
    pub(crate) due_at: Option<Time>,
}

impl Periods {
    /// `listed` are the replicas in the Service's list, and `selected` is one that it still selects. Returns those whose
    /// period has ended.
    pub(crate) fn update(
        &mut self,
        (listed, selected): (&BTreeSet<IpAddr>, Option<IpAddr>),
        (epoch, length): (u64, Duration),
        now: Time,
    ) -> Vec<IpAddr> {
        let ended = self.replicas.extract_if(.., |ip, _| !listed.contains(ip) && selected != Some(*ip));
        let ended: Vec<IpAddr> = ended.map(|(ip, _)| ip).collect();
        let has_switched = std::mem::replace(&mut self.epoch, epoch) != epoch;
        if has_switched {
            (self.ended, self.pause_until) = (0, now);
        } else if !ended.is_empty() {
            self.pause_until = now + length * ((1 << self.ended.min(DOUBLINGS)) - 1);
            self.ended = self.ended.saturating_add(1);
        }
        let look_at = if has_switched { now } else { now + READERS_LEAVE };
        for ip in listed.iter().copied().chain(selected) {
            let new = || Period { listed_at: None, look_at, busy_until: look_at + BUSY_FOR, last_client: 0 };
            let period = self.replicas.entry(ip).or_insert_with(new);
            period.listed_at =
                (selected != Some(ip)).then(|| period.listed_at.unwrap_or(now.max(period.look_at)));
            self.refused.remove(&ip);
            self.with_writer.remove(&ip);
        }
        ended
    }

    /// An open replica has reported at `at` that it has refused this many writes since its start.
    pub(crate) fn note_refused(&mut self, ip: IpAddr, at: Time, count: u64) {
        let before = self.refused.insert(ip, (at, Some(count))).and_then(|(_, before)| before);
        if before.is_some_and(|before| before < count) {
            self.with_writer.insert(ip);
        } else {
            self.with_writer.remove(&ip);
        }
    }

    /// The replicas that the Service should list now.
    pub(crate) fn wanted(&self, length: Duration, now: Time) -> BTreeSet<IpAddr> {
        let lasts = |period: &Period| period.listed_at.is_some() && !period.is_over(length, now);
        let lasting = self.replicas.iter().filter(|(_, period)| lasts(period)).map(|(ip, _)| ip);
        let may_begin = now >= self.pause_until && !length.is_zero();
        lasting.chain(self.with_writer.iter().filter(|_| may_begin)).copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 1));
    const MINUTE: Duration = Duration::from_secs(60);

    fn at(seconds: u64) -> Time {
        Time::from_millis(seconds * 1000)
    }

    #[test]
    fn a_period_counts_from_the_move_of_the_service() {
        let mut periods = Periods::default();
        periods.update((&[].into(), Some(A)), (2, MINUTE), at(1));
        assert_eq!((periods.replicas[&A].look_at, periods.replicas[&A].end(MINUTE)), (at(1), None));
        for now in [100, 130] {
            periods.update((&[A].into(), None), (2, MINUTE), at(now));
        }
        assert_eq!([159, 160].map(|now| periods.wanted(MINUTE, at(now)).len()), [1, 0]);
        assert_eq!(periods.update((&[].into(), None), (2, MINUTE), at(161)), [A]);
    }

    #[test]
    fn a_client_that_keeps_writing_to_a_replica_closes_it_ever_more_rarely() {
        let (mut periods, mut listed, mut starts) = (Periods::default(), BTreeSet::new(), Vec::new());
        for second in 1..1200 {
            periods.update((&listed, None), (if second < 1100 { 2 } else { 3 }, MINUTE), at(second));
            if listed.is_empty() {
                periods.note_refused(A, at(second), second);
            }
            let wanted = periods.wanted(MINUTE, at(second));
            starts.extend((wanted.len() > listed.len()).then_some(second));
            listed = wanted;
        }
        assert_eq!(starts, [2, 68, 193, 438, 923, 1100, 1166]);
    }

    #[test]
    fn old_refusals_and_a_restart_close_nothing() {
        let mut periods = Periods::default();
        for (second, count) in [(1, 50), (2, 50), (3, 0)] {
            periods.note_refused(A, at(second), count);
            assert!(periods.wanted(MINUTE, at(second)).is_empty());
        }
    }
}
