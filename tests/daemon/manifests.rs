//! Checks `deploy/` without an API server: kustomize and Helm render the same objects, and the values take effect.

use std::collections::BTreeMap;
use std::process::Command;

use serde_json::{Value, json};

use crate::support::k8s::charts::{
    FULL, NAMESPACE, helm, kustomize, output_of, path, render, tool, try_helm,
};

/// Objects by kind and name.
fn by_name(objects: Vec<Value>) -> BTreeMap<(String, String), Value> {
    let name = |object: &Value| {
        let text = |value: &Value| value.as_str().expect("a name").to_owned();
        (text(&object["kind"]), text(&object["metadata"]["name"]))
    };
    let count = objects.len();
    let found: BTreeMap<_, _> = objects.into_iter().map(|object| (name(&object), object)).collect();
    assert_eq!(found.len(), count, "an object is defined twice");
    found
}

/// Removes the hash that kustomize appends to the name of a ConfigMap.
fn without_digest(objects: &mut [Value]) {
    for object in objects {
        let place = match object["kind"].as_str().expect("a kind") {
            "ConfigMap" => "/metadata/name",
            "StatefulSet" => "/spec/template/spec/volumes/0/configMap/name",
            _ => continue,
        };
        let name = object.pointer_mut(place).expect("the name of a ConfigMap");
        let (short, digest) = name.as_str().expect("a name").rsplit_once('-').expect("a digest");
        assert_eq!(digest.len(), 10, "{name}");
        *name = short.into();
    }
}

/// Removes what only a chart has: Helm's labels, the checksum of the ConfigMap, the program's version as the
/// image tag, and the namespace in cluster-wide names.
fn without_chart(objects: &mut [Value]) {
    for object in objects {
        let labels = object["metadata"]["labels"].as_object_mut().expect("labels");
        assert_eq!(labels.remove("app.kubernetes.io/managed-by"), Some("Helm".into()));
        assert_eq!(
            labels.remove("helm.sh/chart"),
            Some(concat!("vedette-", env!("CARGO_PKG_VERSION")).into()),
            "the chart must have the version of the program"
        );
        for place in ["/metadata/name", "/roleRef/name"] {
            if let Some(name) = object.pointer_mut(place)
                && name == "vedette-nodes-redis"
            {
                *name = "vedette-nodes".into();
            }
        }
        if object["kind"] == "StatefulSet" {
            let template = &mut object["spec"]["template"];
            let metadata = template["metadata"].as_object_mut().unwrap();
            let annotations = metadata["annotations"].as_object_mut().unwrap();
            assert_eq!(annotations.remove("checksum/config").unwrap().as_str().unwrap().len(), 64);
            if annotations.is_empty() {
                metadata.remove("annotations");
            }
            let mut own = 0;
            for place in ["containers", "initContainers"] {
                for container in
                    template["spec"].get_mut(place).and_then(Value::as_array_mut).into_iter().flatten()
                {
                    if container["image"] == concat!("vedette:", env!("CARGO_PKG_VERSION")) {
                        container["image"] = "vedette".into();
                        own += 1;
                    }
                }
            }
            assert_eq!(own, 1, "the image must have the version of the program: {}", template["spec"]);
        }
    }
}

/// Asserts that both lists have the same objects.
#[track_caller]
fn assert_same(mut chart: Vec<Value>, mut kustomized: Vec<Value>) {
    without_chart(&mut chart);
    without_digest(&mut kustomized);
    let (chart, kustomized) = (by_name(chart), by_name(kustomized));
    assert_eq!(chart.keys().collect::<Vec<_>>(), kustomized.keys().collect::<Vec<_>>());
    for (key, object) in &chart {
        assert_eq!(object, &kustomized[key], "{key:?}: Helm's (left) differs from kustomize's");
    }
}

#[test]
fn helm_and_kustomize_render_the_same_objects() {
    assert_same(helm(&FULL), kustomize("overlays/full"));
    let sample = ["--set", "rbac.nodes=true,antiAffinity=preferred,redis.enabled=true"];
    assert_same(helm(&sample), kustomize("overlays/sample"));
}

