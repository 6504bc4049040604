//! The values of `spec.config`, as people write them in YAML: texts, numbers, booleans and lists.

use std::collections::BTreeMap;

use serde::{Deserialize as _, Deserializer, Serializer};
use serde_json::Value;

/// Separates the items of a list. No line of redis.conf can contain it.
pub(in crate::operator) const SEPARATOR: char = '\0';

/// Directives that the operator sets itself.
pub(in crate::operator) const OWN_DIRECTIVES: [&str; 30] = [
    "port",
    "tls-port",
    "tls-replication",
    "tls-auth-clients",
    "tls-cert-file",
    "tls-key-file",
    "tls-ca-cert-file",
    "tls-ca-cert-dir",
    "bind",
    "unixsocket",
    "dir",
    "dbfilename",
    "appendfilename",
    "appenddirname",
    "replicaof",
    "slaveof",
    "requirepass",
    "masterauth",
    "masteruser",
    "primaryauth",
    "primaryuser",
    "aclfile",
    "user",
    "cluster-enabled",
    "cluster-config-file",
    "replica-announce-ip",
    "replica-announce-port",
    "include",
    "daemonize",
    "pidfile",
];

fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        // YAML reads `yes` and `no` as booleans.
        Value::Bool(holds) => if *holds { "yes" } else { "no" }.to_owned(),
        Value::Array(items) => items.iter().map(text).collect::<Vec<_>>().join(&SEPARATOR.to_string()),
        Value::Null | Value::Number(_) | Value::Object(_) => value.to_string(),
    }
}

/// Never refuses a value: one RedisGroup that can't be read would stop the watch of all.
pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, String>, D::Error> {
    let written = Option::<BTreeMap<String, Value>>::deserialize(from)?.unwrap_or_default();
    let set = written.into_iter().filter(|(_, value)| !value.is_null());
    Ok(set.map(|(name, value)| (name, text(&value))).collect())
}

pub(super) fn serialize<S: Serializer>(config: &BTreeMap<String, String>, to: S) -> Result<S::Ok, S::Error> {
    let written = |value: &str| -> Value {
        if value.contains(SEPARATOR) { value.split(SEPARATOR).collect() } else { value.into() }
    };
    to.collect_map(config.iter().map(|(name, value)| (name, written(value))))
}
