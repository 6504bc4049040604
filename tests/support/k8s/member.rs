//! A member of a fleet: a vedette process on its own host, with the permissions of vedette's ServiceAccount.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use rustix::process::Signal;
use tempfile::TempDir;

use super::Account;
use super::admin::kubeconfig;
use crate::hosts::with_port;
use crate::{Client, Host, Process, Value, poll};

/// The members' port, the same on each host.
pub const PORT: u16 = 26379;
/// The port for metrics and health checks.
const ADMIN: u16 = 9355;
/// Timeout of a request to the admin port.
const PATIENCE: Duration = Duration::from_secs(30);
/// The fleet's name.
pub const FLEET: &str = "vedette";

/// A member, running or not. It has no configuration file that it could write, and no Pod object.
#[derive(Debug)]
pub struct Member {
    process: Option<Process>,
    program: PathBuf,
    name: String,
    host: Host,
    dir: TempDir,
    lines: Vec<String>,
}

impl Member {
    /// A member of a fleet with `size` members. It gets a copy of the account's token. `more` has
    /// additional lines of its configuration.
    pub fn new(account: &Account<'_>, name: &str, host: &Host, size: usize, more: &[&str]) -> Self {
        let dir = TempDir::with_prefix("vedette-member").unwrap();
        let copy = |file: &str| {
            let copied = dir.path().join(file);
            fs::copy(account.folder().join(file), &copied).unwrap();
            copied
        };
        let user = format!("tokenFile: {}", copy("token").display());
        let text = kubeconfig(account.address(), &copy("ca.crt"), &user, account.namespace());
        fs::write(dir.path().join("kubeconfig"), text).unwrap();
        let mut lines = vec![
            format!("port {PORT}"),
            format!("bind {}", host.address()),
            format!("dir {}", dir.path().display()),
            "logfile log.txt".to_owned(),
            format!("vedette admin {}", with_port(host.address(), ADMIN)),
            format!("sentinel announce-ip {}", host.address()),
            "vedette coordination kubernetes".to_owned(),
            format!("vedette fleet {FLEET}"),
            format!("vedette fleet-size {size}"),
            format!("vedette member {name}"),
        ];
        lines.extend(more.iter().map(|&line| line.to_owned()));
        let program = PathBuf::from(crate::vedette());
        Self { process: None, program, name: name.to_owned(), host: host.clone(), dir, lines }
    }

    /// Sets the program that the next start runs.
    pub fn run(&mut self, program: &Path) {
        self.program = program.to_owned();
    }

    /// Replaces the address of the API server. To be called before the member starts.
    pub fn replace_api_address(&self, from: &str, to: &str) {
        let text = fs::read_to_string(self.kubeconfig()).unwrap();
        fs::write(self.kubeconfig(), text.replace(from, to)).unwrap();
    }

    /// Starts it, and waits until it answers.
    pub fn start(&mut self) {
        self.launch();
        poll(&format!("{} answers", self.name), || {
            if let Some(status) = self.process().ended() {
                panic!("{} ended with {status}:\n{}", self.name, self.log());
            }
            self.command(&["PING"]).map_err(|error| error.to_string())
        });
    }

    /// Starts it, but doesn't wait.
    pub fn launch(&mut self) {
        let mut command = Command::new(&self.program);
        for line in &self.lines {
            let (name, values) = line.split_once(' ').expect("a value");
            command.arg(format!("--{name}")).args(values.split(' '));
        }
        command.env("KUBECONFIG", self.kubeconfig()).env_remove("NOTIFY_SOCKET").current_dir(self.dir.path());
        self.process = Some(Process::spawn_at(Some(&self.host), &self.name, command, self.dir.path()));
    }

    /// Changes a directive. The change takes effect at the next start.
    pub fn configure(&mut self, directive: &str, value: &str) {
        self.lines.retain(|line| !line.starts_with(&format!("{directive} ")));
        self.lines.push(format!("{directive} {value}"));
    }

    /// kill -9.
    pub fn kill(&mut self) {
        self.process().kill();
        self.process = None;
    }

