use serde_json::{Value, json};

use super::*;

/// A group that is ready. Its primary is `cache-2`.
fn group(spec: &Value) -> RedisGroup {
    let ready = json!({"type": "Ready", "status": "True", "reason": "Ready", "message": "", "lastTransitionTime": ""});
    let status = json!({"observedGeneration": 1, "conditions": [ready], "instances": [{"name": "cache-2", "role": "Primary"}]});
    serde_json::from_value(
        json!({"metadata": {"name": "cache", "generation": 1}, "spec": spec, "status": status}),
    )
    .unwrap()
}

/// The sentences. Those of a loss begin with `!`.
fn joined(effects: Vec<Effect>) -> String {
    let line =
        |effect: Effect| format!("{}{}\n", if effect.tone == Tone::Failure { "!" } else { "" }, effect.text);
    effects.into_iter().map(line).collect()
}

#[test]
fn each_edit_names_its_consequence() {
    let (disk, limit) = (json!({"size": "1Gi"}), |size: &str| json!({"limits": {"memory": size}}));
    let backup = |keep: u8| json!({"destination": {"claimName": "store"}, "keep": keep});
    let cases = [
        (json!({}), json!({"replicas": 3}), "Nothing changes.", "restart"),
        (json!({}), json!({"replicas": 5}), "It adds 2 replicas.", "!"),
        (json!({}), json!({"forwarder": {}}), "It adds 2 forwarders", "It replaces"),
        (json!({"forwarder": {}}), json!({}), "!The forwarders are removed", "It replaces"),
        (json!({"forwarder": {}}), json!({"forwarder": {}, "image": "redis:8"}), "3 instances", "forwarder"),
        (
            json!({"forwarder": {}}),
            json!({"forwarder": {"confirm": true}}),
            "It replaces the forwarders",
            "!",
        ),
        (json!({}), json!({"replicas": 2}), "role moves away from cache-2", "!"),
        (json!({"replicas": 4}), json!({"replicas": 3}), "It removes 1 instance,", "role"),
        (json!({}), json!({"replicas": 1}), "the data are lost when an instance stops", "!"),
        (
            json!({"storage": disk}),
            json!({"storage": disk, "replicas": 0}),
            "!All instances stop",
            "No instance restarts",
        ),
        (
            json!({}),
            json!({"image": "redis:8"}),
            "It replaces 3 instances, one at a time, with 1 switchover.",
            "No instance restarts",
        ),
        (
            json!({"shards": 3}),
            json!({"shards": 3, "image": "redis:8"}),
            "9 instances, one at a time, with 3 switchovers",
            "!",
        ),
        (
            json!({"storage": disk, "replicas": 1}),
            json!({"storage": disk, "replicas": 1, "image": "x"}),
            "Clients wait",
            "switchover",
        ),
        (json!({"shards": 5}), json!({"shards": 3}), "It removes 2 shards", "volumes"),
        (json!({"resources": limit("2Gi")}), json!({"resources": limit("1Gi")}), "may then use 767 MiB", "!"),
        (
            json!({"resources": limit("1Gi")}),
            json!({"resources": limit("2Gi")}),
            "resized while they run",
            "may then use",
        ),
        (json!({}), json!({"config": {"maxclients": 5000}}), "while they run", "It replaces"),
        (json!({"config": {"maxclients": 5000}}), json!({}), "It replaces 3", "while they run"),
        (json!({"storage": disk}), json!({"storage": {"size": "2Gi"}}), "can't shrink again", "It replaces"),
        (
            json!({"storage": disk}),
            json!({"storage": disk, "config": {"appendonly": false, "save": ""}}),
            "!The servers stop saving",
            "It replaces",
        ),
        (
            json!({"users": [{"name": "app"}]}),
            json!({"users": [{"name": "app", "rules": "-@all"}]}),
            "!The user 'app' gets other rights",
            "password",
        ),
        (
            json!({}),
            json!({"auth": {"secretName": "own", "grace": "0s"}}),
            "!If this changes the password",
            "another",
        ),
        (json!({"users": [{"name": "app"}]}), json!({}), "!The user 'app' is removed", "It replaces"),
        (
            json!({}),
            json!({"tls": {"secretName": "own"}}),
            "!Clients lose their access",
            "No instance restarts",
        ),
        (json!({}), json!({"tls": {"secretName": "own", "plain": true}}), "It replaces 3", "!"),
        (
            json!({"backup": backup(7)}),
            json!({"backup": backup(2)}),
            "!The next backup deletes all but the newest 2 snapshots",
            "It replaces",
        ),
        (json!({}), json!({"failover": {"strictReplicas": 1}}), "that WAIT 1 has confirmed", "It replaces"),
        (json!({"tls": {}}), json!({"tls": {"clients": "Optional"}}), "No instance restarts", "It replaces"),
        (json!({"failover": {"strictReplicas": 1}}), json!({}), "Strict mode ends.", "It replaces"),
        (json!({"paused": true}), json!({"paused": true, "replicas": 5}), "waits until it is resumed", "!"),
        (
            json!({"paused": true}),
            json!({}),
            "all changes that were made during the pause",
            "No instance restarts",
        ),
    ];
    for (old, new, present, absent) in cases {
        let text = joined(of_edit(&group(&old), &group(&new).spec));
        assert!(text.contains(present) && !text.contains(absent), "{old} to {new}:\n{text}");
    }
}

