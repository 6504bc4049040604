//! The processes of one run, and what they report. Each data node and each daemon has its own host.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use super::plan::{Change, DAEMONS, Persistence};
use crate::lab::Subject;
use crate::support::group::NAME;
use crate::support::node::{NodeSpec, redis_8_8};
use crate::support::sentinel::SentinelSpec;
use crate::support::{Network, Node, Program, Sentinel, Value, eventually};

/// A shorter time costs CPU time for pings, and a restart on a busy machine could take longer.
pub(super) const DOWN_AFTER: Duration = Duration::from_secs(5);
/// The hosts of the daemons come before this one, and those of the data nodes after it.
pub(super) const SECOND_FLEET: usize = DAEMONS;
const MOST_NODES: usize = 4;
/// The set to which each write adds the number of its step.
const JOURNAL: &str = "journal";

/// Writes, by the numbers of their steps.
pub(super) type Writes = BTreeSet<usize>;

pub(super) const fn host_of(node: usize) -> usize {
    SECOND_FLEET + 1 + node
}

/// The processes end before their hosts.
pub(super) struct Servers {
    /// Those of the second fleet come last, as in `nodes`.
    pub(super) daemons: Vec<Sentinel>,
    pub(super) nodes: Vec<Node>,
    pub(super) network: Network,
    /// The nodes of the group, the most recent primary first.
    pub(super) members: Vec<usize>,
    /// The first configuration file of each host.
    pub(super) first_files: BTreeMap<usize, String>,
    pub(super) subject: Subject,
    pub(super) persistence: Persistence,
    program: Program,
}

impl Servers {
    pub(super) fn start(subject: Subject, persistence: Persistence, vedette: &Path) -> Self {
        let is_sentinel = subject == Subject::RedisSentinel;
        let mut servers = Self {
            daemons: Vec::new(),
            nodes: Vec::new(),
            network: Network::new(host_of(MOST_NODES)),
            members: Vec::new(),
            first_files: BTreeMap::new(),
            subject,
            persistence,
            program: if is_sentinel { Program::redis_8_8() } else { Program::subject_at(vedette) },
        };
        for primary in [None, Some(0), Some(0)] {
            servers.add_member(primary);
        }
        eventually("the replicas are linked", || servers.is_followed(0));
        let fill = "for key = 0, 1499 do redis.call('SET', 'key:' .. key, 0) end";
        eventually("the primary accepts writes", || servers.ask(0, &["EVAL", fill, "0"]).is_some());
        (0..DAEMONS).for_each(|host| servers.add_daemon(host, NAME, 0, 2));
        servers
    }

    pub(super) fn add_member(&mut self, primary: Option<usize>) {
        let node = self.add_node(host_of(self.nodes.len()), primary);
        self.members.push(node);
    }

    pub(super) fn add_second_fleet(&mut self, source: usize) {
        let first = self.add_node(SECOND_FLEET, Some(source));
        eventually("the second fleet has the data", || self.follows(first, source));
        self.add_node(SECOND_FLEET, Some(first));
        self.add_daemon(SECOND_FLEET, "standby", first, 1);
    }

    fn add_node(&mut self, host: usize, primary: Option<usize>) -> usize {
        // The server's default, which the tests' nodes don't have.
        let mut lines = vec!["repl-diskless-sync-delay 5"];
        match self.persistence {
            Persistence::Rdb => lines.push("save 3600 1"),
            Persistence::Aof => lines.extend(["appendonly yes", "appendfsync always"]),
            Persistence::Nothing => {}
        }
        if self.subject == Subject::Strict {
            lines.extend(["min-replicas-to-write 1", "min-replicas-max-lag 2", "repl-backlog-ttl 0"]);
        }
        let primary = primary.map(|node| format!("replicaof {}", self.address(node).join(" ")));
        let place = self.network.host(host);
        let node = Node::start(&NodeSpec {
            program: redis_8_8(),
            host: place.address().to_owned(),
            place: Some(place.clone()),
            lines: lines.into_iter().map(str::to_owned).chain(primary).collect(),
            ..NodeSpec::default()
        });
        self.first_files.insert(host, fs::read_to_string(node.conf()).unwrap());
        self.nodes.push(node);
        self.nodes.len() - 1
    }

