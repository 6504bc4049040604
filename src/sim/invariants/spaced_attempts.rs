//! A daemon waits twice the failover-timeout between its automatic failover attempts, so that a group without
//! a suitable replica isn't disturbed all the time. After a vote for another daemon it waits for that
//! daemon's election first.
//!
//! Source: Redis's sample sentinel.conf, on `failover-timeout`: the time needed to restart a failover after a
//! previous one was tried by a given Sentinel is two times the failover timeout.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Invariant;
use crate::sim::facts::{Fact, Seen};
use crate::sim::plan::DaemonId;
use crate::types::time::Time;

#[derive(Debug, Default)]
pub(super) struct SpacedAttempts {
    last: BTreeMap<(DaemonId, String), Time>,
    /// The first vote for another daemon since the last attempt.
    voted_for_other: BTreeMap<(DaemonId, String), Time>,
}

/// Maximum duration of an election.
const ELECTION: Duration = Duration::from_secs(9);

impl Invariant for SpacedAttempts {
    fn name(&self) -> &'static str {
        "failover attempts are spaced"
    }

    fn check_fact(&mut self, seen: &Seen<'_>) -> Result<(), String> {
        let d = seen.daemon;
        if let Fact::Started { .. } = seen.fact {
            self.last.retain(|(daemon, _), _| *daemon != d);
            self.voted_for_other.retain(|(daemon, _), _| *daemon != d);
        }
        let Fact::Event { event, known } = seen.fact else { return Ok(()) };
        let Some(group) = &event.group else { return Ok(()) };
        let key = (d, group.as_str().to_owned());
        match event.name {
            "+switch-master" | "+reset-master" | "-monitor" | "-failover-abort-no-good-slave" => {
                self.last.remove(&key);
                self.voted_for_other.remove(&key);
            }
            // In a further election of the same attempt a daemon votes for itself again.
            "+vote-for-leader" => {
                let own = seen.saved.my_id.as_ref().is_some_and(|id| event.payload.starts_with(id.as_str()));
                if !own {
                    self.voted_for_other.entry(key).or_insert(seen.at);
                }
            }
            "+try-failover" => {
                let forced = seen.ledger.current(d, &key.1).is_some_and(|attempt| attempt.forced);
                let need = known.as_ref().map(|known| known.failover_timeout * 2);
                let voted_for_other = self.voted_for_other.remove(&key);
                let last = self.last.insert(key, seen.at);
                let Some(need) = need.filter(|_| !forced) else { return Ok(()) };
                for (since, need) in [(last, need), (voted_for_other, need.min(ELECTION))] {
                    if let Some(since) = since.filter(|since| seen.at.since(*since) < need) {
                        return Err(format!("d{d} tries {group} again after {:?}", seen.at.since(since)));
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}
