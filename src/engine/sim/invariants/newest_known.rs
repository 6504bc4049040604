//! A daemon makes a data node follow only the primary of the newest configuration that it knows.
//!
//! Source: Redis's Sentinel documentation, "Sentinel reconfiguration of instances outside the failover
//! procedure": an outdated Sentinel must not apply a configuration that is older than the one it knows. A
//! configuration no longer counts if the daemon that made it has forgotten it, or if no message has confirmed
//! it for a minute, or if its primary follows another node.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Invariant;
use crate::sim::facts::{Fact, Seen, address, canonical};
use crate::sim::plan::DaemonId;
use crate::types::time::Time;

#[derive(Debug, Default)]
pub(super) struct NewestKnown {
    newest: BTreeMap<(DaemonId, String), Known>,
}

#[derive(Debug)]
struct Known {
    epoch: u64,
    primary: String,
    confirmed_at: Time,
}

/// How long a configuration counts after its last confirmation.
const VALID: Duration = Duration::from_secs(55);

impl Invariant for NewestKnown {
    fn name(&self) -> &'static str {
        "data nodes follow the newest known primary"
    }

    fn check_fact(&mut self, seen: &Seen<'_>) -> Result<(), String> {
        let d = seen.daemon;
        match seen.fact {
            Fact::Started { .. } => {
                self.newest.retain(|(daemon, _), _| *daemon != d);
                self.learn_saved(seen);
                Ok(())
            }
            Fact::Forgot { group, .. } => {
                self.newest.retain(|(daemon, of), _| !seen.forgets(group, *daemon, of));
                Ok(())
            }
            Fact::Saved => {
                self.learn_saved(seen);
                Ok(())
            }
            Fact::HelloReceived(hello) => {
                self.learn(seen, &hello.group, hello.config_epoch, &hello.address);
                Ok(())
            }
            // A promotion counts even if it can't be saved.
            Fact::Event { event, known: Some(known) } if event.name == "+promoted-slave" => {
                self.learn(seen, known.name.as_str(), known.config_epoch, &address(known));
                Ok(())
            }
            // The configured node was a replica: its primary replaces it at the same epoch.
            Fact::Event { event, known: Some(known) } if event.name == "+switch-master" => {
                let mut to = event.payload.split(' ').skip(3);
                let newest = self.newest.get_mut(&(d, known.name.as_str().to_owned()));
                if let Some(newest) = newest.filter(|newest| newest.epoch <= known.config_epoch)
                    && let (Some(host), Some(port)) = (to.next(), to.next())
                {
                    newest.primary = format!("{}:{port}", canonical(host));
                }
                Ok(())
            }
            Fact::Slaveof { group, node, target: Some(target), replicas, .. } => {
                let attempt = seen.ledger.current(d, group);
                let hands_over = attempt
                    .and_then(|attempt| attempt.handover.as_ref())
                    .is_some_and(|(old, new)| old == node && new == target);
                match self.newest.get(&(d, group.clone())) {
                    // The first step of a planned switchover is allowed if it demotes the newest primary, or
                    // if its epoch is newer. In the second case an administrator requested it from a daemon that
                    // could not confirm the newest primary.
                    Some(newest)
                        if hands_over
                            && (newest.primary == *node
                                || attempt.is_some_and(|attempt| attempt.epoch > newest.epoch)) =>
                    {
                        Ok(())
                    }
                    Some(Known { epoch, primary, confirmed_at })
                        if primary != target
                            && !replicas.contains(primary)
                            && seen.at.since(*confirmed_at) < VALID
                            && !seen.ledger.contested(group, *epoch)
                            && !seen.ledger.leader_forgot(group, *epoch) =>
                    {
                        Err(format!(
                            "d{d} makes {node} follow {target}, but knows primary {primary} of epoch {epoch}"
                        ))
                    }
                    Some(_) | None => Ok(()),
                }
            }
            Fact::Slaveof { .. }
            | Fact::Event { .. }
            | Fact::HelloSent(_)
            | Fact::Asked { .. }
            | Fact::Opinion { .. }
            | Fact::Voted { .. }
            | Fact::Forced { .. }
            | Fact::VotedForSelf { .. }
            | Fact::AddressSent { .. }
            | Fact::EpochSent { .. } => Ok(()),
        }
    }
}

impl NewestKnown {
    fn learn_saved(&mut self, seen: &Seen<'_>) {
        for group in seen.known_groups() {
            self.learn(seen, group.name.as_str(), group.config_epoch, &address(group));
        }
    }

    fn learn(&mut self, seen: &Seen<'_>, group: &str, epoch: u64, address: &str) {
        let new = || Known { epoch, primary: address.to_owned(), confirmed_at: seen.at };
        let newest = self.newest.entry((seen.daemon, group.to_owned())).or_insert_with(new);
        if epoch > newest.epoch {
            *newest = new();
        } else if epoch == newest.epoch && address == newest.primary {
            newest.confirmed_at = seen.at;
        }
    }
}
