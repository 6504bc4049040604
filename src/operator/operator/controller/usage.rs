//! The memory and the commands of each group during the last hour, and the load of its instances.
//!
//! A group at rest isn't reconciled, so a loop of its own asks the instances that the last reconcile has named. It
//! requests a reconcile when a primary may refuse writes, or the group needs another size.

mod autoscale;
mod forecast;
mod instance;
mod logins;
mod reading;

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::stream::{self, FuturesUnordered, StreamExt as _};
use kube::runtime::reflector::{ObjectRef, Store};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use self::autoscale::Autoscale;
use self::forecast::{Ceiling, Trend};
use self::instance::{FRESH, History};
use self::logins::Logins;
use self::reading::Reading;
use super::servers::connect;
use super::watches::GroupKey;
use crate::operator::insight::{GroupLoad, SecretKey};
use crate::operator::plan::{Contact, Inquiry};
use crate::operator::scaling::{self, Situation};
use crate::operator::types::{Condition, GroupStatus, RedisGroup};
use crate::types::conditions::Kind;

/// Time between two samples of a group, and after a failed attempt.
const INTERVAL: Duration = Duration::from_secs(30);
const RETRY: Duration = Duration::from_secs(10);
/// How often the loop looks for groups that are due.
const TICK: Duration = Duration::from_secs(1);
/// Timeout for all instances of a group together.
const LIMIT: Duration = Duration::from_secs(10);
/// Most groups that are asked at the same time, and most instances of each.
pub(super) const MOST_GROUPS: usize = 32;
const MOST_INSTANCES: usize = 8;
/// How long a sample is kept, in milliseconds.
const KEPT: i64 = 3_600_000;
/// Most samples of a group, whatever the clock does.
const MOST_SAMPLES: usize = 120;
/// Most samples of all instances together, about 3 MiB. Beyond 500 instances each has less than an hour.
const ALL_SAMPLES: usize = 500 * MOST_SAMPLES;

/// The readings of instances with their times, by the names of their Pods.
type Replies<'a> = BTreeMap<&'a str, (i64, Reading)>;

/// Sums over the primaries.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
struct Sample {
    /// Milliseconds since 1970.
    at: i64,
    /// `used_memory`, in bytes.
    memory: u64,
    /// `maxmemory`, in bytes. `None` if a primary has none.
    limit: Option<u64>,
    /// Commands per second.
    operations: u64,
}

#[derive(Default)]
struct Series {
    logins: Arc<Logins>,
    /// `None`: at once.
    due: Option<Instant>,
    /// The readings of the last sample.
    last: Vec<Reading>,
    samples: VecDeque<Sample>,
    trend: Trend,
    /// By the names of their Pods.
    instances: BTreeMap<String, Box<History>>,
    autoscale: Option<Box<Autoscale>>,
}

impl Series {
    fn add(&mut self, at: i64, readings: Vec<Reading>) {
        let elapsed = self.samples.back().and_then(|last| u64::try_from(at - last.at).ok());
        let rate = |new: &Reading| {
            let old = self.last.iter().find(|old| old.run_id == new.run_id)?;
            new.commands.checked_sub(old.commands)?.saturating_mul(1000).checked_div(elapsed?)
        };
        let sum = |part: &dyn Fn(&Reading) -> u64| readings.iter().map(part).fold(0, u64::saturating_add);
        let sample = Sample {
            at,
            memory: sum(&|one| one.memory),
            limit: readings.iter().all(|one| one.maxmemory > 0).then(|| sum(&|one| one.maxmemory)),
            operations: sum(&|one| rate(one).unwrap_or(one.rate)),
        };
        self.samples.retain(|old| old.at < at);
        if self.samples.len() == MOST_SAMPLES {
            self.samples.pop_front();
        }
        self.samples.push_back(sample);
        self.trend.add(at, &readings);
        self.last = readings;
    }

    /// An instance that is gone keeps its samples for an hour, because its Pod may return.
    fn add_instances(&mut self, now: i64, mut replies: Replies<'_>, most: usize) {
        for name in replies.keys() {
            self.instances.entry((*name).to_owned()).or_default();
        }
        self.instances.retain(|name, history| {
            history.add(replies.remove(name.as_str()), most);
            history.samples.back().is_some_and(|sample| now - sample.at <= KEPT)
        });
    }
}

/// The samples of all groups.
#[derive(Default)]
pub(super) struct Usage {
    groups: Mutex<BTreeMap<GroupKey, Series>>,
    /// How many instances have samples.
    instances: AtomicUsize,
}

