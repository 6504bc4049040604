//! The container of a Pod: a real process at the Pod's address, and its readiness probe.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use rustix::process::Signal;

use super::root::{Root, entry_point};
use crate::hosts::{with_hosts, with_port};
use crate::node::{REDIS, newest_redis};
use crate::{Host, Process};

/// The port of Redis in each Pod.
pub const PORT: u16 = 6379;
/// Interval between two PINGs of the readiness probe.
const PROBE: Duration = Duration::from_millis(150);

/// Interval between two exec or HTTP probes while the container isn't ready.
const EXEC_PROBE: Duration = Duration::from_millis(300);
/// Interval between two exec or HTTP probes while the container is ready. Each exec probe starts a process.
const SETTLED_PROBE: Duration = Duration::from_secs(2);

/// Waits until the next probe is due, or the container ends.
fn wait_for_next_probe(ready: bool, ended: &AtomicBool) {
    let (since, pause) = (Instant::now(), if ready { SETTLED_PROBE } else { EXEC_PROBE });
    while since.elapsed() < pause && !ended.load(Ordering::Relaxed) {
        thread::sleep(PROBE);
    }
}

/// How a container is started and probed.
#[derive(Clone, Debug)]
pub struct Launch {
    command: Vec<String>,
    arguments: Vec<String>,
    probe: Probe,
    /// The container's own file system, if it mounts volumes. Otherwise redis-server gets its address, folder
    /// and log file as command line options.
    root: Option<Root>,
}

#[derive(Clone, Debug)]
enum Probe {
    Ping,
    Exec(Vec<String>),
    /// Port and path.
    Http(u16, String),
}

impl Launch {
    pub(super) fn new(container: &core::Container, root: Option<Root>) -> Self {
        let mut command = container.command.clone().unwrap_or_default();
        if root.is_some() && command.is_empty() {
            let image = container.image.as_deref().unwrap_or_default();
            command.push(entry_point(image).expect("a known image").to_owned());
        }
        let probe = container.readiness_probe.as_ref();
        let exec = probe.and_then(|probe| probe.exec.as_ref()?.command.clone());
        let http = probe.and_then(|probe| probe.http_get.as_ref()).map(|get| {
            let port = match &get.port {
                IntOrString::Int(port) => *port,
                IntOrString::String(name) => {
                    let mut ports = container.ports.iter().flatten();
                    ports.find(|port| port.name.as_ref() == Some(name)).expect("the port").container_port
                }
            };
            Probe::Http(u16::try_from(port).unwrap(), get.path.clone().unwrap_or_default())
        });
        Self {
            command,
            arguments: container.args.clone().unwrap_or_default(),
            probe: exec.map(Probe::Exec).or(http).unwrap_or(Probe::Ping),
            root,
        }
    }

    /// A redis-server with these arguments.
    pub fn with_arguments(arguments: &[&str]) -> Self {
        let arguments = arguments.iter().map(|&word| word.to_owned()).collect();
        Self { command: Vec::new(), arguments, probe: Probe::Ping, root: None }
    }

    /// Runs the container until it ends, as for an init container.
    pub(super) fn run(&self, host: &Host, dir: &Path) {
        let status = self.spawn("init", host, dir).wait();
        assert!(status.success(), "the init container {self:?} ended with {status}");
    }

    /// Starts a container that has no probe.
    pub(super) fn spawn(&self, name: &str, host: &Host, dir: &Path) -> Process {
        Process::spawn_at(Some(host), name, self.program(host, dir), dir)
    }

    /// Runs the command of a hook or probe inside the container whose process id is `process`.
    pub(super) fn inside(
        &self,
        process: u32,
        name: &str,
        command: &[String],
        host: &Host,
        dir: &Path,
    ) -> Process {
        match &self.root {
            Some(root) => Process::spawn_at(Some(host), name, root.enter(process, command), dir),
            None => in_pod(name, command, host, dir),
        }
    }

    fn program(&self, host: &Host, dir: &Path) -> Command {
        if let Some(root) = &self.root {
            return root.start(&[&self.command[..], &self.arguments].concat());
        }
        let mut command = program(&self.command);
        command
            .arg("--bind")
            .args(host.addresses())
            .args(["127.0.0.1", "--port", &PORT.to_string(), "--protected-mode", "no"])
            .args(["--dir", dir.to_str().unwrap(), "--logfile", "log.txt", "--repl-diskless-sync-delay", "0"])
            .args(&self.arguments);
        command
    }
}

/// Timeout of a probe by HTTP.
const HTTP_LIMIT: Duration = Duration::from_secs(3);

/// A running container, or one that has just ended.
#[derive(Debug)]
pub struct Container {
    pub id: String,
    pub started: Timestamp,
    process: Process,
    ready: Arc<AtomicBool>,
    ended: Arc<AtomicBool>,
    probe: Option<JoinHandle<()>>,
}

