//! Waits for conditions. Tests don't rely on fixed sleeps.

use std::fmt::Debug;
use std::thread;
use std::time::{Duration, Instant};

/// Time limit for a wait that doesn't poll. It is generous, because the machine may be busy.
pub const LIMIT: Duration = Duration::from_secs(300);

const STEP: Duration = Duration::from_millis(100);

/// A minute, so that a test that runs alone fails soon, or `VEDETTE_TEST_POLL_SECONDS`, which the gate sets.
fn limit() -> Duration {
    let seconds = std::env::var("VEDETTE_TEST_POLL_SECONDS").ok();
    seconds.map_or(Duration::from_secs(60), |text| {
        Duration::from_secs(text.parse().expect("VEDETTE_TEST_POLL_SECONDS"))
    })
}

/// Calls `attempt` until it returns `Ok`; panics with its last `Err` at the time limit.
#[track_caller]
pub fn poll<T, E: Debug>(what: &str, mut attempt: impl FnMut() -> Result<T, E>) -> T {
    let (start, limit) = (Instant::now(), limit());
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(seen) if start.elapsed() > limit => {
                panic!("timeout while waiting for: {what}; last result: {seen:?}")
            }
            Err(_) => thread::sleep(STEP),
        }
    }
}

/// Waits until `condition` holds; panics at the time limit.
#[track_caller]
pub fn eventually(what: &str, mut condition: impl FnMut() -> bool) {
    poll(what, || if condition() { Ok(()) } else { Err("false") });
}

/// Checks `condition` during `period`; panics as soon as it doesn't hold. For events that must not happen.
#[track_caller]
pub fn holds_for(period: Duration, what: &str, mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    while start.elapsed() < period {
        assert!(condition(), "did not hold for {period:?}: {what}");
        thread::sleep(STEP);
    }
}

/// Checks `condition` until `evidence` shows that the event that must not happen had its chance.
#[track_caller]
pub fn holds_until(what: &str, mut condition: impl FnMut() -> bool, mut evidence: impl FnMut() -> bool) {
    eventually(&format!("the evidence for: {what}"), || {
        let is_over = evidence();
        assert!(condition(), "did not hold: {what}");
        is_over
    });
}

/// How often a repeatable scenario runs: once, or `VEDETTE_TEST_ROUNDS` times (`make soak` sets it).
pub fn rounds() -> usize {
    std::env::var("VEDETTE_TEST_ROUNDS").ok().and_then(|text| text.parse().ok()).unwrap_or(1)
}
