//! Certificates as people create them with the openssl command.

use std::time::Duration;

use tempfile::TempDir;

use crate::real::disk::run;
use crate::support::group::NAME;
use crate::support::node::NodeSpec;
use crate::support::poll::holds_for;
use crate::support::sentinel::SentinelSpec;
use crate::support::{Node, Port, Sentinel, eventually, poll};

/// Creates a self-signed certificate and its key. If `pass` is set, the key is encrypted with it. Returns lines for
/// a configuration file.
fn self_signed(dir: &TempDir, name: &str, newkey: &[&str], pass: Option<&str>) -> Vec<String> {
    let [cert, key] =
        ["crt", "key"].map(|suffix| dir.path().join(format!("{name}.{suffix}")).display().to_string());
    let protect = pass.map_or_else(|| "-nodes".to_owned(), |pass| format!("-passout=pass:{pass}"));
    let protect = protect.split('=').collect::<Vec<_>>();
    let request =
        ["req", "-x509", "-days", "9", "-subj", "/CN=redis", "-keyout", &key, "-out", &cert, "-newkey"];
    run("openssl", &[&request[..], newkey, &protect].concat());
    let mut lines = vec![
        format!("tls-cert-file {cert}"),
        format!("tls-key-file {key}"),
        format!("tls-ca-cert-file {cert}"),
        "tls-replication yes".to_owned(),
    ];
    lines.extend(pass.map(|pass| format!("tls-key-file-pass {pass}")));
    lines
}

/// Two data nodes. Only the tests use their ports without TLS.
struct Nodes {
    nodes: [Node; 2],
    tls: [Port; 2],
}

impl Nodes {
    fn start(lines: &[String]) -> Self {
        let tls = [Port::reserve(), Port::reserve()];
        let start = |port: &Port, more: Option<String>| {
            let own = [format!("tls-port {}", port.number())];
            let lines = lines.iter().chain(&own).cloned().chain(more).collect();
            Node::start(&NodeSpec { lines, ..NodeSpec::default() })
        };
        let follow = format!("replicaof 127.0.0.1 {}", tls[0].number());
        let nodes = [start(&tls[0], None), start(&tls[1], Some(follow))];
        eventually("the replica's link is up", || nodes[1].follows(tls[0].number()));
        Self { nodes, tls }
    }

    fn sentinel(&self, lines: &[String], quorum: usize) -> (Sentinel, Port) {
        let port = Port::reserve();
        let own = [
            format!("tls-port {}", port.number()),
            format!("sentinel monitor {NAME} 127.0.0.1 {} {quorum}", self.tls[0].number()),
            format!("sentinel down-after-milliseconds {NAME} 1000"),
            format!("sentinel failover-timeout {NAME} 10000"),
        ];
        let lines = lines.iter().chain(&own).cloned().collect();
        (Sentinel::start(&SentinelSpec { lines, ..SentinelSpec::default() }), port)
    }

    fn fail_over(&mut self, sentinels: &[(Sentinel, Port)]) {
        for (sentinel, _) in sentinels {
            poll("the daemon knows the replica and all other daemons", || {
                let master = sentinel.master(NAME);
                let others = (sentinels.len() - 1).to_string();
                let good = master["flags"] == "master"
                    && master["num-other-sentinels"] == others
                    && sentinel.rows("REPLICAS", NAME).iter().any(|row| row["flags"] == "slave")
                    && sentinel.rows("SENTINELS", NAME).iter().all(|row| row["flags"] == "sentinel");
                if good { Ok(()) } else { Err(master) }
            });
        }
        self.nodes[0].kill();
        let new = self.tls[1].number();
        for (sentinel, _) in sentinels {
            eventually("the replica is the primary", || {
                sentinel.address(NAME).is_some_and(|(_, port)| port == new)
            });
        }
        assert_eq!(self.nodes[1].info("role"), "master");
    }
}

#[test]
fn all_processes_can_use_the_same_self_signed_certificate() {
    let dir = TempDir::with_prefix("vedette-certificates").unwrap();
    let lines = self_signed(&dir, "one", &["rsa:2048"], None);
    let mut nodes = Nodes::start(&lines);
    let sentinels = [0; 3].map(|_| nodes.sentinel(&lines, 2));
    nodes.fail_over(&sentinels);
}

#[test]
fn a_p521_key_with_a_password_works_and_the_password_stays_in_the_file() {
    let dir = TempDir::with_prefix("vedette-certificates").unwrap();
    let lines = self_signed(&dir, "one", &["ec", "-pkeyopt", "ec_paramgen_curve:P-521"], Some("geheim"));
    let mut nodes = Nodes::start(&lines);
    let sentinels = [nodes.sentinel(&lines, 1)];
    nodes.fail_over(&sentinels);
    let (sentinel, _) = &sentinels[0];
    assert!(sentinel.conf_text().contains("tls-key-file-pass \"geheim\"\n"), "{}", sentinel.conf_text());
    assert!(!sentinel.log().contains("geheim"));
}

#[test]
fn an_untrusted_certificate_causes_a_warning_but_no_failover() {
    let dir = TempDir::with_prefix("vedette-certificates").unwrap();
    let mut nodes = Nodes::start(&self_signed(&dir, "one", &["rsa:2048"], None));
    let untrusted = self_signed(&dir, "other", &["rsa:2048"], None);
    let (sentinel, _) = nodes.sentinel(&untrusted, 1);
    eventually("the primary counts as down", || sentinel.log().contains("+sdown master"));
    holds_for(Duration::from_secs(2), "no failover begins", || !sentinel.log().contains("+odown"));
    let warning =
        format!("The TLS connection to '127.0.0.1:{}' failed: its certificate", nodes.tls[0].number());
    sentinel.wait_for_log(&warning);
    assert_eq!(sentinel.log().matches(&warning).count(), 1, "{}", sentinel.log());
    assert_eq!(nodes.nodes[1].info("role"), "slave");
    nodes.nodes[0].kill();
}
