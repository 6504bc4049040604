//! The proxies of a group, which hold their clients during a planned switchover.

use std::collections::{BTreeMap, BTreeSet};

use super::addresses::Address;
use crate::types::time::Time;

/// At most this many proxies' lists of clients are kept and logged for one switchover.
const MAX_UNMOVED: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct Forwarders {
    /// The running proxies, by their ids.
    pub(crate) registered: BTreeMap<String, Registration>,
    /// The number of the last attempt. An attempt is a [`Notice`] followed by a [`Hold`].
    pub(crate) attempt: u64,
    pub(crate) attempt_at: Time,
    /// A hold that begins after this time is the last one of its switchover.
    pub(crate) attempts_until: Option<Time>,
    /// The server at which the proxies load their clients' scripts.
    pub(crate) next_primary: Option<Address>,
    pub(crate) notice: Option<Notice>,
    pub(crate) hold: Option<Hold>,
    /// The clients that the last hold couldn't move, with one line for each proxy.
    pub(crate) unmoved: Vec<String>,
    /// The epochs before and after the last switchover that this daemon has led without a loss.
    pub(crate) handed_over: Option<(u64, u64)>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Registration {
    pub(crate) asked_at: Time,
    /// Until when the proxy counts as running.
    pub(crate) until: Time,
    /// False for a proxy of version 0.1.1, which only knows holds.
    pub(crate) takes_notice: bool,
}

/// The proxies prepare for a hold, while their clients go on working.
#[derive(Debug)]
pub(crate) struct Notice {
    /// The proxies that are not ready yet.
    pub(crate) awaited: BTreeSet<String>,
    /// The earliest and the latest start of the hold.
    pub(crate) lasts_until: Time,
    pub(crate) waits_until: Time,
}

#[derive(Debug)]
pub(crate) struct Hold {
    /// The epoch of the primary whose clients are held.
    pub(crate) epoch: u64,
    /// The proxies that have not confirmed yet.
    pub(crate) awaited: BTreeSet<String>,
    pub(crate) waits_until: Time,
    /// A proxy with busy clients may ask for another attempt.
    pub(crate) is_repeatable: bool,
    /// A proxy has done so.
    pub(crate) is_declined: bool,
    /// The proxies that have asked for the second step, and have not ended it yet.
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
        self.registered.retain(|_, registration| now < registration.until);
    }

    /// Whether a proxy is known to be running and to take part in the present attempt.
    pub(crate) fn is_attentive(&self, id: &str) -> bool {
        self.registered.get(id).is_some_and(|it| it.takes_notice && it.asked_at >= self.attempt_at)
    }

    pub(crate) fn note_unmoved(&mut self, id: &str, clients: &str) {
        if self.unmoved.len() < MAX_UNMOVED {
            self.unmoved.push(format!("proxy '{id}': {clients}"));
        }
    }
}
