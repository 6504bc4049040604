//! Random writes of all types, and points in them that a restore must reproduce.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{Client, Group, Node, Value, eventually, writer};

/// Commands, separated by `;`. `?` becomes one random number for the whole step, and each `%` another.
///
/// A short TTL is removed in the same transaction, so that no point has a key that expires before its restore. At the
/// time of the restore it has passed.
const STEPS: [&str; 24] = [
    "SELECT ?",
    "SET text:? %; APPEND text:? %; SETRANGE text:% 3 é%",
    "MSET text:% % text:% %; GETDEL text:%",
    "INCRBY number:? %; INCRBYFLOAT float:? 0.%",
    "SET lease:? % EX 99999%; PEXPIRE text:% 99999999%; PERSIST text:%",
    "MULTI; SET saved:? % PX 50; INCR saved:?; PERSIST saved:?; EXEC",
    "SET brief % PX 3",
    "RPUSH list:? % % %; LPOP list:%; LMOVE list:% list:% LEFT RIGHT; LTRIM list:? 0 200",
    "SADD set:? % m% m%; SPOP set:%; SUNIONSTORE set:% set:% set:%",
    "HSET hash:? f% % f% %; HINCRBY hash:% f% 1; HDEL hash:% f%",
    "ZADD sorted:? %.% m%%; ZINCRBY sorted:% 0.1 m%; ZPOPMIN sorted:%",
    "XADD stream:? MAXLEN ~ 50 * f %",
    "XGROUP CREATE queue:? g% $ MKSTREAM; XADD queue:? MAXLEN 9 * f %",
    "PFADD visitors:? %%%; SETBIT bits:? 1%%% 1; GEOADD places:? 1%.% 5%.% p%",
    "COPY hash:? hash:% DB % REPLACE; MOVE list:? %",
    "DEL set:%; UNLINK sorted:%",
    "MULTI; INCR number:?; SELECT %; RPUSH list:? %; EXEC",
    "EVAL redis.call('SET',KEYS[1],redis.call('TIME')[2])redis.call('SPOP',KEYS[2]) 2 text:? set:?",
    "FUNCTION LOAD REPLACE #!lua\tname=l?\nredis.register_function('f?',function(k)return(redis.call('INCRBY',k[1],%))end); \
     FCALL f? 1 number:%",
    "PUBLISH news %",
    "SWAPDB 1 2",
    // Only newer servers have TTLs of fields.
    "HSET fields:? f? % g %; HEXPIRE fields:? 99999% FIELDS 1 f?; HPERSIST fields:% FIELDS 1 f%",
    "MULTI; HSET fields:? f? %; HPEXPIRE fields:? 50 FIELDS 1 f?; HINCRBY fields:? f? 1; HPERSIST fields:? FIELDS 1 f?; EXEC",
    "MULTI; HSETEX fields:? PX 50 FIELDS 1 f? %; HGETEX fields:? PERSIST FIELDS 1 f?; EXEC",
];

/// Errors that the steps can cause by chance, or with an older server.
const HARMLESS: [&str; 4] = ["BUSYGROUP", "are the same", "unknown command", "EXECABORT"];

/// Sets the key `clock` of database 0 to the server's time in milliseconds.
const CLOCK: &str = "local now = redis.call('TIME') redis.call('SELECT', 0)
    redis.call('SET', 'clock', now[1] .. string.format('%03d', now[2] / 1000))";

const DELETE_BRIEF: &str = "for db = 0, 9 do redis.call('SELECT', db) redis.call('DEL', 'brief') end";

