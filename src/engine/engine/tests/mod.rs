//! Tests of the engine among simulated data nodes and daemons, whose replies each test controls.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;

use self::fake::Fake;
use super::Engine;
use super::state::links::Tag;
use crate::protocol::resp::Reply;
use crate::types::action::{Action, Level};
use crate::types::ids::{ClientId, ConnId, ResolveId};
use crate::types::input::Input;
use crate::types::machine::Machine;
use crate::types::settings::{GroupSettings, HostPort, KnownSentinel, Node, Settings};
use crate::types::time::Time;

mod access;
mod consent;
mod copies;
mod elections;
mod epochs;
mod explain;
mod failover;
mod fake;
mod fastdown;
mod forged;
mod forgetting;
mod holdings;
mod hostile;
mod lineage;
mod monitor;
mod names;
mod overrides;
mod pause;
mod refusals;
mod restarts;
mod roles;
mod switchover;
mod vote;

const PRIMARY: u16 = 6379;
const REPLICA_A: u16 = 6380;
const REPLICA_B: u16 = 6381;
const PEER_A: u16 = 26380;
const PEER_B: u16 = 26381;

fn id(letter: char) -> String {
    std::iter::repeat_n(letter, 40).collect()
}

struct World {
    engine: Engine,
    now: Time,
    fakes: BTreeMap<u16, Fake>,
    conns: BTreeMap<ConnId, (u16, bool)>,
    /// Each as `event payload`.
    events: Vec<String>,
    logs: Vec<String>,
    /// The commands that were sent, each as `port: words`. Without PING, INFO and ROLE.
    sent: Vec<String>,
    replies: Vec<(ClientId, Reply)>,
    /// Number of PINGs, and number of attempts to connect, by port.
    pings: BTreeMap<u16, usize>,
    connects: BTreeMap<u16, usize>,
    /// Whether saves succeed. `None`: they are not answered.
    disk: Option<bool>,
    unsaved: Vec<crate::types::ids::SaveNo>,
    /// Inputs that follow from the actions of the engine.
    answers: VecDeque<Input>,
    crashed: bool,
    /// Unanswered questions to the resolver.
    questions: Vec<(ResolveId, String)>,
    /// Whether daemons without a [`Fake`] answer, with the id in their hello.
    unknown_daemons_answer: bool,
}

fn opinion(down: bool, leader: &str, epoch: i64) -> Reply {
    Reply::Array(vec![Reply::Int(i64::from(down)), Reply::bulk(leader.to_owned()), Reply::Int(epoch)])
}

fn settings() -> Settings {
    let at = |port| HostPort { host: "127.0.0.1".to_owned(), port };
    let mut group = GroupSettings::new("mymaster".into(), at(PRIMARY), 2);
    group.down_after = Duration::from_millis(1000);
    group.failover_timeout = Duration::from_millis(10_000);
    group.known_replicas = vec![at(REPLICA_A), at(REPLICA_B)];
    group.known_sentinels = [(PEER_A, 'b'), (PEER_B, 'c')]
        .map(|(port, letter)| KnownSentinel { addr: at(port), run_id: id(letter).into() })
        .to_vec();
    Settings { my_id: Some(id('a').into()), groups: vec![group], ..Settings::default() }
}

impl World {
    fn new(settings: Settings) -> Self {
        Self::on(Node { port: 26379, ..Node::default() }, settings)
    }

    fn on(node: Node, settings: Settings) -> Self {
        let now = Time::from_millis(1_000_000);
        let mut fakes = BTreeMap::new();
        for (index, port) in [PRIMARY, REPLICA_A, REPLICA_B, PEER_A, PEER_B].into_iter().enumerate() {
            let follows = (port == REPLICA_A || port == REPLICA_B).then_some(PRIMARY);
            fakes.insert(
                port,
                Fake {
                    up: true,
                    refuses: true,
                    waits: false,
                    forbids_slaveof: false,
                    follows,
                    linked: true,
                    pong: "PONG",
                    run_id: id(char::from(b'1' + u8::try_from(index).unwrap())),
                    offset: 100,
                    pause: Reply::OK,
                    paused: false,
                    burst: 0,
                    accepts_slaveof: true,
                    ignores_slaveof: false,
                    dies_before_reply_to: None,
                    freezes_after: None,
                    priority: 100,
                    opinion: opinion(false, "*", 0),
                    reported_primary: (PRIMARY, 0),
                    my_id: None,
                    flags: "master",
                    failover_state: "",
                    history: ('1', '0'),
                    role_allowed: true,
                    loading: false,
                    subscription_refused: false,
                    refusal: None,
                    extra: String::new(),
                },
            );
        }
        let mut world = Self {
            engine: Engine::new(settings, node, 1, Level::Notice, now),
            now,
            fakes,
            conns: BTreeMap::new(),
            events: Vec::new(),
            logs: Vec::new(),
            sent: Vec::new(),
            replies: Vec::new(),
            pings: BTreeMap::new(),
            connects: BTreeMap::new(),
            disk: Some(true),
            unsaved: Vec::new(),
            answers: VecDeque::new(),
            crashed: false,
            questions: Vec::new(),
            unknown_daemons_answer: false,
        };
        let mut out = Vec::new();
        world.engine.start(now, &mut out);
        world.carry_out(out);
        world
    }

