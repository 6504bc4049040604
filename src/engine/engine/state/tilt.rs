//! TILT: after the process was stopped, or could not run in time, it marks no instance as down and starts no
//! failover for a while.
//!
//! Sentinel compares the wall clock between two ticks of its timer. The engine compares the time of an input
//! with the earliest deadline, both on the boot clock. So it notices a stopped process and an overloaded
//! loop, and a change of the wall clock does no harm.

use std::time::Duration;

use crate::types::time::Time;

/// While groups are monitored the loop wakes at least this often, so that a stop is noticed with this
/// precision.
pub(crate) const BEAT: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(crate) struct Tilt {
    since: Option<Time>,
    /// How often TILT was entered since the start.
    total: u64,
}

impl Tilt {
    /// Since when TILT is active.
    pub(crate) const fn since(&self) -> Option<Time> {
        self.since
    }

    pub(crate) const fn active(&self) -> bool {
        self.since.is_some()
    }

    pub(crate) const fn total(&self) -> u64 {
        self.total
    }

    pub(crate) const fn enter(&mut self, now: Time) {
        self.total += 1;
        self.since = Some(now);
    }

    /// Leaves TILT when `period` is over. Returns whether it did.
    pub(crate) fn leave_if_over(&mut self, period: Duration, now: Time) -> bool {
        let over = self.since.is_some_and(|since| now >= since + period);
        if over {
            self.since = None;
        }
        over
    }
}
