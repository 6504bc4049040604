//! A Sentinel process: the program under test, redis-sentinel or valkey-sentinel.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::rc::Rc;

use rustix::process::Signal;
use tempfile::TempDir;

use super::{Certs, Client, Host, Login, Port, Process, Value, external, newest, poll};

/// The program that runs as a Sentinel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program {
    path: PathBuf,
    identity: Option<&'static str>,
    name: &'static str,
    /// The file that replaces `/etc/hosts`, if any.
    hosts: Option<PathBuf>,
    /// Additional environment variables.
    variables: Vec<(&'static str, String)>,
}

impl Program {
    /// The program under test, started under the name `redis-sentinel`.
    pub fn subject() -> Self {
        let path = std::env::var_os("VEDETTE_TEST_SENTINEL")
            .map_or_else(|| PathBuf::from(crate::vedette()), PathBuf::from);
        Self { path, identity: None, name: "redis-sentinel", hosts: None, variables: Vec::new() }
    }

    /// The program under test, at another path.
    pub fn subject_at(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into(), ..Self::subject() }
    }

    /// The last released vedette.
    pub fn last_release() -> Self {
        Self::subject_at(external("last-release").join("vedette"))
    }

    /// The program under test, which identifies itself as Debian's Redis 7.0.
    pub fn subject_as_redis_7() -> Self {
        Self::subject().identified("redis-7.0")
    }

    /// redis-sentinel 7.0 of Debian 12, which `tests/run` puts on PATH.
    pub fn genuine() -> Self {
        Self {
            path: on_path("redis-sentinel"),
            identity: None,
            name: "redis-sentinel",
            hosts: None,
            variables: Vec::new(),
        }
    }

    /// valkey-sentinel 8.0, which `tests/run` puts on PATH.
    pub fn genuine_valkey() -> Self {
        Self {
            path: on_path("valkey-sentinel"),
            identity: None,
            name: "valkey-sentinel",
            hosts: None,
            variables: Vec::new(),
        }
    }

    /// The newest redis-sentinel.
    pub fn newest_redis() -> Self {
        Self { path: newest("redis-sentinel"), ..Self::genuine() }
    }

    /// redis-sentinel 8.8: see [`external::redis_8_8`].
    pub fn redis_8_8() -> Self {
        Self { path: external::redis_8_8("redis-sentinel"), ..Self::genuine() }
    }

    /// The newest valkey-sentinel.
    pub fn newest_valkey() -> Self {
        Self { path: newest("valkey-sentinel"), ..Self::genuine_valkey() }
    }

    /// Sets `VEDETTE_IDENTITY`.
    pub fn identified(self, identity: &'static str) -> Self {
        Self { identity: Some(identity), ..self }
    }

    /// Starts the program under another name.
    pub fn named(self, name: &'static str) -> Self {
        Self { name, ..self }
    }

    /// Replaces `/etc/hosts` with this file.
    pub fn with_hosts(self, hosts: &Path) -> Self {
        Self { hosts: Some(hosts.to_owned()), ..self }
    }

    /// Sets an environment variable.
    pub fn with_variable(mut self, name: &'static str, value: &str) -> Self {
        self.variables.push((name, value.to_owned()));
        self
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn command(&self) -> Command {
        let mut command = match &self.hosts {
            Some(hosts) => super::hosts::with_hosts(hosts, &self.path),
            None => {
                let mut command = Command::new(&self.path);
                command.arg0(self.name);
                command
            }
        };
        command.env_remove("VEDETTE_IDENTITY").env_remove("NOTIFY_SOCKET").envs(self.variables.clone());
        if let Some(identity) = self.identity {
            command.env("VEDETTE_IDENTITY", identity);
        }
        command
    }
}

/// The first program of that name on PATH.
fn on_path(name: &str) -> PathBuf {
    let folders = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&folders).map(|folder| folder.join(name)).find(|path| path.exists());
    found.unwrap_or_else(|| panic!("no {name} on PATH; run the tests with 'make'"))
}

