//! The process's only clock: the engine, the timer and the metrics all read it.

use crate::types::time::Time;

/// Linux's boot clock. It is monotonic and also advances while the machine is suspended, so the engine
/// notices a suspension.
#[derive(Clone, Copy, Debug, Default)]
pub struct Clock;

impl Clock {
    /// The present time.
    #[must_use]
    pub fn now(self) -> Time {
        let reading = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
        let seconds = u64::try_from(reading.tv_sec).unwrap_or(0);
        let nanos = u64::try_from(reading.tv_nsec).unwrap_or(0);
        Time::from_micros(seconds.saturating_mul(1_000_000).saturating_add(nanos / 1000))
    }

    /// Milliseconds since 1970, UTC. Only for display: this clock can be set back.
    #[must_use]
    pub fn since_1970(self) -> u64 {
        let reading = rustix::time::clock_gettime(rustix::time::ClockId::Realtime);
        let seconds = u64::try_from(reading.tv_sec).unwrap_or(0);
        seconds.saturating_mul(1000).saturating_add(u64::try_from(reading.tv_nsec).unwrap_or(0) / 1_000_000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clock_never_runs_backwards_and_counts_the_time_since_boot() {
        let uptime = std::fs::read_to_string("/proc/uptime").unwrap();
        let uptime: f64 = uptime.split(' ').next().unwrap().parse().unwrap();
        let first = Clock.now();
        let second = Clock.now();
        assert!(second >= first);
        // /proc/uptime shows the same clock, rounded down to hundredths of a second.
        assert!(first.as_micros() as f64 / 1e6 >= uptime - 0.02, "{first:?} against {uptime}");
    }
}
