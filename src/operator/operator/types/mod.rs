//! The resource RedisGroup as plain values. Its definition, `redisgroups.yaml` in `deploy/helm/vedette-operator`,
//! is generated from these types: their documentation is what `kubectl explain` prints.

mod adopted;
mod autoscale;
mod backup;
pub(super) mod config;
mod continuous;
#[cfg(test)]
mod definition;
mod forwarder;
mod notes;
mod publish;
mod quantity;
#[cfg(test)]
mod reference;
#[doc(hidden)]
pub mod released;
mod requests;
mod service;
mod source;
mod spec;
mod status;

use std::borrow::Cow;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use kube::core::NamespaceResourceScope;
use serde::{Deserialize, Serialize};

use crate::kubernetes::Trim;

pub use self::adopted::Adopted;
pub(crate) use self::autoscale::{Autoscale, SizeStatus};
pub(crate) use self::backup::{BACKUP_KIND, BackupStatus, Phase, RedisBackup, Stored};
pub use self::backup::{Backup, Destination, LastBackup, Verify};
pub use self::continuous::{Continuous, GapStatus, RestorableStatus};
pub(crate) use self::forwarder::{FORWARDING, Forwarder};
pub(crate) use self::notes::{SNAPSHOT_NOTE, STREAM_NOTE, SnapshotNote, StreamNote, stream_record_name};
pub use self::publish::{LabelRequirement, PodSelector, PublishPods};
pub use self::quantity::Quantity;
pub(crate) use self::requests::{NEW_PASSWORD, REPLACE, ROLLBACK, SWITCHOVER};
pub use self::requests::{Request, RequestState};
pub use self::service::{OutsideType, ReplicaService, Service, ServiceType};
pub use self::source::{Source, SourceAddress, SourceObject};
pub(super) use self::spec::BUS_PORT;
pub use self::spec::{
    Auth, CertificateIssuer, ClientCertificates, Delete, Failover, GroupSpec, PLAIN_PORT, Placement,
    PrimaryUpdate, Resources, SecretKey, SecretReference, SourceSet, Spread, Storage, TLS_PORT, Tls, Update,
    User,
};
pub use self::status::{Binding, Condition, GroupStatus, Instance, ShardStatus};

/// The API group of the resource.
pub const API_GROUP: &str = "vedette.dev";
/// The API version of the resource.
pub const VERSION: &str = "v1alpha1";
/// The resource's kind.
pub const KIND: &str = "RedisGroup";

/// One RedisGroup.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RedisGroup {
    /// Name, namespace, generation.
    pub metadata: ObjectMeta,
    /// Desired state.
    #[serde(default)]
    pub spec: GroupSpec,
    /// Observed state.
    #[serde(default)]
    pub status: GroupStatus,
    /// What it keeps of the StatefulSet in `spec.source`.
    #[serde(skip)]
    pub adopted: Option<Adopted>,
    /// If this value stands for one shard of the group: its number, and the name of its StatefulSet.
    #[serde(skip)]
    pub shard: Option<(usize, String)>,
}

/// The annotation of a RedisGroup by which the user lets it take over the instances or the data of `spec.source`.
pub(super) const CUTOVER: &str = "vedette.dev/cutover";

/// The annotation by which the user allows less memory than the data needs.
pub(super) const ALLOW_EVICTION: &str = "vedette.dev/allow-eviction";

/// The annotation that says whether a new group begins with the backup that its store has: `yes` or `no`.
pub(super) const RESTORE_IF_EXISTS: &str = "vedette.dev/restore-if-exists";

impl RedisGroup {
    /// Its name.
    #[must_use]
    pub fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    /// Its namespace.
    #[must_use]
    pub fn namespace(&self) -> &str {
        self.metadata.namespace.as_deref().unwrap_or_default()
    }

    /// The name of its StatefulSet, with which the names of its Pods begin.
    #[must_use]
    pub fn set_name(&self) -> &str {
        let of_shard = self.shard.as_ref().map(|(_, name)| name.as_str());
        of_shard.or_else(|| Some(&self.source_set()?.name)).unwrap_or_else(|| self.name())
    }

    /// Whether it is a Redis Cluster.
    pub(super) const fn is_cluster(&self) -> bool {
        self.spec.shards.is_some()
    }

    /// The value of `spec.shards`, or 0.
    pub(super) fn wanted_shards(&self) -> usize {
        self.spec.shards.and_then(|count| usize::try_from(count).ok()).unwrap_or_default()
    }

