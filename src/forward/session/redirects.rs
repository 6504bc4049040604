//! The connections that CLIENT TRACKING names after REDIRECT.
//!
//! Their ids mean nothing to the next server, so a tracking connection is closed in a switchover. The one that receives
//! its invalidations must be closed too, because only then does a library empty its cache and ask for a new id.

use std::collections::BTreeSet;

/// With more, the oldest connections are forgotten.
const MAX_TARGETS: usize = 16_384;

/// A server gives its connections rising ids, so this order is that of their age.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ConnectionId {
    /// The server's number.
    pub(super) server: u64,
    pub(super) id: u64,
}

#[derive(Debug, Default)]
pub(super) struct Redirects(BTreeSet<ConnectionId>);

impl Redirects {
    pub(super) fn add(&mut self, target: ConnectionId) {
        self.0.insert(target);
        if self.0.len() > MAX_TARGETS {
            self.0.pop_first();
        }
    }

    pub(super) fn contains(&self, connection: ConnectionId) -> bool {
        self.0.contains(&connection)
    }
}
