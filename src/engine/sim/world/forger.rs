//! Forged messages: an attacker may publish on the data nodes and reaches the daemons' ports.

use std::time::Duration;

use super::{DAEMON_PORT, Event, NODE_PORT, World};
use crate::protocol::hello::CHANNEL;
use crate::sim::plan::{DaemonId, ForgedMessage};
use crate::types::time::Time;

/// A forged message that is sent repeatedly.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Forgery {
    pub(super) message: ForgedMessage,
    pub(super) in_name_of: DaemonId,
    pub(super) group: usize,
    pub(super) every: Duration,
    pub(super) until: Time,
    /// The next receiver.
    pub(super) next: DaemonId,
}

impl World {
    /// Sends the message to one daemon, and schedules the next one.
    pub(super) fn forge(&mut self, forgery: Forgery) {
        if self.now >= forgery.until {
            return;
        }
        self.send_forged(forgery.next, &forgery);
        let next = (forgery.next + 1) % self.plan.daemons;
        self.queue.push(self.now + forgery.every, Event::Forge(Forgery { next, ..forgery }));
    }

    fn send_forged(&mut self, daemon: DaemonId, forgery: &Forgery) {
        let saved = self.daemons[daemon].disk.saved();
        let name = self.plan.groups[forgery.group].name.clone();
        let Some(held) = saved.groups.iter().find(|held| held.name.as_str() == name) else { return };
        let (primary, config_epoch) = (held.primary.clone(), held.config_epoch);
        let epoch = saved.current_epoch;
        // The attacker knows the daemons' ids: each hello contains one.
        let known = self.daemons[forgery.in_name_of].disk.saved().my_id.clone();
        let id = known.map_or_else(|| "nobody".to_owned(), |id| id.as_str().to_owned());
        let from = format!("{},{DAEMON_PORT},{id}", self.ip(forgery.in_name_of));
        let hello = match forgery.message {
            ForgedMessage::Primary { node, ahead } => {
                let to = self.ip(self.node_host(node));
                let (epoch, config) = (epoch.saturating_add(ahead), config_epoch.saturating_add(ahead));
                format!("{from},{epoch},{name},{to},{NODE_PORT},{config}")
            }
            ForgedMessage::UnknownPrimary { ahead } => {
                let (epoch, config) = (epoch.saturating_add(ahead), config_epoch.saturating_add(ahead));
                format!("{from},{epoch},{name},10.9.9.9,{NODE_PORT},{config}")
            }
            ForgedMessage::UnknownDaemon => {
                let id = self.rng.run_id();
                let host = self.rng.range(1, 250);
                format!(
                    "10.8.8.{host},{DAEMON_PORT},{id},{epoch},{name},{},{},{config_epoch}",
                    primary.host, primary.port
                )
            }
            ForgedMessage::VoteRequest { ahead } => {
                let (port, epoch) = (primary.port.to_string(), epoch.saturating_add(ahead).to_string());
                self.command(
                    daemon,
                    &["SENTINEL", "IS-MASTER-DOWN-BY-ADDR", &primary.host, &port, &epoch, &id],
                );
                return;
            }
        };
        self.command(daemon, &["PUBLISH", CHANNEL, &hello]);
    }

    /// A daemon switches to another primary: a daemon or an administrator must have promoted that node.
    pub(super) fn check_switch(&mut self, daemon: DaemonId, address: &str) {
        let promoted = self.node_at(address).is_some_and(|node| self.promoted.contains(&node));
        if !promoted {
            self.break_rule(
                "no forged message moves a primary",
                format!("d{daemon} switches to {address}, which was never promoted"),
            );
        }
    }
}
