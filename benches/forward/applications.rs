//! What real applications notice of switchovers: through the forwarder, and with redis-sentinel.

use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use crate::common::forwarder;
use crate::support::applications::{Applications, Outcome, Report, Route};
use crate::support::node::newest_redis;
use crate::support::{Group, Program, Spec};
use crate::{Figure, switches};

/// The load runs this long after each switchover, from the time when the old primary is a replica.
const REST: Duration = Duration::from_secs(3);
/// A missing item counts as lost after this time.
const PATIENCE: Duration = Duration::from_secs(10);

/// The servers are Redis, because redis-py's cache refuses Valkey.
fn start_group(daemon: Program) -> Group {
    Spec { server: newest_redis(), programs: vec![daemon; 3], ..switches::spec() }.start()
}

pub(crate) fn measure(program: &Path, count: usize, peer_count: usize) -> Vec<Figure> {
    let group = start_group(Program::subject_at(program));
    let forwarder = forwarder::start(program, &group, None, &[]);
    let mut figures = switch_over("forwarder", &group, Route::Port(forwarder.port()), count);
    if figures.iter().any(Figure::is_missed) {
        eprintln!("--- the forwarder's log ---\n{}", forwarder.log());
    }
    drop((forwarder, group));
    if peer_count > 0 {
        let group = start_group(Program::newest_redis());
        let peer = switch_over("redis-sentinel", &group, Route::Sentinels, peer_count);
        figures.extend(peer.into_iter().map(|figure| Figure { limit: None, ..figure }));
    }
    figures
}

fn switch_over(name: &str, group: &Group, route: Route, count: usize) -> Vec<Figure> {
    let applications = Applications::start(group, route, PATIENCE);
    for daemon in group.sentinels.iter().cycle().take(count) {
        switches::switch_once(group, daemon);
        // Not a wait for work: an application that has stopped working must still get its figures.
        sleep(REST);
    }
    figures(name, count, &applications.finish())
}

/// Also prints the first faults of each application.
pub(crate) fn figures(name: &str, count: usize, outcomes: &[Outcome]) -> Vec<Figure> {
    for Outcome { name: application, report, log } in outcomes {
        eprintln!("{name}, {application}: {report:?}");
        log.lines().take(20).for_each(|line| eprintln!("    {line}"));
    }
    let figure = |what: &str, number: fn(&Report) -> u64, detail: fn(&Report) -> String| Figure {
        name: format!("applications, {name}, {count} switchovers: {what}"),
        detail: Vec::from_iter(outcomes.iter().map(|one| format!("{} {}", one.name, detail(&one.report))))
            .join("; "),
        result: outcomes.iter().map(|one| number(&one.report)).sum::<u64>() as f64,
        limit: Some(0.0),
    };
    vec![
        figure(
            "errors + warnings",
            |one| one.errors + one.warnings,
            |one| format!("{} + {}", one.errors, one.warnings),
        ),
        figure("closed connections", |one| one.disconnects, |one| one.disconnects.to_string()),
        figure(
            "items lost + done twice",
            |one| one.lost + one.twice,
            |one| format!("{} + {} of {}", one.lost, one.twice, one.done + one.lost),
        ),
    ]
}
