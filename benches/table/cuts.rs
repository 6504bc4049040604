//! Measures failovers on a busy machine: the primary's host is cut off, or a second fault follows a failover.
//! Each round has new hosts and processes. Needs root.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::faults::WRITES;
use crate::common::discovery::FollowEvents;
use crate::common::fleet::FAILOVER_TIMEOUT;
use crate::common::{Events, Kind, Plan, Sheet, Writer, ms, spread};
use crate::support::group::NAME;
use crate::support::node::{NodeSpec, REDIS};
use crate::support::poll::LIMIT;
use crate::support::{Group, Network, Node, Sentinel, Spec, eventually, poll};

const DOWN_AFTER: Duration = Duration::from_millis(1000);
/// New daemons wait two hello periods for further daemons. The first fault comes later.
const DISCOVERY: Duration = Duration::from_secs(4);
/// Time between two questions for the roles of the replicas.
const ROLE_EVERY: Duration = Duration::from_millis(20);

/// Threads that keep the cores busy until this value is dropped.
struct Busy {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl Busy {
    fn start(threads: usize) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let spin = |_| {
            let stop = Arc::clone(&stop);
            thread::spawn(move || {
                while !stop.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            })
        };
        Self { threads: (0..threads).map(spin).collect(), stop }
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        self.threads.drain(..).for_each(|thread| thread.join().unwrap());
    }
}

/// Hosts with a data node and a daemon each, and one more host with a writer. Host 0 has the primary.
struct Site {
    writer: Writer,
    group: Group,
    network: Network,
}

impl Site {
    fn start(kind: Kind, hosts: usize) -> Self {
        let network = Network::new(hosts + 1);
        let mut nodes: Vec<Node> = Vec::new();
        for host in (0..hosts).map(|index| network.host(index)) {
            let follows = nodes.first().map(|node| format!("replicaof {} {}", node.host(), node.port()));
            nodes.push(Node::start(&NodeSpec {
                program: REDIS,
                host: host.address().to_owned(),
                place: Some(host.clone()),
                lines: follows.into_iter().collect(),
                ..NodeSpec::default()
            }));
        }
        let port = nodes[0].port();
        eventually("all replicas are connected", || nodes[1..].iter().all(|node| node.follows(port)));
        nodes[0].write_replicated("first", "write", hosts - 1);
        let spec = Spec {
            host: nodes[0].host().to_owned(),
            quorum: hosts / 2 + 1,
            down_after: DOWN_AFTER,
            failover_timeout: FAILOVER_TIMEOUT,
            ..Spec::default()
        };
        let daemon = |index| {
            let (host, mut daemon) = (network.host(index), spec.sentinel(&kind.program(), port));
            (daemon.host, daemon.place) = (host.address().to_owned(), Some(host.clone()));
            Sentinel::start(&daemon)
        };
        let group = Group { sentinels: (0..hosts).map(daemon).collect(), nodes, spec };
        let started = Instant::now();
        group.wait_until_settled();
        thread::sleep(DISCOVERY.saturating_sub(started.elapsed()));
        // The daemon of host 0 is asked last: its timeout would delay the writer.
        let daemons: Vec<SocketAddr> =
            group.sentinels.iter().rev().map(|daemon| address(daemon.host(), daemon.port())).collect();
        let place = Some(network.host(hosts));
        let writer =
            Writer::start(place, FollowEvents::new(&daemons, &Arc::new(Events::follow(place, &daemons))));
        writer.wait_for_writes(WRITES);
        Self { writer, group, network }
    }

    /// Waits until a replica is a primary. Returns its host.
    fn promoted(&self) -> usize {
        let begin = Instant::now();
        loop {
            let is_primary = |host: &usize| self.group.nodes[*host].info("role") == "master";
            if let Some(host) = (1..self.group.nodes.len()).find(is_primary) {
                return host;
            }
            assert!(begin.elapsed() < LIMIT, "no replica was promoted");
            thread::sleep(ROLE_EVERY);
        }
    }

    /// Milliseconds from `begin` to the first write on the node that replaces the one of host `lost`. That is
    /// the node that the daemons of all other hosts name: writes on any other node will be lost.
    fn outage(&self, begin: Instant, lost: usize) -> f64 {
        let old = address(self.group.nodes[lost].host(), self.group.nodes[lost].port());
        poll("the daemons name a new primary, and it has acknowledged a write", || {
            let others = self.group.sentinels.iter().enumerate().filter(|(host, _)| *host != lost);
            let named: Vec<Option<SocketAddr>> = others
                .map(|(_, daemon)| daemon.address(NAME).map(|(host, port)| address(&host, port)))
                .collect();
            let new = named[0].filter(|new| *new != old && named.iter().all(|other| *other == named[0]));
            let acks = self.writer.acks();
            let first = acks.iter().find(|ack| ack.at >= begin && Some(ack.node) == new);
            first.map(|ack| ms(begin, ack.at)).ok_or(named)
        })
    }
}

fn address(host: &str, port: u16) -> SocketAddr {
    SocketAddr::new(host.parse().unwrap(), port)
}

/// Cuts off the host of the primary, with its daemon.
pub(crate) fn cut(kind: Kind, plan: &Plan, sheet: &mut Sheet) {
    for round in 0..plan.cuts {
        let site = Site::start(kind, 3);
        let _busy = Busy::start(plan.busy_threads);
        spread(round);
        site.network.split_off(&[0]);
        sheet.add("cut-write", kind, site.outage(Instant::now(), 0));
    }
}

/// One second after the promotion the first host is back, and the host of the new primary is cut off.
pub(crate) fn second_cut(kind: Kind, plan: &Plan, sheet: &mut Sheet) {
    for round in 0..plan.rounds {
        let site = Site::start(kind, 3);
        let _busy = Busy::start(plan.busy_threads);
        spread(round);
        site.network.split_off(&[0]);
        let second = site.promoted();
        thread::sleep(Duration::from_secs(1));
        site.network.split_off_only(&[second]);
        sheet.add("second-cut", kind, site.outage(Instant::now(), second));
    }
}

/// Among five hosts the primary is killed, and the new primary 0.3 seconds after its promotion.
pub(crate) fn second_kill(kind: Kind, plan: &Plan, sheet: &mut Sheet) {
    for round in 0..plan.rounds {
        let mut site = Site::start(kind, 5);
        let _busy = Busy::start(plan.busy_threads);
        spread(round);
        site.group.nodes[0].kill();
        let second = site.promoted();
        thread::sleep(Duration::from_millis(300));
        site.group.nodes[second].kill();
        sheet.add("second-kill", kind, site.outage(Instant::now(), second));
    }
}
