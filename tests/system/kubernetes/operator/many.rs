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

use crate::k8s::ControlPlane;
use crate::k8s::site::Site;
use crate::k8s::world::POD;
use crate::support::node::REDIS;
use crate::support::{Process, poll};

const NAMESPACES: usize = 50;
const IN_EACH: usize = 20;

#[test]
#[ignore = "a measurement that takes minutes"]
fn a_thousand_groups_need_little_memory_and_no_writes_at_rest() {
    let site = Site::with_control_plane(0, ControlPlane::audited);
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
            site.admin().apply(json!({
                "apiVersion": "vedette.dev/v1alpha1", "kind": "RedisGroup",
                "metadata": {"name": format!("cache-{group}"), "namespace": namespace}, "spec": {"replicas": 1},
            }));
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
    let before = writes(&site).len();
    thread::sleep(Duration::from_secs(60));
    let mut written = writes(&site).split_off(before);
    println!("{} writes within 60 s; memory: {} KB", written.len(), site.operator.resident_kb());
    assert!(written.len() <= 14, "the Lease is renewed every 5 s: {written:?}");
    written.dedup();
    assert_eq!(written, [json!(["leases", "vedette-operator"])]);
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

/// The resource and the name of each object that the operator has written, from the audit log.
fn writes(site: &Site) -> Vec<Value> {
    let log = site.plane.audit();
    // The last line may be incomplete.
    let entries = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    entries.map(|entry| json!([entry["objectRef"]["resource"], entry["objectRef"]["name"]])).collect()
}

fn groups(client: kube::Client) -> Api<DynamicObject> {
    let kind = GroupVersionKind::gvk("vedette.dev", "v1alpha1", "RedisGroup");
    Api::all_with(client, &ApiResource::from_gvk(&kind))
}
