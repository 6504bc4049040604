//! Samples the primaries of the groups with `spec.autoscale`, and requests a reconcile when the decision would change.
//!
//! So such a group costs the API server nothing while it is at rest.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::stream::{self, StreamExt as _};
use jiff::Timestamp;
use kube::runtime::reflector::{ObjectRef, Store};
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::servers::connect;
use super::usage::reading::Reading;
use super::watches::GroupKey;
use crate::operator::plan::{Contact, Inquiry};
use crate::operator::scaling::{History, Primary, Situation, decide};
use crate::operator::types::{Condition, GroupStatus, RedisGroup};
use crate::types::conditions::{Kind, Reason};

const INTERVAL: Duration = Duration::from_secs(5);
/// Timeout for all primaries of a group together.
const LIMIT: Duration = Duration::from_secs(4);
/// Most groups that are asked at the same time, and most primaries of each.
const MOST_GROUPS: usize = 32;
const MOST_PRIMARIES: usize = 8;

/// A group as its last reconcile has found it.
#[derive(Default)]
struct Followed {
    /// Empty while a part of the data has no primary.
    primaries: Arc<[Inquiry]>,
    situation: Situation,
    reason: Option<Reason>,
    history: History,
}

/// Clones share their groups.
#[derive(Clone, Default)]
pub(super) struct Loads(Arc<Mutex<BTreeMap<GroupKey, Followed>>>);

impl Loads {
    fn all(&self) -> MutexGuard<'_, BTreeMap<GroupKey, Followed>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn history(&self, group: &RedisGroup) -> History {
        self.all().get(&GroupKey::of(group)).map(|own| own.history.clone()).unwrap_or_default()
    }

    /// Without a situation, the group is forgotten.
    pub(super) fn follow(
        &self,
        group: &RedisGroup,
        contact: &Contact,
        situation: Option<Situation>,
        status: &GroupStatus,
    ) {
        let (mut all, key) = (self.all(), GroupKey::of(group));
        let Some(situation) = situation.filter(|_| group.spec.autoscale.is_some()) else {
            all.remove(&key);
            return;
        };
        let primaries = contact.servers.iter().filter(|server| server.is_primary && contact.is_complete);
        let own = all.entry(key).or_default();
        own.primaries = primaries.map(|server| server.login.clone()).collect();
        (own.situation, own.reason) = (situation, status.get(Kind::CanGrow).and_then(Condition::reason));
    }

    /// Never returns.
    pub(super) async fn run(self, groups: Store<RedisGroup>, due: mpsc::Sender<ObjectRef<RedisGroup>>) {
        let mut ticks = interval(INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            self.all().retain(|key, _| key.exists(&groups));
            let keys: Vec<GroupKey> = self.all().keys().cloned().collect();
            let sample = async |key: GroupKey| {
                if self.sample(&key).await == Some(true) {
                    // If the queue is full, the next sample tries again.
                    let _ = due.try_send(key.reference());
                }
            };
            stream::iter(keys).for_each_concurrent(MOST_GROUPS, sample).await;
        }
    }

    /// Returns whether the decision has changed. `None` if the group is forgotten.
    async fn sample(&self, key: &GroupKey) -> Option<bool> {
        let primaries = Arc::clone(&self.all().get(key)?.primaries);
        let replies = stream::iter(primaries.iter()).map(read).buffer_unordered(MOST_PRIMARIES);
        let replies = timeout(LIMIT, replies.collect::<Vec<_>>()).await.unwrap_or_default();
        let (mut all, now) = (self.all(), Timestamp::now());
        let own = all.get_mut(key)?;
        if let Some(complete) = replies.into_iter().collect::<Option<Vec<_>>>().filter(|all| !all.is_empty())
        {
            own.history.add(now, complete, own.situation.range.shrink_after);
        }
        let decision = decide(&own.situation, &own.history, now);
        Some(decision.change.is_some() || own.reason != Some(decision.reason))
    }
}

/// `None` unless it answers as a primary that has loaded its data.
async fn read(primary: &Inquiry) -> Option<Primary> {
    let reply = connect(primary).await.ok()?.ask(&["INFO"]).await.ok()?;
    let Reading { run_id, is_primary, data, maxmemory, main_thread_seconds, is_cache, .. } =
        Reading::parse(reply.text()?)?;
    is_primary.then_some(Primary { run_id, data, maxmemory, cpu_seconds: main_thread_seconds, is_cache })
}
