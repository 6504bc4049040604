//! What a plan is made from, and what it consists of.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Node, PersistentVolumeClaim, Pod, Service};
use k8s_openapi::api::events::v1::Event;
use serde_json::Value;

use super::backups::Backups;
use super::publishing::Obstacle;
use super::servers::Servers;
use super::{causes, objects, shards};
use crate::kubernetes::{Error, ObjectId};
use crate::operator::render::{fleet, lease_name};
use crate::operator::types::{BackupStatus, GroupStatus, Quantity, RedisGroup};
use crate::redis_cluster::{Command, Decision};
use crate::types::objects::POD_KEY;

/// What exists, read after the last write.
#[derive(Clone, Debug, Default)]
pub(in crate::operator) struct Observed {
    /// All RedisGroups of the namespace, sorted by uid. The others are as a watch has shown them.
    pub(in crate::operator) groups: Vec<Arc<RedisGroup>>,
    /// The objects that [`super::ids`] names, if they exist. They are compared with the rendered ones.
    pub(super) objects: Arc<BTreeMap<ObjectId, Value>>,
    /// The StatefulSet of the instances. It may be that of `spec.source`.
    pub(in crate::operator) set: Option<StatefulSet>,
    /// The StatefulSets of a Redis Cluster, by the numbers of their shards.
    pub(super) shard_sets: BTreeMap<usize, StatefulSet>,
    /// The state of a Redis Cluster, and what it needs.
    pub(in crate::operator) cluster: Option<Arc<Decision>>,
    /// If these are the objects of one shard: the name of its primary.
    pub(super) shard_primary: Option<String>,
    /// The StatefulSet of the fleet.
    pub(in crate::operator) fleet_set: Option<StatefulSet>,
    /// The Service that leads to the primary.
    pub(super) service: Option<Service>,
    /// The Lease in which the vedettes record the primary.
    pub(super) lease: Option<Lease>,
    /// The Lease that [`super::other_operator`] names.
    pub(in crate::operator) other_operator: Option<Lease>,
    /// The Pods with the group's label, sorted by name.
    pub(in crate::operator) pods: Vec<Pod>,
    /// The claims of their volumes.
    pub(in crate::operator) claims: Vec<PersistentVolumeClaim>,
    /// The Pods of the namespace's fleet.
    pub(in crate::operator) members: Vec<Pod>,
    /// The Events about Pods that a StatefulSet or a Job couldn't create.
    pub(in crate::operator) failed_creations: Vec<Event>,
    /// The nodes, as a watch has shown them. Empty if the operator may not read them.
    pub(in crate::operator) nodes: Vec<Arc<Node>>,
    /// The objects of the backups.
    pub(in crate::operator) backups: Backups,
    /// What the servers have replied.
    pub(in crate::operator) servers: Servers,
    /// How the last writes for `spec.publishPods` have ended. `None` before the first.
    pub(in crate::operator) published: Option<Result<(), Obstacle>>,
    /// The present time.
    pub(in crate::operator) now: Timestamp,
    /// Passwords for the users that have none yet.
    pub(in crate::operator) new_passwords: NewPasswords,
}

impl Observed {
    /// Begins with the objects that [`super::ids`] names. The error is that of an object that doesn't fit its type.
    pub(in crate::operator) fn of(
        group: &RedisGroup,
        objects: BTreeMap<ObjectId, Value>,
    ) -> Result<Self, Error> {
        let found = |id: ObjectId| objects.get_key_value(&id);
        let set = |name| {
            found(id(group, "apps/v1", "StatefulSet", name)).map(|(id, set)| id.typed(set)).transpose()
        };
        let service = found(id(group, "v1", "Service", group.name())).map(|(id, service)| id.typed(service));
        let lease = found(lease_id(group)).map(|(id, lease)| id.typed(lease));
        Ok(Self {
            set: set(group.set_name())?.filter(|_| !group.is_cluster()),
            fleet_set: set(fleet::NAME)?,
            service: service.transpose()?,
            lease: lease.transpose()?,
            objects: Arc::new(objects),
            ..Self::default()
        })
    }

    /// Adds the objects that [`super::further_ids`] names.
    pub(in crate::operator) fn extend(
        &mut self,
        group: &RedisGroup,
        more: BTreeMap<ObjectId, Value>,
    ) -> Result<(), Error> {
        // A StatefulSet with such a name may be that of another group.
        for (id, set) in
            more.iter().filter(|(id, set)| id.kind == "StatefulSet" && objects::belongs_to(group, set))
        {
            if let Some(number) = id.name.rsplit('-').next().and_then(|number| number.parse().ok()) {
                self.shard_sets.insert(number, id.typed(set)?);
            }
        }
        Arc::make_mut(&mut self.objects).extend(more);
        Ok(())
    }

    /// The StatefulSets of the instances.
    pub(super) fn sets(&self) -> impl Iterator<Item = &StatefulSet> {
        self.set.iter().chain(self.shard_sets.values())
    }

    /// The uids of the StatefulSets that have fewer Pods than they should.
    pub(in crate::operator) fn lacking_pods(&self) -> Vec<String> {
        let of_shard = |(number, set): (&usize, _)| {
            (set, self.pods.iter().filter(|pod| shards::number(&pod.metadata) == Some(*number)).count())
        };
        let own =
            self.set.iter().map(|set| (set, self.pods.len())).chain(self.shard_sets.iter().map(of_shard));
        let all = own.chain(self.fleet_set.iter().map(|set| (set, self.members.len())));
        all.filter(|(set, pods)| causes::lacks_pods(set, *pods))
            .filter_map(|(set, _)| set.metadata.uid.clone())
            .collect()
    }

