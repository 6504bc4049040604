//! Wrong groups, addresses and options.

use std::process::Command;

use super::{last_words, patient};
use crate::support::group::NAME;
use crate::support::node::NodeSpec;
use crate::support::{Forwarder, Group, Network, Node, Program, Spec, poll, vedette};

/// One server and one daemon.
pub(super) fn alone() -> Group {
    Spec { replicas: 0, programs: vec![Program::subject()], ..patient() }.start()
}

/// A forwarder that is given one daemon, and no login.
pub(super) fn launch(group: &str, daemon: u16, options: &[&str]) -> Forwarder {
    let mut command = Command::new(vedette());
    command.args(["forward", group]).args(options).env("VEDETTE_AT", format!("127.0.0.1:{daemon}"));
    Forwarder::launch(command)
}

#[test]
fn the_log_and_the_clients_learn_what_is_wrong_until_it_is_corrected() {
    let group = alone();
    let daemon = &group.sentinels[0];
    let cluster =
        Node::start(&NodeSpec { lines: vec!["cluster-enabled yes".to_owned()], ..NodeSpec::default() });
    let says = |forwarder: &Forwarder, text: &str| {
        forwarder.wait_for_log(text);
        assert_eq!(last_words(&mut forwarder.connect()), "");
        poll("/ready says why", || {
            forwarder.get("/ready").ok().filter(|page| page.contains(text)).ok_or(text)
        });
    };
    says(&launch(NAME, cluster.port(), &[]), "it is a data node");
    let forwarder = launch("shop", daemon.port(), &[]);
    says(&forwarder, "no group 'shop'. It has 'mymaster'");
    assert!(forwarder.get("/ready").unwrap().contains(" 503 "));
    let monitor = |port: u16| {
        daemon.call(&["SENTINEL", "REMOVE", "shop"]);
        daemon.ok(&["SENTINEL", "MONITOR", "shop", "127.0.0.1", &port.to_string(), "2"]);
    };
    monitor(forwarder.port());
    says(&forwarder, "which is this forwarder");
    monitor(cluster.port());
    says(&forwarder, "which belongs to a Redis Cluster");
    monitor(group.nodes[0].port());
    forwarder.wait_for("ready", 1);
    assert_eq!(forwarder.connect().call(&["PING"]).text(), "PONG");
}

#[test]
fn options_that_would_mislead_or_expose_are_refused() {
    let network = Network::new(1);
    network.host(0).run(|| {
        let group = alone();
        let (daemon, anywhere) = (group.sentinels[0].port(), "--listen=0.0.0.0:7379");
        for (options, status, text) in [
            (&["--confirm"][..], 2, "--confirm needs strict mode"),
            (&[anywhere], 2, "needs no password"),
            (&[anywhere, "--cacert=a", "--cert=b", "--key=c"], 2, "with the certificate in --cert"),
            (&["--node-pass-file=/missing"], 2, "'/missing'"),
            (&["--listen=6379"], 2, "'6379'"),
            (&[&format!("--listen=127.0.0.1:{daemon}")], 1, "Address already in use"),
        ] {
            let mut forwarder = launch(NAME, daemon, options);
            assert_eq!(forwarder.process.wait().code(), Some(status), "{options:?}");
            assert!(forwarder.log().replace('\n', " ").contains(text), "{}", forwarder.log());
        }
        launch(NAME, daemon, &[anywhere, "--allow-anyone"]).wait_for("ready", 1);
        group.nodes[0].set("requirepass", "secret");
        let forwarder = launch(NAME, daemon, &[anywhere]);
        poll("it listens", || forwarder.get("/live"));
        assert!(forwarder.connect().call(&["PING"]).text().starts_with("NOAUTH"));
    });
}
