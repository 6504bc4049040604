//! Finds fields of the operator that another program has changed or removed.
//!
//! The API server records in `metadata.managedFields` which program wrote each field last. The values can't be
//! compared instead, because the API server and admission webhooks rewrite some of them. The format is
//! [FieldsV1](https://kubernetes.io/docs/reference/using-api/server-side-apply/#field-management).

use serde_json::{Map, Value};

use crate::operator::render::MANAGER;

/// Whether the operator still owns each field of the `existing` object that `wanted` sets.
pub(super) fn owns_all_fields(existing: &Value, wanted: &Value) -> bool {
    // The fields that identify an object have no owner.
    let mut wanted = wanted.clone();
    for path in ["/apiVersion", "/kind", "/metadata/name", "/metadata/namespace"] {
        wanted.pointer_mut(path).map(Value::take);
    }
    let managers = existing["metadata"]["managedFields"].as_array().into_iter().flatten();
    let mut own = managers.filter(|entry| entry["manager"] == MANAGER && entry["operation"] == "Apply");
    own.any(|entry| covers(&entry["fieldsV1"], &wanted))
}

/// Whether a set of owned fields contains all fields of a value.
fn covers(owned: &Value, value: &Value) -> bool {
    match (value, owned.as_object()) {
        (Value::Null, _) => true,
        // The value is owned as a whole.
        (_, Some(parts)) if parts.is_empty() => true,
        (Value::Object(fields), _) => {
            fields.iter().all(|(name, field)| covers(&owned[format!("f:{name}")], field))
        }
        (Value::Array(items), parts) => items.iter().all(|item| {
            parts.into_iter().flatten().any(|(key, owned)| identifies(key, item) && covers(owned, item))
        }),
        (Value::Bool(_) | Value::Number(_) | Value::String(_), _) => false,
    }
}

/// Whether a key such as `k:{"port":6379,"protocol":"TCP"}` or `v:"text"` identifies an item of a list.
fn identifies(key: &str, item: &Value) -> bool {
    match key.split_once(':') {
        Some(("v", value)) => serde_json::from_str::<Value>(value).is_ok_and(|value| value == *item),
        // The API server completes a key with default values.
        Some(("k", fields)) => serde_json::from_str::<Map<String, Value>>(fields).is_ok_and(|fields| {
            fields.iter().all(|(name, value)| item[name].is_null() || item[name] == *value)
        }),
        Some(_) | None => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const PORT: &str = r#"k:{"port":6379,"protocol":"TCP"}"#;

    fn owned() -> Value {
        json!({
            "f:metadata": {"f:labels": {"f:team": {}}, "f:finalizers": {r#"v:"a""#: {}}},
            "f:spec": {"f:selector": {}, "f:ports": {PORT: {".": {}, "f:name": {}, "f:port": {}}}},
        })
    }

    fn owns_all(manager: &str, fields: &Value) -> bool {
        let wanted = json!({
            "apiVersion": "v1", "kind": "Service",
            "metadata": {"name": "cache", "labels": {"team": "shop"}, "finalizers": ["a"], "annotations": {}},
            "spec": {"selector": {"app": "redis"}, "ports": [{"name": "redis", "port": 6379}], "type": null},
        });
        let entry = json!({"manager": manager, "operation": "Apply", "fieldsV1": fields});
        owns_all_fields(&json!({"metadata": {"managedFields": [entry]}}), &wanted)
    }

    #[test]
    fn only_the_fields_of_the_operator_count() {
        assert!(owns_all(MANAGER, &owned()));
        assert!(!owns_all("kubectl", &owned()));
    }

    #[test]
    fn each_lost_field_is_found() {
        let port = format!("/f:spec/f:ports/{PORT}");
        let name = format!("{port}/f:name");
        for path in ["/f:metadata/f:labels", "/f:metadata/f:finalizers", "/f:spec/f:selector", &port, &name] {
            let mut fields = owned();
            fields.pointer_mut(path).unwrap().take();
            assert!(!owns_all(MANAGER, &fields), "{path}");
        }
    }
}
