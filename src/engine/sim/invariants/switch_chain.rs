//! Each switch gives one `+switch-master`, and each begins at the address where the last one ended.
//!
//! Source: Redis's Sentinel documentation, "Pub/sub messages": clients rely on `+switch-master` alone.

use std::collections::BTreeMap;

use super::Invariant;
use crate::sim::facts::{Fact, Seen, address, canonical};
use crate::sim::plan::DaemonId;

#[derive(Debug, Default)]
pub(super) struct SwitchChain {
    /// The new address of the last switch, or the primary's address at the start of the process.
    last: BTreeMap<(DaemonId, String), String>,
}

impl Invariant for SwitchChain {
    fn name(&self) -> &'static str {
        "+switch-master events form a chain"
    }

    fn check_fact(&mut self, seen: &Seen<'_>) -> Result<(), String> {
        let d = seen.daemon;
        match seen.fact {
            Fact::Started { .. } => {
                for group in &seen.saved.groups {
                    self.last.insert((d, group.name.as_str().to_owned()), address(group));
                }
                Ok(())
            }
            Fact::Event { event, .. } if event.name == "+monitor" => {
                let words: Vec<&str> = event.payload.split(' ').collect();
                // An unresolved host name has an empty address.
                if let [_, name, ip, port, ..] = words[..]
                    && !ip.is_empty()
                {
                    self.last.insert((d, name.to_owned()), format!("{}:{port}", canonical(ip)));
                }
                Ok(())
            }
            Fact::Event { event, .. } if event.name == "+switch-master" => {
                let words: Vec<&str> = event.payload.split(' ').collect();
                let [name, from_ip, from_port, ip, port] = words[..] else {
                    return Err(event.payload.clone());
                };
                let (from, to) =
                    (format!("{}:{from_port}", canonical(from_ip)), format!("{}:{port}", canonical(ip)));
                let last = self.last.insert((d, name.to_owned()), to.clone());
                // A host name that was never resolved may stand for the new address.
                let unresolved = from_ip != ip && canonical(from_ip) != from_ip;
                if from == to && !unresolved {
                    return Err(format!("d{d} publishes a switch of {name} from {from} to itself"));
                }
                if last.as_ref().is_some_and(|last| *last != from) {
                    return Err(format!(
                        "d{d} publishes a switch of {name} from {from}, but the last one ended at {last:?}"
                    ));
                }
                Ok(())
            }
            Fact::Event { .. }
            | Fact::Slaveof { .. }
            | Fact::Saved
            | Fact::Forgot { .. }
            | Fact::HelloSent(_)
            | Fact::HelloReceived(_)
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
