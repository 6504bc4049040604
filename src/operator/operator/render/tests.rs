use serde_json::json;

use super::*;
use crate::operator::types::{GroupSpec, Spread};

fn group(spec: Value) -> RedisGroup {
    let mut group =
        RedisGroup { spec: serde_json::from_value::<GroupSpec>(spec).unwrap(), ..RedisGroup::default() };
    group.metadata.name = Some("cache".to_owned());
    group.metadata.namespace = Some("shop".to_owned());
    group.metadata.uid = Some("u".to_owned());
    group
}

fn all_objects(group: &RedisGroup, inputs: &Inputs<'_>) -> Vec<Wanted> {
    objects(group, inputs).into_iter().chain(set_objects(group, inputs)).collect()
}

fn set(group: &RedisGroup, image: &str, known: Option<&Value>) -> (Value, Value) {
    let settings =
        Settings { vedette_image: image.into(), server_image: image.into(), ..Settings::default() };
    let inputs = Inputs { settings, record: known, replicas: 3, ..Inputs::default() };
    let all = all_objects(group, &inputs);
    let find = |kind: &str| all.iter().find(|one| one.object["kind"] == kind).unwrap().object.clone();
    (find("StatefulSet"), find("ConfigMap"))
}

#[test]
fn a_new_version_of_the_operator_changes_no_pod_template() {
    let mut cache = group(json!({}));
    let (old, record) = set(&cache, "old", None);
    assert_eq!(set(&cache, "new", Some(&record)).0, old);

    // The user's change brings the new image of the tools, but not another server.
    cache.spec.placement.zones = Spread::Any;
    let (changed, _) = set(&cache, "new", Some(&record));
    let images = |set: &Value| {
        let spec = &set["spec"]["template"]["spec"];
        [&spec["initContainers"][0]["image"], &spec["containers"][0]["image"]]
            .map(|image| image.as_str().unwrap().to_owned())
    };
    assert_eq!(images(&old), ["old", "old"]);
    assert_eq!(images(&changed), ["new", "old"]);
}

#[test]
fn another_size_keeps_the_rest_of_the_template_and_can_be_taken_back() {
    let sized =
        |cpu: &str, memory: &str| group(json!({"resources": {"limits": {"cpu": cpu, "memory": memory}}}));
    let (old, record) = set(&sized("1", "1Gi"), "old", None);
    let (larger, record) = set(&sized("2", "2Gi"), "new", Some(&record));
    let mut expected = old["spec"]["template"].clone();
    expected["spec"]["containers"][0]["resources"]["limits"] = json!({"cpu": "2", "memory": "2Gi"});
    assert_eq!(larger["spec"]["template"], expected);
    assert_eq!(set(&sized("1", "1Gi"), "new", Some(&record)).0, old);
    let boot = &expected["spec"]["initContainers"][0]["resources"];
    assert_eq!(boot["requests"], boot["limits"], "the Pod must be Guaranteed");
}

#[test]
fn no_apply_contains_the_selector_of_a_service_that_the_fleet_changes() {
    let cache = group(json!({}));
    let mut inputs = Inputs::default();
    inputs.passwords.default_user.current = "p w".to_owned();
    let all = all_objects(&cache, &inputs);
    let find = |name: &str, kind: &str| {
        all.iter().find(|one| one.object["metadata"]["name"] == name && one.object["kind"] == kind).unwrap()
    };
    let service = find("cache", "Service");
    assert_eq!(service.object["spec"].get("selector"), None);
    assert_eq!(
        service.first.as_ref().unwrap()["spec"]["selector"],
        json!({"vedette.dev/redisgroup": "cache"})
    );
    let secret = find("cache-auth", "Secret");
    assert_eq!(secret.object["data"].get("password"), None, "the user may change it");
    assert_eq!(text(&secret.object, "uri").unwrap(), "redis://default:p%20w@cache.shop.svc:6379");
    let users = text(&find("cache-users", "Secret").object, "users.acl").unwrap();
    assert!(!users.contains("p w"), "{users}");
}

#[test]
fn the_users_template_is_merged_into_the_pod() {
    let cache = group(json!({"template": {"spec": {
        "priorityClassName": "database",
        "containers": [{"name": "redis", "env": [{"name": "A", "value": "1"}]}, {"name": "log", "image": "log"}],
    }}}));
    let pod = &set(&cache, "image", None).0["spec"]["template"]["spec"];
    assert_eq!(pod["priorityClassName"], "database");
    assert_eq!(pod["containers"][0]["env"][1]["name"], "A");
    assert_eq!(pod["containers"][0]["image"], "image");
    assert_eq!(pod["containers"][1]["name"], "log");
}

