use crate::types::explanation::tests::{healthy, lines};
use crate::types::explanation::{
    Daemon, Explanation, Facts, KubernetesNames, NoVote, NodeRules, Obstacle, Status, StrictFacts,
};

const THREE: &str = "10.0.0.1 10.0.0.2 10.0.0.3";

/// A healthy group on these hosts. The first server is the primary, and the first daemon reports.
fn placed(servers: &str, daemons: &str) -> Facts {
    let mut facts = healthy();
    let mut addresses = servers.split(' ').zip(6379..).map(|(host, port)| format!("{host}:{port}"));
    facts.primary.address = addresses.next().unwrap();
    let mut replica = facts.replicas[0].clone();
    facts.replicas.clear();
    for address in addresses {
        replica.node.address = address;
        facts.replicas.push(replica.clone());
    }
    let addresses = daemons.split(' ').zip(26379..).map(|(host, port)| format!("{host}:{port}"));
    facts.daemons = addresses.map(|address| Daemon { address, ..Daemon::default() }).collect();
    facts.majority = facts.daemons.len() / 2 + 1;
    facts.quorum = facts.majority;
    facts
}

#[track_caller]
fn assert_works(facts: &Facts) {
    let explanation = Explanation::new(facts.clone());
    assert_eq!(lines(&explanation)[1], "watching; a failover would work");
    assert!(!explanation.status.needs_attention() && facts.could_fail_over());
}

#[track_caller]
fn assert_fails(facts: &Facts, why: &str, fix: &str) {
    let explanation = Explanation::new(facts.clone());
    let [_, doing, advice] = lines(&explanation);
    assert!(doing.contains("a failover would fail") && doing.contains(why), "{doing}");
    assert!(advice.contains(fix), "{advice}");
    assert_eq!(explanation.status, Status::AtRisk);
    assert_eq!(facts.would_failover_work(), Some(false));
    assert_eq!(facts.check_choice(None, false), Ok(()), "a switchover stays possible");
}

#[test]
fn the_daemons_on_other_machines_must_have_enough_votes() {
    let mut facts = placed(THREE, THREE);
    assert_works(&facts);
    assert_fails(&Facts { quorum: 3, ..facts.clone() }, "needs 3", "lower the quorum to 2");
    facts.daemons[2].cannot_vote = Some(NoVote::NoHello);
    assert_fails(&facts, "1 of 3 daemons", "monitor orders again");
    facts.daemons[2].down = true;
    assert_fails(&facts, "1 of 3 daemons", "start the daemon 10.0.0.3:26381");
    for daemons in ["10.0.0.1", "10.0.0.1 10.0.0.2", "10.0.0.2 10.0.0.1 10.0.0.1"] {
        assert_fails(&placed(THREE, daemons), "could vote", "each on a different machine");
    }
}

#[test]
fn a_daemon_may_be_down_if_enough_others_are_away_from_the_primary() {
    for daemons in ["10.0.0.3 10.0.0.2 10.0.0.1", "10.0.0.4 10.0.0.5 10.0.0.6", "a b c d 10.0.0.1"] {
        let mut facts = placed(THREE, daemons);
        facts.daemons[2].down = true;
        assert_works(&facts);
    }
}

#[test]
fn a_group_on_one_machine_is_exempt_however_its_addresses_are_written() {
    for hosts in [
        "127.0.0.1 127.0.0.2 localhost",
        "10.0.0.1 10.0.0.1 10.0.0.1",
        "10.0.0.1 127.0.0.1 [::1]",
        "10.0.0.1 [fd00::1] [::ffff:10.0.0.1]",
        "db DB 10.0.0.1",
    ] {
        let mut facts = placed(hosts, hosts);
        facts.daemons[2].down = true;
        assert_works(&facts);
    }
}

#[test]
fn names_are_compared_by_their_machines() {
    let mut facts = placed("redis-1 redis-2 redis-3", THREE);
    facts.daemons[2].down = true;
    assert_works(&facts);
    // Debian resolves a machine's own name to 127.0.1.1.
    for ip in ["10.0.0.1", "127.0.1.1"] {
        let mut explanation = Explanation::new(facts.clone());
        explanation.check_on_machines([("redis-1:6379".to_owned(), ip.to_owned())].into());
        assert_eq!(explanation.status, Status::AtRisk);
        assert_fails(&explanation.facts, "1 of 3 daemons", "start the daemon");
    }
}

#[test]
fn the_replicas_on_other_machines_must_yield_a_writable_primary() {
    assert_fails(&placed("a a", "a b c"), "no replica on another machine", "move the replicas");
    let mut facts = placed("a a b", "a b c");
    assert_works(&facts);
    let address = "b:6381".to_owned();
    facts.access.nodes.push(NodeRules { address, needed_replicas: Some(1), ..NodeRules::default() });
    assert_fails(&facts, "min-replicas-to-write 1 and would have no replica", "move the replicas");
    facts.replicas[1].node.down = true;
    facts.replicas[1].obstacle = Some(Obstacle::Down { since: None });
    assert_fails(&facts, "no replica on another machine", "start b:6381");
}

#[test]
fn a_doubt_about_the_remote_replica_is_no_promise_and_no_failure() {
    let mut facts = placed("a a b", "a b c");
    facts.replicas[0].priority = 1;
    let rules = NodeRules { has_failed_save: true, ..facts.rules(&facts.replicas[1].node) };
    facts.access.nodes.push(rules);
    assert_eq!(facts.would_failover_work(), None);
    let explanation = Explanation::new(facts);
    assert!(lines(&explanation)[1].contains("uncertain") && !explanation.status.needs_attention());
}

#[test]
fn strict_mode_must_be_able_to_compare_the_remaining_servers() {
    let mut facts = placed("a a b c", "a b c");
    let counting = facts.replicas.iter().map(|replica| replica.node.address.clone()).collect();
    let strict =
        StrictFacts { wanted: 1, in_force: true, replicas: 1, nodes: 4, counting, ..StrictFacts::default() };
    facts.strict = Some(strict);
    assert_fails(&facts, "strict mode must compare 3", "move the replicas");
    facts.primary.address = "d:6379".to_owned();
    assert!(facts.could_fail_over());
}

#[test]
fn a_server_at_a_loopback_address_fails_on_several_machines() {
    for host in ["127.0.0.1", "127.0.0.6", "[::1]", "[::ffff:127.0.0.1]", "localhost", "0.0.0.0"] {
        let facts = placed(&format!("10.0.0.2 {host} 10.0.0.3"), THREE);
        assert_fails(&facts, "loopback", "replica-announce-ip");
    }
    assert_fails(&placed("127.0.0.1 10.0.0.2 10.0.0.3", THREE), "loopback", "monitor the primary");
}

#[test]
fn a_loopback_address_that_is_never_promoted_is_harmless() {
    let mut facts = placed("10.0.0.1 10.0.0.2 127.0.0.1", THREE);
    facts.replicas[1].priority = 0;
    assert_works(&facts);
    facts.replicas[1].priority = 100;
    facts.replicas[1].node.down = true;
    facts.replicas[1].obstacle = Some(Obstacle::Down { since: None });
    assert_fails(&facts, "loopback", "replica-announce-ip");
    facts.replicas[1].online = false;
    assert_works(&facts);
}

#[test]
fn with_leases_a_service_mesh_may_hide_the_replicas_from_the_primary() {
    let mut facts = Facts { doubled_address: Some("127.0.0.6:6379".to_owned()), ..healthy() };
    assert_fails(&facts, "loopback", "replica-announce-ip");
    facts.access.kubernetes = Some(KubernetesNames::default());
    assert_works(&facts);
}
