//! The watched objects, and the queue of their versions that wait for the database. It does no IO, and never waits.
//!
//! A full queue keeps what it has and takes nothing more. When it is empty again, it gets all objects that exist.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use kube::api::DynamicObject;
use kube::runtime::watcher::Event;

use super::compare::{self, Moment};
use super::objects::{Backup, Group, Instance};
use super::rows::InstanceRow;
use crate::operator::types::RedisBackup;

/// The queue's limit in bytes: about 8,000 changes of usual groups.
pub(super) const CAPACITY: usize = 32 << 20;
/// The size of an item in memory without its long texts, roughly.
const ITEM: usize = 2048;

/// One item of the queue.
#[derive(Clone, Debug)]
pub(super) enum Seen {
    Group(Arc<Group>, Moment),
    Deleted(Arc<Group>, Moment),
    Instance(Arc<InstanceRow>),
    Backup(Arc<Backup>),
    Groups(Arc<Existing>),
    Instances(Arc<Existing>),
}

/// All objects of one kind. The rows of others are closed.
#[derive(Debug)]
pub(super) struct Existing {
    pub(super) uids: BTreeSet<String>,
    /// An object that another recorder has seen after this time may be missing.
    pub(super) since: i64,
    pub(super) at: i64,
}

/// The state of one watch.
#[derive(Debug, Default)]
struct Watch {
    /// The list in progress: when it began, and its uids so far.
    listing: Option<(i64, BTreeSet<String>)>,
    /// The objects are complete up to this time. `None` before the first list.
    known_at: Option<i64>,
    /// Why it fails. It ends with the next list.
    problem: Option<String>,
}

/// What an event of a watch means.
enum Step<K> {
    Nothing,
    Exists(K, Moment),
    Deleted(K),
    Listed(Existing),
}

impl Watch {
    fn step<K: kube::Resource>(&mut self, event: Event<K>, at: i64) -> Step<K> {
        match event {
            Event::Init => {
                self.listing = Some((at, BTreeSet::new()));
                Step::Nothing
            }
            Event::InitApply(object) => {
                if let Some((_, uids)) = &mut self.listing {
                    uids.extend(object.meta().uid.clone());
                }
                Step::Exists(object, Moment { at, is_live: false })
            }
            Event::InitDone => {
                let Some((since, uids)) = self.listing.take() else { return Step::Nothing };
                (self.known_at, self.problem) = (Some(since), None);
                Step::Listed(Existing { uids, since, at })
            }
            Event::Apply(object) => {
                self.known_at = Some(at);
                Step::Exists(object, Moment { at, is_live: true })
            }
            Event::Delete(object) => {
                self.known_at = Some(at);
                Step::Deleted(object)
            }
        }
    }
}

/// The kinds that are watched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Watched {
    Groups,
    Pods,
    Backups,
}

impl Watched {
    pub(super) const fn plural(self) -> &'static str {
        match self {
            Self::Groups => "RedisGroups",
            Self::Pods => "Pods",
            Self::Backups => "RedisBackups",
        }
    }
}

#[derive(Debug)]
struct Queue {
    /// With the bytes that each counts for.
    items: VecDeque<(Seen, usize)>,
    free: usize,
    dropped: u64,
}

impl Queue {
    fn push(&mut self, seen: Seen) {
        let bytes = ITEM
            + match &seen {
                Seen::Group(group, _) | Seen::Deleted(group, _) => group.bytes(),
                Seen::Groups(all) | Seen::Instances(all) => 80 * all.uids.len(),
                Seen::Instance(_) | Seen::Backup(_) => 0,
            };
        // After a dropped version the next one would look like a single change.
        if self.dropped > 0 || bytes > self.free {
            self.dropped += 1;
        } else {
            self.free -= bytes;
            self.items.push_back((seen, bytes));
        }
    }
}

/// A namespace and the name of a group.
type GroupId = (String, String);
/// A Pod, and the row that the queue last got for it.
type KnownPod = (Instance, Option<Arc<InstanceRow>>);

