//! Objects of any kind as JSON, for programs that create whole objects. Fields that are newer than the types
//! of this program are kept.

use std::time::Duration;

use kube::api::{
    DeleteParams, GetParams, ListParams, Patch, PatchParams, PostParams, Preconditions, PropagationPolicy,
};
use kube::core::{ApiResource, DynamicObject, GroupVersionKind, Request};
use kube::{Client, Resource};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::objects::within;
use super::{Access, Call, Error, Failure, Verb};

/// Names one object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectId {
    /// Its API version, such as `apps/v1`.
    pub api_version: String,
    /// Its kind, such as `StatefulSet`.
    pub kind: String,
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
}

impl ObjectId {
    /// The id of an object. Missing fields are empty.
    #[must_use]
    pub fn of(object: &Value) -> Self {
        let text = |path| object.pointer(path).and_then(Value::as_str).unwrap_or_default().to_owned();
        Self {
            api_version: text("/apiVersion"),
            kind: text("/kind"),
            namespace: text("/metadata/namespace"),
            name: text("/metadata/name"),
        }
    }

    /// Converts what was read under this id to its type.
    #[doc(hidden)]
    pub fn typed<K: DeserializeOwned>(&self, object: &Value) -> Result<K, Error> {
        K::deserialize(object)
            .map_err(|error| Error::from_client(self.call(Verb::Get), ::kube::Error::SerdeError(error)))
    }

    fn resource(&self) -> ApiResource {
        let (group, version) = self.api_version.split_once('/').unwrap_or(("", &self.api_version));
        ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, &self.kind))
    }

    fn request(&self) -> Request {
        Request::new(DynamicObject::url_path(&self.resource(), Some(&self.namespace)))
    }

    fn call(&self, verb: Verb) -> Call {
        Call { verb, resource: self.resource().plural, name: self.name.clone() }
    }
}

/// Reads and writes objects of any kind in any namespace.
#[derive(Clone)]
pub struct Documents {
    access: Access,
    manager: &'static str,
}

#[derive(Deserialize)]
struct List<K> {
    items: Vec<K>,
}

type HttpRequest = Result<http::Request<Vec<u8>>, kube::core::request::Error>;

impl Documents {
    /// `manager` is recorded as the manager of the applied fields.
    pub const fn new(access: Access, manager: &'static str) -> Self {
        Self { access, manager }
    }

