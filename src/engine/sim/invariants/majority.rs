//! An elected daemon has the votes of a majority of the fleet, and at least as many as the quorum, in the
//! epoch of its attempt.
//!
//! Source: Redis's Sentinel documentation, "Quorum": a failover needs the authorization of the majority, and
//! of the quorum if that is larger.

use std::collections::{BTreeMap, BTreeSet};

use super::Invariant;
use super::one_vote::vote;
use crate::sim::facts::{Fact, Seen};
use crate::sim::plan::DaemonId;

#[derive(Debug, Default)]
pub(super) struct Majority {
    fleet: usize,
    /// Voters by group, epoch and candidate.
    votes: BTreeMap<(String, u64, String), BTreeSet<DaemonId>>,
    /// Votes of running daemons for themselves, by group and epoch. A new daemon can vote before its id is saved.
    own_votes: BTreeSet<(String, u64, DaemonId)>,
}

impl Invariant for Majority {
    fn name(&self) -> &'static str {
        "elected by a majority"
    }

    fn check_fact(&mut self, seen: &Seen<'_>) -> Result<(), String> {
        if let Fact::Started { fleet } = seen.fact {
            self.fleet = *fleet;
            self.own_votes.retain(|(_, _, daemon)| *daemon != seen.daemon);
        }
        if let Some((group, leader, epoch)) = vote(seen.fact) {
            self.votes.entry((group.to_owned(), epoch, leader.to_owned())).or_default().insert(seen.daemon);
        }
        if let Fact::VotedForSelf { group, epoch } = seen.fact {
            self.own_votes.insert((group.clone(), *epoch, seen.daemon));
        }
        let Fact::Event { event, known } = seen.fact else { return Ok(()) };
        if event.name != "+elected-leader" {
            return Ok(());
        }
        let (Some(known), Some(id)) = (known, &seen.saved.my_id) else { return Ok(()) };
        let Some(attempt) = seen.ledger.current(seen.daemon, known.name.as_str()) else { return Ok(()) };
        if attempt.forced {
            return Ok(());
        }
        let key = (known.name.as_str().to_owned(), attempt.epoch, id.as_str().to_owned());
        if self.own_votes.contains(&(key.0.clone(), attempt.epoch, seen.daemon)) {
            self.votes.entry(key.clone()).or_default().insert(seen.daemon);
        }
        let have = self.votes.get(&key).map_or(0, BTreeSet::len);
        // Sentinel computes the majority from the known daemons. A daemon that lost its list of peers counts
        // only those that it has discovered again.
        let fleet =
            if seen.ledger.ever_forgot(seen.daemon) { known.known_sentinels.len() + 1 } else { self.fleet };
        let need = (fleet / 2 + 1).max(usize::try_from(known.quorum).unwrap_or(usize::MAX));
        if have >= need {
            return Ok(());
        }
        Err(format!(
            "d{} is elected in epoch {} of {} by {have} votes of {need}",
            seen.daemon, attempt.epoch, key.0
        ))
    }
}
