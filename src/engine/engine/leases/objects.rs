//! The Kubernetes objects as the watches showed them last.

use std::collections::{BTreeMap, BTreeSet};

use crate::types::objects::{Kind, Lease, Node, Object, Pod, Seen, Service};

/// What an event of a watch changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// All objects of a kind.
    All(Kind),
    /// One object, by its name.
    One(Kind, String),
}

#[derive(Debug, Default)]
pub(crate) struct Objects {
    pub(crate) leases: BTreeMap<String, Lease>,
    pub(crate) pods: BTreeMap<String, Pod>,
    pub(crate) services: BTreeMap<String, Service>,
    pub(crate) nodes: BTreeMap<String, Node>,
    /// Kinds that were listed at least once.
    listed: BTreeSet<Kind>,
    /// Kinds whose watch is open.
    open: BTreeSet<Kind>,
}

impl Objects {
    /// Takes an event of a watch. `None` if it changes no object.
    pub(crate) fn take(&mut self, seen: Seen) -> Option<Change> {
        match seen {
            Seen::All(kind, objects) => {
                match kind {
                    Kind::Lease => self.leases.clear(),
                    Kind::Pod => self.pods.clear(),
                    Kind::Service => self.services.clear(),
                    Kind::Node => self.nodes.clear(),
                }
                for object in objects {
                    self.put(object);
                }
                self.listed.insert(kind);
                Some(Change::All(kind))
            }
            Seen::Changed(object) => {
                let (kind, name) = (object.kind(), object.name().to_owned());
                self.put(object).then_some(Change::One(kind, name))
            }
            Seen::Removed(kind, name) => {
                match kind {
                    Kind::Lease => drop(self.leases.remove(&name)),
                    Kind::Pod => drop(self.pods.remove(&name)),
                    Kind::Service => drop(self.services.remove(&name)),
                    Kind::Node => drop(self.nodes.remove(&name)),
                }
                Some(Change::One(kind, name))
            }
            Seen::Watching(kind, open) => {
                if open {
                    self.open.insert(kind);
                } else {
                    self.open.remove(&kind);
                }
                None
            }
        }
    }

    /// Stores an object. Returns whether it differs from the known one.
    fn put(&mut self, object: Object) -> bool {
        let name = object.name().to_owned();
        match object {
            Object::Lease(lease) => keep(&mut self.leases, name, lease),
            Object::Pod(pod) => keep(&mut self.pods, name, pod),
            Object::Service(service) => keep(&mut self.services, name, service),
            Object::Node(node) => keep(&mut self.nodes, name, node),
        }
    }

    /// Whether all objects of a kind were listed at least once.
    pub(crate) fn is_listed(&self, kind: Kind) -> bool {
        self.listed.contains(&kind)
    }

    /// Whether the watch of a kind is open, so that its objects are up to date.
    pub(crate) fn is_open(&self, kind: Kind) -> bool {
        self.open.contains(&kind)
    }
}

fn keep<T: PartialEq>(known: &mut BTreeMap<String, T>, name: String, one: T) -> bool {
    let is_new = known.get(&name) != Some(&one);
    if is_new {
        known.insert(name, one);
    }
    is_new
}

/// Whether a Pod is being deleted, or its node is cordoned.
pub(crate) fn is_leaving(pod: &str, objects: &Objects) -> bool {
    let Some(pod) = objects.pods.get(pod) else { return false };
    pod.deleting || objects.nodes.get(&pod.node).is_some_and(|node| node.cordoned)
}
