//! The manager's part of the operator's chart.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::k8s::charts::{output_of, render, tool};
use crate::k8s::{Shared, manifests};

const ENABLED: &str = "manager.enabled=true,definition=false";

fn find<'o>(objects: &'o [Value], kind: &str, name: &str) -> Option<&'o Value> {
    objects.iter().find(|object| object["kind"] == kind && object["metadata"]["name"] == name)
}

#[test]
fn the_api_server_accepts_each_form_and_only_the_recorder_has_a_token() {
    let cluster = Shared::get();
    let account = cluster.account();
    let (admin, namespace) = (cluster.admin(), account.namespace());
    let ingress = "manager.ingress.host=redis.example.org,manager.ingress.path=/redis/,manager.ingress.tls[0].secretName=tls";
    for (values, records, has_claim) in [
        (ingress, json!({"persistentVolumeClaim": {"claimName": "vedette-manager"}}), true),
        (
            "manager.records.existingClaim=own,oneNamespace=true",
            json!({"persistentVolumeClaim": {"claimName": "own"}}),
            false,
        ),
        ("manager.records.urlSecret=123x,assignedIds=true", json!({"secret": {"secretName": "123x"}}), false),
        ("manager.records.enabled=false", Value::Null, false),
    ] {
        let objects =
            render("vedette-operator", "any", namespace, &["--set", ENABLED, "--set", values]).unwrap();
        for object in &objects {
            admin.dry_run(object.clone()).unwrap_or_else(|error| panic!("{error} on\n{object}"));
        }
        assert_eq!(find(&objects, "PersistentVolumeClaim", "vedette-manager").is_some(), has_claim);
        assert_eq!(
            find(&objects, "ClusterRole", "vedette-editor").is_none(),
            values.contains("oneNamespace")
        );
        let mut spec =
            find(&objects, "Deployment", "vedette-manager").unwrap()["spec"]["template"]["spec"].clone();
        assert_eq!(spec["securityContext"]["runAsUser"].is_null(), values.contains("assignedIds"));
        // The namespace enforces the profile `restricted` only for Pods.
        spec["serviceAccountName"] = "default".into();
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "namespace": namespace}, "spec": spec});
        let admitted = admin.dry_run(pod).unwrap().data["spec"].take();
        let containers = admitted["containers"].as_array().unwrap();
        let mounts = containers[0]["volumeMounts"].as_array().unwrap();
        assert!(
            mounts.iter().all(|mount| mount["name"] == "authority" || mount["name"] == "records"),
            "{mounts:?}"
        );
        assert_eq!(containers.len(), if records.is_null() { 1 } else { 2 });
        let mut volume = spec["volumes"][2].clone();
        volume.as_object_mut().map(|fields| fields.remove("name"));
        assert_eq!(volume, records);
        for container in containers {
            let words =
                container["args"].as_array().unwrap().iter().map(|word| word.as_str().unwrap().into());
            let words: Vec<_> = ["vedette".into()].into_iter().chain(words).collect();
            let parsed = vedette::cli::parse(&words, None);
            assert!(matches!(parsed, vedette::cli::Invocation::Tool(_)), "{parsed:?}");
        }
    }
    for (records, replicas, strategy) in [
        ("enabled=true", 1, "Recreate"),
        ("urlSecret=a", 2, "RollingUpdate"),
        ("enabled=false", 3, "RollingUpdate"),
        ("enabled=true", 0, "Recreate"),
    ] {
        let values = format!("{ENABLED},manager.records.{records},manager.replicas={replicas}");
        let objects = render("vedette-operator", "any", namespace, &["--set", &values]).unwrap();
        let spec =
            &admin.apply(find(&objects, "Deployment", "vedette-manager").unwrap().clone()).data["spec"];
        assert!(spec["replicas"] == replicas && spec["strategy"]["type"] == strategy, "{spec}");
    }
    for (values, named) in [
        ("manager.replicas=2", "manager.replicas is 2, but only one Pod can use the SQLite file"),
        ("manager.replicas=3,manager.records.existingClaim=a", "manager.records.urlSecret"),
        ("manager.replicas=-1", "/manager/replicas"),
        ("manager.records.urlSecret=a,manager.records.existingClaim=b", "either existingClaim or urlSecret"),
        ("manager.ingress.host=https://redis.example.org", "/manager/ingress/host"),
        ("manager.ingress.path=redis", "/manager/ingress/path"),
        ("manager.records.size=1GB", "/manager/records/size"),
    ] {
        let error =
            render("vedette-operator", "any", namespace, &["--set", ENABLED, "--set", values]).unwrap_err();
        assert!(error.contains(named), "{values}: {error}");
    }
}

/// `helm upgrade --reuse-values` uses the values of the installed chart in place of the new chart's.
#[test]
fn the_values_of_a_chart_without_the_manager_give_the_same_objects() {
    let folder = TempDir::with_prefix("vedette-chart").unwrap();
    let (source, chart) = (
        Path::new(env!("CARGO_MANIFEST_DIR")).join("deploy/helm/vedette-operator"),
        folder.path().join("old"),
    );
    output_of(Command::new("cp").arg("-r").arg(source).arg(&chart)).unwrap();
    let mut values = manifests::read("deploy/helm/vedette-operator/values.yaml").remove(0);
    values.as_object_mut().unwrap().remove("manager").unwrap();
    fs::write(chart.join("values.yaml"), values.to_string()).unwrap();
    for values in ["definition=false", ENABLED, &format!("{ENABLED},manager.ingress.host=redis.example.org")]
    {
        let text =
            output_of(tool("helm").args(["template", "any", "-n", "ops", "--set", values]).arg(&chart))
                .unwrap();
        let objects: Vec<Value> =
            manifests::parse(&text).into_iter().filter(|object| !object.is_null()).collect();
        assert_eq!(objects, render("vedette-operator", "any", "ops", &["--set", values]).unwrap());
    }
}
