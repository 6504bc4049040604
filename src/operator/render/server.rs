//! The configuration file of the server.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use crate::operator::types::{ClientCertificates, GroupSpec, PLAIN_PORT};

/// The file's name, a key of the ConfigMap.
pub(in crate::operator) const FILE: &str = "redis.conf";
/// The directives for TLS.
const TLS: &str = "tls-port 6380\n\
    tls-cert-file /tls/tls.crt\n\
    tls-key-file /tls/tls.key\n\
    tls-ca-cert-file /tls/ca.crt\n";
/// Part of the memory limit that the data may use. The rest is for buffers and for the copy that a fork
/// needs.
const MAXMEMORY_PERCENT: u64 = 75;
/// The directive that says whether clients need a certificate.
pub(in crate::operator) const AUTH_CLIENTS: &str = "tls-auth-clients";
/// The directive that limits the data's memory.
pub(in crate::operator) const MAXMEMORY: &str = "maxmemory";

/// `maxmemory` for a container with this memory limit. Both are in bytes.
pub(in crate::operator) const fn maxmemory(limit: u64) -> u64 {
    limit / 100 * MAXMEMORY_PERCENT
}

/// The directives that depend on the spec. Running instances get them by CONFIG SET.
pub(in crate::operator) fn settings(spec: &GroupSpec) -> BTreeMap<String, String> {
    let mut settings = BTreeMap::new();
    settings.insert("min-replicas-to-write".to_owned(), spec.failover.min_replicas.to_string());
    if let Some(limit) = spec.resources.limits.get("memory").and_then(|limit| limit.units()) {
        settings.insert(MAXMEMORY.to_owned(), maxmemory(limit).to_string());
    }
    if let Some(tls) = &spec.tls {
        let clients = match tls.clients {
            ClientCertificates::Required if !tls.is_requirement_postponed => "yes",
            ClientCertificates::Required | ClientCertificates::Optional => "optional",
            ClientCertificates::None => "no",
        };
        settings.insert(AUTH_CLIENTS.to_owned(), clients.to_owned());
        let replication = if tls.plain { "no" } else { "yes" };
        settings.insert("tls-replication".to_owned(), replication.to_owned());
        // Only a restart closes the port without TLS: when this setting changes, the vedettes still use the port.
        if tls.plain {
            settings.insert("port".to_owned(), PLAIN_PORT.to_string());
        }
    }
    // A line feed would begin another directive.
    let line = |text: &str| text.replace(['\n', '\r'], " ");
    settings.extend(spec.config.iter().map(|(name, value)| (line(name).to_ascii_lowercase(), line(value))));
    settings
}

/// The content of redis.conf.
pub(super) fn config(spec: &GroupSpec) -> String {
    let mut text = String::from(
        "# Written by vedette operator. To change a directive, set it in spec.config of the RedisGroup.\n\
         dir /data\n\
         protected-mode no\n\
         aclfile /auth/users.acl\n\
         include /auth/replication.conf\n\
         # An instance that has no role yet or has lost its primary also refuses reads: its data may be old.\n\
         replica-serve-stale-data no\n\
         repl-diskless-sync-delay 1\n",
    );
    if spec.tls.is_some() {
        text.push_str(TLS);
    }
    if spec.is_encrypted() {
        text.push_str("port 0\n");
    }
    text.push_str(if spec.storage.is_some() { "appendonly yes\n" } else { "appendonly no\nsave \"\"\n" });
    for (name, value) in settings(spec) {
        // An empty value must be quoted. Writing to a String can't fail.
        let value = if value.is_empty() { "\"\"" } else { &*value };
        let _ = writeln!(text, "{name} {value}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operator::types::{Quantity, Storage};

    #[test]
    fn values_cannot_add_lines() {
        let mut spec = GroupSpec::default();
        assert!(config(&spec).ends_with("appendonly no\nsave \"\"\nmin-replicas-to-write 0\n"));
        spec.storage = Some(Storage::default());
        spec.resources.limits.insert("memory".to_owned(), Quantity("1Gi".to_owned()));
        spec.config.insert("maxmemory-policy".to_owned(), "allkeys-lru\nrequirepass x".to_owned());
        spec.config.insert("notify-keyspace-events".to_owned(), String::new());
        let text = config(&spec);
        let end = "appendonly yes\nmaxmemory 805306350\nmaxmemory-policy allkeys-lru requirepass x\n\
                   min-replicas-to-write 0\nnotify-keyspace-events \"\"\n";
        assert!(text.ends_with(end), "{text}");
    }
}
