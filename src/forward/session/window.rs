//! Limits the commands in flight before a switchover, so that a hold can soon have all their replies.
//!
//! No fixed number fits: 1,000 GETs take a millisecond, and 1,000 scripts can take a minute. So the window is the number
//! of commands that the server answers within [`DRAIN_TIME`], as measured with this connection's last full window.
//!
//! A part of the measured time is caused by the network and by other clients. If a smaller window turns out to be no
//! faster, that time no longer counts. Otherwise a batch job would starve the clients that multiplex cheap commands.

use std::time::Duration;

use tokio::time::Instant;

const DRAIN_TIME: Duration = Duration::from_millis(20);
const FIRST_SIZE: u64 = 32;
/// The next commands may be slower than the measured ones, so one measurement raises the size by at most this factor.
const GROWTH: u64 = 2;
/// Several batch jobs would each blame the others, so at most this time is left out. A hold still has enough.
const MAX_FOREIGN_TIME: Duration = Duration::from_millis(70);

#[derive(Clone, Copy, Debug)]
pub(super) struct Window {
    size: u64,
    /// The time that doesn't depend on the size.
    foreign_time: Duration,
    /// The last measured time, if it made the window shrink.
    before_shrinking: Option<Duration>,
    measurement: Option<Measurement>,
}

#[derive(Clone, Copy, Debug)]
struct Measurement {
    since: Instant,
    /// The number of the last command that was in flight then, and how many there were.
    last: u64,
    count: u64,
}

impl Default for Window {
    fn default() -> Self {
        Self { size: FIRST_SIZE, foreign_time: Duration::ZERO, before_shrinking: None, measurement: None }
    }
}

impl Window {
    pub(super) const fn size(&self) -> u64 {
        self.size
    }

    /// Further commands wait, because the window is full.
    pub(super) fn begin_measurement(&mut self, sent: u64, answered: u64, now: Instant) {
        self.measurement.get_or_insert(Measurement { since: now, last: sent, count: sent - answered });
    }

    /// No command waits, so the time until the next one would say nothing about the server.
    pub(super) const fn cancel_measurement(&mut self) {
        self.measurement = None;
    }

    pub(super) fn adapt(&mut self, answered: u64, now: Instant) {
        let Some(measurement) = self.measurement.take_if(|it| answered >= it.last) else { return };
        let took = now.duration_since(measurement.since);
        let is_no_faster = self.before_shrinking.take().is_some_and(|before| took > before * 3 / 4);
        self.foreign_time = took.min(if is_no_faster { MAX_FOREIGN_TIME } else { self.foreign_time });
        let own_time = took - self.foreign_time;
        let fitting = u128::from(measurement.count) * DRAIN_TIME.as_micros() / own_time.as_micros().max(1);
        let mut largest = measurement.count * GROWTH;
        if own_time > DRAIN_TIME {
            // A smaller step would be lost in the noise of the next measurement.
            largest = measurement.count / 2;
            self.before_shrinking = Some(took);
        }
        self.size = u64::try_from(fitting).unwrap_or(u64::MAX).min(largest).max(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The windows of clients whose commands take these microseconds, after some rounds in which all wait for each other.
    fn sizes<const N: usize>(costs: [u64; N], network_micros: u64) -> [u64; N] {
        let mut windows = [Window::default(); N];
        let now = Instant::now();
        for _ in 0..16 {
            let counts = windows.map(|window| window.size().min(1000));
            let work: u64 = counts.iter().zip(costs).map(|(count, cost)| count * cost).sum();
            for (window, count) in windows.iter_mut().zip(counts) {
                window.begin_measurement(count, 0, now);
                window.adapt(count, now + Duration::from_micros(work + network_micros));
            }
        }
        windows.map(|window| window.size())
    }

    #[test]
    fn a_distant_or_busy_server_does_not_shrink_the_window_of_cheap_commands() {
        assert!(sizes([1], 60_000)[0] >= 1000);
        assert!(sizes([500], 60_000)[0] <= 60);
    }

    #[test]
    fn many_batch_jobs_together_still_fit_into_a_hold() {
        assert!(sizes([500; 20], 100).iter().sum::<u64>() * 500 <= 100_000);
    }
}
