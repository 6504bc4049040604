//! The simulated namespace: events, connections and the API server's faults.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;

use super::api::Api;
use super::daemon::Daemon;
use super::delays::Stream;
use super::node::DataPod;
use super::rules::Rules;
use crate::protocol::resp::Reply;
use crate::sim::queue::Queue;
use crate::sim::redis::files::Persistence;
use crate::sim::redis::{ClientKey, ReplMsg};
use crate::sim::rng::Rng;
use crate::types::ids::{CallNo, ConnId};
use crate::types::input::Input;
use crate::types::objects::{Answered, Call, Kind, Seen};
use crate::types::time::Time;

pub(super) const PORT: u16 = 6379;
pub(super) const DAEMON_PORT: u16 = 26379;

/// A process: index of its Pod or daemon, and a number that changes with each restart, so that messages to an
/// earlier process are dropped.
pub(super) type Life = (usize, u64);

#[derive(Debug)]
pub(super) enum Event {
    DaemonWakes(Life),
    Daemon(Life, Input),
    /// A daemon's connection request arrives.
    Dialled {
        conn: Conn,
        ip: String,
        port: u16,
    },
    /// A daemon's request arrives at a data node or at another daemon.
    Request(Conn, Vec<Bytes>),
    /// The daemon closed the connection.
    Closed(Conn),
    NodeWakes(Life),
    /// A replica's connection request arrives at its primary.
    ReplDialled {
        from: Life,
        link: ClientKey,
        ip: String,
    },
    ReplUp {
        to: Life,
        link: ClientKey,
    },
    ReplGone {
        to: Life,
        link: ClientKey,
    },
    ToPrimary {
        to: Life,
        link: ClientKey,
        message: ReplMsg,
    },
    ToReplica {
        to: Life,
        link: ClientKey,
        message: ReplMsg,
    },
    ReplicaGone {
        to: Life,
        link: ClientKey,
    },
    /// Messages that were delayed may be due.
    Deliver,
    Call {
        from: Life,
        call: CallNo,
        request: Call,
        until: Time,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Conn {
    pub(super) daemon: Life,
    pub(super) id: ConnId,
}

/// The process that a connection leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Target {
    Node(Life, ClientKey),
    Daemon(Life),
}

/// Faults of the API server and its watches.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ApiFaults {
    /// No call is answered, and watches are broken.
    pub(super) unreachable: bool,
    /// How many of a thousand calls are refused.
    pub(super) refused: u64,
    /// How many of a thousand calls fail without a clear result. Half of them are executed.
    pub(super) failed: u64,
    /// How late watches report changes.
    pub(super) watch_lag: Duration,
}

#[derive(Debug)]
pub(crate) struct World {
    pub(super) now: Time,
    pub(super) queue: Queue<Event>,
    pub(super) rng: Rng,
    pub(super) api: Api,
    pub(super) api_faults: ApiFaults,
    pub(super) daemons: Vec<Daemon>,
    pub(super) pods: Vec<DataPod>,
    pub(super) targets: BTreeMap<Conn, Target>,
    /// The daemon's connection for each client key of the data nodes.
    pub(super) clients: BTreeMap<ClientKey, Conn>,
    /// Replication links: replica and primary.
    pub(super) links: BTreeMap<ClientKey, (Life, Option<Life>)>,
    /// When the last message of each stream arrives, to keep the order of the messages.
    last: BTreeMap<(u8, u64, u64), Time>,
    /// Cut paths: from, to.
    pub(super) cut: BTreeSet<(String, String)>,
    pub(super) next_key: ClientKey,
    pub(super) next_ip: u8,
    /// Restarted data nodes wait as replicas until the fleet assigns a role, as with `vedette boot`.
    pub(super) has_boot_guard: bool,
    /// Data nodes take a while to load their data, and may lose their replication id.
    pub(super) loads: bool,
    /// Data nodes that start have these files, and wait before a full copy as real servers do.
    pub(super) persistence: Option<Persistence>,
    /// `min-replicas-to-write` of data nodes that start.
    pub(super) min_replicas: usize,
    /// What a replica has not received is lost when its primary exits or closes the link.
    pub(super) loses_unsent_stream: bool,
    /// What each message takes in addition.
    pub(super) latency: Duration,
    /// How long a daemon's disk takes.
    pub(super) save_lag: Duration,
    /// The messages that wait. `None`: messages across a cut are lost.
    pub(super) delayed: Option<Vec<(Stream, Event)>>,
    /// The hosts of each replication link that was opened.
    pub(super) link_ends: BTreeMap<ClientKey, (String, String)>,
    pub(super) rules: Rules,
    pub(super) log: Vec<String>,
}

