//! The forwarders of a group, which hold their clients during a planned switchover.

use std::collections::{BTreeMap, BTreeSet};

use super::addresses::Address;
use crate::types::time::Time;

#[derive(Debug, Default)]
pub(crate) struct Forwarders {
    /// Until when each forwarder counts as running, by its id.
    pub(crate) registered: BTreeMap<String, Time>,
    /// The number of the last hold.
    pub(crate) holds: u64,
    pub(crate) hold: Option<Hold>,
    /// The epochs before and after the last switchover that this daemon has led without a loss.
    pub(crate) handed_over: Option<(u64, u64)>,
}

#[derive(Debug)]
pub(crate) struct Hold {
    /// The epoch of the primary whose clients are held.
    pub(crate) epoch: u64,
    /// The forwarders that have not confirmed yet.
    pub(crate) awaited: BTreeSet<String>,
    pub(crate) waits_until: Time,
    /// The forwarders that have asked for the second step, and have not ended it yet.
    pub(crate) subscribing: BTreeSet<String>,
    /// From the second step on: the node at which they subscribe.
    pub(crate) candidate: Option<Address>,
    /// The second step lasts, so writes are paused and the candidate has all of them.
    pub(crate) is_still: bool,
    pub(crate) ends_at: Time,
}

impl Forwarders {
    /// The node whose clients must stay connected through its promotion.
    pub(crate) fn candidate(&self) -> Option<&Address> {
        self.hold.as_ref()?.candidate.as_ref()
    }

    pub(crate) fn forget_expired(&mut self, now: Time) {
        self.registered.retain(|_, until| now < *until);
    }
}