#[test]
fn values_open_the_ports_of_the_fleets_and_the_operator() {
    let text =
        |value| json!(render("vedette-operator", "any", NAMESPACE, &["--set", value]).unwrap()).to_string();
    assert!(text("fleet.openPort=true").contains(r#"{"name":"VEDETTE_FLEET_OPEN_PORT","value":"true"}"#));
    assert!(
        text("networkPolicy.clients[0].ipBlock.cidr=192.0.2.1/32")
            .contains(r#",{"ipBlock":{"cidr":"192.0.2.1/32"}}]"#)
    );
    for (value, has_policy) in [("networkPolicy.enabled=false", false), ("networkPolicy=null", true)] {
        assert_eq!(text(value).contains("vedette-operator.admin"), has_policy, "{value}");
    }
}

#[test]
fn the_operator_is_the_same_by_helm_and_kustomize() {
    for (value, namespace, folder) in [
        ("oneNamespace=false", "vedette-operator", "operator"),
        ("oneNamespace=true", NAMESPACE, "overlays/one-namespace"),
    ] {
        let mut chart = render("vedette-operator", "any", namespace, &["--set", value]).unwrap();
        // The guard of the CRDs depends on the version of Kubernetes, which kustomize doesn't know.
        chart.retain(|object| object["apiVersion"] != "admissionregistration.k8s.io/v1");
        for object in &mut chart {
            if object["kind"] == "CustomResourceDefinition" {
                continue;
            }
            let labels = object["metadata"]["labels"].as_object_mut().expect("labels");
            assert_eq!(labels.remove("app.kubernetes.io/managed-by"), Some("Helm".into()));
            assert!(labels.remove("helm.sh/chart").is_some());
            if object["kind"] == "Deployment" {
                let image = &mut object["spec"]["template"]["spec"]["containers"][0]["image"];
                assert_eq!(*image, concat!("vedette:", env!("CARGO_PKG_VERSION")));
                *image = "vedette".into();
            }
        }
        let mut kustomized = kustomize(folder);
        // Helm creates the namespace itself.
        kustomized.retain(|object| object["kind"] != "Namespace");
        let (chart, kustomized) = (by_name(chart), by_name(kustomized));
        assert_eq!(chart.keys().collect::<Vec<_>>(), kustomized.keys().collect::<Vec<_>>());
        for (key, object) in &chart {
            assert_eq!(object, &kustomized[key], "{key:?}: Helm's (left) differs from kustomize's");
        }
    }
}

#[test]
fn the_rules_for_data_nodes_are_the_same_by_helm_and_kustomize_and_promtool_accepts_them() {
    let namespace = "vedette-operator";
    let mut chart = render(namespace, "any", namespace, &["--set", "monitoring=true"]).unwrap();
    chart.retain(|object| object["apiVersion"] == "monitoring.coreos.com/v1");
    // If an object has no namespace, Helm installs it into the namespace of the release.
    chart.iter_mut().for_each(|object| object["metadata"]["namespace"] = namespace.into());
    let chart = by_name(chart);
    assert_eq!(
        Vec::from_iter(chart.keys().map(|(kind, name)| format!("{kind} {name}"))),
        [
            "PodMonitor vedette-operator",
            "PodMonitor vedette-operator-clusters",
            "PodMonitor vedette-operator-followers",
            "PodMonitor vedette-operator-forwarders",
            "PrometheusRule vedette-operator",
            "PrometheusRule vedette-operator-fleets",
        ]
    );
    assert_eq!(chart, by_name(kustomize("operator-monitoring")));
    let file = tempfile::NamedTempFile::new().unwrap();
    let rules = &chart[&("PrometheusRule".to_owned(), namespace.to_owned())]["spec"];
    std::fs::write(file.path(), rules.to_string()).unwrap();
    output_of(Command::new("promtool").args(["check", "rules"]).arg(file.path())).unwrap();
}

/// Pods of other charts may have the same name label. A broken Pod must not block a drain.
#[test]
fn selectors_name_the_instance_and_broken_pods_can_be_evicted() {
    let sample = kustomize("overlays/sample");
    let mut selectors = 0;
    for object in &sample {
        let spec = &object["spec"];
        let selector = match object["kind"].as_str().unwrap() {
            "Service" => &spec["selector"],
            "StatefulSet" => &spec["selector"]["matchLabels"],
            "PodDisruptionBudget" => {
                assert_eq!(spec["unhealthyPodEvictionPolicy"], "AlwaysAllow", "{object}");
                &spec["selector"]["matchLabels"]
            }
            "NetworkPolicy" => &spec["podSelector"]["matchLabels"],
            _ => continue,
        };
        for key in ["app.kubernetes.io/name", "app.kubernetes.io/instance"] {
            assert!(selector[key].is_string(), "{object}");
        }
        selectors += 1;
    }
    assert_eq!(selectors, 10);
}

#[test]
fn the_pre_stop_hook_of_the_sample_ends_shortly_before_the_grace_period() {
    let sample = by_name(kustomize("overlays/sample"));
    let pod = &sample[&("StatefulSet".to_owned(), "redis".to_owned())]["spec"]["template"]["spec"];
    let hook = pod["containers"][0]["lifecycle"]["preStop"]["exec"]["command"].as_array().unwrap();
    let within = hook.iter().position(|word| word == "--within").unwrap();
    let within: u64 = hook[within + 1].as_str().unwrap().parse().unwrap();
    let grace = pod["terminationGracePeriodSeconds"].as_u64().unwrap();
    assert!(within >= 500 && (10..=30).contains(&(grace - within)), "{within} {grace}");
}

#[test]
fn helm_lint_accepts_the_charts() {
    for values in [&[][..], &FULL, &["--set", "antiAffinity=none,redis.enabled=true"]] {
        let chart = path("deploy/helm/vedette");
        output_of(tool("helm").args(["lint", "--strict"]).arg(chart).args(values)).unwrap();
    }
    let chart = path("deploy/helm/vedette-operator");
    output_of(tool("helm").args(["lint", "--strict"]).arg(chart)).unwrap();
}

#[test]
fn the_values_of_the_chart_take_effect() {
    let text = "vedette auth-pass-file * /etc/vedette-auth/redis\nvedette log-format json\n";
    let objects = by_name(helm(&[
        "--set=members=5,rbac.services={redis,other},authSecret=passwords,fullnameOverride=guard",
        "--set=podDisruptionBudget.enabled=false,networkPolicy.clients[0].namespaceSelector.matchLabels.a=b",
        "--set-string=podAnnotations.one=1",
        &format!("--set-literal=extraConfig={text}"),
        "--set=redis.enabled=true,redis.name=cache,redis.storageClass=fast,redis.passwordKey=redis,redis.options.down-after-milliseconds=12345678",
        "--set-literal=redis.extraConfig=maxmemory 1gb\n",
    ]));
    let object = |kind: &str, name: &str| &objects[&(kind.to_owned(), name.to_owned())];
    let config = object("ConfigMap", "guard")["data"]["sentinel.conf"].as_str().unwrap();
    assert!(config.contains("\nvedette fleet-size 5\n") && config.ends_with(text), "{config}");
    let fleet = &object("StatefulSet", "guard")["spec"];
    assert_eq!(fleet["replicas"], 5);
    assert_eq!(fleet["serviceName"], "guard-members");
    assert_eq!(fleet["template"]["metadata"]["annotations"]["one"], "1");
    assert_eq!(fleet["template"]["spec"]["volumes"][1]["secret"]["secretName"], "passwords");
    let rules = object("Role", "guard")["rules"].as_array().unwrap();
    let patches: Vec<&Value> = rules
        .iter()
        .filter(|rule| rule["resources"][0] == "services")
        .filter(|rule| rule["verbs"].as_array().unwrap().contains(&json!("patch")))
        .map(|rule| &rule["resourceNames"])
        .collect();
    assert_eq!(patches, [&json!(["redis", "other"])]);
    let from = &object("NetworkPolicy", "guard")["spec"]["ingress"][0]["from"];
    assert_eq!(*from, json!([{"podSelector": {}}, {"namespaceSelector": {"matchLabels": {"a": "b"}}}]));
    let redis = object("Service", "cache");
    assert_eq!(redis["metadata"]["labels"]["vedette.dev/group"], "cache");
    assert_eq!(redis["metadata"]["annotations"]["vedette.dev/down-after-milliseconds"], "12345678");
    let redis = &object("StatefulSet", "cache")["spec"]["template"]["spec"]["containers"][0];
    let secret = &redis["env"][0]["valueFrom"]["secretKeyRef"];
    assert_eq!(*secret, json!({"name": "passwords", "key": "redis"}));
    assert!(redis["command"].as_array().unwrap().contains(&json!("--requirepass")));
    let leave = redis["lifecycle"]["preStop"]["exec"]["command"].as_array().unwrap();
    assert_eq!(leave[..5], ["/vedette/vedette", "leave", "cache", "--vedettes", "guard:26379"]);
    let ready = &redis["readinessProbe"]["exec"]["command"];
    assert_eq!(*ready, json!(["/vedette/vedette", "ready", "cache", "--vedettes", "guard:26379"]));
    let claim = &object("StatefulSet", "cache")["spec"]["volumeClaimTemplates"][0]["spec"];
    assert_eq!(claim["storageClassName"], "fast");
    let config = object("ConfigMap", "cache")["data"]["redis.conf"].as_str().unwrap();
    assert!(config.ends_with("\nreplica-serve-stale-data no\nmaxmemory 1gb\n"), "{config}");
    assert!(!objects.keys().any(|(kind, name)| name == "redis" || kind == "PodMonitor"));
}

#[test]
fn the_schema_refuses_wrong_values() {
    for (value, named) in [
        ("members=0", "/members"),
        ("members=three", "/members"),
        ("members=1.5", "/members"),
        ("replicas=3", "replicas"),
        ("image.repository=", "/image/repository"),
        ("image.tag=a b", "/image/tag"),
        ("image.pullPolicy=Sometimes", "/image/pullPolicy"),
        ("antiAffinity=soft", "/antiAffinity"),
        ("fullnameOverride=Upper", "/fullnameOverride"),
        ("authSecret=a/b", "/authSecret"),
        ("rbac.nodes=maybe", "/rbac/nodes"),
        ("rbac.services={Redis}", "/rbac/services/0"),
        ("rbac.services={redis,redis}", "/rbac/services"),
        ("service.ipFamilyPolicy=Dual", "/service/ipFamilyPolicy"),
        ("networkPolicy.clients[0].pods=x", "/networkPolicy/clients/0"),
        ("outside.type=ClusterIP", "/outside/type"),
        ("outside.nodePort=80", "/outside/nodePort"),
        ("podMonitor.interval=often", "/podMonitor/interval"),
        ("podMonitor.namespace=a.b", "/podMonitor/namespace"),
        ("resources.limit.cpu=1", "/resources"),
        ("podAnnotations.one=1", "/podAnnotations/one"),
        ("redis.replicas=0", "/redis/replicas"),
        ("redis.storage=much", "/redis/storage"),
        ("redis.storageClass=A b", "/redis/storageClass"),
        ("redis.options.down-after=1", "propertyName 'down-after'"),
        ("redis.options.quorum=two", "/redis/options/quorum"),
    ] {
        let error = try_helm("vedette", &["--set", value]).expect_err(value);
        assert!(error.contains("don't meet the specifications of the schema"), "{value}: {error}");
        assert!(error.contains(named), "{value}: {error}");
    }
    let error = try_helm("vedette", &["--set", "redis.enabled=true,redis.name=vedette"]).unwrap_err();
    assert!(error.contains("redis.name: 'vedette' is the name of a Service of the fleet"), "{error}");
}