impl World {
    pub(super) fn empty(seed: u64) -> Self {
        Self {
            now: Time::from_millis(1_000_000),
            queue: Queue::new(),
            rng: Rng::new(seed, 77),
            api: Api::default(),
            api_faults: ApiFaults::default(),
            daemons: Vec::new(),
            pods: Vec::new(),
            targets: BTreeMap::new(),
            clients: BTreeMap::new(),
            links: BTreeMap::new(),
            last: BTreeMap::new(),
            cut: BTreeSet::new(),
            next_key: 0,
            next_ip: 1,
            has_boot_guard: false,
            loads: false,
            persistence: None,
            min_replicas: 0,
            loses_unsent_stream: false,
            latency: Duration::ZERO,
            save_lag: Duration::ZERO,
            delayed: None,
            link_ends: BTreeMap::new(),
            rules: Rules::default(),
            log: Vec::new(),
        }
    }

    pub(super) fn note(&mut self, line: impl FnOnce() -> String) {
        const MOST: usize = 20_000;
        if self.log.len() < MOST {
            let at = self.now.as_micros().saturating_sub(1_000_000_000) / 100;
            let (s, ms) = (at / 10_000, (at % 10_000) as f64 / 10.0);
            self.log.push(format!("{s:>4}.{ms:05.1} {}", line()));
        }
    }

    /// The arrival time of a message that is sent now. It doesn't overtake earlier messages of its stream.
    pub(super) fn due(&mut self, stream: (u8, u64, u64)) -> Time {
        self.due_after(stream, Duration::ZERO)
    }

    pub(super) fn due_after(&mut self, stream: (u8, u64, u64), lag: Duration) -> Time {
        let at = self.now + lag + self.latency + Duration::from_micros(self.rng.range(100, 600));
        let last = self.last.entry(stream).or_insert(at);
        *last = at.max(*last);
        *last
    }

    pub(super) fn is_cut(&self, from: &str, to: &str) -> bool {
        self.cut.contains(&(from.to_owned(), to.to_owned()))
    }

    /// Runs until `end`, or until a rule is violated.
    pub(crate) fn run_until(&mut self, end: Time) {
        while self.rules.broken.is_none() {
            let Some((at, event)) = self.queue.pop_until(end) else { break };
            self.now = at.max(self.now);
            if let Some(event) = self.delay(event) {
                self.handle_event(event);
            }
        }
        self.now = self.now.max(end);
    }

    pub(crate) fn run_for(&mut self, period: Duration) {
        self.run_until(self.now + period);
    }

    /// Runs until a condition holds. Returns whether it does within `limit`.
    pub(crate) fn run_to(&mut self, limit: Duration, holds: impl Fn(&Self) -> bool) -> bool {
        let end = self.now + limit;
        while self.now < end && self.rules.broken.is_none() {
            if holds(self) {
                return true;
            }
            self.run_for(Duration::from_millis(1));
        }
        holds(self)
    }

    pub(super) fn handle_event(&mut self, event: Event) {
        match event {
            Event::DaemonWakes(life) => self.daemon_wakes(life),
            Event::Daemon(life, input) => self.daemon_takes(life, input),
            Event::Dialled { conn, ip, port } => self.dialled(conn, &ip, port),
            Event::Request(conn, args) => self.request(conn, args),
            Event::Closed(conn) => self.closed(conn),
            Event::NodeWakes(life) => self.node_wakes(life),
            Event::ReplDialled { from, link, ip } => self.repl_dialled(from, link, &ip),
            Event::ReplUp { to, link } => self.repl_up(to, link),
            Event::ReplGone { to, link } => self.repl_gone(to, link),
            Event::ToPrimary { to, link, message } => self.deliver_to_primary(to, link, message),
            Event::ToReplica { to, link, message } => self.deliver_to_replica(to, link, message),
            Event::ReplicaGone { to, link } => self.replica_gone(to, link),
            Event::Deliver => self.deliver_delayed(),
            Event::Call { from, call, request, until } => self.call(from, call, request, until),
        }
    }

    // === The API server ===

