//! Network partitions: what the fleet does, and which acknowledged writes are lost.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::fleet::{Fleet, kind, spec};
use super::ledger::{ClientKind, Ledger, Loss};
use super::report;
use crate::support::{Program, Spec, eventually, rounds};

/// The data nodes are on the hosts 0 to 2, the daemons on 3 to 5, the clients on 6.
const NODES: [usize; 3] = [0, 1, 2];
const DAEMONS: [usize; 3] = [3, 4, 5];
const CLIENT: usize = 6;
const HOSTS: usize = 7;

/// The writes that one client lost in one run.
struct Run {
    client: &'static str,
    cut: Duration,
    loss: Loss,
}

/// Runs a scenario with each program, once or, in the soak, up to five times.
/// Reports a table of the lost writes.
fn compare_programs(scenario: impl Fn(&Program) -> Vec<Run>, title: &str) {
    let mut rows = Vec::new();
    for program in [Program::subject(), Program::genuine()] {
        let mut clients: BTreeMap<&str, Vec<Run>> = BTreeMap::new();
        for _ in 0..rounds().min(5) {
            for run in scenario(&program) {
                clients.entry(run.client).or_default().push(run);
            }
        }
        rows.extend(clients.iter().map(|(client, runs)| {
            let middle = |figure: &dyn Fn(&Run) -> u128| {
                let mut figures: Vec<u128> = runs.iter().map(figure).collect();
                figures.sort_unstable();
                let (median, worst) = (figures[figures.len() / 2], figures[figures.len() - 1]);
                if median == worst { median.to_string() } else { format!("{median} ({worst})") }
            };
            vec![
                kind(&program).to_owned(),
                (*client).to_owned(),
                runs.len().to_string(),
                middle(&|run| run.cut.as_millis()),
                middle(&|run| run.loss.acknowledged as u128),
                middle(&|run| run.loss.before as u128),
                middle(&|run| run.loss.during as u128),
                middle(&|run| run.loss.after as u128),
                middle(&|run| run.loss.last.unwrap_or_default().as_millis()),
            ]
        }));
    }
    let head = [
        "daemons",
        "client",
        "runs",
        "cut for ms",
        "acknowledged",
        "lost: from before",
        "while cut",
        "after healing",
        "until ms after healing",
    ];
    report::table(&format!("{title}: acknowledged writes lost, median (worst)"), &head, &rows);
}

/// The two sides: {primary, one replica, two daemons, a client | one replica, three daemons, a client}.
fn split_five_hosts(program: &Program) -> Vec<Run> {
    let fleet = Fleet::start(spec(program, 5, 3), 5, &NODES, &[0, 1, 2, 3, 4]);
    let old = fleet.wait_until_healthy();
    let marks = fleet.marks();
    let inside = Ledger::start(
        fleet.network.host(1),
        "inside",
        ClientKind::Follows,
        fleet.addresses(&[1, 0, 2, 3, 4]),
    );
    let outside =
        Ledger::start(fleet.network.host(4), "outside", ClientKind::Stays, fleet.addresses(&[4, 3, 2, 1, 0]));
    inside.wait_for_writes(Some(old));
    outside.wait_for_writes(Some(old));
    let cut = Instant::now();
    fleet.network.split_off(&[0, 1]);
    let new = fleet.wait_for_new_primary(&[2, 3, 4], old);
    assert_eq!(new, fleet.group.nodes[2].port(), "the only replica on that side");
    outside.wait_for_writes(Some(new));
    // The smaller side can't fail over. It continues with the old primary.
    inside.wait_for_writes(Some(old));
    assert_eq!(fleet.role(old), "master");
    for few in [0, 1] {
        assert_eq!(fleet.switches(&marks)[few], 0, "a daemon in the minority switched");
    }
    let tries: usize =
        [2, 3, 4].map(|one| fleet.events[one].since(marks[one], "+try-failover").len()).iter().sum();
    if tries > 1 {
        // This is rare: on a busy machine two daemons can start at once. The next attempt comes much later.
        for one in [2, 3, 4] {
            eprintln!("{tries} attempts; daemon {one} published\n{}", fleet.events[one].text(marks[one]));
        }
    }
    let healed = Instant::now();
    fleet.network.heal();
    let kept = fleet.wait_until_healthy();
    assert_eq!(kept, new, "the primary that the majority chose must stay");
    inside.wait_for_writes(Some(new));
    outside.wait_for_writes(Some(new));
    let node = &fleet.group.nodes[2];
    let (inside, outside) = (inside.lost(node, cut, healed), outside.lost(node, cut, healed));
    assert!(inside.during > 0, "the writes of the minority must be lost: {inside:?}");
    if kind(program) == "vedette" {
        assert_eq!(fleet.switches(&marks), [1; 5], "+switch-master of each daemon");
    }
    let run = |client, loss| Run { client, cut: healed - cut, loss };
    vec![run("in the minority", inside), run("in the majority", outside)]
}

#[test]
fn of_five_hosts_only_the_majority_fails_over() {
    compare_programs(
        split_five_hosts,
        "Five hosts: {primary, replica, two daemons, client | replica, three daemons, client}",
    );
}

