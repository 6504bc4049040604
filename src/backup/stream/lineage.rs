//! Which timelines continue which.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The document of a timeline. It is written before the first segment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::backup) struct Document {
    pub(in crate::backup) id: String,
    pub(in crate::backup) owner: Option<String>,
    pub(in crate::backup) parent: Option<Parent>,
}

/// The timeline that has the same bytes up to `fork`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::backup) struct Parent {
    pub(in crate::backup) id: String,
    pub(in crate::backup) fork: u64,
}

impl Document {
    pub(super) const START: &str = "timeline";

    /// Two followers may know different things about a timeline. Neither must overwrite the other's document.
    pub(in crate::backup) fn object(&self) -> String {
        let parent = self.parent.as_ref().map(|parent| format!("-{}-{}", parent.id, parent.fork));
        format!("{}{}.json", Self::START, parent.unwrap_or_default())
    }
}

/// For each related timeline, the offset up to which it has the same bytes as a given one.
pub(in crate::backup) type Shared<'a> = BTreeMap<&'a str, u64>;

#[derive(Clone, Debug, Default)]
pub(in crate::backup) struct Lineage {
    parents: BTreeMap<String, Parent>,
}

impl Lineage {
    /// A replica that was behind at the failover reports a lower fork than its new primary. Both are true.
    pub(in crate::backup) fn add(&mut self, id: &str, parent: &Parent) {
        let known = self.parents.entry(id.to_owned()).or_insert_with(|| parent.clone());
        if known.id == parent.id {
            known.fork = known.fork.max(parent.fork);
        }
    }

    pub(in crate::backup) fn len(&self) -> usize {
        self.parents.len()
    }

    pub(in crate::backup) fn parent(&self, id: &str) -> Option<&Parent> {
        self.parents.get(id)
    }

    pub(in crate::backup) fn shared<'a>(&'a self, id: &'a str) -> Shared<'a> {
        let mut neighbours: BTreeMap<&str, Vec<(&str, u64)>> = BTreeMap::new();
        for (child, parent) in &self.parents {
            neighbours.entry(child).or_default().push((&parent.id, parent.fork));
            neighbours.entry(&parent.id).or_default().push((child, parent.fork));
        }
        let (mut shared, mut next) = (Shared::new(), vec![(id, u64::MAX)]);
        while let Some((id, limit)) = next.pop() {
            shared.entry(id).or_insert(limit);
            let others = neighbours.remove(id).unwrap_or_default();
            next.extend(others.into_iter().map(|(other, fork)| (other, fork.min(limit))));
        }
        shared
    }

    /// With the timeline itself.
    pub(in crate::backup) fn ancestors<'a>(&'a self, id: &'a str) -> BTreeSet<&'a str> {
        let ancestors = std::iter::successors(Some(id), |id| self.parent(id).map(|parent| &*parent.id));
        ancestors.take(self.len() + 1).collect()
    }

    /// The timelines whose parents connect these two.
    pub(in crate::backup) fn between<'a>(&'a self, one: &'a str, other: &'a str) -> Vec<&'a str> {
        self.ancestors(one).symmetric_difference(&self.ancestors(other)).copied().collect()
    }
}
