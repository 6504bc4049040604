//! Each rule finds a harmful value, and accepts the value that it recommends.

use serde_json::{Value, json};

use super::*;
use crate::operator::hazards::directives::context;
use crate::operator::render::effective;

/// For each rule in the table's order: its directive, a harmful value, and the rest of the spec.
fn cases() -> Vec<(&'static str, &'static str, Value)> {
    vec![
        ("replica-read-only", "no", json!({})),
        ("min-replicas-to-write", "3", json!({})),
        ("min-replicas-to-write", "0", json!({"failover": {"minReplicas": 1}})),
        ("min-replicas-max-lag", "0", json!({"failover": {"minReplicas": 1}})),
        ("min-replicas-max-lag", "60", json!({"failover": {"minReplicas": 1}})),
        ("replica-priority", "0", json!({})),
        ("replica-announce-ip", "10.0.0.1", json!({})),
        ("replica-announce-port", "1", json!({})),
        ("replica-announced", "no", json!({})),
        ("replica-serve-stale-data", "yes", json!({})),
        ("shutdown-timeout", "0", json!({})),
        (
            "shutdown-on-sigterm",
            "nosave",
            json!({"storage": {"size": "1Gi"}, "config": {"appendonly": "no", "save": "60 1"}}),
        ),
        ("repl-timeout", "1", json!({})),
        ("repl-ping-replica-period", "60", json!({})),
        ("replica-ignore-maxmemory", "no", json!({})),
        ("repl-diskless-load", "flush-before-load", json!({})),
        ("repl-diskless-load", "swapdb", json!({"resources": {"limits": {"memory": "1Gi"}}})),
        ("repl-diskless-sync-delay", "600", json!({})),
        ("repl-backlog-size", "16KB", json!({})),
        ("repl-backlog-ttl", "1", json!({})),
        ("client-output-buffer-limit", "normal 0 0 0 slave 1mb 0 0", json!({})),
        ("propagation-error-behavior", "panic", json!({})),
        ("import-mode", "yes", json!({})),
        ("save", "", json!({"storage": {"size": "1Gi"}, "config": {"appendonly": "no", "save": "60 1"}})),
        ("save", "60 1", json!({})),
        ("appendonly", "yes", json!({})),
        ("appendonly", "no", json!({"storage": {"size": "1Gi"}})),
        ("appendfsync", "no", json!({"storage": {"size": "1Gi"}})),
        ("no-appendfsync-on-rewrite", "yes", json!({"storage": {"size": "1Gi"}})),
        ("aof-load-truncated", "no", json!({"storage": {"size": "1Gi"}})),
        ("aof-load-corrupt-tail-max-size", "4096", json!({"storage": {"size": "1Gi"}})),
        ("auto-aof-rewrite-percentage", "0", json!({"storage": {"size": "1Gi"}})),
        ("aof-disable-auto-gc", "yes", json!({"storage": {"size": "1Gi"}})),
        (
            "stop-writes-on-bgsave-error",
            "no",
            json!({"storage": {"size": "1Gi"}, "config": {"appendonly": "no", "save": "60 1"}}),
        ),
        ("replica-ignore-disk-write-errors", "yes", json!({})),
        ("rdbchecksum", "no", json!({})),
        ("key-load-delay", "100", json!({})),
        ("rdb-key-save-delay", "100", json!({})),
        ("maxmemory", "2gb", json!({"resources": {"limits": {"memory": "1Gi"}}})),
        ("maxclients", "19", json!({})),
        ("protected-mode", "yes", json!({"auth": {"enabled": false}})),
        ("maxmemory-clients", "1kb", json!({})),
        ("client-output-buffer-limit", "normal 1kb 0 0", json!({})),
        ("timeout", "1", json!({})),
        ("bind-source-addr", "127.0.0.1", json!({})),
        ("tls-protocols", "TLSv1.1", json!({"tls": {"secretName": "tls"}})),
        ("tls-ciphersuites", "TLS_AES_128_CCM_SHA256", json!({"tls": {"secretName": "tls"}})),
        (
            "tls-ciphers",
            "AES128-SHA",
            json!({"tls": {"secretName": "tls"}, "config": {"tls-protocols": "TLSv1.2"}}),
        ),
        ("tls-client-cert-file", "/own/tls.crt", json!({"tls": {"secretName": "tls"}})),
        ("logfile", "redis.log", json!({})),
        ("cluster-node-timeout", "100", json!({"shards": 3, "failover": {"downAfter": "5s"}})),
        ("cluster-manual-failover-timeout", "5", json!({"shards": 3})),
        ("cluster-ping-interval", "60000", json!({"shards": 3})),
        ("cluster-replica-validity-factor", "0", json!({"shards": 3})),
        ("cluster-require-full-coverage", "yes", json!({"shards": 3})),
        ("cluster-allow-reads-when-down", "yes", json!({"shards": 3})),
        ("cluster-preferred-endpoint-type", "ip", json!({"shards": 3, "tls": {"secretName": "tls"}})),
    ]
}

#[test]
fn each_rule_tells_a_harmful_value_from_a_safe_one_in_any_spelling() {
    assert_eq!(cases().len(), rules().count());
    for (rule, (name, harmful, spec)) in rules().zip(cases()) {
        let spec = serde_json::from_value(spec).unwrap();
        let group = context(&spec);
        let mut config = effective::of_file(&spec);
        assert!(config.violations_in(&group).is_empty(), "without {name}");
        config.set(&name.replace("replica", "SLAVE"), &harmful.to_uppercase());
        let found = Vec::from_iter(config.violations_in(&group).iter().map(|found| found.harm));
        assert_eq!(found, [rule.harm], "{name} {harmful}");
        config.set(name, rule.safe_value);
        assert!(config.violations_in(&group).is_empty(), "{name} {}", rule.safe_value);
    }
}

#[test]
fn the_manual_has_each_rule() {
    let page = include_str!("../../../../docs/reference/directives.md");
    for rule in rules() {
        assert!(page.contains(rule.harm), "{rule:?}");
    }
}

#[test]
fn an_unrelated_directive_has_no_other_class() {
    for name in UNRELATED.split_whitespace() {
        assert_eq!(names().filter(|other| *other == name).count(), 1, "{name}");
    }
    assert!(!is_classified("repl-of-a-later-server"));
}
