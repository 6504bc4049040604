//! What a copy has done to its target so far. It outlasts a copy that a signal ends.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use serde::Serialize;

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
