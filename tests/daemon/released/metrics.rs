//! Names, types and label names of metrics.

use vedette::daemon::ClientStats;
use vedette::engine::Engine;
use vedette::metrics::{Exposition, Metrics, Snapshot};
use vedette::types::Machine as _;
use vedette::types::action::{Level, Observation};
use vedette::types::lease::Purpose;
use vedette::types::settings::{GroupSettings, HostPort, Node, Settings};
use vedette::types::time::Time;

use super::list::{Items, check};
use super::{GROUP, Monitor, get, path};

/// The metrics in a text of Prometheus's format: `NAME is TYPE` and `NAME label LABEL`.
fn items_of(text: &str) -> Items {
    let (mut items, mut family) = (Items::new(), "");
    for line in text.lines() {
        if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|rest| rest.split_once(' ')) {
            family = name;
            items.insert(format!("{name} is {kind}"));
        } else if let Some((_, labels)) = line.split_once('{').filter(|_| !line.starts_with('#')) {
            let labels = labels.replace("\\\\", "").replace("\\\"", "");
            let names = labels.split('"').step_by(2).filter_map(|part| part.strip_suffix('='));
            items.extend(names.map(|name| format!("{family} label {}", name.trim_start_matches(','))));
        }
    }
    items
}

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
    let scrape = || items_of(&metrics.exposition().text(&snapshot(), false).unwrap());
    let always = scrape();
    let _cluster = metrics.cluster().unwrap();
    metrics.core.event("+sdown");
    metrics.core.observe(&Observation::Right { group: GROUP.into(), right: "client|pause", missing: true });
    metrics.core.observe(&Observation::Claim { kind: Purpose::Failover, resumed: true });
    &scrape() - &always
}

#[test]
fn metrics_of_the_daemon_still_exist() {
    let monitor = Monitor::start();
    let scrape = |path: &str| items_of(&get(&monitor.admin, path).unwrap());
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
        items.extend(items_of(&Exposition::of_nodes(&snapshot)));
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
