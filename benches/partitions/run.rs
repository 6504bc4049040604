//! One scenario with one subject, from the start of the servers to the counts.

use std::collections::BTreeSet;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use jiff::{SignedDuration, Timestamp};

use crate::Options;
use crate::clients::{Clients, KEY, Write};
use crate::common::sheet::median;
use crate::common::spread;
use crate::lab::{Lab, Subject};
use crate::scenarios::Scenario;
use crate::support::Node;

/// The clients write for this time before a fault.
const LEAD_TIME: Duration = Duration::from_secs(2);
/// An agreement must begin within this time after the repair, and last for [`STEADY`].
const SETTLE_LIMIT: Duration = Duration::from_secs(90);
const STEADY: Duration = Duration::from_secs(3);
/// A server's log rounds its times down to this.
const LOG_PRECISION: SignedDuration = SignedDuration::from_millis(1);

/// docs/internals/benchmarks.md defines them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Counts {
    pub(crate) acknowledged: usize,
    pub(crate) lost: usize,
    /// Unknown if a lost write went through a forwarder.
    pub(crate) late: Option<usize>,
    pub(crate) confirmed: usize,
    pub(crate) confirmed_lost: usize,
    /// The median of the rounds.
    pub(crate) outage_ms: f64,
    /// The longest of the rounds.
    pub(crate) settled: Option<Duration>,
}

pub(crate) fn run(scenario: &Scenario, subject: Subject, vedette: &Path, options: &Options) -> Counts {
    let logs = options
        .logs
        .as_ref()
        .map(|folder| folder.join(format!("{}-{}-{}", scenario.name, subject.name(), options.seed)));
    let mut lab = Lab::start(scenario, (subject, options), vedette, logs);
    if options.forward {
        lab.add_forwarders(vedette);
    }
    let clients = Clients::start(&lab, scenario, subject.replicas(scenario.sites));
    let (mut rounds, mut settled) = (Vec::new(), Some(Duration::ZERO));
    while rounds.len() < scenario.rounds && settled.is_some() {
        lab.wait_until_ready();
        sleep(LEAD_TIME);
        spread(usize::try_from(options.seed % 1000).unwrap() + rounds.len());
        let began = Timestamp::now();
        lab.note(scenario.name);
        (scenario.play)(&mut lab, options);
        lab.repair();
        settled = settle(&lab).zip(settled).map(|(this, before)| this.max(before));
        rounds.push((began, Timestamp::now()));
    }
    if options.forward && settled.is_some() {
        // A forwarder that never recovers would lose no write either.
        clients.wait_until_all_write();
    }
    let writes = clients.finish();
    let last = lab.agreed_primary().unwrap_or_else(|| lab.last_promoted());
    let (members, promotions) = (members(&lab.group.nodes[last]), lab.promotions());
    let (kept, lost): (Vec<Write>, Vec<Write>) =
        writes.iter().partition(|write| members.contains(&write.number));
    let is_late = |write: &Write| {
        let newest = promotions.iter().rfind(|(at, _)| write.at.duration_since(*at) > LOG_PRECISION);
        newest.zip(write.site).is_some_and(|((_, newest), site)| *newest != site)
    };
    for write in lost.iter().filter(|write| write.is_confirmed || is_late(write)) {
        lab.note(&format!("lost: {write:?}"));
    }
    let kept: Vec<Write> =
        kept.into_iter().filter(|write| write.is_confirmed || !options.no_strict_wait).collect();
    let outages: Vec<f64> = rounds.into_iter().map(|round| outage_ms(&kept, round)).collect();
    lab.note(&format!("outages in ms: {outages:.0?}"));
    Counts {
        acknowledged: writes.len(),
        lost: lost.len(),
        late: lost.iter().map(|write| write.site.map(|_| usize::from(is_late(write)))).sum(),
        confirmed: writes.iter().filter(|write| write.is_confirmed).count(),
        confirmed_lost: lost.iter().filter(|write| write.is_confirmed).count(),
        outage_ms: median(&outages),
        settled,
    }
}

/// The time until the nodes and the daemons agree for good.
fn settle(lab: &Lab) -> Option<Duration> {
    let start = Instant::now();
    while start.elapsed() < SETTLE_LIMIT {
        let (primary, took) = (lab.agreed_primary(), start.elapsed());
        sleep(if primary.is_some() { STEADY } else { Duration::from_millis(250) });
        if primary.is_some() && lab.agreed_primary() == primary {
            return Some(took);
        }
    }
    None
}

fn members(node: &Node) -> BTreeSet<u64> {
    let (mut client, mut cursor, mut all) = (node.connect().unwrap(), "0".to_owned(), BTreeSet::new());
    loop {
        let reply = client.call(&["SSCAN", KEY, &cursor, "COUNT", "1000"]);
        all.extend(reply.items()[1].texts().iter().map(|number| number.parse::<u64>().unwrap()));
        cursor = reply.items()[0].text();
        if cursor == "0" {
            return all;
        }
    }
}

/// The longest time in a round without one of these writes.
fn outage_ms(writes: &[Write], (began, ended): (Timestamp, Timestamp)) -> f64 {
    let inside = writes.iter().map(|write| write.at).filter(|at| (began..ended).contains(at));
    let times: Vec<Timestamp> = [began].into_iter().chain(inside).chain([ended]).collect();
    times.windows(2).map(|pair| pair[1].duration_since(pair[0]).as_secs_f64() * 1e3).fold(0.0, f64::max)
}
