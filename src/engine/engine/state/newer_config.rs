//! Newer configurations that hellos name, and what other sources say about them.

use super::addresses::Address;
use crate::types::time::Time;

/// A hello named a data node as the group's primary, at a later epoch than that of this daemon's
/// configuration.
#[derive(Clone, Debug)]
pub(crate) struct NewerConfig {
    /// The id in the hello.
    pub(crate) from: String,
    pub(crate) epoch: u64,
    /// When the last such hello came.
    pub(crate) heard_at: Time,
}

/// The verification of such hellos. It lasts until a newer configuration is confirmed or denied.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Inquiry {
    pub(crate) opened_at: Time,
    /// When a hello last named a newer configuration.
    pub(crate) heard_at: Time,
}

/// A majority of all daemons reply that they hold another primary, at an earlier epoch.
#[derive(Clone, Debug)]
pub(crate) struct Outvoted {
    /// The id of one of these daemons.
    pub(crate) from: String,
    pub(crate) to: Address,
    pub(crate) since: Time,
    /// When its replies last showed this.
    pub(crate) seen_at: Time,
}

/// The configuration that a peer holds, from its own replies.
#[derive(Clone, Debug, Default)]
pub(crate) struct PeerConfig {
    pub(crate) asked_at: Option<Time>,
    /// When the last questions were answered in full.
    pub(crate) answered_at: Option<Time>,
    pub(crate) epoch: u64,
    /// Host and port of the primary. `None` if the peer doesn't monitor the group.
    pub(crate) primary: Option<(String, u16)>,
    /// It is replacing the primary.
    pub(crate) fails_over: bool,
    /// Its attempt to replace the primary is not elected yet.
    pub(crate) seeks_votes: bool,
    /// Its primary is down or disconnected.
    pub(crate) doubts: bool,
    /// An administrator has chosen its primary with OVERWRITE.
    pub(crate) overwrites: bool,
}

impl PeerConfig {
    /// Whether a full answer came at or after that time.
    pub(crate) fn is_answered_since(&self, at: Time) -> bool {
        self.answered_at.is_some_and(|answered_at| answered_at >= at)
    }
}
