//! A store in a folder, a key, and the commands that use them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;

use crate::support::group::NAME;
use crate::support::node::{NodeSpec, newest_valkey};
use crate::support::stores::isolated;
use crate::support::{Group, Node, Process, Program, Spec, poll};

pub(crate) struct Lab {
    program: PathBuf,
    dir: TempDir,
    recipient: String,
}

pub(crate) fn now_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

pub(crate) fn server(lines: &[&str]) -> Node {
    let lines = lines.iter().map(|line| (*line).to_owned()).collect();
    Node::start(&NodeSpec { program: newest_valkey(), lines, ..NodeSpec::default() })
}

impl Lab {
    pub(crate) fn new(program: &Path) -> Self {
        let dir = TempDir::with_prefix("vedette-site").unwrap();
        let keygen =
            |options: [&str; 2]| isolated("age-keygen").args(options).current_dir(&dir).output().unwrap();
        assert!(keygen(["-o", "key.txt"]).status.success());
        let recipient = String::from_utf8(keygen(["-y", "key.txt"]).stdout).unwrap().trim().to_owned();
        Self { program: program.to_owned(), dir, recipient }
    }

    /// A primary, two replicas and three daemons.
    pub(crate) fn group(&self) -> Group {
        Spec {
            server: newest_valkey(),
            programs: vec![Program::subject_at(&self.program); 3],
            node_lines: vec!["repl-backlog-size 64mb".to_owned()],
            down_after: Duration::from_secs(1),
            failover_timeout: Duration::from_secs(5),
            ..Spec::default()
        }
        .start()
    }

    fn command(&self, line: &str) -> Command {
        let mut command = isolated(&self.program);
        command.args(line.split_whitespace()).args(["--store", "store"]);
        command.current_dir(&self.dir).env("TMPDIR", self.dir.path());
        command
    }

    /// Starts a follower, and waits until the present can be restored.
    pub(crate) fn follow(&self, options: &str) -> Process {
        let line = format!("backup follow {NAME} --encrypt-to {} {options}", self.recipient);
        let follower = Process::spawn("follower", self.command(&line), self.dir.path());
        self.wait_until_stored();
        follower
    }

    pub(crate) fn follow_group(&self, group: &Group, options: &str) -> Process {
        self.follow(&format!("--at 127.0.0.1:{} {options}", group.sentinels[0].port()))
    }

    /// The follower's messages.
    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.dir.path().join("err.txt")).unwrap()
    }

    /// What `list` says about the group.
    pub(crate) fn listed(&self) -> Value {
        let output = self.command(&format!("backup list {NAME} --output json")).output().unwrap();
        serde_json::from_slice::<Value>(&output.stdout).unwrap_or_default()[0].clone()
    }

    pub(crate) fn wait_until_stored(&self) {
        let now = now_ms();
        poll("the present is restorable", || {
            let listed = self.listed();
            if listed["restorable"]["to_ms"].as_i64() > Some(now) { Ok(()) } else { Err(listed) }
        });
    }

    /// Restores into the folder of [`Lab::serve`].
    pub(crate) fn restore(&self, point: &str) -> Result<(), Output> {
        let line =
            format!("restore {NAME} --identity key.txt --into data --server {} {point}", newest_valkey());
        let output = self.command(&line).output().unwrap();
        if output.status.success() { Ok(()) } else { Err(output) }
    }

    /// Starts a server with the restored data, and makes room for the next restore.
    pub(crate) fn serve(&self) -> Node {
        let [data, served] = ["data", "served"].map(|name| self.dir.path().join(name));
        let _ = fs::remove_dir_all(&served);
        fs::rename(data, &served).unwrap();
        server(&[&format!("dir {}", served.display())])
    }
}
