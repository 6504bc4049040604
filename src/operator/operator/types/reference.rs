//! Generates the reference page of the documentation from the definition.

use std::fmt::Write as _;

use serde_json::Value;

use super::definition::{NOT_ALLOWED, backup_definition, definition, shipped};
use crate::types::conditions::{Kind, Reason};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/resources.md");
const SPEC: &str = "/spec/versions/0/schema/openAPIV3Schema/properties/spec";
const STATUS: &str = "/spec/versions/0/schema/openAPIV3Schema/properties/status";

/// What a field can contain.
fn kind(field: &Value) -> String {
    if let Some(names) = field["enum"].as_array() {
        return names.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(", ");
    }
    if field.get("x-kubernetes-int-or-string").is_some() {
        return "quantity".to_owned();
    }
    match field["type"].as_str() {
        Some("array") => "list".to_owned(),
        Some(kind) => kind.to_owned(),
        None => String::new(),
    }
}

/// One row for each field, and for those inside it.
fn rows(page: &mut String, prefix: &str, schema: &Value) {
    let fields = schema["properties"].as_object().into_iter().flatten();
    for (name, field) in
        fields.filter(|(_, field)| field["description"].is_string() && field["description"] != NOT_ALLOWED)
    {
        let path = format!("{prefix}{name}");
        let text = field["description"].as_str().unwrap_or_default().replace('|', "\\|").replace('*', "\\*");
        writeln!(page, "| `{path}` | {} | {text} |", kind(field)).unwrap();
        // It has the fields of `backup.destination`.
        if path == "source.object.destination" {
            continue;
        }
        rows(page, &format!("{path}."), field);
        rows(page, &format!("{path}[]."), &field["items"]);
    }
}

/// The messages of all rules in a schema.
fn messages<'s>(schema: &'s Value, found: &mut Vec<&'s str>) {
    let rules = schema["x-kubernetes-validations"].as_array().into_iter().flatten();
    found.extend(rules.filter_map(|rule| rule["message"].as_str()));
    for field in schema["properties"].as_object().into_iter().flat_map(|fields| fields.values()) {
        messages(field, found);
    }
}

/// One row for each reason of each condition.
fn reasons(page: &mut String) {
    page.push_str(
        "\n## Reasons\n\n`Reconciling` and `Stalled` repeat the reason of `Ready`. `Complete` is the condition of a \
         RedisBackup.\n\n| condition | reason | meaning |\n| --- | --- | --- |\n",
    );
    for kind in Kind::ALL {
        for reason in Reason::ALL.iter().filter(|reason| reason.kinds().contains(kind)) {
            writeln!(page, "| `{}` | `{}` | {} |", kind.as_str(), reason.as_str(), reason.meaning()).unwrap();
        }
    }
    page.push_str(
        "\n[`SpecSafe`](operator.md#edits-that-cant-work) and \
         [`Forwarding`](operator.md#the-condition-forwarding) have lists of their own.\n",
    );
}

fn page(definition: &Value) -> String {
    let mut page = String::from(
        "# Fields of a RedisGroup\n\n\
         `kubectl explain redisgroup.spec --recursive` shows the same text. The [guide](../operator/start.md) shows \
         how to use\nthe fields. This page is generated from the definition.\n\n\
         ## spec\n\n| field | type | meaning |\n| --- | --- | --- |\n",
    );
    rows(&mut page, "", definition.pointer(SPEC).unwrap());
    page.push_str("\nThe API server refuses objects that break one of these rules:\n\n");
    let mut all = Vec::new();
    messages(definition.pointer("/spec/versions/0/schema/openAPIV3Schema").unwrap(), &mut all);
    let mut known = std::collections::BTreeSet::new();
    for message in all.into_iter().filter(|message| known.insert(*message)) {
        writeln!(page, "- {message}").unwrap();
    }
    page.push_str("\n## status\n\n| field | type | meaning |\n| --- | --- | --- |\n");
    rows(&mut page, "", definition.pointer(STATUS).unwrap());
    page.push_str("\n## RedisBackup\n\n| field | type | meaning |\n| --- | --- | --- |\n");
    let backup = backup_definition();
    rows(&mut page, "spec.", backup.pointer(SPEC).unwrap());
    rows(&mut page, "status.", backup.pointer(STATUS).unwrap());
    reasons(&mut page);
    page
}

#[test]
fn the_reference_page_is_generated_from_the_definition() {
    shipped(FILE, &page(&definition()));
}
