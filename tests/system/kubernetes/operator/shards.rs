//! A Redis Cluster, from its creation through changes and losses, while two client libraries write.

use std::collections::BTreeSet;

use rustix::process::Signal;
use serde_json::{Value, json};

use super::backups::{back_up, certificate, wait_for};
use super::published::expect_field;
use super::requests;
use crate::k8s::manifests;
use crate::k8s::shards::expect_keys;
use crate::k8s::site::{BACKUP_DEFINITION, Site};
use crate::support::released::{check, metric_items};
use crate::support::{eventually, poll};

const API: &str = "vedette.dev/v1alpha1";

fn change(site: &Site, spec: &Value) {
    site.patch(API, "RedisGroup", "cache", json!({"spec": spec}));
}

/// Adds what keeps the roles where the test expects them, also on a busy machine.
fn steady(mut spec: Value) -> Value {
    (spec["placement"], spec["failover"]) = (json!({"nodes": "Any"}), json!({"downAfter": "15s"}));
    spec
}

fn slots(site: &Site, group: &str) -> Vec<u64> {
    let shards = site.status(group)["shards"].take();
    shards.as_array().unwrap().iter().map(|shard| shard["slots"].as_u64().unwrap()).collect()
}

#[track_caller]
fn expect_even_slots(site: &Site, group: &str, shards: u64) {
    poll("the slots are spread evenly", || {
        let slots = slots(site, group);
        let is_even = slots.iter().all(|count| count.abs_diff(16384 / shards) <= 1);
        if is_even && slots.iter().sum::<u64>() == 16384 { Ok(()) } else { Err(slots) }
    });
}

fn ask(site: &Site, pod: &str, words: &[&str]) -> String {
    let reply = site.try_connect("cache", pod).and_then(|mut client| client.command(words));
    reply.map(|reply| reply.text()).unwrap_or_default()
}

#[test]
fn a_cluster_in_memory_loses_no_write_while_it_changes() {
    let site = Site::new(12);
    site.operator.kill_after_each_write();
    site.apply("cache", steady(json!({"shards": 3, "replicas": 2}))).unwrap();
    site.wait_until_sound("cache");
    assert_eq!(site.names("apps/v1", "StatefulSet"), ["cache-0", "cache-1", "cache-2"], "it needs no fleet");
    eventually("all instances count", || site.status("cache")["ready"] == "6/6");
    let writers = site.cluster_writers("cache", "first");

    for shards in [4, 3] {
        change(&site, &json!({"shards": shards}));
        expect_even_slots(&site, "cache", shards);
        eventually("the Pods are those of the spec", || site.pods("cache").len() as u64 == 2 * shards);
        writers.check(&site, "cache");
    }
    assert_eq!(site.names("policy/v1", "PodDisruptionBudget"), ["cache-0", "cache-1", "cache-2"]);
    site.operator.stop_killing();

    let before = site.pods("cache");
    change(&site, &json!({"template": {"metadata": {"labels": {"team": "shop"}}}}));
    writers.check(&site, "cache");
    assert!(site.pods("cache").iter().all(|pod| !before.contains(pod)), "all Pods are new");

    // As in a drain. The hook of the Pod hands over its slots.
    let primary = site.primaries("cache").remove(0);
    let old = site.pods("cache").into_iter().find(|(pod, _)| *pod == primary).unwrap();
    site.operator.stop_during(|| {
        site.delete_object("v1", "Pod", &primary);
        eventually("the Pod is gone", || !site.pods("cache").contains(&old));
        writers.wait_for_writes();
    });
    let written = writers.check(&site, "cache");
    drop(writers);

    a_primary_that_restarts_empty_hands_over(&site, &written);
    a_user_with_few_rights_finds_the_slots(&site);
    the_operator_exports_the_metrics(&site);
    a_lost_shard_waits_for_the_user(&site);
}

fn a_primary_that_restarts_empty_hands_over(site: &Site, written: &BTreeSet<String>) {
    let primary = site.primaries("cache").remove(1);
    // The replica has all that the primary has.
    poll("the replica confirms", || {
        let mut client = site.connect("cache", &primary);
        let info = client.call(&["INFO", "replication"]).text();
        let offset = info.lines().find_map(|line| line.strip_prefix("master_repl_offset:")).unwrap();
        info.contains(&format!(",offset={offset},")).then_some(()).ok_or(info.clone())
    });
    site.operator.stop_during(|| {
        site.kubelet.signal(&primary, Signal::KILL);
        eventually("it follows its replica", || {
            ask(site, &primary, &["INFO"]).contains("master_link_status:up")
        });
    });
    site.wait_until_sound("cache");
    expect_keys(site, "cache", written);
}

