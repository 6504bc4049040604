//! What the failover policy last said about the primary, and what it needs to remember of an outage.

use std::time::Duration;

use crate::engine::policy::{Trouble, Verdict};
use crate::types::time::Time;

/// It is reset whenever the group gets a new primary.
#[derive(Debug, Default)]
pub(crate) struct Assessment {
    trouble: Option<Trouble>,
    verdict: Option<Verdict>,
    announced: Option<Verdict>,
    waiting_since: Option<Time>,
    peer_sighting: Option<PeerSighting>,
}

/// Another daemon had its last valid reply from the primary `age` before the time `at`.
#[derive(Clone, Copy, Debug)]
struct PeerSighting {
    at: Time,
    age: Duration,
}

impl Assessment {
    /// Why the primary counts as down.
    pub(crate) const fn trouble(&self) -> Option<Trouble> {
        self.trouble
    }

    pub(crate) const fn set_trouble(&mut self, trouble: Option<Trouble>) {
        self.trouble = trouble;
    }

    /// `None` while the primary isn't down.
    pub(crate) const fn verdict(&self) -> Option<&Verdict> {
        self.verdict.as_ref()
    }

    pub(crate) fn set_verdict(&mut self, verdict: Option<Verdict>) {
        self.verdict = verdict;
    }

    /// True once for each new verdict.
    pub(crate) fn is_news(&mut self) -> bool {
        std::mem::replace(&mut self.announced, self.verdict.clone()) != self.verdict
    }

    /// Whether a failover would promote a server now.
    pub(crate) fn can_promote(&self) -> bool {
        self.verdict().and_then(Verdict::promoted).is_some()
    }

    pub(crate) const fn waiting_since(&self) -> Option<Time> {
        self.waiting_since
    }

    /// The primary is down, and a server that could be promoted answers.
    pub(crate) fn start_wait(&mut self, now: Time) {
        self.waiting_since.get_or_insert(now);
    }

    /// The primary serves clients again.
    pub(crate) fn end_outage(&mut self) {
        self.announced = None;
        self.waiting_since = None;
        self.peer_sighting = None;
    }

    /// How long ago any other daemon last saw the primary.
    pub(crate) fn seen_by_peer_ago(&self, now: Time) -> Option<Duration> {
        self.peer_sighting.map(|seen| seen.age.saturating_add(now.since(seen.at)))
    }

    pub(crate) fn note_peer_sighting(&mut self, age: Duration, now: Time) {
        if self.seen_by_peer_ago(now).is_none_or(|known| age < known) {
            self.peer_sighting = Some(PeerSighting { at: now, age });
        }
    }
}

/// With Leases: why the committed process is no longer the primary, whatever replies at its address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DownEvidence {
    Restarted,
    /// Its container has exited.
    Ended,
    /// Its Pod no longer exists. The process may still run.
    Gone,
    /// The same, and a new Pod with its name has answered.
    Recreated,
}

impl DownEvidence {
    /// The value in a member's Lease.
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Restarted => "restarted",
            Self::Ended => "ended",
            Self::Gone | Self::Recreated => "gone",
        }
    }
}
