//! Writes of clients: which were acknowledged, which are lost at the end, and whether that is allowed.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Event, World};
use crate::sim::facts::{address, group};
use crate::types::machine::Machine;

/// Duration of a burst of writes.
const BURST: Duration = Duration::from_millis(400);
/// Milliseconds between the writes of a burst.
const GAP: (u64, u64) = (1, 5);

#[derive(Debug, Default)]
pub(super) struct Writes {
    newest: u32,
    /// Nodes whose address a client ever received.
    known_to_clients: BTreeSet<usize>,
    /// Acknowledged writes: group and number.
    acknowledged: Vec<(usize, u32)>,
    /// Groups that may have lost acknowledged writes, because replication is asynchronous.
    losses_allowed: BTreeSet<usize>,
}

impl World {
    /// A client writes to a node.
    pub(super) fn write_to(&mut self, node: usize) -> bool {
        let host = &self.hosts[self.node_host(node)];
        if !host.running || host.stopped > 0 {
            return false;
        }
        self.writes.newest += 1;
        let (id, now) = (self.writes.newest, self.now);
        let mut effects = Vec::new();
        let Some(process) = &mut self.nodes[node].process else { return false };
        let acknowledged = process.write(id, now, &mut effects);
        self.carry_out(node, effects);
        if acknowledged {
            self.figures.writes += 1;
            self.writes.acknowledged.push((self.plan.group_of(node), id));
        }
        acknowledged
    }

    /// A client received the address of this node as the primary's.
    pub(super) fn note_known_to_clients(&mut self, node: usize) {
        self.writes.known_to_clients.insert(node);
    }

    /// For a while clients write as fast as they can to each node whose address they ever received.
    pub(super) fn begin_burst(&mut self, group: usize) {
        let until = self.now + BURST;
        self.queue.push(self.now, Event::Burst { group, until });
    }

    pub(super) fn burst(&mut self, group: usize, until: crate::types::time::Time) {
        for node in self.plan.groups[group].nodes.clone() {
            if self.writes.known_to_clients.contains(&node) {
                self.write_to(node);
            }
        }
        if self.now < until {
            let next = self.now + self.rng.millis(GAP.0, GAP.1);
            self.queue.push(next, Event::Burst { group, until });
        }
    }

    /// Allows a node's group to lose acknowledged writes: after an unplanned failover, after a node lost its
    /// data, or after an administrator promoted a node.
    pub(super) fn allow_losses(&mut self, node: usize) {
        let group = self.plan.group_of(node);
        self.writes.losses_allowed.insert(group);
    }

    /// Checks the acknowledged writes after the fleet has agreed.
    pub(crate) fn account_for_writes(&mut self) {
        if self.violation.is_some() || self.figures().contested {
            return;
        }
        let Some(settings) = self.daemons[0].engine.as_ref().map(crate::engine::Engine::snapshot) else {
            return;
        };
        for at in 0..self.plan.groups.len() {
            let name = self.plan.groups[at].name.clone();
            let primary = group(&settings, &name).map(address).and_then(|address| self.node_at(&address));
            let Some(process) = primary.and_then(|node| self.nodes[node].process.as_ref()) else { continue };
            let held: BTreeSet<u32> = process.data().iter().copied().collect();
            let mine = self.writes.acknowledged.iter().filter(|(of, _)| *of == at);
            let lost: Vec<u32> = mine.map(|(_, id)| *id).filter(|id| !held.contains(id)).collect();
            self.figures.lost += lost.len() as u64;
            if let Some(first) = lost.first()
                && !self.writes.losses_allowed.contains(&at)
            {
                let what = format!(
                    "{} writes of {name} are lost, the first is {first}, but no event explains the loss",
                    lost.len()
                );
                self.break_rule("no acknowledged write is lost without a failover", what);
            }
        }
    }
}
