//! The configuration that the servers get, whichever field of the spec a value comes from.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Container;
use serde::Deserialize as _;
use serde_json::Value;

use super::{directives, pods, server, strict};
use crate::operator::catalog::{Configuration, canonical};
use crate::operator::types::GroupSpec;

/// The directives of redis.conf that depend on the spec.
pub(in crate::operator) fn of_file(spec: &GroupSpec) -> Configuration {
    let of_strict_mode = match u32::try_from(spec.failover.strict_replicas) {
        Ok(replicas @ 1..) => strict::settings(spec, replicas),
        Ok(0) | Err(_) => BTreeMap::new(),
    };
    let mut config = Configuration::default();
    for (name, value) in server::in_file(spec, &of_strict_mode) {
        config.set(&name, &directives::argument(&value));
    }
    config
}

/// The directives that `spec.template` puts on the server's command line. They override the file.
pub(in crate::operator) fn arguments(spec: &GroupSpec) -> Vec<(String, String)> {
    let Some(server) = server_container(spec) else { return Vec::new() };
    let command = server.command.unwrap_or_default().into_iter().skip_while(|word| !word.contains("-server"));
    let line = Vec::from_iter(command.chain(server.args.unwrap_or_default())).join(" ");
    let mut all = Vec::new();
    for option in format!(" {line}").split(" --").skip(1) {
        let (name, value) = option.split_once(' ').unwrap_or((option, ""));
        if value != pods::SOCKET {
            all.push((canonical(name), directives::argument(value)));
        }
    }
    all
}

fn server_container(spec: &GroupSpec) -> Option<Container> {
    let containers = spec.template.as_ref()?.pointer("/spec/containers")?.as_array()?;
    containers.iter().filter_map(|one| Container::deserialize(one).ok()).find(|one| one.name == "redis")
}

/// The settings for running servers. If a directive is there under two names, the later line of the file counts.
///
/// Otherwise each reconcile would alternate between `min-slaves-to-write 1` and the operator's `min-replicas-to-write 0`.
pub(in crate::operator) fn settings(spec: &GroupSpec) -> BTreeMap<String, String> {
    let mut merged = BTreeMap::new();
    for (name, value) in server::settings(spec) {
        let usual = canonical(&name);
        merged.insert(if merged.contains_key(&usual) { usual } else { name }, value);
    }
    merged
}

/// The number of replicas that must keep running while the operator replaces or moves an instance.
pub(in crate::operator) fn reserved_replicas(spec: &GroupSpec) -> i32 {
    super::needed_replicas(spec).max(spec.failover.min_replicas)
}

/// The settings that were applied last, from the group's ConfigMap.
pub(in crate::operator) fn applied(record: &Value) -> BTreeMap<String, String> {
    let names = record["metadata"]["annotations"][pods::SETTINGS].as_str().unwrap_or_default();
    let mut all = BTreeMap::new();
    for name in names.split_whitespace() {
        let lines = Vec::from_iter(server::values(record, name));
        if !lines.is_empty() {
            all.insert(name.to_owned(), lines.join(" "));
        }
    }
    all
}
