//! A namespace with rules of its own, and a server that keeps its data only in a snapshot.

use serde_json::{Value, json};

use crate::k8s::site::{NAMESPACE, Site};
use crate::support::{eventually, poll};

const KEYS: &str = "100";

#[test]
fn a_single_server_with_only_a_snapshot_is_taken_over_in_a_namespace_with_a_quota() {
    let site = Site::new(8);
    start_their_server(&site);
    limit_cpu(&site);
    let config = json!({
        "maxclients": 5000, "save": ["900 1", "300 10"], "proc-title-template": "{title} of the shop",
        "rename-command": ["FLUSHALL \"\"", "FLUSHDB \"\""],
    });
    let mut spec = json!({
        "replicas": 1, "storage": {"size": "1Gi"}, "auth": {"enabled": false}, "config": config,
        "source": {"statefulSet": {"name": "old"}},
    });
    site.apply("cache", spec.clone()).unwrap();
    let cutover = json!({"metadata": {"annotations": {"vedette.dev/cutover": "yes"}}});
    site.patch("vedette.dev/v1alpha1", "RedisGroup", "cache", cutover);
    site.wait_for_reason("cache", "PodRefused");
    assert!(site.status("cache").to_string().contains("failed quota: team"));
    spec["resources"] = json!({"limits": {"cpu": 1}});
    site.apply("cache", spec).unwrap();
    site.wait_until_ready("cache");

    let mut client = site.kubelet.connect("old-0").unwrap();
    assert_eq!(client.call(&["DBSIZE"]).text(), KEYS);
    assert!(client.call(&["FLUSHALL"]).text().contains("unknown command"));
    for (name, value) in
        [("save", "900 1 300 10"), ("proc-title-template", "{title} of the shop"), ("appendonly", "yes")]
    {
        assert_eq!(client.call(&["CONFIG", "GET", name]).texts()[1], value);
    }
    let version = site.status("cache")["instances"][0]["version"].to_string();
    assert!(version.contains("Valkey"), "the image of the source must stay, but the server is {version}");
    let primary = site.kubelet.address("old-0").unwrap();
    eventually("the Service for replicas leads to the primary", || {
        site.endpoints("cache-replicas") == [primary.clone()]
    });
    the_operator_answers_probes_and_prometheus(&site);
}

fn start_their_server(site: &Site) {
    let labels = json!({"app": "old"});
    let container = json!({
        "name": "server", "image": "valkey/valkey:8", "command": ["redis-server", "--dir", "/data", "--protected-mode", "no"],
        "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    });
    let pod = json!({"securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}}, "containers": [container]});
    let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    site.admin().apply(json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "old", "namespace": NAMESPACE},
        "spec": {
            "serviceName": "old", "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
        },
    }));
    eventually("their server runs", || site.kubelet.address("old-0").is_some());
    let mut client = poll("their server answers", || site.kubelet.connect("old-0"));
    let fill = "for key = 1, tonumber(ARGV[1]) do redis.call('SET', key, 'value') end";
    client.call(&["EVAL", fill, "0", KEYS]);
    assert_eq!(client.call(&["SAVE"]).text(), "OK");
}

/// Each new container needs a CPU limit. No controller fills in the status of the quota here.
fn limit_cpu(site: &Site) {
    let hard: Value = json!({"limits.cpu": "100"});
    site.admin().apply(json!({
        "apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "team", "namespace": NAMESPACE}, "spec": {"hard": hard},
    }));
    site.patch_status("v1", "ResourceQuota", "team", json!({"hard": hard, "used": {"limits.cpu": "0"}}));
}

fn the_operator_answers_probes_and_prometheus(site: &Site) {
    for path in ["/live", "/ready"] {
        assert!(site.ask_operator(path).unwrap().starts_with("HTTP/1.0 200"), "{path}");
    }
    let ready =
        r#"vedette_operator_group_condition{condition="Ready",group="cache",group_namespace="shop"} 1"#;
    let text = poll("the metrics show the group", || {
        site.ask_operator("/metrics").ok().filter(|text| text.contains(ready)).ok_or(ready)
    });
    assert!(text.contains("vedette_operator_active 1"), "{text}");
    let guide = include_str!("../../../../docs/reference/metrics.md");
    for name in text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next()) {
        assert!(guide.contains(&format!("| `{name}` |")), "{name} is not explained");
    }
}
