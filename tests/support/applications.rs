//! Real applications under load. Their programs are in `tests/external/applications` and `tests/external/client-go/busy`.
//!
//! Each program sends numbered items until SIGTERM or SIGINT. It then waits for the missing ones, and prints a [`Report`]
//! as one line of JSON. It counts in its own memory, never in Redis. Its standard error has a line for each fault, and
//! `done N` after the first item and at least each tenth. To start one by hand:
//!
//! ```sh
//! cd "$(tests/external/get applications)"
//! HOST=127.0.0.1 PORT=7379 PASSWORD=secret venv/bin/python tasks.py
//! SENTINELS=127.0.0.1:26379,127.0.0.1:26380 GROUP=mymaster node bullmq.js
//! ```
//!
//! `PATIENCE` is the number of seconds after which a missing item counts as lost: 10 by default.
//! redis-py's cache refuses Valkey, and Redis before 7.4.

use std::fs;
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;
use serde::Deserialize;
use tempfile::TempDir;

use super::group::NAME;
use super::{Group, Process, external, poll};

/// The name and the program of each application.
const PROGRAMS: [(&str, &str); 6] = [
    ("Celery", "tasks.py"),
    ("BullMQ", "bullmq.js"),
    ("Socket.IO", "socket-io.js"),
    ("consumer group", "streams.js"),
    ("cache of redis-py", "cache.py"),
    ("cache of node-redis", "cache.js"),
];

/// The workloads of [`Applications::start_busy`].
pub const BUSY_WORKLOADS: [&str; 3] = ["large-reply", "long-pipeline", "slow-transaction"];

/// How the applications find the primary.
#[derive(Clone, Copy, Debug)]
pub enum Route {
    /// They know only this port of 127.0.0.1.
    Port(u16),
    /// Each library asks the group's Sentinels.
    Sentinels,
}

/// What one application has counted.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
pub struct Report {
    /// Items of which all parts have arrived.
    pub done: u64,
    /// Items that were sent without an error, and of which a part is missing.
    pub lost: u64,
    /// Items of which a part has arrived more than once.
    pub twice: u64,
    /// What the library throws, emits or logs as an error. Also stale values, and ends of Celery's worker.
    pub errors: u64,
    /// What else it logs by default.
    pub warnings: u64,
    /// Connections to a data node or forwarder that were closed, even if the library replaced them silently.
    pub disconnects: u64,
}

/// The end of one application.
#[derive(Debug)]
pub struct Outcome {
    pub name: &'static str,
    pub report: Report,
    /// The lines about its faults.
    pub log: String,
}

#[derive(Debug)]
struct Application {
    name: &'static str,
    process: Process,
    dir: TempDir,
}

impl Application {
    fn spawn(name: &'static str, mut command: Command, group: &Group) -> Self {
        command.env("PASSWORD", group.spec.node_login.password.as_deref().unwrap_or_default());
        let dir = TempDir::with_prefix("vedette-application").unwrap();
        Self { name, process: Process::spawn(name, command, dir.path()), dir }
    }

    fn wait_for(&mut self, goal: u64) {
        poll(&format!("{} has finished {goal} items", self.name), || {
            assert_eq!(self.process.ended(), None, "{} has ended", self.name);
            let done = self.done();
            if done >= goal { Ok(()) } else { Err(done) }
        });
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.dir.path().join(file)).unwrap()
    }

    fn done(&self) -> u64 {
        let log = self.read("err.txt");
        log.lines().rev().find_map(|line| line.strip_prefix("done ")?.parse().ok()).unwrap_or(0)
    }

    fn finish(mut self) -> Outcome {
        let status = self.process.wait();
        let report = serde_json::from_str(&self.read("out.txt")).unwrap_or_else(|error| {
            panic!("{} has ended with {status}, and without a report: {error}", self.name)
        });
        let log = self.read("err.txt");
        let faults: Vec<&str> = log.lines().filter(|line| !line.starts_with("done ")).collect();
        Outcome { name: self.name, report, log: faults.join("\n") }
    }
}

/// All applications. They are killed when this is dropped.
#[derive(Debug)]
pub struct Applications(Vec<Application>);

impl Applications {
    /// Returns when each has finished some items. An item counts as lost after `patience`.
    pub fn start(group: &Group, route: Route, patience: Duration) -> Self {
        let place = external("applications");
        let sentinels: Vec<String> =
            group.running().map(|one| format!("{}:{}", one.host(), one.port())).collect();
        let start = |(name, file): (&'static str, &str)| {
            let program = if file.ends_with(".py") { place.join("venv/bin/python") } else { "node".into() };
            let mut command = Command::new(program);
            command.arg(file).current_dir(&place).env("PATIENCE", patience.as_secs().to_string());
            match route {
                Route::Port(port) => {
                    command.env("HOST", "127.0.0.1").env("PORT", port.to_string()).env_remove("SENTINELS")
                }
                Route::Sentinels => command.env("SENTINELS", sentinels.join(",")).env("GROUP", NAME),
            };
            Application::spawn(name, command, group)
        };
        let mut applications = Self(PROGRAMS.map(start).into());
        applications.wait_for_work();
        applications
    }

    /// Runs one of [`BUSY_WORKLOADS`] with redis-py and with go-redis. Returns when both have finished a request.
    pub fn start_busy(group: &Group, port: u16, workload: &str) -> Self {
        let place = external("applications");
        let mut python = Command::new(place.join("venv/bin/python"));
        python.arg(place.join("busy.py"));
        let go = Command::new(external("client-go").join("busy/client"));
        let mut applications = [("redis-py", python), ("go-redis", go)].map(|(name, mut command)| {
            command
                .arg(workload)
                .env("HOST", "127.0.0.1")
                .env("PORT", port.to_string())
                .env_remove("SENTINELS");
            Application::spawn(name, command, group)
        });
        for one in &mut applications {
            one.wait_for(1);
        }
        Self(applications.into())
    }

    /// Waits until each application has finished at least ten more items.
    pub fn wait_for_work(&mut self) {
        // The last line of a log can be up to nine items behind.
        let goals: Vec<u64> = self.0.iter().map(|one| one.done() + 20).collect();
        for (one, goal) in self.0.iter_mut().zip(goals) {
            one.wait_for(goal);
        }
    }

    /// Stops the load, and waits for the reports.
    pub fn finish(self) -> Vec<Outcome> {
        self.0.iter().for_each(|one| one.process.signal(Signal::TERM));
        self.0.into_iter().map(Application::finish).collect()
    }
}