impl Usage {
    fn all(&self) -> MutexGuard<'_, BTreeMap<GroupKey, Series>> {
        self.groups.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes which instances a group has now.
    pub(super) fn follow(&self, group: &RedisGroup, contact: &Contact) {
        let mut all = self.all();
        let series = all.entry(GroupKey::of(group)).or_default();
        series.logins = Arc::new(Logins::of(contact));
        if series.samples.is_empty() {
            series.due = None;
        }
    }

    /// Notes what the next samples are judged by. Without a situation, the earlier ones are forgotten.
    pub(super) fn follow_size(&self, group: &RedisGroup, situation: Option<Situation>, status: &GroupStatus) {
        let mut all = self.all();
        let own = &mut all.entry(GroupKey::of(group)).or_default().autoscale;
        let history = own.take().map(|known| known.history).unwrap_or_default();
        let reason = status.get(Kind::CanGrow).and_then(Condition::reason);
        let situation = situation.filter(|_| group.spec.autoscale.is_some());
        *own = situation.map(|situation| Box::new(Autoscale { situation, reason, history }));
    }

    /// The load from which the size of a group is decided.
    pub(super) fn for_size(&self, group: &RedisGroup) -> scaling::History {
        let history = |series: &Series| Some(series.autoscale.as_ref()?.history.clone());
        self.all().get(&GroupKey::of(group)).and_then(history).unwrap_or_default()
    }

    /// Takes the samples, and sends the groups that need a reconcile to `due`. Never returns.
    pub(super) async fn run(&self, groups: &Store<RedisGroup>, due: &mpsc::Sender<ObjectRef<RedisGroup>>) {
        let growing = || {
            let is_growing =
                |(key, series): &(&GroupKey, &Series)| series.autoscale.is_some() && key.exists(groups);
            self.all().iter().filter(is_growing).map(|(key, _)| key.clone()).collect()
        };
        // Each has its own queue, so that replicas that hang delay no growth.
        tokio::join!(
            repeat(TICK, || self.take_due(groups), async |key| self.sample(key).await, due),
            repeat(autoscale::INTERVAL, growing, async |key| self.sample_for_size(key).await, due),
        );
    }

    /// The groups that are due. Forgets those that are deleted.
    fn take_due(&self, groups: &Store<RedisGroup>) -> VecDeque<GroupKey> {
        let (now, mut due) = (Instant::now(), VecDeque::new());
        self.all().retain(|key, series| {
            if series.due.is_some_and(|due| due > now) {
                return true;
            }
            series.due = Some(now + INTERVAL);
            let exists = key.exists(groups);
            due.extend(exists.then(|| key.clone()));
            exists
        });
        self.instances
            .store(self.all().values().map(|series| series.instances.len()).sum(), Ordering::Relaxed);
        due
    }

    /// Returns whether a primary may refuse writes.
    async fn sample(&self, key: GroupKey) -> bool {
        let Some(logins) = self.logins(&key) else { return false };
        let replies = read_first(&logins, usize::MAX, LIMIT).await;
        let (times, readings) = of_primaries(&logins, &replies);
        let may_refuse_writes = readings.iter().any(|reading| reading.may_refuse_writes);
        let most = (ALL_SAMPLES / self.instances.load(Ordering::Relaxed).max(1)).clamp(1, MOST_SAMPLES);
        let mut all = self.all();
        let Some(series) = all.get_mut(&key) else { return false };
        series.add_instances(jiff::Timestamp::now().as_millisecond(), replies, most);
        match times.into_iter().max().filter(|_| readings.len() == logins.primaries) {
            Some(at) => {
                series.add(at, readings);
                series.due = series.due.or(Some(Instant::now() + INTERVAL));
            }
            None => series.due = series.due.min(Some(Instant::now() + RETRY)),
        }
        may_refuse_writes
    }

    /// Returns whether the decision about the size has changed.
    async fn sample_for_size(&self, key: GroupKey) -> bool {
        let Some(logins) = self.logins(&key) else { return false };
        let (_, readings) =
            of_primaries(&logins, &read_first(&logins, logins.primaries, autoscale::LIMIT).await);
        let complete = Some(readings).filter(|all| !all.is_empty() && all.len() == logins.primaries);
        let mut all = self.all();
        let own = all.get_mut(&key).and_then(|series| series.autoscale.as_mut());
        own.is_some_and(|own| own.add(jiff::Timestamp::now(), complete))
    }