    fn handle(&mut self, input: Input) {
        let mut out = Vec::new();
        self.engine.handle(input, self.now, &mut out);
        self.carry_out(out);
    }

    /// The command connection to a port.
    fn command(&self, node: u16) -> ConnId {
        *self.conns.iter().find(|(_, (port, subscribed))| *port == node && !*subscribed).unwrap().0
    }

    /// The subscription at a data node.
    fn subscription(&self, node: u16) -> ConnId {
        *self.conns.iter().find(|(_, (port, subscribed))| *port == node && *subscribed).unwrap().0
    }

    /// Receives a hello on the subscription at a data node.
    fn receive_hello_at(&mut self, node: u16, hello: &str) {
        let conn = self.subscription(node);
        let words = ["message", "__sentinel__:hello", hello].map(|word| Reply::bulk(word.to_owned()));
        self.handle(Input::Frame { conn, reply: Reply::Array(words.to_vec()) });
    }

    /// Receives a hello on the subscription at the primary.
    fn receive_hello(&mut self, hello: &str) {
        self.receive_hello_at(PRIMARY, hello);
    }

    /// Sends a client's command. Its reply may have to wait for the disk.
    fn send_command(&mut self, words: &[&str]) {
        let args = words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        self.handle(Input::command(ClientId(9), args));
    }

    /// Sends a client's command that is answered at once, and returns the reply.
    fn ask(&mut self, words: &[&str]) -> Reply {
        self.send_command(words);
        self.replies.pop().unwrap().1
    }

    fn carry_out(&mut self, actions: Vec<Action>) {
        self.perform(actions);
        let mut rounds = 0;
        while let Some(answer) = self.answers.pop_front() {
            rounds += 1;
            assert!(rounds < 100_000, "endless inputs, the last is {answer:?}");
            let mut out = Vec::new();
            self.engine.handle(answer, self.now, &mut out);
            self.perform(out);
        }
    }

    fn perform(&mut self, actions: Vec<Action>) {
        let local: IpAddr = [127, 0, 0, 1].into();
        for action in actions {
            match action {
                Action::Connect { conn, port, role, .. } => {
                    *self.connects.entry(port).or_default() += 1;
                    let up = self.fakes.get(&port).map_or(self.unknown_daemons_answer, |fake| fake.up);
                    self.conns.insert(conn, (port, role == crate::types::action::LinkRole::DataPubSub));
                    if self.fakes.get(&port).is_some_and(|fake| fake.waits) {
                        self.answers.push_back(Input::Waiting { conn });
                    } else if up {
                        self.answers.push_back(Input::Connected { conn, local });
                    } else if self.fakes.get(&port).is_none_or(|fake| fake.refuses) {
                        let error = "refused".to_owned();
                        self.answers.push_back(Input::Disconnected { conn, error, refused: true });
                    }
                }
                Action::Close { conn } => {
                    self.conns.remove(&conn);
                }
                Action::Send { conn, args } => {
                    let Some(&(port, _)) = self.conns.get(&conn) else { continue };
                    let was_up = self.fakes.get(&port).is_some_and(|fake| fake.up);
                    if args.last().is_some_and(|word| word.as_ref() == b"myid") {
                        let reply = self.id_at(port, conn);
                        self.answers.extend(reply.map(|reply| Input::Frame { conn, reply }));
                    } else if let Some(reply) = self.answer(port, &args) {
                        self.answers.push_back(Input::Frame { conn, reply });
                    } else if was_up && !self.fakes.get(&port).is_some_and(|fake| fake.up) {
                        self.break_connections(port);
                    }
                }
                Action::Reply { client, reply } => self.replies.push((client, reply)),
                Action::Event(event) if event.level > Level::Debug => {
                    self.events.push(format!("{} {}", event.name, event.payload));
                }
                Action::Persist { save } => match self.disk {
                    Some(ok) => self.answers.push_back(Input::Persisted { upto: save, ok }),
                    None => self.unsaved.push(save),
                },
                Action::Log { text, .. } => self.logs.push(text),
                Action::Crash => self.crashed = true,
                Action::Resolve { id, host } => self.questions.push((id, host)),
                #[allow(unreachable_patterns)]
                #[allow(clippy::wildcard_enum_match_arm)]
                // actions that these tests don't need
                _ => {}
            }
        }
    }

