//! Many groups in one daemon, with fake data nodes. One test runs the genuine redis-sentinel, to show that
//! the fake nodes behave as it expects.

use std::io::Write as _;
use std::net::TcpStream;

use crate::support::fake::{FakeRole, State};
use crate::support::sentinel::SentinelSpec;
use crate::support::{FakeNodes, Program, Sentinel, poll};

/// Starts three Sentinels that monitor all groups, and waits until they know all replicas and each other.
fn watch(fleet: &FakeNodes, program: &Program) -> Vec<Sentinel> {
    let spec = SentinelSpec {
        program: program.clone(),
        lines: fleet.lines(2, &["down-after-milliseconds 5000", "failover-timeout 20000"]),
        ..SentinelSpec::default()
    };
    let sentinels: Vec<Sentinel> = (0..3).map(|_| Sentinel::start(&spec)).collect();
    for sentinel in &sentinels {
        for group in 0..fleet.len() {
            poll("the Sentinel knows the group", || {
                let master = sentinel.master(&FakeNodes::name(group));
                let good = master["flags"] == "master"
                    && master["num-slaves"] == "2"
                    && master["num-other-sentinels"] == "2";
                if good { Ok(()) } else { Err(master) }
            });
        }
    }
    sentinels
}

/// Waits until everything agrees about a group: all Sentinels name the same node, this node is a primary, and
/// the others of `nodes` are its replicas. Returns the primary's number.
fn wait_until_settled(fleet: &FakeNodes, sentinels: &[Sentinel], group: usize, nodes: &[usize]) -> usize {
    let name = FakeNodes::name(group);
    poll("the Sentinels and the nodes agree", || {
        let named: Vec<_> = sentinels.iter().map(|sentinel| sentinel.address(&name)).collect();
        let roles: Vec<FakeRole> = nodes.iter().map(|node| fleet.role(group, *node)).collect();
        let agreed = nodes.iter().copied().find(|primary| {
            let address = fleet.address(group, *primary);
            let place = Some((address.ip().to_string(), address.port()));
            named.iter().all(|one| *one == place)
                && nodes.iter().zip(&roles).all(|(node, role)| match role {
                    FakeRole::Primary => node == primary,
                    FakeRole::Replica(of) => node != primary && *of == address,
                })
        });
        agreed.ok_or_else(|| format!("{name}: {named:?} {roles:?}"))
    })
}

fn all_primaries_are_lost_at_once(program: &Program, groups: usize) {
    let fleet = FakeNodes::start(groups, 2);
    let sentinels = watch(&fleet, program);
    // The current primary of each group. All of them are stopped at once.
    let lost: Vec<usize> =
        (0..groups).map(|group| wait_until_settled(&fleet, &sentinels, group, &[0, 1, 2])).collect();
    for (group, node) in lost.iter().enumerate() {
        fleet.put(group, *node, State::Down);
    }
    for (group, node) in lost.iter().enumerate() {
        let left: Vec<usize> = (0..3).filter(|other| other != node).collect();
        wait_until_settled(&fleet, &sentinels, group, &left);
    }
    for (group, node) in lost.iter().enumerate() {
        fleet.put(group, *node, State::Up);
    }
    (0..groups).for_each(|group| {
        wait_until_settled(&fleet, &sentinels, group, &[0, 1, 2]);
    });
}

#[test]
#[ignore = "tests the simulated nodes, and not vedette; part of `make soak`"]
fn all_groups_are_failed_over_by_redis_sentinel() {
    all_primaries_are_lost_at_once(&Program::genuine(), 10);
}

/// With so many groups, some elections are still running when others begin. A debug build is too slow for
/// the hundred groups that the bench measures.
#[test]
fn fifty_groups_are_failed_over() {
    all_primaries_are_lost_at_once(&Program::subject(), 50);
}

#[test]
#[ignore = "needs a machine that does little else; part of `make soak`"]
fn one_daemon_watches_a_thousand_groups() {
    const GROUPS: usize = 1000;
    let fleet = FakeNodes::start(GROUPS, 1);
    // If the machine stalls for seconds, no replica may qualify at first. A short failover-timeout
    // makes the next attempt come soon.
    let lines = fleet.lines(1, &["down-after-milliseconds 10000", "failover-timeout 5000"]);
    let spec = SentinelSpec { lines, ..SentinelSpec::default() };
    let mut sentinel = Sentinel::start(&spec);
    let known = |sentinel: &Sentinel| {
        poll("all replicas are known", || {
            let info = sentinel.call(&["INFO", "sentinel"]).text();
            match info.matches("status=ok").count().min(info.matches("slaves=1,").count()) {
                GROUPS => Ok(()),
                fewer => Err(fewer),
            }
        });
    };
    known(&sentinel);
    for group in [0, 499, 999] {
        fleet.put(group, 0, State::Down);
    }
    for group in [0, 499, 999] {
        let new = fleet.address(group, 1);
        poll("the replica is the primary", || match sentinel.address(&FakeNodes::name(group)) {
            Some((ip, port)) if ip == new.ip().to_string() && port == new.port() => Ok(()),
            other => Err(other),
        });
        assert_eq!(fleet.role(group, 1), FakeRole::Primary);
    }
    // The file is saved far less often than it changes: more than two thousand
    // changes need fewer than 200 writes.
    let saves = sentinel.log().matches("Sentinel new configuration saved on disk").count();
    assert!((1..200).contains(&saves), "{saves} writes");
    sentinel.terminate();
    sentinel.restart();
    known(&sentinel);
}

#[test]
fn votes_that_are_requested_together_share_their_writes() {
    const GROUPS: usize = 30;
    let fleet = FakeNodes::start(GROUPS, 0);
    let sentinel = Sentinel::start(&SentinelSpec { lines: fleet.lines(2, &[]), ..SentinelSpec::default() });
    let id = sentinel.call(&["SENTINEL", "MYID"]).text();
    let request = |group| {
        let at = fleet.address(group, 0);
        format!("SENTINEL is-master-down-by-addr {} {} 1 {id}\r\n", at.ip(), at.port())
    };
    let mut stream = TcpStream::connect(("127.0.0.1", sentinel.port())).unwrap();
    stream.write_all(((0..GROUPS).map(request).collect::<String>() + "QUIT\r\n").as_bytes()).unwrap();
    assert_eq!(std::io::read_to_string(stream).unwrap().matches(&id).count(), GROUPS);
    let log = poll("the votes are logged", || {
        Some(sentinel.log()).filter(|log| log.matches("+vote-for-leader").count() == GROUPS).ok_or("not all")
    });
    assert!(log.matches("saved on disk").count() < 5, "{log}");
}