    fn call(&mut self, from: Life, call: CallNo, request: Call, until: Time) {
        use crate::types::objects::Answer;
        let shown = describe(&request);
        let draw = self.rng.below(1000);
        let (mut at, answer) = if self.api_faults.unreachable {
            (until, Answer::Unknown("no answer".to_owned()))
        } else if draw < self.api_faults.refused {
            let after = (draw.is_multiple_of(2)).then(|| Duration::from_millis(300));
            (self.due((3, from.0 as u64, from.1)), Answer::Refused { reason: "429".to_owned(), after })
        } else {
            let fails = draw < self.api_faults.refused + self.api_faults.failed;
            let mut answer = Answer::Unknown("500".to_owned());
            if !fails || draw.is_multiple_of(2) {
                if let Call::PatchService { selector, annotations, .. } = &request
                    && !selector.is_empty()
                {
                    let text = |value: Option<&Option<String>>| value.cloned().flatten();
                    let pod = text(selector.get("statefulset.kubernetes.io/pod-name"));
                    let epoch = text(annotations.get("vedette.dev/epoch"));
                    self.observe_patch(pod.as_deref(), epoch.as_deref());
                }
                let (served, seen) = self.api.serve(request);
                if let Some(seen) = seen {
                    self.notify_watches(&seen);
                }
                self.written();
                if !fails {
                    answer = served;
                }
            }
            (self.due((3, from.0 as u64, from.1)) + Duration::from_millis(1), answer)
        };
        self.note(|| format!("api {} from d{}: {}", shown, from.0, outcome(&answer)));
        at = at.min(until.max(self.now));
        self.queue.push(at, Event::Daemon(from, Input::Answered(Answered { call, answer })));
    }

    /// Reports a change to the watches of all daemons.
    pub(super) fn notify_watches(&mut self, seen: &Seen) {
        if self.api_faults.unreachable {
            return;
        }
        let lag = self.api_faults.watch_lag;
        for daemon in 0..self.daemons.len() {
            let life = (daemon, self.daemons[daemon].life);
            let at = self.due_after((2, life.0 as u64, life.1), lag);
            self.queue.push(at, Event::Daemon(life, Input::Seen(seen.clone())));
        }
    }

    /// Starts a daemon's watches with a full list.
    pub(super) fn list(&mut self, daemon: usize) {
        let life = (daemon, self.daemons[daemon].life);
        for kind in [Kind::Pod, Kind::Service, Kind::Node, Kind::Lease] {
            let all = self.api.all(kind);
            for seen in [all, Seen::Watching(kind, true)] {
                let at = self.due((2, life.0 as u64, life.1));
                self.queue.push(at, Event::Daemon(life, Input::Seen(seen)));
            }
        }
    }

    /// Makes the API server unreachable, or reachable again.
    pub(super) fn set_api_unreachable(&mut self, unreachable: bool) {
        self.note(|| {
            format!("the API server is {}", if unreachable { "unreachable" } else { "reachable again" })
        });
        if unreachable {
            for daemon in 0..self.daemons.len() {
                let life = (daemon, self.daemons[daemon].life);
                for kind in [Kind::Pod, Kind::Service, Kind::Node, Kind::Lease] {
                    let at = self.due((2, life.0 as u64, life.1));
                    self.queue.push(at, Event::Daemon(life, Input::Seen(Seen::Watching(kind, false))));
                }
            }
            self.api_faults.unreachable = true;
        } else {
            self.api_faults.unreachable = false;
            for daemon in 0..self.daemons.len() {
                self.list(daemon);
            }
        }
    }

    // === Connections of daemons ===

    fn dialled(&mut self, conn: Conn, ip: &str, port: u16) {
        let from = self.daemons[conn.daemon.0].ip.clone();
        if self.is_cut(&from, ip) {
            return;
        }
        let there = if port == PORT {
            self.pod_at(ip).filter(|pod| self.pods[*pod].redis.is_some()).map(|pod| {
                self.next_key += 1;
                let life = (pod, self.pods[pod].life);
                if let Some(redis) = &mut self.pods[pod].redis {
                    redis.accept(self.next_key);
                }
                self.clients.insert(self.next_key, conn);
                Target::Node(life, self.next_key)
            })
        } else {
            let daemon = self.daemons.iter().position(|daemon| daemon.ip == ip && daemon.engine.is_some());
            daemon.map(|daemon| Target::Daemon((daemon, self.daemons[daemon].life)))
        };
        let exists = self.pod_at(ip).is_some() || self.daemons.iter().any(|daemon| daemon.ip == ip);
        match there {
            Some(target) => {
                self.targets.insert(conn, target);
                let local = from.parse().unwrap_or(std::net::IpAddr::from([127, 0, 0, 1]));
                self.send_to_daemon(conn, Input::Connected { conn: conn.id, local });
            }
            None if exists => self.disconnect(conn, true),
            // The address doesn't exist: no reply.
            None => {}
        }
    }