#[test]
fn a_change_of_the_modules_restarts_the_instances_once() {
    let with = |modules: Value| group(json!({"config": {"loadmodule": modules}}));
    let (first, record) = set(&with(json!("/a.so")), "image", None);
    assert_eq!(set(&with(json!("/a.so")), "image", Some(&record)).0, first);
    let both = with(json!(["/a.so", "/b.so"]));
    let (second, record) = set(&both, "image", Some(&record));
    assert_ne!(second["spec"]["template"], first["spec"]["template"]);
    assert_eq!(set(&both, "image", Some(&record)).0, second);
}

#[test]
fn only_one_service_is_a_load_balancer() {
    let cache = group(json!({"service": {"type": "LoadBalancer", "annotations": {"hostname": "a.example"}}}));
    let all = all_objects(&cache, &Inputs::default());
    let outside = |one: &&Wanted| {
        one.object["spec"]["type"] == "LoadBalancer"
            || one.object["metadata"]["annotations"]["hostname"].is_string()
    };
    let names: Vec<&Value> = all.iter().filter(outside).map(|one| &one.object["metadata"]["name"]).collect();
    assert_eq!(names, ["cache"]);
}

#[test]
fn the_fleet_runs_where_its_groups_do() {
    let tolerations = json!([{"key": "team", "operator": "Exists"}]);
    let spec = json!({
        "imagePullSecrets": [{"name": "registry"}], "resources": {"limits": {"cpu": 2}},
        "template": {"spec": {"tolerations": tolerations}},
    });
    let groups = [
        group(spec.clone()),
        group(spec),
        group(json!({"template": {"spec": {"tolerations": [{"operator": "exists"}]}}})),
    ]
    .map(std::sync::Arc::new);
    let fleet_template = Some(json!({"spec": {"priorityClassName": "high"}}));
    let settings = Settings { fleet_template, has_assigned_ids: true, ..Settings::default() };
    let members = fleet::objects("shop", &groups, &settings, [""; 2]).pop().unwrap().object;
    let pod = &members["spec"]["template"]["spec"];
    assert_eq!(
        (&pod["tolerations"], &pod["imagePullSecrets"]),
        (&tolerations, &json!([{"name": "registry"}]))
    );
    assert_eq!(pod["priorityClassName"], "high");
    let instances = all_objects(&groups[0], &Inputs { settings, ..Inputs::default() }).pop().unwrap().object;
    for pod in [pod, &instances["spec"]["template"]["spec"]] {
        let context = pod["securityContext"].as_object().unwrap();
        assert!(!context.contains_key("runAsUser") && !context.contains_key("fsGroup"), "{context:?}");
        let mut containers =
            ["initContainers", "containers"].iter().filter_map(|list| pod[list].as_array()).flatten();
        assert!(containers.all(|container| container["resources"]["limits"]["cpu"].is_string()), "{pod}");
    }
}

#[test]
fn the_instances_of_each_shard_avoid_each_other() {
    let cache = group(json!({"shards": 3, "placement": {"nodes": "Required", "zones": "Any"}}));
    let [budget, set] = set_objects(&cache.for_shard(2), &Inputs::default()).map(|wanted| wanted.object);
    let own = json!({"vedette.dev/redisgroup": "cache", "vedette.dev/shard": "2"});
    let template = &set["spec"]["template"];
    let apart =
        &template["spec"]["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"][0];
    for selector in [&budget["spec"]["selector"], &set["spec"]["selector"], &apart["labelSelector"]] {
        assert_eq!(selector["matchLabels"], own);
    }
    assert_eq!(template["metadata"]["labels"]["vedette.dev/shard"], "2");
}

#[test]
fn only_a_cluster_refuses_what_would_break_it() {
    for (name, value) in
        [("cluster-announce-ip", "10.0.0.1"), ("tls-cluster", "no"), ("rename-command", "Migrate \"\"")]
    {
        let refuses = |spec| mistake(&group(spec).spec, name, value).is_some();
        assert!(refuses(json!({"shards": 3})) && !refuses(json!({})), "{name}");
    }
}
