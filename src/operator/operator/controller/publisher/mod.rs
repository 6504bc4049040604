//! Carries out `spec.publishPods`. Each such group has a task, so no reconcile waits for a hash.

mod hashes;
mod pods;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::stream::{self, Stream};
use kube::runtime::reflector::ObjectRef;
use kube::{Api, Client};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

use self::hashes::{Failure, Hashes, LIFETIME};
use self::pods::Watch;
use super::watches::{GroupKey, Watched};
use crate::operator::plan::{Contact, Fields, Obstacle, Publication, Server, further_fields};
use crate::operator::types::RedisGroup;
use crate::types::conditions::Reason;

/// Age at which a hash is written again.
const RENEWAL: Duration = Duration::from_secs(LIFETIME / 3);
/// Hashes of this age are renewed together with the oldest.
const EARLY_RENEWAL: Duration = Duration::from_secs(LIFETIME / 4);
/// The wait after a failure, unless a Pod or the group changes.
const RETRY: Duration = Duration::from_secs(1);
/// A failure is reported when it has lasted so long. Each failover causes a short one.
const PATIENCE: Duration = Duration::from_secs(5);
/// Most hashes that are renewed, and most events that are read, before the other gets its turn.
const BATCH: usize = 100;
/// Most groups that wait for a new condition. Further tasks wait until there is room.
const MOST_DUE: usize = 64;

/// `None` until the first attempt has ended.
type Outcome = Option<Result<(), Obstacle>>;

/// Dropping it ends the task.
struct Handle {
    publication: Publication,
    servers: watch::Sender<Arc<[Server]>>,
    outcome: watch::Receiver<Outcome>,
}

/// The tasks of all groups.
pub(super) struct Publishers {
    client: Client,
    watched: Watched,
    handles: Mutex<BTreeMap<GroupKey, Handle>>,
    due: mpsc::Sender<ObjectRef<RedisGroup>>,
}

impl Publishers {
    /// The stream has the groups whose outcome has changed.
    pub(super) fn new(
        client: Client,
        watched: Watched,
    ) -> (Self, impl Stream<Item = ObjectRef<RedisGroup>> + Send) {
        let (due, mut changed) = mpsc::channel(MOST_DUE);
        let publishers = Self { client, watched, handles: Mutex::default(), due };
        (publishers, stream::poll_fn(move |cx| changed.poll_recv(cx)))
    }

    fn handles(&self) -> MutexGuard<'_, BTreeMap<GroupKey, Handle>> {
        self.handles.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// How the last attempts to write this publication have ended.
    pub(super) fn outcome(&self, group: &RedisGroup, publication: &Publication) -> Outcome {
        let handles = self.handles();
        handles
            .get(&GroupKey::of(group))
            .filter(|own| own.publication == *publication)?
            .outcome
            .borrow()
            .clone()
    }

    /// Starts or ends the task of a group, or tells it the present servers.
    pub(super) fn follow(&self, group: &RedisGroup, publication: Option<Publication>, contact: Contact) {
        let (key, mut handles) = (GroupKey::of(group), self.handles());
        // The task of a deleted group ends by itself.
        handles.retain(|_, handle| !handle.servers.is_closed());
        let Some(publication) = publication else { return drop(handles.remove(&key)) };
        let servers: Arc<[Server]> = contact.servers.into_iter().map(Server::for_publisher).collect();
        if let Some(handle) = handles.get(&key).filter(|known| known.publication == publication) {
            return drop(handle.servers.send_replace(servers));
        }
        let ((servers, news), (report, outcome)) = (watch::channel(servers), watch::channel(None));
        let task = Task {
            key: key.clone(),
            prefix: publication.prefix.clone(),
            watch: Watch::new(Api::namespaced(self.client.clone(), group.namespace()), &publication.selector),
            watched: self.watched.clone(),
            hashes: Hashes::default(),
            written: BTreeMap::new(),
        };
        tokio::spawn(task.run(news, report, self.due.clone()));
        handles.insert(key, Handle { publication, servers, outcome });
    }
}

/// The last write of a Pod's hash.
struct Written {
    /// `None` if it is unknown whether the write has arrived.
    fields: Option<Fields>,
    at: Instant,
    /// Whether the key had a value of another program.
    is_taken: bool,
}

struct Task {
    key: GroupKey,
    prefix: String,
    watch: Watch,
    watched: Watched,
    hashes: Hashes,
    /// By the names of the Pods.
    written: BTreeMap<String, Written>,
}

