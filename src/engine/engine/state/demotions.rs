//! Old primaries that are being made replicas, and how their data compare with the new primary's.

use std::collections::BTreeMap;

use crate::protocol::history::{History, ReplId};
use crate::types::rescue::Saved;
use crate::types::time::Time;

/// By `host:port`. They outlast a switch, which makes all instances anew.
pub(crate) type Demotions = BTreeMap<String, Demotion>;

/// Where a node's data end, by one reply to INFO.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) id: ReplId,
    /// The history that `id` continues, and the last offset of that history which the node has.
    pub(crate) previous: Option<ReplId>,
    pub(crate) fork: Option<u64>,
    pub(crate) offset: u64,
    pub(crate) is_empty: bool,
    pub(crate) is_loading: bool,
}

impl Position {
    pub(crate) const fn new(history: &History, fork: Option<u64>, is_loading: bool) -> Self {
        let History { id, previous, offset, keys, .. } = *history;
        Self { id, previous, fork, offset, is_empty: keys == 0, is_loading }
    }

    /// The bytes of the replication stream that this node has and `primary` lacks. `None` if their histories can't be
    /// compared.
    pub(crate) fn beyond(&self, primary: &Self) -> Option<u64> {
        let common = if primary.previous == Some(self.id) {
            primary.fork?
        } else if self.previous == Some(primary.id) {
            self.fork?
        } else if self.previous.is_some() && self.previous == primary.previous {
            self.fork?.min(primary.fork?)
        } else {
            return self.is_empty.then_some(0);
        };
        Some(self.offset.saturating_sub(common))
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

#[cfg(test)]
mod tests {
    use super::*;

    fn position(id: u8, forked: Option<(u8, u64)>, offset: u64) -> Position {
        let (previous, fork) = forked.map(|(id, fork)| ([id; 20], fork)).unzip();
        Position { id: [id; 20], previous, fork, offset, is_empty: false, is_loading: false }
    }

    #[test]
    fn the_loss_counts_from_the_last_common_offset() {
        let primary = position(2, Some((1, 100)), 900);
        for (old, expected, case) in [
            (position(1, None, 130), Some(30), "it was cut off"),
            (position(1, Some((9, 5)), 100), Some(0), "it handed over"),
            (position(3, Some((1, 80)), 85), Some(5), "it restarted from an older snapshot"),
            (position(3, Some((1, 120)), 125), Some(25), "it restarted from a newer snapshot"),
            (position(3, Some((2, 500)), 507), Some(7), "it was promoted by hand"),
            (position(3, None, 0), None, "it restarted from an append-only file"),
            (position(8, Some((9, 5)), 50), None, "it missed two failovers"),
            (Position { is_empty: true, ..position(3, None, 0) }, Some(0), "it restarted without data"),
        ] {
            assert_eq!(old.beyond(&primary), expected, "{case}");
        }
        assert_eq!(position(1, None, 5).beyond(&position(2, None, 9)), None, "neither continues a history");
    }
}
