//! Finds out which groups may have changed. Of their objects only the metadata is watched.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::stream::{self, BoxStream, Stream, StreamExt as _};
use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::{ConfigMap, Node, NodeSpec, NodeStatus, Pod, Secret, Service};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::core::{NamespaceResourceScope, PartialObjectMeta};
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::watcher::{Config, Event};
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::copies::Copies;
use crate::kubernetes::ObjectId;
use crate::operator::plan::{changes_fleet, is_managed, is_ready_node, keeper};
use crate::operator::render::backups::{BACKUP_OF, cron_job_name};
use crate::operator::render::forwarder::FORWARDER_OF;
use crate::operator::render::{GROUP_LABEL, MANAGED_BY, fleet};
use crate::operator::types::{BACKUP_KIND, KIND, RedisBackup, RedisGroup};
use crate::telemetry::Telemetry;
use crate::types::action::Level;
use crate::types::conditions::Kind;

/// The types of Secrets that aren't watched. No group uses them, and a Kubernetes cluster can have thousands.
const OTHER_SECRETS: [&str; 2] = ["helm.sh/release.v1", "kubernetes.io/service-account-token"];
/// An annotation with a copy of the whole object.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// What is said while the RedisBackups can't be listed.
const WITHOUT_RECORDS: &str = "The operator can't list RedisBackups yet. If this lasts, install the definitions and the \
    permissions of its version";

type Groups = Vec<Arc<RedisGroup>>;
type Due = BoxStream<'static, Groups>;

/// Identifies a group. A later one with the same name has another key.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct GroupKey {
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) uid: String,
}

impl GroupKey {
    pub(super) fn of(group: &RedisGroup) -> Self {
        Self {
            namespace: group.namespace().to_owned(),
            name: group.name().to_owned(),
            uid: group.uid().to_owned(),
        }
    }

    pub(super) fn reference(&self) -> ObjectRef<RedisGroup> {
        ObjectRef::new(&self.name).within(&self.namespace)
    }

    /// Whether the group exists, and isn't being deleted.
    pub(super) fn exists(&self, groups: &Store<RedisGroup>) -> bool {
        let group = groups.get(&self.reference());
        group.is_some_and(|group| group.uid() == self.uid && group.metadata.deletion_timestamp.is_none())
    }
}

/// The groups and the nodes, as the watches have shown them.
#[derive(Clone)]
pub(super) struct Watched {
    pub(super) groups: Store<RedisGroup>,
    pub(super) copies: Copies,
    nodes: Store<Node>,
    cron_jobs: Store<PartialObjectMeta<CronJob>>,
    deployments: Store<PartialObjectMeta<Deployment>>,
    records: Store<RedisBackup>,
    /// Whether the RedisBackups were listed. Their definition may not be installed.
    has_records: Arc<AtomicBool>,
}

impl Watched {
    /// The groups of a namespace that aren't being deleted, sorted by uid.
    pub(super) fn groups_in(&self, namespace: &str) -> Groups {
        let stays = |group: &RedisGroup| {
            group.namespace() == namespace && group.metadata.deletion_timestamp.is_none()
        };
        let mut groups = self.groups.state_filter(stays);
        groups.sort_by(|one, other| one.uid().cmp(other.uid()));
        groups
    }

    pub(super) fn nodes(&self) -> Vec<Arc<Node>> {
        self.nodes.state()
    }

    pub(super) fn node(&self, name: &str) -> Option<Arc<Node>> {
        self.nodes.get(&ObjectRef::new(name))
    }

    pub(super) fn has_cron_job(&self, group: &RedisGroup) -> bool {
        self.cron_jobs.get(&ObjectRef::new(&cron_job_name(group)).within(group.namespace())).is_some()
    }

    pub(super) fn has_deployment(&self, group: &RedisGroup, name: &str) -> bool {
        self.deployments.get(&ObjectRef::new(name).within(group.namespace())).is_some()
    }

    /// The RedisBackups that the plan of a group depends on.
    pub(super) fn records_of(&self, group: &RedisGroup) -> Result<Vec<Arc<RedisBackup>>, String> {
        if !self.has_records.load(Ordering::Relaxed) {
            return Err(WITHOUT_RECORDS.to_owned());
        }
        Ok(self.records.state_filter(|backup| concerns(backup, group)))
    }

