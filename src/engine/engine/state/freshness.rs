//! Whether the last report of a data node is recent enough to act on it.

use std::time::Duration;

use crate::types::time::Time;

/// ROLE is sent again after this time without a reply.
pub(crate) const ROLE_TIMEOUT: Duration = Duration::from_millis(1000);

/// A report of a role counts as current for this time after the request. redis-sentinel takes less to act on
/// one.
pub(crate) const FRESH_FOR: Duration = Duration::from_millis(250);

/// Until when the last report of an instance counts as current. A reply is only as recent as its request: one
/// that a network cut delayed describes the time before the cut.
#[derive(Debug)]
pub(crate) struct Freshness {
    until: Option<Time>,
    /// Since when no reply has come within [`FRESH_FOR`].
    slow_since: Option<Time>,
}

impl Freshness {
    /// No reply came yet.
    pub(crate) const NONE: Self = Self { until: None, slow_since: None };

    pub(crate) fn answered(&mut self, asked_at: Time, now: Time) {
        if now.since(asked_at) <= FRESH_FOR {
            *self = Self { until: Some(asked_at + FRESH_FOR), slow_since: None };
            return;
        }
        // This request was sent after a slow reply had arrived, and its own reply is slow, too. So the
        // latency is high; no network partition delayed the reply.
        let slow_since = *self.slow_since.get_or_insert(now);
        let high_latency = asked_at >= slow_since && now.since(asked_at) <= ROLE_TIMEOUT;
        self.until = high_latency.then_some(now + FRESH_FOR);
    }

    pub(crate) fn is_fresh(&self, now: Time) -> bool {
        self.until.is_some_and(|until| now <= until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_reply_is_stale_unless_the_latency_is_steady() {
        let mut freshness = Freshness::NONE;
        let at = Time::from_millis;
        freshness.answered(at(0), at(100));
        assert!(freshness.is_fresh(at(250)) && !freshness.is_fresh(at(251)));
        // A cut delayed these replies. All requests were sent before the first reply came.
        for asked in [1_000, 1_250, 1_500] {
            freshness.answered(at(asked), at(1_900));
            assert!(!freshness.is_fresh(at(1_900)), "{asked}");
        }
        freshness.answered(at(1_900), at(2_200));
        assert!(freshness.is_fresh(at(2_200)), "a round trip takes 300 ms");
        freshness.answered(at(2_000), at(2_300));
        assert!(freshness.is_fresh(at(2_300)));
        freshness.answered(at(2_300), at(4_000));
        assert!(!freshness.is_fresh(at(4_000)), "another cut");
        freshness.answered(at(4_000), at(4_010));
        freshness.answered(at(4_100), at(4_400));
        assert!(!freshness.is_fresh(at(4_400)), "the latency is low again");
    }
}
