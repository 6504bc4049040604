//! Finds groups by name and by the address of the primary. A query takes no longer with a thousand groups
//! than with one.

use std::collections::BTreeMap;

use super::addresses::Names;
use super::group::Group;
use crate::types::ids::{GroupId, GroupName};

#[derive(Debug, Default)]
pub(crate) struct GroupIndex {
    by_name: BTreeMap<GroupName, GroupId>,
    /// Groups by the last known address of their primary. An entry may be out of date and is checked at each
    /// use.
    by_primary: BTreeMap<(String, u16), GroupId>,
}

impl GroupIndex {
    pub(crate) fn add(&mut self, name: &GroupName, id: GroupId) {
        self.by_name.insert(name.clone(), id);
    }

    pub(crate) fn remove(&mut self, name: &GroupName) {
        self.by_name.remove(name.as_str());
        self.by_primary.clear();
    }

    pub(crate) fn len(&self) -> usize {
        self.by_name.len()
    }

    pub(crate) fn named(&self, name: &str) -> Option<GroupId> {
        self.by_name.get(name).copied()
    }

    /// The group whose primary a peer calls `host`:`port`.
    pub(crate) fn with_primary(
        &mut self,
        host: &str,
        port: u16,
        groups: &BTreeMap<GroupId, Group>,
        names: &Names,
    ) -> Option<GroupId> {
        let key = (host.to_owned(), port);
        let has_primary = |group: &&Group| names.equals(&group.primary.address, host, port);
        if let Some(known) = self.by_primary.get(&key).and_then(|id| groups.get(id)).filter(has_primary) {
            return Some(known.id);
        }
        let found = groups.values().find(has_primary)?.id;
        // Failovers and host names add entries. So their number is limited to that of the groups.
        if self.by_primary.len() >= groups.len() {
            self.by_primary.clear();
        }
        self.by_primary.insert(key, found);
        Some(found)
    }
}
