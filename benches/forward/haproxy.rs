//! HAProxy in front of a group.

use std::fmt::Write as _;
use std::fs;
use std::net::TcpStream;

use tempfile::TempDir;

use crate::common::fleet::local;
use crate::support::stores::isolated;
use crate::support::{Group, Port, Process, poll};

/// The check that most guides to HAProxy and Redis give.
const CONFIG: &str = r"global
    nbthread 1
    maxconn 1000
listen primary
    mode tcp
    timeout connect 1s
    timeout client 5m
    timeout server 5m
    option tcp-check
    tcp-check send info\ replication\r\n
    tcp-check expect string role:master
";

pub(crate) struct Haproxy {
    pub(crate) process: Process,
    pub(crate) port: Port,
    _dir: TempDir,
}

impl Haproxy {
    /// Returns when HAProxy sends its clients only to the primary.
    pub(crate) fn start(group: &Group) -> Self {
        let (dir, port) = (TempDir::with_prefix("vedette-haproxy").unwrap(), Port::reserve());
        let mut config = format!("{CONFIG}    bind {}\n", local(port.number()));
        for (index, node) in group.nodes.iter().enumerate() {
            writeln!(config, "    server node{index} {}:{} check inter 1s", node.host(), node.port())
                .unwrap();
        }
        fs::write(dir.path().join("haproxy.cfg"), config).unwrap();
        let mut command = isolated("haproxy");
        command.args(["-db", "-f", "haproxy.cfg"]).current_dir(&dir);
        let mut process = Process::spawn("haproxy", command, dir.path());
        poll("HAProxy listens, and has checked the replicas", || {
            assert_eq!(process.ended(), None, "HAProxy has ended");
            let log = fs::read_to_string(dir.path().join("err.txt")).unwrap();
            let has_checked = log.matches(" is DOWN").count() >= group.spec.replicas;
            if has_checked && TcpStream::connect(local(port.number())).is_ok() { Ok(()) } else { Err(log) }
        });
        Self { process, port, _dir: dir }
    }
}