    /// The reply to SENTINEL MYID.
    fn id_at(&mut self, port: u16, conn: ConnId) -> Option<Reply> {
        let fake = self.fakes.get(&port);
        let own = fake.and_then(|fake| fake.my_id.clone());
        let named = self.engine.state.shared.introductions.by_conn(conn).map(|known| known.run_id.clone());
        let up = self.fakes.get(&port).map_or(self.unknown_daemons_answer, |fake| fake.up);
        own.or(named).filter(|_| up).map(Reply::bulk)
    }

    fn answer(&mut self, port: u16, args: &[Bytes]) -> Option<Reply> {
        let line = args.iter().map(|word| String::from_utf8_lossy(word)).collect::<Vec<_>>().join(" ");
        let fake = self.fakes.get_mut(&port)?;
        if !fake.up {
            return None;
        }
        if args[0].as_ref() == b"PING" {
            *self.pings.entry(port).or_default() += 1;
        }
        if let Some(refusal) = fake.refusal {
            return Some(Reply::err(refusal));
        }
        let reply = match args[0].as_ref() {
            b"PING" => Reply::Simple(fake.pong.into()),
            b"INFO" => Reply::bulk(fake.info()),
            b"PUBLISH" => Reply::Int(1),
            b"SENTINEL" if args[1].as_ref() == b"master" => fake.master_reply(),
            b"SENTINEL" if args[1].as_ref() == b"get-master-addr-by-name" => {
                Reply::Array(vec![Reply::bulk("127.0.0.1"), Reply::number(fake.reported_primary.0)])
            }
            b"SENTINEL" => fake.opinion.clone(),
            b"CLIENT" if args[1].as_ref() == b"PAUSE" => {
                fake.paused = fake.pause == Reply::OK;
                fake.offset += fake.burst;
                fake.pause.clone()
            }
            b"CLIENT" if args[1].as_ref() == b"UNPAUSE" => {
                fake.paused = false;
                Reply::OK
            }
            b"SLAVEOF" | b"ACL" if fake.forbids_slaveof => Reply::err("NOPERM no permissions"),
            b"SLAVEOF" if !fake.accepts_slaveof => Reply::err("ERR refused"),
            b"SLAVEOF" if args[2].as_ref() == b"check" => Reply::err("ERR Invalid master port"),
            b"SLAVEOF" if fake.ignores_slaveof => Reply::OK,
            b"ROLE" if !fake.role_allowed => Reply::err("NOPERM this user has no permissions"),
            b"ROLE" => fake.role(),
            b"SLAVEOF" if fake.loading => Reply::err("LOADING Redis is loading the dataset in memory"),
            b"SLAVEOF" => {
                let target: Option<u16> = std::str::from_utf8(&args[2]).unwrap().parse().ok();
                let promoted = target.is_none() && fake.follows.is_some();
                fake.follows = target;
                if promoted {
                    fake.history = (if fake.history.0 == 'e' { 'f' } else { 'e' }, fake.history.0);
                }
                if let Some(history) = target.and_then(|port| self.fakes.get(&port)).map(|fake| fake.history)
                {
                    self.fakes.get_mut(&port)?.history = history;
                }
                Reply::OK
            }
            b"SUBSCRIBE" if fake.subscription_refused => Reply::err("NOPERM this user has no permissions"),
            _ => Reply::OK,
        };
        if !matches!(args[0].as_ref(), b"PING" | b"INFO" | b"ROLE") {
            self.sent.push(format!("{port}: {line}"));
        }
        let freezes =
            self.fakes.get(&port)?.freezes_after.is_some_and(|word| word.as_bytes() == args[0].as_ref());
        self.fakes.get_mut(&port)?.up &= !freezes;
        let dies = self
            .fakes
            .get(&port)?
            .dies_before_reply_to
            .is_some_and(|word| word.as_bytes() == args[0].as_ref());
        self.fakes.get_mut(&port)?.up &= !dies;
        (!dies).then_some(reply)
    }

