//! Objects as a person would write them, and the difference between two.

use serde_json::{Map, Value, json};
use similar::TextDiff;

use super::change::CHANGE;
use crate::operator::types::{API_GROUP, KIND, VERSION};

/// Annotations that programs keep for themselves.
const BOOKKEEPING: [&str; 2] = [CHANGE, "kubectl.kubernetes.io/last-applied-configuration"];

/// `null` is no text at all.
pub(super) fn text(value: &Value) -> String {
    if value.is_null() {
        String::new()
    } else {
        serde_saphyr::to_string(value).unwrap_or_else(|_| format!("{value:#}\n"))
    }
}

/// A unified diff, without a head. Empty if both are equal.
pub(super) fn diff(old: &Value, new: &Value) -> String {
    let (old, new) = (text(old), text(new));
    TextDiff::from_lines(&old, &new).unified_diff().to_string()
}

/// A group without what the API server and the operator have added.
pub(super) fn manifest(object: &Value) -> Value {
    let known = &object["metadata"];
    let mut metadata = json!({"name": known["name"], "namespace": known["namespace"]});
    for field in ["labels", "annotations"] {
        let mut entries: Map<String, Value> = known[field].as_object().cloned().unwrap_or_default();
        entries.retain(|name, _| !BOOKKEEPING.contains(&name.as_str()));
        if !entries.is_empty() {
            metadata[field] = entries.into();
        }
    }
    let spec = object["spec"].as_object().cloned().unwrap_or_default();
    json!({"apiVersion": format!("{API_GROUP}/{VERSION}"), "kind": KIND, "metadata": metadata, "spec": spec})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_stay_texts_for_kubectl() {
        let words = [
            "yes",
            "no",
            "on",
            "off",
            "y",
            "n",
            "0123",
            "0x1F",
            "1e3",
            "null",
            "~",
            "",
            "0 3 * * *",
            "* * * * *",
            "a: b #c",
        ];
        for word in words {
            let written = text(&json!({"value": word}));
            // kubectl reads YAML 1.1, in which more words than `true` and `false` are booleans.
            assert!(written.contains(['"', '\'']) || word == "0 3 * * *", "{written}");
            assert_eq!(serde_saphyr::from_str::<Value>(&written).unwrap()["value"], word);
        }
    }

    #[test]
    fn a_diff_has_only_what_a_person_has_written() {
        let object = |replicas: u8, note: &str| {
            let metadata = json!({"name": "a", "namespace": "b", "resourceVersion": note, "annotations": {CHANGE: note}});
            manifest(
                &json!({"metadata": metadata, "spec": {"replicas": replicas}, "status": {"ready": note}}),
            )
        };
        assert_eq!(diff(&object(3, "1"), &object(3, "2")), "");
        assert!(diff(&object(3, "1"), &object(5, "2")).ends_with(" spec:\n-  replicas: 3\n+  replicas: 5\n"));
    }
}
