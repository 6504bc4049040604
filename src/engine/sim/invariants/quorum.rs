//! A primary is objectively down only if `quorum` daemons have recently reported that address as down. A
//! failover begins only while the primary is objectively down, or on SENTINEL FAILOVER.
//!
//! Source: Redis's Sentinel documentation, "SDOWN and ODOWN failure state": ODOWN needs that many
//! confirmations within a time range.
//!
//! vedette has one exception: a daemon that has seen a replica's promotion and the primary's restart may ask for votes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Invariant;
use crate::sim::facts::{Fact, Seen, canonical};
use crate::sim::plan::DaemonId;
use crate::types::time::Time;

/// How long an opinion counts: five periods between requests, and time for the last request.
const FRESH: Duration = Duration::from_millis(6_500);

#[derive(Debug, Default)]
pub(super) struct Quorum {
    /// The latest opinion of each peer: when, about which address, whether down.
    opinions: BTreeMap<(DaemonId, String, DaemonId), (Time, String, bool)>,
    down: BTreeMap<(DaemonId, String), bool>,
    /// Which of the exception's two events each daemon has had since its last switch.
    witnessed: BTreeMap<(DaemonId, String), BTreeSet<&'static str>>,
}

impl Invariant for Quorum {
    fn name(&self) -> &'static str {
        "no failover without quorum"
    }

    fn check_fact(&mut self, seen: &Seen<'_>) -> Result<(), String> {
        let d = seen.daemon;
        match seen.fact {
            Fact::Started { .. } => {
                self.opinions.retain(|(daemon, _, _), _| *daemon != d);
                self.down.retain(|(daemon, _), _| *daemon != d);
                self.witnessed.retain(|(daemon, _), _| *daemon != d);
                Ok(())
            }
            Fact::Forgot { group, .. } => {
                self.opinions.retain(|(daemon, of, _), _| !seen.forgets(group, *daemon, of));
                self.down.retain(|(daemon, of), _| !seen.forgets(group, *daemon, of));
                Ok(())
            }
            Fact::Opinion { group, address, peer, down } => {
                self.opinions.insert((d, group.clone(), *peer), (seen.at, address.clone(), *down));
                Ok(())
            }
            Fact::Event { event, known: Some(known) } => {
                let name = known.name.as_str().to_owned();
                let witnessed = self.witnessed.entry((d, name.clone())).or_default();
                match (event.name, event.payload.starts_with("master")) {
                    ("+reboot", true) | ("-role-change", false) => _ = witnessed.insert(event.name),
                    ("+switch-master", _) => witnessed.clear(),
                    _ => {}
                }
                let is_witness = witnessed.len() == 2;
                match event.name {
                    "+odown" => {
                        let about = about(&event.payload);
                        let others = self
                            .opinions
                            .range((d, name.clone(), 0)..=(d, name.clone(), DaemonId::MAX))
                            .filter(|(_, (at, of, down))| {
                                *down && *of == about && seen.at.since(*at) <= FRESH
                            })
                            .count();
                        let need = usize::try_from(known.quorum).unwrap_or(usize::MAX);
                        self.down.insert((d, name), true);
                        if others + 1 >= need || is_witness {
                            return Ok(());
                        }
                        Err(format!("d{d} has {} of {need} opinions about {about}", others + 1))
                    }
                    "-odown" | "+switch-master" | "+reset-master" => {
                        self.down.insert((d, name), false);
                        Ok(())
                    }
                    "+try-failover" => {
                        let forced = seen.ledger.current(d, &name).is_some_and(|attempt| attempt.forced);
                        if forced || self.down.get(&(d, name.clone())) == Some(&true) {
                            return Ok(());
                        }
                        Err(format!("d{d} begins a failover of {name} without o_down"))
                    }
                    _ => Ok(()),
                }
            }
            Fact::Event { .. }
            | Fact::Saved
            | Fact::Slaveof { .. }
            | Fact::HelloSent(_)
            | Fact::HelloReceived(_)
            | Fact::Asked { .. }
            | Fact::Voted { .. }
            | Fact::Forced { .. }
            | Fact::VotedForSelf { .. }
            | Fact::AddressSent { .. }
            | Fact::EpochSent { .. } => Ok(()),
        }
    }
}

/// The address in an event about a primary: `master NAME IP PORT ...`.
fn about(payload: &str) -> String {
    let words: Vec<&str> = payload.split(' ').collect();
    match words[..] {
        [_, _, ip, port, ..] => format!("{}:{port}", canonical(ip)),
        _ => String::new(),
    }
}