    /// One of its shards, as a group with one StatefulSet.
    pub(super) fn for_shard(&self, number: usize) -> Self {
        let ObjectMeta { name, namespace, uid, annotations, .. } = self.metadata.clone();
        Self {
            metadata: ObjectMeta { name, namespace, uid, annotations, ..ObjectMeta::default() },
            spec: self.spec.clone(),
            status: GroupStatus {
                conditions: self.status.conditions.clone(),
                requests: self.open_requests().cloned().collect(),
                ..GroupStatus::default()
            },
            adopted: None,
            shard: Some((number, format!("{}-{number}", self.name()))),
        }
    }

    /// The requests that the stored status lists as open, the oldest first.
    pub(super) fn open_requests(&self) -> impl Iterator<Item = &Request> {
        self.status.requests.iter().filter(|request| request.state == RequestState::Open)
    }

    /// The DNS name of one of its Pods. The search list of each Pod completes it.
    pub(super) fn host_of(&self, pod: &str) -> String {
        format!("{pod}.{}-pods.{}.svc", self.name(), self.namespace())
    }

    /// The name of the Deployment, the Service, the PodDisruptionBudget and the Secret of its forwarders.
    pub(crate) fn forwarder_name(&self) -> String {
        format!("{}-forwarder", self.name())
    }

    /// The DNS name of that Service. The search list of each Pod completes it.
    pub(crate) fn forwarder_host(&self) -> String {
        format!("{}.{}.svc", self.forwarder_name(), self.namespace())
    }

    /// The StatefulSet that it takes over.
    pub(super) fn source_set(&self) -> Option<&SourceSet> {
        Some(&self.spec.source.as_ref()?.stateful_set).filter(|set| !set.name.is_empty())
    }

    /// Its source, if that gives data to new instances.
    pub(super) fn data_source(&self) -> Option<&Source> {
        self.spec.source.as_ref().filter(|_| self.source_set().is_none())
    }

    /// Whether the operator may change the instances. Those of a StatefulSet belong to the user until the cutover.
    #[must_use]
    pub fn may_change(&self) -> bool {
        self.source_set().is_none() || self.says_yes(CUTOVER)
    }

    /// Whether the user has given a permission by this annotation.
    pub(super) fn says_yes(&self, annotation: &str) -> bool {
        let value = self.metadata.annotations.as_ref().and_then(|all| all.get(annotation));
        value.is_some_and(|value| matches!(value.as_str(), "yes" | "true"))
    }

    /// The newest state in its own store, as a source.
    pub(super) fn own_store(&self) -> Option<SourceObject> {
        let backup = self.spec.backup.as_ref()?;
        Some(SourceObject {
            destination: backup.destination.clone(),
            group: self.name().to_owned(),
            identity_secret_name: backup.identity_secret_name.clone(),
            ..SourceObject::default()
        })
    }

    /// The name of the Secret with its certificate. `None` without TLS.
    #[must_use]
    pub fn tls_secret(&self) -> Option<String> {
        let tls = self.spec.tls.as_ref()?;
        Some(tls.secret_name.clone().unwrap_or_else(|| format!("{}-tls", self.name())))
    }

    /// The names of all Secrets that it reads, but that the operator doesn't write.
    #[must_use]
    pub fn named_secrets(&self) -> Vec<String> {
        let source = self.spec.source.iter().flat_map(|source| &source.stateful_set.password);
        let users = self.spec.users.iter().flat_map(|user| &user.secret_name);
        let passwords =
            source.map(|place| &place.secret_name).chain(&self.spec.auth.secret_name).chain(users);
        let backup = self
            .spec
            .backup
            .iter()
            .flat_map(|own| own.destination.secrets().chain(&own.identity_secret_name));
        let object = self.spec.source.iter().flat_map(|source| &source.object);
        let object = object.flat_map(|own| own.destination.secrets().chain(&own.identity_secret_name));
        let address = self.spec.source.iter().flat_map(|source| &source.address);
        let address = address.flat_map(|own| own.secret_name.iter().chain(&own.ca_secret_name));
        passwords.chain(backup).chain(object).chain(address).cloned().chain(self.tls_secret()).collect()
    }

    /// Its uid.
    #[must_use]
    pub fn uid(&self) -> &str {
        self.metadata.uid.as_deref().unwrap_or_default()
    }
}

// kube's derive would define another struct, without the public fields `status` and `adopted` in their present form.
impl Resource for RedisGroup {
    type DynamicType = ();
    type Scope = NamespaceResourceScope;

    fn kind((): &()) -> Cow<'_, str> {
        KIND.into()
    }

    fn group((): &()) -> Cow<'_, str> {
        API_GROUP.into()
    }

    fn version((): &()) -> Cow<'_, str> {
        VERSION.into()
    }

    fn plural((): &()) -> Cow<'_, str> {
        "redisgroups".into()
    }

    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

impl Trim for RedisGroup {
    fn trim(self) -> Self {
        self
    }
}
