//! The rules of the vote, as pure functions. The model checker calls them, too.

use crate::protocol::hello::ABSURD_EPOCH;

/// One message raises the current epoch by at most this much. Otherwise a single message could set the
/// highest epoch, after which no election is possible.
pub const MAX_RAISE: u64 = 1_000;

/// The last vote that a daemon gave in one group.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ballot {
    /// The id of the daemon that got the vote. It is lost at a restart.
    pub leader: Option<String>,
    /// The epoch of the vote. 0 if there was none. It survives a restart.
    pub epoch: u64,
}

/// The result of a request for a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cast {
    /// The request brought a later epoch, which must be saved.
    pub new_epoch: bool,
    /// The vote was given, and must be saved.
    pub voted: bool,
}

impl Ballot {
    /// The vote as it is known after a restart: only its epoch.
    #[must_use]
    pub const fn restored(epoch: u64) -> Self {
        Self { leader: None, epoch }
    }

    /// A daemon requests this daemon's vote for `candidate` at `epoch`. It gets the vote if that is still
    /// free: there is one vote for each epoch, first come, first served. There is none in a past epoch, nor
    /// in one that is further ahead than [`MAX_RAISE`].
    pub fn cast(&mut self, current_epoch: &mut u64, epoch: u64, candidate: &str) -> Cast {
        let new_epoch = raise(current_epoch, epoch);
        let voted = self.epoch < epoch && *current_epoch == epoch;
        if voted {
            *self = Self { leader: Some(candidate.to_owned()), epoch };
        }
        Cast { new_epoch, voted }
    }

    /// Gives the vote at that epoch to no candidate, if it is still free.
    pub fn abstain(&mut self, current_epoch: &mut u64, epoch: u64) -> Cast {
        let new_epoch = raise(current_epoch, epoch);
        if self.epoch < epoch && *current_epoch == epoch {
            *self = Self::restored(epoch);
        }
        Cast { new_epoch, voted: false }
    }

    /// Whether this is a vote for that candidate at that epoch.
    #[must_use]
    pub fn is_for(&self, candidate: &str, epoch: u64) -> bool {
        self.epoch == epoch && self.leader.as_deref() == Some(candidate)
    }
}

/// The epoch of an attempt that begins now. Epochs stop at `ABSURD_EPOCH`: further attempts at that epoch get
/// no votes, not even this daemon's own, and fail.
#[must_use]
pub fn next(current_epoch: u64) -> u64 {
    current_epoch.saturating_add(1).min(ABSURD_EPOCH)
}

/// Raises the current epoch to `heard`, by at most [`MAX_RAISE`]. Returns whether `heard` was higher.
pub fn raise(current_epoch: &mut u64, heard: u64) -> bool {
    let higher = heard > *current_epoch;
    *current_epoch = (*current_epoch).max(heard.min(current_epoch.saturating_add(MAX_RAISE)));
    higher
}

/// The number of votes for a candidate: this daemon's own, and those that peers reported.
pub fn votes<'a>(
    own: &Ballot,
    reported: impl Iterator<Item = &'a Ballot>,
    candidate: &str,
    epoch: u64,
) -> usize {
    usize::from(own.is_for(candidate, epoch))
        + reported.filter(|ballot| ballot.is_for(candidate, epoch)).count()
}

/// More than half of all known daemons: `peers` and this one, including those that are down.
#[must_use]
pub const fn majority(peers: usize) -> usize {
    peers.div_ceil(2) + 1
}

/// Votes that a daemon needs to lead a failover: a majority, and at least the quorum.
#[must_use]
pub fn needed(peers: usize, quorum: u32) -> usize {
    majority(peers).max(usize::try_from(quorum).unwrap_or(usize::MAX))
}
