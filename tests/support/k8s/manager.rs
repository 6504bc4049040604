//! The manager's process, people with tokens, and requests to its API.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;

use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::authorization::v1::SubjectAccessReview;
use k8s_openapi::api::core::v1::ServiceAccount;
use kube::Api;
use kube::api::PostParams;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{Admin, ControlPlane};
use crate::{Host, Port, Process, eventually, poll};

/// A running manager, on loopback of the control plane's host. Dropping it ends the process.
pub struct Manager {
    pub process: Process,
    place: Option<Host>,
    port: Port,
    dir: TempDir,
}

impl Manager {
    /// `vedette manager`. Its kubeconfig is the administrator's, whose credentials it must never use.
    pub fn start(plane: &ControlPlane, options: &[&str]) -> Self {
        let port = Port::reserve();
        let mut command = Command::new(crate::vedette());
        command.args(["manager", "--listen", &format!("127.0.0.1:{}", port.number())]).args(options);
        command.env("KUBECONFIG", plane.kubeconfig());
        Self::spawn(plane.place(), command, port)
    }

    /// Runs a command that listens on `port`, and waits until it does.
    pub fn spawn(place: Option<&Host>, command: Command, port: Port) -> Self {
        let dir = TempDir::with_prefix("vedette-manager").unwrap();
        let process = Process::spawn_at(place, "manager", command, dir.path());
        let manager = Self { process, place: place.cloned(), port, dir };
        poll("the manager listens", || manager.connect());
        manager
    }

    /// `http://127.0.0.1:PORT`. A client must run on the control plane's host.
    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port.number())
    }

    /// A folder for the files of its clients.
    pub fn dir(&self) -> &std::path::Path {
        self.dir.path()
    }

    fn connect(&self) -> std::io::Result<TcpStream> {
        let connect = || TcpStream::connect(("127.0.0.1", self.port.number()));
        self.place.as_ref().map_or_else(connect, |host| host.run(connect))
    }

    /// Sends `request`, such as `GET /live`. Each header ends with CRLF. The response has no chunks, and ends with the connection.
    pub fn open(&self, request: &str, headers: &str, body: &str) -> TcpStream {
        let mut stream = self.connect().unwrap();
        stream.set_read_timeout(Some(std::time::Duration::from_secs(120))).unwrap();
        let host = if headers.contains("Host:") { "" } else { "Host: localhost\r\n" };
        write!(stream, "{request} HTTP/1.0\r\n{host}{headers}Content-Length: {}\r\n\r\n{body}", body.len())
            .unwrap();
        stream
    }

    /// As [`Self::open`]. Returns the status and the body, as JSON or else as a text.
    pub fn send(&self, request: &str, headers: &str, body: &str) -> (u16, Value) {
        let mut response = String::new();
        self.open(request, headers, body).read_to_string(&mut response).unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        (
            head.split(' ').nth(1).unwrap().parse().unwrap(),
            serde_json::from_str(body).unwrap_or_else(|_| body.into()),
        )
    }

    /// Reads a path below `/api/v1/`.
    pub fn get(&self, token: &str, path: &str) -> (u16, Value) {
        self.send(&format!("GET /api/v1/{path}"), &format!("Authorization: Bearer {token}\r\n"), "")
    }

    pub fn post(&self, token: &str, path: &str, body: &Value) -> (u16, Value) {
        let headers = format!("Authorization: Bearer {token}\r\nContent-Type: application/json\r\n");
        self.send(&format!("POST /api/v1/{path}"), &headers, &body.to_string())
    }
}

/// The rules for reading groups and backups.
pub fn viewer() -> Value {
    json!([
        {"apiGroups": ["vedette.dev"], "resources": ["redisgroups", "redisbackups"], "verbs": ["get", "list", "watch"]},
        {"apiGroups": ["events.k8s.io"], "resources": ["events"], "verbs": ["list"]},
    ])
}

/// The rules for all that the manager can do.
pub fn editor() -> Value {
    let verbs = ["get", "list", "watch", "create", "patch", "delete"];
    json!([
        {"apiGroups": ["vedette.dev"], "resources": ["redisgroups", "redisbackups"], "verbs": verbs},
        {"apiGroups": ["events.k8s.io"], "resources": ["events"], "verbs": ["list"]},
        {"apiGroups": [""], "resources": ["pods", "pods/proxy", "secrets"], "verbs": ["get"]},
        {"apiGroups": [""], "resources": ["secrets", "persistentvolumeclaims"], "verbs": ["create"]},
        {"apiGroups": ["", "storage.k8s.io"], "resources": ["persistentvolumeclaims", "storageclasses"], "verbs": ["list"]},
    ])
}

/// Creates the ServiceAccount `name` with a Role of these rules, and returns its token. Deleting it ends the token.
pub fn person(admin: &Admin, namespace: &str, name: &str, rules: &Value) -> String {
    let (rbac, metadata) = ("rbac.authorization.k8s.io", json!({"name": name, "namespace": namespace}));
    admin.apply(json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata}));
    admin.apply(
        json!({"apiVersion": format!("{rbac}/v1"), "kind": "Role", "metadata": metadata, "rules": rules}),
    );
    admin.apply(json!({
        "apiVersion": format!("{rbac}/v1"), "kind": "RoleBinding", "metadata": metadata,
        "roleRef": {"apiGroup": rbac, "kind": "Role", "name": name},
        "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": namespace}],
    }));
    let rule = &rules[0];
    let attributes = json!({"namespace": namespace, "group": rule["apiGroups"][0], "resource": rule["resources"][0], "verb": rule["verbs"][0]});
    let review = json!({"spec": {"user": format!("system:serviceaccount:{namespace}:{name}"), "resourceAttributes": attributes}});
    eventually("the API server knows the Role", || {
        let review: SubjectAccessReview = serde_json::from_value(review.clone()).unwrap();
        let answer = admin.run(|client| async move {
            Api::<SubjectAccessReview>::all(client).create(&PostParams::default(), &review).await
        });
        answer.unwrap().status.is_some_and(|status| status.allowed)
    });
    let (namespace, name) = (namespace.to_owned(), name.to_owned());
    admin.run(|client| async move {
        let spec = TokenRequestSpec { expiration_seconds: Some(7200), ..TokenRequestSpec::default() };
        let request = TokenRequest { spec, ..TokenRequest::default() };
        let api = Api::<ServiceAccount>::namespaced(client, &namespace);
        api.create_token_request(&name, &PostParams::default(), &request).await.unwrap().status.unwrap().token
    })
}
