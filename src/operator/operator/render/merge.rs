//! Merges JSON as `kubectl apply` merges Kubernetes objects.

use serde_json::Value;

/// The keys by which Kubernetes identifies the items of lists: volume mounts by their path, and containers,
/// volumes and variables by their name, for example. The first key that all items have counts.
const KEYS: [&str; 4] = ["mountPath", "containerPort", "topologyKey", "name"];

/// Merges `changes` into `into`: objects by key, lists by [`KEYS`]. Other lists and values are replaced, and
/// `null` removes a key.
pub(super) fn merge(into: &mut Value, changes: &Value) {
    match (into, changes) {
        (Value::Object(into), Value::Object(changes)) => {
            for (name, change) in changes {
                if change.is_null() {
                    into.remove(name);
                } else if let Some(known) = into.get_mut(name) {
                    merge(known, change);
                } else {
                    into.insert(name.clone(), change.clone());
                }
            }
        }
        (Value::Array(into), Value::Array(changes)) => match key(into, changes) {
            Some(key) => {
                for change in changes {
                    match into.iter_mut().find(|known| known[key] == change[key]) {
                        Some(known) => merge(known, change),
                        None => into.push(change.clone()),
                    }
                }
            }
            None => changes.clone_into(into),
        },
        (into, changes) => *into = changes.clone(),
    }
}

/// The key that all items of both lists have.
fn key(one: &[Value], other: &[Value]) -> Option<&'static str> {
    KEYS.into_iter().find(|key| one.iter().chain(other).all(|item| item.get(key).is_some()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn objects_merge_by_key_and_lists_by_their_merge_key() {
        let mut pod = json!({
            "labels": {"a": "1", "b": "2"},
            "containers": [{"name": "redis", "args": ["x", "y"], "env": [{"name": "ONE", "value": "1"}]}],
            "volumeMounts": [{"mountPath": "/data", "name": "data"}],
        });
        merge(
            &mut pod,
            &json!({
                "labels": {"b": null, "c": "3"},
                "containers": [
                    {"name": "redis", "args": ["z"], "env": [{"name": "TWO", "value": "2"}]},
                    {"name": "sidecar"},
                ],
                "tolerations": [{"operator": "Exists"}],
            }),
        );
        assert_eq!(
            pod,
            json!({
                "labels": {"a": "1", "c": "3"},
                "containers": [
                    {"name": "redis", "args": ["z"], "env": [{"name": "ONE", "value": "1"}, {"name": "TWO", "value": "2"}]},
                    {"name": "sidecar"},
                ],
                "volumeMounts": [{"mountPath": "/data", "name": "data"}],
                "tolerations": [{"operator": "Exists"}],
            })
        );
    }
}
