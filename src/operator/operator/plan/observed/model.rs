//! What a plan is made from.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{
    LimitRange, Node, PersistentVolumeClaim, Pod, PodTemplateSpec, ResourceQuota, Service,
};
use k8s_openapi::api::events::v1::Event;
use serde_json::Value;

use super::ids::{id, lease_id};
use super::owners;
use super::servers::Servers;
use crate::kubernetes::{Error, ObjectId};
use crate::operator::hazards::Hazard;
use crate::operator::render::fleet;
use crate::operator::scaling::{History, Range, Record, SIZE};
use crate::operator::types::{RedisBackup, RedisGroup, Tls};
use crate::redis_cluster::Decision;
use crate::types::conditions::Reason;
use crate::types::objects::POD_KEY;
use crate::types::restorable::Following;

/// What exists, read after the last write.
#[derive(Clone, Debug, Default)]
pub(in crate::operator) struct Observed {
    /// All RedisGroups of the namespace, sorted by uid. The others are as a watch has shown them.
    pub(in crate::operator) groups: Vec<Arc<RedisGroup>>,
    /// The objects that `plan::ids` names, if they exist. They are compared with the rendered ones.
    pub(in crate::operator::plan) objects: Arc<BTreeMap<ObjectId, Value>>,
    /// The StatefulSet of the instances. It may be that of `spec.source`.
    pub(in crate::operator) set: Option<StatefulSet>,
    /// The StatefulSets of a Redis Cluster, by the numbers of their shards.
    pub(in crate::operator::plan) shard_sets: BTreeMap<usize, StatefulSet>,
    /// The state of a Redis Cluster, and what it needs.
    pub(in crate::operator) cluster: Option<Arc<Decision>>,
    /// If these are the objects of one shard: the name of its primary.
    pub(in crate::operator::plan) shard_primary: Option<String>,
    /// The StatefulSet of the fleet.
    pub(in crate::operator) fleet_set: Option<StatefulSet>,
    /// The Service that leads to the primary.
    pub(in crate::operator::plan) service: Option<Service>,
    /// The Lease in which the vedettes record the primary.
    pub(in crate::operator::plan) lease: Option<Lease>,
    /// The Lease that `plan::other_operator` names.
    pub(in crate::operator) other_operator: Option<Lease>,
    /// The Pods with the group's label, sorted by name.
    pub(in crate::operator) pods: Vec<Pod>,
    /// What decides whether they are resized, replaced or kept.
    pub(in crate::operator) for_resize: Arc<ForResize>,
    /// The claims of their volumes.
    pub(in crate::operator) claims: Vec<PersistentVolumeClaim>,
    /// The Pods of the namespace's fleet.
    pub(in crate::operator) members: Vec<Pod>,
    /// The Events about Pods that a StatefulSet or a Job couldn't create.
    pub(in crate::operator) failed_creations: Vec<Event>,
    /// The Events about Pods of the namespace that a kubelet has evicted. They are read only while an instance isn't ready.
    pub(in crate::operator) evictions: Vec<Event>,
    /// Events about claims that got no volume. They are read only while a claim is pending.
    pub(in crate::operator) provisionings: Vec<Event>,
    /// The nodes, as a watch has shown them. Empty if the operator may not read them.
    pub(in crate::operator) nodes: Vec<Arc<Node>>,
    /// The objects of the backups.
    pub(in crate::operator) backups: Backups,
    /// The objects of the forwarders.
    pub(in crate::operator) forwarders: Forwarders,
    /// What the servers have replied.
    pub(in crate::operator) servers: Servers,
    /// How the last writes for `spec.publishPods` have ended. `None` before the first.
    pub(in crate::operator) published: Option<Result<(), Obstacle>>,
    /// The sizes that the user's spec allows.
    pub(in crate::operator::plan) range: Range,
    /// What the ConfigMap records about `spec.autoscale`.
    pub(in crate::operator::plan) size: Option<Arc<Record>>,
    /// Empty without `spec.autoscale`.
    pub(in crate::operator) load: History,
    /// The parts of the spec that `plan::postpone` has taken back.
    pub(in crate::operator::plan) postponed: Postponed,
    /// The present time.
    pub(in crate::operator) now: Timestamp,
    /// Passwords for the users that have none yet.
    pub(in crate::operator) new_passwords: NewPasswords,
    /// The operator's own secret, from which it derives a password for each group.
    pub(in crate::operator) recovery_key: Option<String>,
}

