//! Makes marks from what the nodes say, and decides whether the time between two marks is known. It does no IO.

use tokio::time::Instant;

use super::sight::Sight;

/// Marks that are further apart have a gap between them, unless nothing was written. In milliseconds.
const LONGEST_STEP: u64 = 2000;

/// A mark whose bytes may not have arrived yet.
#[derive(Clone, Debug)]
pub(super) struct Reading {
    pub(super) id: String,
    pub(super) time_ms: u64,
    pub(super) offset: u64,
    pub(super) at: Instant,
    /// The mark before it stands for each time up to this one.
    pub(super) is_joined: bool,
}

#[derive(Default)]
pub(super) struct Clock {
    last: Option<Reading>,
    is_from_replica: bool,
    /// When a replica last had no more than `last`.
    quiet_ms: u64,
}

impl Clock {
    /// The timeline of the last mark.
    pub(super) fn id(&self) -> Option<&str> {
        self.last.as_ref().map(|last| &*last.id)
    }

    /// When the last mark was made.
    pub(super) fn read_at(&self) -> Option<Instant> {
        self.last.as_ref().map(|last| last.at)
    }

    pub(super) fn primary(&mut self, sight: &Sight) -> Option<Reading> {
        // Without a backlog its offset doesn't count its writes.
        sight.backlog.and_then(|_| self.mark(sight, false))
    }

    /// For a time in which the primary is silent. Only new writes show that a replica still hears it.
    pub(super) fn replica(&mut self, sight: &Sight) -> Option<Reading> {
        if sight.offset > self.last.as_ref().filter(|last| last.id == sight.id)?.offset {
            return self.mark(sight, true);
        }
        self.quiet_ms = self.quiet_ms.max(sight.time_ms);
        None
    }

    fn mark(&mut self, sight: &Sight, is_from_replica: bool) -> Option<Reading> {
        let is_joined = match &self.last {
            // A clock has been set back, or this node's is behind.
            Some(last) if sight.time_ms <= last.time_ms => return None,
            Some(last) if sight.id == last.id && sight.offset < last.offset => return None,
            Some(last) => {
                // A primary that returns may have taken writes that no replica saw. After a failover these are lost.
                let has_returned = sight.id == last.id && !is_from_replica && !self.is_from_replica;
                let known_ms = if has_returned { last.time_ms } else { last.time_ms.max(self.quiet_ms) };
                sight.time_ms <= known_ms + LONGEST_STEP
                    || (sight.id == last.id && sight.offset == last.offset)
            }
            None => false,
        };
        self.is_from_replica = is_from_replica;
        let Sight { id, time_ms, offset, at, .. } = sight.clone();
        Some(self.last.insert(Reading { id, time_ms, offset, at, is_joined }).clone())
    }
}
