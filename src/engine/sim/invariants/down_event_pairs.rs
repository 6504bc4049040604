//! `+sdown` and `-sdown` alternate for each instance, and so do `+odown` and `-odown`. `+switch-master`
//! resets both states of all data nodes.
//!
//! Source: Redis's Sentinel documentation, "Pub/Sub messages": each event reports that a state was entered or
//! left. Clients and scripts rely on it.

use std::collections::BTreeSet;

use super::Invariant;
use crate::sim::facts::{Fact, Seen};
use crate::sim::plan::DaemonId;

#[derive(Debug, Default)]
pub(super) struct DownEventPairs {
    /// Daemon, group, state, instance.
    down: BTreeSet<(DaemonId, String, &'static str, String)>,
}

impl Invariant for DownEventPairs {
    fn name(&self) -> &'static str {
        "down events come in pairs"
    }

    fn check_fact(&mut self, seen: &Seen<'_>) -> Result<(), String> {
        let d = seen.daemon;
        if let Fact::Started { .. } = seen.fact {
            self.down.retain(|(daemon, ..)| *daemon != d);
        }
        let Fact::Event { event, .. } = seen.fact else { return Ok(()) };
        let Some(group) = event.group.as_ref().map(|group| group.as_str().to_owned()) else { return Ok(()) };
        if event.name == "+switch-master" {
            self.down.retain(|(daemon, of, _, instance)| {
                (*daemon, of.as_str()) != (d, group.as_str()) || instance.starts_with("sentinel ")
            });
            return Ok(());
        }
        if event.name == "+reset-master" || event.name == "-monitor" {
            self.down.retain(|(daemon, of, _, _)| (*daemon, of.as_str()) != (d, group.as_str()));
            return Ok(());
        }
        let instance = event.payload.split(' ').take(2).collect::<Vec<_>>().join(" ");
        let changed = match event.name {
            // The instance was added again, in its initial state.
            "+sentinel" | "+slave" => {
                self.down.remove(&(d, group, "s_down", instance));
                true
            }
            "+sdown" => self.down.insert((d, group, "s_down", instance)),
            "-sdown" => self.down.remove(&(d, group, "s_down", instance)),
            "+odown" => self.down.insert((d, group, "o_down", instance)),
            "-odown" => self.down.remove(&(d, group, "o_down", instance)),
            _ => return Ok(()),
        };
        if changed { Ok(()) } else { Err(format!("d{d} publishes {} {} twice", event.name, event.payload)) }
    }
}