    fn add_daemon(&mut self, host: usize, name: &str, primary: usize, quorum: usize) {
        let mut lines = vec![
            format!("sentinel monitor {name} {} {quorum}", self.address(primary).join(" ")),
            format!("sentinel down-after-milliseconds {name} {}", DOWN_AFTER.as_millis()),
            format!("sentinel failover-timeout {name} 8000"),
        ];
        if self.subject == Subject::Strict && name == NAME {
            lines.push(format!("vedette strict {name} 1"));
        }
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

    pub(super) fn address(&self, node: usize) -> [String; 2] {
        [self.nodes[node].host().to_owned(), self.nodes[node].port().to_string()]
    }

    /// The group's own daemons.
    pub(super) fn fleet(&self) -> &[Sentinel] {
        &self.daemons[..DAEMONS]
    }

    /// `None` if the node doesn't answer, or replies with an error.
    pub(super) fn ask(&self, node: usize, words: &[&str]) -> Option<Value> {
        self.nodes[node].connect().ok()?.command(words).ok().filter(|reply| !reply.is_error())
    }

    pub(super) fn is_primary(&self, node: usize) -> bool {
        self.ask(node, &["ROLE"]).is_some_and(|role| role.items()[0].text() == "master")
    }

    /// The port that a replica follows, and the state of its link.
    pub(super) fn link(&self, node: usize) -> Option<(String, String)> {
        let role = self.ask(node, &["ROLE"])?;
        let [_, _, port, state, _] = role.items() else { return None };
        Some((port.text(), state.text()))
    }

    fn follows(&self, node: usize, primary: usize) -> bool {
        self.link(node).is_some_and(|(port, state)| port == self.address(primary)[1] && state == "connected")
    }

    /// Whether all other members follow this node, and have its writes.
    pub(super) fn is_followed(&self, primary: usize) -> bool {
        let mut others = self.members.iter().filter(|node| **node != primary);
        others.all(|&node| self.follows(node, primary) && self.writes(node) == self.writes(primary))
    }

    fn names(&self) -> Vec<Option<usize>> {
        let node_at = |(_, port)| self.nodes.iter().position(|node| node.port() == port);
        self.fleet().iter().map(|daemon| daemon.address(NAME).and_then(node_at)).collect()
    }

    /// The node that most daemons name.
    pub(super) fn named(&self) -> Option<usize> {
        let names: Vec<usize> = self.names().into_iter().flatten().collect();
        names.iter().copied().max_by_key(|node| names.iter().filter(|other| *other == node).count())
    }

    /// Whether a majority of the daemons reaches the same primary, and sees no reason for a failover.
    pub(super) fn is_calm(&self) -> bool {
        let Some(node) = self.named().filter(|node| self.is_primary(*node)) else { return false };
        let is_content = |daemon: &&Sentinel| {
            daemon.master_field(NAME, "flags") == "master"
                && daemon.master_field(NAME, "port") == self.address(node)[1]
        };
        self.fleet().iter().filter(is_content).count() > DAEMONS / 2
    }

    /// The group's only primary, if all daemons name it and it accepts a write.
    pub(super) fn only_primary(&self) -> Option<usize> {
        let primaries: Vec<usize> =
            self.members.iter().copied().filter(|node| self.is_primary(*node)).collect();
        let [primary] = primaries[..] else { return None };
        let is_named = self.names() == [Some(primary); DAEMONS];
        // The server checks this like any write, and an empty node stays empty.
        (is_named && self.ask(primary, &["DEL", "absent"]).is_some()).then_some(primary)
    }

    /// Whether each daemon is connected to all others, and knows the present process of each member.
    pub(super) fn is_known(&self) -> bool {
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
    pub(super) fn is_refused(&self) -> bool {
        let refuses = |daemon: &Sentinel| {
            daemon.call(&["SENTINEL", "EXPLAIN", NAME]).text().contains("Strict mode refuses")
        };
        !self.members.iter().copied().chain(self.named()).any(|node| self.is_primary(node))
            && self.fleet().iter().any(refuses)
    }

    pub(super) fn summary(&self) -> String {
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

    /// `None` while the node is down or loads its data.
    pub(super) fn writes(&self, node: usize) -> Option<Writes> {
        Some(
            self.ask(node, &["SMEMBERS", JOURNAL])?
                .texts()
                .iter()
                .map(|step| step.parse().unwrap())
                .collect(),
        )
    }

    /// Whether WAIT confirms the write. `None` if it isn't acknowledged.
    pub(super) fn write(&self, node: usize, step: usize, change: Change) -> Option<bool> {
        let mut client = self.nodes[node].connect().ok()?;
        let number = step.to_string();
        client.command(&["MULTI"]).ok().filter(|reply| !reply.is_error())?;
        client.command(&["SADD", JOURNAL, &number]).ok()?;
        for key in 10 * step..10 * (step + 1) {
            let reply = match change {
                Change::Add => client.command(&["SET", &format!("new:{key}"), &number]),
                Change::Overwrite => client.command(&["SET", &format!("key:{key}"), &number]),
                Change::Delete => client.command(&["DEL", &format!("key:{key}")]),
            };
            reply.ok()?;
        }
        let Value::Array(_) = client.command(&["EXEC"]).ok()? else { return None };
        // One replica confirms it. The wait for all lets the next step begin with no write in transit.
        let replicas = (self.members.len() - 1).to_string();
        Some(matches!(client.command(&["WAIT", &replicas, "500"]), Ok(Value::Int(1..))))
    }

    pub(super) fn keep_logs(&self, folder: &Path) -> io::Result<()> {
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
