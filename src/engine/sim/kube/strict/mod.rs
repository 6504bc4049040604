//! Strict groups with votes and with Leases, and a client that remembers every confirmed write.

mod decisions;
mod faults;
mod scenarios;

use std::collections::BTreeSet;
use std::time::Duration;

use super::run::{SIZE, without_daemons};
use super::world::{DAEMON_PORT, PORT, World};
use crate::types::ids::RunId;
use crate::types::settings::{GroupSettings, HostPort, KnownSentinel, Settings};
use crate::types::strict::Record;
use crate::types::time::Time;

const DOWN_AFTER: Duration = Duration::from_secs(1);
/// The client writes to every node at this interval.
const PACE: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Coordination {
    Votes,
    Leases,
}

/// A write that waits for WAIT.
#[derive(Debug)]
struct Open {
    id: u32,
    pod: usize,
    /// The process, its replication id, and the offset after the write.
    position: (u64, String, u64),
    at: Time,
}

#[derive(Debug)]
struct Fleet {
    world: World,
    coordination: Coordination,
    replicas: usize,
    next_id: u32,
    open: Vec<Open>,
    confirmed: BTreeSet<u32>,
    confirmed_at: Time,
    /// When the newest primary that has accepted a write got its role.
    newest: Time,
    /// The failovers that have announced that the promises are void.
    void: usize,
    /// The lines of the log that were searched for such an announcement.
    searched: usize,
}

impl Fleet {
    /// A group in which strict mode is in force.
    fn new(seed: u64, coordination: Coordination, nodes: usize, replicas: usize) -> Self {
        let (down_after, strict) = (DOWN_AFTER.as_millis().to_string(), replicas.to_string());
        let annotations = [
            ("vedette.dev/quorum", "2"),
            ("vedette.dev/down-after-milliseconds", &down_after),
            ("vedette.dev/strict", &strict),
        ];
        let mut world = without_daemons(seed, &annotations);
        (world.delayed, world.has_boot_guard, world.min_replicas) = (Some(Vec::new()), true, replicas);
        while world.pods.len() < nodes {
            world.add_pod(Some(world.pods[0].ip.clone()));
        }
        for redis in world.pods.iter_mut().filter_map(|pod| pod.redis.as_mut()) {
            redis.min_replicas = replicas;
        }
        for at in 0..SIZE {
            world.daemons[at].file = (coordination == Coordination::Votes).then(|| file(&world, at));
            world.start_daemon(at, SIZE);
            if coordination == Coordination::Votes {
                world.command(at, &["SENTINEL", "SET", "g", "strict", &strict]);
            }
        }
        let mut fleet = Self {
            world,
            coordination,
            replicas,
            next_id: 100,
            open: Vec::new(),
            confirmed: BTreeSet::new(),
            confirmed_at: Time::ZERO,
            newest: Time::ZERO,
            void: 0,
            searched: 0,
        };
        fleet.settle("strict mode begins");
        fleet
    }

    /// Runs with the client until a condition holds. Returns whether it does within `limit`.
    fn run_to(&mut self, limit: Duration, holds: impl Fn(&Self) -> bool) -> bool {
        let end = self.world.now + limit;
        while self.world.now < end && self.world.rules.broken.is_none() && !holds(self) {
            self.world.run_for(PACE.min(end.since(self.world.now)));
            self.world.deliver_delayed();
            self.read_confirmations();
            (0..self.world.pods.len()).for_each(|pod| self.write(pod));
        }
        holds(self)
    }

    fn run_for(&mut self, period: Duration) {
        self.run_to(period, |_| false);
    }

    fn write(&mut self, pod: usize) {
        let id = self.next_id;
        if self.world.pods[pod].frozen || !self.world.write(pod, id) {
            return;
        }
        self.next_id += 1;
        let (life, redis) = (self.world.pods[pod].life, self.world.pods[pod].redis.as_ref().unwrap());
        let (history, offset) = redis.position();
        self.open.push(Open { id, pod, position: (life, history.to_owned(), offset), at: self.world.now });
        let since = redis.primary_since().unwrap();
        if since < self.newest {
            self.world.rules.break_rule("an old primary accepts no write", format!("redis-{pod}"));
        } else if since > self.newest {
            self.newest = since;
            self.check_data(pod);
        }
    }

