//! The load and the slow log of real instances: through the proxy of the API server, and in Chromium.

use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::api::{ok, refused};
use super::page::Stage;
use crate::k8s::manager::{Manager, editor, person, viewer};
use crate::k8s::site::{NAMESPACE, Site};
use crate::support::poll;

const GROUP: &str = "namespaces/shop/groups/cache";
const HTML: &str = "<img src=x onerror=alert(1)>";

/// Needs the group `cache` with two instances.
pub(super) fn check(site: &Site) {
    let mut stage = Stage::new(&site.plane, Some(site), &["--operator=127.0.0.1:9355"]);
    let config = json!({"maxmemory": "32mb", "maxmemory-policy": "allkeys-lru"});
    site.apply("cache", json!({"replicas": 2, "config": config})).unwrap();
    site.wait_until_ready("cache");
    let primary = site.primary("cache").unwrap();
    let ada = person(site.admin(), NAMESPACE, "ada", &editor());
    let vic = person(site.admin(), NAMESPACE, "vic", &viewer());
    let manager = without_address(site);
    let path = format!("{GROUP}/slowlog?instance={primary}");

    // The real operator refuses a proof that was made for a Pod with its label in another namespace.
    add_operator_pod(site, "lab");
    wait_for(&manager, &ada, &path, |log| log["problem"].to_string().contains("check the clocks"));
    add_operator_pod(site, "vedette-operator");
    each_instance_has_its_own_figures(site, &manager, &vic, &primary);

    run_a_slow_command(site, &primary);
    let log = wait_for(&manager, &ada, &path, |log| log["problem"].is_null());
    let slow = log["commands"].as_array().unwrap().iter().find(|one| one["arguments"][0] == "EVAL").unwrap();
    let long = format!("{}... (872 more bytes)", "x".repeat(128));
    assert_eq!(slow["arguments"].as_array().unwrap()[3..], [HTML, r"\xff\x00\x0a", &long]);
    refused(manager.get(&vic, &path), 403, "\"secrets\"");
    refused(manager.get(&ada, &format!("{GROUP}/slowlog")), 422, "Name a Pod");
    let other = ok(manager.get(&ada, &format!("{GROUP}/slowlog?instance=vedette-0")));
    assert!(other["problem"].as_str().unwrap().contains("no running instance of 'cache'"), "{other}");
    let direct = site.ask_operator(&format!("/slowlog/shop/cache/{primary}")).unwrap();
    assert!(direct.contains(" 401 ") && !direct.contains("EVAL"), "{direct}");

    stage.browse("manager-load.mjs", &[&primary, &vic]);
    assert!(!site.operator.log().contains(HTML));
}

#[track_caller]
fn wait_for(manager: &Manager, token: &str, path: &str, mut holds: impl FnMut(&Value) -> bool) -> Value {
    poll(path, || {
        let answer = ok(manager.get(token, path));
        if holds(&answer) { Ok(answer) } else { Err(answer) }
    })
}

/// A manager that finds the operator as `vedette ui` does, and the rights for that.
fn without_address(site: &Site) -> Manager {
    let (version, metadata) = ("rbac.authorization.k8s.io/v1", json!({"name": "proxy"}));
    let rules = json!([{"apiGroups": [""], "resources": ["pods", "pods/proxy"], "verbs": ["get", "list"]}]);
    let subjects =
        ["ada", "vic"].map(|name| json!({"kind": "ServiceAccount", "name": name, "namespace": NAMESPACE}));
    site.admin()
        .apply(json!({"apiVersion": version, "kind": "ClusterRole", "metadata": metadata, "rules": rules}));
    site.admin().apply(json!({
        "apiVersion": version, "kind": "ClusterRoleBinding", "metadata": metadata, "subjects": subjects,
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "proxy"},
    }));
    Manager::start(&site.plane, &[])
}

/// The operator of a test is a process. This is its Pod, for the proxy of the API server.
fn add_operator_pod(site: &Site, namespace: &'static str) {
    let mut pod =
        crate::k8s::manifests::read("deploy/kubernetes/operator/deployment.yaml")[0]["spec"]["template"]
            .take();
    let account = json!({"name": pod["spec"]["serviceAccountName"], "namespace": namespace});
    if namespace != "vedette-operator" {
        site.admin().apply(json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": account}));
    }
    (pod["apiVersion"], pod["kind"]) = ("v1".into(), "Pod".into());
    (pod["metadata"]["name"], pod["metadata"]["namespace"]) = ("operator-0".into(), namespace.into());
    site.admin().apply(pod);
    let patch = Patch::Merge(json!({"status": {"podIP": site.plane.place().unwrap().address()}}));
    site.admin().run(|client| async move {
        let pods = Api::<k8s_openapi::api::core::v1::Pod>::namespaced(client, namespace);
        pods.patch_status("operator-0", &PatchParams::default(), &patch).await.unwrap();
    });
}

fn each_instance_has_its_own_figures(site: &Site, manager: &Manager, token: &str, primary: &str) {
    let (mut client, mut round) = (site.connect("cache", primary), 0);
    let load = wait_for(manager, token, &format!("{GROUP}/load?instance={primary}"), |load| {
        round += 1;
        let key = format!("large:{round}");
        client.call(&["SETRANGE", &key, "1000000", "x"]);
        client.call(&["EXISTS", &key, &key, &key, "missing"]);
        let evictions = |index: usize| load["instances"][index]["latest"]["evictions"].as_f64();
        evictions(0) > Some(0.0) && evictions(1).is_some()
    });
    let [own, replica] = [0, 1].map(|index| &load["instances"][index]["latest"]);
    assert!(load["instances"][0]["name"] == primary && load["instances"][0]["limit"] == 32 << 20, "{load}");
    assert_eq!(load["samples"].as_array().unwrap().last(), Some(own));
    for field in ["keys", "memory", "cpu", "clients"] {
        assert!([own, replica].iter().all(|sample| sample[field].as_f64() > Some(0.0)), "{field}: {load}");
    }
    // A new key may be evicted at once.
    assert!((0.4..=0.75).contains(&own["hit_rate"].as_f64().unwrap()), "{load}");
    assert!(replica["hit_rate"].is_null() && replica["evictions"] == 0.0, "{load}");
}

fn run_a_slow_command(site: &Site, primary: &str) {
    let script = b"for i = 1, 2e7 do end return 'done'";
    let words: [&[u8]; 6] = [b"EVAL", script, b"0", HTML.as_bytes(), b"\xff\0\n", &[b'x'; 1000]];
    let mut client = site.connect("cache", primary);
    client.call(&["CLIENT", "SETNAME", "<b>till</b>"]);
    client.send_bytes(b"*6\r\n").unwrap();
    for word in words {
        client.send_bytes(&[format!("${}\r\n", word.len()).as_bytes(), word, b"\r\n"].concat()).unwrap();
    }
    assert_eq!(client.read().unwrap().text(), "done");
}
