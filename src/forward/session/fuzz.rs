//! Plays any bytes as a session with holds and switchovers. The client must get what one server alone would reply.

#![allow(clippy::unwrap_used, reason = "a check that fails must end the run")]

use std::collections::BTreeSet;

use bytes::{Buf as _, Bytes, BytesMut};
use tokio_util::codec::Decoder as _;

use super::requests::SMALL;
use super::{Admit, Broken, Commands, Session};
use crate::link::replies::ReplyDecoder;
use crate::protocol::resp::{Protocol, Reply, encode_reply, encode_request};

const REQUESTS: [&str; 28] = [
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
    has_other_setting: bool,
    watches: bool,
    scans: u32,
    queue: Option<Vec<String>>,
    channels: BTreeSet<String>,
}

impl Server {
    /// `counter` stands for the data, which a switchover keeps.
    fn answer(&mut self, request: &str, counter: &mut i64, out: &mut BytesMut) {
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
            (["reset"], _) => *self = Self::default(),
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
            (["incr", ..], _) => {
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
            (["client" | "renamed", ..], _) => self.has_other_setting = true,
            (["multi"], _) => self.queue = Some(Vec::new()),
            (["watch"], _) => self.watches = true,
            (["scan", cursor], _) => {
                let (next, step) = if *cursor == "0" { ("7", 1) } else { ("0", -1) };
                self.scans = self.scans.saturating_add_signed(step);
                return vec![Reply::Array(vec![Reply::bulk(next), Reply::Array(Vec::new())])];
            }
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
    commands: Commands,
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
    fn send(&mut self, count: usize, admit: Admit) {
        self.arrived = self.input.len().min(self.arrived + count);
        let passed =
            self.session.send(&self.input[..self.arrived], admit, &self.commands, &mut self.to_server);
        self.input.advance(passed);
        self.arrived -= passed;
        while let Some(request) = ReplyDecoder::default().decode(&mut self.to_server).unwrap() {
            let words: Vec<&str> = request.elements().unwrap().iter().filter_map(Reply::text).collect();
            self.server.answer(&words.join(" "), &mut self.counter, &mut self.from_server);
        }
    }

    fn receive(&mut self, count: usize) {
        let (bytes, before) =
            (self.from_server.split_to(count.min(self.from_server.len())), self.received.len());
        let acknowledges = self.session.receive(&bytes, &mut self.received).unwrap();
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
            let flags = vec![Reply::bulk(if name == "incr" { "write" } else { "fast" })];
            Reply::Array(vec![Reply::bulk(name), Reply::Int(-1), Reply::Array(flags)])
        });
    let mut world = World { commands: Commands::parse(&Reply::Array(listed.collect())), ..World::default() };
    let (mut direct, mut counter, mut expected) = (Server::default(), 0, BytesMut::new());
    let steps = data.as_chunks::<2>().0;
    for [step, value] in steps.iter().take(400).map(|pair| pair.map(usize::from)) {
        let count = if value < 128 { value % 16 } else { value * value };
        match step % 8 {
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
            2 | 3 => world.send(count, Admit::All),
            4 => world.send(count, Admit::Transaction),
            5 | 6 => world.receive(count),
            _ if world.session.can_move() => {
                (world.server, world.to_server, world.from_server) = Default::default();
                world.session.repeat_setup(&mut world.to_server);
            }
            _ => {}
        }
    }
    // The repeated setup, the mark and each WAIT may need a round trip of their own.
    for _ in 0..steps.len() + 3 {
        world.send(world.input.len(), Admit::All);
        world.receive(usize::MAX);
    }
    assert!(expected.starts_with(&world.received) && world.counter <= counter);
    if !world.session.is_unconfirmable() {
        assert_eq!((world.received.len(), world.counter), (expected.len(), counter));
        assert!(!world.session.awaits_reply());
    }
}

/// Any bytes pass in both directions, and only the start of a small command waits.
fn pass_unchanged(data: &[u8]) {
    let (mut session, [mut input, mut sent, mut received]): (Session, [BytesMut; 3]) = Default::default();
    let (requests, replies) = data.split_at(data.iter().position(|byte| *byte == 0xff).unwrap_or(0));
    let (replies, size) = (replies.get(1..).unwrap_or_default(), data.len() % 13 + 1);
    for piece in requests.chunks(size) {
        input.extend_from_slice(piece);
        input.advance(session.send(&input, Admit::All, &Commands::default(), &mut sent));
        assert!(input.len() < SMALL + 32);
    }
    for piece in replies.chunks(size) {
        if let Err(broken) = session.receive(piece, &mut received) {
            return assert_eq!(broken, Broken::Unblocked);
        }
    }
    assert_eq!((&[sent, input].concat()[..], &received[..]), (requests, replies));
}