/// Settings of a [`Sentinel`].
#[derive(Clone, Debug)]
pub struct SentinelSpec {
    pub program: Program,
    /// The loopback address or host name that it listens on.
    pub host: String,
    /// The host that it runs on instead of loopback. `host` is then the address of that host.
    pub place: Option<Host>,
    /// Additional lines of the configuration file.
    pub lines: Vec<String>,
    /// The login of the test's own connections.
    pub login: Login,
    /// If set, it accepts only TLS, and its own connections use TLS.
    pub certs: Option<Rc<Certs>>,
}

impl Default for SentinelSpec {
    fn default() -> Self {
        Self {
            program: Program::subject(),
            host: "127.0.0.1".to_owned(),
            place: None,
            lines: Vec::new(),
            login: Login::default(),
            certs: None,
        }
    }
}

/// A running or stopped Sentinel with its folder.
#[derive(Debug)]
pub struct Sentinel {
    process: Option<Process>,
    dir: TempDir,
    port: Port,
    program: Program,
    host: String,
    place: Option<Host>,
    login: Login,
    certs: Option<Rc<Certs>>,
}

impl Sentinel {
    /// Writes the configuration file, starts the process and waits until it answers.
    pub fn start(spec: &SentinelSpec) -> Self {
        let mut sentinel = Self::prepare(spec);
        sentinel.restart();
        sentinel
    }

    /// As [`Sentinel::start`], but doesn't start the process.
    pub fn prepare(spec: &SentinelSpec) -> Self {
        Self::prepare_at(spec, Port::reserve())
    }

    /// As [`Sentinel::prepare`], on a port that is already reserved.
    pub fn prepare_at(spec: &SentinelSpec, port: Port) -> Self {
        let dir = TempDir::with_prefix("vedette-sentinel").unwrap();
        let bind = Host::bind(spec.place.as_ref(), &spec.host);
        let mut lines = vec![
            format!("bind {bind}"),
            format!("dir {}", dir.path().display()),
            "logfile log.txt".to_owned(),
        ];
        match &spec.certs {
            Some(certs) => lines.extend(certs.lines(port.number())),
            None => lines.push(format!("port {}", port.number())),
        }
        lines.extend(spec.lines.iter().cloned());
        fs::write(dir.path().join("sentinel.conf"), lines.join("\n") + "\n").unwrap();
        Self {
            process: None,
            dir,
            port,
            program: spec.program.clone(),
            host: spec.host.clone(),
            place: spec.place.clone(),
            login: spec.login.clone(),
            certs: spec.certs.clone(),
        }
    }

    /// Starts the process with the current configuration file and waits until it answers.
    pub fn restart(&mut self) {
        self.launch();
        poll(&format!("sentinel {} answers", self.port()), || {
            if let Some(status) = self.process().ended() {
                let dir = self.dir.path();
                let text =
                    ["err.txt", "log.txt"].map(|file| fs::read_to_string(dir.join(file)).unwrap_or_default());
                panic!("the Sentinel ended with {status}:\n{}", text.join("\n"));
            }
            self.connect()?.command(&["PING"])
        });
    }

    /// Starts the process, but doesn't wait.
    pub fn launch(&mut self) {
        self.process = None;
        let mut command = self.program.command();
        command.arg(self.conf()).current_dir(self.dir.path());
        let name = format!("sentinel {}", self.port());
        self.process = Some(Process::spawn_at(self.place.as_ref(), &name, command, self.dir.path()));
    }

    /// Ends the process with SIGTERM and starts another program with the same configuration file.
    pub fn replace_by(&mut self, program: Program) {
        self.terminate();
        self.program = program;
        self.restart();
    }

    /// Sends SIGTERM and waits for exit status 0.
    pub fn terminate(&mut self) {
        self.process().signal(Signal::TERM);
        let status = self.process().wait();
        self.process = None;
        assert!(status.success(), "after SIGTERM the Sentinel exited with {status}");
    }

