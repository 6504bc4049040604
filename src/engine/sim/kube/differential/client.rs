//! A client that remembers every acknowledged write. This is the truth with which the servers' data are compared.

use std::collections::{BTreeMap, BTreeSet};

use crate::sim::kube::world::World;
use crate::sim::redis::files::{DELETE, OVERWRITE};

#[derive(Debug, Default)]
pub(super) struct Client {
    acknowledged: Vec<u32>,
    /// For each key that [`Client::delete_first_keys`] has deleted: the write that added it, and the one that deleted it.
    deleted: BTreeMap<u32, u32>,
}

impl Client {
    pub(super) fn add_keys(&mut self, world: &mut World, server: usize, count: usize) {
        for _ in 0..count {
            self.send(world, server, 0);
        }
    }

    pub(super) fn delete_first_keys(&mut self, world: &mut World, server: usize, count: usize) {
        for key in 0..count {
            if let Some(deletion) = self.send(world, server, DELETE) {
                self.deleted.insert(self.acknowledged[key], deletion);
            }
        }
    }

    /// Adds, overwrites and deletes in turn, so that the number of keys doesn't show which server is ahead.
    pub(super) fn write(&mut self, world: &mut World, server: usize) {
        let kind = [0, OVERWRITE, DELETE][self.acknowledged.len() % 3];
        self.send(world, server, kind);
    }

    /// Returns the write if it is acknowledged.
    fn send(&mut self, world: &mut World, server: usize, kind: u32) -> Option<u32> {
        let write = self.acknowledged.len() as u32 | kind;
        if !world.write(server, write) {
            return None;
        }
        self.acknowledged.push(write);
        Some(write)
    }

    /// The number of acknowledged writes that these data lack.
    pub(super) fn lost_in(&self, data: &[u32]) -> usize {
        let held: BTreeSet<&u32> = data.iter().collect();
        self.acknowledged.iter().filter(|write| !held.contains(write)).count()
    }

    /// The number of keys in these data that were deleted before the incident.
    pub(super) fn resurrected_in(&self, data: &[u32]) -> usize {
        self.deleted.iter().filter(|(key, deletion)| data.contains(key) && !data.contains(deletion)).count()
    }
}
