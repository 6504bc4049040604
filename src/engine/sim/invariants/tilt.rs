//! In TILT a daemon changes no s_down or o_down state, starts and continues no failover, and changes no
//! node's role. It accepts SENTINEL FAILOVER, but continues it only after TILT.
//!
//! Source: Redis's Sentinel documentation, "TILT mode": Sentinel continues to monitor, but stops acting.

use std::collections::BTreeSet;

use super::Invariant;
use crate::sim::facts::{Fact, Seen};
use crate::sim::plan::DaemonId;

/// Events that must not occur in TILT.
const ACTS: [&str; 10] = [
    "+sdown",
    "-sdown",
    "+odown",
    "-odown",
    "+try-failover",
    "+elected-leader",
    "+selected-slave",
    "+slave-reconf-sent",
    "+convert-to-slave",
    "+fix-slave-config",
];

#[derive(Debug, Default)]
pub(super) struct Tilt {
    tilted: BTreeSet<DaemonId>,
}

impl Invariant for Tilt {
    fn name(&self) -> &'static str {
        "no action in TILT"
    }

    fn check_fact(&mut self, seen: &Seen<'_>) -> Result<(), String> {
        let d = seen.daemon;
        match seen.fact {
            Fact::Started { .. } => {
                self.tilted.remove(&d);
                Ok(())
            }
            Fact::Event { event, .. } => {
                match event.name {
                    "+tilt" => {
                        self.tilted.insert(d);
                    }
                    "-tilt" => {
                        self.tilted.remove(&d);
                    }
                    name if self.tilted.contains(&d) && ACTS.contains(&name) => {
                        let group = event.group.as_ref().map_or("", |group| group.as_str());
                        let forced = seen.ledger.current(d, group).is_some_and(|attempt| attempt.forced);
                        if name == "+try-failover" && forced {
                            return Ok(());
                        }
                        return Err(format!("d{d} in TILT: {name} {}", event.payload));
                    }
                    _ => {}
                }
                Ok(())
            }
            Fact::Slaveof { node, target, .. } if self.tilted.contains(&d) => {
                Err(format!("d{d} in TILT commands {node} to follow {target:?}"))
            }
            Fact::Slaveof { .. }
            | Fact::Saved
            | Fact::HelloSent(_)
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