/// The primary's host, which also has a client, is cut off from the hosts `from`.
fn primary_cut(program: &Program, from: &[usize], spec: Spec) -> Vec<Run> {
    let fleet = Fleet::start(spec, HOSTS, &NODES, &DAEMONS);
    let old = fleet.wait_until_healthy();
    let marks = fleet.marks();
    let start = |host: usize, key: &str, client_kind| {
        Ledger::start(fleet.network.host(host), key, client_kind, fleet.addresses(&[0, 1, 2]))
    };
    let beside = start(0, "beside", ClientKind::Stays);
    let stays = start(CLIENT, "stays", ClientKind::Stays);
    let follows = start(CLIENT, "follows", ClientKind::Follows);
    for client in [&beside, &stays, &follows] {
        client.wait_for_writes(Some(old));
    }
    let cut = Instant::now();
    fleet.network.cut(&[0], from);
    let new = fleet.wait_for_new_primary(&[0, 1, 2], old);
    follows.wait_for_writes(Some(new));
    let healed = Instant::now();
    fleet.network.heal();
    assert_eq!(fleet.wait_until_healthy(), new, "the primary that the majority chose must stay");
    for client in [&beside, &stays, &follows] {
        client.wait_for_writes(Some(new));
    }
    if kind(program) == "vedette" {
        assert_eq!(fleet.switches(&marks), [1; 3], "+switch-master of each daemon");
    }
    let node = fleet.group.nodes.iter().find(|node| node.port() == new).unwrap();
    [("beside the primary", beside), ("stays", stays), ("follows", follows)]
        .into_iter()
        .map(|(client, ledger)| Run { client, cut: healed - cut, loss: ledger.lost(node, cut, healed) })
        .collect()
}

#[test]
fn a_primary_that_is_cut_off_from_all_hosts_is_replaced() {
    compare_programs(
        |program| primary_cut(program, &[1, 2, 3, 4, 5, 6], spec(program, 3, 2)),
        "The primary cut off from all",
    );
}

#[test]
fn a_primary_that_is_cut_off_and_needs_a_replica_for_writes_is_replaced() {
    let careful = |program: &Program| Spec {
        node_lines: vec!["min-replicas-to-write 1".to_owned(), "min-replicas-max-lag 2".to_owned()],
        ..spec(program, 3, 2)
    };
    compare_programs(
        |program| primary_cut(program, &[1, 2, 3, 4, 5, 6], careful(program)),
        "The primary cut off from all, min-replicas-to-write 1, min-replicas-max-lag 2",
    );
}

#[test]
fn a_primary_that_is_cut_off_from_the_daemons_is_replaced() {
    compare_programs(
        |program| primary_cut(program, &DAEMONS, spec(program, 3, 2)),
        "The primary cut off from the daemons only",
    );
}

#[test]
fn a_primary_cut_off_from_its_replicas_stays_and_loses_nothing() {
    let impatient = vec!["repl-timeout 5".to_owned(), "repl-ping-replica-period 1".to_owned()];
    let fleet = Fleet::start(
        Spec { node_lines: impatient, ..spec(&Program::subject(), 3, 2) },
        HOSTS,
        &NODES,
        &DAEMONS,
    );
    let old = fleet.wait_until_healthy();
    let marks = fleet.marks();
    let client =
        Ledger::start(fleet.network.host(CLIENT), "client", ClientKind::Follows, fleet.addresses(&[0, 1, 2]));
    client.wait_for_writes(Some(old));
    let cut = Instant::now();
    fleet.network.cut(&[0], &[1, 2]);
    for replica in &fleet.group.nodes[1..] {
        eventually("the replica's link is down", || replica.info("master_link_status") == "down");
    }
    client.wait_for_writes(Some(old));
    let healed = Instant::now();
    fleet.network.heal();
    assert_eq!(fleet.wait_until_healthy(), old);
    client.wait_for_writes(Some(old));
    assert_eq!(fleet.switches(&marks), [0; 3]);
    let loss = client.lost(&fleet.group.nodes[0], cut, healed);
    assert_eq!((loss.before, loss.during, loss.after), (0, 0, 0), "{loss:?}");
}

/// Disconnects and reconnects the primary's host several times, for periods around `down-after-milliseconds`.
#[test]
fn a_flapping_primary_leaves_one_primary_and_a_healthy_fleet() {
    let fleet = Fleet::start(spec(&Program::subject(), 3, 2), HOSTS, &NODES, &DAEMONS);
    let client =
        Ledger::start(fleet.network.host(CLIENT), "client", ClientKind::Follows, fleet.addresses(&[0, 1, 2]));
    let mut rows = Vec::new();
    for (away, back) in [(300, 300), (900, 100), (1100, 50), (1500, 400)] {
        for round in 0..rounds() {
            let old = fleet.wait_until_healthy();
            let marks = fleet.marks();
            client.wait_for_writes(None);
            let host = fleet.group.nodes.iter().position(|node| node.port() == old).unwrap();
            let cut = Instant::now();
            for _ in 0..6 {
                fleet.network.split_off(&[NODES[host]]);
                std::thread::sleep(Duration::from_millis(away));
                fleet.network.heal();
                std::thread::sleep(Duration::from_millis(back));
            }
            let held = cut.elapsed();
            let new = fleet.wait_until_healthy();
            client.wait_for_writes(Some(new));
            let switches = fleet.switches(&marks);
            assert!(switches.iter().all(|count| *count <= 6), "more switches than cuts: {switches:?}");
            if new != old {
                assert!(
                    switches.iter().all(|count| *count >= 1),
                    "a daemon didn't publish the switch: {switches:?}"
                );
            }
            rows.push(vec![
                format!("{away} ms away, {back} ms back, six times"),
                format!("{}", round + 1),
                format!("{:.1}", held.as_secs_f64()),
                format!("{switches:?}"),
            ]);
        }
    }
    report::table("A flapping primary", &["rhythm", "round", "s", "+switch-master of each daemon"], &rows);
}
