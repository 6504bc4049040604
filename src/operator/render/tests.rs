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

fn set(group: &RedisGroup, image: &str, known: Option<&Value>) -> (Value, Value) {
    let inputs = Inputs {
        vedette_image: image,
        server_image: image,
        operator_namespace: "",
        passwords: &Passwords::default(),
        needs_restart: &BTreeMap::new(),
        record: known,
        volume_size: None,
        authority: None,
        identity: None,
        replicas: 3,
    };
    let all = objects(group, &inputs);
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
fn no_apply_contains_the_selector_of_a_service_that_the_fleet_changes() {
    let cache = group(json!({}));
    let inputs = Inputs {
        vedette_image: "",
        server_image: "",
        operator_namespace: "",
        passwords: &Passwords {
            default_user: Password { current: "p w".to_owned(), previous: None },
            ..Passwords::default()
        },
        needs_restart: &BTreeMap::new(),
        record: None,
        volume_size: None,
        authority: None,
        identity: None,
        replicas: 3,
    };
    let all = objects(&cache, &inputs);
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
    assert_eq!(pod["containers"][0]["env"][0]["name"], "A");
    assert_eq!(pod["containers"][0]["image"], "image");
    assert_eq!(pod["containers"][1]["name"], "log");
}
