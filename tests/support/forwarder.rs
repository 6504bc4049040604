//! A running `vedette forward`.

use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;

use tempfile::TempDir;

use super::group::NAME;
use super::{Client, Group, Port, Process, poll, vedette};

/// It listens on 127.0.0.1.
#[derive(Debug)]
pub struct Forwarder {
    pub process: Process,
    port: Port,
    admin: Port,
    dir: TempDir,
}

impl Forwarder {
    /// Starts one with all daemons of the group and the data nodes' login, and waits until it has a primary.
    pub fn start(group: &Group, options: &[&str]) -> Self {
        Self::start_program(vedette(), group, options)
    }

    pub fn start_program(program: &str, group: &Group, options: &[&str]) -> Self {
        let mut command = Command::new(program);
        command.args(["forward", NAME]).args(options);
        for daemon in &group.sentinels {
            command.arg(format!("--at={}:{}", daemon.host(), daemon.port()));
        }
        let login = &group.spec.node_login;
        command.args(login.user.iter().map(|user| format!("--node-user={user}")));
        command.env("REDISCLI_AUTH", login.password.as_deref().unwrap_or_default());
        let forwarder = Self::launch(command);
        forwarder.wait_for("ready", 1);
        forwarder
    }

    /// Adds `--listen` and `--admin` to the command, and doesn't wait.
    pub fn launch(mut command: Command) -> Self {
        let (port, admin, dir) = (Port::reserve(), Port::reserve(), TempDir::new().unwrap());
        command.arg(format!("--listen=127.0.0.1:{}", port.number()));
        command.arg(format!("--admin=127.0.0.1:{}", admin.number()));
        Self { process: Process::spawn("forwarder", command, dir.path()), port, admin, dir }
    }

    pub const fn port(&self) -> u16 {
        self.port.number()
    }

    /// A connection without TLS and login.
    pub fn connect(&self) -> Client {
        Client::connect("127.0.0.1", self.port()).unwrap()
    }

    pub fn log(&self) -> String {
        let files = std::fs::read_dir(self.dir.path()).unwrap();
        files.map(|file| std::fs::read_to_string(file.unwrap().path()).unwrap()).collect()
    }

    #[track_caller]
    pub fn wait_for_log(&self, text: &str) {
        poll(text, || if self.log().contains(text) { Ok(()) } else { Err(self.log()) });
    }

    /// The whole response of the admin port.
    pub fn get(&self, path: &str) -> io::Result<String> {
        let (mut stream, mut text) = (TcpStream::connect(("127.0.0.1", self.admin.number()))?, String::new());
        write!(stream, "GET {path} HTTP/1.0\r\n\r\n")?;
        stream.read_to_string(&mut text).map(|_| text)
    }

    /// `name` has its labels, but not the prefix `vedette_forward_`.
    pub fn metric(&self, name: &str) -> Option<u64> {
        let start = format!("vedette_forward_{name} ");
        self.get("/metrics").ok()?.lines().find_map(|line| line.strip_prefix(&start)?.parse().ok())
    }

    /// Waits until a metric has this value.
    #[track_caller]
    pub fn wait_for(&self, name: &str, value: u64) {
        poll(&format!("{name} is {value}"), || match self.metric(name) {
            Some(found) if found == value => Ok(()),
            found => Err((found, self.log())),
        });
    }
}
