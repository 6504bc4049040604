//! Compares vedette's metrics with those of Debian's redis_exporter.

use std::collections::BTreeSet;
use std::net::TcpStream;
use std::process::Command;

use tempfile::TempDir;

use super::{Samples, Watched, get, near, samples};
use crate::support::group::NAME;
use crate::support::{Port, Process, Program, Sentinel, Spec, eventually, poll};

/// What the exporter shows for the daemon at `port`.
fn exported(port: u16) -> Samples {
    let dir = TempDir::with_prefix("vedette-exporter").unwrap();
    let web = Port::reserve();
    let mut command = Command::new("prometheus-redis-exporter");
    command.arg(format!("-redis.addr=redis://127.0.0.1:{port}"));
    command.arg(format!("-web.listen-address=127.0.0.1:{}", web.number()));
    let _exporter = Process::spawn("exporter", command, dir.path());
    eventually("the exporter listens", || TcpStream::connect(("127.0.0.1", web.number())).is_ok());
    let (status, text) = get(web.number(), "/metrics");
    assert_eq!(status, 200);
    samples(&text)
}

/// The series with only the names of its labels.
fn shape(series: &str) -> String {
    let Some((name, labels)) = series.split_once('{') else { return series.to_owned() };
    let names: Vec<&str> = labels.split("\",").map(|pair| pair.split('=').next().unwrap()).collect();
    format!("{name}{{{}}}", names.join(","))
}

#[test]
fn the_exporter_shows_the_same_metrics_as_for_redis_sentinel() {
    let programs = vec![Program::subject_as_redis_7(), Program::genuine(), Program::subject_as_redis_7()];
    let watched = Watched::start(Spec { programs, ..Spec::default() });
    let ours = exported(watched.first().port());
    let theirs = exported(watched.group.sentinels[1].port());
    let own = |samples: &Samples| -> BTreeSet<String> {
        let of_the_daemon = |series: &&String| !series.starts_with("go_") && !series.starts_with("process_");
        samples.keys().filter(of_the_daemon).map(|series| shape(series)).collect()
    };
    let (shown, expected) = (own(&ours), own(&theirs));
    assert!(expected.len() > 50, "{expected:#?}");
    let missing: Vec<_> = expected.difference(&shown).collect();
    assert!(missing.is_empty(), "{missing:#?}");
    // The metrics of the group have the same values, and `/metrics` has them without the exporter.
    let group = |samples: &Samples| -> Samples {
        let of_the_group = samples.iter().filter(|(series, _)| series.starts_with("redis_sentinel_"));
        of_the_group.map(|(series, value)| (series.clone(), *value)).collect()
    };
    assert_eq!(group(&ours), group(&theirs));
    let direct = group(&watched.samples());
    for (series, value) in group(&theirs) {
        assert_eq!(direct.get(&series), Some(&value), "{series} in {direct:#?}");
    }
}

/// Metrics of the exporter that don't come from the sections that INFO has by default.
const NOT_IN_INFO: [&str; 8] = [
    "redis_commands_",
    "redis_config_",
    "redis_exporter_",
    "redis_last_slow_",
    "redis_latency_",
    "redis_slowlog_",
    "redis_target_",
    "redis_up",
];
/// Parts of the names of metrics that change between two INFO replies.
const CHANGING: [&str; 14] = [
    "_cpu_",
    "_mem_",
    "_memory_",
    "_net_",
    "_offset",
    "allocator",
    "client",
    "commands",
    "connections",
    "eventloop",
    "history",
    "instantaneous",
    "seconds",
    "total",
];

#[test]
fn the_data_nodes_have_the_metrics_that_the_exporter_shows() {
    let mut watched = Watched::start(Spec::default());
    // Only the daemon with the lowest id exports the metrics of a group's data nodes, so stop the others.
    watched.group.sentinels[1..].iter_mut().for_each(Sentinel::terminate);
    let port = watched.group.nodes[0].port();
    let expected: Samples = exported(port)
        .into_iter()
        .filter(|(series, _)| series.starts_with("redis_"))
        .filter(|(series, _)| !NOT_IN_INFO.iter().any(|start| series.starts_with(start)))
        .collect();
    let labels = format!("{{master_name=\"{NAME}\",instance=\"127.0.0.1:{port}\"");
    let shown = poll("the daemon exports the metrics of the data nodes", || {
        let (_, text) = watched.get("/metrics?nodes=all");
        let own = samples(&text).into_iter().filter(|(series, _)| series.contains(&labels));
        let found: Samples = own
            .map(|(series, value)| (series.replace(&labels, "{").replace("{,", "{").replace("{}", ""), value))
            .collect();
        if found.contains_key("redis_instance_info") || found.len() > 9 { Ok(found) } else { Err(text) }
    });
    let names = |samples: &Samples| samples.keys().map(|series| shape(series)).collect::<BTreeSet<_>>();
    let (expected_names, shown_names) = (names(&expected), names(&shown));
    let missing: Vec<_> = expected_names.difference(&shown_names).collect();
    assert!(expected_names.len() > 60, "{expected_names:?}");
    println!(
        "{} of {} metrics; missing: {missing:?}",
        expected_names.len() - missing.len(),
        expected_names.len()
    );
    assert!(missing.len() * 20 <= expected_names.len(), "{missing:#?}");
    let is_constant = |series: &str| !CHANGING.iter().any(|part| series.contains(part));
    for (series, value) in expected.iter().filter(|(series, _)| is_constant(series)) {
        if let Some(own) = shown.get(series) {
            assert!(near(*own, *value), "{series}: {own} instead of {value}");
        }
    }
}