    /// kill -9.
    pub fn kill(&mut self) {
        self.process().kill();
        self.process = None;
    }

    /// Marks the Sentinel as stopped after its process has exited by itself.
    pub fn forget_process(&mut self) {
        self.process = None;
    }

    pub fn process(&mut self) -> &mut Process {
        self.process.as_mut().expect("a running Sentinel")
    }

    /// Whether it was started and not stopped.
    pub const fn running(&self) -> bool {
        self.process.is_some()
    }

    pub const fn program(&self) -> &Program {
        &self.program
    }

    pub const fn port(&self) -> u16 {
        self.port.number()
    }

    pub fn host(&self) -> &str {
        &self.host
    }

    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub fn conf(&self) -> PathBuf {
        self.dir.path().join("sentinel.conf")
    }

    pub fn conf_text(&self) -> String {
        fs::read_to_string(self.conf()).unwrap()
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.dir.path().join("log.txt")).unwrap_or_default()
    }

    /// Waits until the log contains this text. The daemon writes its log after the event itself, so a test
    /// that has seen an effect must wait for the line.
    pub fn wait_for_log(&self, text: &str) {
        poll(&format!("the log contains '{text}'"), || {
            let log = self.log();
            if log.contains(text) { Ok(()) } else { Err(log) }
        });
    }

    /// Changes the login of the test's own connections.
    pub fn set_login(&mut self, login: Login) {
        self.login = login;
    }

    /// A logged-in connection.
    pub fn connect(&self) -> io::Result<Client> {
        self.connect_bare()?.login(&self.login)
    }

    /// A connection without AUTH.
    pub fn connect_bare(&self) -> io::Result<Client> {
        match (&self.place, &self.certs) {
            (Some(host), _) => host.connect(self.port()),
            (None, Some(certs)) => Client::connect_tls(&self.host, self.port(), certs),
            (None, None) => Client::connect(&self.host, self.port()),
        }
    }

    /// Sends one command on a new connection.
    #[track_caller]
    pub fn call(&self, words: &[&str]) -> Value {
        self.connect().unwrap_or_else(|error| panic!("{words:?}: {error}")).call(words)
    }

    /// Sends one command, which must return OK.
    #[track_caller]
    pub fn ok(&self, words: &[&str]) {
        assert_eq!(self.call(words), Value::Simple("OK".to_owned()), "{words:?}");
    }

    /// SENTINEL MASTER as a map.
    #[track_caller]
    pub fn master(&self, name: &str) -> BTreeMap<String, String> {
        self.call(&["SENTINEL", "MASTER", name]).fields()
    }

    /// A field of SENTINEL MASTER. Empty if it is missing or the Sentinel doesn't answer.
    pub fn master_field(&self, name: &str, field: &str) -> String {
        let Ok(reply) = self.connect().and_then(|mut client| client.command(&["SENTINEL", "MASTER", name]))
        else {
            return String::new();
        };
        if reply.is_error() {
            return String::new();
        }
        reply.fields().remove(field).unwrap_or_default()
    }

    /// SENTINEL REPLICAS or SENTINELS as maps.
    #[track_caller]
    pub fn rows(&self, what: &str, name: &str) -> Vec<BTreeMap<String, String>> {
        self.call(&["SENTINEL", what, name]).items().iter().map(Value::fields).collect()
    }

    /// The row of the replica at `port`, if it is known.
    pub fn replica(&self, name: &str, port: u16) -> Option<BTreeMap<String, String>> {
        self.rows("REPLICAS", name).into_iter().find(|row| row["port"] == port.to_string())
    }

    /// SENTINEL GET-MASTER-ADDR-BY-NAME. None if the Sentinel doesn't answer or knows no address.
    pub fn address(&self, name: &str) -> Option<(String, u16)> {
        let words = ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", name];
        let reply = self.connect().and_then(|mut client| client.command(&words)).ok()?;
        let Value::Array(items) = reply else { return None };
        Some((items[0].text(), items[1].text().parse().unwrap()))
    }
}