fn a_user_with_few_rights_finds_the_slots(site: &Site) {
    change(site, &json!({"users": [{"name": "reports", "rules": "~* +@read"}]}));
    let password = site.secret("cache-user-reports", "password");
    let mut client = site.connect("cache", "cache-0-0");
    eventually("the user exists", || !client.call(&["AUTH", "reports", &password]).is_error());
    for words in [&["CLUSTER", "SLOTS"][..], &["ASKING"], &["READONLY"], &["COMMAND", "COUNT"]] {
        assert!(!client.call(words).is_error(), "{words:?}");
    }
    assert!(client.call(&["CLUSTER", "RESET"]).text().starts_with("NOPERM"));
}

fn the_operator_exports_the_metrics(site: &Site) {
    let text = poll("the metrics show each instance", || {
        let text = site.ask_operator("/metrics").map_err(|error| error.to_string())?;
        let count =
            |name: &str| text.lines().filter(|line| line.starts_with(name) && line.ends_with(" 1")).count();
        if [count("redis_up{"), count("redis_cluster_state{")] == [6, 6] { Ok(text) } else { Err(text) }
    });
    // The other metrics depend on the server's version, and have their own list.
    let mut items = metric_items(&text);
    items.retain(|item| item.starts_with("vedette_operator_") || item.starts_with("redis_up "));
    check("metrics-operator", &items);
}

fn a_lost_shard_waits_for_the_user(site: &Site) {
    let mut lost = site.pods("cache");
    lost.retain(|(pod, _)| pod.starts_with("cache-2-"));
    site.operator.stop_during(|| site.lose_pods(&lost));
    let command = poll("the status names the command", || {
        let status = site.status("cache");
        let stalled = status["conditions"].as_array().unwrap().iter().find(|one| one["type"] == "Stalled");
        let loss = stalled.and_then(|one| one["message"].as_str()?.split_once("vedette.dev/accept-loss="));
        loss.map(|(_, value)| value.trim_end_matches('\'').to_owned()).ok_or_else(|| status.to_string())
    });
    wait_for(site, "cache", "Available", "SlotsNotServed");
    site.patch(
        API,
        "RedisGroup",
        "cache",
        json!({"metadata": {"annotations": {"vedette.dev/accept-loss": command}}}),
    );
    site.wait_until_sound("cache");
    site.cluster_writers("cache", "second").check(site, "cache");
}

#[test]
fn a_cluster_carries_out_requests_and_publishes_its_pods() {
    let site = Site::new(8);
    let spec = json!({"shards": 3, "replicas": 2, "config": {"maxmemory": 50_000_000}, "publishPods": {"prefix": "pod:"}});
    site.apply("cache", steady(spec)).unwrap();
    site.wait_until_sound("cache");
    requests::the_operator_has_samples(&site, Some(150_000_000));
    let old = site.primaries("cache");
    requests::a_switchover_keeps_the_pods(&site, &old[0]);
    requests::one_pod_is_replaced(&site, &old[1]);
    requests::the_password_changes_once(&site);
    let new = site.primaries("cache");
    for (pod, _) in site.pods("cache") {
        let role = if new.contains(&pod) { "primary" } else { "replica" };
        expect_field(&site, &format!("pod:{pod}"), "role", Some(role));
    }
    wait_for(&site, "cache", "PodsPublished", "Published");
    assert!(site.status("cache")["shards"][0]["slotRanges"].as_str().unwrap().starts_with("0-546"));
    a_hash_follows_its_moving_slot(&site, &new);
}

/// During a pause, the slot stays open.
fn a_hash_follows_its_moving_slot(site: &Site, primaries: &[String]) {
    const KEY: &str = "pod:cache-0-0";
    change(site, &json!({"paused": true}));
    site.wait_for_reason("cache", "Paused");
    let (source, target): (Vec<_>, Vec<_>) =
        primaries.iter().partition(|pod| ask(site, pod, &["EXISTS", KEY]) == "1");
    let slot = ask(site, source[0], &["CLUSTER", "KEYSLOT", KEY]);
    for (pod, state, other) in [(target[0], "IMPORTING", source[0]), (source[0], "MIGRATING", target[0])] {
        let id = ask(site, other, &["CLUSTER", "MYID"]);
        assert_eq!(ask(site, pod, &["CLUSTER", "SETSLOT", &slot, state, &id]), "OK");
    }
    ask(site, source[0], &["DEL", KEY]);
    change(site, &json!({"publishPods": {"selector": {}}}));
    eventually("the target has the hash", || {
        ask(site, target[0], &["CLUSTER", "COUNTKEYSINSLOT", &slot]) == "1"
    });
}

