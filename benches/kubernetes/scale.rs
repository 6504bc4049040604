//! Measures many groups: their cost when idle, and the time to replace all primaries at once.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

use jiff::Timestamp;

use crate::audit::{self, About};
use crate::common::{Events, Kind, Plan, Sheet};
use crate::endpoints::Endpoints;
use crate::many_groups::{ManyGroups, knows_all, member_hosts};
use crate::support::fake::{FakeRole, State};
use crate::support::sentinel::SentinelSpec;
use crate::support::{FakeNodes, Network, Sentinel};

/// Number of groups, and the row.
const IDLE_ROWS: [(usize, &str); 3] = [(1, "rest-1"), (100, "rest-100"), (1000, "rest-1000")];
/// How long idle members are measured.
const MEASURED_TIME: Duration = Duration::from_secs(60);
/// Members are idle when they have written only their own Leases for this time.
const IDLE_TIME: Duration = Duration::from_secs(10);
/// Time limit for each wait.
const LIMIT: Duration = Duration::from_secs(300);
/// Number of groups that lose their primary at once, and of replicas in each.
const LOST: (usize, usize) = (100, 2);
/// Time between two checks.
const POLL_EVERY: Duration = Duration::from_millis(200);

/// Measures writes to the API server and memory of idle members.
pub(crate) fn rest(kind: Kind, _plan: &Plan, sheet: &mut Sheet) {
    for (groups, row) in IDLE_ROWS {
        let mut setup = ManyGroups::start(groups, 1, Duration::from_secs(30));
        wait_until_idle(&setup);
        let since = Timestamp::now();
        thread::sleep(MEASURED_TIME);
        let until = since + MEASURED_TIME;
        let writes = audit::writes(&setup.plane);
        let count = writes.iter().filter(|write| write.received >= since && write.received < until).count();
        sheet.add(row, kind, count as f64 / MEASURED_TIME.as_secs_f64());
        if groups == 1000 {
            for member in &mut setup.members {
                sheet.add("memory", kind, member.process().resident_kb() as f64 / 1024.0);
            }
        }
    }
}

/// Waits until the members write only their own Leases.
fn wait_until_idle(setup: &ManyGroups) {
    let begin = Instant::now();
    let busy = || {
        let now = Timestamp::now();
        let writes = audit::writes(&setup.plane);
        let mut about_others = writes.iter().filter(|write| !matches!(write.about, About::Member { .. }));
        about_others
            .next_back()
            .is_some_and(|write| now.duration_since(write.answered).unsigned_abs() < IDLE_TIME)
    };
    while busy() {
        assert!(begin.elapsed() < LIMIT, "the members didn't become idle in time");
        thread::sleep(POLL_EVERY);
    }
}

/// Stops all primaries at once, and measures the time until all groups have failed over.
pub(crate) fn mass(kind: Kind, plan: &Plan, sheet: &mut Sheet) {
    if kind == Kind::Vedette { mass_on_kubernetes(plan, sheet) } else { mass_of(kind, plan, sheet) }
}

/// A failover is complete when every member has published the switch and the Service selects another Pod.
fn mass_on_kubernetes(plan: &Plan, sheet: &mut Sheet) {
    let setup = ManyGroups::start(LOST.0, LOST.1, Duration::from_secs(1));
    let endpoints = Endpoints::watch(&setup.plane, setup.host(), &setup.namespace);
    let daemons = setup.daemons();
    let events = Events::follow(Some(setup.host()), &daemons);
    for _ in 0..plan.rounds {
        wait_until_idle(&setup);
        let (begin, primaries) = stop_all_primaries(&setup.nodes);
        let switched = all_switched(&events, daemons.len(), begin);
        let routed = all_routed(&endpoints, &setup.nodes, &primaries, begin);
        sheet.add("mass", Kind::Vedette, (switched.max(routed) - begin).as_secs_f64());
        for (group, primary) in primaries.into_iter().enumerate() {
            setup.nodes.put(group, primary, State::Up);
        }
        setup.wait_until_discovered(LOST.1);
        wait("the old primaries are replicas", || {
            (0..LOST.0)
                .all(|group| (0..=LOST.1).filter(|node| is_primary(&setup.nodes, group, *node)).count() == 1)
        });
    }
}