    /// The group with this name, if it exists, and the one that writes the fleet of its namespace.
    fn with_keeper(&self, namespace: &str, name: &str) -> Groups {
        let all = self.groups_in(namespace);
        let keeper = keeper(&all).map(|keeper| keeper.name().to_owned());
        all.into_iter()
            .filter(|group| group.name() == name || Some(group.name()) == keeper.as_deref())
            .collect()
    }

    /// The groups whose plans depend on an object. `is_shared`: all groups read such an object of the fleet.
    fn concerned_by(&self, object: &ObjectMeta, is_shared: bool) -> Groups {
        let namespace = object.namespace.as_deref().unwrap_or_default();
        let label = |label: &str| object.labels.as_ref()?.get(label).map(String::as_str);
        let owner = [GROUP_LABEL, BACKUP_OF, FORWARDER_OF].into_iter().find_map(label);
        // The Pods of an older fleet, or of the user's, lack the operator's label.
        let is_managed =
            label(MANAGED_BY.0) == Some(MANAGED_BY.1) || label("app.kubernetes.io/name") == Some(fleet::NAME);
        if is_managed && owner.is_none() && !is_shared {
            return self.with_keeper(namespace, "");
        }
        let reads = |group: &Arc<RedisGroup>| {
            is_managed && owner.is_none_or(|name| name == group.name())
                || object.name.as_ref().is_some_and(|name| group.named_secrets().contains(name))
        };
        self.groups_in(namespace).into_iter().filter(reads).collect()
    }
}

fn concerns(backup: &RedisBackup, group: &RedisGroup) -> bool {
    let source = group.spec.source.as_ref().and_then(|source| source.backup.as_deref());
    backup.metadata.namespace == group.metadata.namespace
        && (backup.spec.group == group.name() || source == Some(backup.name()))
}

/// What all watches need.
struct Watches<'w> {
    client: &'w Client,
    /// Empty for all namespaces.
    namespace: &'w str,
    log: &'w Telemetry,
    watched: Watched,
}

/// Opens all watches. They run while the stream of the groups that are due is read.
pub(super) fn begin(
    client: &Client,
    namespace: &str,
    log: &Telemetry,
) -> (Watched, impl Stream<Item = ObjectRef<RedisGroup>> + Send + use<>) {
    let (groups, nodes) = (Writer::default(), Writer::default());
    let (cron_jobs, deployments, records) = (Writer::default(), Writer::default(), Writer::default());
    let watched = Watched {
        groups: groups.as_reader(),
        copies: Copies::new(is_selected),
        nodes: nodes.as_reader(),
        cron_jobs: cron_jobs.as_reader(),
        deployments: deployments.as_reader(),
        records: records.as_reader(),
        has_records: Arc::default(),
    };
    let watches = Watches { client, namespace, log, watched: watched.clone() };
    let managed = || Config::default().labels(&format!("{}={}", MANAGED_BY.0, MANAGED_BY.1));
    let secrets = OTHER_SECRETS.map(|name| format!("type!={name}")).join(",");
    let mut all = vec![
        watches.groups(groups),
        watches.objects::<Pod>(managed(), true),
        watches.objects::<Pod>(Config::default().labels(fleet::MEMBERS), true),
        watches.objects::<StatefulSet>(managed(), false),
        watches.objects::<Service>(managed(), false),
        watches.objects::<ConfigMap>(managed(), false),
        watches.objects::<PodDisruptionBudget>(managed(), false),
        watches.objects::<NetworkPolicy>(managed(), false),
        watches.objects::<Job>(managed(), false),
        watches.listed(managed(), cron_jobs),
        watches.listed(managed(), deployments),
        watches.records(records),
        // The user's Secrets have no label of the operator.
        watches.objects::<Secret>(Config::default().fields(&secrets), true),
    ];
    // A Role gives no right to read nodes.
    all.extend(namespace.is_empty().then(|| watches.nodes(nodes)));
    let due = stream::select_all(all).flat_map(stream::iter);
    (watched, due.map(|group| ObjectRef::new(group.name()).within(group.namespace())))
}

