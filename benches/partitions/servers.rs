//! The processes of one run, and what they report. Each data node and each daemon has its own host.

use std::collections::BTreeMap;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};
use std::{fs, io};

use crate::lab::Subject;
use crate::support::group::NAME;
use crate::support::node::NodeSpec;
use crate::support::sentinel::SentinelSpec;
use crate::support::{Network, Node, Program, Sentinel, Value};

/// A shorter time costs CPU time for pings, and a restart on a busy machine could take longer.
pub(crate) const DOWN_AFTER: Duration = Duration::from_secs(5);
pub(crate) const FAILOVER_TIMEOUT: Duration = Duration::from_secs(8);
pub(crate) const DAEMONS: usize = 3;
/// For a client or a second fleet. The hosts of the daemons come before this one, and those of the data nodes after it.
pub(crate) const SPARE_HOST: usize = DAEMONS;
const MOST_NODES: usize = 4;
const POLL_PERIOD: Duration = Duration::from_millis(500);

pub(crate) const fn host_of(node: usize) -> usize {
    SPARE_HOST + 1 + node
}

/// The processes end before their hosts.
pub(crate) struct Servers {
    /// Those of the second fleet come last, as in `nodes`.
    pub(crate) daemons: Vec<Sentinel>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) network: Network,
    /// The nodes of the group, the most recent primary first.
    pub(crate) members: Vec<usize>,
    /// The first configuration file of each host.
    pub(crate) first_files: BTreeMap<usize, String>,
    pub(crate) subject: Subject,
    /// The program of the data nodes.
    server: &'static str,
    /// Further lines for the nodes and the daemons that are added next.
    pub(crate) node_lines: Vec<&'static str>,
    pub(crate) daemon_lines: Vec<String>,
    program: Program,
}

/// The first result within the limit.
pub(crate) fn within<T>(limit: Duration, mut attempt: impl FnMut() -> Option<T>) -> Option<T> {
    let start = Instant::now();
    loop {
        let result = attempt();
        if result.is_some() || start.elapsed() > limit {
            return result;
        }
        sleep(POLL_PERIOD);
    }
}

impl Servers {
    /// Only the hosts.
    pub(crate) fn new(subject: Subject, server: &'static str, vedette: &Path) -> Self {
        let is_sentinel = subject == Subject::RedisSentinel;
        Self {
            daemons: Vec::new(),
            nodes: Vec::new(),
            network: Network::new(host_of(MOST_NODES)),
            members: Vec::new(),
            first_files: BTreeMap::new(),
            subject,
            server,
            node_lines: Vec::new(),
            daemon_lines: Vec::new(),
            program: if is_sentinel { Program::redis_8_8() } else { Program::subject_at(vedette) },
        }
    }

    pub(crate) fn add_member(&mut self, primary: Option<usize>) {
        let node = self.add_node(host_of(self.nodes.len()), primary);
        self.members.push(node);
    }

    pub(crate) fn add_node(&mut self, host: usize, primary: Option<usize>) -> usize {
        let mut lines = self.node_lines.clone();
        if self.subject == Subject::Strict {
            lines.extend(["min-replicas-to-write 1", "min-replicas-max-lag 2", "repl-backlog-ttl 0"]);
        }
        let primary = primary.map(|node| format!("replicaof {}", self.address(node).join(" ")));
        let place = self.network.host(host);
        let node = Node::start(&NodeSpec {
            program: self.server,
            host: place.address().to_owned(),
            place: Some(place.clone()),
            lines: lines.into_iter().map(str::to_owned).chain(primary).collect(),
            ..NodeSpec::default()
        });
        self.first_files.insert(host, fs::read_to_string(node.conf()).unwrap());
        self.nodes.push(node);
        self.nodes.len() - 1
    }

    pub(crate) fn add_daemon(&mut self, host: usize, name: &str, primary: usize, quorum: usize) {
        let mut lines = vec![
            format!("sentinel monitor {name} {} {quorum}", self.address(primary).join(" ")),
            format!("sentinel down-after-milliseconds {name} {}", DOWN_AFTER.as_millis()),
            format!("sentinel failover-timeout {name} {}", FAILOVER_TIMEOUT.as_millis()),
        ];
        if self.subject == Subject::Strict && name == NAME {
            lines.push(format!("vedette strict {name} 1"));
        }
        lines.extend(self.daemon_lines.iter().cloned());
        self.start_daemon(host, lines);
    }

    /// Sets an environment variable for the daemons that are added next.
    pub(crate) fn set_daemon_variable(&mut self, name: &'static str, value: &str) {
        self.program = self.program.clone().with_variable(name, value);
    }

    /// Adds a daemon with only these lines of configuration.
    pub(crate) fn start_daemon(&mut self, host: usize, lines: Vec<String>) {
        let place = self.network.host(host);
        let mut daemon = Sentinel::prepare(&SentinelSpec {
            program: self.program.clone(),
            host: place.address().to_owned(),
            place: Some(place.clone()),
            lines,
            ..SentinelSpec::default()
        });
        self.first_files.insert(host, daemon.conf_text());
        daemon.restart();
        self.daemons.push(daemon);
    }

    pub(crate) fn address(&self, node: usize) -> [String; 2] {
        [self.nodes[node].host().to_owned(), self.nodes[node].port().to_string()]
    }

    /// The group's own daemons.
    pub(crate) fn fleet(&self) -> &[Sentinel] {
        &self.daemons[..DAEMONS]
    }

