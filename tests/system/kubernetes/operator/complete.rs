//! What a new group has, and what its deletion removes.

use std::process::Command;

use serde_json::{Value, json};

use crate::k8s::manifests;
use crate::k8s::site::{NAMESPACE, Site};
use crate::support::{eventually, poll};

/// Checks a new group with an empty spec.
pub(super) fn check(site: &Site) {
    let primary = site.primary("cache").expect("a primary");
    let status = site.status("cache");
    assert_eq!((&status["primary"], &status["ready"]), (&json!(primary), &json!("3/3")), "{status}");
    assert_eq!(site.connect("cache", &primary).call(&["SET", "key", "value"]).text(), "OK");
    let mut replicas = Vec::new();
    for (pod, _) in site.pods("cache") {
        poll(&format!("{pod} has the key"), || {
            match site.connect("cache", &pod).call(&["GET", "key"]).text() {
                text if text == "value" => Ok(()),
                other => Err(other),
            }
        });
        replicas.extend(Some(site.kubelet.address(&pod).unwrap()).filter(|_| pod != primary));
    }
    let refused = site.kubelet.connect(&primary).unwrap().call(&["GET", "key"]);
    assert!(refused.text().starts_with("NOAUTH"), "{refused:?}");
    poll("a Service leads to the primary", || match site.endpoints("cache") {
        found if found == [site.kubelet.address(&primary).unwrap()] => Ok(()),
        found => Err(found),
    });
    poll("a Service leads to the replicas", || match site.endpoints("cache-replicas") {
        found if found == replicas => Ok(()),
        found => Err(found),
    });

    poll("each instance has its metrics once", || {
        let text = site.metrics();
        match text.lines().filter(|line| line.starts_with("redis_instance_info{")).count() {
            3 => Ok(()),
            other => Err(other),
        }
    });
    alert_rules_use_metrics_that_exist(site);
    argo_cd_shows_the_state(site, &primary);
    doctor_names_the_fields(site);
    fields_of_others_are_kept(site);
    objects_of_others_are_never_changed(site);
}

/// Deletes all groups, and checks that nothing is left of them.
pub(super) fn everything_goes_with_the_group(site: &Site) {
    site.delete("cache");
    site.delete("taken");
    for (api_version, kind) in
        [("apps/v1", "StatefulSet"), ("v1", "Secret"), ("v1", "Service"), ("v1", "Pod")]
    {
        poll(&format!("no {kind} is left"), || match site.names(api_version, kind) {
            names if names.is_empty() => Ok(()),
            names => Err(names),
        });
    }
}

fn alert_rules_use_metrics_that_exist(site: &Site) {
    let rules = manifests::read("deploy/helm/vedette-operator/monitoring/alerts.yaml").remove(0);
    let rules = rules["spec"]["groups"][0]["rules"].as_array().unwrap().clone();
    let (metrics, guide) = (site.metrics(), include_str!("../../../../docs/alerts.md"));
    for rule in rules {
        let query = rule["expr"].as_str().unwrap();
        let words = query.split(|letter: char| !(letter.is_ascii_alphanumeric() || letter == '_'));
        for name in words.filter(|word| word.starts_with("redis_")) {
            assert!(metrics.contains(&format!("# TYPE {name} ")), "there is no metric {name}");
        }
        let heading = format!("\n## {}\n", rule["alert"].as_str().unwrap());
        assert!(guide.contains(&heading), "{heading} is not explained");
    }
}

/// The operator would undo CONFIG SET.
fn doctor_names_the_fields(site: &Site) {
    let member = poll("a member is ready", || site.endpoints("vedette").pop().ok_or("none"));
    let mut doctor = Command::new(env!("CARGO_BIN_EXE_vedette"));
    doctor.args(["doctor", "--at", &format!("{member}:26379"), "--node-user", "default"]);
    doctor.env("REDISCLI_AUTH", site.password("cache"));
    let text = String::from_utf8(site.client().run(|| doctor.output()).unwrap().stdout).unwrap();
    assert!(text.contains("spec.failover.minReplicas") && !text.contains("config set"), "{text}");
}

/// Argo CD runs the shipped script with Lua 5.1, which Redis also has.
fn argo_cd_shows_the_state(site: &Site, primary: &str) {
    let patch = manifests::read("deploy/argocd-health.yaml").remove(0);
    let script = patch["data"]["resource.customizations.health.vedette.dev_RedisGroup"].as_str().unwrap();
    let script = format!("local function check(obj) {script} end return check(cjson.decode(ARGV[1])).status");
    let mut client = site.connect("cache", primary);
    let mut health = |object: &Value| client.call(&["EVAL", &script, "0", &object.to_string()]).text();
    let mut group = poll("the group is healthy", || {
        let group = site.get("vedette.dev/v1alpha1", "RedisGroup", "cache");
        if health(&group) == "Healthy" { Ok(group) } else { Err(group["status"].clone()) }
    });
    group["metadata"]["generation"] = 99.into();
    assert_eq!(health(&group), "Progressing");
    let stalled = |kind: &str, status: &str| json!({"type": kind, "status": status, "observedGeneration": 99, "message": "x"});
    group["status"]["conditions"] = json!([stalled("Ready", "False"), stalled("Stalled", "True")]);
    assert_eq!(health(&group), "Degraded");
}

/// The operator reverts changes to its own fields, and keeps the fields that other programs add.
fn fields_of_others_are_kept(site: &Site) {
    let selected = site.primary("cache");
    let ours = "vedette.dev/down-after-milliseconds";
    let changes = json!({"metadata": {"annotations": {"theirs": "kept", ours: "7000"}}});
    let change = || site.patch("v1", "Service", "cache", changes.clone());
    let annotation = |name| site.get("v1", "Service", "cache")["metadata"]["annotations"][name].clone();
    change();
    eventually("the annotation is restored", || annotation(ours) == "5000");
    site.operator.stop_during(change);
    eventually("the next operator restores the annotation", || annotation(ours) == "5000");
    assert_eq!(annotation("theirs"), "kept");
    assert_eq!(site.primary("cache"), selected);
}

fn objects_of_others_are_never_changed(site: &Site) {
    let theirs = json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": "taken", "namespace": NAMESPACE}, "data": {"own": "yes"},
    });
    site.admin().apply(theirs.clone());
    site.apply("taken", json!({})).unwrap();
    site.wait_for_reason("taken", "NameTaken");
    assert_eq!(site.get("v1", "ConfigMap", "taken")["data"], theirs["data"]);
    assert!(!site.names("apps/v1", "StatefulSet").contains(&"taken".to_owned()));
}
