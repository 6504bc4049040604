//! A model of one server of Redis 7.0: its view of the cluster, and what it does with another server's message.

use std::collections::{BTreeMap, BTreeSet};

use crate::protocol::cluster::{Node, Slots};

/// A slot and a number.
pub type Key = (u16, usize);

#[derive(Clone, Debug, Default)]
pub struct Server {
    pub id: String,
    /// By id, with itself. The port of the bus stands for the address.
    pub view: BTreeMap<String, Node>,
    pub current_epoch: u64,
    /// Slots that their owner in this view no longer claims. Any epoch wins them.
    pub disclaimed: Slots,
    pub keys: BTreeSet<Key>,
    pub offset: u64,
    /// Replicas: the address that replication uses.
    pub dials: u16,
    pub is_linked: bool,
    pub was_linked: bool,
}

impl Server {
    pub fn new(name: &str, serial: u16, address: u16) -> Self {
        // The order of ids settles collisions of epochs, so it isn't that of their creation.
        let id = format!("{:08x}", u32::from(serial).wrapping_mul(2_654_435_761));
        let hostname = Some(format!("{name}.pods"));
        let me = Node { id: id.clone(), bus_port: address, hostname, is_primary: true, ..Node::default() };
        Self { view: [(id.clone(), me)].into(), id, ..Self::default() }
    }

    pub fn me(&self) -> &Node {
        &self.view[&self.id]
    }

    pub fn me_mut(&mut self) -> &mut Node {
        self.view.get_mut(&self.id).unwrap()
    }

    pub fn owner(&self, slot: u16) -> Option<&str> {
        self.view.values().find(|node| node.slots.contains(slot)).map(|node| node.id.as_str())
    }

    pub fn assign(&mut self, slots: &Slots, owner: &str) {
        self.disclaimed = self.disclaimed.difference(slots);
        for node in self.view.values_mut() {
            node.slots =
                if node.id == owner { node.slots.union(slots) } else { node.slots.difference(slots) };
        }
    }

    pub fn bump(&mut self) {
        let highest = self.view.values().map(|node| node.epoch).fold(self.current_epoch, u64::max);
        if self.me().epoch == 0 || self.me().epoch != highest {
            self.current_epoch += 1;
            self.me_mut().epoch = self.current_epoch;
        }
    }

    pub fn follow(&mut self, id: &str) {
        (self.dials, self.is_linked) = (self.view[id].bus_port, false);
        let me = self.me_mut();
        (me.is_primary, me.primary) = (false, Some(id.to_owned()));
        (me.importing, me.migrating) = (BTreeMap::new(), BTreeMap::new());
    }

    pub fn promote(&mut self) {
        let primary = self.me_mut().primary.take().unwrap();
        self.me_mut().is_primary = true;
        self.assign(&self.view[&primary].slots.clone(), &self.id.clone());
        self.current_epoch += 1;
        self.me_mut().epoch = self.current_epoch;
        (self.is_linked, self.was_linked) = (false, false);
    }

    /// Adds a node, of which it knows only the address.
    pub fn learn(&mut self, node: &Node) {
        let (id, bus_port, is_primary) = (node.id.clone(), node.bus_port, node.is_primary);
        self.view.entry(id.clone()).or_insert(Node { id, bus_port, is_primary, ..Node::default() });
    }

    /// A PING or PONG. Only a direct contact corrects an address, and none corrects that of the replication.
    pub fn hear(&mut self, sender: &Self) {
        let theirs = sender.me();
        let primary = theirs.primary.clone().filter(|id| self.view.contains_key(id));
        let Some(entry) = self.view.get_mut(&sender.id) else { return };
        (entry.bus_port, entry.is_primary, entry.primary) = (theirs.bus_port, theirs.is_primary, primary);
        entry.hostname.clone_from(&theirs.hostname);
        self.current_epoch = self.current_epoch.max(sender.current_epoch);
        if theirs.is_primary {
            self.apply(theirs);
            if self.me().is_primary && self.me().epoch == theirs.epoch && self.id < sender.id {
                self.current_epoch += 1;
                self.me_mut().epoch = self.current_epoch;
            }
        } else {
            entry.slots = Slots::default();
        }
        // An UPDATE: the sender knows a newer owner of slots that this shard claims.
        let ours = &self.view[self.me().primary.as_ref().unwrap_or(&self.id)];
        let is_newer = |node: &&Node| {
            node.epoch > ours.epoch
                && !node.slots.difference(&sender.disclaimed).intersection(&ours.slots).is_empty()
        };
        if let Some(newer) = sender.view.values().find(is_newer)
            && newer.id != self.id
            && self.view.get(&newer.id).is_some_and(|known| known.epoch < newer.epoch)
        {
            self.apply(newer);
        }
        let next = self.me().primary.as_ref().and_then(|id| self.view[id].primary.clone());
        if let Some(next) = next.filter(|next| *next != self.id && self.view.contains_key(next)) {
            self.follow(&next);
        }
    }

    /// Gives a primary the slots whose owners have a lower epoch.
    fn apply(&mut self, claimant: &Node) {
        let entry = self.view.get_mut(&claimant.id).unwrap();
        (entry.epoch, entry.is_primary, entry.primary) = (entry.epoch.max(claimant.epoch), true, None);
        self.disclaimed =
            self.disclaimed.union(&entry.slots).difference(&entry.slots.intersection(&claimant.slots));
        let mut won = claimant.slots.difference(&self.me().importing.keys().copied().collect());
        for node in self.view.values().filter(|node| node.epoch >= claimant.epoch) {
            won = won.difference(&node.slots.difference(&self.disclaimed));
        }
        let head = self.me().primary.clone().unwrap_or_else(|| self.id.clone());
        let lost = self.view[&head].slots.intersection(&won);
        self.assign(&won, &claimant.id);
        if !lost.is_empty() && self.view[&head].slots.is_empty() && lost == claimant.slots {
            self.follow(&claimant.id);
        } else if head == self.id {
            self.keys.retain(|(slot, _)| !lost.contains(*slot));
        }
    }
}