#[derive(Debug)]
pub(super) struct World {
    /// With the time at which the version arrived.
    groups: BTreeMap<GroupId, (Arc<Group>, i64)>,
    /// By their group and their uid.
    pods: BTreeMap<GroupId, BTreeMap<String, KnownPod>>,
    backups: BTreeMap<String, Arc<Backup>>,
    /// In the order of [`Watched`].
    watches: [Watch; 3],
    queue: Queue,
    needs_all: bool,
}

impl World {
    pub(super) fn new(capacity: usize) -> Self {
        Self {
            groups: BTreeMap::new(),
            pods: BTreeMap::new(),
            backups: BTreeMap::new(),
            watches: Default::default(),
            queue: Queue { items: VecDeque::new(), free: capacity, dropped: 0 },
            needs_all: false,
        }
    }

    pub(super) fn on_group(&mut self, event: Event<DynamicObject>, at: i64) {
        match self.watches[Watched::Groups as usize].step(event, at) {
            Step::Nothing => {}
            Step::Exists(object, moment) => {
                let group = Arc::new(Group::of(&object));
                let id = group.id();
                let known = self.groups.get(&id).filter(|(known, _)| known.is_like(&group));
                let since = known.map(|(_, since)| *since);
                if since.is_none() {
                    self.queue.push(Seen::Group(group.clone(), moment));
                }
                for pod in self.pods.get_mut(&id).into_iter().flat_map(BTreeMap::values_mut) {
                    update(pod, &group, &mut self.queue);
                }
                self.groups.insert(id, (group, since.unwrap_or(at)));
            }
            Step::Deleted(object) => {
                let group = Arc::new(Group::of(&object));
                self.groups.remove(&group.id());
                self.queue.push(Seen::Deleted(group, Moment { at, is_live: true }));
            }
            Step::Listed(all) => {
                self.groups.retain(|_, (group, _)| all.uids.contains(&group.row.uid));
                self.queue.push(Seen::Groups(Arc::new(all)));
            }
        }
    }

    pub(super) fn on_pod(&mut self, event: Event<Pod>, at: i64) {
        let id = |instance: &Instance| (instance.row.namespace.clone(), instance.row.group_name.clone());
        match self.watches[Watched::Pods as usize].step(event, at) {
            Step::Nothing => {}
            Step::Exists(pod, _) => {
                let instance = Instance::of(&pod, at);
                let (id, uid) = (id(&instance), instance.row.uid.clone());
                let pods = self.pods.entry(id.clone()).or_default();
                let mut pod = (instance, pods.remove(&uid).and_then(|(_, row)| row));
                if let Some((group, _)) = self.groups.get(&id) {
                    update(&mut pod, group, &mut self.queue);
                }
                pods.insert(uid, pod);
            }
            Step::Deleted(pod) => {
                let instance = Instance::of(&pod, at);
                let id = id(&instance);
                let Some(pods) = self.pods.get_mut(&id) else { return };
                if let Some((_, Some(row))) = pods.remove(&instance.row.uid) {
                    self.queue
                        .push(Seen::Instance(Arc::new(InstanceRow { ended_at: Some(at), ..(*row).clone() })));
                }
                if pods.is_empty() {
                    self.pods.remove(&id);
                }
            }
            Step::Listed(all) => {
                self.pods.retain(|_, pods| {
                    pods.retain(|uid, _| all.uids.contains(uid));
                    !pods.is_empty()
                });
                self.queue.push(Seen::Instances(Arc::new(all)));
            }
        }
    }

