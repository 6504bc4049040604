//! Measures many groups of simulated data nodes.

use std::collections::BTreeSet;
use std::thread;
use std::time::{Duration, Instant};

use crate::common::fleet::all_local;
use crate::common::probe::{Pinger, cpu, segments, segments_between};
use crate::common::{Events, Kind, Plan, Sheet};
use crate::support::fake::State;
use crate::support::sentinel::SentinelSpec;
use crate::support::{FakeNodes, Sentinel};

/// Time limit for discovery, and for the failover of all groups.
const LIMIT: Duration = Duration::from_secs(300);
/// Time between two checks. It is long, because the daemons are busy.
const POLL_EVERY: Duration = Duration::from_millis(500);
/// How long to wait after the discovery before a fleet counts as idle.
const SETTLE_TIME: Duration = Duration::from_secs(5);
/// How long an idle fleet is measured: two INFO periods.
const IDLE: Duration = Duration::from_secs(20);
/// Number of groups that lose their primary at once.
const LOST: usize = 100;
/// Number of daemons. Each gives one sample of resource usage.
pub(crate) const DAEMONS: usize = 3;

/// Three daemons that were started together with new configuration files.
struct Daemons {
    sentinels: Vec<Sentinel>,
    pingers: Vec<Pinger>,
}

impl Daemons {
    /// Starts the daemons with all groups, measures PINGs from the start on, and waits until all know each
    /// other and all replicas.
    fn start(kind: Kind, nodes: &FakeNodes, replicas: usize, of_each: &[&str]) -> Self {
        let spec = SentinelSpec {
            program: kind.program(),
            lines: nodes.lines(2, of_each),
            ..SentinelSpec::default()
        };
        let mut sentinels: Vec<Sentinel> = (0..DAEMONS).map(|_| Sentinel::prepare(&spec)).collect();
        sentinels.iter_mut().for_each(Sentinel::launch);
        let pingers = sentinels.iter().map(|sentinel| Pinger::start(sentinel.port())).collect();
        let begin = Instant::now();
        while !sentinels.iter().all(|sentinel| knows_all(sentinel, nodes.len(), replicas)) {
            assert!(begin.elapsed() < LIMIT, "the daemons didn't discover all data nodes in time");
            thread::sleep(POLL_EVERY);
        }
        Self { sentinels, pingers }
    }

    fn pids(&mut self) -> Vec<u32> {
        self.sentinels.iter_mut().map(|sentinel| sentinel.process().pid()).collect()
    }
}

/// Whether the daemon knows all replicas and peers of all groups, and reports no failure.
fn knows_all(sentinel: &Sentinel, groups: usize, replicas: usize) -> bool {
    let Ok(reply) = sentinel.connect().and_then(|mut client| client.command(&["SENTINEL", "MASTERS"])) else {
        return false;
    };
    let rows = reply.items();
    let known = |row: &crate::support::Value| {
        let row = row.fields();
        row["flags"] == "master"
            && row["num-slaves"] == replicas.to_string()
            && row["num-other-sentinels"] == "2"
    };
    rows.len() == groups && rows.iter().all(known)
}

/// Measures the resource usage of an idle fleet, and the replies to PING while it starts.
pub(crate) fn idle(kind: Kind, sheet: &mut Sheet) {
    let small = idle_with(kind, 100, sheet, ["memory-100", "cpu-100"]);
    let large = idle_with(kind, 500, sheet, ["memory-500", "cpu-500"]);
    // The difference between the two sizes gives the cost of a group, without the fixed cost of a daemon.
    for (small, large) in small.into_iter().zip(large) {
        sheet.add("descriptors", kind, (large.0 - small.0) / 400.0);
        sheet.add("packets", kind, (large.1 - small.1) / 400.0);
    }
}

/// Returns the descriptors, and the TCP segments per second, of each daemon.
fn idle_with(kind: Kind, groups: usize, sheet: &mut Sheet, rows: [&'static str; 2]) -> Vec<(f64, f64)> {
    let nodes = FakeNodes::start(groups, 1);
    let mut daemons = Daemons::start(kind, &nodes, 1, &["down-after-milliseconds 30000"]);
    thread::sleep(SETTLE_TIME);
    if groups == 500 {
        daemons.pingers.iter().for_each(|pinger| sheet.add("start-500", kind, pinger.worst()));
    }
    daemons.pingers.clear();
    let pids = daemons.pids();
    let before: Vec<_> = pids.iter().map(|pid| (segments(*pid), cpu(*pid))).collect();
    let begin = Instant::now();
    thread::sleep(IDLE);
    let used: Vec<f64> = pids.iter().zip(&before).map(|(pid, before)| cpu(*pid) - before.1).collect();
    let seconds = begin.elapsed().as_secs_f64();
    used.iter().for_each(|used| sheet.add(rows[1], kind, used * 1e3 / seconds));
    let mut results = Vec::new();
    for (sentinel, before) in daemons.sentinels.iter_mut().zip(before) {
        let process = sentinel.process();
        sheet.add(rows[0], kind, process.resident_kb() as f64 / 1024.0);
        let sent = segments_between(&before.0, &segments(process.pid()));
        let sent = sent as f64 / begin.elapsed().as_secs_f64();
        results.push((process.descriptors() as f64, sent));
    }
    results
}

/// Stops all primaries at once, and measures the time until all groups have failed over.
pub(crate) fn mass(kind: Kind, plan: &Plan, sheet: &mut Sheet) {
    for _ in 0..plan.rounds {
        let nodes = FakeNodes::start(LOST, 2);
        let lines = ["down-after-milliseconds 1000", "failover-timeout 10000"];
        let mut daemons = Daemons::start(kind, &nodes, 2, &lines);
        daemons.pingers.clear();
        thread::sleep(SETTLE_TIME);
        let ports: Vec<u16> = daemons.sentinels.iter().map(Sentinel::port).collect();
        let events = Events::follow(None, &all_local(&ports));
        let begin = Instant::now();
        (0..LOST).for_each(|group| nodes.put(group, 0, State::Down));
        let end = loop {
            let mut last = begin;
            let mut done = BTreeSet::new();
            for event in events.since(begin, "+switch-master", "") {
                let group = event.text.split(' ').next().unwrap().to_owned();
                if done.insert((event.daemon, group)) {
                    last = last.max(event.at);
                }
            }
            if done.len() == LOST * ports.len() {
                break last;
            }
            assert!(begin.elapsed() < LIMIT, "only {} of {} switches", done.len(), LOST * ports.len());
            thread::sleep(POLL_EVERY);
        };
        sheet.add("mass", kind, (end - begin).as_secs_f64());
    }
}
