//! A rate limiter for writes, so that a mass failover doesn't overload the API server. The writes of a
//! failover have priority over Events.

use std::cell::Cell;
use std::time::Duration;

use tokio::time::Instant;

/// Writes per second, on average.
const RATE: u32 = 200;
/// Writes at once after a pause.
const BURST: u32 = 100;
/// The part of the burst that low-priority writes can't use.
const RESERVE: u32 = 60;
/// How often a low-priority write checks for room.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Events wait until there was no high-priority write for this long, so that they follow after a failover.
const QUIET: Duration = Duration::from_millis(200);
/// Events don't wait longer than this for a quiet moment.
const QUIET_LIMIT: Duration = Duration::from_millis(500);

/// A token bucket. It is stored as the time at which it will be full again. Writes proceed in the order of
/// their requests.
pub(crate) struct Pace {
    full_at: Cell<Instant>,
    /// When the last high-priority write was requested.
    urgent_at: Cell<Option<Instant>>,
}

impl Pace {
    pub(crate) fn new(now: Instant) -> Self {
        Self { full_at: Cell::new(now), urgent_at: Cell::new(None) }
    }

    /// Waits for a high-priority write's turn. Returns false at once if that would come after `deadline`.
    pub(crate) async fn high_priority(&self, deadline: Instant) -> bool {
        let now = Instant::now();
        self.urgent_at.set(Some(now));
        match self.take(BURST, now, deadline) {
            Some(at) => {
                tokio::time::sleep_until(at).await;
                true
            }
            None => false,
        }
    }

    /// Waits until there was no high-priority write for a while, but at most for [`QUIET_LIMIT`].
    pub(crate) async fn wait_for_quiet(&self) {
        let asked = Instant::now();
        while let Some(at) = self.quiet_at(asked).filter(|&at| at > Instant::now()) {
            tokio::time::sleep_until(at).await;
        }
    }

    /// The end of the wait that began at `asked`, if no other write is requested.
    fn quiet_at(&self, asked: Instant) -> Option<Instant> {
        self.urgent_at.get().map(|at| (at + QUIET).min(asked + QUIET_LIMIT))
    }

    /// Waits for a low-priority write's turn. Returns false if there is none until `deadline`.
    pub(crate) async fn low_priority(&self, deadline: Instant) -> bool {
        loop {
            let now = Instant::now();
            if self.take(BURST - RESERVE, now, now).is_some() {
                return true;
            }
            if now + CHECK_INTERVAL > deadline {
                return false;
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Reserves the earliest time at which at most `depth` tokens are in use. `None` if that is after
    /// `latest`.
    fn take(&self, depth: u32, now: Instant, latest: Instant) -> Option<Instant> {
        let period = Duration::from_secs(1) / RATE;
        let full_at = self.full_at.get().max(now) + period;
        let at = full_at.checked_sub(period * depth).map_or(now, |at| at.max(now));
        (at <= latest).then(|| {
            self.full_at.set(full_at);
            at
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn second(n: u32) -> Duration {
        Duration::from_secs(n.into())
    }

    #[test]
    fn after_a_burst_the_rate_is_limited() {
        let now = Instant::now();
        let pace = Pace::new(now);
        let places: Vec<_> =
            (0..BURST + RATE).map(|_| pace.take(BURST, now, now + second(9)).unwrap()).collect();
        let (burst, rest) = places.split_at(BURST as usize);
        assert!(burst.iter().all(|&at| at == now));
        assert_eq!(rest[0], now + second(1) / RATE);
        assert_eq!(*rest.last().unwrap(), now + second(1));
        // A pause refills the bucket, and not more.
        let later = now + second(100);
        let free = std::iter::repeat_with(|| pace.take(BURST, later, later)).take_while(Option::is_some);
        assert_eq!(free.count(), BURST as usize);
    }

    #[test]
    fn low_priority_writes_leave_room_for_the_others() {
        let now = Instant::now();
        let pace = Pace::new(now);
        let free =
            |depth| std::iter::repeat_with(|| pace.take(depth, now, now)).take_while(Option::is_some).count();
        assert_eq!(free(BURST - RESERVE), (BURST - RESERVE) as usize);
        assert_eq!(free(BURST), RESERVE as usize);
        assert_eq!(free(BURST - RESERVE), 0);
        let later = now + second(2);
        assert!(
            pace.take(BURST - RESERVE, later, later).is_some(),
            "a low-priority write gets its turn later"
        );
    }

    #[test]
    fn a_write_beyond_its_deadline_uses_no_token() {
        let now = Instant::now();
        let pace = Pace::new(now);
        let limit = now + second(1);
        let taken =
            std::iter::repeat_with(|| pace.take(BURST, now, limit)).take_while(Option::is_some).count();
        assert_eq!(taken, (BURST + RATE) as usize, "the burst and the writes of one second");
    }

    #[tokio::test]
    async fn a_write_proceeds_at_once_or_fails_after_its_deadline() {
        let began = Instant::now();
        let pace = Pace::new(began);
        let generous = began + second(60);
        assert!(pace.high_priority(generous).await && pace.low_priority(generous).await);
        while pace.take(BURST, began, began).is_some() {}
        assert!(!pace.high_priority(began).await && !pace.low_priority(began).await);
    }
    #[test]
    fn events_wait_for_a_failovers_writes_but_not_for_long() {
        let asked = Instant::now();
        let pace = Pace::new(asked);
        assert_eq!(pace.quiet_at(asked), None, "nothing was written");
        pace.urgent_at.set(Some(asked));
        assert_eq!(pace.quiet_at(asked), Some(asked + QUIET));
        pace.urgent_at.set(Some(asked + QUIET / 2));
        assert_eq!(pace.quiet_at(asked), Some(asked + QUIET / 2 + QUIET), "another write was requested");
        pace.urgent_at.set(Some(asked + QUIET_LIMIT));
        assert_eq!(pace.quiet_at(asked), Some(asked + QUIET_LIMIT));
    }

    #[tokio::test]
    async fn a_high_priority_write_delays_events() {
        let began = Instant::now();
        let pace = Pace::new(began);
        pace.wait_for_quiet().await;
        assert!(pace.high_priority(began + second(60)).await);
        pace.wait_for_quiet().await;
        assert!(began.elapsed() >= QUIET);
    }
}