    pub(super) fn send_to_daemon(&mut self, conn: Conn, input: Input) {
        let at = self.due((1, conn.daemon.0 as u64, conn.id.0));
        self.queue.push(at, Event::Daemon(conn.daemon, input));
    }

    pub(super) fn disconnect(&mut self, conn: Conn, refused: bool) {
        if let Some(Target::Node(_, key)) = self.targets.remove(&conn) {
            self.clients.remove(&key);
        }
        let error = if refused { "Connection refused" } else { "Connection reset by peer" }.to_owned();
        self.send_to_daemon(conn, Input::Disconnected { conn: conn.id, error, refused });
    }

    fn request(&mut self, conn: Conn, args: Vec<Bytes>) {
        match self.targets.get(&conn) {
            Some(&Target::Node(life, key)) => {
                let (from, to) = (self.daemons[conn.daemon.0].ip.clone(), self.pods[life.0].ip.clone());
                if !self.is_cut(&from, &to) {
                    self.node_request(life, key, args);
                }
            }
            Some(&Target::Daemon(life)) => {
                let (from, to) = (self.daemons[conn.daemon.0].ip.clone(), self.daemons[life.0].ip.clone());
                if !self.is_cut(&from, &to) && !self.is_cut(&to, &from) {
                    self.peer_request(life, conn, args);
                }
            }
            None => {}
        }
    }

    fn closed(&mut self, conn: Conn) {
        if let Some(Target::Node(life, key)) = self.targets.remove(&conn) {
            self.clients.remove(&key);
            if self.pods[life.0].life == life.1
                && let Some(redis) = &mut self.pods[life.0].redis
            {
                redis.client_gone(key);
            }
        }
    }

    /// Cuts the path between two hosts in both directions.
    pub(super) fn cut_path(&mut self, one: &str, other: &str) {
        self.note(|| format!("{one} and {other} are cut from each other"));
        self.cut.insert((one.to_owned(), other.to_owned()));
        self.cut.insert((other.to_owned(), one.to_owned()));
    }

    /// Restores the path between two hosts. Packets on their way and open connections are lost.
    pub(super) fn heal_path(&mut self, one: &str, other: &str) {
        self.note(|| format!("{one} and {other} reach each other"));
        self.cut.remove(&(one.to_owned(), other.to_owned()));
        self.cut.remove(&(other.to_owned(), one.to_owned()));
        let across: Vec<Conn> = self
            .targets
            .iter()
            .filter(|(conn, target)| {
                let there = match target {
                    Target::Node(life, _) => &self.pods[life.0].ip,
                    Target::Daemon(life) => &self.daemons[life.0].ip,
                };
                let here = &self.daemons[conn.daemon.0].ip;
                (here == one && there == other) || (here == other && there == one)
            })
            .map(|(conn, _)| *conn)
            .collect();
        for conn in across {
            let target = self.targets.get(&conn).copied();
            self.disconnect(conn, false);
            if let Some(Target::Node(life, key)) = target
                && self.pods[life.0].life == life.1
                && let Some(redis) = &mut self.pods[life.0].redis
            {
                redis.client_gone(key);
            }
        }
    }

    /// A data node's reply.
    pub(super) fn reply(&mut self, pod: usize, key: ClientKey, reply: Reply) {
        let Some(&conn) = self.clients.get(&key) else { return };
        let (from, to) = (self.pods[pod].ip.clone(), self.daemons[conn.daemon.0].ip.clone());
        if self.delayed.is_some() || !self.is_cut(&from, &to) {
            self.send_to_daemon(conn, Input::Frame { conn: conn.id, reply });
        }
    }
}

fn describe(call: &Call) -> String {
    match call {
        Call::ReadLease { name } => format!("read {name}"),
        Call::WriteLease { name, version, fields, .. } => {
            format!(
                "write {name} on {version:?} by '{}' {}",
                fields.holder,
                fields.annotations.get("vedette.dev/failover").map_or("", String::as_str)
            )
        }
        Call::ReadService { name } => format!("read service {name}"),
        Call::PatchService { name, selector, annotations, .. } => {
            format!("patch {name} {selector:?} {annotations:?}")
        }
        Call::Event(event) => format!("event {}", event.reason),
    }
}

fn outcome(answer: &crate::types::objects::Answer) -> String {
    use crate::types::objects::Answer;
    match answer {
        Answer::Read(object) => format!("read, {}", if object.is_some() { "there" } else { "none" }),
        Answer::Landed(version) => format!("landed as {version}"),
        Answer::Conflict => "conflict".to_owned(),
        Answer::Refused { reason, .. } => format!("refused: {reason}"),
        Answer::Unknown(reason) => format!("unknown: {reason}"),
    }
}
