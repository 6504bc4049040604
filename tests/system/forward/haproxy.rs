//! config/haproxy.cfg with a real HAProxy. Three hosts have a data node and a daemon each, and the fourth has HAProxy.

use std::fs;
use std::net::TcpListener;
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;

use super::{patient, roles, switch_over};
use crate::support::group::NAME;
use crate::support::node::NodeSpec;
use crate::support::poll::holds_for;
use crate::support::sentinel::SentinelSpec;
use crate::support::{
    Client, Group, Host, Network, Node, Process, Program, Sentinel, Spec, eventually, poll,
};

const ADMIN_PORT: u16 = 9355;

struct Balancer {
    _process: Process,
    host: Host,
    dir: TempDir,
}

impl Balancer {
    fn start(host: &Host, nodes: &[Node]) -> Self {
        let mut text = include_str!("../../../config/haproxy.cfg").to_owned();
        for (node, number) in nodes.iter().zip(1..) {
            let sample = format!("10.0.0.{number}");
            text =
                text.replace(&format!("{sample}:6379"), &roles::address(node)).replace(&sample, node.host());
        }
        let dir = TempDir::new().unwrap();
        fs::write(dir.path().join("haproxy.cfg"), text).unwrap();
        let mut command = Command::new("haproxy");
        // -dW refuses a file with warnings.
        command.args(["-db", "-dW", "-n", "100", "-f", "haproxy.cfg"]).current_dir(&dir);
        Self {
            _process: Process::spawn_at(Some(host), "haproxy", command, dir.path()),
            host: host.clone(),
            dir,
        }
    }

    fn log(&self) -> String {
        fs::read_to_string(self.dir.path().join("err.txt")).unwrap()
    }

    /// A session, and the port of its data node.
    fn try_connect(&self) -> Option<(Client, u16)> {
        let mut client = self.host.connect(6379).ok()?;
        let port = client.command(&["CONFIG", "GET", "port"]).ok()?.fields()["port"].parse().unwrap();
        Some((client, port))
    }

    fn session_with(&self, primary: u16) -> Client {
        let mut client = poll("HAProxy leads to the primary", || match self.try_connect() {
            Some((client, port)) if port == primary => Ok(client),
            other => Err(other.map(|(_, port)| port)),
        });
        assert_eq!(client.call(&["SET", "key", "value"]).text(), "OK");
        client
    }
}

fn start_nodes(network: &Network) -> Vec<Node> {
    let mut nodes: Vec<Node> = Vec::new();
    for host in [0, 1, 2].map(|index| network.host(index)) {
        let follow = nodes.first().map(|first| format!("replicaof {} {}", first.host(), first.port()));
        let (place, lines) = (Some(host.clone()), follow.into_iter().collect());
        nodes.push(Node::start(&NodeSpec {
            host: host.address().to_owned(),
            place,
            lines,
            ..NodeSpec::default()
        }));
    }
    eventually("the replicas follow", || nodes[1..].iter().all(|node| node.follows(nodes[0].port())));
    nodes
}

fn start_daemons(network: &Network, nodes: Vec<Node>) -> Group {
    let mut spec = Spec { host: nodes[0].host().to_owned(), ..patient() };
    spec.head.push(format!("vedette admin 0.0.0.0:{ADMIN_PORT}"));
    let sentinels = [0, 1, 2].map(|index| network.host(index)).map(|host| {
        let common = spec.sentinel(&Program::subject(), nodes[0].port());
        Sentinel::start(&SentinelSpec {
            host: host.address().to_owned(),
            place: Some(host.clone()),
            ..common
        })
    });
    let group = Group { sentinels: sentinels.into(), nodes, spec };
    group.wait_until_settled();
    group
}

#[test]
fn it_leads_only_to_the_primary_that_most_daemons_name() {
    let network = Network::new(4);
    let nodes = start_nodes(&network);
    // Ports that don't answer prolong the time before the first result of a check.
    let silent = [0, 1, 2]
        .map(|index| network.host(index).run(|| TcpListener::bind(("0.0.0.0", ADMIN_PORT))).unwrap());
    let balancer = Balancer::start(network.host(3), &nodes);
    eventually("all first checks have failed", || {
        assert!(balancer.try_connect().is_none(), "a client has reached an unchecked node");
        balancer.log().matches("has no server available").count() == 4
    });
    drop(silent);
    let mut group = start_daemons(&network, nodes);
    let mut session = balancer.session_with(group.primary_port());

    let last_change =
        || balancer.log().lines().rfind(|line| line.contains("votes1/daemon1")).unwrap().to_owned();
    eventually("the primary has all votes", || balancer.log().contains("3 active"));
    group.sentinels[0].kill();
    eventually("HAProxy misses the daemon", || last_change().contains("is DOWN"));
    holds_for(Duration::from_secs(1), "the session stays", || session.command(&["PING"]).is_ok());
    group.sentinels[0].restart();
    group.wait_until_settled();

    let old = switch_over(&group);
    balancer.session_with(old);
    assert!(session.command(&["PING"]).is_err());
    group.wait_until_settled();
    let mut session = balancer.session_with(old);

    // HAProxy still reaches the old primary and its daemon, and only HAProxy can close this session.
    let cut = group.nodes.iter().position(|node| node.port() == old).unwrap();
    let others = [(cut + 1) % 3, (cut + 2) % 3];
    network.cut(&[cut], &others);
    group
        .running()
        .for_each(|daemon| daemon.ok(&["SENTINEL", "SET", NAME, "down-after-milliseconds", "3000"]));
    let new = poll("the other daemons fail over", || {
        group.sentinels[others[0]]
            .address(NAME)
            .map(|(_, port)| port)
            .filter(|port| *port != old)
            .ok_or("not yet")
    });
    balancer.session_with(new);
    assert!(session.command(&["PING"]).is_err());
    assert_eq!(group.nodes[cut].info("role"), "master");
    let node = roles::address(&group.nodes[cut]);
    network
        .host(cut)
        .run(|| roles::wait_for(ADMIN_PORT, "primary", &node, 503, "2 of 3 daemons don't reply"));

    let log = balancer.log();
    let ups: Vec<_> =
        log.lines().filter(|line| line.contains("Server primary/") && line.contains("is UP")).collect();
    assert!(ups.len() >= 3 && ups.iter().all(|line| line.contains(" 1 active")), "{log}");
}