    pub(super) fn on_backup(&mut self, event: Event<RedisBackup>, at: i64) {
        let uid = |object: &RedisBackup| object.metadata.uid.clone().unwrap_or_default();
        match self.watches[Watched::Backups as usize].step(event, at) {
            Step::Nothing => {}
            Step::Exists(object, _) => {
                let id = (object.metadata.namespace.clone().unwrap_or_default(), object.spec.group.clone());
                let backup = Backup::of(&object, self.groups.get(&id).map(|(group, _)| &**group));
                if let Some(backup) = backup.map(Arc::new)
                    && self.backups.insert(uid(&object), backup.clone()).is_none_or(|known| known != backup)
                {
                    self.queue.push(Seen::Backup(backup));
                }
            }
            Step::Deleted(object) => drop(self.backups.remove(&uid(&object))),
            Step::Listed(all) => self.backups.retain(|uid, _| all.uids.contains(uid)),
        }
    }

    /// Notes that a watch has failed. Returns whether the reason is new.
    pub(super) fn on_error(&mut self, kind: Watched, problem: &str) -> bool {
        self.watches[kind as usize].problem.replace(problem.to_owned()).as_deref() != Some(problem)
    }

    pub(super) const fn has_groups(&self) -> bool {
        self.watches[Watched::Groups as usize].known_at.is_some()
    }

    /// Why a watch fails.
    pub(super) fn problem(&self) -> Option<&str> {
        self.watches.iter().find_map(|watch| watch.problem.as_deref())
    }

    /// Whether the records are complete when the first `count` items are written.
    pub(super) fn is_current_after(&self, count: usize) -> bool {
        let works =
            |watch: &Watch| watch.known_at.is_some() && watch.listing.is_none() && watch.problem.is_none();
        self.queue.items.len() == count && !self.is_behind() && self.watches.iter().all(works)
    }

    const fn is_behind(&self) -> bool {
        self.needs_all || self.queue.dropped > 0
    }

    pub(super) fn has_work(&self) -> bool {
        !self.queue.items.is_empty() || self.is_behind()
    }

    /// After the queue, all objects are written again: the database may have lost rows.
    pub(super) const fn write_all(&mut self) {
        self.needs_all = true;
    }

    /// Puts all objects into an empty queue if the database may lack some. Returns the number of dropped versions.
    pub(super) fn catch_up(&mut self, at: i64) -> u64 {
        if !self.queue.items.is_empty() || !self.is_behind() {
            return 0;
        }
        let existing = |kind: Watched, uids| {
            Some(Arc::new(Existing { uids, since: self.watches[kind as usize].known_at?, at }))
        };
        let (groups, pods) = (|| self.groups.values(), || self.pods.values().flatten());
        let all = groups()
            .map(|(group, at)| Seen::Group(group.clone(), Moment { at: *at, is_live: false }))
            .chain(
                existing(Watched::Groups, groups().map(|(group, _)| group.row.uid.clone()).collect())
                    .map(Seen::Groups),
            )
            .chain(pods().filter_map(|(_, (_, row))| row.clone().map(Seen::Instance)))
            .chain(existing(Watched::Pods, pods().map(|(uid, _)| uid.clone()).collect()).map(Seen::Instances))
            .chain(self.backups.values().cloned().map(Seen::Backup));
        // They share their memory with the watched objects, so they leave the queue's room to new versions.
        self.queue.items = all.map(|seen| (seen, 0)).collect();
        self.needs_all = false;
        std::mem::take(&mut self.queue.dropped)
    }

    /// The first items of the queue. They stay in it until [`Self::written`].
    pub(super) fn first(&self, most: usize) -> Vec<Seen> {
        self.queue.items.iter().take(most).map(|(seen, _)| seen.clone()).collect()
    }

    pub(super) fn written(&mut self, count: usize) {
        self.queue.free += self.queue.items.drain(..count).map(|(_, bytes)| bytes).sum::<usize>();
    }
}

/// Queues the row of a Pod if it has changed.
fn update((instance, known): &mut KnownPod, group: &Group, queue: &mut Queue) {
    let new = instance
        .row_in(group)
        .filter(|new| known.as_ref().is_none_or(|known| known.group_uid == new.group_uid));
    if let Some(row) = new.and_then(|new| compare::instance(known.as_deref(), &new)) {
        queue.push(Seen::Instance(known.insert(Arc::new(row)).clone()));
    }
}
