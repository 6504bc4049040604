//! The periods for which replicas are closed, by this member's own clock.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use super::refused_writes::RefusedWrites;
use super::turn::Turn;
use crate::types::time::Time;

/// The time between two looks at the clients of a closed replica.
const LOOK: Duration = Duration::from_millis(100);
/// The same after [`BUSY_FOR`] without any client.
const IDLE_LOOK: Duration = Duration::from_secs(1);
const BUSY_FOR: Duration = Duration::from_secs(5);
/// A replica that has had readers stays open for this time, so that they don't come back to it.
const READERS_LEAVE: Duration = Duration::from_secs(3);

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

    /// A look is repeated even without a reply, because a switchover also closes the connections of monitoring.
    pub(crate) fn schedule_look(&mut self, now: Time) {
        self.look_at = now + if now < self.busy_until { LOOK } else { IDLE_LOOK };
    }

    pub(crate) fn looked(&mut self, has_clients: bool, now: Time) {
        if has_clients {
            self.busy_until = now + BUSY_FOR;
        }
        self.schedule_look(now);
    }
}

#[derive(Debug, Default)]
pub(crate) struct Periods {
    pub(crate) replicas: BTreeMap<IpAddr, Period>,
    /// The committed epoch at the last update.
    epoch: u64,
    /// The writes that each open replica has refused.
    pub(crate) refused: BTreeMap<IpAddr, RefusedWrites>,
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
        epoch: u64,
        now: Time,
    ) -> Vec<IpAddr> {
        let ended = self.replicas.extract_if(.., |ip, _| !listed.contains(ip) && selected != Some(*ip));
        let ended: Vec<IpAddr> = ended.map(|(ip, _)| ip).collect();
        let has_switched = std::mem::replace(&mut self.epoch, epoch) != epoch;
        let look_at = if has_switched { now } else { now + READERS_LEAVE };
        for ip in listed.iter().copied().chain(selected) {
            let new = || Period { listed_at: None, look_at, busy_until: look_at + BUSY_FOR, last_client: 0 };
            let period = self.replicas.entry(ip).or_insert_with(new);
            period.listed_at =
                (selected != Some(ip)).then(|| period.listed_at.unwrap_or(now.max(period.look_at)));
            self.refused.insert(ip, RefusedWrites::after(now));
        }
        ended
    }

    /// The replicas that the Service should list now.
    pub(crate) fn wanted(&self, length: Duration, now: Time) -> BTreeSet<IpAddr> {
        let lasts = |period: &Period| period.listed_at.is_some() && !period.is_over(length, now);
        self.replicas.iter().filter(|(_, period)| lasts(period)).map(|(ip, _)| *ip).collect()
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
        periods.update((&[].into(), Some(A)), 2, at(1));
        assert_eq!((periods.replicas[&A].look_at, periods.replicas[&A].end(MINUTE)), (at(1), None));
        for now in [100, 130] {
            periods.update((&[A].into(), None), 2, at(now));
        }
        assert_eq!([159, 160].map(|now| periods.wanted(MINUTE, at(now)).len()), [1, 0]);
        assert_eq!(periods.update((&[].into(), None), 2, at(161)), [A]);
    }

    #[test]
    fn a_look_without_a_reply_is_repeated_at_the_usual_pace() {
        let mut periods = Periods::default();
        periods.update((&[].into(), Some(A)), 2, at(1));
        let period = periods.replicas.get_mut(&A).unwrap();
        for (second, pause) in [(1, LOOK), (6, IDLE_LOOK)] {
            period.schedule_look(at(second));
            assert_eq!(period.look_at, at(second) + pause);
        }
    }
}
