//! `spec.publishPods`, and the requests in a group with one primary.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::backups::wait_for;
use super::changes::log_in;
use super::requests;
use crate::k8s::site::{NAMESPACE, Site};
use crate::support::{Value as Reply, eventually, poll};

fn change(site: &Site, spec: Value) {
    site.patch("vedette.dev/v1alpha1", "RedisGroup", "cache", json!({"spec": spec}));
}

/// The fields of a hash, from the instance that has it.
fn hash(site: &Site, key: &str) -> BTreeMap<String, String> {
    let ask = |(pod, _): (String, String)| {
        let reply = site.try_connect("cache", &pod).ok()?.command(&["HGETALL", key]).ok()?;
        (!reply.is_error()).then(|| reply.fields())
    };
    site.pods("cache").into_iter().find_map(ask).unwrap_or_default()
}

#[track_caller]
pub(super) fn expect_field(site: &Site, key: &str, field: &str, value: Option<&str>) {
    poll(&format!("{field} of {key} is {value:?}"), || {
        let hash = hash(site, key);
        if !hash.is_empty() && hash.get(field).map(String::as_str) == value { Ok(()) } else { Err(hash) }
    });
}

/// No kubelet runs it, because its node doesn't exist.
fn create_pod(site: &Site, name: &str, app: &str) {
    let limited = json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}});
    site.admin().apply(json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": name, "namespace": NAMESPACE, "labels": {"app": app}},
        "spec": {
            "nodeName": "far", "serviceAccountName": "vedette",
            "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [{"name": "shop", "image": "shop", "securityContext": limited}],
        },
    }));
}

#[test]
fn pods_are_published_while_requests_are_carried_out() {
    let site = Site::new(7);
    site.apply("cache", json!({"replicas": 2, "failover": {"downAfter": "15s"}})).unwrap();
    site.wait_until_ready("cache");
    requests::the_operator_has_samples(&site, None);
    let (before, first) = (site.pods("cache"), site.primary("cache").unwrap());
    change(&site, json!({"publishPods": {"prefix": "pod:"}}));
    wait_for(&site, "cache", "PodsPublished", "Published");
    let key = format!("pod:{first}");
    expect_field(&site, &key, "role", Some("primary"));
    expect_field(&site, &key, "ip", site.kubelet.address(&first).as_deref());
    assert_eq!(site.pods("cache"), before);

    let writers = site.writers("cache");
    site.operator.kill_after_each_write();
    requests::a_switchover_keeps_the_pods(&site, &first);
    expect_field(&site, &key, "role", Some("replica"));
    requests::one_pod_is_replaced(&site, &site.primary("cache").unwrap());
    requests::the_password_changes_once(&site);
    site.operator.stop_killing();
    writers.end(&site, "cache");
    expect_field(&site, &key, "role", Some("primary"));

    other_pods_come_and_go(&site, &first);
    an_empty_primary_gets_no_hash_while_an_instance_does_not_follow(&site, &first);
    change(&site, json!({"publishPods": null}));
    eventually("the user and the condition are gone", || {
        !site.connect("cache", &first).call(&["ACL", "USERS"]).texts().contains(&"vedette-pods".to_owned())
            && !site.status("cache").to_string().contains("PodsPublished")
    });
}

fn other_pods_come_and_go(site: &Site, primary: &str) {
    let mut client = site.connect("cache", primary);
    client.call(&["HSET", "app:mine", "owner", "the application"]);
    for (name, app) in [("shop-0", "shop"), ("mine", "shop"), ("blog-0", "blog")] {
        create_pod(site, name, app);
    }
    change(site, json!({"publishPods": {"prefix": "app:", "selector": {"matchLabels": {"app": "shop"}}}}));
    expect_field(site, "app:shop-0", "status", Some("Pending"));
    assert!(matches!(client.call(&["TTL", "app:shop-0"]), Reply::Int(1..=60)));
    assert!(wait_for(site, "cache", "PodsPublished", "KeyTaken").contains("'app:mine'"));
    site.lose_pods(&[("mine".to_owned(), String::new())]);
    wait_for(site, "cache", "PodsPublished", "Published");
    assert_eq!(client.call(&["HGETALL", "app:mine"]).texts(), ["owner", "the application"]);
    assert_eq!(client.call(&["EXISTS", "app:blog-0"]), Reply::Int(0));
    let user =
        client.call(&["ACL", "LIST"]).texts().into_iter().find(|line| line.starts_with("user vedette-pods "));
    let patterns = user.iter().flat_map(|line| line.split(' ')).filter(|word| word.starts_with('~'));
    assert_eq!(patterns.collect::<Vec<_>>(), ["~app:*"]);
    log_in(site, primary, "vedette-pods", &site.secret("cache-users", "operator")).unwrap_err();

    site.patch_status("v1", "Pod", "shop-0", json!({"podIP": "10.9.9.9"}));
    expect_field(site, "app:shop-0", "ip", Some("10.9.9.9"));
    site.patch_status("v1", "Pod", "shop-0", json!({"podIP": null, "podIPs": null}));
    expect_field(site, "app:shop-0", "ip", None);

    client.call(&["CONFIG", "SET", "maxmemory", "1"]);
    create_pod(site, "shop-1", "shop");
    assert!(wait_for(site, "cache", "PodsPublished", "HashRefused").contains("OOM"));
    client.call(&["CONFIG", "SET", "maxmemory", "0"]);
    site.wait_until_ready("cache");
    expect_field(site, "app:shop-1", "node", Some("far"));
    client.call(&["PERSIST", "app:shop-1"]);
    site.lose_pods(&["shop-0", "shop-1"].map(|name| (name.to_owned(), String::new())));
    poll("the hashes are deleted", || match client.call(&["TTL", "app:shop-1"]) {
        Reply::Int(-2) => Ok(()),
        other => Err(other),
    });
}

fn an_empty_primary_gets_no_hash_while_an_instance_does_not_follow(site: &Site, primary: &str) {
    let (replica, _) = site.pods("cache").into_iter().find(|(name, _)| name != primary).unwrap();
    let mut client = site.connect("cache", primary);
    site.kubelet.pause(&replica);
    client.call(&["CLIENT", "KILL", "TYPE", "replica"]);
    client.call(&["FLUSHALL"]);
    create_pod(site, "shop-2", "shop");
    wait_for(site, "cache", "PodsPublished", "WaitingForReplicas");
    assert_eq!(client.call(&["DBSIZE"]), Reply::Int(0));
    site.kubelet.signal(&replica, rustix::process::Signal::CONT);
    expect_field(site, "app:shop-2", "ready", Some("false"));
}
