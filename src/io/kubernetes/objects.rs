//! Reads objects of one kind.

use std::fmt::Debug;
use std::future::Future;
use std::marker::PhantomData;
use std::time::Duration;

use kube::api::{ListParams, PatchParams, PostParams};
use kube::core::{ClusterResourceScope, NamespaceResourceScope};
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::trim::Trim;
use super::{Access, Call, Error, FIELD_MANAGER, Verb, Watch};

/// Objects per page of a list. A page is in memory three times: as text, as parsed, and as stored.
const PAGE: u32 = 250;

/// A kind of objects that this module can read.
pub trait Kind:
    Resource<DynamicType = (), Scope: ApiScope<Self>> + Clone + Debug + DeserializeOwned + Send + 'static
{
}

impl<K> Kind for K where
    K: Resource<DynamicType = (), Scope: ApiScope<Self>> + Clone + Debug + DeserializeOwned + Send + 'static
{
}

/// Whether the objects of a kind are in a namespace.
pub trait ApiScope<K> {
    /// The client for these objects.
    fn api(client: Client, namespace: &str) -> Api<K>;
}

impl<K: Resource<DynamicType = (), Scope = Self>> ApiScope<K> for NamespaceResourceScope {
    fn api(client: Client, namespace: &str) -> Api<K> {
        if namespace.is_empty() { Api::all(client) } else { Api::namespaced(client, namespace) }
    }
}

impl<K: Resource<DynamicType = (), Scope = Self>> ApiScope<K> for ClusterResourceScope {
    fn api(client: Client, _: &str) -> Api<K> {
        Api::all(client)
    }
}

/// All objects of a kind at one version.
#[derive(Clone, Debug)]
pub struct Listed<K> {
    /// The objects.
    pub items: Vec<K>,
    /// The version at which a watch can start.
    pub version: String,
}

/// Reads the objects of one kind.
#[derive(Clone)]
pub struct Objects<K> {
    access: Access,
    namespace: String,
    /// A field selector for lists and watches, such as `type=kubernetes.io/tls`. Empty for all.
    fields: &'static str,
    kind: PhantomData<fn() -> K>,
}

impl<K: Kind> Objects<K> {
    /// The objects in this namespace, or all if it is empty or the kind has no namespaces.
    pub fn new(access: Access, namespace: &str) -> Self {
        Self { access, namespace: namespace.to_owned(), fields: "", kind: PhantomData }
    }

    /// Limits lists and watches to objects with these fields.
    #[must_use]
    pub fn with_fields(self, fields: &'static str) -> Self {
        Self { fields, ..self }
    }

    pub(super) const fn fields(&self) -> &'static str {
        self.fields
    }

    /// Reads one object from the API server's store, not from a cache.
    pub async fn get(&self, name: &str, limit: Duration) -> Result<K, Error> {
        let api = self.api(self.access.writes());
        within(limit, self.call(Verb::Get, name), api.get(name)).await
    }

    pub(super) fn call(&self, verb: Verb, name: &str) -> Call {
        Call { verb, resource: K::plural(&()).into_owned(), name: name.to_owned() }
    }

    pub(super) fn for_watching(&self) -> Api<K> {
        self.api(self.access.reads())
    }

    pub(super) fn for_writing(&self) -> Api<K> {
        self.api(self.access.writes())
    }

    fn api(&self, client: Client) -> Api<K> {
        K::Scope::api(client, &self.namespace)
    }
}

impl<K: Kind + Trim> Objects<K> {
    /// Reads all objects that match `selector` (labels; empty for all), without unused fields ([`Trim`]).
    pub async fn list(&self, selector: &str, limit: Duration) -> Result<Listed<K>, Error> {
        let api = self.api(self.access.reads());
        let deadline = Instant::now() + limit;
        let mut params = ListParams::default().labels(selector).fields(self.fields).limit(PAGE);
        let mut items = Vec::new();
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let page = within(left, self.call(Verb::List, ""), api.list(&params)).await?;
            items.extend(page.items.into_iter().map(K::trim));
            match page.metadata.continue_.filter(|token| !token.is_empty()) {
                Some(token) => params = params.continue_token(&token),
                None => {
                    let version = page.metadata.resource_version.unwrap_or_default();
                    return Ok(Listed { items, version });
                }
            }
        }
    }

    /// Watches all objects that match `selector`.
    pub fn watch(&self, selector: &str) -> Watch<K> {
        Watch::new(self.clone(), selector)
    }
}

/// The parameters for writing a whole object.
pub(super) fn written_by_us() -> PostParams {
    PostParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PostParams::default() }
}

/// The parameters for changing some fields.
pub(super) fn changed_by_us() -> PatchParams {
    PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() }
}

/// Waits for the answer at most for `limit`. A late request is cancelled, and its connection closed.
pub(super) async fn within<T>(
    limit: Duration,
    call: Call,
    request: impl Future<Output = Result<T, ::kube::Error>>,
) -> Result<T, Error> {
    match tokio::time::timeout(limit, request).await {
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(error)) => Err(Error::from_client(call, error)),
        Err(_) => Err(Error::late(call, limit)),
    }
}
