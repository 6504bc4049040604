//! A thousand groups at once. This takes minutes, so it is run by hand:
//!
//! `make system TESTS=operator::many OPTIONS='--ignored --nocapture'`

use std::process::Command;
use std::thread;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Pod, Secret, Service};
use kube::Api;
use kube::api::{DynamicObject, ListParams, Patch, PatchParams};
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::k8s::site::{BACKUP_DEFINITION, Site};
use crate::k8s::world::POD;
use crate::k8s::{ControlPlane, manifests};
use crate::support::node::REDIS;
use crate::support::{Process, poll};

const NAMESPACES: usize = 50;
const IN_EACH: usize = 20;

#[test]
#[ignore = "a measurement that takes minutes"]
fn a_thousand_groups_need_little_memory_and_few_requests() {
    let site = Site::with_control_plane(0, ControlPlane::audited);
    // Without this definition, the operator repeats its request for the list of RedisBackups.
    site.admin().apply(manifests::read(BACKUP_DEFINITION).remove(0));
    let (host, dir) = (site.client(), TempDir::new().unwrap());
    // No kubelet runs these Pods. One server answers for all of them.
    let mut command = Command::new(REDIS);
    command.args(["--bind", host.address(), "--protected-mode", "no", "--save", ""]);
    command.args(["--user", "vedette-operator", "on", "nopass", "~*", "&*", "+@all"]);
    let _server = Process::spawn_at(Some(&host), "redis", command, dir.path());
    for namespace in 0..NAMESPACES {
        let namespace = format!("shop-{namespace}");
        site.admin().namespace(&namespace);
        for group in 0..IN_EACH {
            site.admin().apply(group_object(&namespace, group, &json!({"replicas": 1})));
        }
    }
    let mut ready = 0;
    while ready < NAMESPACES * IN_EACH {
        ready = poll("more groups are ready", || match run_pods(&site, host.address()) {
            count if count > ready => Ok(count),
            count => Err(count),
        });
    }
    println!("{ready} groups: the operator needs {} KB", site.operator.resident_kb());
    thread::sleep(Duration::from_secs(20));
    let before = requests(&site).len();
    thread::sleep(Duration::from_secs(60));
    println!("at rest: {} KB", site.operator.resident_kb());
    assert_eq!(requests(&site)[before..], [Value::Null; 0]);
    for group in 0..IN_EACH {
        let before = requests(&site).len();
        let spec = json!({"replicas": 1, "config": {"hz": 20}});
        site.admin().apply(group_object("shop-0", group, &spec));
        thread::sleep(Duration::from_secs(3));
        let sent = requests(&site).split_off(before);
        println!("a change of cache-{group} costs {} requests", sent.len());
        assert!((1..=20).contains(&sent.len()), "{sent:?}");
    }
}

fn group_object(namespace: &str, number: usize, spec: &Value) -> Value {
    json!({
        "apiVersion": "vedette.dev/v1alpha1", "kind": "RedisGroup",
        "metadata": {"name": format!("cache-{number}"), "namespace": namespace}, "spec": spec,
    })
}

/// Reports all Pods as ready, and makes the Services select them. Returns the number of groups that are ready.
fn run_pods(site: &Site, address: &str) -> usize {
    let address = address.to_owned();
    site.admin().run(|client| async move {
        let of_groups = ListParams::default().labels("vedette.dev/redisgroup");
        let pods = Api::<Pod>::all(client.clone()).list(&of_groups).await.unwrap();
        let runs = |pod: &Pod| pod.status.as_ref().is_some_and(|status| status.pod_ip.is_some());
        for pod in pods.items.into_iter().filter(|pod| !runs(pod)) {
            let (name, namespace) = (pod.metadata.name.unwrap(), pod.metadata.namespace.unwrap());
            let group = name.rsplit_once('-').unwrap().0;
            // The operator sets its password on the server, so groups that share a server must share it, too.
            let password = Patch::Merge(json!({"stringData": {"operator": "shared"}}));
            let secrets = Api::<Secret>::namespaced(client.clone(), &namespace);
            secrets.patch(&format!("{group}-users"), &PatchParams::default(), &password).await.unwrap();
            let status = Patch::Merge(json!({"status": {
                "phase": "Running", "podIP": address, "podIPs": [{"ip": address}],
                "conditions": [{"type": "Ready", "status": "True"}],
            }}));
            let pods = Api::<Pod>::namespaced(client.clone(), &namespace);
            pods.patch_status(&name, &PatchParams::default(), &status).await.unwrap();
            let selector = Patch::Merge(json!({"spec": {"selector": {POD: name}}}));
            let services = Api::<Service>::namespaced(client.clone(), &namespace);
            services.patch(group, &PatchParams::default(), &selector).await.unwrap();
        }
        let groups = groups(client).list(&ListParams::default()).await.unwrap();
        let is_ready = |group: &&DynamicObject| {
            let conditions = group.data.pointer("/status/conditions").and_then(|all| all.as_array());
            conditions.into_iter().flatten().any(|one| one["type"] == "Ready" && one["status"] == "True")
        };
        groups.items.iter().filter(is_ready).count()
    })
}

/// The verb, the resource and the name of each request of the operator, except those for its own Lease.
fn requests(site: &Site) -> Vec<Value> {
    let log = site.plane.audit();
    // The last line may be incomplete.
    let entries = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let others = entries.filter(|entry| entry["objectRef"]["name"] != "vedette-operator");
    others
        .map(|entry| json!([entry["verb"], entry["objectRef"]["resource"], entry["objectRef"]["name"]]))
        .collect()
}

fn groups(client: kube::Client) -> Api<DynamicObject> {
    let kind = GroupVersionKind::gvk("vedette.dev", "v1alpha1", "RedisGroup");
    Api::all_with(client, &ApiResource::from_gvk(&kind))
}
