//! What the follower knows of the store: its last listing, and what it has stored since.

use crate::catalog::Snapshot;
use crate::stream::Position;
use crate::stream::history::Index;
use crate::stream::lineage::Document;
use crate::stream::plan::Plan;
use crate::stream::segment::Segment;
use crate::types::restorable::Restorable;

#[derive(Default)]
pub(super) struct Ledger {
    pub(super) is_read: bool,
    pub(super) snapshots: Vec<Snapshot>,
    index: Index,
    /// What has been stored since the present listing began.
    recent: Option<Index>,
    /// `None` after each change.
    state: Option<State>,
}

#[derive(Clone)]
pub(super) struct State {
    pub(super) restorable: Option<Restorable>,
    /// No snapshot leads to the newest segments.
    pub(super) needs_snapshot: bool,
}

impl Ledger {
    pub(super) fn has_document(&self, document: &Document) -> bool {
        self.index.has_document(document)
    }

    pub(super) fn is_owned(&self, id: &str, owner: Option<&str>) -> bool {
        self.index.is_owned(id, owner)
    }

    pub(super) fn add_document(&mut self, document: &Document) {
        self.recent.iter_mut().chain([&mut self.index]).for_each(|index| index.add_document(document));
    }

    pub(super) fn add_segment(&mut self, id: &str, segment: Segment) {
        self.recent.iter_mut().chain([&mut self.index]).for_each(|index| index.add_segment(id, segment));
        self.state = None;
    }

    pub(super) fn begin_listing(&mut self) {
        self.recent = Some(Index::default());
    }

    /// `None` if it has failed.
    pub(super) fn end_listing(&mut self, listed: Option<(Vec<Snapshot>, Index)>) {
        let recent = self.recent.take();
        if let Some((snapshots, mut index)) = listed {
            index.add_all(recent.unwrap_or_default());
            *self = Self { is_read: true, snapshots, index, recent: None, state: None };
        }
    }

    pub(super) fn state(&mut self, owner: Option<&str>) -> State {
        let calculate = || {
            let plan = Plan::new(&self.index, &self.snapshots);
            let needs_snapshot =
                plan.newest_unreachable(Some(owner)).is_some_and(|time| time > plan.newest_ms());
            State { restorable: plan.restorable(), needs_snapshot }
        };
        self.state.get_or_insert_with(calculate).clone()
    }

    /// See [`Plan::starts`].
    pub(super) fn starts(&self, slots: &[String]) -> Vec<Vec<(Position, bool)>> {
        Plan::new(&self.index, &self.snapshots).starts(slots)
    }
}
