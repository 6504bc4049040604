//! The current epoch, and for how long it has been current.

use std::time::Duration;

use crate::types::time::Time;

/// How long an epoch counts as new. The daemons don't detect a fault at the same moment, and the last one
/// must still share the epoch of the first. The time between two attempts is much longer.
const NEW: Duration = Duration::from_millis(2000);

/// The last recorded epoch, and since when it is current.
#[derive(Debug)]
pub(crate) struct RecentEpoch {
    epoch: u64,
    since: Option<Time>,
}

impl RecentEpoch {
    /// The epoch at the start doesn't count as new.
    pub(crate) const fn new(epoch: u64) -> Self {
        Self { epoch, since: None }
    }

    /// Whether `epoch`, the current one, is new at `now`.
    pub(crate) fn is_new(&self, epoch: u64, now: Time) -> bool {
        !self.is_recorded(epoch) || self.since.is_some_and(|since| now < since + NEW)
    }

    /// Records the current epoch. Returns whether it has changed.
    pub(crate) const fn record(&mut self, epoch: u64, now: Time) -> bool {
        let other = !self.is_recorded(epoch);
        if other {
            *self = Self { epoch, since: Some(now) };
        }
        other
    }

    /// Whether that epoch was recorded last.
    pub(crate) const fn is_recorded(&self, epoch: u64) -> bool {
        self.epoch == epoch
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn epoch_is_new_for_two_seconds() {
        let at = Time::from_millis;
        let mut recent_epoch = RecentEpoch::new(4);
        assert!(!recent_epoch.is_new(4, at(10)), "the epoch at the start");
        recent_epoch.record(5, at(1000));
        recent_epoch.record(5, at(2000));
        assert!(recent_epoch.is_new(5, at(2999)));
        assert!(!recent_epoch.is_new(5, at(3000)));
        assert!(recent_epoch.is_new(6, at(3000)));
    }
}
