//! Data nodes in Pods, and the kubelet that starts their containers and reports their status.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;

use super::world::{Event, Life, PORT, World};
use crate::sim::redis::{ClientKey, Durable, Effect, FakeRedis, NodeConfig, ReplMsg};
use crate::sim::rng::Rng;
use crate::types::ids::PodUid;
use crate::types::objects::{Container, Pod};
use crate::types::time::Time;

#[derive(Debug)]
pub(super) struct DataPod {
    pub(super) name: String,
    pub(super) uid: u64,
    pub(super) ip: String,
    /// Changes with each start of the container: see [`Life`].
    pub(super) life: u64,
    pub(super) redis: Option<FakeRedis>,
    /// The content of its volume.
    pub(super) durable: Durable,
    /// The process is stopped (SIGSTOP); requests wait.
    pub(super) frozen: bool,
    pub(super) waiting: Vec<(ClientKey, Vec<Bytes>)>,
    /// The replication link to its primary.
    link: Option<ClientKey>,
    /// How long the replication stream takes to reach it.
    pub(super) lag: Duration,
    deleting: bool,
    wake_at: Option<Time>,
}

impl World {
    /// Creates a Pod of the StatefulSet. Its data node is a replica of the address in `follows`, or a
    /// primary.
    pub(super) fn add_pod(&mut self, follows: Option<String>) -> usize {
        let at = self.pods.len();
        let ip = self.new_ip();
        let durable = Durable { replica_of: follows.map(|ip| (ip, PORT)), ..Durable::default() };
        self.pods.push(DataPod {
            name: format!("redis-{at}"),
            uid: at as u64 + 1,
            ip,
            life: 0,
            redis: None,
            durable,
            frozen: false,
            waiting: Vec::new(),
            link: None,
            lag: Duration::ZERO,
            deleting: false,
            wake_at: None,
        });
        self.start_container(at, false);
        at
    }

    pub(super) fn new_ip(&mut self) -> String {
        self.next_ip += 1;
        format!("10.0.0.{}", self.next_ip)
    }

    pub(super) fn pod_at(&self, ip: &str) -> Option<usize> {
        self.pods.iter().position(|pod| pod.ip == ip)
    }

    /// Starts the container with the data on its volume, or without data if `empty`.
    pub(super) fn start_container(&mut self, at: usize, empty: bool) {
        let seed = self.rng.next();
        // A large data set takes a long time to reach a replica.
        let slow = self.loads && self.rng.chance(200);
        let transfer = Duration::from_millis(if slow { self.rng.range(1000, 10_000) } else { 50 });
        let pod = &mut self.pods[at];
        pod.life += 1;
        pod.frozen = false;
        pod.waiting.clear();
        pod.wake_at = None;
        let config = NodeConfig {
            ip: pod.ip.clone(),
            port: PORT,
            priority: 100,
            password: None,
            repl_timeout: Duration::from_secs(10),
            backlog: 1000,
            transfer,
            info_has_keyspace: true,
            unknown_command: None,
        };
        let mut durable = pod.durable.clone();
        let mut loading = Duration::ZERO;
        if self.loads {
            loading = Duration::from_millis(self.rng.below(4000));
            // A snapshot contains the replication id, an append-only file doesn't.
            if self.rng.chance(500) {
                durable.history.clear();
            }
        }
        if empty {
            durable = Durable { replica_of: durable.replica_of, ..Durable::default() };
        }
        if self.has_boot_guard && pod.life > 1 {
            // `vedette boot` configures the node as a replica of an unreachable address.
            durable.replica_of = Some(("127.0.0.1".to_owned(), 1));
        }
        let history = durable.history.clone();
        let mut redis = FakeRedis::boot(config, durable, Rng::new(seed, 5), self.now, loading);
        if let Some(persistence) = self.persistence {
            redis.load_from(persistence, &history);
        }
        pod.redis.insert(redis).min_replicas = self.min_replicas;
        self.note(|| format!("redis-{at} starts{}", if empty { " empty" } else { "" }));
        self.report(at);
        self.after_node(at, Vec::new());
    }

