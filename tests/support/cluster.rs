//! A Redis Cluster of real servers.

use std::ops::RangeInclusive;
use std::process::Command;

use super::node::NodeSpec;
use super::{Node, Port, Value, poll};

/// Nodes in cluster mode. After [`Cluster::start`], node `shard + copy * shards` belongs to `shard`, and the first
/// `shards` nodes are the primaries.
#[derive(Debug)]
pub struct Cluster {
    pub nodes: Vec<Node>,
    /// The default, 10000 above the port for clients, may be in use.
    buses: Vec<Port>,
    spec: NodeSpec,
}

impl Cluster {
    /// Starts `count` nodes that don't know each other. `spec.lines` come last, so they can change each setting.
    pub fn unformed(spec: &NodeSpec, count: usize) -> Self {
        let mut cluster = Self { nodes: Vec::new(), buses: Vec::new(), spec: spec.clone() };
        for _ in 0..count {
            cluster.add(spec);
        }
        cluster
    }

    /// Starts and forms a cluster with `copies` nodes in each shard, and waits until it is at rest.
    pub fn start(spec: &NodeSpec, shards: usize, copies: usize) -> Self {
        let cluster = Self::unformed(spec, shards * copies);
        cluster.form(shards);
        cluster
    }

    /// Starts one more node, which knows no other. Returns its index.
    pub fn add(&mut self, spec: &NodeSpec) -> usize {
        let bus = Port::reserve();
        let mut lines = vec![
            "cluster-enabled yes".to_owned(),
            format!("cluster-port {}", bus.number()),
            // No failover on a machine that stalls. A test that needs one sets a shorter time.
            "cluster-node-timeout 30000".to_owned(),
            "cluster-allow-replica-migration no".to_owned(),
            "cluster-require-full-coverage no".to_owned(),
            // A replica's offset leaves 0 with the first ping.
            "repl-ping-replica-period 1".to_owned(),
        ];
        if spec.host.starts_with("127.") {
            // Otherwise its connections come from 127.0.0.1, and other nodes take that for its address.
            lines.push(format!("bind-source-addr {}", spec.host));
        }
        lines.extend(spec.certs.as_ref().map(|_| "tls-cluster yes".to_owned()));
        lines.extend(spec.lines.iter().cloned());
        self.nodes.push(Node::start(&NodeSpec { lines, ..spec.clone() }));
        self.buses.push(bus);
        self.nodes.len() - 1
    }

    /// Gives the slots to the first `shards` nodes, makes the others their replicas, and waits.
    pub fn form(&self, shards: usize) {
        for shard in 0..shards {
            let slots = slots_of(shard, shards);
            self.ok(shard, &["CLUSTER", "SET-CONFIG-EPOCH", &(shard + 1).to_string()]);
            self.ok(
                shard,
                &["CLUSTER", "ADDSLOTSRANGE", &slots.start().to_string(), &slots.end().to_string()],
            );
        }
        // Gossip alone takes seconds.
        for from in 0..self.nodes.len() {
            (0..from).for_each(|to| self.meet(from, to));
        }
        for replica in shards..self.nodes.len() {
            self.replicate(replica, replica % shards);
        }
        self.wait();
    }

    pub fn meet(&self, from: usize, to: usize) {
        let (node, bus) = (&self.nodes[to], self.bus_port(to).to_string());
        self.ok(from, &["CLUSTER", "MEET", node.host(), &node.port().to_string(), &bus]);
    }

    /// Sends CLUSTER REPLICATE as soon as the replica knows the primary.
    pub fn replicate(&self, replica: usize, primary: usize) {
        let id = self.id(primary);
        poll("the replica knows its primary", || {
            match self.nodes[replica].call(&["CLUSTER", "REPLICATE", &id]) {
                Value::Error(text) => Err(text),
                _ => Ok(()),
            }
        });
    }

    /// Waits until all running nodes serve, agree on roles and slots, and are linked if they are replicas.
    pub fn wait(&self) {
        let running = || (0..self.nodes.len()).filter(|index| self.nodes[*index].running());
        poll("the cluster is at rest", || {
            let mut views = Vec::new();
            for index in running() {
                let (node, view) = (&self.nodes[index], self.view(index));
                let is_ok = node.call(&["CLUSTER", "INFO"]).text().contains("cluster_state:ok");
                let is_linked = node.info("role") == "master" || node.info("master_link_status") == "up";
                if !is_ok || !is_linked || view.contains("handshake") {
                    return Err(format!("node {index}, state ok: {is_ok}, linked: {is_linked}\n{view}"));
                }
                views.push(roles_and_slots(&view));
            }
            if views.iter().all(|view| *view == views[0]) { Ok(()) } else { Err(format!("{views:#?}")) }
        });
    }

    pub fn bus_port(&self, index: usize) -> u16 {
        self.buses[index].number()
    }

    /// `HOST:PORT`.
    pub fn address(&self, index: usize) -> String {
        format!("{}:{}", self.nodes[index].host(), self.nodes[index].port())
    }

    pub fn id(&self, index: usize) -> String {
        self.nodes[index].call(&["CLUSTER", "MYID"]).text()
    }

    /// The reply to CLUSTER NODES.
    pub fn view(&self, index: usize) -> String {
        self.nodes[index].call(&["CLUSTER", "NODES"]).text()
    }

    /// Sends a command whose reply must be no error.
    #[track_caller]
    pub fn ok(&self, index: usize, words: &[&str]) -> Value {
        let reply = self.nodes[index].call(words);
        assert!(!reply.is_error(), "node {index}: {words:?}: {reply:?}");
        reply
    }

    /// Sends a command with a key to each running node, until one doesn't redirect it.
    #[track_caller]
    pub fn call(&self, words: &[&str]) -> Value {
        let mut replies = self.nodes.iter().filter(|node| node.running()).map(|node| node.call(words));
        let found = replies.find(|reply| !matches!(reply, Value::Error(text) if text.starts_with("MOVED")));
        found.unwrap_or_else(|| panic!("all nodes redirect {words:?}"))
    }

    /// Runs `redis-cli --cluster check` against the first running node. The error is its output.
    pub fn check(&self) -> Result<(), String> {
        let first = self.nodes.iter().position(Node::running).expect("a running node");
        let mut command = Command::new("redis-cli");
        command.args(self.spec.login.user.iter().flat_map(|user| ["--user", user]));
        command.envs(self.spec.login.password.iter().map(|password| ("REDISCLI_AUTH", password)));
        if let Some(certs) = &self.spec.certs {
            command.arg("--tls").arg("--cacert").arg(certs.ca());
            command.arg("--cert").arg(certs.dir().join("node.crt"));
            command.arg("--key").arg(certs.dir().join("node.key"));
        }
        let output = command.args(["--cluster", "check", &self.address(first)]).output().unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let is_clean = output.status.success() && !text.contains("[WARNING]") && !text.contains("[ERR]");
        if is_clean { Ok(()) } else { Err(text) }
    }
}

/// The slots that [`Cluster::form`] gives to a shard.
pub const fn slots_of(shard: usize, shards: usize) -> RangeInclusive<usize> {
    shard * 16384 / shards..=(shard + 1) * 16384 / shards - 1
}

/// The id, the primary and the slots of each node in a reply to CLUSTER NODES, sorted.
pub fn roles_and_slots(view: &str) -> Vec<String> {
    let describe = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        let slots = words[8..].iter().filter(|word| !word.starts_with('['));
        [words[0], words[3]].iter().chain(slots).copied().collect::<Vec<_>>().join(" ")
    };
    let mut lines: Vec<String> = view.lines().map(describe).collect();
    lines.sort();
    lines
}