    /// `None` if the node doesn't answer, or replies with an error.
    pub(crate) fn ask(&self, node: usize, words: &[&str]) -> Option<Value> {
        self.nodes[node].connect().ok()?.command(words).ok().filter(|reply| !reply.is_error())
    }

    pub(crate) fn is_primary(&self, node: usize) -> bool {
        self.ask(node, &["ROLE"]).is_some_and(|role| role.items()[0].text() == "master")
    }

    /// The port that a replica follows, and the state of its link.
    pub(crate) fn link(&self, node: usize) -> Option<(String, String)> {
        let role = self.ask(node, &["ROLE"])?;
        let [_, _, port, state, _] = role.items() else { return None };
        Some((port.text(), state.text()))
    }

    pub(crate) fn follows(&self, node: usize, primary: usize) -> bool {
        self.link(node).is_some_and(|(port, state)| port == self.address(primary)[1] && state == "connected")
    }

    fn names(&self) -> Vec<Option<usize>> {
        let node_at = |(_, port)| self.nodes.iter().position(|node| node.port() == port);
        self.fleet().iter().map(|daemon| daemon.address(NAME).and_then(node_at)).collect()
    }

    /// The node that most daemons name.
    pub(crate) fn named(&self) -> Option<usize> {
        let names: Vec<usize> = self.names().into_iter().flatten().collect();
        names.iter().copied().max_by_key(|node| names.iter().filter(|other| *other == node).count())
    }

    /// Whether a majority of the daemons reaches the same primary, and sees no reason for a failover.
    pub(crate) fn is_calm(&self) -> bool {
        let Some(node) = self.named().filter(|node| self.is_primary(*node)) else { return false };
        let is_content = |daemon: &&Sentinel| {
            daemon.master_field(NAME, "flags") == "master"
                && daemon.master_field(NAME, "port") == self.address(node)[1]
        };
        self.fleet().iter().filter(is_content).count() > DAEMONS / 2
    }

    /// The group's only primary, if all daemons name it and it accepts a write.
    pub(crate) fn only_primary(&self) -> Option<usize> {
        let primaries: Vec<usize> =
            self.members.iter().copied().filter(|node| self.is_primary(*node)).collect();
        let [primary] = primaries[..] else { return None };
        let is_named = self.names() == [Some(primary); DAEMONS];
        // The server checks this like any write, and an empty node stays empty.
        (is_named && self.ask(primary, &["DEL", "absent"]).is_some()).then_some(primary)
    }

    /// Whether each daemon is connected to all others, and knows the present process of each member.
    pub(crate) fn is_known(&self) -> bool {
        let run_ids: Vec<String> = self.members.iter().map(|node| self.nodes[*node].info("run_id")).collect();
        self.fleet().iter().all(|daemon| {
            let mut rows = daemon.rows("REPLICAS", NAME);
            rows.retain(|row| row["flags"] == "slave" && row["master-link-status"] == "ok");
            rows.push(daemon.master(NAME));
            let peers = daemon.rows("SENTINELS", NAME);
            let is_recorded = |id| self.subject != Subject::Strict || daemon.conf_text().contains(id);
            peers.iter().filter(|row| row["flags"] == "sentinel").count() == DAEMONS - 1
                && run_ids.iter().all(|id| rows.iter().any(|row| row["runid"] == *id) && is_recorded(id))
        })
    }

    /// Whether there is no primary, and a daemon says that strict mode refuses to choose one.
    pub(crate) fn is_refused(&self) -> bool {
        let refuses = |daemon: &Sentinel| {
            daemon.call(&["SENTINEL", "EXPLAIN", NAME]).text().contains("Strict mode refuses")
        };
        !self.members.iter().copied().chain(self.named()).any(|node| self.is_primary(node))
            && self.fleet().iter().any(refuses)
    }

    pub(crate) fn summary(&self) -> String {
        let describe = |node: usize| match self.link(node) {
            None if self.is_primary(node) => format!("node {node} is a primary"),
            None => format!("node {node} is down"),
            Some((port, state)) => match self.nodes.iter().position(|one| one.port().to_string() == port) {
                Some(primary) => format!("node {node} follows {primary} ({state})"),
                None => format!("node {node} is parked"),
            },
        };
        let nodes: Vec<String> = (0..self.nodes.len()).map(describe).collect();
        let names: Vec<usize> = self.names().into_iter().flatten().collect();
        format!("{}; the daemons name {names:?}", nodes.join(", "))
    }

    pub(crate) fn keep_logs(&self, folder: &Path, steps: &str) {
        if let Err(error) = self.copy_logs(folder).and_then(|()| fs::write(folder.join("steps.log"), steps)) {
            eprintln!("failed to keep the logs in {}: {error}", folder.display());
        }
    }

    fn copy_logs(&self, folder: &Path) -> io::Result<()> {
        fs::create_dir_all(folder)?;
        for (index, node) in self.nodes.iter().enumerate() {
            fs::copy(node.dir().join("log.txt"), folder.join(format!("node-{index}.log")))?;
        }
        for (index, daemon) in self.daemons.iter().enumerate() {
            fs::write(folder.join(format!("daemon-{index}.log")), daemon.log())?;
            fs::copy(daemon.conf(), folder.join(format!("daemon-{index}.conf")))?;
        }
        Ok(())
    }
}
