//! The Helm chart of a release: the documented commands install, upgrade, roll back and uninstall it.

use std::path::Path;
use std::process::Command;

use kube::api::{ApiResource, DynamicObject, GroupVersionKind, ListParams};
use kube::{Api, ResourceExt};
use tempfile::TempDir;

use super::manifests::pods;
use crate::k8s::charts::{output_of, tool};
use crate::k8s::{Admin, ControlPlane};
use crate::support::{poll, printed};

/// The namespace in the documents.
const NAMESPACE: &str = "redis";
/// The kinds of the chart's objects.
const KINDS: [(&str, &str, &str); 8] = [
    ("", "v1", "ConfigMap"),
    ("", "v1", "Service"),
    ("", "v1", "ServiceAccount"),
    ("apps", "v1", "StatefulSet"),
    ("networking.k8s.io", "v1", "NetworkPolicy"),
    ("policy", "v1", "PodDisruptionBudget"),
    ("rbac.authorization.k8s.io", "v1", "Role"),
    ("rbac.authorization.k8s.io", "v1", "RoleBinding"),
];

/// Kind and name of all objects of these kinds.
fn objects(admin: &Admin) -> Vec<String> {
    let names = KINDS.map(|(group, version, kind)| {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
        let listed = admin.run(|client| async move {
            let api: Api<DynamicObject> = Api::namespaced_with(client, NAMESPACE, &resource);
            api.list(&ListParams::default()).await.unwrap()
        });
        listed.items.iter().map(|object| format!("{kind} {}", object.name_any())).collect::<Vec<_>>()
    });
    names.concat()
}

#[test]
fn the_printed_commands_install_upgrade_and_remove_the_chart() {
    let plane = ControlPlane::start(None).with_controllers();
    let admin = plane.admin();
    admin.namespace(NAMESPACE);
    let before = objects(admin);
    let folder = TempDir::with_prefix("vedette-chart").unwrap();
    let pack = Path::new(env!("CARGO_MANIFEST_DIR")).join("deploy/dist");
    output_of(Command::new(pack).arg(env!("CARGO_BIN_EXE_vedette")).arg(folder.path()).arg("chart")).unwrap();
    let helm = tool("helm").get_program().to_owned();
    let run = |commands: &str| {
        let script = format!("set -eu; helm() {{ \"$HELM\" \"$@\"; }}\n{commands}");
        let mut command = Command::new("bash");
        command.args(["-c", &script]).env("HELM", &helm).env("KUBECONFIG", plane.kubeconfig());
        output_of(command.env("HOME", folder.path()).current_dir(folder.path())).unwrap()
    };

    run(&printed("docs/reference/charts.md", "helm install"));
    let expected = ["redis-0", "redis-1", "redis-2", "vedette-0", "vedette-1", "vedette-2"];
    poll("all Pods exist", || {
        let found = pods(admin, NAMESPACE);
        if found == expected { Ok(()) } else { Err(found) }
    });
    let installed = objects(admin);
    run(&printed("docs/reference/charts.md", "helm upgrade"));
    assert_eq!(objects(admin), installed, "the upgrade keeps the values");
    run(&printed("docs/reference/charts.md", "helm rollback"));
    assert_eq!(objects(admin), installed);
    run(&printed("docs/reference/charts.md", "helm uninstall"));
    poll("nothing is left", || {
        let left = objects(admin);
        if left == before { Ok(()) } else { Err(left) }
    });
}