    /// Sends SIGTERM. Returns the exit status.
    pub fn terminate(&mut self) -> ExitStatus {
        self.process().signal(Signal::TERM);
        let status = self.process().wait();
        self.process = None;
        status
    }

    pub fn process(&mut self) -> &mut Process {
        self.process.as_mut().expect("a running member")
    }

    /// Whether it was started and not ended by the test.
    pub const fn running(&self) -> bool {
        self.process.is_some()
    }

    /// Its member name, which is a Pod's name in a real cluster.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn address(&self) -> &str {
        self.host.address()
    }

    /// A connection from the member's own host.
    pub fn connect(&self) -> io::Result<Client> {
        self.host.connect(PORT)
    }

    /// As [`Member::connect`], to another port.
    pub fn connect_to(&self, port: u16) -> io::Result<Client> {
        self.host.connect(port)
    }

    /// Sends one command on a new connection.
    pub fn command(&self, words: &[&str]) -> io::Result<Value> {
        self.connect()?.command(words)
    }

    /// The address of the group's primary that this member reports to clients.
    pub fn primary(&self, group: &str) -> Option<String> {
        match self.command(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", group]) {
            Ok(Value::Array(items)) => Some(items[0].text()),
            Ok(_) | Err(_) => None,
        }
    }

    /// SENTINEL MASTER as a map. Empty if the member doesn't answer.
    pub fn master(&self, group: &str) -> BTreeMap<String, String> {
        match self.command(&["SENTINEL", "MASTER", group]) {
            Ok(reply) if !reply.is_error() => reply.fields(),
            Ok(_) | Err(_) => BTreeMap::new(),
        }
    }

    pub fn id(&self) -> String {
        self.command(&["SENTINEL", "MYID"]).unwrap().text()
    }

    /// Whether its readiness check succeeds.
    pub fn is_ready(&self) -> bool {
        self.get("/ready").is_ok_and(|answer| answer.starts_with("HTTP/1.1 200"))
    }

    /// The response of the admin port, with its headers.
    pub fn get(&self, path: &str) -> io::Result<String> {
        self.host.run(|| {
            let mut stream = TcpStream::connect((self.host.address(), ADMIN))?;
            // A stopped process still accepts connections, but doesn't answer.
            stream.set_read_timeout(Some(PATIENCE))?;
            write!(stream, "GET {path} HTTP/1.1\r\nHost: vedette\r\nConnection: close\r\n\r\n")?;
            let mut answer = String::new();
            stream.read_to_string(&mut answer)?;
            Ok(answer)
        })
    }

    /// The sum of the series of its metrics that begin with `prefix`.
    fn count(&self, prefix: &str) -> u64 {
        let metrics = self.get("/metrics").unwrap();
        let series = metrics.lines().filter(|line| line.starts_with(prefix));
        series.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
    }

    /// How often it has written its own Lease, or tried to.
    pub fn renewals(&self) -> u64 {
        self.count("vedette_lease_write_seconds_count{kind=\"member\"}")
    }

    /// How many of its calls of the API have failed.
    pub fn failed_calls(&self) -> u64 {
        self.count("vedette_kubernetes_errors_total")
    }

    /// The log of all its runs.
    pub fn log(&self) -> String {
        let text = |file: &str| fs::read_to_string(self.dir.path().join(file)).unwrap_or_default();
        text("log.txt") + &text("err.txt")
    }

    /// The lines of the log that contain `word`.
    pub fn lines(&self, word: &str) -> Vec<String> {
        self.log().lines().filter(|line| line.contains(word)).map(str::to_owned).collect()
    }

    fn kubeconfig(&self) -> PathBuf {
        self.dir.path().join("kubeconfig")
    }
}

/// A condition that holds when `counter` of each member has grown by three since this call.
pub fn three_more<'a>(
    members: impl IntoIterator<Item = &'a Member>,
    counter: fn(&Member) -> u64,
) -> impl Fn() -> bool {
    let before: Vec<_> = members.into_iter().map(|member| (member, counter(member))).collect();
    move || before.iter().all(|(member, before)| counter(member) >= before + 3)
}
