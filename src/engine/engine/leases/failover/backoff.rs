//! When a member may claim a group again.

use std::time::Duration;

use super::progress::{Outcome, Past, SWITCHOVER};
use super::state::FailoverMachine;
use crate::types::time::Time;

/// The longest time for which work is postponed.
const LONGEST_POSTPONEMENT: Duration = Duration::from_secs(60);

const MOST_DOUBLINGS: u32 = 8;

impl FailoverMachine {
    /// When an outdated Lease is recreated. It records an older commit than this member has seen: it was
    /// restored from a backup of the API server's store, or edited by hand, and its primary can't be trusted.
    /// The delay rules out two temporary causes: another member's claim, and a watch that lags behind.
    pub(crate) fn recreate_at(&self) -> Option<Time> {
        let observed = self.observed().filter(|_| self.is_outdated())?;
        Some(observed.changed_at + self.claim_time() * 2)
    }

    /// The end of the back-off after a postponed claim. It applies to all members.
    pub(crate) fn postponed_until(&self) -> Option<Time> {
        let observed = self.observed()?;
        let left = observed.lease.failover.as_ref().filter(|_| observed.lease.holder.is_none())?;
        let doublings = u32::try_from(left.postponements()).unwrap_or(u32::MAX).checked_sub(1)?;
        let pause = self.config.retry_after * (1 << doublings.min(MOST_DOUBLINGS));
        Some(observed.changed_at + pause.min(LONGEST_POSTPONEMENT))
    }

    /// Whether an automatic failover would only be refused or undone.
    pub(crate) fn is_futile(&self) -> bool {
        self.strict.is_refused || self.has_no_candidate
    }

    /// When a failover may follow an undone one. A requested failover doesn't wait, nor does a failover after
    /// an undone switchover: that was undone because the primary went down.
    pub(crate) fn retry_at(&self) -> Option<Time> {
        let observed = self.observed()?;
        let undone = |past: &Past| past.outcome == Outcome::Undone && past.why != SWITCHOVER;
        let undone = observed.lease.history.last().is_some_and(undone);
        undone.then(|| observed.changed_at + self.config.retry_after)
    }
}
