//! At most one primary per group and configuration epoch, in the hellos, files and switches of all daemons.
//!
//! Source: Redis's Sentinel documentation, "Configuration epochs" and "Configuration propagation": the
//! configuration with the higher version wins, so no two may have the same version.

use std::collections::BTreeMap;

use super::Invariant;
use crate::sim::facts::{Fact, Seen, address};

#[derive(Debug, Default)]
pub(super) struct OnePrimary {
    primaries: BTreeMap<(String, u64), String>,
}

impl Invariant for OnePrimary {
    fn name(&self) -> &'static str {
        "one primary per group and epoch"
    }

    fn check_fact(&mut self, seen: &Seen<'_>) -> Result<(), String> {
        match seen.fact {
            Fact::HelloSent(hello) => self.commit(seen, &hello.group, hello.config_epoch, &hello.address),
            Fact::Saved | Fact::Started { .. } => {
                for group in &seen.saved.groups {
                    self.commit(seen, group.name.as_str(), group.config_epoch, &address(group))?;
                }
                Ok(())
            }
            Fact::Event { event, known: Some(known) } if event.name == "+switch-master" => {
                self.commit(seen, known.name.as_str(), known.config_epoch, &address(known))
            }
            Fact::Event { .. }
            | Fact::Slaveof { .. }
            | Fact::HelloReceived(_)
            | Fact::Asked { .. }
            | Fact::Forgot { .. }
            | Fact::Opinion { .. }
            | Fact::Voted { .. }
            | Fact::Forced { .. }
            | Fact::VotedForSelf { .. }
            | Fact::AddressSent { .. }
            | Fact::EpochSent { .. } => Ok(()),
        }
    }
}

impl OnePrimary {
    fn commit(&mut self, seen: &Seen<'_>, group: &str, epoch: u64, address: &str) -> Result<(), String> {
        // Epoch 0 is the administrator's own configuration.
        if epoch == 0 {
            return Ok(());
        }
        let first = self.primaries.entry((group.to_owned(), epoch)).or_insert_with(|| address.to_owned());
        let first = first.clone();
        if first == address || seen.ledger.contested(group, epoch) {
            return Ok(());
        }
        // A daemon that lost its file raises its epoch in steps, so it may hold a later configuration at an
        // earlier epoch for a moment.
        let later = (group.to_owned(), epoch + 1)..(group.to_owned(), u64::MAX);
        if self.primaries.range(later).any(|(_, primary)| primary == address) {
            return Ok(());
        }
        Err(format!(
            "d{} has {address} as the primary of {group} in epoch {epoch}, another daemon had {first}",
            seen.daemon
        ))
    }
}