impl Task {
    async fn run(
        mut self,
        mut news: watch::Receiver<Arc<[Server]>>,
        report: watch::Sender<Outcome>,
        due: mpsc::Sender<ObjectRef<RedisGroup>>,
    ) {
        let mut failing_since = None;
        while self.key.exists(&self.watched.groups) && news.has_changed().is_ok() {
            let servers = Arc::clone(&news.borrow_and_update());
            let is_current = self.watch.listed.is_current;
            // Without a watch the hashes expire, because they may be wrong.
            let failure = if is_current { self.write(&servers).await } else { None };
            let renewal = self.written.values().map(|written| written.at + RENEWAL).min();
            let now = Instant::now();
            let wake =
                if failure.is_some() || !is_current { now + RETRY } else { renewal.unwrap_or(now + RENEWAL) };
            let outcome = match failure.or_else(|| self.watch.listed.obstacle()).or_else(|| self.taken()) {
                Some(obstacle) => {
                    (now >= *failing_since.get_or_insert(now) + PATIENCE).then_some(Err(obstacle))
                }
                None if is_current => {
                    failing_since = None;
                    Some(Ok(()))
                }
                None => None,
            };
            let wake = failing_since
                .map(|since| since + PATIENCE)
                .filter(|end| *end > now)
                .map_or(wake, |end| end.min(wake));
            if outcome.is_some() && report.send_replace(outcome.clone()) != outcome {
                // It fails only while the operator ends.
                drop(due.send(self.key.reference()).await);
            }
            tokio::select! {
                _ = news.changed() => {}
                () = self.watch.advance() => {}
                () = sleep_until(wake) => {}
            }
            for _ in 0..BATCH {
                if self.watch.advance().now_or_never().is_none() {
                    break;
                }
            }
        }
    }

    /// The hashes that differ from their Pods, and then some that must be renewed. A deleted Pod has no fields.
    fn pending(&self, servers: &[Server]) -> Vec<(String, Fields)> {
        let (now, pods) = (Instant::now(), &self.watch.listed.pods);
        let deleted = self.written.keys().filter(|name| !pods.contains_key(*name));
        let mut changed: Vec<_> = deleted.map(|name| (name.clone(), Fields::new())).collect();
        let mut old = Vec::new();
        for (name, own) in pods {
            let node = own.get("node").and_then(|node| self.watched.node(node));
            let mut fields =
                further_fields(node.as_deref(), servers.iter().find(|one| one.login.pod == *name));
            fields.extend(own.clone());
            match self.written.get(name).filter(|written| written.fields.as_ref() == Some(&fields)) {
                None => changed.push((name.clone(), fields)),
                Some(written) if now >= written.at + EARLY_RENEWAL && old.len() < BATCH => {
                    old.push((name.clone(), fields));
                }
                Some(_) => {}
            }
        }
        changed.extend(old);
        changed
    }

    /// Writes what is pending, and returns the first failure. A server that fails is not asked again in this round.
    async fn write(&mut self, servers: &Arc<[Server]>) -> Option<Obstacle> {
        if self.hashes.follow(Arc::clone(servers)) {
            self.written.values_mut().for_each(|written| written.fields = None);
        }
        self.written.retain(|_, written| written.at.elapsed().as_secs() < LIFETIME);
        let (mut first, mut failed) = (None, BTreeSet::new());
        for (name, fields) in self.pending(servers) {
            let key = format!("{}{name}", self.prefix);
            if failed.contains(self.hashes.first_address(&key).unwrap_or_default()) {
                continue;
            }
            let is_taken = match self.hashes.write(&key, &fields).await {
                Ok(()) => false,
                Err(Failure::Taken) => true,
                Err(Failure::Server(address, obstacle)) => {
                    self.written.entry(name).and_modify(|written| written.fields = None);
                    failed.insert(address);
                    first.get_or_insert(obstacle);
                    continue;
                }
            };
            if fields.is_empty() {
                self.written.remove(&name);
            } else {
                self.written.insert(name, Written { fields: Some(fields), at: Instant::now(), is_taken });
            }
        }
        first
    }

    fn taken(&self) -> Option<Obstacle> {
        let (name, _) = self.written.iter().find(|(_, written)| written.is_taken)?;
        let message = format!(
            "The key '{}{name}' has a value that the operator didn't write, and stays unchanged. Delete it, or choose \
             another prefix",
            self.prefix
        );
        Some(Obstacle { reason: Reason::KeyTaken, message })
    }
}
