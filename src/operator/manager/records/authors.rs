//! Who wrote a field of an object. Each answer is certain, or there is none.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

use super::hide::{self, NAME};
use super::rows::ActorKind;
use crate::manager::change::{CHANGE, Change};
use crate::manager::cluster::FIELD_MANAGER;

/// The API server's times of one write can differ by this many milliseconds.
const ONE_WRITE: u64 = 1000;
/// The manager's clock may differ from that of the API server by this many milliseconds.
const CLOCK_ERROR: u64 = 300_000;

/// The keys of a field in `managedFields`, such as `f:spec`, `f:replicas`.
type Path = Vec<String>;
pub(super) type Actor = (ActorKind, String);

/// The field managers of an object, and the user that the manager has named in it.
#[derive(Debug, Default)]
pub(super) struct Authors {
    writers: Vec<Writer>,
    /// The annotation, if the manager itself has written it. Another program may have copied it from an old manifest.
    pub(super) named: Option<Named>,
}

#[derive(Debug)]
pub(super) struct Named {
    pub(super) change: Change,
    /// By the API server's clock.
    pub(super) written_at: i64,
}

/// One entry of `managedFields`.
#[derive(Debug)]
struct Writer {
    name: String,
    /// The time of its last write.
    at: Option<i64>,
    /// JSON. As a tree it would need ten times the memory.
    fields: String,
}

impl Writer {
    /// What it owns at and below a path.
    fn owned(&self, paths: &[Path]) -> Vec<Value> {
        let fields: Value = serde_json::from_str(&self.fields).unwrap_or_default();
        let at = |path: &Path| path.iter().try_fold(&fields, |node, key| node.get(key)).cloned();
        paths.iter().filter_map(at).collect()
    }
}

impl Named {
    pub(super) fn actor(&self) -> Actor {
        (ActorKind::User, hide::fit(&self.change.user, NAME))
    }
}

impl Authors {
    pub(super) fn of(metadata: &ObjectMeta) -> Self {
        let entries = metadata.managed_fields.iter().flatten();
        let writers =
            entries.filter(|entry| entry.subresource.as_deref() != Some("status")).map(|entry| Writer {
                name: entry.manager.clone().unwrap_or_default(),
                at: entry.time.as_ref().map(|time| time.0.as_millisecond()),
                fields: entry.fields_v1.as_ref().map(|fields| fields.0.to_string()).unwrap_or_default(),
            });
        let mut authors = Self { writers: writers.collect(), named: None };
        let written_at = match authors.owners(&[annotation(CHANGE)])[..] {
            [only] if only.name == FIELD_MANAGER => only.at,
            _ => None,
        };
        authors.named =
            Change::of(metadata).zip(written_at).map(|(change, written_at)| Named { change, written_at });
        authors
    }

    /// The size in memory, roughly.
    pub(super) fn bytes(&self) -> usize {
        self.writers.iter().map(|writer| writer.fields.len()).sum()
    }

    /// The writers that own one of these values. A write that changes a value takes it from all other owners.
    fn owners(&self, paths: &[Path]) -> Vec<&Writer> {
        let is_value = |node: &Value| node.as_object().is_some_and(serde_json::Map::is_empty);
        self.writers.iter().filter(|writer| writer.owned(paths).iter().any(is_value)).collect()
    }

    /// The field managers that have set the values in which `new` differs from `old`. A removed value has none.
    pub(super) fn of_spec(&self, old: &Value, new: &Value) -> BTreeSet<&str> {
        let mut paths = Vec::new();
        differences(old, new, vec!["f:spec".to_owned()], &mut paths);
        names(self.owners(&paths))
    }

    pub(super) fn of_annotation(&self, name: &str) -> BTreeSet<&str> {
        names(self.owners(&[annotation(name)]))
    }

    /// Who has created an object whose spec hasn't changed since. `action` is the manager's word for that.
    pub(super) fn creator(&self, action: &str, created_at: i64) -> Option<Actor> {
        let named = self.named.as_ref().filter(|named| {
            // A tool that restores objects also restores their annotations and field managers.
            named.change.action == action
                && named.written_at.abs_diff(created_at) <= ONE_WRITE
                && named.change.at.abs_diff(created_at) <= CLOCK_ERROR
        });
        named.map(Named::actor).or_else(|| {
            let spec = [vec!["f:spec".to_owned()]];
            let writers: Vec<_> =
                self.writers.iter().filter(|writer| !writer.owned(&spec).is_empty()).collect();
            let is_first =
                |writer: &&Writer| writer.at.is_some_and(|at| at.abs_diff(created_at) <= ONE_WRITE);
            writers.iter().all(is_first).then(|| only(&names(writers))).flatten()
        })
    }
}

/// The actor, if there is exactly one field manager.
pub(super) fn only(managers: &BTreeSet<&str>) -> Option<Actor> {
    let name = managers.first().filter(|name| managers.len() == 1 && !name.is_empty())?;
    Some((ActorKind::FieldManager, hide::fit(name, NAME)))
}

fn names(writers: Vec<&Writer>) -> BTreeSet<&str> {
    writers.into_iter().map(|writer| writer.name.as_str()).collect()
}

fn annotation(name: &str) -> Path {
    vec!["f:metadata".to_owned(), "f:annotations".to_owned(), format!("f:{name}")]
}

/// Adds the paths of the values that `new` has added or changed.
fn differences(old: &Value, new: &Value, path: Path, found: &mut Vec<Path>) {
    let below = |key: String| path.iter().cloned().chain([key]).collect();
    match new {
        _ if old == new => {}
        Value::Object(fields) => {
            for (name, field) in fields {
                differences(&old[name], field, below(format!("f:{name}")), found);
            }
        }
        // The only list of a spec whose items have owners of their own.
        Value::Array(users) if path == ["f:spec", "f:users"] => {
            for user in users {
                let known = old.as_array().into_iter().flatten().find(|known| known["name"] == user["name"]);
                let key = format!("k:{{\"name\":{}}}", user["name"]);
                differences(known.unwrap_or(&Value::Null), user, below(key), found);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => {
            found.push(path);
        }
    }
}
