//! Which keys a restore may change.

use std::collections::BTreeSet;

use super::summary::Reason;
use crate::protocol::glob;
use crate::transfer::temporary::is_temporary;

/// An empty list sets no limit.
#[derive(Debug, Default)]
pub struct Selection {
    pub databases: BTreeSet<u32>,
    /// A key must match a pattern, or be one of the names.
    pub patterns: Vec<Vec<u8>>,
    pub names: BTreeSet<Vec<u8>>,
    pub excluded: Vec<Vec<u8>>,
}

impl Selection {
    pub fn is_all(&self) -> bool {
        self.has_functions() && self.excluded.is_empty()
    }

    /// Functions belong to no database and no key.
    pub(super) fn has_functions(&self) -> bool {
        self.databases.is_empty() && self.patterns.is_empty() && self.names.is_empty()
    }

    pub(super) fn has_database(&self, database: u32) -> bool {
        self.databases.is_empty() || self.databases.contains(&database)
    }

    pub(super) fn has_key(&self, key: &[u8]) -> bool {
        self.omits_name(key).is_none()
    }

    /// Why a key isn't selected.
    pub(super) fn omits(&self, database: u32, key: &[u8]) -> Option<Reason> {
        if self.has_database(database) { self.omits_name(key) } else { Some(Reason::OtherDatabase) }
    }

    /// A backup from the time of a restore has temporary keys, which are no data.
    fn omits_name(&self, key: &[u8]) -> Option<Reason> {
        let matches =
            |patterns: &[Vec<u8>]| patterns.iter().any(|pattern| glob::matches(pattern, key, false));
        let is_unlimited = self.patterns.is_empty() && self.names.is_empty();
        if is_temporary(key) {
            Some(Reason::Temporary)
        } else if is_unlimited || self.names.contains(key) || matches(&self.patterns) {
            matches(&self.excluded).then_some(Reason::Excluded)
        } else {
            Some(Reason::NotSelected)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_and_names_add_up_and_an_exclusion_wins() {
        let selection = Selection {
            patterns: vec![b"a*".into(), b"b*".into()],
            names: [b"c[1]".into(), b"c-old".into()].into(),
            excluded: vec![b"*-old".into()],
            ..Selection::default()
        };
        let mut keys = vec!["a1", "b1", "c[1]", "c1", "a-old", "c-old", ""];
        keys.retain(|key| selection.has_key(key.as_bytes()));
        assert_eq!(keys, ["a1", "b1", "c[1]"]);
    }
}
