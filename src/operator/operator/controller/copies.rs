//! Copies of the objects that the operator has read or written, so that it needn't read them again.
//!
//! A copy is used only while the watch of its kind runs and has shown no other version. So it is never older than the
//! operator's own last write, but it may lack a change by another program that the watch hasn't delivered yet.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde_json::Value;

use crate::kubernetes::{Error, ObjectId};

/// Limit for all copies together. A group needs about 25 KB. Further objects are read each time.
const MOST_BYTES: usize = 32 << 20;

/// Clones share the copies.
#[derive(Clone)]
pub(super) struct Copies {
    state: Arc<Mutex<State>>,
    /// Whether the watch of an object's kind would show its changes.
    is_watched: fn(&Value) -> bool,
}

#[derive(Default)]
struct State {
    entries: BTreeMap<ObjectId, Entry>,
    /// The kinds whose watches run.
    kinds: BTreeSet<String>,
    requests: u64,
    bytes: usize,
}

#[derive(Default)]
struct Entry {
    /// The number of the last request for this object. The answer to an earlier one isn't kept.
    request: u64,
    /// The last version that the watch has shown since the first request.
    shown: Option<String>,
    /// As text, which needs a tenth of the memory. Empty during a request.
    json: Box<str>,
}

impl State {
    fn remove(&mut self, id: &ObjectId) -> Option<Entry> {
        self.entries.remove(id).inspect(|entry| self.bytes -= entry.json.len())
    }
}

impl Copies {
    pub(super) fn new(is_watched: fn(&Value) -> bool) -> Self {
        Self { state: Arc::default(), is_watched }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The copy of an object, if it is valid.
    pub(super) fn get(&self, id: &ObjectId) -> Option<Value> {
        let state = self.state();
        let entry = state.entries.get(id)?;
        let object: Value = serde_json::from_str(&entry.json).ok()?;
        entry
            .shown
            .as_ref()
            .is_none_or(|shown| object["metadata"]["resourceVersion"] == **shown)
            .then_some(object)
    }

    /// Sends a request about an object. The object in the answer replaces the copy; any other result removes it.
    pub(super) async fn renew(
        &self,
        id: &ObjectId,
        request: impl Future<Output = Result<Option<Value>, Error>>,
    ) -> Result<Option<Value>, Error> {
        let number = self.begin(id);
        let answer = request.await;
        self.end(id, number, answer.as_ref().ok().and_then(Option::as_ref));
        answer
    }

    fn begin(&self, id: &ObjectId) -> u64 {
        let mut state = self.state();
        state.requests += 1;
        let (request, shown) = (state.requests, state.remove(id).and_then(|entry| entry.shown));
        if state.kinds.contains(&id.kind) {
            state.entries.insert(id.clone(), Entry { request, shown, ..Entry::default() });
        }
        request
    }

    fn end(&self, id: &ObjectId, request: u64, object: Option<&Value>) {
        let state = &mut *self.state();
        let Some(entry) = state.entries.get_mut(id).filter(|entry| entry.request == request) else { return };
        let json = object.filter(|object| (self.is_watched)(object)).map(Value::to_string);
        match json.filter(|json| state.bytes + json.len() <= MOST_BYTES) {
            Some(json) => {
                state.bytes += json.len();
                entry.json = json.into();
            }
            None => drop(state.remove(id)),
        }
    }

    /// A watch has shown this version of an object, or its deletion.
    pub(super) fn note_change(&self, id: &ObjectId, version: Option<String>) {
        let mut state = self.state();
        if !state.kinds.contains(&id.kind) {
            state.kinds.insert(id.kind.clone());
        }
        match state.entries.get_mut(id) {
            Some(entry) if version.is_some() => entry.shown = version,
            Some(_) | None => drop(state.remove(id)),
        }
    }

    /// The watch of a kind has begun to run, or was interrupted. In both cases it may have missed a change.
    pub(super) fn note_watch(&self, kind: &str, runs: bool) {
        let state = &mut *self.state();
        state.entries.retain(|id, _| id.kind != kind);
        state.bytes = state.entries.values().map(|entry| entry.json.len()).sum();
        state.kinds.retain(|known| known != kind);
        state.kinds.extend(runs.then(|| kind.to_owned()));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn service(version: &str) -> Value {
        json!({"kind": "Service", "metadata": {"name": "cache", "resourceVersion": version}})
    }

    fn watching() -> (Copies, ObjectId) {
        let copies = Copies::new(|object| object["unwatched"].is_null());
        copies.note_watch("Service", true);
        (copies, ObjectId::of(&service("")))
    }

    #[test]
    fn a_copy_is_used_until_the_watch_shows_another_version() {
        let (copies, id) = watching();
        copies.end(&id, copies.begin(&id), Some(&service("5")));
        assert_eq!(copies.get(&id), Some(service("5")));
        for (shown, is_used) in [("4", false), ("5", true), ("6", false)] {
            copies.note_change(&id, Some(shown.to_owned()));
            assert_eq!(copies.get(&id).is_some(), is_used, "{shown}");
        }
    }

    #[test]
    fn an_answer_is_not_kept_if_something_happened_during_its_request() {
        let events: [fn(&Copies, &ObjectId); 5] = [
            |copies, id| copies.note_change(id, Some("6".to_owned())),
            |copies, id| copies.note_change(id, None),
            |copies, _| copies.note_watch("Service", false),
            |copies, _| copies.note_watch("Service", true),
            |copies, id| _ = copies.begin(id),
        ];
        for (number, event) in events.into_iter().enumerate() {
            let (copies, id) = watching();
            let request = copies.begin(&id);
            event(&copies, &id);
            copies.end(&id, request, Some(&service("5")));
            assert_eq!(copies.get(&id), None, "{number}");
        }
    }

    #[test]
    fn no_copy_outlasts_a_failed_write_or_is_made_without_a_watch_or_room() {
        let with = |field: &str, value: String| {
            let mut object = service("6");
            object[field] = value.into();
            Some(object)
        };
        for answer in [None, with("unwatched", String::new()), with("data", "x".repeat(MOST_BYTES))] {
            let (copies, id) = watching();
            copies.end(&id, copies.begin(&id), Some(&service("5")));
            copies.end(&id, copies.begin(&id), answer.as_ref());
            assert_eq!((copies.get(&id), copies.state().bytes), (None, 0));
        }
        let (copies, id) = watching();
        copies.note_watch("Service", false);
        copies.end(&id, copies.begin(&id), Some(&service("5")));
        assert_eq!(copies.get(&id), None);
    }
}
