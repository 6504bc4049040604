//! The page in Chromium, under a path prefix. The steps are in `tests/external/browser/manager-*.mjs`. A script prints
//! what it needs done in the cluster as a line of JSON, and reads the answer.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use k8s_openapi::api::core::v1::ServiceAccount;
use kube::Api;
use kube::api::{DeleteParams, DynamicObject, Patch, PatchParams};
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::k8s::manager::{Manager, editor, person, viewer};
use crate::k8s::site::{BACKUP_DEFINITION, DEFINITION, NAMESPACE, Site};
use crate::k8s::{Admin, ControlPlane, manifests};
use crate::support::{Port, Process, eventually, external, poll};

const API: &str = "vedette.dev/v1alpha1";
const RBAC: &str = "rbac.authorization.k8s.io";
const PREFIX: &str = "/tools/redis";

/// A manager with two users: ada may do everything, and bob may read the namespaces `lab` and `yard`.
pub(super) struct Stage<'a> {
    plane: &'a ControlPlane,
    /// The operator and its Pods, if they run.
    site: Option<&'a Site>,
    manager: Manager,
    /// The token that was issued last.
    token: String,
}

impl<'a> Stage<'a> {
    pub(super) fn new(plane: &'a ControlPlane, site: Option<&'a Site>, options: &[&str]) -> Self {
        let admin = plane.admin();
        for namespace in [NAMESPACE, "lab", "yard"] {
            admin.namespace(namespace);
        }
        for path in [DEFINITION, BACKUP_DEFINITION] {
            admin.apply(manifests::read(path).remove(0));
        }
        let grants = [("ada", NAMESPACE, editor(), None), ("bob", "lab", viewer(), Some("yard"))];
        for (name, home, rules, namespace) in grants {
            let version = format!("{RBAC}/v1");
            admin.apply(json!({"apiVersion": version, "kind": "ClusterRole", "metadata": {"name": name}, "rules": rules}));
            admin.apply(json!({
                "apiVersion": version, "kind": if namespace.is_some() { "RoleBinding" } else { "ClusterRoleBinding" },
                "metadata": {"name": name, "namespace": namespace},
                "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": name},
                "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": home}],
            }));
        }
        let options = [&["--prefix", PREFIX], options].concat();
        Self { plane, site, manager: Manager::start(plane, &options), token: String::new() }
    }

    pub(super) fn browse(&mut self, script: &str, arguments: &[&str]) {
        let mut command = Command::new("node");
        command
            .arg(external("browser").join(script))
            .arg(format!("{}{PREFIX}/", self.manager.url()))
            .args(arguments);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        // If this test panics, the script reads the end of its input, and closes the browser.
        let mut browser = self.spawn(command);
        let mut answers = browser.stdin.take().unwrap();
        for line in BufReader::new(browser.stdout.take().unwrap()).lines() {
            let words: Vec<Value> = serde_json::from_str(&line.unwrap()).unwrap();
            writeln!(answers, "{}", self.answer(&words)).unwrap();
        }
        assert!(browser.wait().unwrap().success(), "the browser found an error; see above");
    }

    fn answer(&mut self, words: &[Value]) -> Value {
        let texts: Vec<&str> = words.iter().filter_map(Value::as_str).collect();
        let (admin, object) = (self.plane.admin(), words.last().unwrap());
        match (&texts[..], self.site) {
            (["token", user], _) => return self.sign_in(user).into(),
            (["revoke", user], _) => self.revoke(user),
            (["apply", namespace, name], _) => {
                poll("the group is created", || admin.try_apply(group(namespace, name, object)));
            }
            (["create"], _) => drop(admin.apply(object.clone())),
            (["spec", name], _) => {
                let found = with_group(admin, name, |api, name| async move { api.get_opt(&name).await });
                return found.map_or(Value::Null, |mut group| group.data["spec"].take());
            }
            (["status", name], _) => {
                let patch = Patch::Merge(json!({"status": object}));
                with_group(admin, name, |api, name| async move {
                    api.patch_status(&name, &PatchParams::default(), &patch).await
                });
            }
            (["patch", name], _) => {
                let patch = Patch::Merge(json!({"spec": object}));
                with_group(admin, name, |api, name| async move {
                    api.patch(&name, &PatchParams::default(), &patch).await
                });
            }
            (["delete", name], _) => {
                with_group(admin, name, |api, name| async move {
                    api.delete(&name, &DeleteParams::default()).await.map(drop)
                });
            }
            (["stall", name, message], _) => report(self.plane, name, Some(message)),
            (["shell", command], _) => return self.shell(command).into(),
            (["exec", name, command], Some(site)) => {
                let words = ["sh", "-c", command].map(str::to_owned);
                return site.kubelet.exec(&site.primary(name).unwrap(), &words).into();
            }
            (["certificates"], Some(site)) => return json!(site.certs.dir()),
            (["ready", name], Some(site)) => site.wait_until_ready(name),
            (["pods", name], Some(site)) => return json!(site.pods(name)),
            (["password", name], Some(site)) => return site.password(name).into(),
            (["command", name, command @ ..], Some(site)) => {
                let reply = site.connect(name, &site.primary(name).unwrap()).call(command);
                return if command[0] == "CONFIG" { json!(reply.texts()[1]) } else { reply.text().into() };
            }
            _ => panic!("the script asks for {words:?}"),
        }
        Value::Null
    }

    /// Runs a command as on a laptop, whose context has another namespace than the groups. Returns its output.
    fn shell(&self, text: &str) -> String {
        let mut command = Command::new("sh");
        let path = format!("{}:/usr/bin:/bin", external("kubernetes").display());
        command.args(["-c", text]).env("PATH", path).env("HOME", self.manager.dir());
        command.env("KUBECONFIG", self.plane.kubeconfig()).stdout(Stdio::piped());
        let output = self.spawn(command).wait_with_output().unwrap();
        assert!(output.status.success(), "{text}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Starts a program where it reaches the manager and the API server.
    fn spawn(&self, mut command: Command) -> Child {
        match self.plane.place() {
            Some(host) => host.run(|| command.spawn()).unwrap(),
            None => command.spawn().unwrap(),
        }
    }

    fn sign_in(&mut self, user: &str) -> String {
        let (home, rules, elsewhere) =
            if user == "ada" { (NAMESPACE, editor(), "lab") } else { ("lab", viewer(), "yard") };
        self.token = person(self.plane.admin(), home, user, &rules);
        for list in ["groups", "backups"] {
            poll("the API server knows the definitions and the bindings", || {
                match self.manager.get(&self.token, &format!("{list}?namespace={elsewhere}")) {
                    (200, body) if body["problem"].is_null() => Ok(()),
                    other => Err(other),
                }
            });
        }
        self.token.clone()
    }

    fn revoke(&self, user: &str) {
        let user = user.to_owned();
        self.plane.admin().run(|client| async move {
            let accounts = Api::<ServiceAccount>::namespaced(client, NAMESPACE);
            accounts.delete(&user, &DeleteParams::default()).await.unwrap();
        });
        eventually("the API server refuses the token", || self.manager.get(&self.token, "session").0 == 401);
    }
}

fn group(namespace: &str, name: &str, spec: &Value) -> Value {
    json!({"apiVersion": API, "kind": "RedisGroup", "metadata": {"name": name, "namespace": namespace}, "spec": spec})
}

/// Sends a request for one group as the administrator.
fn with_group<T, F>(admin: &Admin, name: &str, request: impl FnOnce(Api<DynamicObject>, String) -> F) -> T
where
    T: Send + 'static,
    F: Future<Output = kube::Result<T>> + Send + 'static,
{
    let kind = GroupVersionKind::gvk("vedette.dev", "v1alpha1", "RedisGroup");
    admin
        .run(|client| {
            request(Api::namespaced_with(client, NAMESPACE, &ApiResource::from_gvk(&kind)), name.to_owned())
        })
        .unwrap()
}

/// Writes the status that an operator would: that of a ready group, or of one that is stalled for this reason.
fn report(plane: &ControlPlane, name: &str, stalled: Option<&str>) {
    let condition = |kind: &str, is_true: bool, message: &str| {
        let status = if is_true { "True" } else { "False" };
        json!({"type": kind, "status": status, "reason": "Test", "message": message, "lastTransitionTime": "2026-01-01T00:00:00Z"})
    };
    let mut conditions = vec![
        condition("Available", true, "the primary accepts writes"),
        condition("Ready", stalled.is_none(), stalled.unwrap_or("all instances are ready")),
    ];
    conditions.extend(stalled.map(|message| condition("Stalled", true, message)));
    let instance = |(index, role): (usize, &str)| json!({"name": format!("{name}-{index}"), "role": role, "node": "one", "version": "Valkey 9.0.1"});
    let instances: Vec<Value> =
        ["Primary", "Replica", "Replica"].into_iter().enumerate().map(instance).collect();
    let status =
        json!({"observedGeneration": 1, "ready": "3/3", "conditions": conditions, "instances": instances});
    let patch = Patch::Merge(json!({"status": status}));
    with_group(plane.admin(), name, |api, name| async move {
        api.patch_status(&name, &PatchParams::default(), &patch).await
    });
}

/// With `PICTURE=docs/manager.png` in the environment, the page of a group is saved there for the guide.
#[test]
fn a_group_is_created_scaled_backed_up_restored_and_deleted() {
    let site = Site::new(32);
    let dir = TempDir::with_prefix("vedette-records").unwrap();
    let database = format!("--database={}", dir.path().join("records.db").display());
    let mut stage = Stage::new(&site.plane, Some(&site), &["--operator=127.0.0.1:9355", &database]);
    // A new process needn't wait for the back-off of its watch of RedisBackups.
    site.operator.stop_during(|| drop(site.names(API, "RedisBackup")));
    let mut command = Command::new(env!("CARGO_BIN_EXE_vedette"));
    command.args(["record", &database]).env("KUBECONFIG", site.plane.kubeconfig());
    let _recorder = Process::spawn_at(site.plane.place(), "the recorder", command, dir.path());
    let picture = std::env::var_os("PICTURE").map(|path| Path::new(env!("CARGO_MANIFEST_DIR")).join(path));
    stage.browse("manager-life.mjs", picture.as_deref().and_then(Path::to_str).as_slice());
    // The logs and the records. Each value that the script types into a Secret begins like this.
    for file in [dir.path(), stage.manager.dir()].into_iter().flat_map(|dir| dir.read_dir().unwrap()) {
        let path = file.unwrap().path();
        let has_secret = || String::from_utf8_lossy(&std::fs::read(&path).unwrap()).contains("typed-secret");
        assert!(!path.is_file() || !has_secret(), "{}", path.display());
    }
}

#[test]
fn bad_input_and_missing_rights_give_a_sentence_and_lose_nothing() {
    let plane = ControlPlane::start(None);
    let mut stage = Stage::new(&plane, None, &[]);
    let port = Port::reserve();
    let mut command = Command::new(env!("CARGO_BIN_EXE_vedette"));
    command
        .args(["ui", "--no-browser", "--port", &port.number().to_string()])
        .env("KUBECONFIG", plane.kubeconfig());
    let local = Manager::spawn(None, command, port);
    let address = poll("it prints its address", || {
        let printed = std::fs::read_to_string(local.dir().join("out.txt")).unwrap();
        printed
            .lines()
            .find(|line| line.contains("#key="))
            .map(|line| line.trim().to_owned())
            .ok_or_else(|| printed.clone())
    });
    stage.browse("manager-refusals.mjs", &[&address]);
}

#[test]
#[ignore = "prints figures: make system TESTS=page::a_thousand OPTIONS=--ignored"]
fn a_thousand_groups_are_measured() {
    const GROUPS: usize = 1000;
    let plane = ControlPlane::start(None);
    let mut stage = Stage::new(&plane, None, &[]);
    for name in (0..GROUPS).map(|index| format!("group-{index}")) {
        poll("the group is created", || plane.admin().try_apply(group(NAMESPACE, &name, &json!({}))));
        report(&plane, &name, None);
    }
    stage.browse("manager-many.mjs", &[&GROUPS.to_string()]);
}
