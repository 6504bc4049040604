//! A namespace with the chart's objects, in which the test plays the operator, and a recorder with the chart's rights.

use std::fs;
use std::process::Command;

use kube::Api;
use kube::api::{ApiResource, DeleteParams, DynamicObject, GroupVersionKind, Patch, PatchParams};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::k8s::charts::render;
use crate::k8s::manager::person;
use crate::k8s::{Account, Cluster, manifests, site};
use crate::support::{Process, poll};

pub(super) struct Team<'c> {
    pub(super) account: Account<'c>,
    /// Tokens with the chart's roles.
    pub(super) viewer: String,
    pub(super) editor: String,
    logs: TempDir,
}

impl<'c> Team<'c> {
    pub(super) fn new(cluster: &'c Cluster) -> Self {
        let account = cluster.account();
        let (admin, namespace) = (cluster.admin(), account.namespace());
        for object in [site::DEFINITION, site::BACKUP_DEFINITION].into_iter().flat_map(manifests::read) {
            admin.apply(object);
        }
        let values = ["--set", "manager.enabled=true,oneNamespace=true,definition=false"];
        let chart = render("vedette-operator", "any", namespace, &values).unwrap();
        let named =
            |name: &'static str| chart.iter().filter(move |object| object["metadata"]["name"] == name);
        named("vedette-recorder").for_each(|object| drop(admin.apply(object.clone())));
        // It adds a right that the recorder doesn't use.
        let unused = json!([{"apiGroups": [""], "resources": ["limitranges"], "verbs": ["get"]}]);
        account.write_token(&person(admin, namespace, "vedette-manager", &unused));
        let [viewer, editor] = [("vic", "vedette-viewer"), ("ada", "vedette-editor")]
            .map(|(user, role)| person(admin, namespace, user, &named(role).next().unwrap()["rules"]));
        let team = Self { account, viewer, editor, logs: TempDir::with_prefix("vedette-recorder").unwrap() };
        for (kind, spec) in [("RedisGroup", json!({})), ("RedisBackup", json!({"group": "a"}))] {
            poll("the definition is known", || {
                admin.dry_run(team.object(kind, "first", spec.clone())).map(drop)
            });
        }
        // The API server refuses a watch until its cache is filled. A recorder would list again, and mark changes as late.
        for plural in ["redisgroups", "redisbackups"] {
            let path = format!(
                "/apis/vedette.dev/v1alpha1/namespaces/{}/{plural}?watch=1&resourceVersion=0&timeoutSeconds=1",
                team.namespace()
            );
            poll("a watch works", || {
                let request = http::Request::get(&path).body(Vec::new()).unwrap();
                let events = admin.run(|client| async move { client.request_text(request).await });
                if matches!(events.as_deref(), Ok("")) { Ok(()) } else { Err(events) }
            });
        }
        team
    }

    pub(super) fn namespace(&self) -> &str {
        self.account.namespace()
    }

    /// The program, with the recorder's token.
    pub(super) fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_vedette"));
        command.args(words).env("KUBECONFIG", self.account.kubeconfig());
        command
    }

    pub(super) fn record(&self, database: &str) -> Process {
        let command = self.command(&["record", "--namespace", self.namespace(), database]);
        Process::spawn("the recorder", command, self.logs.path())
    }

    /// What all its recorders have logged.
    pub(super) fn log(&self) -> String {
        ["out.txt", "err.txt"].map(|name| fs::read_to_string(self.logs.path().join(name)).unwrap()).concat()
    }

    fn object(&self, kind: &str, name: &str, spec: Value) -> Value {
        let version = if kind == "Pod" { "v1" } else { "vedette.dev/v1alpha1" };
        let metadata = json!({"name": name, "namespace": self.namespace()});
        json!({"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec})
    }

    pub(super) fn apply(&self, kind: &str, name: &str, spec: Value) -> String {
        self.account.admin().apply(self.object(kind, name, spec)).metadata.uid.unwrap()
    }

    pub(super) fn add_pod(&self, group: &str, name: &str, address: &str) {
        let security = json!({
            "runAsNonRoot": true, "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        });
        let container = json!({"name": "redis", "image": "redis", "securityContext": security});
        let mut pod = self.object("Pod", name, json!({"nodeName": "node-1", "containers": [container]}));
        pod["metadata"]["labels"] = json!({"vedette.dev/redisgroup": group});
        self.account.admin().apply(pod);
        self.set_status(
            "Pod",
            name,
            json!({"podIP": address, "conditions": [{"type": "Ready", "status": "True"}]}),
        );
    }

    fn api(&self, client: kube::Client, kind: &str) -> Api<DynamicObject> {
        let (group, version) = if kind == "Pod" { ("", "v1") } else { ("vedette.dev", "v1alpha1") };
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
        Api::namespaced_with(client, self.namespace(), &resource)
    }

    pub(super) fn set_status(&self, kind: &str, name: &str, status: Value) {
        let (name, patch) = (name.to_owned(), Patch::Merge(json!({"status": status})));
        self.account.admin().run(|client| {
            let api = self.api(client, kind);
            async move { drop(api.patch_status(&name, &PatchParams::default(), &patch).await.unwrap()) }
        });
    }

    /// Changes a group as a program with this name does.
    pub(super) fn patch(&self, name: &str, manager: &str, patch: Value) {
        let (name, patch) = (name.to_owned(), Patch::Merge(patch));
        let parameters = PatchParams { field_manager: Some(manager.to_owned()), ..PatchParams::default() };
        self.account.admin().run(|client| {
            let api = self.api(client, "RedisGroup");
            async move { drop(api.patch(&name, &parameters, &patch).await.unwrap()) }
        });
    }

    pub(super) fn delete(&self, kind: &str, name: &str) {
        let name = name.to_owned();
        self.account.admin().run(|client| {
            let api = self.api(client, kind);
            async move { drop(api.delete(&name, &DeleteParams::default().grace_period(0)).await.unwrap()) }
        });
    }
}