    /// Reads an object from the API server's store, not from a cache. `None` if it doesn't exist.
    pub async fn get(&self, id: &ObjectId, limit: Duration) -> Result<Option<Value>, Error> {
        let request = id.request().get(&id.name, &GetParams::default());
        match self.send(id.call(Verb::Get), request, limit).await {
            Ok(object) => Ok(Some(object)),
            Err(error) if error.failure == Failure::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Reads all objects of the kind and namespace of `id` that match `selector` (labels), from the API
    /// server's store.
    pub async fn list(&self, id: &ObjectId, selector: &str, limit: Duration) -> Result<Vec<Value>, Error> {
        self.list_as(id, &ListParams::default().labels(selector), limit).await
    }

    /// As [`Documents::list`], with any selectors, and as objects of a type.
    #[doc(hidden)]
    pub async fn list_as<K: DeserializeOwned>(
        &self,
        id: &ObjectId,
        params: &ListParams,
        limit: Duration,
    ) -> Result<Vec<K>, Error> {
        let list = self.send(id.call(Verb::List), id.request().list(params), limit).await?;
        Ok(id.typed::<List<K>>(&list)?.items)
    }

    /// Creates an object. `manager` becomes the manager of its fields. [`Failure::Exists`] if the name is
    /// taken.
    pub async fn create(&self, object: &Value, manager: &str, limit: Duration) -> Result<Value, Error> {
        let id = ObjectId::of(object);
        let params = PostParams { field_manager: Some(manager.to_owned()), ..PostParams::default() };
        let request = id.request().create(&params, object.to_string().into_bytes());
        self.send(id.call(Verb::Create), request, limit).await
    }

    /// Creates or changes an object by server-side apply. Fields that `object` lacks are kept if another
    /// manager set them.
    pub async fn apply(&self, object: &Value, limit: Duration) -> Result<Value, Error> {
        let id = ObjectId::of(object);
        let params = PatchParams::apply(self.manager).force();
        let request = id.request().patch(&id.name, &params, &Patch::Apply(object));
        self.send(id.call(Verb::Patch), request, limit).await
    }

    /// Replaces fields of an object's status by a merge patch.
    pub async fn patch_status(&self, id: &ObjectId, status: &Value, limit: Duration) -> Result<Value, Error> {
        self.patch_status_of_version(id, None, status, limit).await
    }

    /// As [`Documents::patch_status`]. [`Failure::Conflict`] if the object no longer has this resourceVersion.
    #[doc(hidden)]
    pub async fn patch_status_of_version(
        &self,
        id: &ObjectId,
        version: Option<&str>,
        status: &Value,
        limit: Duration,
    ) -> Result<Value, Error> {
        let params = PatchParams { field_manager: Some(self.manager.to_owned()), ..PatchParams::default() };
        let mut patch = serde_json::json!({"status": status});
        if let Some(version) = version {
            patch["metadata"] = serde_json::json!({"resourceVersion": version});
        }
        let patch = Patch::Merge(patch);
        let request = id.request().patch_subresource("status", &id.name, &params, &patch);
        self.send(id.call(Verb::Patch), request, limit).await
    }

    /// Changes fields of an object by a merge patch.
    pub async fn patch(&self, id: &ObjectId, patch: &Value, limit: Duration) -> Result<Value, Error> {
        let params = PatchParams { field_manager: Some(self.manager.to_owned()), ..PatchParams::default() };
        let request = id.request().patch(&id.name, &params, &Patch::Merge(patch));
        self.send(id.call(Verb::Patch), request, limit).await
    }

    /// Deletes an object, if it still has this uid. `dependents` decides about the objects that it owns.
    pub async fn delete(
        &self,
        id: &ObjectId,
        uid: &str,
        dependents: PropagationPolicy,
        limit: Duration,
    ) -> Result<(), Error> {
        let options = DeleteParams { propagation_policy: Some(dependents), ..with_uid(uid) };
        self.send(id.call(Verb::Delete), id.request().delete(&id.name, &options), limit).await.map(|_| ())
    }

    /// Evicts a Pod, if it still has this uid. `grace_seconds` replaces the Pod's own grace period; 0 deletes it by
    /// force. [`Failure::Throttled`] if a PodDisruptionBudget doesn't allow it at the moment.
    pub async fn evict(
        &self,
        pod: &ObjectId,
        uid: &str,
        grace_seconds: Option<u32>,
        limit: Duration,
    ) -> Result<(), Error> {
        let options = DeleteParams { grace_period_seconds: grace_seconds, ..with_uid(uid) };
        // kube's own request calls this field `delete_options`, which the API server ignores.
        let eviction = serde_json::json!({"metadata": {"name": pod.name}, "deleteOptions": options});
        let body = eviction.to_string().into_bytes();
        let request = pod.request().create_subresource("eviction", &pod.name, &PostParams::default(), body);
        self.send(pod.call(Verb::Create), request, limit).await.map(|_| ())
    }

    async fn send(&self, call: Call, request: HttpRequest, limit: Duration) -> Result<Value, Error> {
        let client: Client = self.access.writes();
        let request =
            request.map_err(|error| Error::from_client(call.clone(), ::kube::Error::BuildRequest(error)))?;
        within(limit, call, client.request::<Value>(request)).await
    }
}

fn with_uid(uid: &str) -> DeleteParams {
    DeleteParams::default()
        .preconditions(Preconditions { uid: Some(uid.to_owned()), ..Preconditions::default() })
}
