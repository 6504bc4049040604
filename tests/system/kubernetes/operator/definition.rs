//! What the API server accepts and refuses.

use serde_json::{Value, json};

use crate::k8s::{Shared, manifests, site};
use crate::support::poll;

#[test]
fn bad_input_is_refused_with_a_sentence_that_says_what_to_do() {
    let plane = Shared::get();
    let account = plane.account();
    let namespace = account.namespace();
    for object in manifests::read(site::DEFINITION) {
        plane.admin().apply(object);
    }
    let group = |name: &str, spec: Value| {
        json!({
            "apiVersion": "vedette.dev/v1alpha1", "kind": "RedisGroup",
            "metadata": {"name": name, "namespace": namespace}, "spec": spec,
        })
    };
    poll("RedisGroups are known", || plane.admin().dry_run(group("first", json!({}))).map(drop));
    let new = plane.admin().apply(group("new", json!({})));
    assert_eq!(new.data["status"], json!({"observedGeneration": -1}), "Flux must wait for the operator");
    for spec in [
        json!({"replicas": 3}),
        json!({"failover": {"strictReplicas": 1}}),
        json!({"replicas": 0, "storage": {"size": "1Gi"}, "failover": {"strictReplicas": 2}}),
        json!({"replicas": 0, "storage": {"size": "1Gi"}}),
        json!({"config": {"maxmemory-policy": "allkeys-lru"}, "resources": {"limits": {"memory": "2Gi", "cpu": 2}}}),
        json!({"config": {"maxclients": 5000, "appendonly": true, "rename-command": ["FLUSHALL \"\"", "KEYS k"]}}),
        json!({"failover": {"minReplicas": 2}, "template": {"spec": {"priorityClassName": "database"}}}),
    ] {
        plane.admin().dry_run(group("good", spec.clone())).unwrap_or_else(|error| panic!("{spec}: {error}"));
    }
    let refused = |name: &str, spec: Value, expected: &str| {
        let error =
            plane.admin().dry_run(group(name, spec.clone())).expect_err(&spec.to_string()).to_string();
        assert!(error.contains(expected), "{spec}: {error}");
    };
    refused("bad", json!({"replicas": 0}), "replicas can be 0 only with storage");
    refused("bad", json!({"replicas": 17}), "less than or equal to 16");
    refused(
        "bad",
        json!({"failover": {"minReplicas": 3}}),
        "failover.minReplicas must be less than replicas",
    );
    refused("bad", json!({"failover": {"strictReplicas": 2}}), "needs 2 more replicas than its value");
    refused(
        "bad",
        json!({"forwarder": {"confirm": true}}),
        "forwarder.confirm needs failover.strictReplicas",
    );
    refused("bad", json!({"forwarder": {}, "shards": 3}), "forwarder cannot be used with shards");
    refused("bad", json!({"failover": {"downAfter": "soon"}}), "spec.failover.downAfter");
    refused("bad", json!({"config": {"port": "1"}}), "config cannot contain these directives");
    refused("bad", json!({"config": {"tls-port": 1}}), "config cannot contain these directives");
    refused("bad", json!({"service": {"type": "Other"}}), "ClusterIP");
    refused("bad", json!({"users": [{"name": "default"}]}), "these names are reserved");
    refused("bad", json!({"tls": {"plain": true}}), "tls needs exactly one of secretName and issuer");
    for prefix in ["", "*", "pod: +@all", "pod:\n"] {
        refused("bad", json!({"publishPods": {"prefix": prefix}}), "spec.publishPods.prefix");
    }
    refused("vedette", json!({}), "metadata.name cannot be vedette");
    refused("a.b", json!({}), "cannot contain a dot");
    refused(&"x".repeat(41), json!({}), "at most 40 characters");

    bounds_that_cannot_work_are_refused(refused);

    let claim = json!({"claimName": "store"});
    for (backup, expected) in [
        (json!({"destination": {}}), "exactly one of url and claimName"),
        (json!({"destination": {"url": "s3://bucket"}}), "needs credentials"),
        (json!({"destination": {"url": "s3://key:secret@bucket", "secretName": "a"}}), "destination.url"),
        (
            json!({"destination": {"url": "s3://b", "secretName": "a", "endpoint": "http://s3"}}),
            "set allowHttp",
        ),
        (json!({"destination": claim, "verify": "Load", "encryptTo": ["age1a"]}), "set identitySecretName"),
        (json!({"destination": claim, "schedule": "TZ=UTC 0 3 * * *"}), "set backup.timeZone"),
        (json!({"destination": claim, "keep": 0}), "greater than or equal to 1"),
        (json!({"destination": claim, "continuous": {"interval": "61m"}}), "at most 60m"),
    ] {
        refused("bad", json!({"backup": backup}), expected);
    }
    for (source, expected) in [
        (json!({}), "source needs exactly one of"),
        (json!({"backup": "a", "group": "b"}), "source needs exactly one of"),
        (json!({"group": "bad"}), "a clone of itself"),
        (json!({"object": {"destination": claim, "group": "../a"}}), "source.object.group"),
        (
            json!({"object": {"destination": claim, "group": "a", "time": "2027-01-04T14:02:10"}}),
            "object.time",
        ),
        (
            json!({"object": {"destination": claim, "group": "a", "name": "20270104T0", "before": "DEL"}}),
            "only one of",
        ),
        (json!({"address": {"host": "old:6379"}}), "source.address.host"),
        (json!({"address": {"host": "old", "tls": true}}), "set both, or neither"),
        (json!({"address": {"host": "old", "tls": true, "caSecretName": "a"}}), "requires spec.tls"),
    ] {
        refused("bad", json!({"source": source}), expected);
    }

    for (mut spec, expected) in [
        (json!({"failover": {"strictReplicas": 1}}), "cannot be used with shards"),
        (json!({"shards": 2}), "greater than or equal to 3"),
        (json!({"shards": 256, "replicas": 5}), "shards times replicas"),
        (json!({"source": {"group": "other"}}), "source must be backup or object"),
        (
            json!({"service": {"perInstance": "NodePort"}, "tls": {"issuer": {"name": "a"}}}),
            "use tls.secretName",
        ),
        (json!({"service": {"replicas": {}}}), "no Service for replicas"),
        (json!({"service": {"type": "NodePort"}}), "set service.perInstance"),
        (json!({"service": {"perInstance": "ClusterIP"}}), "LoadBalancer"),
    ] {
        spec.as_object_mut().unwrap().entry("shards").or_insert(json!(3));
        refused("bad", spec, expected);
    }
    refused("new", json!({"shards": 3}), "shards cannot be added or removed");
    plane.admin().apply(group("sharded", json!({"shards": 3})));
    refused("sharded", json!({"shards": 3, "tls": {"secretName": "a"}}), "with shards, tls cannot be added");

    let source = |name: &str| json!({"source": {"statefulSet": {"name": name}}, "tls": {"secretName": "a"}});
    plane.admin().apply(group("taken", source("redis")));
    refused("taken", source("other"), "source cannot be changed after creation");
    refused("taken", json!({"source": {"statefulSet": {"name": "redis"}}}), "tls can only be removed while");
    plane.admin().apply(group("kept", json!({"storage": {"size": "1Gi", "storageClassName": "fast"}})));
    refused("kept", json!({"replicas": 3}), "storage cannot be added or removed");
    let smaller = json!({"storage": {"size": "1Mi", "storageClassName": "fast"}});
    refused("kept", smaller, "storage.size can be increased, not reduced");
    let other = json!({"storage": {"size": "1024Mi", "storageClassName": "slow"}});
    refused("kept", other, "storage.storageClassName cannot be changed");
}

