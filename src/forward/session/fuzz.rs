//! Plays any bytes as a session with holds and switchovers. The client must get what one server alone would reply.

#![allow(clippy::unwrap_used, reason = "a check that fails must end the run")]

use std::collections::BTreeSet;

use bytes::{Buf as _, Bytes, BytesMut};
use tokio::time::Instant;
use tokio_util::codec::Decoder as _;

use super::effect::Effect;
use super::requests::{LARGE, SMALL};
use super::{Admit, Awaited, Broken, Commands, Common, Session, Turn};
use crate::link::replies::ReplyDecoder;
use crate::protocol::resp::{Protocol, Reply, encode_reply, encode_request};

const REQUESTS: [&str; 35] = [
    "brpop a 0",
    "brpop a 9",
    "xread block 0 streams s $",
    "eval b 0",
    "eval b 0 LARGE",
    "evalsha e9d71f5ee7c92d6dc9e92ffdad17b8bd49418f98 0",
    "client capa x",
    "incr",
    "incr",
    "incr LARGE",
    "get",
    "get",
    "get LARGE",
    "wait 2 0",
    "auth a",
    "auth wrong",
    "auth u b",
    "hello 2",
    "hello 3",
    "hello 3 auth u c setname h",
    "select 1",
    "select 99",
    "client setname n",
    "client no-touch on",
    "multi",
    "exec",
    "exec",
    "watch",
    "reset",
    "scan 0",
    "scan 7",
    "subscribe a b",
    "unsubscribe",
    "unsubscribe a",
    "renamed",
];

/// The server's side of one connection.
#[derive(Debug, Default)]
struct Server {
    password: String,
    name: String,
    database: String,
    is_resp3: bool,
    touches_nothing: bool,
    has_other_setting: bool,
    watches: bool,
    has_script: bool,
    queue: Option<Vec<String>>,
    channels: BTreeSet<String>,
}

impl Server {
    /// `counter` stands for the data, which a switchover keeps.
    fn answer(&mut self, request: &str, counter: &mut i64, out: &mut BytesMut) {
        self.has_script |= request.starts_with("eval b");
        let mut replies = self.execute(request, counter);
        // The commands in upper case are the forwarder's own, which a direct connection lacks.
        if !self.channels.is_empty() && request.starts_with(char::is_lowercase) {
            replies.push(Reply::Push(["message", "a", "\r\n+OK\r\n"].map(Reply::bulk).to_vec()));
        }
        let protocol = if self.is_resp3 { Protocol::Resp3 } else { Protocol::Resp2 };
        replies.iter().for_each(|reply| encode_reply(reply, protocol, out));
    }

    fn execute(&mut self, request: &str, counter: &mut i64) -> Vec<Reply> {
        match (&request.split(' ').collect::<Vec<_>>()[..], &mut self.queue) {
            (["reset"], _) => *self = Self { has_script: self.has_script, ..Self::default() },
            (["exec"], Some(_)) => {
                self.watches = false;
                let queue = self.queue.take().unwrap();
                return vec![Reply::Array(queue.iter().flat_map(|it| self.execute(it, counter)).collect())];
            }
            (["multi" | "watch"], Some(_)) | (["exec"] | [_, "wrong" | "99"], None) => {
                return vec![Reply::err("ERR")];
            }
            (_, Some(queue)) => {
                queue.push(request.to_owned());
                return vec![Reply::Simple("QUEUED".into())];
            }
            (["evalsha", ..], _) => return vec![Reply::Int(self.has_script.into())],
            (["CLIENT", "ID"], _) => return vec![Reply::Int(1)],
            (["ECHO", word], _) => return vec![Reply::bulk((*word).to_owned())],
            (["PING"], _) => return vec![Reply::Simple("PONG".into())],
            (["XREVRANGE", ..], _) => return vec![Reply::Array(Vec::new())],
            (["SUBSCRIBE", names @ ..], _) => return self.subscribe("subscribe", names),
            (["incr" | "brpop" | "xread", ..], _) => {
                *counter += 1;
                return vec![Reply::Int(*counter)];
            }
            (["get", ..], _) => return vec![Reply::bulk(format!("{self:?} {request}"))],
            (["auth", .., password], _) => self.password = (*password).to_owned(),
            (["hello", version, options @ ..], _) => {
                self.is_resp3 = *version == "3";
                if let ["auth", _, password, ..] = options {
                    self.password = (*password).to_owned();
                }
                if let [.., "setname", name] = options {
                    self.name = (*name).to_owned();
                }
                return vec![Reply::Map(vec![(Reply::bulk("modules"), Reply::Array(vec![Reply::Nil]))])];
            }
            (["select", database], _) => self.database = (*database).to_owned(),
            (["client", "setname", name], _) => self.name = (*name).to_owned(),
            (["client", "no-touch", _], _) => self.touches_nothing = true,
            (["client" | "renamed", ..], _) => self.has_other_setting = true,
            (["multi"], _) => self.queue = Some(Vec::new()),
            (["watch"], _) => self.watches = true,
            (["scan", _], _) => return vec![Reply::Array(vec![Reply::bulk("7"), Reply::Array(Vec::new())])],
            ([verb @ ("subscribe" | "unsubscribe"), names @ ..], _) => return self.subscribe(verb, names),
            _ => {}
        }
        vec![Reply::OK]
    }