/// Whether the selectors in [`begin`] include an object, if its kind is watched.
fn is_selected(object: &Value) -> bool {
    match object["kind"].as_str() {
        Some(KIND) => true,
        Some("Secret") => OTHER_SECRETS.iter().all(|other| object["type"] != *other),
        Some(_) | None => is_managed(object),
    }
}

/// Reports an event of a watch to the copies. `None` is an error.
fn note<K: Resource<DynamicType = ()>>(copies: &Copies, event: Option<&Event<K>>) {
    let id = |object: &K| ObjectId {
        api_version: K::api_version(&()).into_owned(),
        kind: K::kind(&()).into_owned(),
        namespace: object.meta().namespace.clone().unwrap_or_default(),
        name: object.meta().name.clone().unwrap_or_default(),
    };
    match event {
        Some(Event::Apply(object)) => copies.note_change(&id(object), object.meta().resource_version.clone()),
        Some(Event::Delete(object)) => copies.note_change(&id(object), None),
        Some(Event::InitDone) => copies.note_watch(&K::kind(&()), true),
        Some(Event::Init) | None => copies.note_watch(&K::kind(&()), false),
        Some(Event::InitApply(_)) => {}
    }
}

impl Watches<'_> {
    fn api<K: Resource<DynamicType = (), Scope = NamespaceResourceScope>>(&self) -> Api<K> {
        match self.namespace {
            "" => Api::all(self.client.clone()),
            namespace => Api::namespaced(self.client.clone(), namespace),
        }
    }

    /// The events of a watch that is opened again after each error. An error is logged once.
    fn events<K>(&self, api: Api<K>, config: Config) -> BoxStream<'static, Event<K>>
    where
        K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug + Send + 'static,
    {
        let (log, mut logged, copies) = (self.log.clone(), String::new(), self.watched.copies.clone());
        let events = watcher(api, config).default_backoff().filter_map(move |event| {
            note(&copies, event.as_ref().ok());
            match &event {
                Ok(Event::Init) => {}
                Ok(_) => logged.clear(),
                Err(error) => {
                    let mut text = format!("The watch of {} is interrupted: {error}", K::plural(&()));
                    if K::kind(&()) == BACKUP_KIND && matches!(error, watcher::Error::InitialListFailed(_)) {
                        text = format!("{WITHOUT_RECORDS}. All else works without them. {text}");
                    }
                    if std::mem::replace(&mut logged, text.clone()) != text {
                        log.line(Level::Warning, None, &text);
                    }
                }
            }
            ready(event.ok())
        });
        events.boxed()
    }

    fn groups(&self, mut store: Writer<RedisGroup>) -> Due {
        let watched = self.watched.clone();
        let due = self.events(self.api::<RedisGroup>(), Config::default()).map(move |event| {
            let event = event.modify(|group| trim(&mut group.metadata));
            let before = match &event {
                Event::Apply(group) => watched.groups.get(&ObjectRef::from_obj(group)),
                Event::Delete(_) | Event::Init | Event::InitApply(_) | Event::InitDone => None,
            };
            store.apply_watcher_event(&event);
            match &event {
                // The operator's own changes of the status need no plan.
                Event::Apply(group)
                    if before.as_ref().is_some_and(|before| summary(before) == summary(group)) =>
                {
                    Vec::new()
                }
                Event::Apply(group) if before.is_some_and(|before| !changes_fleet(&before, group)) => {
                    watched.groups.get(&ObjectRef::from_obj(group)).into_iter().collect()
                }
                Event::Apply(group) | Event::Delete(group) => {
                    watched.with_keeper(group.namespace(), group.name())
                }
                Event::InitDone => watched.groups.state(),
                Event::Init | Event::InitApply(_) => Vec::new(),
            }
        });
        due.boxed()
    }

    fn objects<K>(&self, config: Config, is_shared: bool) -> Due
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + Send + 'static,
    {
        let watched = self.watched.clone();
        let due = self.events(self.api::<PartialObjectMeta<K>>(), config).map(move |event| match event {
            Event::Apply(object) | Event::Delete(object) => watched.concerned_by(&object.metadata, is_shared),
            // An object may have been deleted while the watch was interrupted.
            Event::InitDone => watched.groups.state(),
            Event::Init | Event::InitApply(_) => Vec::new(),
        });
        due.boxed()
    }

    /// As [`Self::objects`], for a kind whose objects must be found after the spec has stopped naming them.
    fn listed<K>(&self, config: Config, mut store: Writer<PartialObjectMeta<K>>) -> Due
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + Send + Sync + 'static,
    {
        let watched = self.watched.clone();
        let due = self.events(self.api::<PartialObjectMeta<K>>(), config).map(move |event| {
            let event = event.modify(|object| trim(&mut object.metadata));
            store.apply_watcher_event(&event);
            match event {
                Event::Apply(object) | Event::Delete(object) => watched.concerned_by(&object.metadata, false),
                Event::InitDone => watched.groups.state(),
                Event::Init | Event::InitApply(_) => Vec::new(),
            }
        });
        due.boxed()
    }

    fn records(&self, mut store: Writer<RedisBackup>) -> Due {
        let watched = self.watched.clone();
        let due = self.events(self.api::<RedisBackup>(), Config::default()).map(move |event| {
            let event = event.modify(|backup| trim(&mut backup.metadata));
            store.apply_watcher_event(&event);
            match event {
                Event::Apply(backup) | Event::Delete(backup) => {
                    watched.groups.state_filter(|group| concerns(&backup, group))
                }
                Event::InitDone => {
                    watched.has_records.store(true, Ordering::Relaxed);
                    watched.groups.state()
                }
                Event::Init | Event::InitApply(_) => Vec::new(),
            }
        });
        due.boxed()
    }

    /// A node that is lost changes its Pods. So a node concerns only groups that wait for a free one, or
    /// whose only instance must leave it.
    fn nodes(&self, mut store: Writer<Node>) -> Due {
        let watched = self.watched.clone();
        let due = self.events(Api::<Node>::all(self.client.clone()), Config::default()).map(move |event| {
            let event = event.modify(trim_node);
            let is_news = match &event {
                Event::Apply(node) => {
                    let before = watched.nodes.get(&ObjectRef::from_obj(node));
                    before.is_none_or(|before| {
                        before.spec != node.spec || is_ready_node(&before) != is_ready_node(node)
                    })
                }
                Event::Delete(_) | Event::InitDone => true,
                Event::Init | Event::InitApply(_) => false,
            };
            store.apply_watcher_event(&event);
            let is_first = matches!(event, Event::InitDone);
            watched
                .groups
                .state_filter(|group| is_first || is_news && (may_spread(group) || group.spec.replicas == 1))
        });
        due.boxed()
    }
}