fn bounds_that_cannot_work_are_refused(refused: impl Fn(&str, Value, &str)) {
    let limited = json!({"limits": {"memory": "1Gi"}});
    for (autoscale, mut spec, expected) in [
        (json!({"maxMemory": "2Gi"}), json!({}), "needs resources.limits.memory"),
        (json!({"maxMemory": "2GB"}), json!({"resources": limited}), "must be a quantity"),
        (json!({"maxMemory": 2}), json!({"resources": limited}), "is below resources.limits.memory"),
        (
            json!({"maxMemory": "2Gi"}),
            json!({"resources": limited, "config": {"maxmemory": 9}}),
            "remove that directive",
        ),
        (json!({"maxStorage": "2Gi"}), json!({}), "needs storage"),
        (json!({"maxStorage": "2Gi"}), json!({"storage": {"size": "3Gi"}}), "is below storage.size"),
        (json!({"maxShards": 4}), json!({}), "needs shards"),
        (json!({"maxShards": 4}), json!({"shards": 5}), "is below shards"),
        (json!({"maxShards": 256}), json!({"shards": 3, "replicas": 5}), "at most 1024"),
        (json!({"shrinkAfter": "0h"}), json!({}), "from 1m to 744h"),
    ] {
        spec["autoscale"] = autoscale;
        refused("bad", spec, expected);
    }
}
