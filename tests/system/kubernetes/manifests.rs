//! The API server accepts the objects of `deploy/`.

use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::ListParams;
use serde_json::{Value, json};

use crate::k8s::charts::{FULL, NAMESPACE, helm, kustomize, try_helm};
use crate::k8s::{Admin, ControlPlane, manifests};
use crate::support::poll;

/// The fields of the Prometheus operator's definition that the PodMonitor uses.
const POD_MONITORS: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: podmonitors.monitoring.coreos.com, annotations: {api-approved.kubernetes.io: unapproved}}
spec:
  group: monitoring.coreos.com
  names: {kind: PodMonitor, plural: podmonitors}
  scope: Namespaced
  versions:
    - name: v1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          required: [spec]
          properties:
            spec:
              type: object
              required: [selector]
              properties:
                jobLabel: {type: string}
                selector:
                  type: object
                  properties: {matchLabels: {type: object, additionalProperties: {type: string}}}
                podMetricsEndpoints:
                  type: array
                  items:
                    type: object
                    properties: {port: {type: string}, path: {type: string}, interval: {type: string}}
";

pub(super) fn pods(admin: &Admin, namespace: &str) -> Vec<String> {
    let namespace = namespace.to_owned();
    let listed = admin.run(|client| async move {
        Api::<Pod>::namespaced(client, &namespace).list(&ListParams::default()).await.unwrap()
    });
    listed.items.into_iter().filter_map(|pod| pod.metadata.name).collect()
}

/// Lets the API server validate all objects, then applies them.
fn apply(admin: &Admin, objects: Vec<Value>) {
    for object in &objects {
        admin.dry_run(object.clone()).unwrap_or_else(|error| panic!("{error} on\n{object}"));
    }
    for object in objects {
        admin.apply(object);
    }
}

#[test]
fn a_restricted_namespace_accepts_all_objects() {
    let plane = ControlPlane::start(None).with_controllers();
    let admin = plane.admin();
    for definition in manifests::parse(POD_MONITORS) {
        admin.apply(definition);
    }
    let full = kustomize("overlays/full");
    let monitor = full.iter().find(|object| object["kind"] == "PodMonitor").expect("a PodMonitor").clone();
    admin.namespace(NAMESPACE);
    poll("PodMonitors are known", || admin.dry_run(monitor.clone()).map(drop));

    apply(admin, full);
    apply(admin, kustomize("overlays/sample"));
    // The controller creates Pods from the templates. The API server refuses Pods that violate the profile.
    let expected = ["redis-0", "redis-1", "redis-2", "vedette-0", "vedette-1", "vedette-2"];
    poll("all Pods are accepted", || {
        let found = pods(admin, NAMESPACE);
        if found == expected { Ok(()) } else { Err(found) }
    });

    // A second release with another name, and with the fewest members and permissions.
    let mut values = FULL.to_vec();
    values.extend(["--set", "members=1,rbac.services={redis},antiAffinity=none"]);
    apply(admin, try_helm("other", &values).unwrap());
    poll("its Pod is accepted", || {
        let found = pods(admin, NAMESPACE);
        if found.iter().any(|name| name == "other-0") { Ok(()) } else { Err(found) }
    });

    // Check that the profile is enforced: the namespace must refuse a Pod with one extra privilege.
    let mut fleet = helm(&[]).into_iter().find(|object| object["kind"] == "StatefulSet").unwrap();
    let mut pod =
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "loose", "namespace": NAMESPACE}});
    pod["spec"] = fleet["spec"]["template"]["spec"].take();
    pod["spec"]["containers"][0]["securityContext"]["allowPrivilegeEscalation"] = true.into();
    let error = admin.dry_run(pod).unwrap_err().to_string();
    assert!(error.contains("violates PodSecurity \"restricted"), "{error}");
}
