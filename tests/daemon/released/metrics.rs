//! Names, types and label names of metrics.

use serde_json::json;
use vedette::daemon::ClientStats;
use vedette::engine::Engine;
use vedette::metrics::{Exposition, Metrics, Snapshot};
use vedette::types::Machine as _;
use vedette::types::action::{Level, Observation};
use vedette::types::backup::Operation;
use vedette::types::lease::Purpose;
use vedette::types::rescue::Discarded;
use vedette::types::restorable::{Following, Gap, Restorable};
use vedette::types::settings::{GroupSettings, HostPort, Node, Settings};
use vedette::types::time::Time;

use super::list::{Items, check};
use super::{GROUP, Monitor, get, path};
use crate::support::released::metric_items;

/// The state of a daemon with one group.
fn snapshot() -> Snapshot {
    let groups = vec![GroupSettings::new(GROUP.into(), HostPort::nowhere(), 2)];
    let settings = Settings { groups, ..Settings::default() };
    let view = Engine::new(settings, Node::default(), 7, Level::Notice, Time::ZERO).view(Time::ZERO);
    Snapshot {
        view,
        simulate_failure_flags: 0,
        clients: ClientStats::default(),
        ready: true,
        history_waiting: 0,
    }
}

/// The metrics that exist only with `coordination kubernetes`, or only after an event.
fn conditional_items() -> Items {
    let metrics = Metrics::new(prometheus::Registry::new()).unwrap();
    let scrape = |state: &Snapshot| metric_items(&metrics.exposition().text(state, false).unwrap());
    let mut state = snapshot();
    let always = scrape(&state);
    state.view.groups[0].strict = 1;
    let _cluster = metrics.cluster().unwrap();
    metrics.core.event("+sdown");
    metrics.core.observe(&Observation::Right { group: GROUP.into(), right: "client|pause", missing: true });
    metrics.core.observe(&Observation::Claim { kind: Purpose::Failover, resumed: true });
    let discarded = Discarded { bytes: Some(1), snapshot: None };
    metrics.core.observe(&Observation::Discarded { group: GROUP.into(), node: String::new(), discarded });
    metrics.core.observe(&Observation::Rescue { is_saved: true });
    report_backups(&metrics);
    &scrape(&state) - &always
}

fn report_backups(metrics: &Metrics) {
    let newest = json!({
        "name": "", "taken_ms": 1, "keys": 1, "bytes": 1, "stored_bytes": 1, "server": "", "encrypted": false,
        "age_ms": 1, "store": "", "stored_as": "", "previous_keys": 1,
    });
    metrics.backups.set_snapshot(GROUP, &serde_json::from_value(newest).unwrap());
    metrics.backups.set_runs(GROUP, Operation::Take, 1, Some(1), Some(1));
    let gaps = vec![Gap { from_ms: 1, to_ms: 2, has_writes: false }];
    let restorable = Some(Restorable { gaps, ..Restorable::default() });
    metrics.followers.set(&Following { restorable, ..Following::default() }, Some(1), 1, 1);
}

#[test]
fn metrics_of_the_daemon_still_exist() {
    let monitor = Monitor::start();
    let scrape = |path: &str| metric_items(&get(&monitor.admin, path).unwrap());
    let mut items = &scrape("/metrics") | &conditional_items();
    // `names=all` adds one metric. The other metrics of `nodes=all` depend on the server, and have their own test.
    for (option, metric) in
        [("names=all", "_down_after_milliseconds "), ("nodes=all", "redis_instance_info ")]
    {
        let shown = scrape(&format!("/metrics?{option}"));
        items.extend(
            shown.iter().filter(|item| item.contains(metric)).map(|item| format!("?{option} {item}")),
        );
    }
    check("metrics", &items);
}

/// The input is recorded INFO replies, so that a new version of a server doesn't change the result.
#[test]
fn metrics_of_the_data_nodes_still_exist() {
    let (mut snapshot, mut items) = (snapshot(), Items::new());
    for file in std::fs::read_dir(path("tests/released/info")).unwrap() {
        let info = std::fs::read_to_string(file.unwrap().path()).unwrap();
        snapshot.view.groups[0].primary.info = Some(info.replace('\n', "\r\n").into());
        items.extend(metric_items(&Exposition::of_nodes(&snapshot)));
    }
    // Labels that each series has are listed once.
    for label in ["instance", "master_name"] {
        let names = items.iter().filter_map(|item| Some(item.split_once(" is ")?.0));
        let labelled: Items = names.map(|name| format!("{name} label {label}")).collect();
        if labelled.is_subset(&items) {
            items = &items - &labelled;
            items.insert(format!("* label {label}"));
        }
    }
    check("metrics-nodes", &items);
}