impl Observed {
    /// Begins with the objects that `plan::ids` names. The error is that of an object that doesn't fit its type.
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
        let seen = Self {
            set: set(group.set_name())?.filter(|_| !group.is_cluster()),
            fleet_set: set(fleet::NAME)?,
            service: service.transpose()?,
            lease: lease.transpose()?,
            objects: Arc::new(objects),
            ..Self::default()
        };
        let size = seen.recorded(group, SIZE).and_then(|text| serde_json::from_str(text).ok());
        Ok(Self { size: size.map(Arc::new), ..seen })
    }

    /// Adds the objects that `plan::further_ids` names.
    pub(in crate::operator) fn extend(
        &mut self,
        group: &RedisGroup,
        more: BTreeMap<ObjectId, Value>,
    ) -> Result<(), Error> {
        // A StatefulSet with such a name may be that of another group.
        for (id, set) in
            more.iter().filter(|(id, set)| id.kind == "StatefulSet" && owners::belongs_to(group, set))
        {
            if let Some(number) = id.name.rsplit('-').next().and_then(|number| number.parse().ok()) {
                self.shard_sets.insert(number, id.typed(set)?);
            }
        }
        Arc::make_mut(&mut self.objects).extend(more);
        Ok(())
    }

    /// The StatefulSets of the instances.
    pub(in crate::operator::plan) fn sets(&self) -> impl Iterator<Item = &StatefulSet> {
        self.set.iter().chain(self.shard_sets.values())
    }

    /// The uids of the StatefulSets that have fewer Pods than they should.
    pub(in crate::operator) fn lacking_pods(&self) -> Vec<String> {
        let of_shard = |(number, set): (&usize, _)| {
            (set, self.pods.iter().filter(|pod| owners::shard_of(&pod.metadata) == Some(*number)).count())
        };
        let own =
            self.set.iter().map(|set| (set, self.pods.len())).chain(self.shard_sets.iter().map(of_shard));
        let all = own.chain(self.fleet_set.iter().map(|set| (set, self.members.len())));
        all.filter(|(set, pods)| lacks_pods(set, *pods))
            .filter_map(|(set, _)| set.metadata.uid.clone())
            .collect()
    }

    /// The name of the Pod to which the Service leads, or that of a shard's primary.
    pub(in crate::operator) fn primary(&self) -> Option<&str> {
        let selected = || self.service.as_ref()?.spec.as_ref()?.selector.as_ref()?.get(POD_KEY);
        self.shard_primary.as_ref().or_else(selected).map(String::as_str)
    }

    /// That Pod.
    pub(in crate::operator::plan) fn primary_pod(&self) -> Option<&Pod> {
        let name = self.primary()?;
        self.pods.iter().find(|pod| pod.metadata.name.as_deref() == Some(name))
    }

    /// The node of a Pod.
    pub(in crate::operator::plan) fn node_of(&self, pod: &Pod) -> Option<&Node> {
        let name = pod.spec.as_ref()?.node_name.as_ref()?;
        self.nodes.iter().map(Arc::as_ref).find(|node| node.metadata.name.as_ref() == Some(name))
    }

    /// The Secret with this name.
    pub(in crate::operator::plan) fn secret(&self, group: &RedisGroup, name: &str) -> Option<&Value> {
        self.objects.get(&id(group, "v1", "Secret", name))
    }

    /// The ConfigMap. It has the file of the servers, and records what the operator has chosen.
    pub(in crate::operator::plan) fn record(&self, group: &RedisGroup) -> Option<&Value> {
        self.objects.get(&id(group, "v1", "ConfigMap", group.name()))
    }

    /// An annotation of the ConfigMap.
    pub(in crate::operator::plan) fn recorded(&self, group: &RedisGroup, annotation: &str) -> Option<&str> {
        self.record(group)?["metadata"]["annotations"].get(annotation)?.as_str()
    }
}