    fn read_confirmations(&mut self) {
        let log = &self.world.log;
        let void = log[self.searched..].iter().filter(|line| line.contains("+strict-void")).count();
        (self.searched, self.void) = (log.len(), self.void + void);
        for open in std::mem::take(&mut self.open) {
            let (pod, (life, history, offset)) = (&self.world.pods[open.pod], &open.position);
            let is_same =
                |redis: &&crate::sim::redis::FakeRedis| redis.is_primary() && redis.position().0 == history;
            let Some(redis) = pod.redis.as_ref().filter(is_same).filter(|_| pod.life == *life) else {
                continue;
            };
            if redis.replicas_at(*offset) >= self.replicas {
                self.confirmed.insert(open.id);
                self.confirmed_at = open.at;
            } else if self.world.now.since(open.at) < Duration::from_secs(20) {
                self.open.push(open);
            }
        }
        if void > 0 {
            self.confirmed.clear();
        }
    }

    fn check_data(&mut self, pod: usize) {
        let held: BTreeSet<u32> =
            self.world.pods[pod].redis.as_ref().unwrap().data().iter().copied().collect();
        let lost = self.confirmed.difference(&held).count();
        if lost > 0 {
            self.world.rules.break_rule("no confirmed write is lost", format!("redis-{pod} lacks {lost}"));
        }
    }

    fn record(&self, daemon: usize) -> Option<&Record> {
        self.world.daemons[daemon].engine.as_ref()?.state.groups.values().next()?.strict.record.as_ref()
    }

    /// The primary that all daemons name, that all running nodes follow, and that confirms writes.
    fn primary(&self) -> Option<usize> {
        let world = &self.world;
        let pod = world.pod_at(world.answer(0)?.0)?;
        let ip = &world.pods[pod].ip;
        let has_role = |(at, redis): (usize, &crate::sim::redis::FakeRedis)| {
            if at == pod {
                redis.is_primary()
            } else {
                redis.following().is_some_and(|(host, _, up)| host == ip && up)
            }
        };
        let mut running =
            world.pods.iter().enumerate().filter_map(|(at, pod)| Some((at, pod.redis.as_ref()?)));
        let agree = (0..SIZE).all(|at| world.answer(at).is_some_and(|(host, _)| host == ip));
        (agree && running.all(has_role) && world.now.since(self.confirmed_at) <= (PACE + world.latency) * 3)
            .then_some(pod)
    }

    /// Whether the group works, and the record of each daemon has the process of every running node.
    fn is_protected(&self) -> bool {
        let running: BTreeSet<&str> =
            self.world.pods.iter().filter_map(|pod| Some(pod.redis.as_ref()?.run_id())).collect();
        let is_complete = |record: &Record| {
            record.confirming() == self.replicas
                && record.nodes.values().map(String::as_str).collect::<BTreeSet<_>>() == running
        };
        self.primary().is_some() && (0..SIZE).all(|at| self.record(at).is_some_and(is_complete))
    }

    /// Waits until the group is protected, and checks the primary's data.
    fn settle(&mut self, rule: &'static str) {
        if !self.run_to(Duration::from_secs(120), Self::is_protected) {
            let what = format!("{:?}", (0..SIZE).map(|at| self.record(at)).collect::<Vec<_>>());
            self.world.rules.break_rule(rule, what);
        } else if let Some(pod) = self.primary() {
            self.check_data(pod);
        }
    }

    /// The broken rule, after the last lines of the trace.
    fn failure(&self, lines: usize) -> Option<String> {
        let (rule, what) = self.world.rules.broken.as_ref()?;
        let trace = self.world.log[self.world.log.len().saturating_sub(lines)..].join("\n");
        Some(format!("{trace}\n{:?} violates '{rule}': {what}", self.coordination))
    }
}

/// The configuration file of a daemon that votes.
pub(super) fn file(world: &World, at: usize) -> Settings {
    let id = |at: usize| RunId::from(format!("{at:040}"));
    let place = |ip: &str, port| HostPort { host: ip.to_owned(), port };
    let peer = |other: usize| KnownSentinel {
        addr: place(&world.daemons[other].ip, DAEMON_PORT),
        run_id: id(other),
    };
    let group = GroupSettings {
        down_after: DOWN_AFTER,
        known_sentinels: (0..SIZE).filter(|other| *other != at).map(peer).collect(),
        ..GroupSettings::new("g".into(), place(&world.pods[0].ip, PORT), 2)
    };
    Settings { my_id: Some(id(at)), groups: vec![group], ..Settings::default() }
}