/// What DEBUG DIGEST leaves out: the times of expiry, and consumer groups.
const DETAILS: &str = "local found = {}
    for db = 0, 9 do if redis.pcall('SELECT', db).ok then for _, key in ipairs(redis.call('KEYS', '*')) do
        local facts = {db, key, redis.call('PEXPIRETIME', key)}
        if key:find('^queue') then facts[4] = #redis.call('XINFO', 'GROUPS', key) end
        if key:find('^fields') then for field = 0, 9 do
            facts[4 + field] = redis.pcall('HPEXPIRETIME', key, 'FIELDS', 1, 'f' .. field)[1]
        end end
        found[#found + 1] = table.concat(facts, ' ')
    end end end
    table.sort(found)
    return #found .. ' keys, details ' .. redis.sha1hex(table.concat(found, ','))";

#[derive(Debug, Default)]
pub struct Progress {
    steps: usize,
    /// The newest error reply.
    refusal: Option<String>,
    is_stopped: bool,
}

/// Writes until it is dropped.
#[derive(Debug)]
pub struct Churn {
    progress: Arc<Mutex<Progress>>,
    thread: Option<JoinHandle<()>>,
}

impl Churn {
    pub fn on(node: &Node) -> Self {
        let port = node.port();
        Self::start(move || Client::connect("127.0.0.1", port).ok())
    }

    /// Writes to the primary that the group's Sentinels report.
    pub fn in_group(group: &Group) -> Self {
        Self::start(writer::connector(group))
    }

    fn start(connect: impl Fn() -> Option<Client> + Send + 'static) -> Self {
        let progress = Arc::<Mutex<Progress>>::default();
        let shared = Arc::clone(&progress);
        let thread = thread::spawn(move || {
            let (mut random, mut client) = (StdRng::seed_from_u64(43), None);
            loop {
                thread::sleep(Duration::from_millis(if client.is_some() { 2 } else { 20 }));
                client = client.or_else(&connect);
                let Ok(mut progress) = shared.lock() else { return };
                match client.as_mut().map(|client| step(client, &mut random)) {
                    _ if progress.is_stopped => return,
                    Some(Ok(())) => progress.steps += 1,
                    Some(Err(error)) => (client, progress.refusal) = (None, Some(error.to_string())),
                    None => {}
                }
            }
        });
        Self { progress, thread: Some(thread) }
    }

    /// No write is sent while the result lives.
    pub fn pause(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap()
    }

    /// Waits for 100 more steps.
    #[track_caller]
    pub fn wait_for_writes(&self) {
        let before = self.pause().steps;
        eventually("writes are acknowledged", || self.pause().steps > before + 100);
    }

    /// Waits for more writes, and records a point between two steps.
    #[track_caller]
    pub fn point(&self, primary: &Node) -> Point {
        self.wait_for_writes();
        let _paused = self.pause();
        Point::of(primary)
    }

    /// Stops. No write may have failed.
    #[track_caller]
    pub fn finish(self) {
        let refusal = self.pause().refusal.take();
        assert_eq!(refusal, None);
    }
}

impl Drop for Churn {
    fn drop(&mut self) {
        if let Ok(mut progress) = self.progress.lock() {
            progress.is_stopped = true;
        }
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

fn step(client: &mut Client, random: &mut StdRng) -> io::Result<()> {
    let template = STEPS[random.random_range(0..STEPS.len())];
    let mut digit = || random.random_range('0'..='9');
    let same = digit().to_string();
    let text: String =
        template.replace('?', &same).chars().map(|sign| if sign == '%' { digit() } else { sign }).collect();
    let commands = text.split("; ").map(|command| Vec::from_iter(command.split(' ')));
    for words in commands.chain([vec!["EVAL", CLOCK, "0"]]) {
        match client.command(&words)? {
            Value::Error(text) if !HARMLESS.iter().any(|known| text.contains(known)) => {
                return Err(io::Error::other(format!("{words:?}: {text}")));
            }
            _ => {}
        }
    }
    Ok(())
}

/// The state of a server at one instant.
#[derive(Clone, Debug)]
pub struct Point {
    pub time_ms: u64,
    /// `REPLICATION_ID:OFFSET`.
    pub position: String,
    /// Equal for servers with equal data and functions.
    pub content: String,
}

impl Point {
    /// No step of a [`Churn`] may run meanwhile.
    #[track_caller]
    pub fn of(primary: &Node) -> Self {
        let mut client = primary.connect().unwrap();
        assert_eq!(client.call(&["EVAL", DELETE_BRIEF, "0"]), Value::Null);
        let info = client.call(&["INFO", "server", "replication"]).text();
        let field = |name: &str| info.lines().find_map(|line| line.strip_prefix(name)).unwrap();
        let libraries = client.call(&["FUNCTION", "LIST", "WITHCODE"]);
        let code = |library: &Value| library.items().last().unwrap().text();
        let mut functions = Vec::from_iter(libraries.items().iter().map(code));
        functions.sort();
        let [digest, details] = [&["DEBUG", "DIGEST"][..], &["EVAL", DETAILS, "0"]].map(|words| {
            let reply = client.call(words);
            assert!(!reply.is_error(), "{reply:?}");
            reply.text()
        });
        Self {
            time_ms: field("server_time_usec:").parse::<u64>().unwrap() / 1000,
            position: format!("{}:{}", field("master_replid:"), field("master_repl_offset:")),
            content: format!("digest {digest}, {details}, functions {functions:?}"),
        }
    }
}
