//! Switchovers while clients are in the middle of long requests, and the duration of a switchover without such clients.

use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use crate::clients::Clients;
use crate::common::fleet::local;
use crate::common::sheet::median;
use crate::common::{Events, forwarder, ms};
use crate::support::Sentinel;
use crate::support::applications::{Applications, BUSY_WORKLOADS};
use crate::{Figure, applications, switches};

/// The time between two writes of a small client.
const PERIOD: Duration = Duration::from_millis(5);
/// Lets the libraries begin new requests before the next switchover.
const REST: Duration = Duration::from_millis(500);
/// The default request timeout of GLIDE.
const STALL_LIMIT_MS: f64 = 250.0;

/// The workloads run in turn, because together they would mostly measure the competition for the cores.
pub(crate) fn measure(program: &Path, count: usize) -> Vec<Figure> {
    BUSY_WORKLOADS.into_iter().flat_map(|workload| measure_workload(program, workload, count)).collect()
}

fn measure_workload(program: &Path, workload: &str, count: usize) -> Vec<Figure> {
    let mut group = switches::start_group(program, false);
    let forwarder = forwarder::start(program, &group, None, &[]);
    let busy = Applications::start_busy(&group, forwarder.port(), workload);
    let (name, small) =
        (format!("small client beside {workload}"), Clients::start(forwarder.port(), 1, PERIOD));
    let mut figures = switches::switch_over(&name, &mut group, small, count, REST, STALL_LIMIT_MS);
    figures.extend(applications::figures(workload, count, &busy.finish()));
    if figures.iter().any(Figure::is_missed) {
        eprintln!("--- the proxy's log ---\n{}", forwarder.log());
    }
    figures
}

/// The figure has no limit, because it is compared with that of another release.
pub(crate) fn quiet_duration(program: &Path, count: usize) -> Figure {
    let group = switches::start_group(program, false);
    let forwarder = forwarder::start(program, &group, None, &[]);
    let events = Events::follow(None, &Vec::from_iter(group.running().map(Sentinel::port).map(local)));
    let small = Clients::start(forwarder.port(), 1, PERIOD);
    let mut durations = Vec::new();
    for daemon in group.sentinels.iter().cycle().take(count) {
        let old = group.primary_port();
        let requested = switches::request(daemon);
        switches::wait_for_end(&group, old);
        // The leader reports the new primary from this event on.
        let promoted = events.since(requested, "+promoted-slave", "").first().expect("+promoted-slave").at;
        durations.push(ms(requested, promoted));
        sleep(REST);
        small.wait_for_writes();
    }
    Figure {
        name: format!("duration without busy clients, median of {count} switchovers, ms"),
        detail: format!("longest: {:.1}", durations.iter().copied().fold(0.0, f64::max)),
        result: median(&durations),
        limit: None,
    }
}
