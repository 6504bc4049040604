//! A group whose processes run on separate hosts, and checks that all daemons agree.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::support::external::has_conda;
use crate::support::group::NAME;
use crate::support::node::NodeSpec;
use crate::support::{Events, Group, Network, Node, Program, Sentinel, Spec, eventually, poll, rounds};

/// Whether this run is `make soak`.
pub(crate) fn soaking() -> bool {
    rounds() > 1
}

/// The name of a program in tables.
pub(crate) fn kind(program: &Program) -> &'static str {
    if *program == Program::genuine() {
        "redis-sentinel 7.0"
    } else if *program == Program::newest_redis() {
        "redis-sentinel"
    } else if *program == Program::newest_valkey() {
        "valkey-sentinel"
    } else if has_conda() && *program == Program::redis_8_8() {
        "redis-sentinel 8.8"
    } else {
        "vedette"
    }
}

/// What a daemon has saved about the group: the primary, its epoch, and all replicas and daemons.
#[derive(Debug, PartialEq, Eq)]
struct SavedGroup {
    monitor: String,
    epoch: String,
    replicas: BTreeSet<String>,
    daemons: BTreeSet<String>,
}

impl SavedGroup {
    fn of(sentinel: &Sentinel) -> Self {
        let text = sentinel.conf_text();
        let lines = |start: &str| -> BTreeSet<String> {
            text.lines()
                .filter_map(|line| line.strip_prefix(start))
                .map(|rest| rest.trim().to_owned())
                .collect()
        };
        let one = |start: &str| lines(start).into_iter().collect::<Vec<_>>().join(" and ");
        let known = lines(&format!("sentinel known-sentinel {NAME} "));
        // valkey-sentinel 9 writes quotes around the id.
        let id = |line: &String| Some(line.split_whitespace().last()?.trim_matches('"').to_owned());
        let ids = known.iter().filter_map(id);
        Self {
            monitor: one(&format!("sentinel monitor {NAME} ")),
            epoch: one(&format!("sentinel config-epoch {NAME} ")),
            replicas: lines(&format!("sentinel known-replica {NAME} ")),
            daemons: ids.chain([one("sentinel myid ")]).collect(),
        }
    }
}

/// Waits until all running daemons name the same primary and epoch, and have saved the same complete
/// group. Returns the primary's port.
#[track_caller]
pub(crate) fn wait_for_agreement(group: &Group) -> u16 {
    let primary = group.primary_port();
    let running: Vec<&Sentinel> = group.running().collect();
    poll("all daemons have the same epoch, and their files the same group", || {
        let epochs: BTreeSet<String> =
            running.iter().map(|sentinel| sentinel.master_field(NAME, "config-epoch")).collect();
        let kept: Vec<SavedGroup> = running.iter().map(|sentinel| SavedGroup::of(sentinel)).collect();
        let whole = kept[0].replicas.len() == group.nodes.len() - 1
            && kept[0].daemons.len() == group.sentinels.len()
            && kept[0].monitor.contains(&format!(" {primary} "));
        let same = epochs.len() == 1 && kept.iter().all(|one| *one == kept[0]);
        if whole && same { Ok(()) } else { Err((epochs, kept)) }
    });
    primary
}

/// A group whose processes run on separate hosts. The processes end before their hosts.
#[derive(Debug)]
pub(crate) struct Fleet {
    pub(crate) group: Group,
    /// The events of each daemon.
    pub(crate) events: Vec<Events>,
    pub(crate) network: Network,
}