impl Container {
    /// Starts the container on `host` with its files in `dir`. It is ready when its readiness probe succeeds.
    /// The default probe is PING.
    pub fn start(pod: &str, host: &Host, dir: &PathBuf, launch: &Launch) -> Self {
        static SERIAL: AtomicU64 = AtomicU64::new(1);
        fs::create_dir_all(dir).unwrap();
        let command = launch.program(host, dir);
        let process = Process::spawn_at(Some(host), pod, command, dir);
        let number = SERIAL.fetch_add(1, Ordering::Relaxed);
        let mut container = Self {
            id: format!("simulated://{:08x}{number:056x}", std::process::id()),
            started: Timestamp::now(),
            process,
            ready: Arc::default(),
            ended: Arc::default(),
            probe: None,
        };
        container.probe = Some(match &launch.probe {
            Probe::Ping => container.probe(host.clone()),
            Probe::Exec(command) => {
                container.exec_probe(host.clone(), dir.clone(), launch.clone(), command.clone())
            }
            Probe::Http(port, path) => container.http_probe(host.clone(), *port, path.clone()),
        });
        container
    }

    /// Probes with PING. The role doesn't matter. The probe has its own thread, so that it
    /// delays nothing else if it hangs.
    fn probe(&self, host: Host) -> JoinHandle<()> {
        let (ready, ended) = (Arc::clone(&self.ready), Arc::clone(&self.ended));
        thread::spawn(move || {
            while !ended.load(Ordering::Relaxed) {
                let answer = host.connect(PORT).and_then(|mut client| client.command(&["PING"]));
                // An error reply, such as LOADING, means not ready. NOAUTH and MASTERDOWN count as ready.
                let good = answer.is_ok_and(|reply| {
                    let runs = ["MASTERDOWN", "NOAUTH"].iter().any(|error| reply.text().starts_with(error));
                    !reply.is_error() || runs
                });
                ready.store(good, Ordering::Relaxed);
                thread::sleep(PROBE);
            }
        })
    }

    /// Probes with a command. Exit status 0 means ready.
    fn exec_probe(&self, host: Host, dir: PathBuf, launch: Launch, command: Vec<String>) -> JoinHandle<()> {
        let (ready, ended) = (Arc::clone(&self.ready), Arc::clone(&self.ended));
        let process = self.process.pid();
        thread::spawn(move || {
            while !ended.load(Ordering::Relaxed) {
                let status = launch.inside(process, "probe", &command, &host, &dir).wait();
                ready.store(status.success(), Ordering::Relaxed);
                wait_for_next_probe(status.success(), &ended);
            }
        })
    }

    /// Probes with an HTTP request. Status 200 means ready.
    fn http_probe(&self, host: Host, port: u16, path: String) -> JoinHandle<()> {
        let (ready, ended) = (Arc::clone(&self.ready), Arc::clone(&self.ended));
        thread::spawn(move || {
            host.enter();
            let get = || {
                let mut stream = TcpStream::connect(with_port(host.address(), port))?;
                stream.set_read_timeout(Some(HTTP_LIMIT))?;
                write!(stream, "GET {path} HTTP/1.1\r\nHost: pod\r\nConnection: close\r\n\r\n")?;
                let mut answer = String::new();
                stream.read_to_string(&mut answer).map(|_| answer.starts_with("HTTP/1.1 200"))
            };
            while !ended.load(Ordering::Relaxed) {
                let is_ready = get().unwrap_or(false);
                ready.store(is_ready, Ordering::Relaxed);
                wait_for_next_probe(is_ready, &ended);
            }
        })
    }

    /// The id of its process.
    pub(super) fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// The result of the last probe.
    pub fn ready(&self) -> bool {
        self.ready.load(Ordering::Relaxed)
    }

    /// The exit status, if the container has ended.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.process.ended()
    }

    pub fn signal(&self, signal: Signal) {
        self.process.signal(signal);
    }

    /// Sends SIGSTOP and waits until it takes effect.
    pub fn pause(&self) {
        self.process.pause();
    }

    /// kill -9 and wait.
    pub fn kill(&mut self) {
        self.process.kill();
    }
}

/// The command that starts the server. Without a command in the Pod's spec it is the image's own program.
/// `/vedette/vedette` is the program under test.
fn program(command: &[String]) -> Command {
    let words: Vec<&str> = command.iter().map(String::as_str).collect();
    match words[..] {
        [] => Command::new(REDIS),
        ["newest-redis"] => Command::new(newest_redis()),
        ["/vedette/vedette", "boot", "exec", "redis-server"] => {
            let mut program = Command::new(crate::vedette());
            program.arg0("vedette").args(["boot", "exec", REDIS]);
            program
        }
        ["with-hosts", hosts] => with_hosts(Path::new(hosts), Path::new(REDIS)),
        _ => panic!("the simulated kubelet can't run {words:?}"),
    }
}

/// Runs the command of a hook or probe inside the Pod. `/vedette/vedette` is the program under test.
fn in_pod(name: &str, command: &[String], host: &Host, dir: &Path) -> Process {
    let ["/vedette/vedette", words @ ..] = &command.iter().map(String::as_str).collect::<Vec<_>>()[..] else {
        panic!("the simulated kubelet can't run {command:?}");
    };
    let mut program = Command::new(crate::vedette());
    program.arg0("vedette").args(words);
    Process::spawn_at(Some(host), name, program, dir)
}

impl Drop for Container {
    fn drop(&mut self) {
        self.ended.store(true, Ordering::Relaxed);
        // This also ends a probe that hangs. The probe's thread must end before its host is removed.
        self.process.kill();
        if let Some(probe) = self.probe.take() {
            let _ = probe.join();
        }
    }
}
