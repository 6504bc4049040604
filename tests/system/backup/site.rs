//! The machine of an administrator: a working folder and a store. Commands are written as in a shell.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::Value;
use tempfile::TempDir;

use crate::support::node::{NodeSpec, server_of_this_test};
use crate::support::stores::{BUCKET, S3, Variables, isolated, s3_variables};
use crate::support::{Node, Process};

pub(super) const VEDETTE: &str = env!("CARGO_BIN_EXE_vedette");

/// All tests store their snapshots under the name of their group.
pub(super) use crate::support::group::NAME;

pub(super) struct Site {
    dir: TempDir,
    /// The options that name the store.
    pub(super) store: String,
    /// The folder in which the store's objects are files.
    objects: PathBuf,
    pub(super) variables: Variables,
}

impl Site {
    /// A site whose store is its subfolder `store`.
    pub(super) fn new() -> Self {
        let dir = TempDir::with_prefix("vedette-site").unwrap();
        fs::create_dir(dir.path().join("tmp")).unwrap();
        let objects = dir.path().join("store");
        Self { dir, store: "--store store".to_owned(), objects, variables: Vec::new() }
    }

    /// A site whose store is in `s3`, which it reaches at `port`.
    pub(super) fn with_s3(s3: &S3, port: u16) -> Self {
        Self {
            store: format!("--store s3://{BUCKET}/redis --allow-http"),
            objects: s3.bucket().join("redis"),
            variables: s3_variables(format!("http://127.0.0.1:{port}")),
            ..Self::new()
        }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(super) fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.path(name), content).unwrap();
    }

    /// The file of an object of the group, such as `format.json`.
    pub(super) fn object(&self, name: &str) -> PathBuf {
        self.objects.join(NAME).join(name)
    }

    /// The file of the only object of `snapshot` whose name continues with `suffix`.
    pub(super) fn part(&self, snapshot: &str, suffix: &str) -> PathBuf {
        let mut found = files(&self.object("snapshots"));
        found.retain(|name| name.starts_with(&format!("{snapshot}{suffix}")));
        assert_eq!(found.len(), 1, "{snapshot}{suffix}: {found:?}");
        self.object("snapshots").join(&found[0])
    }

    /// The names of the objects in the group's folder `snapshots`.
    pub(super) fn objects(&self) -> Vec<String> {
        files(&self.object("snapshots"))
    }

    /// `program` in the working folder, with no variables but those of the site.
    pub(super) fn program(&self, program: &str) -> Command {
        let mut command = isolated(program);
        command.current_dir(self.dir.path()).env("TMPDIR", self.path("tmp")).envs(self.variables.clone());
        command
    }

    /// The words of `line`, with the options of the store unless the line has `--store` or `--live`.
    pub(super) fn words(&self, line: &str) -> Vec<String> {
        let mut words = shlex::split(line).unwrap();
        if !line.contains("--store") && !line.contains("--live") {
            let end = words.iter().position(|word| word == "--").unwrap_or(words.len());
            words.splice(end..end, self.store.split(' ').map(str::to_owned));
        }
        words
    }

    /// Runs vedette.
    pub(super) fn run(&self, line: &str) -> Ended {
        Ended::of(line, &self.program(VEDETTE).args(self.words(line)).output().unwrap())
    }

    /// Starts vedette in the background.
    pub(super) fn start(&self, line: &str) -> Running {
        let (mut command, dir) = (self.program(VEDETTE), TempDir::with_prefix("vedette-output").unwrap());
        command.args(self.words(line));
        Running { process: Process::spawn(line, command, dir.path()), dir, line: line.to_owned() }
    }

    /// Runs a script of bash. `$VEDETTE` is the program.
    pub(super) fn shell(&self, script: &str) -> Ended {
        let mut command = self.program("bash");
        command.env("VEDETTE", VEDETTE).args(["--norc", "-e", "-o", "pipefail", "-c", script]);
        Ended::of(script, &command.output().unwrap())
    }

    /// Creates a private key in the file `name`. Returns the public key.
    pub(super) fn key(&self, name: &str) -> String {
        self.shell(&format!("age-keygen -o {name} && age-keygen -y {name}")).ok().out.trim().to_owned()
    }

    /// Takes a snapshot of one server. Returns its name.
    #[track_caller]
    pub(super) fn take(&self, node: &Node, options: &str) -> String {
        self.run(&format!("{} --output json {options}", take(node))).ok().snapshot()
    }

    /// Restores the newest state with `--exact`. Returns the name of the undo snapshot.
    #[track_caller]
    pub(super) fn roll_back(&self, target: &Node) -> String {
        let into = format!("--into-node {} --server {}", address(target), server_of_this_test());
        let report = self.run(&format!("restore {NAME} {into} --exact --yes --output json")).ok().json();
        report["undo"].as_str().unwrap().to_owned()
    }

    /// Damages the data of a snapshot without changing their size. A second call repairs them.
    pub(super) fn flip_bit(&self, snapshot: &str) {
        let file = self.part(snapshot, ".rdb.zst");
        let mut bytes = fs::read(&file).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        fs::write(file, bytes).unwrap();
    }

    /// The snapshots that `list` shows, oldest first. It must find no problem.
    #[track_caller]
    pub(super) fn listed(&self) -> Vec<Value> {
        let groups = self.run("backup list --output json").ok().json();
        let group = groups.as_array().unwrap().iter().find(|group| group["name"] == NAME);
        group.map(|group| group["snapshots"].as_array().unwrap().clone()).unwrap_or_default()
    }

    /// The names of [`Site::listed`].
    #[track_caller]
    pub(super) fn names(&self) -> Vec<String> {
        self.listed().iter().map(|snapshot| snapshot["name"].as_str().unwrap().to_owned()).collect()
    }

    /// Starts a server with the files of a subfolder.
    pub(super) fn serve(&self, folder: &str, program: &'static str, lines: &[&str]) -> Node {
        let dir = format!("dir {}", self.path(folder).display());
        server(program, &[&[dir.as_str()], lines].concat())
    }

    /// Asserts that a restore into a folder fails with status 1, and leaves no file.
    #[track_caller]
    pub(super) fn refuses_restore(&self, options: &str) -> Ended {
        let ended = self.run(&format!("restore {NAME} --into refused {options}")).exits(1);
        assert_eq!(files(&self.path("refused")), NOTHING, "{ended:?}");
        assert_eq!(files(&self.path("tmp")), NOTHING, "{ended:?}");
        ended
    }
}

