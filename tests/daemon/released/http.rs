//! The routes of the admin port and of the manager, and the fields of `/state` and `/api/v1`.

use std::process::Command;

use serde_json::Value;

use super::list::{Items, check, requires};
use super::schema::{Direction, Schemas, each};
use super::{Monitor, get, get_json};
use crate::support::k8s::admin::kubeconfig;
use crate::support::k8s::manager::Manager;
use crate::support::{Certs, Port, vedette};

/// Adds the fields of a JSON value, and the type of each field that isn't null.
fn add_fields(place: &str, value: &Value, items: &mut Items) {
    items.insert(place.to_owned());
    let kind = match value {
        Value::Null => return,
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(values) => {
            values.iter().for_each(|value| add_fields(&format!("{place}[]"), value, items));
            "array"
        }
        Value::Object(fields) => {
            fields.iter().for_each(|(name, value)| add_fields(&format!("{place}.{name}"), value, items));
            "object"
        }
    };
    items.insert(format!("{place} is {kind}"));
}

fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

/// The routes of an OpenAPI document, with their parameters, requests and responses.
fn api_items(document: &Value) -> Items {
    let input = Schemas { root: document, direction: Direction::Input };
    let output = Schemas { root: document, direction: Direction::Output };
    let mut items = Items::new();
    for (path, methods) in entries(&document["paths"]) {
        for (method, operation) in entries(methods) {
            let route = format!("{} {path}", method.to_uppercase());
            let mut required = Vec::new();
            for parameter in each(&operation["parameters"]) {
                let [name, place] = ["name", "in"].map(|key| parameter[key].as_str().unwrap());
                items.extend(input.items(&format!("{route} {place} {name}"), &parameter["schema"]));
                required.extend((parameter["required"] == true).then_some(name));
            }
            required.extend((operation["requestBody"]["required"] == true).then_some("body"));
            required.extend(operation.get("security").map(|_| "token"));
            items.insert(requires(&route, required));
            for (_, content) in entries(&operation["requestBody"]["content"]) {
                items.extend(input.items(&format!("{route} body"), &content["schema"]));
            }
            for (status, response) in entries(&operation["responses"]) {
                items.insert(format!("{route} {status}"));
                for (media_type, content) in entries(&response["content"]) {
                    items.insert(format!("{route} {status} {media_type}"));
                    // All errors have the same fields.
                    let place = if status.starts_with('2') {
                        format!("{route} {status} ")
                    } else {
                        "error ".to_owned()
                    };
                    items.extend(output.items(&format!("{place}body"), &content["schema"]));
                }
            }
        }
    }
    items
}

#[test]
fn routes_and_fields_of_state_still_exist() {
    let monitor = Monitor::start();
    let routes = ["/", "/live", "/ready", "/state", "/metrics", "/api/v1/openapi.json"];
    let served = routes.into_iter().filter(|route| get(&monitor.admin, route).is_ok());
    let mut items: Items = served.map(|route| format!("GET {route} 200")).collect();
    add_fields("state", &get_json(&monitor.admin, "/state").unwrap_or_default(), &mut items);
    // The field is null unless the machine pauses the daemon.
    items.remove("state.tilt_since_ms is number");
    check("state", &items);
}

#[test]
fn routes_and_fields_of_the_api_still_exist() {
    let monitor = Monitor::start();
    let items = api_items(&get_json(&monitor.admin, "/api/v1/openapi.json").unwrap());
    let (reads, actions): (Items, Items) = items.into_iter().partition(|item| item.starts_with("GET "));
    let (groups, others) = reads.into_iter().partition(|item| item.starts_with("GET /api/v1/groups"));
    check("api", &others);
    check("api-groups", &groups);
    check("api-actions", &actions);
}

/// The manager serves its document without asking the API server.
#[test]
fn routes_and_fields_of_the_manager_still_exist() {
    let (certs, closed, port) = (Certs::new(), Port::reserve(), Port::reserve());
    let (file, server) = (certs.dir().join("kubeconfig"), format!("https://127.0.0.1:{}", closed.number()));
    std::fs::write(&file, kubeconfig(&server, &certs.ca(), "token: none", "default")).unwrap();
    let mut command = Command::new(vedette());
    command.args(["manager", "--listen", &format!("127.0.0.1:{}", port.number())]).env("KUBECONFIG", file);
    let (status, document) = Manager::spawn(None, command, port).send("GET /api/v1/openapi.json", "", "");
    assert_eq!(status, 200, "{document}");
    check("manager-api", &api_items(&document));
}
