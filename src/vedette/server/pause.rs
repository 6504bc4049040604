//! CLIENT PAUSE. On a data node it delays writes. This daemon has no writes, and must always answer clients,
//! other daemons and health checks. So INFO shows the pause, but nothing is delayed.

use tokio::time::Instant;

/// A pause that clients have requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Pause {
    pub(super) until: Instant,
    pub(super) all: bool,
}

impl Pause {
    /// Combines a new pause with the present one: the later end and the stricter mode apply.
    pub(super) fn joined(self, present: Option<Self>, now: Instant) -> Self {
        match present.filter(|present| present.until > now) {
            Some(present) => Self { until: self.until.max(present.until), all: self.all || present.all },
            None => self,
        }
    }
}
