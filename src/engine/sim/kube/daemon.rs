//! The daemons: real engines, their connections, and the requests that the server answers without the engine.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;

use super::world::{Conn, DAEMON_PORT, Event, Life, World};
use crate::engine::Engine;
use crate::engine::state::faults::Faults;
use crate::protocol::resp::Reply;
use crate::types::action::{Action, Level, LinkRole};
use crate::types::ids::{ClientId, GroupName};
use crate::types::input::Input;
use crate::types::machine::Machine;
use crate::types::settings::{Fleet, Node, Settings};
use crate::types::time::Time;

pub(super) const FLEET: &str = "v";

#[derive(Debug)]
pub(super) struct Daemon {
    pub(super) name: String,
    pub(super) ip: String,
    pub(super) life: u64,
    /// Whether it only observes (`vedette observe yes`) from its next start on.
    pub(super) observes: bool,
    pub(super) engine: Option<Engine>,
    /// The configuration file of a daemon that votes. A member of a fleet has none.
    pub(super) file: Option<Settings>,
    /// `vedette fast-down-after-milliseconds` in that file.
    pub(super) fast_down_after: BTreeMap<GroupName, Duration>,
    /// What its engine does differently from its next start on.
    pub(super) faults: Faults,
    pub(super) has_full_disk: bool,
    /// What the saves under way will write there.
    saving: VecDeque<Settings>,
    /// The process is stopped until then.
    pub(super) frozen_until: Option<Time>,
    waiting: VecDeque<Input>,
    /// Commands that the engine hasn't answered: the peer's connection, or `None` for the administrator.
    clients: BTreeMap<ClientId, Option<Conn>>,
    next_client: u64,
    /// Replies to the administrator.
    pub(super) replies: Vec<Reply>,
    pub(super) events: Vec<String>,
    pub(super) logs: Vec<String>,
    pub(super) ended: bool,
    wake_at: Option<Time>,
}

impl Daemon {
    /// Whether the next request on a connection must wait.
    pub(super) fn is_busy_with(&self, conn: Conn, now: Time) -> bool {
        self.frozen_until.is_some_and(|until| now < until)
            || self.clients.values().any(|from| *from == Some(conn))
    }
}

impl World {
    pub(super) fn add_daemon(&mut self) -> usize {
        let at = self.daemons.len();
        let ip = self.new_ip();
        self.daemons.push(Daemon {
            name: format!("vedette-{at}"),
            ip,
            life: 0,
            observes: false,
            engine: None,
            file: None,
            fast_down_after: BTreeMap::new(),
            faults: Faults::default(),
            has_full_disk: false,
            saving: VecDeque::new(),
            frozen_until: None,
            waiting: VecDeque::new(),
            clients: BTreeMap::new(),
            next_client: 0,
            replies: Vec::new(),
            events: Vec::new(),
            logs: Vec::new(),
            ended: false,
            wake_at: None,
        });
        at
    }

    /// Starts the process.
    pub(super) fn start_daemon(&mut self, at: usize, size: usize) {
        let seed = self.rng.next();
        let now = self.now;
        let daemon = &mut self.daemons[at];
        daemon.life += 1;
        daemon.frozen_until = None;
        daemon.ended = false;
        daemon.waiting.clear();
        daemon.clients.clear();
        daemon.saving.clear();
        daemon.wake_at = None;
        let fleet = Fleet {
            name: FLEET.to_owned(),
            member: daemon.name.clone(),
            size,
            observe: daemon.observes,
            cold_start_wait: Duration::from_secs(30),
            began_at: 0,
            pods: BTreeMap::new(),
            services: BTreeMap::new(),
        };
        let node = Node {
            port: DAEMON_PORT,
            fleet: daemon.file.is_none().then_some(fleet),
            fast_down_after: daemon.fast_down_after.clone(),
            ..Node::default()
        };
        let settings =
            Settings { announce_ip: Some(daemon.ip.clone()), ..daemon.file.clone().unwrap_or_default() };
        let mut engine = Engine::new(settings, node, seed, Level::Notice, now).with_faults(daemon.faults);
        let mut out = Vec::new();
        engine.start(now, &mut out);
        daemon.engine = Some(engine);
        self.note(|| format!("d{at} starts"));
        self.carry_out(at, out);
        self.plan_wake(at);
        if !self.api_faults.unreachable {
            self.list(at);
        }
    }

