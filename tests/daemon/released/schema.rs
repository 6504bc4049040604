//! Converts a JSON Schema to the items of a list. Items name places, not schemas: a type can get another name.

use serde_json::Value;

use super::list::{Items, requires};

/// Limit for the nesting of schemas. It ends the walk through a schema that refers to itself.
const MAX_DEPTH: usize = 32;

/// Who writes the values that a schema describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    /// The user: no field may become required.
    Input,
    /// The program: a field that is always set must stay so.
    Output,
}

/// A document with schemas.
pub(super) struct Schemas<'a> {
    /// The document that `$ref` points into.
    pub(super) root: &'a Value,
    pub(super) direction: Direction,
}

impl Schemas<'_> {
    /// The fields, types and allowed values of `schema`. Each item begins with `place`.
    pub(super) fn items(&self, place: &str, schema: &Value) -> Items {
        let mut items = Items::new();
        self.add(place, schema, 0, &mut items);
        items
    }

    fn add(&self, place: &str, schema: &Value, depth: usize, items: &mut Items) {
        if depth > MAX_DEPTH || !schema.is_object() {
            return;
        }
        if let Some(pointer) = schema["$ref"].as_str() {
            let target = self.root.pointer(pointer.trim_start_matches('#')).expect(pointer);
            return self.add(place, target, depth + 1, items);
        }
        let values: Vec<&Value> = each(&schema["enum"]).chain(each(&schema["const"])).collect();
        items.extend(values.iter().map(|value| format!("{place} = {value}")));
        // An enum has no item for its type. So the check fails if a free text becomes an enum.
        let types = each(&schema["type"]).filter_map(Value::as_str).filter(|_| values.is_empty());
        // A field of an output may stop being null.
        let types = types.filter(|name| *name != "null" || self.direction == Direction::Input);
        items.extend(types.map(|name| format!("{place} is {name}")));
        for extension in ["x-kubernetes-int-or-string", "x-kubernetes-preserve-unknown-fields"] {
            items.extend((schema[extension] == true).then(|| format!("{place} is {extension}")));
        }
        // Such an object takes fields of any name and type.
        if schema["type"] == "object" && schema["x-kubernetes-preserve-unknown-fields"] == true {
            items.insert(format!("{place}.* is string"));
        }

        let required: Vec<&str> = each(&schema["required"]).filter_map(Value::as_str).collect();
        if self.direction == Direction::Input && schema["type"] == "object" {
            items.insert(requires(place, required.iter().copied()));
        }
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            let place = format!("{place}.{name}");
            if self.direction == Direction::Output && required.contains(&name.as_str()) && !is_nullable(field)
            {
                items.insert(format!("{place} is always set"));
            }
            self.add(&place, field, depth + 1, items);
        }
        for (keyword, suffix) in [
            ("items", "[]"),
            ("prefixItems", "[]"),
            ("additionalProperties", ".*"),
            ("propertyNames", ".KEY"),
            ("allOf", ""),
            ("anyOf", ""),
            ("oneOf", ""),
        ] {
            for inner in each(&schema[keyword]) {
                self.add(&format!("{place}{suffix}"), inner, depth + 1, items);
            }
        }
    }
}

/// The values of a keyword that has a list, one value or none.
pub(super) fn each(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice).iter().filter(|one| !one.is_null())
}

fn is_nullable(schema: &Value) -> bool {
    each(&schema["type"]).any(|name| name == "null")
        || each(&schema["oneOf"]).chain(each(&schema["anyOf"])).any(is_nullable)
}
