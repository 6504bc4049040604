//! A daemon saves votes, epochs and primaries before it sends them.
//!
//! Exception: in a planned switchover the old primary follows the candidate before the promotion is saved.
//! That promises nothing: a daemon that finds the group in this state fails it over.
//!
//! Exception: a daemon that can't write its file continues without saving, as redis-sentinel does.
//!
//! Source: Redis's Sentinel documentation, "Sentinel persistent state": the state is written before it is
//! acted upon, so that a Sentinel may stop at any time; Raft, figure 2: "updated on stable storage before
//! responding".

use std::collections::BTreeSet;

use super::Invariant;
use crate::sim::facts::{Fact, Seen, address, canonical, group};
use crate::sim::plan::DaemonId;

/// While a daemon adopts a newer configuration, it may still send clients to an earlier primary.
/// [`super::epochs_rise`] checks that its answers never return to an older epoch.
#[derive(Debug, Default)]
pub(super) struct SavedBeforeSent {
    /// Each primary that was ever in a daemon's file, by daemon and group.
    saved: BTreeSet<(DaemonId, String, String)>,
    /// Primaries that the running process follows although they couldn't be saved.
    in_memory: BTreeSet<(DaemonId, String, String)>,
    /// Groups that were removed, and possibly added again, since the last write: only the administrator's settings
    /// are known.
    by_hand: BTreeSet<(DaemonId, String)>,
}

impl Invariant for SavedBeforeSent {
    fn name(&self) -> &'static str {
        "saved before it is sent"
    }

    fn check_fact(&mut self, seen: &Seen<'_>) -> Result<(), String> {
        let d = seen.daemon;
        let file_changed = matches!(seen.fact, Fact::Started { .. } | Fact::Saved);
        for group in seen.saved.groups.iter().filter(|_| file_changed) {
            self.saved.insert((d, group.name.as_str().to_owned(), address(group)));
        }
        if file_changed {
            self.by_hand.retain(|(daemon, group)| *daemon != d || seen.was_removed(group));
        }
        if let Fact::Started { .. } = seen.fact {
            self.in_memory.retain(|(daemon, ..)| *daemon != d);
        }
        if let Fact::Forgot { group: Some(group), .. } = seen.fact {
            self.by_hand.insert((d, group.clone()));
        }
        let by_hand = |name: &str| self.by_hand.contains(&(d, name.to_owned()));
        let saved = |name: &str| group(seen.saved, name);
        let not_below = |what: &str, name: &str, sent: u64, held: u64| {
            if sent <= held || seen.write_failed {
                return Ok(());
            }
            Err(format!("d{d} sends {what} {sent} of {name}, its file has {held}"))
        };
        match seen.fact {
            // The vote was given before the daemon lost its state; the answer leaves late.
            Fact::Voted { group, epoch, .. } if seen.ledger.forgot_vote(d, group, *epoch) => Ok(()),
            Fact::Voted { group, epoch, .. } => {
                not_below("a vote of epoch", group, *epoch, saved(group).map_or(0, |g| g.leader_epoch))
            }
            Fact::Asked { group, epoch, candidate, .. } => {
                not_below("a request of epoch", group, *epoch, seen.saved.current_epoch)?;
                if candidate.is_none() {
                    return Ok(());
                }
                let voted = saved(group).map_or(0, |g| g.leader_epoch);
                not_below("a request that rests on its own vote of epoch", group, *epoch, voted)
            }
            Fact::HelloSent(hello) => {
                not_below("a hello of epoch", &hello.group, hello.current_epoch, seen.saved.current_epoch)?;
                let Some(saved) = saved(&hello.group).filter(|_| !seen.write_failed) else { return Ok(()) };
                not_below("a configuration of epoch", &hello.group, hello.config_epoch, saved.config_epoch)?;
                // Epoch 0 is the administrator's own configuration.
                let same_epoch = hello.config_epoch > 0 && hello.config_epoch == saved.config_epoch;
                if same_epoch && hello.address != address(saved) {
                    return Err(format!(
                        "d{d} publishes {} as the primary of {}, its file has {}",
                        hello.address,
                        hello.group,
                        address(saved)
                    ));
                }
                Ok(())
            }
            Fact::Slaveof { group, target: None, .. } => {
                let epoch = seen.ledger.current(d, group).map_or(0, |attempt| attempt.epoch);
                not_below("a promotion in epoch", group, epoch, seen.saved.current_epoch)
            }
            Fact::Slaveof { group, node, target: Some(target), .. } => {
                let held = saved(group).map(address);
                let handover = seen.ledger.current(d, group).and_then(|attempt| attempt.handover.as_ref());
                let given = handover
                    .is_some_and(|(old, new)| held.as_ref() == Some(old) && old == node && new == target);
                if given || held.as_ref() == Some(target) || seen.write_failed {
                    return Ok(());
                }
                Err(format!(
                    "d{d} makes {node} follow {target} in {group}, its file has the primary {held:?}"
                ))
            }
            // The next write may already hold a newer configuration that the daemon is adopting. The daemon
            // may then still follow this primary after that write.
            Fact::AddressSent { group, address } if by_hand(group) => {
                self.in_memory.insert((d, group.clone(), address.clone()));
                Ok(())
            }
            Fact::AddressSent { group, address: sent } => {
                let held = saved(group).map(address);
                let known = (d, group.clone(), sent.clone());
                let followed = self.saved.contains(&known) || self.in_memory.contains(&known);
                // A group that isn't in the file yet has only the administrator's settings.
                if held.is_none() || followed || seen.write_failed {
                    return Ok(());
                }
                Err(format!("d{d} sends clients of {group} to {sent}, its file has the primary {held:?}"))
            }
            Fact::Event { event, .. } if event.name == "+switch-master" => {
                let words: Vec<&str> = event.payload.split(' ').collect();
                let [name, _, _, ip, port] = words[..] else { return Err(event.payload.clone()) };
                let new = format!("{}:{port}", canonical(ip));
                let held = saved(name).map(address);
                if seen.write_failed {
                    self.in_memory.insert((d, name.to_owned(), new));
                    return Ok(());
                }
                if held == Some(new) {
                    return Ok(());
                }
                Err(format!(
                    "d{d} publishes +switch-master {}, its file has the primary {held:?}",
                    event.payload
                ))
            }
            Fact::Event { .. }
            | Fact::Started { .. }
            | Fact::Saved
            | Fact::HelloReceived(_)
            | Fact::Forgot { .. }
            | Fact::Opinion { .. }
            | Fact::Forced { .. }
            | Fact::VotedForSelf { .. }
            | Fact::EpochSent { .. } => Ok(()),
        }
    }
}
