//! Nodes that list a port for clients outside, at which their own addresses don't listen.

use super::pods::{IN_MEMORY, Pods, ip};
use crate::support::node::newest_valkey;
use crate::support::stores::isolated;
use crate::support::{Certs, Port, eventually, poll};

fn all_nodes_are_found(directive: &str, certs: Option<Certs>) {
    let tls = certs.as_ref().map_or_else(String::new, |certs| {
        format!("--cacert {0}/ca.crt --cert {0}/node.crt --key {0}/node.key", certs.dir().display())
    });
    let (pods, outside) = (Pods::formed(newest_valkey(), IN_MEMORY, certs), Port::reserve());
    (0..6).for_each(|pod| pods.ok(pod, &["CONFIG", "SET", directive, &outside.number().to_string()]));
    let run = |line: &str| {
        let mut command = isolated(env!("CARGO_BIN_EXE_vedette"));
        command.current_dir(pods.data(0)).args(line.split_whitespace()).args(tls.split_whitespace());
        let output = command.output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        if output.status.success() { Ok(text) } else { Err(text) }
    };
    for pod in 0..6 {
        eventually("the node lists that port for all", || {
            pods.ask_at_port(pod, &["CLUSTER", "NODES"]).matches(&format!(":{}@", outside.number())).count()
                == 6
        });
    }
    let at = format!("{}:{}", ip(pods.hosts[4]), pods.port.number());
    for (command, expected) in [("status", "6 of 6 nodes answer"), ("doctor --output json", "[]")] {
        poll(command, || match run(&format!("{command} --at {at}")) {
            Ok(text) if text.contains(expected) => Ok(()),
            other => Err(other),
        });
    }

    run(&format!("backup take cache --store store --node {at} --only-replicas")).unwrap();
    (0..3).for_each(|pod| pods.ok(pod, &["FLUSHALL"]));
    run(&format!("restore cache --store store --into-node {at} --yes --server {}", newest_valkey())).unwrap();
    assert_eq!(pods.missing_keys(), 0);
}

#[test]
fn a_backup_a_restore_and_the_console_find_all_nodes() {
    all_nodes_are_found("cluster-announce-client-port", None);
}

#[test]
fn a_backup_a_restore_and_the_console_find_all_nodes_with_tls() {
    all_nodes_are_found("cluster-announce-client-tls-port", Some(Certs::new()));
}