    fn subscribe(&mut self, verb: &str, names: &[&str]) -> Vec<Reply> {
        let all = self.channels.iter().cloned().collect::<Vec<_>>().join(" ");
        let names = if names.is_empty() { all } else { names.join(" ") };
        let one = |name: &str| {
            _ = if verb == "subscribe" {
                self.channels.insert(name.to_owned())
            } else {
                self.channels.remove(name)
            };
            let count = Reply::Int(self.channels.len().try_into().unwrap());
            Reply::Push(vec![Reply::bulk(verb.to_owned()), Reply::bulk(name.to_owned()), count])
        };
        names.split(' ').map(one).collect()
    }
}

#[derive(Default)]
struct World {
    session: Session,
    common: Common,
    /// The command in which the server is blocked. It executes no further one.
    blocked: Option<String>,
    /// CLIENT UNBLOCK has answered that command, but it still runs.
    is_postponed: bool,
    /// What the client has written, and how much of that has arrived.
    input: BytesMut,
    arrived: usize,
    to_server: BytesMut,
    from_server: BytesMut,
    received: BytesMut,
    server: Server,
    counter: i64,
    /// The ends of the replies that acknowledge a write.
    acknowledgements: Vec<usize>,
}

impl World {
    fn send(&mut self, count: usize, admit: Admit, is_lifted: bool) {
        self.arrived = self.input.len().min(self.arrived + count);
        let turn = Turn { admit, is_lifted, now: Instant::now() };
        let passed = self.session.send(&self.input[..self.arrived], turn, &self.common, &mut self.to_server);
        self.input.advance(passed);
        self.arrived -= passed;
        self.execute();
    }

    fn execute(&mut self) {
        while self.blocked.is_none()
            && let Some(request) = ReplyDecoder::default().decode(&mut self.to_server).unwrap()
        {
            let words: Vec<&str> = request.elements().unwrap().iter().filter_map(Reply::text).collect();
            if ["brpop", "xread"].contains(&words[0]) && self.server.queue.is_none() {
                self.blocked = Some(words.join(" "));
            } else {
                self.server.answer(&words.join(" "), &mut self.counter, &mut self.from_server);
            }
        }
    }

    /// The blocked command gets its element.
    fn push(&mut self) {
        if let Some(request) = self.blocked.take() {
            self.server.answer(&request, &mut self.counter, &mut self.from_server);
            self.is_postponed = false;
            self.execute();
        }
    }

    /// A hold ends the blocked command, or the demotion does. No command passes until its error has arrived.
    fn unblock(&mut self, way: usize) {
        if self.session.awaited(Instant::now()) != Awaited::Unblock
            || self.blocked.is_none()
            || self.is_postponed
        {
            return;
        }
        let is_demoted = way.is_multiple_of(3)
            && self.server.channels.is_empty()
            && !self.server.watches
            && self.may_leave();
        self.session.unblock();
        let error =
            if is_demoted { "-UNBLOCKED force unblock\r\n" } else { "-UNBLOCKED client unblocked\r\n" };
        self.from_server.extend_from_slice(error.as_bytes());
        self.is_postponed = way % 3 == 1;
        self.blocked.take_if(|_| !self.is_postponed);
        while !self.from_server.is_empty() {
            self.receive(way % 7 + 1);
        }
        if is_demoted {
            assert!(self.session.can_move());
            self.switch(way);
        }
    }

    fn may_leave(&self) -> bool {
        !self.server.has_other_setting
            && self.session.lasting_obstacle().is_none()
            && self.session.finds_its_scripts(u64::MAX, &self.common)
    }

