//! deploy/kubernetes/forward-sidecar.yaml with the group `cache`. The module `access` shows that the NetworkPolicies
//! admit an application to the instances and the vedettes.

use std::process::Command;

use serde_json::json;

use super::backups::wait_for;
use crate::k8s::manifests;
use crate::k8s::site::{NAMESPACE, Site};
use crate::support::{Client, Login, poll};

const POD: &str = "shop";

/// The simulated kubelet runs one container in a Pod. That is the sidecar, and the test is the application.
pub(super) fn start(site: &Site) {
    site.patch(
        "vedette.dev/v1alpha1",
        "RedisGroup",
        "cache",
        json!({"spec": {"forwarder": {"replicas": 0}}}),
    );
    wait_for(site, "cache", "Forwarding", "LoginsReady");
    let mut deployment = manifests::read("deploy/kubernetes/forward-sidecar.yaml").remove(0);
    manifests::into_namespace(&mut deployment, NAMESPACE);
    site.admin().dry_run(deployment.clone()).unwrap();
    let mut spec = deployment["spec"]["template"]["spec"].take();
    spec["containers"] = spec["initContainers"].take();
    let sidecar = &mut spec["containers"][0];
    assert_eq!(sidecar["restartPolicy"].take(), "Always");
    sidecar["readinessProbe"] = sidecar["startupProbe"].take();
    let metadata = json!({"name": POD, "namespace": NAMESPACE});
    site.admin().apply(json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}));
    poll("the sidecar has started", || {
        let status = site.get("v1", "Pod", POD)["status"].take();
        (status["containerStatuses"][0]["ready"] == true).then_some(()).ok_or(status)
    });
    let host = site.kubelet.host(POD).unwrap();
    let mut client = host.run(|| Client::connect("127.0.0.1", 6379)).unwrap();
    assert!(client.call(&["INCR", "visits"]).text().starts_with("NOAUTH"));
    let mut client = client.login(&Login::password(&site.password("cache"))).unwrap();
    assert_eq!(client.call(&["INCR", "visits"]).text(), "1");
    wait_until_awaited(site, POD);
}

/// All members have got new addresses since the sidecar's start.
pub(super) fn is_awaited_by_the_fleet(site: &Site) {
    wait_until_awaited(site, POD);
    site.delete_object("v1", "Pod", POD);
    site.patch("vedette.dev/v1alpha1", "RedisGroup", "cache", json!({"spec": {"forwarder": null}}));
    site.wait_until_ready("cache");
}

pub(super) fn wait_until_awaited(site: &Site, pod: &str) {
    let host = site.kubelet.host(pod).unwrap();
    poll("all members wait for the forwarder in a switchover", || {
        let words = ["-s", "--noproxy", "*", "http://127.0.0.1:9355/metrics"];
        let text = String::from_utf8(host.run(|| Command::new("curl").args(words).output()).unwrap().stdout)
            .unwrap();
        let gauge = text.lines().find(|line| line.starts_with("vedette_forward_holding_daemons"));
        gauge.is_some_and(|line| line.ends_with(" 3")).then_some(()).ok_or(text)
    });
}