    pub(super) fn kill_daemon(&mut self, at: usize) {
        self.note(|| format!("d{at} is killed"));
        let life = (at, self.daemons[at].life);
        self.daemons[at].engine = None;
        self.daemons[at].life += 1;
        let conns: Vec<Conn> = self.targets.keys().filter(|conn| conn.daemon == life).copied().collect();
        for conn in conns {
            let due = self.due((0, conn.daemon.0 as u64, conn.id.0));
            self.queue.push(due, Event::Closed(conn));
        }
        let from: Vec<Conn> = self
            .targets
            .iter()
            .filter(|(_, target)| matches!(target, super::world::Target::Daemon(there) if *there == life))
            .map(|(conn, _)| *conn)
            .collect();
        for conn in from {
            self.disconnect(conn, false);
        }
        self.rules.forget_member(at);
    }

    /// Sends an administrator's command. Returns the reply, if the daemon gives it at once.
    pub(super) fn command(&mut self, at: usize, words: &[&str]) -> Option<Reply> {
        let daemon = &mut self.daemons[at];
        daemon.next_client += 1;
        let client = ClientId(daemon.next_client);
        daemon.clients.insert(client, None);
        let args = words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        let life = (at, daemon.life);
        self.daemon_takes(life, Input::command(client, args));
        self.daemons[at].replies.pop()
    }

    /// The primary's address that the daemon gives to clients, and its epoch.
    pub(super) fn owned_answer(&self, at: usize) -> Option<(String, u64)> {
        self.answer(at).map(|(host, epoch)| (host.to_owned(), epoch))
    }

    /// The same, borrowed: this is checked after every input.
    pub(super) fn answer(&self, at: usize) -> Option<(&str, u64)> {
        let group = self.daemons[at].engine.as_ref()?.state.groups.values().next()?;
        Some((&group.current().address.host, group.config_epoch))
    }

    pub(super) fn daemon_wakes(&mut self, life: Life) {
        let (now, at) = (self.now, life.0);
        if self.daemons[at].life != life.1 || self.daemons[at].wake_at.is_none_or(|wake| wake > now) {
            return;
        }
        self.daemons[at].wake_at = None;
        self.daemon_takes(life, Input::Timer { complete_until: now });
    }

    pub(super) fn daemon_takes(&mut self, life: Life, input: Input) {
        let (now, at) = (self.now, life.0);
        let daemon = &mut self.daemons[at];
        if daemon.life != life.1 {
            return;
        }
        if let Input::Persisted { ok, .. } = input
            && let Some(saved) = daemon.saving.pop_front().filter(|_| ok)
        {
            daemon.file = Some(saved);
        }
        if let Some(until) = daemon.frozen_until {
            if now < until {
                if !matches!(input, Input::Timer { .. }) {
                    daemon.waiting.push_back(input);
                }
                self.queue.push(until, Event::DaemonWakes(life));
                daemon.wake_at = Some(until);
                return;
            }
            daemon.frozen_until = None;
        }
        let mut inputs: VecDeque<Input> = std::mem::take(&mut daemon.waiting);
        inputs.push_back(input);
        for input in inputs {
            let mut out = Vec::new();
            let Some(engine) = &mut self.daemons[at].engine else { return };
            engine.handle(input, now, &mut out);
            self.check_answer(at);
            self.carry_out(at, out);
        }
        self.plan_wake(at);
    }

    fn plan_wake(&mut self, at: usize) {
        let daemon = &mut self.daemons[at];
        let Some(engine) = &daemon.engine else { return };
        let life = (at, daemon.life);
        if let Some((next, why)) = engine.next_deadline() {
            if next <= self.now {
                self.rules.count_idle(at, why);
            }
            let next = next.max(self.now + Duration::from_micros(50));
            if daemon.wake_at.is_none_or(|wake| wake > next) {
                daemon.wake_at = Some(next);
                self.queue.push(next, Event::DaemonWakes(life));
            }
        }
    }

