//! A data node: redis-server in an old or new version, or valkey-server.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::rc::Rc;
use std::sync::LazyLock;
use std::thread;

use rustix::process::Signal;
use tempfile::TempDir;

use super::external::{self, has_conda};
use super::{Certs, Client, Host, Login, Port, Process, newest, poll};

/// Redis 7.0, which `tests/run` puts on PATH.
pub const REDIS: &str = "redis-server";

/// Valkey 8.0, which `tests/run` puts on PATH.
pub const VALKEY: &str = "valkey-server";

/// Debian's newest Redis.
pub fn newest_redis() -> &'static str {
    static PATH: LazyLock<String> = LazyLock::new(|| newest(REDIS).display().to_string());
    &PATH
}

/// The newest Valkey.
pub fn newest_valkey() -> &'static str {
    static PATH: LazyLock<String> = LazyLock::new(|| newest(VALKEY).display().to_string());
    &PATH
}

/// Redis 8.8: see [`external::redis_8_8`].
pub fn redis_8_8() -> &'static str {
    static PATH: LazyLock<String> = LazyLock::new(|| external::redis_8_8(REDIS).display().to_string());
    &PATH
}

/// The data node program for tests that don't choose one: Redis 8.8 where it can be had, Debian's newest Redis, the
/// newest Valkey or Redis 7.0. A checksum of the test's name selects it, so all are used and a test always gets the
/// same one.
pub fn server_of_this_test() -> &'static str {
    let thread = thread::current();
    let name = thread.name().unwrap_or_default();
    match name.bytes().map(u32::from).sum::<u32>() % 6 {
        0 if has_conda() => redis_8_8(),
        0 | 3 => newest_redis(),
        1 | 4 => newest_valkey(),
        _ => REDIS,
    }
}

/// A running or stopped data node with its folder.
#[derive(Debug)]
pub struct Node {
    process: Option<Process>,
    program: &'static str,
    dir: TempDir,
    port: Port,
    host: String,
    place: Option<Host>,
    login: Login,
    certs: Option<Rc<Certs>>,
}

/// Settings of a [`Node`].
#[derive(Clone, Debug)]
pub struct NodeSpec {
    pub program: &'static str,
    /// The loopback address or host name that it listens on and that clients use.
    pub host: String,
    /// The host that it runs on instead of loopback. `host` is then the address of that host.
    pub place: Option<Host>,
    /// Additional lines of redis.conf.
    pub lines: Vec<String>,
    /// The login of the test's own connections.
    pub login: Login,
    /// If set, the node accepts only TLS.
    pub certs: Option<Rc<Certs>>,
}

impl Default for NodeSpec {
    fn default() -> Self {
        Self {
            program: server_of_this_test(),
            host: "127.0.0.1".to_owned(),
            place: None,
            lines: Vec::new(),
            login: Login::default(),
            certs: None,
        }
    }
}

impl Node {
    /// Starts a node and waits until it answers.
    pub fn start(spec: &NodeSpec) -> Self {
        Self::start_at(spec, Port::reserve())
    }

    /// As [`Node::start`], on a port that is already reserved.
    pub fn start_at(spec: &NodeSpec, port: Port) -> Self {
        let dir = TempDir::with_prefix("vedette-node").unwrap();
        let mut lines = vec![
            format!("bind {}", Host::bind(spec.place.as_ref(), &spec.host)),
            // Only processes of the same test can reach the node.
            "protected-mode no".to_owned(),
            format!("dir {}", dir.path().display()),
            "logfile log.txt".to_owned(),
            "save \"\"".to_owned(),
            "enable-debug-command yes".to_owned(),
            "repl-diskless-sync-delay 0".to_owned(),
        ];
        match &spec.certs {
            Some(certs) => lines.extend(certs.lines(port.number())),
            None => lines.push(format!("port {}", port.number())),
        }
        lines.extend(spec.lines.iter().cloned());
        fs::write(dir.path().join("redis.conf"), lines.join("\n") + "\n").unwrap();
        let (login, certs) = (spec.login.clone(), spec.certs.clone());
        let program = spec.program;
        let (host, place) = (spec.host.clone(), spec.place.clone());
        let mut node = Self { process: None, program, dir, port, host, place, login, certs };
        node.restart();
        node
    }