/// Whether two of its instances, or most members of its fleet, share a node.
fn may_spread(group: &RedisGroup) -> bool {
    let nodes: BTreeSet<&str> =
        group.status.instances.iter().map(|instance| instance.node.as_str()).collect();
    nodes.len() < group.status.instances.len() || group.status.get(Kind::Spread).is_some()
}

/// What a change by the user changes.
fn summary(group: &RedisGroup) -> (&str, Option<i64>, Option<&BTreeMap<String, String>>) {
    (group.uid(), group.metadata.generation, group.metadata.annotations.as_ref())
}

fn trim(metadata: &mut ObjectMeta) {
    metadata.managed_fields = None;
    metadata.annotations.iter_mut().for_each(|all| drop(all.remove(LAST_APPLIED)));
}

/// Keeps what decides whether a Pod can run there, and where clients reach it.
fn trim_node(node: &mut Node) {
    (node.metadata.managed_fields, node.metadata.annotations) = (None, None);
    let NodeSpec { taints, unschedulable, .. } = node.spec.take().unwrap_or_default();
    node.spec = Some(NodeSpec { taints, unschedulable, ..NodeSpec::default() });
    let NodeStatus { conditions, addresses, .. } = node.status.take().unwrap_or_default();
    let mut conditions = conditions.unwrap_or_default();
    conditions.retain(|condition| condition.type_ == "Ready");
    node.status = Some(NodeStatus { conditions: Some(conditions), addresses, ..NodeStatus::default() });
}
