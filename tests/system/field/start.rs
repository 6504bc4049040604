//! The first seconds after a start: everything starts at once, or a `sentinel monitor` line names a replica.

use crate::support::group::NAME;
use crate::support::node::NodeSpec;
use crate::support::{Group, Node, Sentinel, Spec, eventually};

fn replica_of(port: u16) -> NodeSpec {
    NodeSpec { lines: vec![format!("replicaof 127.0.0.1 {port}")], ..NodeSpec::default() }
}

/// The first INFO comes before the replicas have connected. The next regular INFO is
/// postponed, so that it can't find them.
#[test]
fn replicas_that_connect_after_the_first_info_are_found() {
    let spec = Spec { quorum: 1, ..Spec::default() };
    let primary = Node::start(&NodeSpec::default());
    let sentinel = Sentinel::start(&spec.sentinel(&spec.programs[0], primary.port()));
    sentinel.ok(&["SENTINEL", "DEBUG", "INFO-PERIOD", "1000000"]);
    eventually("the first INFO has arrived", || sentinel.master_field(NAME, "flags") == "master");
    let replicas = [Node::start(&replica_of(primary.port())), Node::start(&replica_of(primary.port()))];
    for replica in &replicas {
        eventually("the replica is known and linked", || {
            sentinel.replica(NAME, replica.port()).is_some_and(|row| row["master-link-status"] == "ok")
        });
    }
}

#[test]
fn a_monitor_line_that_names_a_replica_leads_to_its_primary() {
    let spec = Spec::default();
    let primary = Node::start(&NodeSpec::default());
    let (port, named) = (primary.port(), Node::start(&replica_of(primary.port())));
    eventually("the replica's link is up", || named.follows(port));
    let sentinels =
        spec.programs.iter().map(|program| Sentinel::start(&spec.sentinel(program, named.port())));
    let mut group = Group { sentinels: sentinels.collect(), nodes: vec![primary, named], spec };
    eventually("all daemons name the real primary", || {
        group.sentinels.iter().all(|sentinel| sentinel.address(NAME).is_some_and(|(_, at)| at == port))
    });
    group.wait_until_settled();
    for sentinel in &group.sentinels {
        assert_eq!(sentinel.master(NAME)["config-epoch"], "0", "no failover was needed");
        sentinel.wait_for_log("which is monitored instead");
    }
    assert!(group.nodes[1].follows(port));
    group.fail_over();
}

#[test]
fn a_daemon_that_began_with_another_primary_follows_the_majority() {
    let spec = Spec::default();
    let [primary, stray] = [(); 2].map(|()| Node::start(&NodeSpec::default()));
    let port = primary.port();
    let sentinels =
        [stray.port(), port, port].map(|at| Sentinel::start(&spec.sentinel(&spec.programs[0], at)));
    eventually("the first daemon has seen its primary", || {
        !sentinels[0].master_field(NAME, "runid").is_empty()
    });
    stray.call(&["REPLICAOF", "127.0.0.1", &port.to_string()]);
    eventually("it names the majority's primary", || {
        sentinels[0].address(NAME).is_some_and(|(_, at)| at == port)
    });
    assert!(sentinels.iter().all(|sentinel| sentinel.master(NAME)["config-epoch"] == "0"));
}

#[test]
fn daemons_without_a_password_find_each_other_although_myid_is_forbidden() {
    let head = vec!["user default on nopass allchannels +@all -sentinel|myid".to_owned()];
    let spec = Spec { head, ..Spec::default() };
    let primary = Node::start(&NodeSpec::default());
    let sentinels = [(); 3].map(|()| Sentinel::start(&spec.sentinel(&spec.programs[0], primary.port())));
    eventually("each daemon knows the two others", || {
        sentinels.iter().all(|sentinel| sentinel.master_field(NAME, "num-other-sentinels") == "2")
    });
}
