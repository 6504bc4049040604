//! A daemon waits at least a second between its automatic failover attempts, and after a vote for another daemon.
//! So an attempt that fails at once isn't repeated in a loop, and the other daemon has time to be elected.
//!
//! Source: Redis's sample sentinel.conf, on `failover-timeout`, asks for a pause between two attempts. This daemon's
//! pause begins with a second and grows.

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

const SHORTEST_PAUSE: Duration = Duration::from_secs(1);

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
        let Fact::Event { event, .. } = seen.fact else { return Ok(()) };
        let Some(group) = &event.group else { return Ok(()) };
        let key = (d, group.as_str().to_owned());
        match event.name {
            "+switch-master" | "+reset-master" | "-monitor" => {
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
                let voted_for_other = self.voted_for_other.remove(&key);
                let last = self.last.insert(key, seen.at);
                let since = last.max(voted_for_other).filter(|_| !forced);
                if let Some(pause) =
                    since.map(|since| seen.at.since(since)).filter(|pause| *pause < SHORTEST_PAUSE)
                {
                    return Err(format!("d{d} tries {group} again after {pause:?}"));
                }
            }
            _ => {}
        }
        Ok(())
    }
}
