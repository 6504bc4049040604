//! A whole topology: one primary, its replicas, and the Sentinels that watch them.

use std::rc::Rc;
use std::time::Duration;

use super::node::{NodeSpec, server_of_this_test};
use super::sentinel::SentinelSpec;
use super::{Certs, Login, Node, Program, Sentinel, eventually, poll};

/// The group's name in all tests.
pub const NAME: &str = "mymaster";

/// Settings of a [`Group`].
#[derive(Clone, Debug)]
pub struct Spec {
    /// The program of the data nodes.
    pub server: &'static str,
    /// The number of replicas.
    pub replicas: usize,
    /// The program of each Sentinel.
    pub programs: Vec<Program>,
    pub quorum: usize,
    /// The address or host name of all processes.
    pub host: String,
    /// Additional lines of each data node's file.
    pub node_lines: Vec<String>,
    /// Lines of each Sentinel's file before `sentinel monitor`.
    pub head: Vec<String>,
    /// Lines about the group without the word `sentinel`, for example `auth-pass mymaster secret`.
    pub group_lines: Vec<String>,
    pub down_after: Duration,
    pub failover_timeout: Duration,
    /// The credentials that tests use for data nodes.
    pub node_login: Login,
    /// The credentials that tests use for Sentinels.
    pub sentinel_login: Login,
    /// If set, all processes accept only TLS.
    pub certs: Option<Rc<Certs>>,
}

impl Default for Spec {
    fn default() -> Self {
        Self {
            server: server_of_this_test(),
            replicas: 2,
            programs: vec![Program::subject(); 3],
            quorum: 2,
            host: "127.0.0.1".to_owned(),
            node_lines: Vec::new(),
            head: Vec::new(),
            group_lines: Vec::new(),
            down_after: Duration::from_millis(1500),
            failover_timeout: Duration::from_secs(15),
            node_login: Login::default(),
            sentinel_login: Login::default(),
            certs: None,
        }
    }
}

impl Spec {
    fn node(&self, primary: Option<u16>) -> NodeSpec {
        let mut lines = self.node_lines.clone();
        if let Some(port) = primary {
            lines.push(format!("replicaof {} {port}", self.host));
        }
        NodeSpec {
            program: self.server,
            host: self.host.clone(),
            place: None,
            lines,
            login: self.node_login.clone(),
            certs: self.certs.clone(),
        }
    }

    /// The settings of a Sentinel that monitors this group with the primary at port `primary`.
    pub fn sentinel(&self, program: &Program, primary: u16) -> SentinelSpec {
        let mut lines = self.head.clone();
        lines.push(format!("sentinel monitor {NAME} {} {primary} {}", self.host, self.quorum));
        lines.push(format!("sentinel down-after-milliseconds {NAME} {}", self.down_after.as_millis()));
        lines.push(format!("sentinel failover-timeout {NAME} {}", self.failover_timeout.as_millis()));
        lines.extend(self.group_lines.iter().map(|line| format!("sentinel {line}")));
        SentinelSpec {
            program: program.clone(),
            host: self.host.clone(),
            place: None,
            lines,
            login: self.sentinel_login.clone(),
            certs: self.certs.clone(),
        }
    }

    /// Starts everything and waits until every Sentinel knows every other process.
    pub fn start(self) -> Group {
        let group = self.start_without_waiting();
        group.wait_until_settled();
        group
    }

    /// As [`Spec::start`]. `prepare` changes the data nodes before the first Sentinel starts.
    pub fn start_after(self, prepare: impl FnOnce(&mut Group)) -> Group {
        let mut group = Self { programs: Vec::new(), ..self.clone() }.start_without_waiting();
        prepare(&mut group);
        let port = group.nodes[0].port();
        group.sentinels.extend(self.programs.iter().map(|one| Sentinel::start(&self.sentinel(one, port))));
        group.spec = self;
        group.wait_until_settled();
        group
    }

    /// As [`Spec::start`], but doesn't wait.
    pub fn start_without_waiting(self) -> Group {
        let primary = Node::start(&self.node(None));
        let port = primary.port();
        let mut nodes = vec![primary];
        nodes.extend((0..self.replicas).map(|_| Node::start(&self.node(Some(port)))));
        for node in &nodes[1..] {
            eventually("the replica's link is up", || node.follows(port));
        }
        let sentinels =
            self.programs.iter().map(|program| Sentinel::start(&self.sentinel(program, port))).collect();
        Group { sentinels, nodes, spec: self }
    }
}

