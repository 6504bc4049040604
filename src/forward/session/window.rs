//! Limits the commands in flight before a switchover, so that a hold can soon have all their replies.
//!
//! No fixed number fits: 1,000 GETs take a millisecond, and 1,000 scripts can take a minute. So the window is the number
//! of commands that the server answers within [`DRAIN_TIME`], as measured with this connection's last full window.

use std::time::Duration;

use tokio::time::Instant;

const DRAIN_TIME: Duration = Duration::from_millis(20);
const FIRST_SIZE: u64 = 16;
/// The next commands may be slower than the measured ones, so one measurement raises the size by at most this factor.
const GROWTH: u64 = 4;

#[derive(Clone, Copy, Debug)]
pub(super) struct Window {
    size: u64,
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
        Self { size: FIRST_SIZE, measurement: None }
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
        let took = now.duration_since(measurement.since).as_micros().max(1);
        let fitting = u128::from(measurement.count) * DRAIN_TIME.as_micros() / took;
        self.size = u64::try_from(fitting).unwrap_or(u64::MAX).clamp(1, self.size.saturating_mul(GROWTH));
    }
}
