//! When to try again: exponential back-off for reconnecting, whose first retry is immediate, and periodic requests.

use std::time::Duration;

use crate::types::ids::ConnId;
use crate::types::time::Time;

/// The first wait. Each further wait is twice as long.
const FIRST: Duration = Duration::from_millis(20);
/// After a connection that lasted for at least this time the waits start again from zero.
const STEADY: Duration = Duration::from_millis(1000);

/// `first`, doubled this many times, but at most `longest`.
pub(crate) fn doubled(first: Duration, times: u32, longest: Duration) -> Duration {
    first.saturating_mul(2_u32.saturating_pow(times)).min(longest)
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Retry {
    /// When the last attempt was made.
    pub(crate) tried_at: Option<Time>,
    /// Number of attempts since the last stable connection.
    pub(crate) tries: u32,
    /// The last connection was closed because of an error reply.
    refused: bool,
}

impl Retry {
    /// When the next attempt may be made. Waits grow up to `longest`. After an error reply each wait is
    /// `after_error`.
    pub(crate) fn due(&self, longest: Duration, after_error: Duration) -> Option<Time> {
        let tried_at = self.tried_at?;
        let wait = match (self.refused, self.tries.checked_sub(1)) {
            (true, _) => after_error,
            (false, None) => Duration::ZERO,
            (false, Some(before)) => doubled(FIRST, before, longest),
        };
        Some(tried_at + wait)
    }

    /// An attempt starts.
    pub(crate) const fn tried(&mut self, now: Time) {
        self.tried_at = Some(now);
        self.tries = self.tries.saturating_add(1);
    }

    /// A connection that was started at `opened_at` has ended, or could not be established. `established`
    /// tells whether it was ever usable.
    pub(crate) fn ended(&mut self, opened_at: Time, established: bool, now: Time) {
        if established && now.since(opened_at) >= STEADY {
            self.tries = 0;
            self.refused = false;
        }
    }

    /// The connection was closed because of an error reply.
    pub(crate) const fn refused(&mut self) {
        self.refused = true;
    }

    /// Resets the back-off, because its cause has changed. The next attempt is immediate.
    pub(crate) const fn begin_anew(&mut self) {
        *self = Self { tried_at: None, tries: 0, refused: false };
    }
}

/// When requests that are repeated were last sent.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LastAsked {
    pub(crate) on: Option<(ConnId, Time)>,
    /// Since then a reply has shown that there is more to ask.
    pub(crate) is_outdated: bool,
}

impl LastAsked {
    pub(crate) const fn new(conn: ConnId, now: Time) -> Self {
        Self { on: Some((conn, now)), is_outdated: false }
    }

    /// Whether the period has passed. A new connection is asked at once, because the server may have restarted.
    pub(crate) fn is_due(self, conn: ConnId, now: Time, period: Duration) -> bool {
        self.on.is_none_or(|(on, at)| on != conn || now >= at + period)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONGEST: Duration = Duration::from_millis(100);
    const AFTER_ERROR: Duration = Duration::from_millis(1000);

    fn waits(retry: &Retry, now: Time) -> u64 {
        retry.due(LONGEST, AFTER_ERROR).map_or(0, |at| at.millis_since(now))
    }

    #[test]
    fn waits_double_up_to_the_limit() {
        let mut retry = Retry::default();
        assert_eq!(retry.due(LONGEST, AFTER_ERROR), None);
        let now = Time::from_millis(5000);
        let mut seen = Vec::new();
        for _ in 0..6 {
            retry.tried(now);
            retry.ended(now, false, now);
            seen.push(waits(&retry, now));
        }
        assert_eq!(seen, [20, 40, 80, 100, 100, 100]);
        for _ in 0..100 {
            retry.tried(now);
        }
        assert_eq!(waits(&retry, now), 100, "no overflow");
    }

    #[test]
    fn steady_connection_is_retried_at_once() {
        let mut retry = Retry::default();
        let (opened, ended) = (Time::from_millis(5000), Time::from_millis(6000));
        retry.tried(opened);
        retry.tried(opened);
        retry.ended(opened, true, ended);
        assert_eq!(retry.due(LONGEST, AFTER_ERROR), Some(opened));
        retry.tried(ended);
        retry.ended(ended, true, ended + Duration::from_millis(999));
        assert_eq!(waits(&retry, ended), 20, "the connection was too short");
    }

    #[test]
    fn error_reply_causes_the_full_wait_at_once() {
        let mut retry = Retry::default();
        let now = Time::from_millis(5000);
        retry.tried(now);
        retry.refused();
        assert_eq!(waits(&retry, now), 1000);
        retry.begin_anew();
        assert_eq!(retry.due(LONGEST, AFTER_ERROR), None);
    }
}
