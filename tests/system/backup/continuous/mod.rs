//! `vedette backup follow` and `find`, and restores to a point.

mod bases;
mod cluster;
mod failovers;
mod gaps;
mod mishaps;
mod outages;
mod points;

use std::fs;

use rustix::process::Signal;
use serde_json::Value;

use super::site::{NAME, NOTHING, Running, Site, address, files, server};
use crate::support::churn::{Churn, Point};
use crate::support::{Group, Node, poll};

/// A follower that a busy machine delays must still find its place.
const BACKLOG: &str = "repl-backlog-size 128mb";

fn source(program: &'static str) -> Node {
    server(program, &[BACKLOG])
}

fn node_option(node: &Node) -> String {
    format!("--node {}", address(node))
}

fn daemon_option(group: &Group) -> String {
    format!("--at 127.0.0.1:{}", group.sentinels[0].port())
}

/// The servers of the tests have this clock, too.
fn now_ms() -> u64 {
    jiff::Timestamp::now().as_millisecond().try_into().unwrap()
}

fn rfc_3339(time_ms: u64) -> String {
    format!("{:.3}", jiff::Timestamp::from_millisecond(time_ms.try_into().unwrap()).unwrap())
}

fn at_time(time_ms: u64) -> String {
    format!("--time {}", rfc_3339(time_ms))
}

fn at_position(point: &Point) -> String {
    format!("--position {}", point.position)
}

impl Running {
    /// Ends a follower as systemd does.
    #[track_caller]
    fn stop(self) {
        self.process.signal(Signal::TERM);
        self.wait().ok();
    }
}

impl Site {
    fn start_follower(&self, options: &str) -> Running {
        self.start(&format!("backup follow {NAME} --interval 1s --snapshot-pause 1s {options}"))
    }

    /// Starts a follower, and waits until the present can be restored.
    #[track_caller]
    fn follow(&self, options: &str) -> Running {
        let follower = self.start_follower(options);
        self.wait_until_stored();
        follower
    }

    /// What `list` says about the restorable time. Null if there is none.
    fn restorable(&self) -> Value {
        let listed = self.run(&format!("backup list {NAME} --output json")).out;
        serde_json::from_str::<Value>(&listed).unwrap_or_default()[0]["restorable"].clone()
    }

    /// Waits until the store has all writes so far. Returns a restorable time that is later than they are.
    #[track_caller]
    fn wait_until_stored(&self) -> u64 {
        let now = now_ms();
        poll(&format!("{now} is restorable"), || {
            let restorable = self.restorable();
            restorable["to_ms"].as_u64().filter(|end| *end > now).ok_or(restorable)
        })
    }

    /// The present state of `primary`, with a time that restores it.
    #[track_caller]
    fn stored_point(&self, primary: &Node) -> Point {
        let point = Point::of(primary);
        Point { time_ms: self.wait_until_stored(), ..point }
    }

    /// As [`Site::stored_point`], after more writes.
    #[track_caller]
    fn stored_point_in(&self, churn: &Churn, primary: &Node) -> Point {
        churn.wait_for_writes();
        let _paused = churn.pause();
        self.stored_point(primary)
    }

    /// The paths of the segments below the folder `stream`.
    fn segments(&self) -> Vec<String> {
        let is_segment = |name: &String| name.ends_with(".zst") || name.ends_with(".zst.age");
        files(&self.object("stream")).into_iter().filter(is_segment).collect()
    }

    /// Restores into a folder, and starts a server with it.
    #[track_caller]
    fn restored(&self, program: &'static str, options: &str) -> Node {
        let _ = fs::remove_dir_all(self.path("data"));
        self.run(&format!("restore {NAME} --into data --server {program} {options}")).ok();
        assert_eq!(files(&self.path("tmp")), NOTHING);
        self.serve("data", program, &[])
    }

    #[track_caller]
    fn assert_restores(&self, program: &'static str, options: &str, point: &Point) {
        assert_eq!(Point::of(&self.restored(program, options)).content, point.content, "{options}");
    }

    /// The first snapshot and the stream have every write.
    #[track_caller]
    fn assert_unbroken(&self) {
        let restorable = self.restorable();
        assert!(
            restorable["gaps"].as_array().unwrap().iter().all(|gap| gap["has_writes"] == true),
            "{restorable}"
        );
        assert_eq!(self.names().len(), 1, "{restorable}");
    }

    /// The matches of `find`.
    #[track_caller]
    fn find(&self, options: &str) -> Vec<Value> {
        let found = self.run(&format!("backup find {NAME} --output json {options}")).ok().json();
        found["writes"].as_array().unwrap().clone()
    }
}

/// Sends commands on one connection. They are separated by `;`.
#[track_caller]
fn send(node: &Node, commands: &str) {
    let mut client = node.connect().unwrap();
    for command in commands.split("; ") {
        let reply = client.call(&Vec::from_iter(command.split(' ')));
        assert!(!reply.is_error(), "{command}: {reply:?}");
    }
}
