//! The members take turns to correct a Service, so that only one writes.

use std::time::Duration;

use crate::types::time::Time;

/// Time between two attempts.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct Turn {
    /// Since when the correction is needed, or the end of the pause after the last attempt.
    since: Option<Time>,
    /// When to ask again.
    pub(crate) due_at: Option<Time>,
}

impl Turn {
    /// Whether this member writes now. `delay` is its wait for the others, or `None` if nothing has to be corrected.
    pub(crate) fn take(&mut self, delay: Option<Duration>, now: Time) -> bool {
        let Some(delay) = delay else {
            *self = Self::default();
            return false;
        };
        let due = *self.since.get_or_insert(now) + delay;
        if now >= due {
            self.since = Some(now + RETRY_PAUSE);
        }
        self.due_at = if now < due { Some(due) } else { self.since };
        now >= due
    }
}
