//! Measures short times: a down-after of 300 ms, a primary that restarts quickly without data, vedette's
//! fast-down-after, and discovery.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use super::faults::WRITES;
use crate::common::fleet::{Fleet, local};
use crate::common::{Events, Kind, Plan, Sheet, ms, spread};
use crate::support::group::NAME;
use crate::support::{Client, Value, eventually};

/// The time without any +switch-master that must pass before the next fault. If a second switch happens, it
/// follows the first within two seconds.
const QUIET: Duration = Duration::from_secs(3);
/// How long the primary is down.
const AWAY: Duration = Duration::from_millis(300);
/// Number of keys in the primary when it is killed.
const KEYS: usize = 1000;

/// Counts the +switch-master events of each daemon for one killed primary.
pub(crate) fn switches(kind: Kind, plan: &Plan, sheet: &mut Sheet) {
    let mut fleet = Fleet::start(kind, Duration::from_millis(300), &[], &[]);
    let daemons = fleet.daemons();
    let events = Arc::new(fleet.events());
    for round in 0..plan.rounds {
        let old = fleet.restore();
        let writer = fleet.follower(&events);
        writer.wait_for_writes(WRITES);
        spread(round);
        let begin = Instant::now();
        fleet.node(old).kill();
        writer.first_elsewhere(begin, local(old));
        events.first_of_each(begin, "+switch-master", NAME);
        quiet(&events, begin);
        fleet.restore();
        quiet(&events, begin);
        let switches = events.since(begin, "+switch-master", NAME);
        for daemon in 0..daemons.len() {
            let count = switches.iter().filter(|event| event.daemon == daemon).count();
            sheet.add("switches-300", kind, count as f64);
        }
    }
}

/// Waits until no daemon has published a switch for [`QUIET`].
fn quiet(events: &Events, begin: Instant) {
    eventually("the daemons publish no more switches", || {
        let last = events.since(begin, "+switch-master", NAME).last().map_or(begin, |event| event.at);
        last.elapsed() >= QUIET
    });
}

/// Kills the primary and restarts it after 0.3 s without its data. Measures how many keys are lost.
pub(crate) fn reboot(kind: Kind, plan: &Plan, sheet: &mut Sheet) {
    let line = format!("master-reboot-down-after-period {NAME} 200");
    let mut fleet = Fleet::start(kind, Duration::from_millis(1000), &[], &[&line]);
    let events = fleet.events();
    for round in 0..plan.rounds {
        let old = fleet.restore();
        let key = |number| format!("reboot-{round}-{number}");
        let mut client = Client::connect("127.0.0.1", old).unwrap();
        for number in 0..KEYS {
            client.call(&["SET", &key(number), "x"]);
        }
        assert_eq!(client.call(&["WAIT", "2", "5000"]), Value::Int(2));
        spread(round);
        let begin = Instant::now();
        fleet.node(old).kill();
        without_replication(&mut fleet, old);
        thread::sleep(AWAY.saturating_sub(begin.elapsed()));
        fleet.node(old).launch();
        // If a daemon reacts to the restart at all, it reacts within this time.
        thread::sleep(QUIET);
        eventually("all nodes follow the primary", || {
            let primary = fleet.primary();
            fleet.is_complete(primary)
        });
        quiet(&events, begin);
        let mut client = Client::connect("127.0.0.1", fleet.primary()).unwrap();
        let keys: Vec<String> = (0..KEYS).map(key).collect();
        let mut words = vec!["EXISTS"];
        words.extend(keys.iter().map(String::as_str));
        let Value::Int(left) = client.call(&words) else { panic!("the reply to EXISTS isn't a number") };
        sheet.add("reboot", kind, KEYS as f64 - left as f64);
    }
}

/// Changes the node's file so that it starts as a primary, with Redis's default delay of a full
/// resynchronization. With the tests' delay of zero it would empty its replicas at once, before any daemon
/// could react.
fn without_replication(fleet: &mut Fleet, port: u16) {
    let conf = fleet.node(port).conf();
    let text = std::fs::read_to_string(&conf).unwrap();
    let left_out = ["replicaof", "repl-diskless-sync-delay"];
    let kept = text.lines().filter(|line| !left_out.iter().any(|name| line.starts_with(name)));
    std::fs::write(&conf, kept.map(|line| format!("{line}\n")).collect::<String>()).unwrap();
}

/// Measures a failover with fast-down-after-milliseconds 100.
pub(crate) fn fast(kind: Kind, plan: &Plan, sheet: &mut Sheet) {
    let line = format!("vedette fast-down-after-milliseconds {NAME} 100");
    let mut fleet = Fleet::start(kind, Duration::from_millis(1000), &[&line], &[]);
    let events = Arc::new(fleet.events());
    for round in 0..plan.rounds {
        let old = fleet.restore();
        let writer = fleet.follower(&events);
        writer.wait_for_writes(WRITES);
        spread(round);
        let begin = Instant::now();
        fleet.node(old).kill();
        sheet.add("fast", kind, ms(begin, writer.first_elsewhere(begin, local(old))));
        events.first_of_each(begin, "+switch-master", NAME);
        fleet.0.wait_for_switch_from(old);
    }
}

/// Measures the time from the start of three daemons with new files until each knows the others.
pub(crate) fn peers(kind: Kind, plan: &Plan, sheet: &mut Sheet) {
    let mut fleet = Fleet::start(kind, Duration::from_millis(1000), &[], &[]);
    let primary = fleet.primary();
    for _ in 0..plan.rounds {
        // The earlier daemons must have ended, so that they publish no more hellos.
        fleet.0.sentinels.clear();
        let spec = fleet.0.spec.sentinel(&kind.program(), primary);
        let mut fresh: Vec<_> = (0..3).map(|_| crate::support::Sentinel::prepare(&spec)).collect();
        let begin = Instant::now();
        fresh.iter_mut().for_each(crate::support::Sentinel::launch);
        let knows =
            |sentinel: &crate::support::Sentinel| sentinel.master_field(NAME, "num-other-sentinels") == "2";
        while !fresh.iter().all(knows) {
            assert!(
                begin.elapsed() < Duration::from_secs(60),
                "the daemons didn't discover each other in time"
            );
            thread::sleep(Duration::from_millis(2));
        }
        sheet.add("peers", kind, begin.elapsed().as_secs_f64());
        fleet.0.sentinels = fresh;
    }
}
