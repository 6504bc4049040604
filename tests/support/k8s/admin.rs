//! A client of the API server with all permissions.

use std::fmt;
use std::future::Future;
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use kube::api::{DynamicObject, Patch, PatchParams};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::core::{ApiResource, GroupVersionKind};
use kube::{Api, Client, Config};
use serde_json::Value;
use tokio::runtime::Runtime;

use super::manifests;
use crate::Host;

/// The API server records this name as the author of changes.
const MANAGER: &str = "test-administrator";

/// A client with all permissions. Its requests run on a separate thread, on the cluster's host.
pub struct Admin {
    runtime: Option<Runtime>,
    config: Config,
    /// Used for all requests, so that they share a connection.
    client: Client,
}

impl Admin {
    /// A client that uses a token. This sends nothing yet.
    pub fn new(place: Option<&Host>, address: &str, authority: &Path, token: &str) -> Self {
        let text = kubeconfig(address, authority, &format!("token: {token}"), "default");
        Self::of(place, Kubeconfig::from_yaml(&text).unwrap())
    }

    /// A client with the user of a kubeconfig.
    pub fn of(place: Option<&Host>, parsed: Kubeconfig) -> Self {
        let place = place.cloned();
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .on_thread_start(move || {
                if let Some(host) = &place {
                    host.enter();
                }
            })
            .enable_all()
            .build()
            .unwrap();
        let options = KubeConfigOptions::default();
        let mut config = runtime.block_on(Config::from_custom_kubeconfig(parsed, &options)).unwrap();
        config.connect_timeout = Some(Duration::from_secs(2));
        config.read_timeout = Some(Duration::from_secs(30));
        config.default_retry = false;
        let client = {
            let _inside = runtime.enter();
            Client::try_from(config.clone()).unwrap()
        };
        Self { runtime: Some(runtime), config, client }
    }

    /// Runs a request to its end. Returns the result.
    pub fn run<T, F>(&self, request: impl FnOnce(Client) -> F) -> T
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let runtime = self.runtime.as_ref().expect("a running runtime");
        let (sender, receiver) = mpsc::channel();
        let work = request(self.client.clone());
        runtime.spawn(async move {
            let _ = sender.send(work.await);
        });
        receiver.recv().expect("the task of the request panicked")
    }

    /// A new, separate client. Use it on a runtime whose threads are on the cluster's host.
    pub fn client(&self) -> Client {
        Client::try_from(self.config.clone()).unwrap()
    }

    /// Whether the API server reports that it is ready.
    pub fn ready(&self) -> Result<(), kube::Error> {
        self.run(|client| async move {
            let request = ::http::Request::get("/readyz").body(Vec::new()).unwrap();
            client.request_text(request).await.map(|_| ())
        })
    }

    /// Server-side apply of an object, as `kubectl apply --server-side` does it.
    pub fn apply(&self, object: Value) -> DynamicObject {
        let text = object.to_string();
        self.try_apply(object).unwrap_or_else(|error| panic!("{error} on\n{text}"))
    }

    /// As [`Admin::apply`], but returns an error if the API server refuses the object.
    pub fn try_apply(&self, object: Value) -> Result<DynamicObject, kube::Error> {
        self.patch(object, PatchParams::apply(MANAGER).force())
    }

    /// The API server validates an apply but doesn't store it, as with `kubectl apply
    /// --server-side --dry-run=server`.
    pub fn dry_run(&self, object: Value) -> Result<DynamicObject, kube::Error> {
        self.patch(object, PatchParams::apply(MANAGER).force().dry_run())
    }

    fn patch(&self, object: Value, params: PatchParams) -> Result<DynamicObject, kube::Error> {
        self.run(|client| async move {
            let api = api_of(client, &object);
            let name = object["metadata"]["name"].as_str().expect("a name").to_owned();
            api.patch(&name, &params, &Patch::Apply(object)).await
        })
    }

    /// Creates a namespace that enforces the `restricted` profile, with a default
    /// ServiceAccount as in a real cluster.
    pub fn namespace(&self, name: &str) {
        let text = format!(
            "apiVersion: v1\nkind: Namespace\nmetadata:\n  name: {name}\n  labels:\n    \
             pod-security.kubernetes.io/enforce: restricted\n\
             ---\napiVersion: v1\nkind: ServiceAccount\nmetadata:\n  name: default\n  namespace: {name}\n"
        );
        for object in manifests::parse(&text) {
            self.apply(object);
        }
    }
}

impl fmt::Debug for Admin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Admin").field("cluster", &self.config.cluster_url).finish_non_exhaustive()
    }
}

impl Drop for Admin {
    fn drop(&mut self) {
        // Doesn't wait for requests that hang.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

fn api_of(client: Client, object: &Value) -> Api<DynamicObject> {
    let text = |field: &str| object[field].as_str().unwrap_or_else(|| panic!("no {field} in {object}"));
    let (group, version) = text("apiVersion").split_once('/').unwrap_or(("", text("apiVersion")));
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, text("kind")));
    match object["metadata"]["namespace"].as_str() {
        Some(namespace) => Api::namespaced_with(client, namespace, &resource),
        None => Api::all_with(client, &resource),
    }
}

/// A kubeconfig with one context. `user` has one or more lines, such as `token: T`.
pub fn kubeconfig(address: &str, authority: &Path, user: &str, namespace: &str) -> String {
    let user = user.replace('\n', "\n      ");
    format!(
        "apiVersion: v1\nkind: Config\ncurrent-context: test\n\
         clusters:\n  - name: test\n    cluster:\n      server: {address}\n      certificate-authority: {}\n\
         users:\n  - name: test\n    user:\n      {user}\n\
         contexts:\n  - name: test\n    context:\n      cluster: test\n      user: test\n      namespace: {namespace}\n",
        authority.display()
    )
}
