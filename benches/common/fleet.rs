//! Three daemons of one kind with real data nodes.

use std::fs;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use super::discovery::{AskDaemons, FollowEvents};
use super::{Events, Kind, Writer};
use crate::support::group::NAME;
use crate::support::node::REDIS;
use crate::support::{Group, Node, Sentinel, Spec, eventually};

/// Long enough that no running failover is aborted. A failed election is repeated after twice this time.
pub(crate) const FAILOVER_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a fleet must keep its primary before the next round.
const SETTLE_TIME: Duration = Duration::from_secs(1);

pub(crate) struct Fleet(pub(crate) Group);

impl Fleet {
    /// Starts everything and waits until all daemons know each other and all replicas. `lines` are settings
    /// of the group without `sentinel`, such as `parallel-syncs mymaster 2`; `head` are whole lines.
    pub(crate) fn start(kind: Kind, down_after: Duration, head: &[&str], lines: &[&str]) -> Self {
        let owned = |lines: &[&str]| lines.iter().map(|line| (*line).to_owned()).collect();
        let spec = Spec {
            server: REDIS,
            programs: vec![kind.program(); 3],
            down_after,
            failover_timeout: FAILOVER_TIMEOUT,
            head: owned(head),
            group_lines: owned(lines),
            ..Spec::default()
        };
        Self(spec.start())
    }

    pub(crate) fn daemons(&self) -> Vec<u16> {
        self.0.sentinels.iter().map(Sentinel::port).collect()
    }

    /// Subscribes to the events of all daemons.
    pub(crate) fn events(&self) -> Events {
        Events::follow(None, &all_local(&self.daemons()))
    }

    /// A client that follows the events of the daemons.
    pub(crate) fn follower(&self, events: &Arc<Events>) -> Writer {
        Writer::start(None, FollowEvents::new(&all_local(&self.daemons()), events))
    }

    /// A client that doesn't follow events: it asks the daemons only after its connection failed or a write
    /// was refused with READONLY.
    pub(crate) fn non_follower(&self) -> Writer {
        Writer::start(None, AskDaemons::new(&all_local(&self.daemons())))
    }

    pub(crate) fn nodes(&self) -> Vec<u16> {
        self.0.nodes.iter().map(Node::port).collect()
    }

    /// The port of the primary that all daemons report.
    pub(crate) fn primary(&self) -> u16 {
        self.0.primary_port()
    }

    pub(crate) fn node(&mut self, port: u16) -> &mut Node {
        self.0.node(port)
    }

    /// Repairs the fleet before the next round, without help from the daemons: restarts a killed node as a
    /// replica, and demotes any extra primary. Then waits until all daemons agree. Returns the primary's
    /// port. redis-sentinel and valkey-sentinel may fail over again, because they consider a new primary down
    /// when it closes their connections. This function also waits for that failover.
    pub(crate) fn restore(&mut self) -> u16 {
        loop {
            let primary = self.primary();
            self.repair(primary);
            thread::sleep(SETTLE_TIME);
            if self.primary() == primary && self.is_complete(primary) {
                self.settle();
                return primary;
            }
        }
    }

    /// Whether the node is the primary of all others.
    pub(crate) fn is_complete(&self, primary: u16) -> bool {
        self.0.nodes.iter().all(|node| match node.port() == primary {
            true => node.info("role") == "master",
            false => node.follows(primary),
        })
    }

    fn repair(&mut self, primary: u16) {
        for node in self.0.nodes.iter_mut().filter(|node| node.port() != primary) {
            if !node.running() {
                let text = fs::read_to_string(node.conf()).unwrap();
                let kept = text.lines().filter(|line| !line.starts_with("replicaof"));
                let text: String = kept.map(|line| format!("{line}\n")).collect();
                fs::write(node.conf(), format!("{text}replicaof 127.0.0.1 {primary}\n")).unwrap();
                node.restart();
            } else if node.info("role") == "master"
                && self.0.sentinels[0].address(NAME).is_some_and(|now| now.1 == primary)
            {
                node.call(&["REPLICAOF", "127.0.0.1", &primary.to_string()]);
            }
        }
        eventually("all nodes follow the primary, or the daemons report another one", || {
            self.is_complete(primary)
                || self.0.sentinels.iter().any(|one| one.address(NAME).is_none_or(|now| now.1 != primary))
        });
    }

    /// Waits until every daemon knows all others and all replicas, and no failover is running.
    pub(crate) fn settle(&self) {
        self.0.wait_until_settled();
        for sentinel in &self.0.sentinels {
            eventually("the daemon has INFO of every replica", || {
                let rows = sentinel.rows("REPLICAS", NAME);
                rows.len() == self.0.nodes.len() - 1
                    && rows.iter().all(|row| {
                        // redis-sentinel and valkey-sentinel may demote a node at any time while its last
                        // reported role is `master`.
                        row["flags"] == "slave" && row["role-reported"] == "slave" && !row["runid"].is_empty()
                    })
            });
        }
    }
}

/// The address of a port on this machine.
pub(crate) fn local(port: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], port))
}

pub(crate) fn all_local(ports: &[u16]) -> Vec<SocketAddr> {
    ports.iter().map(|port| local(*port)).collect()
}
