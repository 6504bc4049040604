//! Reads the objects that are shipped in `deploy/`.

use std::fs;

use serde_json::Value;

/// All objects of a YAML file. `path` is relative to the repository.
pub fn read(path: &str) -> Vec<Value> {
    let path = crate::project().join(path);
    let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    parse(&text)
}

/// All objects of a YAML text.
pub fn parse(text: &str) -> Vec<Value> {
    serde_saphyr::from_multiple(text).unwrap_or_else(|error| panic!("{error} in\n{text}"))
}

/// Sets the namespace of an object, and of the subjects of a binding, as kustomize does.
pub fn into_namespace(object: &mut Value, namespace: &str) {
    object["metadata"]["namespace"] = namespace.into();
    for subject in object.get_mut("subjects").and_then(Value::as_array_mut).into_iter().flatten() {
        subject["namespace"] = namespace.into();
    }
}
