//! The groups whose primaries went down together.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::types::ids::GroupId;
use crate::types::time::Time;

/// Primaries that go down within this time after the first one count as one outage.
const TOGETHER: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(crate) struct Outages {
    since: Time,
    groups: BTreeSet<GroupId>,
}

impl Outages {
    pub(crate) fn note(&mut self, group: GroupId, now: Time) {
        if now.since(self.since) > TOGETHER {
            *self = Self { since: now, groups: BTreeSet::new() };
        }
        self.groups.insert(group);
    }

    /// How many primaries went down in the last outage, besides the first.
    pub(crate) fn further(&self) -> u32 {
        u32::try_from(self.groups.len().saturating_sub(1)).unwrap_or(u32::MAX)
    }
}
