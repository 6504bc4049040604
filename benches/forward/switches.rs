//! What clients notice of a switchover and of a failover.

use std::collections::BTreeMap;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::clients::{Clients, Outcome};
use crate::common::fleet::local;
use crate::common::sheet::median;
use crate::common::{Events, forwarder, ms, spread};
use crate::haproxy::Haproxy;
use crate::support::group::NAME;
use crate::support::node::newest_valkey;
use crate::support::{Group, Program, Sentinel, Spec, Value, eventually, poll};
use crate::{Figure, Options};

const CLIENTS: u32 = 50;
const PERIOD: Duration = Duration::from_millis(20);
/// HAProxy uses the old primary until three checks have failed.
const HAPROXY_REST: Duration = Duration::from_secs(4);
/// The limit of the longest reply when no client is in a long request.
pub(crate) const STALL_LIMIT_MS: f64 = 100.0;

/// A primary, two replicas and three daemons.
pub(crate) fn spec() -> Spec {
    Spec {
        server: newest_valkey(),
        down_after: Duration::from_secs(2),
        failover_timeout: Duration::from_secs(5),
        ..Spec::default()
    }
}

pub(crate) fn start_group(program: &Path, is_strict: bool) -> Group {
    let mut spec = Spec { programs: vec![Program::subject_at(program); 3], ..spec() };
    if is_strict {
        spec.head.push(format!("vedette strict {NAME} 1"));
        spec.node_lines.extend(
            ["min-replicas-to-write 1", "min-replicas-max-lag 2", "repl-backlog-ttl 0"].map(str::to_owned),
        );
    }
    let group = spec.start();
    if is_strict {
        for run_id in group.nodes.iter().map(|node| node.info("run_id")) {
            eventually("strict mode is in force", || {
                group.running().all(|one| one.conf_text().contains(&run_id))
            });
        }
    }
    group
}

pub(crate) fn switchovers(program: &Path, options: &Options) -> Vec<Figure> {
    let mut group = start_group(program, options.confirm);
    let (name, arguments): (_, &[&str]) =
        if options.confirm { ("forwarder with --confirm", &["--confirm"]) } else { ("forwarder", &[]) };
    let forwarder = forwarder::start(program, &group, None, arguments);
    let clients = Clients::start(forwarder.port(), CLIENTS, PERIOD);
    let mut figures =
        switch_over(name, &mut group, clients, options.switchovers_or(100), Duration::ZERO, STALL_LIMIT_MS);
    if figures.iter().any(Figure::is_missed) {
        eprintln!("--- the forwarder's log ---\n{}", forwarder.log());
    }
    drop((forwarder, group));
    if options.peer_switchovers > 0 {
        let mut group = start_group(program, options.confirm);
        let haproxy = Haproxy::start(&group);
        let clients = Clients::start(haproxy.port.number(), CLIENTS, PERIOD);
        let peer = switch_over(
            "HAProxy",
            &mut group,
            clients,
            options.peer_switchovers,
            HAPROXY_REST,
            STALL_LIMIT_MS,
        );
        figures.extend(peer.into_iter().map(|figure| Figure { limit: None, ..figure }));
    }
    figures
}

/// Returns the new primary's port, when all other nodes are its replicas.
pub(crate) fn switch_once(group: &Group, daemon: &Sentinel) -> u16 {
    let old = group.primary_port();
    request(daemon);
    wait_for_end(group, old)
}

/// Repeats SENTINEL FAILOVER until the daemon accepts it. Returns the time at which the accepted one was sent.
pub(crate) fn request(daemon: &Sentinel) -> Instant {
    poll("SENTINEL FAILOVER is accepted", || {
        let sent = Instant::now();
        match daemon.call(&["SENTINEL", "FAILOVER", NAME]) {
            Value::Error(text) => Err(text),
            _ => Ok(sent),
        }
    })
}

/// Waits until the switchover from the port `old` is complete. Returns the new primary's port.
pub(crate) fn wait_for_end(group: &Group, old: u16) -> u16 {
    let new = group.wait_for_switch_from(old);
    group.wait_for_replicas(new);
    group.wait_until_settled();
    new
}

pub(crate) fn switch_over(
    name: &str,
    group: &mut Group,
    clients: Clients,
    count: usize,
    rest: Duration,
    stall_limit_ms: f64,
) -> Vec<Figure> {
    let (mut primary, mut starts) = (group.primary_port(), Vec::new());
    for daemon in group.sentinels.iter().cycle().take(count) {
        starts.push(Instant::now());
        primary = switch_once(group, daemon);
        sleep(rest);
        clients.wait_for_writes();
    }
    let Outcome { writes, repeated, lost } = clients.finish(group.node(primary));

    let (mut longest, mut errors) = (vec![0.0; count], BTreeMap::<_, usize>::new());
    for write in &writes {
        // Round 0 is the time before the first switchover, in which the clients connect.
        let round = starts.partition_point(|start| *start <= write.ended);
        if let Some(index) = round.checked_sub(1) {
            longest[index] = ms(write.began, write.ended).max(longest[index]);
        }
        if let Some(error) = &write.error {
            *errors.entry((round, error)).or_default() += 1;
        }
    }
    for ((round, error), times) in &errors {
        eprintln!("{name}, switchover {round}: {times} times {error}");
    }
    eprintln!("{name}, the longest reply of each switchover in ms: {longest:.0?}");
    let figure = |what: &str, detail, result, limit| Figure {
        name: format!("{name}, {count} switchovers: {what}"),
        detail,
        result,
        limit: Some(limit),
    };
    let counted = |what, number: usize| figure(what, format!("{} writes", writes.len()), number as f64, 0.0);
    let typical = format!("median of each switchover's longest: {:.1}", median(&longest));
    vec![
        counted("errors", errors.values().sum()),
        counted("executed twice", repeated),
        counted("lost", lost),
        figure("longest reply, ms", typical, longest.into_iter().fold(0.0, f64::max), stall_limit_ms),
    ]
}

pub(crate) fn failovers(program: &Path, count: usize) -> Figure {
    let mut group = start_group(program, false);
    let forwarder = forwarder::start(program, &group, None, &[]);
    let events = Events::follow(None, &Vec::from_iter(group.running().map(Sentinel::port).map(local)));
    let clients = Clients::start(forwarder.port(), 1, Duration::from_millis(1));
    let (mut primary, mut rounds) = (group.primary_port(), Vec::new());
    for round in 0..count {
        spread(round);
        let old = primary;
        group.node(old).kill();
        let killed = Instant::now();
        // The leader names the new primary from this event on. +switch-master can come after the first write.
        let switched = poll("a replica is promoted", || {
            events.since(killed, "+promoted-slave", "").first().map(|event| event.at).ok_or("none is")
        });
        rounds.push((killed, switched));
        clients.wait_for_writes();
        primary = group.wait_for_switch_from(old);
        group.node(old).restart_with(&[&format!("replicaof 127.0.0.1 {primary}")]);
        group.wait_for_replicas(primary);
        group.wait_until_settled();
    }
    let writes = clients.finish(group.node(primary)).writes;
    let first_after = |time| writes.iter().find(|write| write.began > time && write.error.is_none()).unwrap();
    let delays: Vec<f64> =
        rounds.into_iter().map(|(killed, switched)| ms(switched, first_after(killed).ended)).collect();
    Figure {
        name: format!("from the daemon's switch to the first write, worst of {count} failovers, ms"),
        detail: format!("median {:.1}", median(&delays)),
        result: delays.into_iter().fold(0.0, f64::max),
        limit: Some(50.0),
    }
}