/// The same for the other daemons, without an API server.
fn mass_of(kind: Kind, plan: &Plan, sheet: &mut Sheet) {
    for _ in 0..plan.rounds {
        let network = Network::new(1);
        let nodes = FakeNodes::start_on(network.host(0), LOST.0, LOST.1);
        let spec = |host: &crate::support::Host| SentinelSpec {
            program: kind.program(),
            host: host.address().to_owned(),
            place: Some(host.clone()),
            lines: nodes
                .lines(2, &["down-after-milliseconds 1000", "failover-timeout 10000"])
                .into_iter()
                // All daemons are on one host, so an outgoing connection doesn't show a daemon's own address.
                .chain([format!("sentinel announce-ip {}", host.address())])
                .collect(),
            ..SentinelSpec::default()
        };
        let mut sentinels: Vec<Sentinel> =
            member_hosts(network.host(0)).iter().map(|host| Sentinel::prepare(&spec(host))).collect();
        sentinels.iter_mut().for_each(Sentinel::launch);
        wait("the daemons know all data nodes", || {
            sentinels.iter().all(|sentinel| {
                let reply = sentinel.connect().and_then(|mut one| one.command(&["SENTINEL", "MASTERS"]));
                reply.is_ok_and(|reply| knows_all(&reply, LOST.0, LOST.1))
            })
        });
        thread::sleep(IDLE_TIME);
        let daemons: Vec<SocketAddr> =
            sentinels.iter().map(|one| SocketAddr::new(one.host().parse().unwrap(), one.port())).collect();
        let events = Events::follow(Some(network.host(0)), &daemons);
        let (begin, _) = stop_all_primaries(&nodes);
        let switched = all_switched(&events, daemons.len(), begin);
        sheet.add("mass", kind, (switched - begin).as_secs_f64());
    }
}

fn is_primary(nodes: &FakeNodes, group: usize, node: usize) -> bool {
    nodes.role(group, node) == FakeRole::Primary
}

/// Stops all primaries. Returns the time, and the index of each group's primary.
fn stop_all_primaries(nodes: &FakeNodes) -> (Instant, Vec<usize>) {
    let primaries: Vec<usize> = (0..LOST.0)
        .map(|group| (0..=LOST.1).find(|node| is_primary(nodes, group, *node)).expect("a primary"))
        .collect();
    let begin = Instant::now();
    primaries.iter().enumerate().for_each(|(group, primary)| nodes.put(group, *primary, State::Down));
    (begin, primaries)
}

/// When the last daemon published the switch of the last group.
fn all_switched(events: &Events, daemons: usize, begin: Instant) -> Instant {
    let mut last = begin;
    wait("all daemons publish all switches", || {
        let mut done = BTreeSet::new();
        for event in events.since(begin, "+switch-master", "") {
            let group = event.text.split(' ').next().unwrap().to_owned();
            if done.insert((event.daemon, group)) {
                last = last.max(event.at);
            }
        }
        done.len() == LOST.0 * daemons
    });
    last
}

/// Waits until every Service selects a node other than its lost primary. Returns the time of the last change.
fn all_routed(endpoints: &Endpoints, nodes: &FakeNodes, primaries: &[usize], begin: Instant) -> Instant {
    let mut last = begin;
    wait("all Services select another node", || {
        last = begin;
        primaries.iter().enumerate().all(|(group, primary)| {
            let (lost, all) = (SocketAddr::V4(nodes.address(group, *primary)), 0..=LOST.1);
            let Some(route) = endpoints.route(&FakeNodes::name(group)) else { return false };
            last = last.max(route.since);
            let led = |node| route.to == [SocketAddr::V4(nodes.address(group, node))];
            route.to != [lost] && all.into_iter().any(led)
        })
    });
    last
}

fn wait(what: &str, mut condition: impl FnMut() -> bool) {
    let begin = Instant::now();
    while !condition() {
        assert!(begin.elapsed() < LIMIT, "timed out waiting until {what}");
        thread::sleep(POLL_EVERY);
    }
}
