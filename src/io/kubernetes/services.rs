//! Services. They belong to the user, so only some fields are changed.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::time::Duration;

use k8s_openapi::api::core::v1::Service;
use kube::api::Patch;
use serde::Serialize;

use super::objects::{changed_by_us, within};
use super::{Access, Error, Objects, Verb};

/// Changes of a Service. `None` removes a key; other keys stay as they are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServiceChange {
    /// Annotations.
    pub annotations: BTreeMap<String, Option<String>>,
    /// The selector.
    pub selector: BTreeMap<String, Option<String>>,
}

/// The Services of one namespace. [`Objects`] has the functions for reading.
///
/// A Service is never replaced as a whole: fields that the types of this program lack would be lost.
#[derive(Clone)]
pub struct Services {
    objects: Objects<Service>,
}

impl Services {
    /// The Services of this namespace.
    pub fn new(access: Access, namespace: &str) -> Self {
        Self { objects: Objects::new(access, namespace) }
    }

    /// Changes this version of a Service. [`Failure::Conflict`](super::Failure::Conflict) if a newer one
    /// exists.
    pub async fn change(
        &self,
        name: &str,
        version: &str,
        change: &ServiceChange,
        limit: Duration,
    ) -> Result<Service, Error> {
        let call = self.objects.call(Verb::Patch, name);
        if version.is_empty() {
            return Err(Error::invalid(call, "the change has no resourceVersion"));
        }
        let patch = Patch::Merge(MergePatch {
            metadata: Metadata { resource_version: version, annotations: &change.annotations },
            spec: Spec { selector: &change.selector },
        });
        within(limit, call, self.objects.for_writing().patch(name, &changed_by_us(), &patch)).await
    }
}

impl Deref for Services {
    type Target = Objects<Service>;

    fn deref(&self) -> &Self::Target {
        &self.objects
    }
}

/// The body of a change, as a JSON merge patch: null removes a key.
#[derive(Debug, Serialize)]
struct MergePatch<'a> {
    metadata: Metadata<'a>,
    spec: Spec<'a>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Metadata<'a> {
    resource_version: &'a str,
    annotations: &'a BTreeMap<String, Option<String>>,
}

#[derive(Debug, Serialize)]
struct Spec<'a> {
    selector: &'a BTreeMap<String, Option<String>>,
}