    pub(super) fn kill_container(&mut self, at: usize) {
        self.note(|| format!("redis-{at} is killed"));
        self.end_process(at, true);
        self.report(at);
    }

    /// Ends the process without a report from the kubelet. Open connections are closed only if `closes`.
    pub(super) fn end_process(&mut self, at: usize, closes: bool) {
        let life = (at, self.pods[at].life);
        let pod = &mut self.pods[at];
        let Some(redis) = pod.redis.take() else { return };
        pod.durable = redis.durable();
        pod.link = None;
        let keys: Vec<ClientKey> = self.clients.keys().copied().collect();
        for key in keys {
            let Some(&conn) = self.clients.get(&key) else { continue };
            let leads_here = matches!(self.targets.get(&conn), Some(super::world::Target::Node(target, _)) if *target == life);
            if leads_here && closes {
                self.disconnect(conn, false);
            }
        }
        let links: BTreeMap<ClientKey, (Life, Option<Life>)> = self.links.clone();
        for (link, (replica, primary)) in links {
            if replica == life || primary == Some(life) {
                self.links.remove(&link);
                let at = self.due((4, link, 0));
                if primary == Some(life) && closes {
                    self.queue.push(at, Event::ReplGone { to: replica, link });
                } else if let Some(primary) = primary.filter(|primary| *primary != life) {
                    self.queue.push(at, Event::ReplicaGone { to: primary, link });
                }
            }
        }
    }

    /// Deletes the Pod and creates it again, with another uid and address.
    pub(super) fn recreate_pod(&mut self, at: usize, empty: bool) {
        self.delete_pod(at);
        let ip = self.new_ip();
        let pod = &mut self.pods[at];
        pod.ip = ip;
        pod.uid += 100;
        self.start_container(at, empty);
    }

    /// Creates the Pod again, but no Kubernetes node has room for it yet.
    #[cfg(test)]
    pub(super) fn create_pending_pod(&mut self, at: usize) {
        let pod = &mut self.pods[at];
        pod.ip.clear();
        pod.uid += 100;
        self.note(|| format!("redis-{at} waits for a node"));
        self.report(at);
    }

    /// A pending Pod gets an address and starts.
    #[cfg(test)]
    pub(super) fn schedule_pod(&mut self, at: usize, empty: bool) {
        self.pods[at].ip = self.new_ip();
        self.start_container(at, empty);
    }

    /// Deletes the Pod by force: it is no longer listed, but its process continues for a while.
    pub(super) fn force_delete_pod(&mut self, at: usize) {
        let name = self.pods[at].name.clone();
        self.note(|| format!("{name} is deleted by force"));
        let seen = self.api.delete_pod(&name);
        self.notify_watches(&seen);
    }

    pub(super) fn delete_pod(&mut self, at: usize) {
        self.end_process(at, true);
        let name = self.pods[at].name.clone();
        self.note(|| format!("{name} is deleted"));
        let seen = self.api.delete_pod(&name);
        self.notify_watches(&seen);
    }

    /// Sets the Pod's deletion timestamp.
    pub(super) fn mark_deleting(&mut self, at: usize) {
        self.note(|| format!("redis-{at} gets a deletion timestamp"));
        self.pods[at].deleting = true;
        self.report(at);
        self.pods[at].deleting = false;
    }

    /// The kubelet reports the Pod's status.
    pub(super) fn report(&mut self, at: usize) {
        let pod = &self.pods[at];
        let running = pod.redis.is_some();
        let id = format!("containerd://{at}-{}", pod.life);
        let ended = if running { pod.life.checked_sub(1) } else { Some(pod.life) };
        let container = Container {
            name: "redis".to_owned(),
            ports: vec![(String::new(), PORT)],
            id,
            running,
            ended: ended.filter(|life| *life > 0).map(|life| format!("containerd://{at}-{life}")),
        };
        let object = Pod {
            name: pod.name.clone(),
            uid: PodUid::from(format!("uid-{}", pod.uid)),
            ips: pod.ip.parse().into_iter().collect(),
            labels: [("app".to_owned(), "redis".to_owned())].into(),
            controller: "StatefulSet/redis".to_owned(),
            outside: None,
            node: format!("node-{at}"),
            deleting: pod.deleting,
            unready: false,
            over: false,
            containers: vec![container],
        };
        let seen = self.api.put_pod(object);
        self.notify_watches(&seen);
    }

