//! A directive in its two forms: as the argument of CONFIG SET, and as lines of redis.conf.
//!
//! Both must mean the same, or a value that the running server accepts would stop the next one from starting.

use crate::files::grammar::{quote_if_needed, split_words};
use crate::operator::catalog;
use crate::operator::types::config::{OWN_DIRECTIVES, SEPARATOR};

/// Directives that CONFIG doesn't know. Their words are written as the user gave them.
pub(in crate::operator) const AT_START: [&str; 2] = ["loadmodule", "rename-command"];
/// Directives that may be repeated, with the number of words in a line. Redis 6.2 refuses longer lines.
const REPEATED: [(&str, usize); 2] = [("save", 2), ("client-output-buffer-limit", 4)];
/// Other directives that have several words. All others have one, which may contain blanks.
const SEVERAL_WORDS: [&str; 5] = [
    "oom-score-adj-values",
    "latency-tracking-info-percentiles",
    "shutdown-on-sigint",
    "shutdown-on-sigterm",
    "rdma-bind",
];
/// Commands that must keep their names. The vedettes, the replicas or the operator send them, or a server writes them
/// to its append-only file and to its replicas.
const NEEDED_COMMANDS: [&str; 23] = [
    "del",
    "pexpireat",
    "select",
    "set",
    "unlink",
    "acl",
    "auth",
    "client",
    "config",
    "exec",
    "failover",
    "info",
    "multi",
    "ping",
    "psync",
    "publish",
    "replconf",
    "replicaof",
    "role",
    "script",
    "slaveof",
    "subscribe",
    "sync",
];
/// Longest value, in bytes.
const LONGEST: usize = 4096;

/// The items of a list. A line feed would begin another directive, so it counts as a blank.
fn items(value: &str) -> impl Iterator<Item = String> {
    value.split(SEPARATOR).map(|item| item.replace(['\n', '\r'], " ").trim().to_owned())
}

/// The argument of CONFIG SET. A value in quotes, as redis.conf would have it, loses them.
pub(in crate::operator) fn argument(value: &str) -> String {
    let text = items(value).collect::<Vec<_>>().join(" ");
    match split_words(text.as_bytes()).as_deref() {
        Ok([word]) if text.starts_with(['"', '\'']) => String::from_utf8_lossy(word).into_owned(),
        _ => text,
    }
}

/// The lines of redis.conf, each without the directive's name.
pub(in crate::operator) fn lines(name: &str, value: &str) -> Vec<String> {
    if AT_START.contains(&name) {
        return items(value).filter(|item| !item.is_empty()).collect();
    }
    let argument = argument(value);
    let words: Vec<String> =
        argument.split_whitespace().map(|word| quote_if_needed(word.as_bytes())).collect();
    match REPEATED.iter().find(|(known, _)| *known == name) {
        Some((_, length)) if !words.is_empty() => words.chunks(*length).map(|line| line.join(" ")).collect(),
        None if !words.is_empty() && SEVERAL_WORDS.contains(&name) => vec![words.join(" ")],
        Some(_) | None => vec![quote_if_needed(argument.as_bytes())],
    }
}

/// Why a directive of `spec.config` is refused without asking a server.
pub(in crate::operator) fn mistake(name: &str, value: &str) -> Option<String> {
    let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"._-".contains(&byte);
    if name.is_empty() || !name.bytes().all(is_plain) {
        return Some("each key must be one directive in lower case, such as maxmemory-policy".to_owned());
    }
    if OWN_DIRECTIVES.contains(&name) {
        return Some("the operator sets this directive".to_owned());
    }
    if value.len() > LONGEST {
        return Some(format!("the value is longer than {LONGEST} bytes"));
    }
    if let Some(why) = catalog::refusal(name, &argument(value)) {
        return Some(why.to_owned());
    }
    if AT_START.contains(&name) {
        return lines(name, value).iter().find_map(|line| mistake_in_line(name, line));
    }
    let may_be_list = REPEATED.iter().any(|(known, _)| *known == name) || SEVERAL_WORDS.contains(&name);
    (value.contains(SEPARATOR) && !may_be_list).then(|| "it takes one value, not a list".to_owned())
}

fn mistake_in_line(name: &str, line: &str) -> Option<String> {
    let Ok(words) = split_words(line.as_bytes()) else {
        return Some(format!("a quote is not closed in '{line}'"));
    };
    match (name, &words[..]) {
        ("rename-command", [old, _]) => {
            let needed = NEEDED_COMMANDS.iter().find(|needed| needed.as_bytes().eq_ignore_ascii_case(old))?;
            Some(format!(
                "the group needs the command '{needed}'. Forbid it in the rules of spec.users instead"
            ))
        }
        ("rename-command", _) => {
            Some(format!("'{line}' must have the old name and the new one, such as FLUSHALL \"\""))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::operator::types::GroupSpec;

    fn read(name: &str, value: serde_json::Value) -> String {
        let spec: GroupSpec = serde_json::from_value(json!({"config": {name: value}})).unwrap();
        assert_eq!(serde_json::from_value::<GroupSpec>(json!(spec)).unwrap(), spec);
        spec.config[name].clone()
    }

    #[test]
    fn both_forms_of_a_value_mean_the_same() {
        for (name, written, sent, file) in [
            ("maxclients", json!(5000), "5000", &["5000"][..]),
            ("appendonly", json!(true), "yes", &["yes"]),
            ("save", json!(""), "", &["\"\""]),
            ("save", json!("\"\""), "", &["\"\""]),
            ("save", json!("900 1 300 10"), "900 1 300 10", &["900 1", "300 10"]),
            ("save", json!(["900 1", "300 10"]), "900 1 300 10", &["900 1", "300 10"]),
            ("tls-protocols", json!("TLSv1.2 TLSv1.3"), "TLSv1.2 TLSv1.3", &["\"TLSv1.2 TLSv1.3\""]),
            ("tls-protocols", json!("'TLSv1.2 TLSv1.3'"), "TLSv1.2 TLSv1.3", &["\"TLSv1.2 TLSv1.3\""]),
            ("oom-score-adj-values", json!([0, 200, 800]), "0 200 800", &["0 200 800"]),
            ("hz", json!("10\nrequirepass x\n"), "10 requirepass x", &["\"10 requirepass x\""]),
        ] {
            let value = read(name, written);
            assert_eq!(argument(&value), sent, "{name}");
            assert_eq!(lines(name, &value), file, "{name}");
            assert_eq!(mistake(name, &value), None);
        }
        let modules = read("loadmodule", json!(["/a.so", "/b.so X 1"]));
        assert_eq!(lines("loadmodule", &modules), ["/a.so", "/b.so X 1"]);
    }

    #[test]
    fn what_would_stop_a_server_is_refused() {
        assert_eq!(mistake("rename-command", "FLUSHALL \"\""), None);
        for (name, written, why) in [
            ("ReplicaOf", json!("a 1"), "lower case"),
            ("replicaof 10.0.0.1", json!(1), "lower case"),
            ("port", json!(1), "the operator sets"),
            ("hz", json!([1, 2]), "not a list"),
            ("hz", json!("1".repeat(5000)), "longer than"),
            ("loadmodule", json!("\"/a.so"), "not closed"),
            ("rename-command", json!("FLUSHALL"), "the new one"),
            ("rename-command", json!(["KEYS k", "CONFIG \"\""]), "needs the command 'config'"),
        ] {
            assert!(
                mistake(name, &read(name, written)).is_some_and(|text| text.contains(why)),
                "{name}: {why}"
            );
        }
    }
}
