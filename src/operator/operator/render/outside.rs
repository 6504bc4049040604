//! The objects through which clients outside Kubernetes reach each instance, and the fleet.

use serde_json::{Value, json};

use super::{Wanted, fleet, merge, network, object};
use crate::operator::types::{OutsideType, RedisGroup};
use crate::types::objects::{OUTSIDE, POD_KEY};

/// The annotation of the ConfigMap with the names of the Pods that have, or are to get, a Service of their own.
pub(in crate::operator) const WITH_SERVICE: &str = "vedette.dev/with-service";
/// The name of the Service and the NetworkPolicy for the fleet's second port.
pub(in crate::operator) const FLEET_OUTSIDE: &str = "vedette-outside";
/// That port.
const FLEET_PORT: u16 = 26380;

/// The name of the Service of one Pod.
pub(in crate::operator) fn service_name(pod: &str) -> String {
    format!("{pod}-outside")
}

/// The Service of one Pod. The fleet gives clients its `address`.
pub(in crate::operator) fn service(group: &RedisGroup, pod: &str, address: Option<&str>) -> Wanted {
    let body = json!({
        "metadata": {"name": service_name(pod), "annotations": group.spec.service.per_instance_annotations},
        "spec": {
            "type": group.spec.service.per_instance,
            "ipFamilyPolicy": "PreferDualStack",
            "ports": network::ports(group),
            "selector": {(POD_KEY): pod},
            // An instance gets clients as soon as it is a primary, which its probe reports only seconds later.
            "publishNotReadyAddresses": true,
        },
    });
    let mut service = object(group, "v1", "Service", "", body);
    merge::merge(&mut service, &json!({"metadata": {"annotations": {(OUTSIDE): address}}}));
    Wanted::applied(service)
}

/// The Service of the fleet's second port, and the NetworkPolicy that admits each client there.
pub(in crate::operator) fn of_fleet(kind: OutsideType) -> [Value; 2] {
    let members = json!({"app.kubernetes.io/name": fleet::NAME, "app.kubernetes.io/instance": fleet::NAME});
    let metadata = json!({"name": FLEET_OUTSIDE, "labels": members});
    [
        json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {
            "type": kind,
            "ipFamilyPolicy": "PreferDualStack",
            "selector": members,
            "ports": [{"name": "outside", "port": FLEET_PORT, "targetPort": "outside"}],
        }}),
        json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": {
            "podSelector": {"matchLabels": members},
            "policyTypes": ["Ingress"],
            "ingress": [{"ports": [{"port": "outside", "protocol": "TCP"}]}],
        }}),
    ]
}

/// Opens the second port of a member. The fleet has no password, so that port only answers queries.
pub(super) fn open_port(container: &mut Value) {
    let port = FLEET_PORT.to_string();
    let more = ["--vedette", "outside-port", &port, "--vedette", "outside-read-only", "yes"];
    if let Some(arguments) = container["args"].as_array_mut() {
        arguments.extend(more.map(Value::from));
    }
    merge::merge(container, &json!({"ports": [{"name": "outside", "containerPort": FLEET_PORT}]}));
}
