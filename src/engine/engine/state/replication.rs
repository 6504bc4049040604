//! Whether replication around a data node is still forming. Replicas connect some seconds after a start or a
//! promotion. Until they are known, there is no replica to promote.

use std::time::Duration;

use crate::types::time::Time;

/// While links are missing, another change is expected within this time.
const FORMING_TIME: Duration = Duration::from_secs(30);
/// The same when all known links are up.
const STEADY: Duration = Duration::from_secs(3);

/// The replication links that a data node reports: those to its replicas if it is a primary, else the one to
/// its primary.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Replication {
    up: usize,
    all: usize,
    changed_at: Time,
}

impl Replication {
    /// Nothing was reported yet.
    pub(crate) const fn new(now: Time) -> Self {
        Self { up: 0, all: 0, changed_at: now }
    }

    /// Records how many links are up, and how many there are.
    pub(crate) fn report(&mut self, (up, all): (usize, usize), now: Time) {
        if (self.up, self.all) != (up, all) {
            *self = Self { up, all, changed_at: now };
        }
    }

    /// When a link last came or went.
    pub(crate) const fn changed_at(&self) -> Time {
        self.changed_at
    }

    /// Whether another change is to be expected.
    pub(crate) fn is_forming(&self, now: Time) -> bool {
        let wait = if self.all > 0 && self.up == self.all { STEADY } else { FORMING_TIME };
        now < self.changed_at + wait
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replication_forms_until_links_are_steady_or_time_is_up() {
        let at = Time::from_millis;
        let mut replication = Replication::new(at(0));
        assert!(replication.is_forming(at(29_999)) && !replication.is_forming(at(30_000)));
        replication.report((1, 2), at(40_000));
        assert!(replication.is_forming(at(69_999)));
        replication.report((2, 2), at(50_000));
        replication.report((2, 2), at(52_000));
        assert!(replication.is_forming(at(52_999)) && !replication.is_forming(at(53_000)));
    }
}
