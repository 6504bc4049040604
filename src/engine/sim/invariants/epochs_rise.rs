//! Epochs never decrease in what a daemon publishes, asks, answers or saves, also across restarts. The rule
//! doesn't apply to epochs that couldn't be saved.
//!
//! Source: Redis's Sentinel documentation, "Configuration epochs"; Raft, section 5.1: terms increase
//! monotonically.

use std::collections::BTreeMap;

use super::Invariant;
use crate::sim::facts::{Fact, Seen};
use crate::sim::plan::DaemonId;

#[derive(Debug, Default)]
pub(super) struct EpochsRise {
    highest: BTreeMap<(DaemonId, &'static str, String), u64>,
}

impl Invariant for EpochsRise {
    fn name(&self) -> &'static str {
        "epochs never decrease"
    }

    fn check_fact(&mut self, seen: &Seen<'_>) -> Result<(), String> {
        let d = seen.daemon;
        match seen.fact {
            Fact::Forgot { group: None, .. } => {
                self.highest.retain(|(daemon, ..), _| *daemon != d);
                Ok(())
            }
            // The daemon still knows its other groups and its own current epoch.
            Fact::Forgot { group: Some(group), .. } => {
                self.highest.retain(|(daemon, _, of), _| *daemon != d || of != group);
                Ok(())
            }
            Fact::HelloSent(hello) => {
                self.check_not_lower(d, "the current epoch of its hellos", "", hello.current_epoch)?;
                if seen.write_failed {
                    return Ok(());
                }
                self.check_not_lower(
                    d,
                    "the configuration epoch of its hellos",
                    &hello.group,
                    hello.config_epoch,
                )
            }
            Fact::Asked { epoch, candidate: None, .. } => {
                self.check_not_lower(d, "the epoch of its requests for opinions", "", *epoch)
            }
            Fact::Asked { group, epoch, candidate: Some(_), .. } => {
                self.check_not_lower(d, "the epoch of its requests for votes", group, *epoch)
            }
            Fact::Voted { group, epoch, .. } => {
                self.check_not_lower(d, "the epoch of its votes", group, *epoch)
            }
            Fact::EpochSent { group, config_epoch } if !seen.write_failed => {
                self.check_not_lower(d, "the configuration epoch sent to clients", group, *config_epoch)
            }
            Fact::Saved | Fact::Started { .. } => {
                self.check_not_lower(d, "the current epoch in its file", "", seen.saved.current_epoch)?;
                for group in seen.known_groups() {
                    let name = group.name.as_str();
                    self.check_not_lower(d, "the configuration epoch in its file", name, group.config_epoch)?;
                    self.check_not_lower(d, "the leader epoch in its file", name, group.leader_epoch)?;
                }
                Ok(())
            }
            Fact::Event { event, known: Some(known) }
                if event.name == "+switch-master" && !seen.write_failed =>
            {
                self.check_not_lower(
                    d,
                    "the configuration epoch of its switches",
                    known.name.as_str(),
                    known.config_epoch,
                )
            }
            Fact::Event { .. }
            | Fact::AddressSent { .. }
            | Fact::EpochSent { .. }
            | Fact::Slaveof { .. }
            | Fact::HelloReceived(_)
            | Fact::Opinion { .. }
            | Fact::Forced { .. }
            | Fact::VotedForSelf { .. } => Ok(()),
        }
    }
}

impl EpochsRise {
    fn check_not_lower(
        &mut self,
        daemon: DaemonId,
        what: &'static str,
        group: &str,
        epoch: u64,
    ) -> Result<(), String> {
        let highest = self.highest.entry((daemon, what, group.to_owned())).or_insert(epoch);
        if epoch < *highest {
            return Err(format!("d{daemon}: {what} decreases from {highest} to {epoch} {group}"));
        }
        *highest = epoch;
        Ok(())
    }
}