    fn carry_out(&mut self, at: usize, actions: Vec<Action>) {
        let life = (at, self.daemons[at].life);
        for action in actions {
            match action {
                Action::Connect { conn, ip, port, role, .. } => {
                    let conn = Conn { daemon: life, id: conn };
                    if role == LinkRole::DataPubSub
                        && !self.daemons[at].observes
                        && self.daemons[at].file.is_none()
                    {
                        self.rules.break_rule("only observing daemons subscribe", format!("d{at} at {ip}"));
                    }
                    let due = self.due((0, at as u64, conn.id.0));
                    self.queue.push(due, Event::Dialled { conn, ip: ip.to_string(), port });
                }
                Action::Close { conn } => {
                    let conn = Conn { daemon: life, id: conn };
                    let due = self.due((0, at as u64, conn.id.0));
                    self.queue.push(due, Event::Closed(conn));
                }
                Action::Send { conn, args } => {
                    let conn = Conn { daemon: life, id: conn };
                    let due = self.due((0, at as u64, conn.id.0));
                    self.queue.push(due, Event::Request(conn, args));
                }
                Action::Reply { client, reply } => match self.daemons[at].clients.remove(&client) {
                    Some(Some(conn)) => {
                        self.send_to_daemon(conn, Input::Frame { conn: conn.id, reply });
                        if self.delayed.is_some() {
                            self.queue.push(self.now, Event::Deliver);
                        }
                    }
                    Some(None) => self.daemons[at].replies.push(reply),
                    None => {}
                },
                Action::Event(event) => {
                    let line = format!("{} {}", event.name, event.payload);
                    if event.level > Level::Debug {
                        self.note(|| format!("d{at} {line}"));
                        self.daemons[at].events.push(line);
                    }
                }
                Action::Log { level, text, .. } => {
                    if level > Level::Debug {
                        self.note(|| format!("d{at} log {text}"));
                        self.daemons[at].logs.push(text);
                    }
                }
                Action::Persist { save } => {
                    let daemon = &mut self.daemons[at];
                    daemon
                        .saving
                        .extend(daemon.file.as_ref().and(daemon.engine.as_ref()).map(Engine::snapshot));
                    let due = self.due_after((5, at as u64, life.1), self.save_lag);
                    let ok = !self.daemons[at].has_full_disk;
                    self.queue.push(due, Event::Daemon(life, Input::Persisted { upto: save, ok }));
                }
                Action::Api { call, request, limit } => {
                    let due = self.due((6, at as u64, call.0));
                    let until = self.now + limit;
                    self.queue.push(due, Event::Call { from: life, call, request, until });
                }
                Action::Ended => {
                    self.note(|| format!("d{at} has ended"));
                    self.daemons[at].ended = true;
                }
                Action::PublishOutside { .. }
                | Action::CheckExecutable { .. }
                | Action::Resolve { .. }
                | Action::RunScript { .. }
                | Action::KillScript { .. }
                | Action::SetLogLevel(_)
                | Action::Observe(_)
                | Action::Rescue(_)
                | Action::Crash => {}
            }
        }
    }

    pub(super) fn peer_request(&mut self, life: Life, from: Conn, args: Vec<Bytes>) {
        let daemon = &mut self.daemons[life.0];
        if daemon.life != life.1 || daemon.engine.is_none() {
            return;
        }
        let name = args.first().map(|word| word.to_ascii_uppercase()).unwrap_or_default();
        let frozen = daemon.frozen_until.is_some_and(|until| self.now < until);
        match name.as_slice() {
            b"SENTINEL" | b"PUBLISH" => {
                daemon.next_client += 1;
                let client = ClientId(daemon.next_client);
                daemon.clients.insert(client, Some(from));
                self.daemon_takes(life, Input::command(client, args));
            }
            _ if frozen => {}
            _ => {
                let reply = if name == b"PING" { Reply::Simple("PONG".into()) } else { Reply::OK };
                self.send_to_daemon(from, Input::Frame { conn: from.id, reply });
            }
        }
    }
}
