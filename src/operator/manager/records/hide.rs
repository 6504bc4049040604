//! Removes from a spec and from messages what can be a password, and makes texts fit their columns.

use serde_json::Value;

use crate::types::text::cut;

const HIDDEN: &str = "(hidden)";
/// Limits in bytes: a uid or the value of a label, a name, a sentence, and a diff or one field of a spec.
pub(super) const LABEL: usize = 63;
pub(super) const NAME: usize = 255;
pub(super) const SENTENCE: usize = 2048;
pub(super) const DOCUMENT: usize = 60_000;

/// Fields of a Pod template or a Service whose texts Kubernetes passes on to other programs.
const OPAQUE: [&str; 7] =
    ["value", "args", "command", "annotations", "options", "volumeAttributes", "parameters"];
/// Parts of the names of directives with secret values. A dot marks the directive of a module.
const SECRET_DIRECTIVES: [&str; 8] =
    ["pass", "secret", "token", "auth", "credential", "rename-command", "loadmodule", "."];

/// A spec as the records have it.
pub(super) fn spec(spec: &Value) -> Value {
    let mut fields = spec.as_object().cloned().unwrap_or_default();
    for (name, field) in &mut fields {
        match (name.as_str(), &mut *field) {
            ("config", Value::Object(directives)) => {
                for (name, value) in directives {
                    let name = name.to_ascii_lowercase();
                    if !SECRET_DIRECTIVES.iter().any(|part| name.contains(part)) {
                        texts(value, false);
                    } else if !value.is_boolean() {
                        *value = HIDDEN.into();
                    }
                }
            }
            ("users", Value::Array(users)) => {
                for user in users {
                    if let Some(Value::String(rules)) = user.get_mut("rules") {
                        *rules = without_acl_passwords(rules);
                    }
                    texts(user, false);
                }
            }
            (_, field) => texts(field, false),
        }
        if field.to_string().len() > DOCUMENT {
            *field = "(too long)".into();
        }
    }
    fields.into()
}

fn texts(value: &mut Value, is_opaque: bool) {
    match value {
        Value::String(text) if is_opaque => HIDDEN.clone_into(text),
        Value::String(text) => *text = sentence(text),
        Value::Number(_) if is_opaque => *value = HIDDEN.into(),
        Value::Array(items) => items.iter_mut().for_each(|item| texts(item, is_opaque)),
        Value::Object(fields) => {
            for (name, field) in fields {
                texts(field, is_opaque || OPAQUE.contains(&name.as_str()));
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn without_acl_passwords(rules: &str) -> String {
    let words = rules.split_whitespace();
    words
        .map(|word| if word.starts_with(['>', '<', '#', '!']) { HIDDEN } else { word })
        .collect::<Vec<_>>()
        .join(" ")
}

/// A text without the login and the query of each URL in it.
pub(super) fn sentence(text: &str) -> String {
    let word = |word: &str| {
        let mut word = word.to_owned();
        if let Some((start, end)) = word.find("://").zip(word.rfind('@')).filter(|(start, end)| start < end) {
            word.replace_range(start + "://".len()..end, HIDDEN);
        }
        match word.split_once('?') {
            Some((path, query)) if query.contains('=') => format!("{path}?{HIDDEN}"),
            Some(_) | None => word,
        }
    };
    fit(&text.split(' ').map(word).collect::<Vec<_>>().join(" "), SENTENCE)
}

/// A text of at most `most` bytes that each database accepts: PostgreSQL refuses a zero byte.
pub(super) fn fit(text: &str, most: usize) -> String {
    const CUT: &str = "...";
    let text = text.replace('\0', "\u{fffd}");
    if text.len() <= most { text } else { format!("{}{CUT}", cut(&text, most - CUT.len())) }
}