#[test]
fn a_cluster_with_volumes_and_tls_comes_back_at_new_addresses_and_is_restored() {
    let site = Site::new(16);
    site.operator.stop_during(|| {
        site.admin().apply(manifests::read(BACKUP_DEFINITION).remove(0));
        site.names(API, "RedisBackup");
    });
    site.certs.issue_for(&["localhost", "cache.shop.svc", "*.cache-pods.shop.svc"]);
    certificate(&site, "certificate");
    let spec = json!({
        "shards": 3, "replicas": 2, "storage": {"size": "1Gi"}, "tls": {"secretName": "certificate"},
        "image": "valkey", "backup": {"destination": {"claimName": "store"}},
    });
    site.apply("cache", steady(spec)).unwrap();
    site.wait_until_sound("cache");
    let writers = site.cluster_writers("cache", "first");

    let addresses = || {
        site.pods("cache").iter().filter_map(|(pod, _)| site.kubelet.address(pod)).collect::<BTreeSet<_>>()
    };
    let (old_pods, old_addresses) = (site.pods("cache"), addresses());
    site.operator.stop_during(|| {
        site.lose_pods(&old_pods);
        eventually("all Pods have new addresses", || addresses().difference(&old_addresses).count() == 6);
        writers.wait_for_writes();
    });
    let written = writers.check(&site, "cache");
    drop(writers);

    a_replica_with_a_lost_volume_joins_again(&site);
    // With TLS, and with redirections that name hosts.
    change(&site, &json!({"publishPods": {"prefix": "pod:"}}));
    wait_for(&site, "cache", "PodsPublished", "Published");
    expect_field(&site, "pod:cache-2-1", "ready", Some("true"));
    requests::the_operator_has_samples(&site, None);
    change(&site, &json!({"publishPods": null}));
    site.wait_until_ready("cache");
    for (pod, _) in site.pods("cache") {
        let key = format!("pod:{pod}");
        site.primaries("cache").iter().for_each(|primary| drop(ask(&site, primary, &["DEL", &key])));
    }
    let backup = back_up(&site, "whole", "cache");
    assert!(backup["phase"] == "Complete" && backup["snapshot"]["shards"] == 3, "{backup}");
    a_stopped_cluster_starts_with_fewer_replicas(&site, &written);
    site.apply("copy", json!({"shards": 4, "replicas": 1, "image": "valkey", "source": {"backup": "whole"}}))
        .unwrap();
    site.wait_until_sound("copy");
    expect_even_slots(&site, "copy", 4);
    assert_eq!(site.keys("copy"), site.keys("cache"));
    assert!(
        wait_for(&site, "copy", "Restored", "Restored")
            .contains(backup["snapshot"]["name"].as_str().unwrap())
    );
    site.delete("copy");
    all_shards_restore_the_end_of_the_stream(&site);
}

fn all_shards_restore_the_end_of_the_stream(site: &Site) {
    change(site, &json!({"backup": {"continuous": {"interval": "1s"}}}));
    wait_for(site, "cache", "Following", "WritesStored");
    let object = json!({"destination": {"claimName": "store"}, "group": "cache"});
    site.apply("end", json!({"shards": 3, "replicas": 1, "image": "valkey", "source": {"object": object}}))
        .unwrap();
    assert!(wait_for(site, "end", "Restored", "Restored").contains("the writes up to 2"));
    site.wait_until_sound("end");
    assert_eq!(site.keys("end"), site.keys("cache"));
}

fn a_replica_with_a_lost_volume_joins_again(site: &Site) {
    let primary = site.primaries("cache").remove(0);
    let replica = if primary == "cache-0-0" { "cache-0-1" } else { "cache-0-0" };
    let id = poll("the replica tells its id", || {
        Some(ask(site, replica, &["CLUSTER", "MYID"])).filter(|id| id.len() == 40).ok_or(())
    });
    site.kubelet.kill_and_hold(replica);
    site.kubelet.erase_volume(&format!("data-{replica}"));
    site.lose_pods(&[(replica.to_owned(), String::new())]);
    eventually("the old id is forgotten", || {
        let nodes = ask(site, &primary, &["CLUSTER", "NODES"]);
        nodes.lines().count() == 6 && !nodes.contains(&id)
    });
    site.wait_until_sound("cache");
}

fn a_stopped_cluster_starts_with_fewer_replicas(site: &Site, written: &BTreeSet<String>) {
    // The volume with the higher number has the newest data.
    site.patch(
        "v1",
        "Pod",
        "cache-1-0",
        json!({"metadata": {"annotations": {"vedette.dev/leaving": "yes"}}}),
    );
    eventually("the other instance is the primary", || {
        site.primaries("cache").contains(&"cache-1-1".to_owned())
    });
    site.wait_until_sound("cache");
    change(site, &json!({"replicas": 0}));
    site.wait_until_ready("cache");
    assert_eq!(site.pods("cache"), []);
    change(site, &json!({"replicas": 1}));
    site.wait_until_sound("cache");
    assert_eq!(site.primaries("cache"), ["cache-0-0", "cache-1-0", "cache-2-0"]);
    expect_keys(site, "cache", written);
}
