//! EndpointSlices for Services without a selector, which vedette writes.

use std::ops::Deref;
use std::time::Duration;

use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Patch, PatchParams};

use super::objects::within;
use super::{Access, Error, FIELD_MANAGER, Objects, Verb};

/// The EndpointSlices of one namespace. [`Objects`] has the functions for reading.
#[derive(Clone)]
pub struct Slices {
    objects: Objects<EndpointSlice>,
}

impl Slices {
    /// The EndpointSlices of this namespace.
    pub fn new(access: Access, namespace: &str) -> Self {
        Self { objects: Objects::new(access, namespace) }
    }

    /// Creates or changes an EndpointSlice, by server-side apply.
    pub async fn apply(&self, slice: &EndpointSlice, limit: Duration) -> Result<(), Error> {
        let name = slice.metadata.name.as_deref().unwrap_or_default();
        let params = PatchParams::apply(FIELD_MANAGER).force();
        let (api, patch) = (self.objects.for_writing(), Patch::Apply(slice));
        within(limit, self.objects.call(Verb::Patch, name), api.patch(name, &params, &patch))
            .await
            .map(|_| ())
    }
}

impl Deref for Slices {
    type Target = Objects<EndpointSlice>;

    fn deref(&self) -> &Self::Target {
        &self.objects
    }
}