    fn logins(&self, key: &GroupKey) -> Option<Arc<Logins>> {
        self.all().get(key).map(|series| Arc::clone(&series.logins))
    }

    /// What the group's Secret has, and the login of an instance with that password if the instance runs.
    pub(super) fn default_user(&self, key: &GroupKey, pod: &str) -> Option<(SecretKey, Option<Inquiry>)> {
        let logins = self.logins(key)?;
        let secret = logins.secret.clone()?;
        let login = logins.get(pod).map(|own| Inquiry {
            user: None,
            passwords: vec![secret.password.clone()],
            ..own
        });
        Some((secret, login))
    }

    /// The body of `GET /load/NAMESPACE/NAME`, with the samples of the instance `pod`.
    pub(super) fn load(&self, now: i64, group: &RedisGroup, pod: &str) -> GroupLoad {
        let (all, unknown) = (self.all(), Box::default());
        let Some(series) = all.get(&GroupKey::of(group)) else { return GroupLoad::default() };
        let history = |name: &str| series.instances.get(name).unwrap_or(&unknown);
        let newest = series.samples.back().filter(|sample| now - sample.at <= FRESH);
        GroupLoad {
            instances: series.logins.names().map(|name| history(name).load(name, now)).collect(),
            samples: history(pod).samples.iter().filter(|sample| now - sample.at <= KEPT).copied().collect(),
            forecast: newest
                .and_then(|sample| series.trend.forecast(sample.at, &series.last, Ceiling::of(&group.spec))),
            problem: None,
        }
    }

    /// The body of `GET /usage`. `now` is in milliseconds since 1970.
    pub(super) fn newest(&self, now: i64, exists: impl Fn(&GroupKey) -> bool) -> Value {
        let fresh = |(key, series): (&GroupKey, &Series)| {
            Some((key.clone(), *series.samples.back().filter(|sample| now - sample.at <= FRESH)?))
        };
        // The event loop must not wait for the lock while the text is written.
        let samples: Vec<(GroupKey, Sample)> = self.all().iter().filter_map(fresh).collect();
        let entry = |(key, sample): (GroupKey, Sample)| {
            let mut entry = json!(sample);
            (entry["namespace"], entry["name"], entry["uid"]) =
                (key.namespace.into(), key.name.into(), key.uid.into());
            entry
        };
        json!({"groups": samples.into_iter().filter(|(key, _)| exists(key)).map(entry).collect::<Vec<_>>()})
    }

    /// The body of `GET /usage/NAMESPACE/NAME`.
    pub(super) fn history(&self, now: i64, key: &GroupKey) -> Value {
        let mut samples = self.all().get(key).map(|series| series.samples.clone()).unwrap_or_default();
        samples.retain(|sample| now - sample.at <= KEPT);
        json!({"uid": key.uid, "samples": samples})
    }
}

/// Samples the groups that `next` names at each tick, and sends those for which `sample` is true to `due`. Never returns.
async fn repeat(
    tick: Duration,
    next: impl Fn() -> VecDeque<GroupKey>,
    sample: impl AsyncFn(GroupKey) -> bool,
    due: &mpsc::Sender<ObjectRef<RedisGroup>>,
) {
    let (mut waiting, mut running) = (VecDeque::<GroupKey>::new(), FuturesUnordered::new());
    let (mut ticks, sample) = (interval(tick), &sample);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            Some(()) = running.next() => {}
            _ = ticks.tick(), if waiting.is_empty() => waiting = next(),
        }
        while running.len() < MOST_GROUPS
            && let Some(key) = waiting.pop_front()
        {
            running.push(async move {
                if sample(key.clone()).await {
                    // If the queue is full, the next sample tries again.
                    let _ = due.try_send(key.reference());
                }
            });
        }
    }
}

/// Asks at most `count` instances. The primaries come first, so replicas that hang cost no sample of the group.
async fn read_first(logins: &Logins, count: usize, limit: Duration) -> Replies<'_> {
    let replies = stream::iter(logins.names().take(count)).map(|pod| read(logins, pod));
    replies.buffer_unordered(MOST_INSTANCES).take_until(sleep(limit)).flat_map(stream::iter).collect().await
}

/// The times and the readings of the primaries that still have this role.
fn of_primaries(logins: &Logins, replies: &Replies<'_>) -> (Vec<i64>, Vec<Reading>) {
    let primaries = logins.names().take(logins.primaries).filter_map(|pod| replies.get(pod));
    primaries.filter(|(_, one)| one.is_primary).cloned().unzip()
}

