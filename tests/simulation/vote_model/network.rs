//! All messages that were ever sent. No message is removed: a daemon may receive it at any time, several
//! times or never. This models lost, repeated, late and reordered messages without a rule for each.

use std::collections::BTreeSet;

use vedette_engine::engine::state::ballot::Ballot;

/// Index of a daemon.
pub(crate) type Id = usize;

/// The id that a daemon has in messages.
pub(crate) fn name(id: Id) -> &'static str {
    ["a", "b", "c", "d", "e"][id]
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Network {
    /// Vote requests: candidate and epoch. Each goes to all daemons.
    pub(crate) requests: BTreeSet<(Id, u64)>,
    /// Replies: voter and vote. The candidate named in a reply may receive it even if another daemon asked.
    pub(crate) votes: BTreeSet<(Id, Ballot)>,
    /// Epochs in hellos.
    pub(crate) hellos: BTreeSet<u64>,
}

impl Network {
    pub(crate) fn request_votes(&mut self, from: Id, epoch: u64) {
        self.requests.insert((from, epoch));
    }

    /// A reply without a candidate has no effect.
    pub(crate) fn answer(&mut self, from: Id, vote: Ballot) {
        if vote.leader.is_some() {
            self.votes.insert((from, vote));
        }
    }

    pub(crate) fn hello(&mut self, epoch: u64) {
        self.hellos.insert(epoch);
    }

    /// The candidates that a daemon voted for at an epoch, as its messages show. A daemon that requests votes
    /// has voted for itself.
    pub(crate) fn votes_of(&self, voter: Id, epoch: u64) -> BTreeSet<&str> {
        let replies = self.votes.iter().filter(|(from, vote)| *from == voter && vote.epoch == epoch);
        let own = self.requests.contains(&(voter, epoch)).then(|| name(voter));
        replies.filter_map(|(_, vote)| vote.leader.as_deref()).chain(own).collect()
    }
}