#[test]
fn a_restore_says_what_old_volumes_mean() {
    let mut spec = json!({"replicas": 1, "storage": {"size": "1Gi"}});
    assert!(joined(of_creation(&group(&spec).spec)).contains("their data are used"));
    spec["source"] = json!({"backup": "old"});
    let text = joined(of_creation(&group(&spec).spec));
    assert!(text.contains("copies nothing") && text.contains("restarts once"), "{text}");
}

#[test]
fn a_deletion_promises_the_volumes_only_if_that_is_applied() {
    let storage = |policy: &str| json!({"size": "1Gi", "onDelete": policy});
    for (spec, expected) in [
        (json!({}), "!All data are lost"),
        (json!({"source": {"statefulSet": {"name": "old"}}}), "The StatefulSet and its data stay"),
        (json!({"storage": storage("Delete")}), "!The volumes are deleted"),
        (json!({"storage": storage("Retain")}), "\nThe volumes are kept. A new group"),
        (json!({"storage": storage("Retain"), "paused": true}), "may not have applied it"),
    ] {
        let text = joined(of_deletion(&group(&spec)));
        assert!(text.contains(expected), "{spec}:\n{text}");
    }
}

#[test]
fn replacing_an_instance_without_a_link_or_a_file_is_a_loss() {
    for (spec, lag, is_loss) in [
        (json!({}), Some(0), false),
        (json!({}), None, true),
        (json!({"storage": {"size": "1Gi"}}), None, false),
    ] {
        let instance =
            Instance { name: "cache-0".to_owned(), role: "Replica".to_owned(), lag, ..Instance::default() };
        assert_eq!(joined(of_replacement(&group(&spec), &instance)).contains('!'), is_loss, "{spec} {lag:?}");
    }
}

#[test]
fn a_switchover_without_a_ready_replica_of_its_shard_waits() {
    for (name, role, waits) in
        [("cache-0-1", "Replica", false), ("cache-0-1", "None", true), ("cache-1-1", "Replica", true)]
    {
        let mut group = group(&json!({"shards": 3}));
        let instances = json!([{"name": "cache-0-0", "role": "Primary"}, {"name": name, "role": role}]);
        group.status.instances = serde_json::from_value(instances).unwrap();
        assert_eq!(
            joined(of_switchover(&group, "cache-0-0")).contains("The request waits"),
            waits,
            "{name} {role}"
        );
    }
}

#[test]
fn an_edit_of_a_grown_group_starts_from_its_present_size() {
    let spec = |memory: &str, autoscale: Value| json!({"shards": 3, "resources": {"limits": {"memory": memory}}, "autoscale": autoscale});
    let bounds = |memory: &str, shards: u8| json!({"maxMemory": memory, "maxShards": shards});
    let mut cache = spec("1Gi", bounds("8Gi", 9));
    let mut grown = group(&cache);
    grown.status.size = serde_json::from_value(json!({"memory": "4Gi", "shards": 5})).unwrap();
    cache["config"] = json!({"maxmemory-policy": "allkeys-lru"});
    for (new, present, absent) in [
        (spec("2Gi", bounds("8Gi", 9)), "No instance restarts", "resized"),
        (spec("6Gi", bounds("8Gi", 9)), "resized while they run", "shard"),
        (spec("1Gi", bounds("2Gi", 9)), "It replaces 15 instances", "It removes"),
        (spec("1Gi", bounds("8Gi", 4)), "It removes 1 shard,", "to its bound"),
        (spec("1Gi", Value::Null), "It removes 2 shards", "No instance restarts"),
        (cache, "grows to its bound", "It replaces"),
    ] {
        let text = joined(of_edit(&grown, &group(&new).spec));
        assert!(text.contains(present) && !text.contains(absent), "{new}:\n{text}");
    }
}

#[test]
fn a_user_without_a_password_is_named_once() {
    let open = group(&json!({"users": [{"name": "app", "rules": "~* +@all nopass"}]}));
    assert!(joined(of_creation(&open.spec)).contains("any password logs in"));
    assert!(joined(of_edit(&group(&json!({})), &open.spec)).contains("any password logs in"));
    assert!(!joined(of_edit(&open, &GroupSpec { replicas: 5, ..open.spec.clone() })).contains("nopass"));
}

#[test]
fn undoing_a_refused_edit_may_restart_nothing() {
    let mut refused = group(&json!({"config": {"timout": "5"}}));
    let corrected = group(&json!({"config": {"timeout": "5"}})).spec;
    assert!(!joined(of_edit(&refused, &corrected)).contains("may not restart"));
    let ready = json!({"type": "Ready", "status": "False", "reason": "SettingRefused", "message": "", "lastTransitionTime": ""});
    refused.status.conditions = serde_json::from_value(json!([ready])).unwrap();
    assert!(joined(of_edit(&refused, &corrected)).contains("may not restart"));
}
