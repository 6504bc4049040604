//! What a copy has done to its target so far. It outlasts a copy that a signal ends.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use serde::Serialize;

use crate::node::Node;
use crate::peer::quoted;

/// The data of the target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// No write was sent.
    #[default]
    Unchanged,
    Partial,
    /// All writes were sent, but a failover may lose them.
    Unconfirmed,
    Restored,
    /// All writes are confirmed, but the target has evicted keys meanwhile.
    Evicted,
}

#[derive(Clone, Default)]
pub struct Trace(Arc<Mutex<Inner>>);

#[derive(Default)]
struct Inner {
    state: State,
    /// The database and the name of each key that was deleted to make room, and lacks its new value.
    missing: BTreeSet<(u32, Bytes)>,
    is_ending: bool,
    /// A primary has refused a key for lack of memory.
    has_met_full_primary: bool,
    /// The last `evicted_keys` of each primary, by its address and its run id.
    counters: BTreeMap<(String, String), u64>,
    evicted: u64,
    /// A primary has a `maxmemory`.
    has_limit: bool,
}

impl Trace {
    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn state(&self) -> State {
        self.lock().state
    }

    pub(crate) fn set(&self, state: State) {
        self.lock().state = state;
    }

    /// Such as `'accounts' in database 0`.
    pub fn missing(&self) -> Vec<String> {
        self.lock().missing.iter().map(|(database, key)| named(*database, key)).collect()
    }

    pub(super) fn note_full(&self) {
        self.lock().has_met_full_primary = true;
    }

    pub(crate) fn has_met_full_primary(&self) -> bool {
        self.lock().has_met_full_primary
    }

    /// Takes in a primary's INFO. Its evictions count from its first INFO on.
    pub(crate) fn note_evictions(&self, primary: &Node) {
        let Some(counter) = primary.details().evicted_keys else { return };
        let (mut inner, id) = (self.lock(), (primary.address.clone(), primary.parsed().run_id.to_owned()));
        inner.has_limit |= primary.memory_limit().is_some();
        // CONFIG RESETSTAT lowers it.
        inner.evicted += inner.counters.insert(id, counter).map_or(0, |last| counter.saturating_sub(last));
    }

    /// Whether the copy has ended early, and a primary may have evicted keys since its last INFO.
    pub(crate) fn may_lack_evictions(&self) -> bool {
        let inner = self.lock();
        inner.has_limit && matches!(inner.state, State::Partial | State::Unconfirmed)
    }

    /// The keys that the primaries have evicted since the copy began.
    pub fn evicted(&self) -> u64 {
        self.lock().evicted
    }

    /// From now on, no further key is deleted to make room.
    pub fn end(&self) {
        self.lock().is_ending = true;
    }

    /// Notes that a key is about to be deleted. False if it must stay, because the command is ending.
    pub(super) fn may_delete(&self, database: u32, key: &[u8]) -> bool {
        let mut inner = self.lock();
        if !inner.is_ending {
            inner.missing.insert((database, Bytes::copy_from_slice(key)));
        }
        !inner.is_ending
    }

    pub(super) fn note_written(&self, database: u32, key: &Bytes) {
        self.lock().missing.remove(&(database, key.clone()));
    }
}

pub(super) fn named(database: u32, key: &[u8]) -> String {
    format!("{} in database {database}", quoted(key))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::node;

    #[test]
    fn evictions_add_up_over_restarts_and_failovers() {
        let trace = Trace::default();
        for (address, run, counter) in
            [("a", 1, 5), ("a", 1, 8), ("a", 2, 50), ("b", 3, 9), ("b", 3, 0), ("b", 3, 4)]
        {
            trace.note_evictions(&node(address, &format!("run_id:{run} evicted_keys:{counter}")));
        }
        assert_eq!(trace.evicted(), 7);
    }
}