    /// A lost WATCH would change the replies, so such a connection stays.
    fn switch(&mut self, piece: usize) {
        if self.server.watches || !self.session.finds_its_scripts(u64::MAX, &self.common) {
            return;
        }
        if let Some(standby) = self.session.cut(&mut self.to_server) {
            self.execute();
            while !self.from_server.is_empty() {
                self.receive(piece + 1);
            }
            assert!(self.session.is_cut());
            self.session = standby;
        } else if !self.session.can_move() {
            return;
        }
        (self.to_server, self.from_server, self.blocked) = Default::default();
        self.server = Server { has_script: !self.common.scripts.after(0).0.is_empty(), ..Server::default() };
        self.session.repeat_setup(self.received.len() as u64 + 1, &mut self.to_server);
    }

    fn receive(&mut self, count: usize) {
        let (bytes, before) =
            (self.from_server.split_to(count.min(self.from_server.len())), self.received.len());
        let Ok(acknowledges) = self.session.receive(&bytes, &mut self.common, &mut self.received) else {
            return assert!(self.session.is_unconfirmable());
        };
        assert!(
            acknowledges
                || !self.acknowledgements.iter().any(|end| (before + 1..=self.received.len()).contains(end))
        );
    }
}

/// The entry point of the fuzzer and of the property test.
pub fn fuzz(data: &[u8]) {
    pass_unchanged(data);
    let listed =
        REQUESTS.iter().filter_map(|it| it.split(' ').next()).filter(|name| *name != "renamed").map(|name| {
            let flags =
                vec![Reply::bulk(if ["incr", "brpop", "xread"].contains(&name) { "write" } else { "fast" })];
            Reply::Array(vec![Reply::bulk(name), Reply::Int(-1), Reply::Array(flags)])
        });
    let mut world = World::default();
    world.common.commands = Commands::parse(&Reply::Array(listed.collect()));
    let (mut direct, mut counter, mut expected) = (Server::default(), 0, BytesMut::new());
    let steps = data.as_chunks::<2>().0;
    for [step, value] in steps.iter().take(400).map(|pair| pair.map(usize::from)) {
        let count = if value < 128 { value % 16 } else { value * value };
        match step % 10 {
            0 | 1 => {
                let request =
                    REQUESTS[value % REQUESTS.len()].replace("LARGE", &"x".repeat(SMALL - 150 + step));
                let words: Vec<Bytes> = request.split(' ').map(|word| word.to_owned().into()).collect();
                encode_request(&words, &mut world.input);
                let before = counter;
                direct.answer(&request, &mut counter, &mut expected);
                if counter > before && direct.channels.is_empty() {
                    world.acknowledgements.push(expected.len());
                }
            }
            2 => world.send(count, Admit::All, step > 230),
            3 => world.send(count, Admit::Paced, step > 230),
            4 => world.send(count, Admit::Transaction, false),
            5 | 6 => world.receive(count),
            7 => world.push(),
            8 => world.unblock(value),
            _ => world.switch(value),
        }
    }
    // The repeated setup, the mark, each WAIT and each blocked command may need a round trip of their own.
    for _ in 0..3 * steps.len() + 3 {
        world.send(world.input.len(), Admit::All, false);
        world.push();
        world.receive(usize::MAX);
        if world.received.len() >= expected.len() && !world.session.awaits_reply() {
            break;
        }
    }
    assert!(expected.starts_with(&world.received) && world.counter <= counter);
    if !world.session.is_unconfirmable() {
        assert_eq!((world.received.len(), world.counter), (expected.len(), counter));
        assert!(!world.session.awaits_reply());
    }
}

/// Any bytes pass in both directions, and only the start of a command waits. Blocked commands are the exception.
fn pass_unchanged(data: &[u8]) {
    let (mut session, [mut input, mut sent, mut received]): (Session, [BytesMut; 3]) = Default::default();
    let (requests, replies) = data.split_at(data.iter().position(|byte| *byte == 0xff).unwrap_or(0));
    let (replies, size) = (replies.get(1..).unwrap_or_default(), data.len() % 13 + 1);
    let (mut common, turn) =
        (Common::default(), Turn { admit: Admit::All, is_lifted: true, now: Instant::now() });
    for piece in requests.chunks(size) {
        input.extend_from_slice(piece);
        input.advance(session.send(&input, turn, &common, &mut sent));
        if session.pending.iter().any(|(_, effect)| matches!(effect, Effect::Block { .. } | Effect::Wait)) {
            return;
        }
        assert!(input.len() < LARGE + 32);
    }
    for piece in replies.chunks(size) {
        if let Err(broken) = session.receive(piece, &mut common, &mut received) {
            return assert_eq!(broken, Broken::Unblocked);
        }
    }
    assert_eq!((&[sent, input].concat()[..], &received[..]), (requests, replies));
}