pub(super) const NOTHING: [&str; 0] = [];

/// The command that takes a snapshot of one server.
pub(super) fn take(node: &Node) -> String {
    format!("backup take {NAME} --node {}", address(node))
}

pub(super) fn address(node: &Node) -> String {
    format!("127.0.0.1:{}", node.port())
}

pub(super) fn server(program: &'static str, lines: &[&str]) -> Node {
    let lines = lines.iter().map(|line| (*line).to_owned()).collect();
    Node::start(&NodeSpec { program, lines, ..NodeSpec::default() })
}

/// The sorted paths of all files below `folder`, which may be missing.
pub(super) fn files(folder: &Path) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let name = entry.file_name().into_string().unwrap();
        if entry.path().is_dir() {
            found.extend(files(&entry.path()).iter().map(|inner| format!("{name}/{inner}")));
        } else {
            found.push(name);
        }
    }
    found.sort();
    found
}

/// A command in the background.
pub(super) struct Running {
    pub(super) process: Process,
    dir: TempDir,
    line: String,
}

impl Running {
    /// What it has written to its standard error so far.
    pub(super) fn err(&self) -> String {
        fs::read_to_string(self.dir.path().join("err.txt")).unwrap()
    }

    pub(super) fn wait(mut self) -> Ended {
        let status = self.process.wait().code();
        let out = fs::read_to_string(self.dir.path().join("out.txt")).unwrap();
        Ended { status, out, err: self.err(), line: self.line.clone() }
    }
}

/// A command that has ended.
#[derive(Debug)]
pub(super) struct Ended {
    line: String,
    /// `None` after a signal.
    pub(super) status: Option<i32>,
    pub(super) out: String,
    pub(super) err: String,
}

impl Ended {
    pub(super) fn of(line: &str, output: &Output) -> Self {
        let [out, err] =
            [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text).into_owned());
        Self { line: line.to_owned(), status: output.status.code(), out, err }
    }

    #[track_caller]
    pub(super) fn exits(self, status: i32) -> Self {
        // With --nocapture, this shows all messages.
        println!("$ {}\n{}{}", self.line, self.out, self.err);
        assert_eq!(self.status, Some(status), "{self:#?}");
        self
    }

    #[track_caller]
    pub(super) fn ok(self) -> Self {
        self.exits(0)
    }

    #[track_caller]
    pub(super) fn says(self, text: &str) -> Self {
        // Where a line is wrapped depends on the length of paths and ports.
        let has = |all: &String| {
            all.contains(text) || Vec::from_iter(all.split_whitespace()).join(" ").contains(text)
        };
        assert!(has(&self.out) || has(&self.err), "'{text}' is missing: {self:#?}");
        self
    }

    #[track_caller]
    pub(super) fn hides(self, text: &str) -> Self {
        assert!(!self.out.contains(text) && !self.err.contains(text), "'{text}' is shown: {self:#?}");
        self
    }

    #[track_caller]
    pub(super) fn json(&self) -> Value {
        serde_json::from_str(&self.out).unwrap_or_else(|error| panic!("{error}: {self:#?}"))
    }

    /// The name of the snapshot in a report.
    #[track_caller]
    pub(super) fn snapshot(&self) -> String {
        self.json()["snapshot"]["name"].as_str().unwrap().to_owned()
    }
}