/// A running topology. The Sentinels end before the data nodes.
#[derive(Debug)]
pub struct Group {
    pub sentinels: Vec<Sentinel>,
    /// The first one was started as the primary.
    pub nodes: Vec<Node>,
    /// The settings that it was started with.
    pub spec: Spec,
}

impl Group {
    /// One primary, two replicas, three Sentinels of the program under test.
    pub fn start() -> Self {
        Spec::default().start()
    }

    /// Sets a period of SENTINEL DEBUG on all running daemons.
    pub fn set_period(&self, period: &str, milliseconds: u64) {
        for sentinel in self.running() {
            sentinel.ok(&["SENTINEL", "DEBUG", period, &milliseconds.to_string()]);
        }
    }

    /// Waits until a running daemon has logged this text. Returns that daemon.
    pub fn wait_for_log(&self, text: &str) -> &Sentinel {
        poll(&format!("a daemon logs '{text}'"), || {
            self.running().find(|sentinel| sentinel.log().contains(text)).ok_or("none has")
        })
    }

    /// Waits until every Sentinel knows every other process and sees no fault.
    #[track_caller]
    pub fn wait_until_settled(&self) {
        let replicas = self.nodes.len() - 1;
        let others = self.sentinels.iter().filter(|sentinel| sentinel.running()).count() - 1;
        for sentinel in self.sentinels.iter().filter(|sentinel| sentinel.running()) {
            poll("the Sentinel knows the whole group", || {
                let master = sentinel.master(NAME);
                let good = master["flags"] == "master"
                    && master["num-slaves"] == replicas.to_string()
                    && master["num-other-sentinels"] == others.to_string()
                    && sentinel
                        .rows("REPLICAS", NAME)
                        .iter()
                        .all(|row| ["slave", "s_down,slave,no_data"].contains(&row["flags"].as_str()))
                    && sentinel
                        .rows("SENTINELS", NAME)
                        .iter()
                        // valkey-sentinel 9 keeps showing that another Sentinel
                        // reported the last primary as down.
                        .all(|row| {
                            row["flags"].trim_end_matches(",master_down") == "sentinel"
                                && !row["runid"].is_empty()
                        });
                if good { Ok(()) } else { Err(master) }
            });
        }
    }

    pub fn node(&mut self, port: u16) -> &mut Node {
        self.nodes.iter_mut().find(|node| node.port() == port).expect("a node at that port")
    }

    /// Waits until all running Sentinels report the same primary. Returns its port.
    #[track_caller]
    pub fn primary_port(&self) -> u16 {
        poll("all Sentinels report the same primary", || {
            let mut ports = self.running().map(|sentinel| sentinel.address(NAME).map(|(_, port)| port));
            let first = ports.next().flatten().ok_or_else(|| "no answer".to_owned())?;
            if ports.all(|port| port == Some(first)) {
                Ok(first)
            } else {
                Err("the Sentinels report different ports".to_owned())
            }
        })
    }

    /// The running Sentinels.
    pub fn running(&self) -> impl Iterator<Item = &Sentinel> {
        self.sentinels.iter().filter(|sentinel| sentinel.running())
    }

    /// Waits until all Sentinels report a primary other than `old` and have finished the failover.
    /// Returns the new primary's port.
    #[track_caller]
    pub fn wait_for_switch_from(&self, old: u16) -> u16 {
        eventually("every Sentinel reports a new primary", || {
            self.running().all(|sentinel| sentinel.address(NAME).is_some_and(|(_, port)| port != old))
        });
        let new = self.primary_port();
        eventually("the failover is over everywhere", || {
            self.running().all(|sentinel| {
                sentinel.master_field(NAME, "flags") == "master"
                    && sentinel.master_field(NAME, "port") == new.to_string()
            })
        });
        new
    }

    /// Waits until all other running data nodes replicate from `primary`.
    #[track_caller]
    pub fn wait_for_replicas(&self, primary: u16) {
        let node = self.nodes.iter().find(|node| node.port() == primary).unwrap();
        assert_eq!(node.info("role"), "master");
        for node in self.nodes.iter().filter(|node| node.port() != primary && node.running()) {
            eventually(&format!("node {} replicates from {primary}", node.port()), || node.follows(primary));
        }
    }

    /// Runs a whole failover: kills the primary, waits for a new one, restarts the old one and waits until it
    /// is a replica. Returns the new primary's port.
    #[track_caller]
    pub fn fail_over(&mut self) -> u16 {
        let old = self.primary_port();
        self.node(old).kill();
        let new = self.wait_for_switch_from(old);
        self.node(old).restart();
        self.wait_for_replicas(new);
        self.wait_until_settled();
        new
    }
}
