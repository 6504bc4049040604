//! The load of a group with `spec.autoscale`. It needs a reconcile only when the decision would change, so it costs the
//! API server nothing while it is at rest.

use std::time::Duration;

use jiff::Timestamp;

use super::reading::Reading;
use crate::operator::scaling::{History, Primary, Situation, decide};
use crate::types::conditions::Reason;

/// Time between two samples.
pub(super) const INTERVAL: Duration = Duration::from_secs(5);
/// Timeout for all primaries of a group together.
pub(super) const LIMIT: Duration = Duration::from_secs(4);

pub(super) struct Autoscale {
    /// What the last reconcile has found, and its reason for `CanGrow`.
    pub(super) situation: Situation,
    pub(super) reason: Option<Reason>,
    pub(super) history: History,
}

impl Autoscale {
    /// Returns whether the decision has changed. `primaries` is `None` unless all have answered.
    pub(super) fn add(&mut self, now: Timestamp, primaries: Option<Vec<Reading>>) -> bool {
        let primary = |Reading { run_id, data, maxmemory, main_thread_seconds, is_cache, .. }| Primary {
            run_id,
            data,
            maxmemory,
            cpu_seconds: main_thread_seconds,
            is_cache,
        };
        if let Some(all) = primaries {
            self.history.add(now, all.into_iter().map(primary).collect(), self.situation.range.shrink_after);
        }
        let decision = decide(&self.situation, &self.history, now);
        decision.change.is_some() || self.reason != Some(decision.reason)
    }
}
