//! Statistics of the recent past, for `vedette doctor`. Each uses a small, constant amount of memory.

use std::time::Duration;

use crate::types::time::Time;

/// Length of one time window. A result covers the current window and the previous one.
const PERIOD: Duration = Duration::from_secs(1800);

/// The maximum of the recently recorded durations.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Longest {
    since: Time,
    now: Duration,
    before: Duration,
}

impl Longest {
    pub(crate) fn note(&mut self, took: Duration, now: Time) {
        if now.since(self.since) >= PERIOD {
            *self = Self { since: now, now: Duration::ZERO, before: self.now };
        }
        self.now = self.now.max(took);
    }

    /// `None` if no duration was recorded recently.
    pub(crate) fn get(&self, now: Time) -> Option<Duration> {
        let is_recent = now.since(self.since) < PERIOD * 2;
        Some(self.now.max(self.before)).filter(|longest| is_recent && !longest.is_zero())
    }
}

/// Which of the last 128 replies were late. TCP hides a lost packet, except for the time that it takes to repeat it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Delays {
    /// One bit for each reply.
    late: u128,
    count: u32,
    last: Option<Duration>,
}

impl Delays {
    /// A reply is late if it takes this much longer than the one before. So a distant node is never late.
    const LATE: Duration = Duration::from_millis(90);

    pub(crate) fn note(&mut self, took: Duration) {
        let is_late = self.last.replace(took).is_some_and(|last| took >= last + Self::LATE);
        self.late = self.late << 1 | u128::from(is_late);
        self.count = (self.count + 1).min(u128::BITS);
    }

    /// How many replies were late, and of how many.
    pub(crate) const fn late(&self) -> (u32, u32) {
        (self.late.count_ones(), self.count)
    }
}

/// How much a counter of another process has risen.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Rise {
    last: Option<u64>,
    since: Time,
    now: u64,
    before: u64,
}

impl Rise {
    /// Records the counter's value. A decrease means that the process restarted and counts from zero again.
    pub(crate) fn note(&mut self, value: u64, now: Time) {
        if now.since(self.since) >= PERIOD {
            (self.since, self.now, self.before) = (now, 0, self.now);
        }
        // What happened before the first report is unknown.
        let last = self.last.replace(value).unwrap_or(value);
        self.now += if value < last { value } else { value - last };
    }

    /// `None` before the first report.
    pub(crate) fn get(&self, now: Time) -> Option<u64> {
        self.last?;
        Some(if now.since(self.since) < PERIOD * 2 { self.now + self.before } else { 0 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_values_are_forgotten() {
        let at = |minutes: u64| Time::from_millis(minutes * 60_000);
        let mut longest = Longest::default();
        assert_eq!(longest.get(at(0)), None);
        longest.note(Duration::from_millis(9), at(1));
        longest.note(Duration::from_millis(2), at(40));
        assert_eq!(longest.get(at(41)), Some(Duration::from_millis(9)));
        longest.note(Duration::from_millis(3), at(80));
        assert_eq!(longest.get(at(81)), Some(Duration::from_millis(3)));

        let mut rise = Rise::default();
        for (minute, value, sum) in [(0, 50, 0), (1, 52, 2), (2, 1, 3), (40, 4, 6), (80, 4, 3), (120, 4, 0)] {
            rise.note(value, at(minute));
            assert_eq!(rise.get(at(minute)), Some(sum), "minute {minute}");
        }
    }
}