    /// A client writes to a node. Returns whether the write was acknowledged.
    pub(super) fn write(&mut self, at: usize, id: u32) -> bool {
        let now = self.now;
        let Some(redis) = self.pods[at].redis.as_mut() else { return false };
        let mut effects = Vec::new();
        let taken = redis.write(id, now, &mut effects);
        self.after_node(at, effects);
        taken
    }

    // === The process ===

    pub(super) fn node_request(&mut self, life: Life, key: ClientKey, args: Vec<Bytes>) {
        let now = self.now;
        let pod = &mut self.pods[life.0];
        if pod.life != life.1 {
            return;
        }
        if pod.frozen {
            pod.waiting.push((key, args));
            return;
        }
        let Some(redis) = &mut pod.redis else { return };
        let mut effects = Vec::new();
        if !redis.request(key, &args, now, &mut effects) {
            self.rules.break_rule("data nodes are sent only documented commands", format!("{args:?}"));
        }
        self.observe_request(life.0, key, &args);
        self.after_node(life.0, effects);
    }

    /// Sends a command of a client that isn't a daemon.
    #[cfg(test)]
    pub(super) fn ask_node(&mut self, at: usize, words: &[&str]) {
        self.next_key += 1;
        let (key, now, mut effects) = (self.next_key, self.now, Vec::new());
        let Some(redis) = &mut self.pods[at].redis else { return };
        redis.accept(key);
        let args: Vec<Bytes> = words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        redis.request(key, &args, now, &mut effects);
        redis.client_gone(key);
        self.after_node(at, effects);
    }

    /// Continues a stopped process and serves the requests that waited.
    pub(super) fn resume(&mut self, at: usize) {
        self.note(|| format!("redis-{at} continues"));
        self.pods[at].frozen = false;
        let life = (at, self.pods[at].life);
        for (key, args) in std::mem::take(&mut self.pods[at].waiting) {
            self.node_request(life, key, args);
        }
    }

    pub(super) fn node_wakes(&mut self, life: Life) {
        let now = self.now;
        let pod = &mut self.pods[life.0];
        if pod.life != life.1 || pod.wake_at.is_none_or(|wake| wake > now) {
            return;
        }
        pod.wake_at = None;
        if pod.frozen {
            pod.wake_at = Some(now + Duration::from_millis(100));
            self.queue.push(now + Duration::from_millis(100), Event::NodeWakes(life));
            return;
        }
        let Some(redis) = &mut pod.redis else { return };
        let mut effects = Vec::new();
        redis.timer(now, &mut effects);
        self.after_node(life.0, effects);
    }

    fn after_node(&mut self, at: usize, effects: Vec<Effect>) {
        for effect in effects {
            self.carry_out_node(at, effect);
        }
        let life = (at, self.pods[at].life);
        if let Some(next) = self.pods[at].redis.as_ref().and_then(FakeRedis::next_deadline) {
            let next = next.max(self.now + Duration::from_micros(100));
            let pod = &mut self.pods[at];
            if pod.wake_at.is_none_or(|wake| wake > next) {
                pod.wake_at = Some(next);
                self.queue.push(next, Event::NodeWakes(life));
            }
        }
    }