    /// The requests on the command connection to a port that have no reply yet.
    fn pending(&self, port: u16) -> Vec<Tag> {
        let (link, _) = self.engine.state.shared.links.find(self.command(port)).unwrap();
        let command = self.engine.state.shared.links.get(link).unwrap().command.as_ref().unwrap();
        command.pending.iter().cloned().collect()
    }

    /// A node that hung replies on the same connection to the requests that were sent up to `upto`.
    fn answers_late(&mut self, port: u16, upto: Time) {
        let conn = self.command(port);
        for tag in self.pending(port) {
            let fake = self.fake(port);
            let reply = match tag {
                Tag::Info(asked_at) | Tag::Role(asked_at) if asked_at > upto => break,
                Tag::Ping => Reply::Simple(fake.pong.into()),
                Tag::Info(_) => Reply::bulk(fake.info()),
                Tag::Role(_) => fake.role(),
                #[allow(clippy::wildcard_enum_match_arm)]
                // the engine needs no particular reply to the others
                _ => Reply::OK,
            };
            self.handle(Input::Frame { conn, reply });
        }
    }

    /// Lets time pass, and calls the engine at each of its deadlines.
    fn run(&mut self, millis: u64) {
        let end = self.now + Duration::from_millis(millis);
        let mut rounds = 0;
        while let Some((at, why)) = self.engine.next_deadline().filter(|(at, _)| *at <= end) {
            rounds = if at > self.now { 0 } else { rounds + 1 };
            assert!(rounds < 1000, "the engine has the same deadline again and again: '{why}'");
            self.now = self.now.max(at);
            self.handle(Input::Timer { complete_until: self.now });
        }
        self.now = end;
    }

    /// Lets time pass until this event occurs, and returns the time.
    fn until(&mut self, event: &str) -> Time {
        let end = self.now + Duration::from_secs(60);
        while !self.saw(event) {
            assert!(self.now < end, "no {event}: {:#?}", self.events);
            self.run(1);
        }
        self.now
    }

    fn saw(&self, event: &str) -> bool {
        self.events.iter().any(|line| line.starts_with(event))
    }

    /// The names of the events, beginning with `event`.
    fn events_from(&self, event: &str) -> Vec<&str> {
        let names = self.events.iter().map(|line| line.split(' ').next().unwrap());
        names.skip_while(|name| *name != event).collect()
    }

    /// The process at a port ends, and its connections break.
    fn kill(&mut self, port: u16) {
        self.fakes.get_mut(&port).unwrap().up = false;
        self.reset(port);
    }

    /// The connections to a port break.
    fn reset(&mut self, port: u16) {
        self.break_connections(port);
        self.carry_out(Vec::new());
    }

    /// One connection breaks.
    fn cut(&mut self, conn: ConnId) {
        self.conns.remove(&conn);
        self.handle(Input::Disconnected { conn, error: "reset".to_owned(), refused: false });
    }

    fn break_connections(&mut self, port: u16) {
        let broken: Vec<ConnId> =
            self.conns.iter().filter(|(_, (at, _))| *at == port).map(|(conn, _)| *conn).collect();
        for conn in broken {
            self.conns.remove(&conn);
            self.answers.push_back(Input::Disconnected { conn, error: "reset".to_owned(), refused: false });
        }
    }

    /// The process at a port answers again.
    fn revive(&mut self, port: u16) {
        self.fake(port).up = true;
    }

    fn fake(&mut self, port: u16) -> &mut Fake {
        self.fakes.get_mut(&port).unwrap()
    }

    /// Both daemons report this primary and epoch.
    fn peers_report(&mut self, primary: u16, epoch: u64) {
        for port in [PEER_A, PEER_B] {
            self.fake(port).reported_primary = (primary, epoch);
        }
    }

    /// Both daemons answer questions for their opinion and their vote with `reply`.
    fn peers_answer(&mut self, reply: &Reply) {
        for port in [PEER_A, PEER_B] {
            self.fake(port).opinion = reply.clone();
        }
    }
}