    /// The name of the Pod to which the Service leads, or that of a shard's primary.
    pub(in crate::operator) fn primary(&self) -> Option<&str> {
        let selected = || self.service.as_ref()?.spec.as_ref()?.selector.as_ref()?.get(POD_KEY);
        self.shard_primary.as_ref().or_else(selected).map(String::as_str)
    }

    /// That Pod.
    pub(super) fn primary_pod(&self) -> Option<&Pod> {
        let name = self.primary()?;
        self.pods.iter().find(|pod| pod.metadata.name.as_deref() == Some(name))
    }

    /// The node of a Pod.
    pub(super) fn node_of(&self, pod: &Pod) -> Option<&Node> {
        let name = pod.spec.as_ref()?.node_name.as_ref()?;
        self.nodes.iter().map(Arc::as_ref).find(|node| node.metadata.name.as_ref() == Some(name))
    }

    /// The Secret with this name.
    pub(super) fn secret(&self, group: &RedisGroup, name: &str) -> Option<&Value> {
        self.objects.get(&id(group, "v1", "Secret", name))
    }

    /// The ConfigMap. It has the file of the servers, and records what the operator has chosen.
    pub(super) fn record(&self, group: &RedisGroup) -> Option<&Value> {
        self.objects.get(&id(group, "v1", "ConfigMap", group.name()))
    }

    /// An annotation of the ConfigMap.
    pub(super) fn recorded(&self, group: &RedisGroup, annotation: &str) -> Option<&str> {
        self.record(group)?["metadata"]["annotations"].get(annotation)?.as_str()
    }
}

/// Independent random texts.
#[derive(Clone, Debug, Default)]
pub(in crate::operator) struct NewPasswords {
    pub(in crate::operator) default_user: String,
    pub(in crate::operator) fleet: String,
    pub(in crate::operator) operator: String,
    /// The passwords of additional users are derived from it. It is stored nowhere, so that no password
    /// reveals another one.
    pub(in crate::operator) seed: String,
}

/// One write.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::operator) enum Step {
    /// Create this object. It must not exist.
    Create(Value),
    /// Apply this object.
    Apply(Value),
    /// Write this password to a Secret.
    SetPassword(ObjectId, String),
    /// Write a generated password and the trace of its request to a Secret, if that still has this resourceVersion.
    NewPassword { secret: ObjectId, version: Option<String>, password: String, trace: String },
    /// Replace the group's Lease by this one, which has other owners.
    SetOwners(Box<Lease>),
    /// Record on this StatefulSet for which placement a Pod was evicted, or remove that record.
    NoteSpreading(ObjectId, Option<String>),
    /// Annotate this Pod as leaving, so that the fleet switches over to another one.
    Leave(ObjectId),
    /// Annotate this Pod so that it hands over its role, but stays.
    BeginSwitchover(ObjectId),
    /// Remove that annotation.
    EndSwitchover(ObjectId),
    /// Evict the Pod with this id and uid.
    Evict(ObjectId, String),
    /// Delete the Pod with this id and uid, without waiting for its node.
    Abandon(ObjectId, String),
    /// Delete the PersistentVolumeClaim with this id and uid.
    DeleteClaim(ObjectId, String),
    /// Request this size for a volume.
    Grow(ObjectId, Quantity),
    /// Delete the StatefulSet with this id and uid, but not its Pods. The next plan creates it again.
    Replace(ObjectId, String),
    /// Delete the object with this id and uid, and all that it owns.
    Delete(ObjectId, String),
    /// Note on this Job that it has got its RedisBackup.
    MarkRecorded(ObjectId),
    /// Write the status of a RedisBackup, if it still has this resourceVersion.
    SetResult(ObjectId, Option<String>, Box<BackupStatus>),
}

impl Step {
    /// Whether a later plan can undo all its effects, in case that it followed from an outdated object.
    pub(in crate::operator) fn is_reversible(&self) -> bool {
        matches!(self, Self::Apply(object) if object["kind"] != "StatefulSet" && object["kind"] != "Secret")
    }
}

/// The next writes, in this order, and the status.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::operator) struct Plan {
    pub(in crate::operator) steps: Vec<Step>,
    /// The writes for backups. Neither kind of steps waits for the other.
    pub(in crate::operator) backup_steps: Vec<Step>,
    /// The commands that form, repair or change a Redis Cluster. They wait for no write.
    pub(in crate::operator) cluster_commands: Vec<Command>,
    pub(in crate::operator) status: GroupStatus,
    /// When the group must be reconciled again, even if nothing changes.
    pub(in crate::operator) again: Option<Duration>,
}

/// Why a group isn't ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Problem {
    /// One word.
    pub(super) reason: &'static str,
    /// A sentence that says what to do, if something must be done.
    pub(super) message: String,
    /// Whether the user must act. The condition is then `Stalled` instead of `Reconciling`.
    pub(super) is_stalled: bool,
}

impl Problem {
    /// One that only a person can end.
    pub(super) const fn stalled(reason: &'static str, message: String) -> Self {
        Self { reason, message, is_stalled: true }
    }

    /// One that may end by itself.
    pub(super) const fn passing(reason: &'static str, message: String) -> Self {
        Self { reason, message, is_stalled: false }
    }
}

/// Names an object in the group's namespace.
pub(in crate::operator) fn id(group: &RedisGroup, api_version: &str, kind: &str, name: &str) -> ObjectId {
    ObjectId {
        api_version: api_version.to_owned(),
        kind: kind.to_owned(),
        namespace: group.namespace().to_owned(),
        name: name.to_owned(),
    }
}

/// The Lease in which the vedettes record the primary.
pub(super) fn lease_id(group: &RedisGroup) -> ObjectId {
    id(group, "coordination.k8s.io/v1", "Lease", &lease_name(group))
}
