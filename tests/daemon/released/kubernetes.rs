//! Fields of RedisGroup and RedisBackup, and values of the Helm charts.

use serde_json::Value;

use super::list::{Items, check};
use super::read;
use super::schema::{Direction, Schemas, each};

/// The shipped definition. A unit test checks that it is generated from the operator's types.
fn definition(kind: &str) -> Value {
    serde_saphyr::from_str(&read(&format!("deploy/helm/vedette-operator/definition/{kind}s.yaml"))).unwrap()
}

#[test]
fn fields_of_redis_group_still_exist() {
    check_fields("redisgroup");
}

#[test]
fn fields_of_redis_backup_still_exist() {
    check_fields("redisbackup");
}

fn check_fields(kind: &str) {
    let definition = definition(kind);
    let spec = &definition["spec"];
    let mut items = Items::from(["group", "scope"].map(|key| format!("{key} = {}", spec[key])));
    for (key, names) in spec["names"].as_object().unwrap() {
        items.extend(each(names).map(|name| format!("names.{key} = {name}")));
    }
    // The API server also validates the status that an earlier operator has stored, so it counts as an input.
    let schemas = Schemas { root: &definition, direction: Direction::Input };
    for version in each(&spec["versions"]).filter(|version| version["served"] == true) {
        let name = version["name"].as_str().unwrap();
        items.extend(schemas.items(name, &version["schema"]["openAPIV3Schema"]));
        items.extend(
            each(&version["additionalPrinterColumns"])
                .map(|column| format!("{name} column {}", column["name"])),
        );
        let subresources = version["subresources"].as_object().into_iter().flatten();
        items.extend(subresources.map(|(subresource, _)| format!("{name} subresource {subresource}")));
    }
    check(kind, &items);
}

/// Helm refuses a value that a chart's schema doesn't have.
#[test]
fn values_of_the_charts_still_exist() {
    let mut items = Items::new();
    for chart in ["vedette", "vedette-operator"] {
        let root = serde_json::from_str(&read(&format!("deploy/helm/{chart}/values.schema.json"))).unwrap();
        let schemas = Schemas { root: &root, direction: Direction::Input };
        items.extend(schemas.items(&format!("{chart} values"), &root));
    }
    check("charts", &items);
}
