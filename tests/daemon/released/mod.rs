//! Checks the promises of docs/reference/compatibility.md: everything that a release offered still exists, and everything that a
//! release stored still opens. tests/released/README.md describes the recorded files.

mod command_line;
mod directives;
mod growth;
mod http;
mod kubernetes;
mod list;
mod metrics;
mod resp;
mod rust;
mod schema;
mod stored_files;
mod stored_marks;
mod stored_objects;

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::support::node::{NodeSpec, REDIS};
use crate::support::sentinel::SentinelSpec;
use crate::support::{Node, Port, Sentinel, eventually, poll};

/// The name of the monitored group.
const GROUP: &str = "mymaster";

/// `name` is relative to the repository.
fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

fn read(name: &str) -> String {
    fs::read_to_string(path(name)).unwrap_or_else(|error| panic!("failed to read '{name}': {error}"))
}

/// The body of a response of the admin port. Any status other than 200 is an error.
fn get(admin: &Port, path: &str) -> Result<String, String> {
    let exchange = || {
        let mut stream = TcpStream::connect(("127.0.0.1", admin.number()))?;
        // With HTTP/1.0 the response isn't chunked.
        write!(stream, "GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n")?;
        let mut response = String::new();
        stream.read_to_string(&mut response).map(|_| response)
    };
    let response = exchange().map_err(|error| error.to_string())?;
    match response.split_once("\r\n\r\n") {
        Some((head, body)) if head.starts_with("HTTP/1.0 200") => Ok(body.to_owned()),
        _ => Err(response),
    }
}

fn get_json(admin: &Port, path: &str) -> Result<Value, String> {
    serde_json::from_str(&get(admin, path)?).map_err(|error| error.to_string())
}

/// A daemon that monitors a primary and a replica, and knows another daemon.
struct Monitor {
    daemon: Sentinel,
    admin: Port,
    _nodes: [Node; 2],
    _peer: Port,
}

impl Monitor {
    /// Returns when the daemon is ready and has the INFO replies of both data nodes.
    fn start() -> Self {
        let node = |line: String| {
            let lines = vec![line];
            Node::start(&NodeSpec { program: REDIS, lines, ..NodeSpec::default() })
        };
        let primary = node("repl-diskless-sync-delay 0".to_owned());
        let replica = node(format!("replicaof 127.0.0.1 {}", primary.port()));
        eventually("the replica is in sync", || replica.follows(primary.port()));
        let (admin, peer) = (Port::reserve(), Port::reserve());
        let lines = vec![
            format!("vedette admin 127.0.0.1:{}", admin.number()),
            // This identity lists the most commands.
            "vedette identity valkey-9.1".to_owned(),
            format!("sentinel monitor {GROUP} 127.0.0.1 {} 2", primary.port()),
            // An instance that is down has other fields.
            format!("sentinel down-after-milliseconds {GROUP} 3600000"),
            // The daemon with the lowest id exports the metrics of the data nodes.
            format!("sentinel known-sentinel {GROUP} 127.0.0.1 {} {}", peer.number(), "f".repeat(40)),
        ];
        let daemon = Sentinel::start(&SentinelSpec { lines, ..SentinelSpec::default() });
        poll("the daemon has the INFO replies of both data nodes", || {
            get(&admin, "/ready")?;
            let row = daemon.replica(GROUP, replica.port()).unwrap_or_default();
            let has_info = row.get("master-link-status").is_some_and(|status| status == "ok");
            if has_info { Ok(()) } else { Err(format!("{row:?}")) }
        });
        Self { daemon, admin, _nodes: [primary, replica], _peer: peer }
    }
}
