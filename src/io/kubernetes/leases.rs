//! Leases. A write replaces exactly the version that was read.

use std::ops::Deref;
use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use kube::api::{DeleteParams, Preconditions};

use super::objects::{within, written_by_us};
use super::{Access, Error, Objects, Verb};

/// The Leases of one namespace. [`Objects`] has the functions for reading.
#[derive(Clone)]
pub struct Leases {
    objects: Objects<Lease>,
}

impl Leases {
    /// The Leases of this namespace.
    pub fn new(access: Access, namespace: &str) -> Self {
        Self { objects: Objects::new(access, namespace) }
    }

    /// Creates a Lease. [`Failure::Exists`](super::Failure::Exists) if the name is taken.
    pub async fn create(&self, lease: &Lease, limit: Duration) -> Result<Lease, Error> {
        let call = self.objects.call(Verb::Create, name(lease));
        let api = self.objects.for_writing();
        within(limit, call, api.create(&written_by_us(), lease)).await
    }

    /// Replaces the version that was read. [`Failure::Conflict`](super::Failure::Conflict) if a newer one
    /// exists.
    ///
    /// A Lease without a version isn't sent: the API server would overwrite any version.
    pub async fn replace(&self, lease: &Lease, limit: Duration) -> Result<Lease, Error> {
        let call = self.objects.call(Verb::Update, name(lease));
        if lease.metadata.resource_version.as_ref().is_none_or(String::is_empty) {
            return Err(Error::invalid(call, "the Lease has no resourceVersion"));
        }
        let api = self.objects.for_writing();
        within(limit, call, api.replace(name(lease), &written_by_us(), lease)).await
    }

    /// Deletes this version of a Lease. Fails if a newer one exists.
    pub async fn delete(&self, name: &str, version: &str, limit: Duration) -> Result<(), Error> {
        let call = self.objects.call(Verb::Delete, name);
        let api = self.objects.for_writing();
        let read = Preconditions { resource_version: Some(version.to_owned()), uid: None };
        let params = DeleteParams { preconditions: Some(read), ..DeleteParams::default() };
        within(limit, call, api.delete(name, &params)).await.map(|_| ())
    }
}

impl Deref for Leases {
    type Target = Objects<Lease>;

    fn deref(&self) -> &Self::Target {
        &self.objects
    }
}

fn name(lease: &Lease) -> &str {
    lease.metadata.name.as_deref().unwrap_or_default()
}
