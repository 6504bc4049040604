//! A daemon that doesn't know the newest configuration must not demote that configuration's primary early. It
//! may do so after Sentinel's wait of four hello periods without a newer configuration.
//!
//! Source: Redis's Sentinel documentation, "Sentinel reconfiguration of instances outside the failover
//! procedure": a node in the wrong role is observed for some time before it is reconfigured.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Invariant;
use crate::sim::facts::{Fact, Seen, address};
use crate::sim::plan::DaemonId;

/// Four hello periods.
const WAIT: Duration = Duration::from_secs(8);

#[derive(Debug, Default)]
pub(super) struct EarlyDemotion {
    /// The newest configuration of each group, of all daemons: epoch and primary.
    newest: BTreeMap<String, (u64, String)>,
    /// The newest epoch that each daemon knows.
    known_epochs: BTreeMap<(DaemonId, String), u64>,
}

impl Invariant for EarlyDemotion {
    fn name(&self) -> &'static str {
        "no early demotion by an outdated daemon"
    }

    fn check_fact(&mut self, seen: &Seen<'_>) -> Result<(), String> {
        let d = seen.daemon;
        match seen.fact {
            Fact::Started { .. } => {
                self.known_epochs.retain(|(daemon, _), _| *daemon != d);
                self.commit_saved(seen);
            }
            Fact::Forgot { group, .. } => {
                self.known_epochs.retain(|(daemon, of), _| !seen.forgets(group, *daemon, of));
            }
            Fact::Saved => self.commit_saved(seen),
            Fact::HelloSent(hello) => self.commit(d, &hello.group, hello.config_epoch, &hello.address),
            Fact::HelloReceived(hello) => self.learn(d, &hello.group, hello.config_epoch),
            Fact::Event { event, known: Some(known) }
                if ["+promoted-slave", "+switch-master"].contains(&event.name) =>
            {
                self.commit(d, known.name.as_str(), known.config_epoch, &address(known));
            }
            Fact::Slaveof { group, node, target: Some(target), primary_for: Some(age), .. } => {
                let Some((epoch, newest)) = self.newest.get(group) else { return Ok(()) };
                let known_epoch = self.known_epochs.get(&(d, group.clone())).copied().unwrap_or(0);
                // A planned switchover demotes a healthy primary.
                let handover = seen.ledger.current(d, group).and_then(|attempt| attempt.handover.as_ref());
                if handover.is_some_and(|(old, new)| old == node && new == target) {
                    return Ok(());
                }
                let contested = seen.ledger.contested(group, *epoch);
                if node == newest && target != newest && known_epoch < *epoch && *age < WAIT && !contested {
                    return Err(format!(
                        "d{d} knows of epoch {known_epoch} and makes {node} follow {target}, {age:?} after it became the primary of \
                         epoch {epoch}"
                    ));
                }
            }
            Fact::Slaveof { .. }
            | Fact::Event { .. }
            | Fact::Asked { .. }
            | Fact::Opinion { .. }
            | Fact::Voted { .. }
            | Fact::Forced { .. }
            | Fact::VotedForSelf { .. }
            | Fact::AddressSent { .. }
            | Fact::EpochSent { .. } => {}
        }
        Ok(())
    }
}

impl EarlyDemotion {
    fn commit_saved(&mut self, seen: &Seen<'_>) {
        for group in &seen.saved.groups {
            self.renew(group.name.as_str(), group.config_epoch, &address(group));
        }
        for group in seen.known_groups() {
            self.learn(seen.daemon, group.name.as_str(), group.config_epoch);
        }
    }

    fn commit(&mut self, daemon: DaemonId, group: &str, epoch: u64, address: &str) {
        self.learn(daemon, group, epoch);
        self.renew(group, epoch, address);
    }

    fn renew(&mut self, group: &str, epoch: u64, address: &str) {
        let newest = self.newest.entry(group.to_owned()).or_insert_with(|| (epoch, address.to_owned()));
        if epoch > newest.0 {
            *newest = (epoch, address.to_owned());
        }
    }

    fn learn(&mut self, daemon: DaemonId, group: &str, epoch: u64) {
        let known_epoch = self.known_epochs.entry((daemon, group.to_owned())).or_insert(epoch);
        *known_epoch = epoch.max(*known_epoch);
    }
}