/// The connection isn't kept: a thousand groups would need as many file descriptors.
async fn read<'a>(logins: &Logins, pod: &'a str) -> Option<(&'a str, (i64, Reading))> {
    let reply = connect(&logins.get(pod)?).await.ok()?.ask(&["INFO"]).await.ok()?;
    Some((pod, (jiff::Timestamp::now().as_millisecond(), Reading::parse(reply.text()?)?)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operator::controller::servers::tests::listen;
    use crate::operator::plan::Server;

    fn info(role: &str, run_id: &str, limit: u64, commands: u64) -> String {
        format!(
            "run_id:{run_id}\r\nrole:{role}\r\nused_memory:100\r\nmaxmemory:{limit}\r\n\
             total_commands_processed:{commands}\r\ninstantaneous_ops_per_sec:7\r\n"
        )
    }

    fn primary(run_id: &str, limit: u64, commands: u64) -> Reading {
        Reading::parse(&info("master", run_id, limit, commands)).unwrap()
    }

    #[test]
    fn a_sample_adds_up_the_primaries_and_survives_their_restarts() {
        let mut series = Series::default();
        series.add(0, vec![primary("a", 500, 1000), primary("b", 500, 9000)]);
        series.add(10_000, vec![primary("b", 500, 9500), primary("a", 500, 3000)]);
        // One has restarted, and one has got CONFIG RESETSTAT.
        series.add(20_000, vec![primary("c", 0, 99_999), primary("a", 500, 5)]);
        let sample = |at, limit, operations| Sample { at, memory: 200, limit, operations };
        assert_eq!(
            series.samples,
            [sample(0, Some(1000), 14), sample(10_000, Some(1000), 250), sample(20_000, None, 14)]
        );
    }

    #[test]
    fn old_samples_and_those_of_deleted_groups_are_not_shown() {
        let (usage, key) = (Usage::default(), GroupKey::of(&RedisGroup::default()));
        let last = 199 * 30_000;
        for at in (0..=last).step_by(30_000) {
            usage.all().entry(key.clone()).or_default().add(at, vec![primary("a", 0, 0)]);
        }
        let count = |list: &Value| list.as_array().unwrap().len();
        assert_eq!(count(&usage.history(last, &key)["samples"]), MOST_SAMPLES);
        assert_eq!(count(&usage.history(last + KEPT, &key)["samples"]), 1);
        let shown = |now, exists| count(&usage.newest(now, |_| exists)["groups"]);
        assert_eq!([shown(last + FRESH, true), shown(last + FRESH + 1, true), shown(last, false)], [1, 0, 0]);
    }

    #[tokio::test]
    async fn a_primary_that_does_not_answer_causes_a_gap_instead_of_a_partial_sum() {
        use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
        let (server, login) = listen().await;
        let (usage, key) = (Usage::default(), GroupKey::of(&RedisGroup::default()));
        let instance = |pod: &str, is_primary, port| Server {
            login: Inquiry { pod: pod.to_owned(), port, ..login.clone() },
            is_primary,
            other_copies: 0,
        };
        // The replica never answers.
        let replica = tokio::net::TcpSocket::new_v4().unwrap();
        replica.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let closed = replica.local_addr().unwrap().port();
        let servers = vec![
            instance("c", false, closed),
            instance("a", true, login.port),
            instance("b", true, login.port),
        ];
        usage.follow(&RedisGroup::default(), &Contact { servers, is_complete: true, secret: None });
        for (roles, samples, known) in
            [(["master", ""], 0, 1), (["master", "slave"], 0, 2), (["master"; 2], 1, 2)]
        {
            let serve = async {
                for role in roles {
                    let (mut stream, _) = server.accept().await.unwrap();
                    stream.read_exact(&mut [0; 14]).await.unwrap();
                    let text = info(role, "a", 0, 0);
                    let reply = if !role.is_empty() {
                        format!("${}\r\n{text}\r\n", text.len())
                    } else {
                        String::new()
                    };
                    stream.write_all(reply.as_bytes()).await.unwrap();
                }
            };
            tokio::join!(serve, usage.sample(key.clone()));
            assert_eq!(usage.all()[&key].samples.len(), samples);
            let all =
                usage.load(jiff::Timestamp::now().as_millisecond(), &RedisGroup::default(), "").instances;
            assert_eq!((all.len(), all.iter().filter_map(|one| one.latest).count()), (3, known));
        }
    }
}
