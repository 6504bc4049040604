//! What people have decided about the nodes of a group, and what the daemon needs to carry it out.

use std::collections::BTreeSet;

use super::addresses::Address;
use crate::types::time::Time;

#[derive(Debug, Default)]
pub(crate) struct Decisions {
    /// With votes: this daemon's last promotion after which it reconfigures all nodes at once.
    pub(crate) promotion: Option<Promotion>,
    /// The nodes that SENTINEL DETACH has named, and until when they aren't discovered.
    pub(crate) detached: Vec<(Address, Time)>,
}

#[derive(Debug)]
pub(crate) struct Promotion {
    pub(crate) epoch: u64,
    /// An administrator has requested it with OVERWRITE.
    pub(crate) overwrites: bool,
    /// Nodes that answer later are reconfigured by the usual rules.
    pub(crate) until: Time,
    /// The replicas that follow the new primary, or were sent SLAVEOF.
    pub(crate) done: BTreeSet<String>,
}

impl Decisions {
    /// Until when the node at this address isn't discovered. `None` if it was not detached.
    pub(crate) fn detached_until(&self, at: &Address) -> Option<Time> {
        self.detached.iter().find(|(address, _)| address.same(at)).map(|(_, until)| *until)
    }

    /// Whether an administrator has chosen the primary of this epoch with OVERWRITE, on this daemon.
    pub(crate) fn overwrites_at(&self, epoch: u64) -> bool {
        self.promotion.as_ref().is_some_and(|it| it.overwrites && it.epoch == epoch)
    }
}