impl Fleet {
    /// Starts data nodes on the hosts `nodes`, the first one as the primary, and
    /// daemons on the hosts `daemons`.
    pub(crate) fn start(spec: Spec, hosts: usize, nodes: &[usize], daemons: &[usize]) -> Self {
        let network = Network::new(hosts);
        let node = |host: usize, primary: Option<&Node>| {
            let host = network.host(host);
            let mut lines = spec.node_lines.clone();
            lines.extend(primary.map(|node| format!("replicaof {} {}", node.host(), node.port())));
            Node::start(&NodeSpec {
                program: spec.server,
                host: host.address().to_owned(),
                place: Some(host.clone()),
                lines,
                ..NodeSpec::default()
            })
        };
        let mut started = vec![node(nodes[0], None)];
        let port = started[0].port();
        for host in &nodes[1..] {
            started.push(node(*host, Some(&started[0])));
        }
        for replica in &started[1..] {
            eventually("the replica's link is up", || replica.follows(port));
        }
        // The replica's link is up shortly before the primary sends it new writes. A write in between
        // would exist only on the primary.
        started[0].write_replicated("first", "write", nodes.len() - 1);
        let spec = Spec { host: started[0].host().to_owned(), ..spec };
        let sentinels: Vec<Sentinel> = daemons
            .iter()
            .zip(&spec.programs)
            .map(|(host, program)| {
                let host = network.host(*host).clone();
                let mut one = spec.sentinel(program, port);
                one.host = host.address().to_owned();
                one.place = Some(host);
                Sentinel::start(&one)
            })
            .collect();
        assert_eq!(sentinels.len(), daemons.len(), "a program for each daemon");
        let events = sentinels.iter().map(Events::listen).collect();
        let fleet = Self { group: Group { sentinels, nodes: started, spec }, events, network };
        fleet.group.wait_until_settled();
        fleet
    }

    /// The addresses and ports of these daemons, for clients.
    pub(crate) fn addresses(&self, daemons: &[usize]) -> Vec<(String, u16)> {
        let of = |index: &usize| &self.group.sentinels[*index];
        daemons.iter().map(of).map(|one| (one.host().to_owned(), one.port())).collect()
    }

    /// Waits until these daemons name the same new primary and that node has the role. Returns its port.
    #[track_caller]
    pub(crate) fn wait_for_new_primary(&self, daemons: &[usize], old: u16) -> u16 {
        poll("the daemons on that side name a new primary", || {
            let named: BTreeSet<Option<u16>> = daemons
                .iter()
                .map(|&index| self.group.sentinels[index].address(NAME).map(|(_, port)| port))
                .collect();
            match named.iter().collect::<Vec<_>>()[..] {
                [Some(port)] if *port != old && self.role(*port) == "master" => Ok(*port),
                _ => Err(named),
            }
        })
    }

    /// The role that the node at `port` reports.
    pub(crate) fn role(&self, port: u16) -> String {
        self.group.nodes.iter().find(|node| node.port() == port).unwrap().info("role")
    }

    /// Waits until the fleet has recovered from a fault: one primary, all other nodes replicate from it, and
    /// all daemons agree and know each other. Returns the primary's port.
    #[track_caller]
    pub(crate) fn wait_until_healthy(&self) -> u16 {
        self.group.wait_until_settled();
        let primary = wait_for_agreement(&self.group);
        self.group.wait_for_replicas(primary);
        // Checks again, in case something was still changing.
        self.group.wait_until_settled();
        assert_eq!(wait_for_agreement(&self.group), primary, "the primary moved again");
        primary
    }

    /// How many `+switch-master` each daemon has published since `marks`.
    pub(crate) fn switches(&self, marks: &[usize]) -> Vec<usize> {
        self.events.iter().zip(marks).map(|(one, mark)| one.since(*mark, "+switch-master").len()).collect()
    }

    /// The current position in the events of each daemon.
    pub(crate) fn marks(&self) -> Vec<usize> {
        self.events.iter().map(Events::mark).collect()
    }
}

/// Settings for tests with separate hosts. `down_after` is short, so that a test ends soon.
pub(crate) fn spec(program: &Program, daemons: usize, quorum: usize) -> Spec {
    Spec {
        programs: vec![program.clone(); daemons],
        quorum,
        down_after: Duration::from_millis(1000),
        ..Spec::default()
    }
}