    fn carry_out_node(&mut self, at: usize, effect: Effect) {
        let life = (at, self.pods[at].life);
        match effect {
            Effect::Reply(key, reply) => self.reply(at, key, reply),
            Effect::Close(key) => {
                if let Some(&conn) = self.clients.get(&key) {
                    self.disconnect(conn, false);
                } else if let Some((replica, _)) = self.links.remove(&key) {
                    let due = self.due((4, key, 0));
                    self.queue.push(due, Event::ReplGone { to: replica, link: key });
                }
            }
            Effect::Dial(ip, _) => {
                self.next_key += 1;
                let link = self.next_key;
                self.pods[at].link = Some(link);
                self.links.insert(link, (life, None));
                let due = self.due((4, link, 0));
                self.queue.push(due, Event::ReplDialled { from: life, link, ip });
            }
            Effect::HangUp => {
                if let Some(link) = self.pods[at].link.take()
                    && let Some((_, Some(primary))) = self.links.remove(&link)
                {
                    let due = self.due((4, link, 1));
                    self.queue.push(due, Event::ReplicaGone { to: primary, link });
                }
            }
            Effect::ToPrimary(message) => {
                if let Some(link) = self.pods[at].link
                    && let Some(&(_, Some(primary))) = self.links.get(&link)
                {
                    let due = self.due((4, link, 1));
                    self.queue.push(due, Event::ToPrimary { to: primary, link, message });
                }
            }
            Effect::ToReplica(key, message) => {
                if let Some(&(replica, _)) = self.links.get(&key) {
                    let due = self.due_after((4, key, 0), self.pods[replica.0].lag);
                    self.queue.push(due, Event::ToReplica { to: replica, link: key, message });
                }
            }
        }
    }

    // === Replication ===

    pub(super) fn repl_dialled(&mut self, from: Life, link: ClientKey, ip: &str) {
        let there = self.pod_at(ip).filter(|pod| self.pods[*pod].redis.is_some() && !self.pods[*pod].frozen);
        let own = self.pods[from.0].ip.clone();
        let Some(pod) = there.filter(|_| !self.is_cut(&own, ip)) else {
            let due = self.due((4, link, 0)) + Duration::from_millis(1);
            self.queue.push(due, Event::ReplGone { to: from, link });
            return;
        };
        let life = (pod, self.pods[pod].life);
        if let Some(entry) = self.links.get_mut(&link) {
            entry.1 = Some(life);
            self.link_ends.insert(link, (own, ip.to_owned()));
            if let Some(redis) = &mut self.pods[pod].redis {
                redis.accept(link);
            }
            let due = self.due((4, link, 0));
            self.queue.push(due, Event::ReplUp { to: from, link });
        }
    }

    fn replica(&mut self, to: Life, link: ClientKey) -> bool {
        self.pods[to.0].life == to.1 && self.pods[to.0].link == Some(link)
    }

    pub(super) fn repl_up(&mut self, to: Life, link: ClientKey) {
        if !self.replica(to, link) {
            return;
        }
        let (now, mut effects) = (self.now, Vec::new());
        if let Some(redis) = &mut self.pods[to.0].redis {
            redis.primary_up(now, &mut effects);
        }
        self.after_node(to.0, effects);
    }

    pub(super) fn repl_gone(&mut self, to: Life, link: ClientKey) {
        if !self.replica(to, link) {
            return;
        }
        let now = self.now;
        self.pods[to.0].link = None;
        if let Some(redis) = &mut self.pods[to.0].redis {
            redis.primary_gone(now);
        }
        self.after_node(to.0, Vec::new());
    }

    pub(super) fn deliver_to_primary(&mut self, to: Life, link: ClientKey, message: ReplMsg) {
        if self.pods[to.0].life != to.1 {
            return;
        }
        let (now, mut effects) = (self.now, Vec::new());
        if let Some(redis) = &mut self.pods[to.0].redis {
            redis.receive_from_replica(link, message, now, &mut effects);
        }
        self.after_node(to.0, effects);
    }

    pub(super) fn deliver_to_replica(&mut self, to: Life, link: ClientKey, message: ReplMsg) {
        if !self.replica(to, link) {
            return;
        }
        if self.loses_unsent_stream && !self.links.contains_key(&link) {
            return;
        }
        self.observe_copy(to.0, &message);
        let (now, mut effects) = (self.now, Vec::new());
        if let Some(redis) = &mut self.pods[to.0].redis {
            redis.receive_from_primary(message, now, &mut effects);
        }
        self.after_node(to.0, effects);
    }

    pub(super) fn replica_gone(&mut self, to: Life, link: ClientKey) {
        if self.pods[to.0].life == to.1
            && let Some(redis) = &mut self.pods[to.0].redis
        {
            redis.client_gone(link);
        }
    }
}
