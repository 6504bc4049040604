//! What the servers and the Pods of a Redis Cluster have in addition to those of a group with one primary.

use serde_json::{Value, json};

use super::pods::{LEAVE_SECONDS, OWN_SERVER, SOCKET};
use super::{GROUP_LABEL, directives, milliseconds};
use crate::operator::types::{BUS_PORT, GroupSpec, RedisGroup};

/// The label of a shard's Pods and claims, with its number.
pub(in crate::operator) const SHARD_LABEL: &str = "vedette.dev/shard";
/// The annotation of the ConfigMap with the number of shards that may have slots. It lasts as long as the volumes.
pub(in crate::operator) const SHARDS: &str = "vedette.dev/shards";
/// The annotation of the ConfigMap with the uid of the group, once its volumes have had all slots.
pub(in crate::operator) const FORMED: &str = "vedette.dev/formed";
/// The value of the label in the Pod template that all shards share.
const ANY_SHARD: &str = "any";
/// Directives that the operator or `vedette boot` sets, and directives that would hide a shard's primary or its replicas.
const OWN_DIRECTIVES: [&str; 5] = [
    "cluster-port",
    "tls-cluster",
    "cluster-allow-replica-migration",
    "cluster-replica-no-failover",
    "cluster-slave-no-failover",
];
/// Commands that form the cluster and move its keys.
const NEEDED_COMMANDS: [&str; 4] = ["cluster", "migrate", "restore-asking", "asking"];

/// The lines of redis.conf that never change. Empty for a group with one primary.
pub(super) fn fixed_lines(spec: &GroupSpec) -> String {
    let tls = if spec.is_encrypted() { "tls-cluster yes\n" } else { "" };
    let lines = |_| {
        format!(
            "cluster-enabled yes\ncluster-port {BUS_PORT}\n{tls}\
             # A replica stays in the shard of its StatefulSet.\n\
             cluster-allow-replica-migration no\n"
        )
    };
    spec.shards.map(lines).unwrap_or_default()
}

/// The directives that depend on the spec. None for a group with one primary.
pub(super) fn settings(spec: &GroupSpec) -> impl Iterator<Item = (String, String)> {
    // A certificate has names, and only the host name can differ from the address of the bus.
    let needs_names = spec.tls.is_some() || spec.service.per_instance.is_some();
    let all = [
        ("cluster-node-timeout", milliseconds(&spec.failover.down_after).to_string()),
        ("cluster-preferred-endpoint-type", if needs_names { "hostname" } else { "ip" }.to_owned()),
        ("cluster-require-full-coverage", "no".to_owned()),
    ];
    spec.shards.map(|_| all).into_iter().flatten().map(|(name, value)| (name.to_owned(), value))
}

/// Why a Redis Cluster can't have a directive of `spec.config`.
pub(super) fn mistake(name: &str, value: &str) -> Option<String> {
    if OWN_DIRECTIVES.contains(&name) || name.starts_with("cluster-announce-") {
        return Some("with spec.shards, the operator sets this directive".to_owned());
    }
    let renamed = if name == "rename-command" { directives::lines(name, value) } else { Vec::new() };
    let is_renamed = |command: &&str| {
        let mut old = renamed.iter().filter_map(|line| line.split_whitespace().next());
        old.any(|old| old.trim_matches(['"', '\'']).eq_ignore_ascii_case(command))
    };
    let needed = NEEDED_COMMANDS.into_iter().find(is_renamed)?;
    Some(format!(
        "a Redis Cluster needs the command '{needed}'. Forbid it in the rules of spec.users instead"
    ))
}

/// The labels that select the Pods of one shard, in the template that all shards share.
pub(super) fn of_any_shard(group: &RedisGroup) -> Value {
    json!({(GROUP_LABEL): group.name(), (SHARD_LABEL): ANY_SHARD})
}

/// Makes the shared template that of one shard.
pub(super) fn name_shard(template: &mut Value, number: usize) {
    match template {
        Value::Object(fields) => {
            if let Some(label) = fields.get_mut(SHARD_LABEL).filter(|label| *label == ANY_SHARD) {
                *label = number.to_string().into();
            }
            fields.values_mut().for_each(|inner| name_shard(inner, number));
        }
        Value::Array(items) => items.iter_mut().for_each(|inner| name_shard(inner, number)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// The changes to the Pod template.
pub(super) fn pod(group: &RedisGroup) -> Value {
    let tls: &[&str] = if group.spec.is_encrypted() {
        &["--tls=node", "--cacert", "/tls/ca.crt", "--cert", "/tls/tls.crt", "--key", "/tls/tls.key"]
    } else {
        &[]
    };
    let agent = |words: &[&str], last: &[&str]| {
        json!([&["/vedette/vedette"], words, &OWN_SERVER, tls, last].concat())
    };
    let (host, within) = (group.host_of("$(POD_NAME)"), LEAVE_SECONDS.to_string());
    let server = ["--", "redis-server", "/config/redis.conf", "--unixsocket", SOCKET];
    let probe = json!({"exec": {"command": agent(&["ready", group.name(), "--cluster"], &[])}});
    let leave =
        agent(&["leave", group.name(), "--cluster", "--within", &within, "--log", "/proc/1/fd/1"], &[]);
    let variable = |name, path| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}});
    json!({
        "metadata": {"labels": of_any_shard(group)},
        "spec": {"containers": [{
            "name": "redis",
            "command": agent(&["boot", "cluster", "--hostname", &host, "--address", "$(POD_IP)"], &server),
            "env": [variable("POD_NAME", "metadata.name"), variable("POD_IP", "status.podIP")],
            "ports": [{"name": "cluster-bus", "containerPort": BUS_PORT}],
            "lifecycle": {"preStop": {"exec": {"command": leave}}},
            "startupProbe": probe,
            "readinessProbe": probe,
        }]},
    })
}
