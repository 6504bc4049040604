//! The operator takes over a StatefulSet that Sentinels monitor. Then the takeover is undone. The test
//! kills the operator after each of its writes.

use serde_json::{Value, json};

use crate::k8s::container::PORT;
use crate::k8s::site::{NAMESPACE, Site};
use crate::support::sentinel::SentinelSpec;
use crate::support::{Program, Sentinel, Value as Reply, eventually, poll};

const PASSWORD: &str = "their-own";
const PODS: [&str; 2] = ["redis-0", "redis-1"];

/// What the user has: Redis with a password and volumes, and a Service for all Pods.
fn theirs() -> [Value; 3] {
    let object = |api_version: &str, kind: &str, body: Value| {
        let mut object = json!({
            "apiVersion": api_version, "kind": kind, "metadata": {"name": "redis", "namespace": NAMESPACE},
        });
        object.as_object_mut().unwrap().extend(body.as_object().unwrap().clone());
        object
    };
    let labels = json!({"app": "redis", "app.kubernetes.io/managed-by": "Helm"});
    let pod = json!({"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}});
    let container = json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}});
    let server = [
        "redis-server",
        "--dir",
        "/data",
        "--appendonly",
        "yes",
        "--requirepass",
        PASSWORD,
        "--masterauth",
        PASSWORD,
    ];
    [
        object("v1", "Secret", json!({"stringData": {"redis-password": PASSWORD}})),
        object("v1", "Service", json!({"spec": {"selector": {"app": "redis"}, "ports": [{"port": PORT}]}})),
        object(
            "apps/v1",
            "StatefulSet",
            json!({"spec": {
                "serviceName": "redis", "replicas": 2, "podManagementPolicy": "Parallel",
                "updateStrategy": {"type": "OnDelete"},
                "selector": {"matchLabels": {"app": "redis"}},
                "template": {"metadata": {"labels": labels}, "spec": {"securityContext": pod, "containers": [{
                    "name": "server", "securityContext": container, "image": "redis:7", "command": server,
                    "volumeMounts": [{"name": "redis-data", "mountPath": "/data"}],
                }]}},
                "volumeClaimTemplates": [{"metadata": {"name": "redis-data"}, "spec": {
                    "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}},
                }}],
            }}),
        ),
    ]
}

fn call(site: &Site, pod: &str, words: &[&str]) -> Reply {
    let mut client = site.kubelet.connect(pod).unwrap();
    assert_eq!(client.call(&["AUTH", PASSWORD]).text(), "OK");
    client.call(words)
}

/// Starts the user's Sentinels.
fn start_sentinels(site: &Site, primary: &str) -> Vec<Sentinel> {
    let (place, address) = (site.client(), site.kubelet.address(primary).unwrap());
    let start = |_| {
        let lines = [
            format!("sentinel monitor cache {address} {PORT} 2"),
            format!("sentinel auth-pass cache \"{PASSWORD}\""),
        ];
        Sentinel::start(&SentinelSpec {
            program: Program::genuine(),
            host: place.address().to_owned(),
            place: Some(place.clone()),
            lines: lines.into(),
            ..SentinelSpec::default()
        })
    };
    (0..3).map(start).collect()
}

/// The user's objects, without the fields that controllers write.
fn kept(site: &Site) -> Vec<Value> {
    let set = site.get("apps/v1", "StatefulSet", "redis");
    let pods = PODS.map(|pod| site.get("v1", "Pod", pod));
    let all =
        pods.into_iter().chain([set, site.get("v1", "Service", "redis"), site.get("v1", "Secret", "redis")]);
    let parts = |object: Value| {
        let metadata = &object["metadata"];
        json!([metadata["uid"], metadata["labels"], metadata["annotations"], object["spec"], object["data"]])
    };
    all.map(parts).collect()
}

#[test]
fn a_group_with_sentinels_is_taken_over_without_a_lost_write_and_given_back() {
    let site = Site::new(9);
    site.operator.kill_after_each_write();
    theirs().into_iter().for_each(|object| drop(site.admin().apply(object)));
    poll("the user's Pods answer", || {
        let ready = site.endpoints("redis").len();
        if ready == PODS.len() { Ok(()) } else { Err(ready) }
    });
    let address = site.kubelet.address("redis-0").unwrap();
    for replica in &PODS[1..] {
        call(&site, replica, &["REPLICAOF", &address, &PORT.to_string()]);
    }
    let mut sentinels = start_sentinels(&site, "redis-0");
    assert_eq!(call(&site, "redis-0", &["SET", "key", "kept"]).text(), "OK");
    let before = kept(&site);

    let password = json!({"secretName": "redis", "key": "redis-password"});
    let source = json!({"statefulSet": {"name": "redis", "password": password}});
    site.apply("cache", json!({"replicas": 2, "source": source, "storage": {"size": "1Gi"}})).unwrap();
    site.wait_for_reason("cache", "WaitingForCutover");
    eventually("the Service follows the Sentinels", || site.primary("cache").as_deref() == Some("redis-0"));
    let writers = site.writers("cache");
    assert_eq!(kept(&site), before, "the user's objects must not change before the cutover");

    let cutover = |site: &Site, value: &str| {
        let annotations = json!({"metadata": {"annotations": {"vedette.dev/cutover": value}}});
        site.patch("vedette.dev/v1alpha1", "RedisGroup", "cache", annotations);
    };
    cutover(&site, "yes");
    // The operator waits as long as a Sentinel monitors the group.
    site.wait_for_reason("cache", "WaitingForPrimary");
    assert_eq!(kept(&site), before);
    sentinels.iter_mut().for_each(Sentinel::terminate);
    site.wait_until_ready("cache");
    writers.wait_for_writes();
    let evicted = site.evictions();
    assert_eq!(evicted.len(), PODS.len(), "{evicted:?}");
    assert_eq!(evicted.last().map(String::as_str), Some("redis-0"), "the primary is evicted last");
    eventually("the user's Service still leads to all Pods", || site.endpoints("redis").len() == PODS.len());
    let primary = site.primary("cache").unwrap();
    assert_eq!(call(&site, &primary, &["GET", "key"]).text(), "kept");

    // Undo the takeover.
    cutover(&site, "false");
    site.wait_for_reason("cache", "WaitingForCutover");
    let taken = PODS.map(|pod| site.get("v1", "Pod", pod)["metadata"]["uid"].clone());
    site.delete_alone("apps/v1", "StatefulSet", "redis");
    site.admin().apply(theirs()[2].clone());
    site.delete_alone("coordination.k8s.io/v1", "Lease", "vedette-group-cache");
    let sentinels = start_sentinels(&site, &primary);
    eventually("the Sentinels know the replicas", || sentinels[0].master_field("cache", "num-slaves") == "1");
    writers.end(&site, "cache");
    site.delete("cache");
    eventually("the group's Service is gone", || !site.names("v1", "Service").contains(&"cache".to_owned()));
    assert_eq!(PODS.map(|pod| site.get("v1", "Pod", pod)["metadata"]["uid"].clone()), taken);
    assert_eq!(call(&site, &primary, &["GET", "key"]).text(), "kept");
}