    /// Starts the process with the current configuration file and waits until it answers.
    pub fn restart(&mut self) {
        self.launch();
        poll(&format!("node {} answers", self.port()), || match self.connect()?.command(&["PING"])? {
            reply if reply.is_error() && !reply.text().starts_with("MASTERDOWN") => {
                Err(io::Error::other(reply.text()))
            }
            _ => Ok::<_, io::Error>(()),
        });
    }

    /// Kills the process if it runs, adds lines to the configuration file, and starts the process again.
    pub fn restart_with(&mut self, lines: &[&str]) {
        self.process = None;
        let text = fs::read_to_string(self.conf()).unwrap();
        fs::write(self.conf(), format!("{text}{}\n", lines.join("\n"))).unwrap();
        self.restart();
    }

    /// As [`Node::restart`], but doesn't wait.
    pub fn launch(&mut self) {
        self.process = None;
        let mut command = Command::new(self.program);
        command.arg(self.conf());
        let name = format!("node {}", self.port());
        self.process = Some(Process::spawn_at(self.place.as_ref(), &name, command, self.dir.path()));
    }

    pub fn conf(&self) -> PathBuf {
        self.dir.path().join("redis.conf")
    }

    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub const fn port(&self) -> u16 {
        self.port.number()
    }

    pub fn host(&self) -> &str {
        &self.host
    }

    /// Whether it was started and not killed.
    pub const fn running(&self) -> bool {
        self.process.is_some()
    }

    pub fn process(&mut self) -> &mut Process {
        self.process.as_mut().expect("a running node")
    }

    /// Changes the login of the test's own connections.
    pub fn set_login(&mut self, login: Login) {
        self.login = login;
    }

    /// kill -9.
    pub fn kill(&mut self) {
        self.process().kill();
        self.process = None;
    }

    /// SIGSTOP: the node keeps its connections but answers nothing.
    pub fn pause(&mut self) {
        self.process().signal(Signal::STOP);
    }

    /// SIGCONT.
    pub fn resume(&mut self) {
        self.process().signal(Signal::CONT);
    }

    /// SHUTDOWN NOSAVE, then waits until the process has ended.
    pub fn shut_down(&mut self) {
        let _ = self.connect().unwrap().command(&["SHUTDOWN", "NOSAVE"]);
        self.process().wait();
        self.process = None;
    }

    /// A logged-in connection.
    pub fn connect(&self) -> io::Result<Client> {
        let client = match (&self.place, &self.certs) {
            (Some(host), Some(certs)) => {
                let (certs, port): (&Certs, _) = (certs, self.port());
                host.run(|| Client::connect_tls(host.address(), port, certs))?
            }
            (Some(host), None) => host.connect(self.port())?,
            (None, Some(certs)) => Client::connect_tls(&self.host, self.port(), certs)?,
            (None, None) => Client::connect(&self.host, self.port())?,
        };
        client.login(&self.login)
    }

    /// Sends one command on a new connection.
    pub fn call(&self, words: &[&str]) -> super::Value {
        self.connect().unwrap().call(words)
    }

    /// CONFIG SET, which must succeed.
    #[track_caller]
    pub fn set(&self, option: &str, value: &str) {
        assert_eq!(self.call(&["CONFIG", "SET", option, value]).text(), "OK", "{option} {value}");
    }

    /// Writes a key and waits until `replicas` replicas have it. (WAIT only considers
    /// writes of its own connection.)
    pub fn write_replicated(&self, key: &str, value: &str, replicas: usize) {
        let mut client = self.connect().unwrap();
        assert_eq!(client.call(&["SET", key, value]).text(), "OK");
        let replicas = replicas.to_string();
        assert_eq!(client.call(&["WAIT", &replicas, "20000"]).text(), replicas);
    }

    /// A field of INFO. Empty if it is missing or the node doesn't answer.
    pub fn info(&self, field: &str) -> String {
        let Ok(reply) = self.connect().and_then(|mut client| client.command(&["INFO"])) else {
            return String::new();
        };
        let text = reply.text();
        let found = text.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
        found.unwrap_or_default().to_owned()
    }

    /// Whether the node is a replica of the node at `port` and its link is up.
    pub fn follows(&self, port: u16) -> bool {
        self.info("role") == "slave"
            && self.info("master_port") == port.to_string()
            && self.info("master_link_status") == "up"
    }
}
