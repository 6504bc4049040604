//! A daemon gives at most one vote per group and epoch, also across restarts. A vote that couldn't be saved
//! is lost with the process. So a process that can't write its file at its start gives no vote for ten
//! seconds.
//!
//! Source: Redis's Sentinel documentation, "Configuration epochs": a Sentinel votes once per epoch; Raft
//! (Ongaro and Ousterhout 2014), section 5.2: `votedFor` is kept on stable storage.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Invariant;
use crate::sim::facts::{Fact, Seen};
use crate::sim::plan::DaemonId;
use crate::types::time::Time;

/// How long a process gives no vote if it can't write its file at its start.
const NO_VOTE: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct OneVote {
    /// Start times of processes that couldn't write their file.
    started_without_disk: BTreeMap<DaemonId, Time>,
    given: BTreeMap<(DaemonId, String, u64), String>,
}

impl Invariant for OneVote {
    fn name(&self) -> &'static str {
        "one vote per group and epoch"
    }

    fn check_fact(&mut self, seen: &Seen<'_>) -> Result<(), String> {
        // A daemon that lost a vote may vote again. The ledger records what this allows.
        if let Fact::Forgot { group, .. } = seen.fact {
            self.given.retain(|(daemon, of, _), _| !seen.forgets(group, *daemon, of));
        }
        if let Fact::Started { .. } = seen.fact {
            self.started_without_disk.remove(&seen.daemon);
            self.started_without_disk.extend(seen.write_failed.then_some((seen.daemon, seen.at)));
        }
        let Some((group, leader, epoch)) = vote(seen.fact) else { return Ok(()) };
        let forced = seen.ledger.current(seen.daemon, group).is_some_and(|attempt| attempt.forced);
        let early =
            self.started_without_disk.get(&seen.daemon).is_some_and(|start| seen.at.since(*start) < NO_VOTE);
        if early && !forced {
            return Err(format!(
                "d{} votes for {leader} in {group}, but may have lost a vote with its last process",
                seen.daemon
            ));
        }
        if seen.ledger.forgot_vote(seen.daemon, group, epoch) {
            return Ok(());
        }
        let first =
            self.given.entry((seen.daemon, group.to_owned(), epoch)).or_insert_with(|| leader.to_owned());
        if first == leader {
            return Ok(());
        }
        Err(format!(
            "d{} votes for {leader} in epoch {epoch} of {group}, but voted for {first} before",
            seen.daemon
        ))
    }
}

/// The vote in a fact: group, candidate, epoch. A daemon has voted for itself when it asks others for their
/// votes.
pub(crate) fn vote(fact: &Fact) -> Option<(&str, &str, u64)> {
    match fact {
        Fact::Voted { group, leader: Some(leader), epoch }
        | Fact::Asked { group, candidate: Some(leader), epoch, .. } => Some((group, leader, *epoch)),
        Fact::Event { .. }
        | Fact::Asked { .. }
        | Fact::Voted { .. }
        | Fact::Started { .. }
        | Fact::Saved
        | Fact::Slaveof { .. }
        | Fact::HelloSent(_)
        | Fact::HelloReceived(_)
        | Fact::Forgot { .. }
        | Fact::Opinion { .. }
        | Fact::Forced { .. }
        | Fact::VotedForSelf { .. }
        | Fact::AddressSent { .. }
        | Fact::EpochSent { .. } => None,
    }
}
