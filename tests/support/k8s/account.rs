//! vedette's ServiceAccount, in its own namespace.

use std::fs;
use std::path::{Path, PathBuf};

use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::authorization::v1::SubjectAccessReview;
use k8s_openapi::api::core::v1::{Namespace, ServiceAccount};
use kube::Api;
use kube::api::{DeleteParams, PostParams};
use serde_json::json;
use tempfile::TempDir;

use super::admin::kubeconfig;
use super::{Admin, Cluster, manifests};
use crate::eventually;

/// The shipped manifests of the ServiceAccount and its permissions.
const MANIFESTS: [&str; 3] = [
    "deploy/kubernetes/base/serviceaccount.yaml",
    "deploy/kubernetes/base/role.yaml",
    "deploy/kubernetes/base/rolebinding.yaml",
];
const NAME: &str = "vedette";

/// A namespace with the ServiceAccount, and the files with its token as a Pod has them.
#[derive(Debug)]
pub struct Account<'a> {
    cluster: &'a Cluster,
    namespace: String,
    authority: PathBuf,
    dir: TempDir,
}

impl<'a> Account<'a> {
    pub(super) fn new(cluster: &'a Cluster, namespace: &str) -> Self {
        cluster.admin().namespace(namespace);
        for mut object in MANIFESTS.iter().flat_map(|path| manifests::read(path)) {
            manifests::into_namespace(&mut object, namespace);
            cluster.admin().apply(object);
        }
        wait_for_rights(cluster.admin(), namespace);
        let dir = TempDir::with_prefix("vedette-account").unwrap();
        let authority = dir.path().join("ca.crt");
        fs::copy(cluster.authority(), &authority).unwrap();
        fs::write(dir.path().join("namespace"), namespace).unwrap();
        let account = Self { cluster, namespace: namespace.to_owned(), authority, dir };
        account.write_token(&account.new_token());
        let user = format!("tokenFile: {}", account.token_file().display());
        account.write_kubeconfig(&user);
        account
    }

    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// The client with all permissions.
    pub const fn admin(&self) -> &Admin {
        self.cluster.admin()
    }

    /// `https://HOST:PORT` of the API server.
    pub fn address(&self) -> &str {
        self.cluster.address()
    }

    /// The folder that Kubernetes mounts into a Pod, with `token`, `ca.crt` and `namespace`.
    pub fn folder(&self) -> &Path {
        self.dir.path()
    }

    /// A kubeconfig that uses these files.
    pub fn kubeconfig(&self) -> PathBuf {
        self.dir.path().join("kubeconfig")
    }

    pub fn token_file(&self) -> PathBuf {
        self.dir.path().join("token")
    }

    /// Requests a new token from the API server.
    pub fn new_token(&self) -> String {
        let namespace = self.namespace.clone();
        self.cluster.admin().run(|client| async move {
            let api: Api<ServiceAccount> = Api::namespaced(client, &namespace);
            let spec = TokenRequestSpec { expiration_seconds: Some(3600), ..TokenRequestSpec::default() };
            let request = TokenRequest { spec, ..TokenRequest::default() };
            let answer = api.create_token_request(NAME, &PostParams::default(), &request).await.unwrap();
            answer.status.expect("a token").token
        })
    }

    /// Replaces the token file in one step, as the kubelet does.
    pub fn write_token(&self, token: &str) {
        let new = self.dir.path().join("token.new");
        fs::write(&new, token).unwrap();
        fs::rename(new, self.token_file()).unwrap();
    }

    /// Replaces the kubeconfig; `user` as in [`kubeconfig`].
    pub fn write_kubeconfig(&self, user: &str) {
        fs::write(self.kubeconfig(), kubeconfig(self.address(), &self.authority, user, &self.namespace))
            .unwrap();
    }
}

/// The API server learns of roles and their bindings by watches of its own, a moment after they are written.
fn wait_for_rights(admin: &Admin, namespace: &str) {
    let attributes = json!({"namespace": namespace, "verb": "list", "resource": "pods"});
    let user = format!("system:serviceaccount:{namespace}:{NAME}");
    let review = json!({"spec": {"user": user, "resourceAttributes": attributes}});
    eventually("the ServiceAccount has its rights", || {
        let review: SubjectAccessReview = serde_json::from_value(review.clone()).unwrap();
        let answer = admin.run(|client| async move {
            Api::<SubjectAccessReview>::all(client).create(&PostParams::default(), &review).await
        });
        answer.unwrap().status.is_some_and(|status| status.allowed)
    });
}

impl Drop for Account<'_> {
    fn drop(&mut self) {
        if self.cluster.outlives_tests() {
            let namespace = self.namespace.clone();
            let deleted = self.cluster.admin().run(|client| async move {
                Api::<Namespace>::all(client).delete(&namespace, &DeleteParams::default()).await
            });
            if let Err(error) = deleted {
                eprintln!("can't delete the namespace '{}': {error}", self.namespace);
            }
        }
    }
}
