//! Old primaries that are being made replicas, and how their data compare with the new primary's.

use std::collections::BTreeMap;

use crate::protocol::copy::{DataCopy, Excess};
use crate::protocol::history::ReplId;
use crate::types::rescue::Saved;
use crate::types::time::Time;

/// By `host:port`. They outlast a switch, which makes all instances anew.
pub(crate) type Demotions = BTreeMap<String, Demotion>;

/// Where a node's data end, by one reply to INFO.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) id: ReplId,
    /// The history that `id` continues.
    pub(crate) previous: Option<ReplId>,
    pub(crate) offset: u64,
    /// `None` while the node loads its data.
    pub(crate) copy: Option<DataCopy>,
}

impl Position {
    pub(crate) const fn is_loading(&self) -> bool {
        self.copy.is_none()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.copy.is_some_and(|copy| copy.has_nothing())
    }

    /// What this node has and `primary` lacks.
    pub(crate) fn beyond(&self, primary: &Self) -> Excess {
        self.copy.zip(primary.copy).map_or(Excess::Unknown, |(own, other)| own.beyond(&other))
    }
}

#[derive(Debug)]
pub(crate) struct Demotion {
    /// The process, and the history that it continued. A later promotion of the same process changes that history.
    pub(crate) term: (String, Option<ReplId>),
    pub(crate) position: Position,
    /// `position` is from a reply that was requested during the comparison, or after the release.
    pub(crate) is_measured: bool,
    pub(crate) stage: Stage,
    /// When the stage began.
    pub(crate) since: Time,
    /// The snapshot was requested, and there is no answer yet.
    pub(crate) is_fetching: bool,
    pub(crate) saved: Option<Saved>,
}

impl Demotion {
    pub(crate) const fn release(&mut self, now: Time) {
        (self.stage, self.since, self.is_measured) = (Stage::Released, now, false);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// New replies to INFO will show whether a snapshot is needed.
    Comparing,
    /// The node stays a primary until its snapshot is saved.
    Rescuing,
    /// The node may be demoted. The next reply to INFO shows its last offset.
    Released,
    Reported,
}
