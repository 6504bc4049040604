//! A failover or planned switchover that an administrator has requested.

use std::time::Duration;

use super::messages::Target;
use crate::types::time::Time;

/// How long a request waits for another claim to end. After that the administrator no longer expects it to start.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A failover or planned switchover that was requested.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct FailoverRequest {
    /// When it expires.
    pub(crate) until: Time,
    /// For a planned switchover: how long writes may be paused.
    pub(crate) pause: Option<Duration>,
    /// The node to promote. `None`: the best one.
    pub(crate) target: Option<Target>,
    /// It has ACCEPT-LOSS, and the primary is down. The members then compete for the Lease with attempts of their
    /// own, so an override remains until its claim is written. Other requests get one try.
    ///
    /// An override ends when the primary answers again: it would then lose writes that the administrator doesn't
    /// know about.
    pub(crate) is_override: bool,
    /// It has OVERWRITE. It is an override whatever the primary does.
    pub(crate) overwrites: bool,
}

impl FailoverRequest {
    /// `longest_choice` is how long a claim may wait for nodes before it chooses a replica, or gives up. An override
    /// outlasts such a claim.
    pub(crate) fn new(
        pause: Option<Duration>,
        target: Option<Target>,
        primary_is_down: bool,
        longest_choice: Duration,
        now: Time,
    ) -> Self {
        let accepts_loss = target.as_ref().is_some_and(|target| target.accepts_loss);
        let is_override = accepts_loss && primary_is_down && pause.is_none();
        let wait = if is_override { TIMEOUT.saturating_add(longest_choice) } else { TIMEOUT };
        Self { until: now + wait, pause, target, is_override, overwrites: false }
    }
}
