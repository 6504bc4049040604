//! `vedette boot`, which starts a data node without a role.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::{output_text, vedette};
use crate::support::node::{NodeSpec, REDIS, VALKEY};
use crate::support::{Client, Login, Node, Port, Process, Program, eventually};
use tempfile::TempDir;

/// A folder like the emptyDir that a Pod's containers share. It isn't in the system's temporary folder, which
/// may be mounted with `noexec`.
fn shared_folder() -> TempDir {
    TempDir::with_prefix_in("shared", env!("CARGO_TARGET_TMPDIR")).unwrap()
}

/// The Pod of a data node: a folder that it shares with its init container, and files
/// that can outlive its container.
struct Pod {
    program: &'static str,
    shared: TempDir,
    files: TempDir,
    port: Port,
    /// Whether redis.conf includes `boot.conf`. Otherwise `vedette boot exec` starts the server.
    include: bool,
    arguments: Vec<String>,
    process: Option<Process>,
}

impl Pod {
    /// Runs the init container, then the container.
    fn start(program: &'static str, include: bool, arguments: &[&str]) -> Self {
        let shared = shared_folder();
        let prepared = vedette().args(["boot", "--into"]).arg(shared.path()).output().unwrap();
        assert!(prepared.status.success(), "{prepared:?}");
        let mut pod = Self {
            program,
            shared,
            files: TempDir::with_prefix("vedette-files").unwrap(),
            port: Port::reserve(),
            include,
            arguments: arguments.iter().map(|word| (*word).to_owned()).collect(),
            process: None,
        };
        pod.restart();
        pod
    }

    /// Runs only the container, as Kubernetes does after the container has ended.
    fn restart(&mut self) {
        self.process = None;
        let conf = self.files.path().join("redis.conf");
        let mut text = format!(
            "bind 127.0.0.1\nport {}\ndir {}\nlogfile log.txt\n# As a file that was rewritten while it was a primary.\n\
             replicaof no one\n",
            self.port.number(),
            self.files.path().display()
        );
        if self.include {
            text += &format!("include {}\n", self.shared.path().join("boot.conf").display());
        }
        fs::write(&conf, text).unwrap();
        let mut command = if self.include {
            Command::new(self.program)
        } else {
            let mut command = Command::new(self.shared.path().join("vedette"));
            command.args(["boot", "exec", self.program]);
            command
        };
        command.arg(conf).args(&self.arguments);
        self.process = Some(Process::spawn("pod", command, self.files.path()));
        eventually("the data node answers", || {
            self.connect().is_ok_and(|mut client| {
                let text = client.call(&["INFO"]).text();
                text.contains("\nloading:0") || text.starts_with("NOAUTH")
            })
        });
    }

    fn connect(&self) -> std::io::Result<Client> {
        Client::connect("127.0.0.1", self.port.number())
    }

    fn call(&self, words: &[&str]) -> String {
        self.connect().unwrap().call(words).text()
    }

    fn kill(&mut self) {
        self.process.as_mut().unwrap().kill();
    }

    /// Checks that the data node waits for its role: it is a replica without a primary and refuses writes.
    fn assert_without_role(&self) {
        let role = self.connect().unwrap().call(&["ROLE"]).texts();
        assert_eq!(role[..3], ["slave", "127.0.0.1", "1"], "{role:?}");
        let info = self.call(&["INFO", "replication"]);
        assert!(info.contains("master_link_status:down"), "{info}");
        let written = self.call(&["SET", "key", "other"]);
        assert!(written.starts_with("READONLY") || written.starts_with("MASTERDOWN"), "{written}");
    }
}

/// Kills a primary that has a replica and restarts it, with or without its data. It
/// must not overwrite the replica.
fn primary_restarts(program: &'static str, include: bool, persistent: bool) {
    let durable: &[&str] = if persistent { &["--appendonly", "yes"] } else { &["--save", ""] };
    let mut pod = Pod::start(program, include, durable);
    pod.assert_without_role();
    assert_eq!(pod.call(&["REPLICAOF", "NO", "ONE"]), "OK");
    assert_eq!(pod.call(&["SET", "key", "kept"]), "OK");
    let replica = Node::start(&NodeSpec {
        program,
        lines: vec![format!("replicaof 127.0.0.1 {}", pod.port.number())],
        ..NodeSpec::default()
    });
    let of_replica = |words: &[&str]| replica.connect().unwrap().call(words).text();
    eventually("the replica has the key", || of_replica(&["GET", "key"]) == "kept");

    pod.kill();
    pod.restart();
    pod.assert_without_role();
    let empty = pod.call(&["EXISTS", "key"]);
    assert_eq!(empty, if persistent { "1" } else { "0" }, "the key must survive only with persistence");
    // The replica tries to synchronize again and again, and is refused each time.
    let log = replica.dir().join("log.txt");
    let refused = || fs::read_to_string(&log).unwrap().matches("NOMASTERLINK").count();
    let before = refused();
    eventually("the replica was refused", || refused() > before + 1);
    assert_eq!(of_replica(&["GET", "key"]), "kept");
}

#[test]
fn a_primary_that_restarts_empty_does_not_overwrite_its_replica() {
    primary_restarts(REDIS, false, false);
}

#[test]
fn a_primary_that_restarts_with_data_waits_for_its_role() {
    primary_restarts(REDIS, false, true);
}

#[test]
fn valkey_waits_for_its_role_too() {
    primary_restarts(VALKEY, false, false);
}

#[test]
fn redis_conf_can_include_boot_conf() {
    primary_restarts(REDIS, true, false);
}

#[test]
fn boot_keeps_passwords_and_announced_addresses() {
    let pod = Pod::start(
        REDIS,
        false,
        &["--requirepass", "secret", "--masterauth", "secret", "--replica-announce-ip", "10.1.2.3"],
    );
    assert!(pod.call(&["ROLE"]).starts_with("NOAUTH"));
    let mut client = pod.connect().unwrap().login(&Login::password("secret")).unwrap();
    for (name, value) in
        [("masterauth", "secret"), ("replica-announce-ip", "10.1.2.3"), ("replicaof", "127.0.0.1 1")]
    {
        assert_eq!(client.call(&["CONFIG", "GET", name]).texts(), [name, value]);
    }
}

#[test]
fn boot_names_the_missing_folder_or_program() {
    for (arguments, wanted) in [
        (
            &["boot", "--into", "/nonexistent/folder"][..],
            "vedette boot: there is no folder '/nonexistent/folder'",
        ),
        (
            &["boot", "exec", "/nonexistent/redis-server"],
            "vedette boot: '/nonexistent/redis-server' could not be started: No such file",
        ),
        (
            &["boot", "exec", "sh", "-c", "redis-server"],
            "vedette boot: 'sh' is neither redis-server nor valkey-server",
        ),
    ] {
        let output = vedette().args(arguments).output().unwrap();
        let errors = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success() && errors.starts_with(wanted), "{errors}");
    }
}

#[test]
fn boot_copies_this_program_into_the_shared_folder() {
    let shared = shared_folder();
    let prepared = vedette().args(["boot", "--into"]).arg(shared.path()).output().unwrap();
    assert!(
        output_text(&prepared).starts_with("vedette and boot.conf are in "),
        "{}",
        output_text(&prepared)
    );
    let version = |program: &Path| output_text(&Command::new(program).arg("--version").output().unwrap());
    assert_eq!(version(&shared.path().join("vedette")), version(Program::subject().path()));
}