/// The parts of a spec that can't work.
#[derive(Clone, Debug, Default)]
pub(in crate::operator) struct Postponed {
    pub(in crate::operator::plan) hazards: Vec<Hazard>,
    /// The value that takes the place of `maxmemory` in `spec.config`.
    pub(in crate::operator::plan) maxmemory: Option<u64>,
    /// The directives that keep their previous values.
    pub(in crate::operator::plan) directives: Vec<String>,
    /// The number that takes the place of `spec.replicas`.
    pub(in crate::operator::plan) instances: Option<i32>,
    /// Whether the servers start with the memory limit that they had before.
    pub(in crate::operator::plan) keeps_memory: bool,
    /// The user's `spec.tls`, and why its Secret can't be used.
    pub(in crate::operator::plan) tls: Option<(Tls, Obstacle)>,
}

/// What is read only while a Pod has an old revision.
#[derive(Clone, Debug, Default)]
pub(in crate::operator) struct ForResize {
    /// The templates of those revisions, by their names.
    pub(in crate::operator) templates: BTreeMap<String, PodTemplateSpec>,
    pub(in crate::operator) quotas: Vec<ResourceQuota>,
    pub(in crate::operator) ranges: Vec<LimitRange>,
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

/// What exists of a group's backups.
#[derive(Clone, Debug)]
pub(in crate::operator) struct Backups {
    /// Its RedisBackups and that of `spec.source`, as a watch has shown them before the Jobs were read. The error says
    /// why they are unknown.
    pub(in crate::operator) records: Result<Vec<Arc<RedisBackup>>, String>,
    pub(in crate::operator) cron_job: Option<Value>,
    /// The Jobs that take backups, and the others.
    pub(in crate::operator) jobs: Vec<Job>,
    pub(in crate::operator) tasks: Vec<Job>,
    /// The Pods of the Jobs and of the follower.
    pub(in crate::operator) pods: Vec<Pod>,
    /// Why the CronJob, the Jobs or their Pods are unknown.
    pub(in crate::operator) error: Option<String>,
    pub(in crate::operator) follower: Follower,
}

impl Default for Backups {
    fn default() -> Self {
        Self {
            records: Ok(Vec::new()),
            cron_job: None,
            jobs: Vec::new(),
            tasks: Vec::new(),
            pods: Vec::new(),
            error: None,
            follower: Follower::default(),
        }
    }
}

/// Whether a StatefulSet has fewer Pods than it should.
pub(in crate::operator) fn lacks_pods(set: &StatefulSet, pods: usize) -> bool {
    let wanted = set.spec.as_ref().and_then(|spec| spec.replicas).unwrap_or_default();
    usize::try_from(wanted).is_ok_and(|wanted| pods < wanted)
}

/// What exists of a group's follower. Its Pods are among those of the backups.
#[derive(Clone, Debug, Default)]
pub(in crate::operator) struct Follower {
    /// The objects that `follower::ids` names.
    pub(in crate::operator) objects: [Option<Value>; 2],
    /// Why they are unknown.
    pub(in crate::operator) error: Option<String>,
    /// What the Pod at `follower::address` has answered.
    pub(in crate::operator) answer: Option<Result<Following, String>>,
}

/// What exists of a group's forwarders.
#[derive(Clone, Debug, Default)]
pub(in crate::operator) struct Forwarders {
    /// The objects that `forwarders::ids` names, if they exist.
    pub(in crate::operator) objects: BTreeMap<ObjectId, Value>,
    pub(in crate::operator) pods: Vec<Pod>,
    /// Why they are unknown.
    pub(in crate::operator) error: Option<String>,
}

/// Why a part of the spec isn't carried out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::operator) struct Obstacle {
    pub(in crate::operator) reason: Reason,
    pub(in crate::operator) message: String,
}
