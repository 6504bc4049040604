//! `vedette doctor` on one live fleet that gets one fault after the other.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use super::console::ask;
use crate::support::group::NAME;
use crate::support::{Group, Port, Program, Sentinel, Spec, eventually};

fn doctor(group: &Group) -> (i32, String) {
    ask(&group.sentinels[0], &["doctor", "--node-user", "default"])
}

/// Waits until doctor reports `title` and exits with `status`. Then runs `repair` and waits until doctor reports no
/// problem.
fn finds(group: &mut Group, status: i32, title: &str, repair: impl FnOnce(&mut Group)) {
    let mut last = String::new();
    eventually(&format!("doctor finds '{title}'"), || {
        let (found, text) = doctor(group);
        last = text;
        found == status && last.contains(title)
    });
    repair(group);
    is_healthy(group);
}

fn is_healthy(group: &Group) {
    eventually("doctor finds nothing", || {
        let (status, text) = doctor(group);
        status == 0 && text.contains(": 0 fail, 0 advice, 0 not checked")
    });
}

#[test]
fn each_fault_is_found_with_its_remedy_and_a_healthy_fleet_has_none() {
    let node_lines = ["min-replicas-to-write 1", "appendonly yes"].map(str::to_owned).to_vec();
    // `down_after` is long, so that doctor doesn't report slow PING replies on a busy machine.
    let mut group = Spec { node_lines, down_after: Duration::from_secs(6), ..Spec::default() }.start();
    let primary = group.primary_port();
    let replicas: Vec<u16> =
        group.nodes.iter().map(crate::support::Node::port).filter(|port| *port != primary).collect();
    is_healthy(&group);

    let set = |group: &mut Group, port: u16, option: &str, value: &str| {
        group.node(port).call(&["CONFIG", "SET", option, value]);
    };
    set(&mut group, replicas[0], "min-replicas-to-write", "0");
    finds(&mut group, 0, "A primary that is cut off takes writes", |group| {
        set(group, replicas[0], "min-replicas-to-write", "1");
    });
    set(&mut group, primary, "slave-read-only", "no");
    finds(&mut group, 0, "A server has an unsafe value of replica-read-only", |group| {
        set(group, primary, "replica-read-only", "yes");
    });
    set(&mut group, replicas[1], "appendonly", "no");
    finds(&mut group, 0, "A restart of the whole group loses all data", |group| {
        set(group, replicas[1], "appendonly", "yes");
    });
    group.node(primary).call(&["ACL", "SETUSER", "default", "-client|pause"]);
    finds(&mut group, 0, "'+client|pause'", |group| {
        group.node(primary).call(&["ACL", "SETUSER", "default", "+client|pause"]);
    });
    for port in &replicas {
        set(&mut group, *port, "replica-priority", "0");
    }
    finds(&mut group, 1, "Nothing could be promoted", |group| {
        for port in &replicas {
            set(group, *port, "replica-priority", "100");
        }
    });
    group.sentinels[1].ok(&["SENTINEL", "SET", NAME, "quorum", "3"]);
    finds(&mut group, 0, "The daemons have different settings", |group| {
        group.sentinels[1].ok(&["SENTINEL", "SET", NAME, "quorum", "2"]);
    });
    group.sentinels[2].terminate();
    finds(&mut group, 0, "One more lost daemon stops failovers", |group| {
        group.sentinels[2].restart();
    });

    // A copy of the first daemon's configuration file, with its id.
    let id = group.sentinels[0].call(&["SENTINEL", "MYID"]).text().to_owned();
    let mut copy = group.spec.sentinel(&Program::subject(), primary);
    copy.lines.push(format!("sentinel myid {id}"));
    let mut copy = Sentinel::start(&copy);
    finds(&mut group, 0, "Two daemons have the same id", |_| copy.terminate());

    // As behind NAT, a replica announces an address that doesn't work. The old address is listed, too.
    let nowhere = Port::reserve();
    set(&mut group, replicas[0], "replica-announce-port", &nowhere.number().to_string());
    group.node(primary).call(&["CLIENT", "KILL", "TYPE", "replica"]);
    finds(&mut group, 0, "A replica announces an address that doesn't work", |group| {
        set(group, replicas[0], "replica-announce-port", "0");
        group.node(primary).call(&["CLIENT", "KILL", "TYPE", "replica"]);
        let gone = format!("127.0.0.1:{}", nowhere.number());
        eventually("all daemons forget the wrong address", || {
            let (status, text) = ask(&group.sentinels[0], &["reset", NAME, "--stale", "--gone-for", "1"]);
            status == 0
                && text.matches(&gone).count() == 0
                && group.sentinels.iter().all(|sentinel| sentinel.replica(NAME, nowhere.number()).is_none())
        });
    });

    // Each SYNC is a full synchronization. Doctor reports them for an hour, so this fault comes last.
    for _ in 0..8 {
        let mut stream = TcpStream::connect(("127.0.0.1", primary)).unwrap();
        stream.write_all(b"SYNC\r\n").unwrap();
        stream.read_exact(&mut [0]).unwrap();
    }
    eventually("doctor finds the synchronizations", || {
        let (_, text) = doctor(&group);
        text.contains("Replicas copy all data again and again") && text.contains("'replica 1gb 512mb 60'")
    });
}
