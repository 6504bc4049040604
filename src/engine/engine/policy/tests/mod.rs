//! The servers and situations that the tests are made of.

mod enumeration;
mod examples;

use std::time::Duration;

use super::*;
use crate::protocol::copy::DataCopy;
use crate::types::time::Time;

const NOW: Time = Time::from_millis(1_000_000);
/// The primary's offset at its last report.
const REPORTED: u64 = 100_000;

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn data(stream: &str, offset: u64, is_empty: bool) -> Option<Data> {
    Some(Data { copy: DataCopy::new(stream, offset, is_empty), ..Data::default() })
}

/// A replica that has kept running, and has lost its link this many seconds ago.
fn running(offset: u64, down_for: u64) -> NodeFacts {
    let report = Report {
        upstream: Some(Upstream::Member("primary".to_owned())),
        link: Link::Down { since: seconds(down_for) },
        priority: 100,
        offset,
        data: data("group", offset, false),
        ..Report::default()
    };
    NodeFacts { contact: Contact::Answers, report, ..NodeFacts::default() }
}

fn complete() -> NodeFacts {
    running(REPORTED, 1)
}

fn restarted(data: Option<Data>) -> NodeFacts {
    let mut node = running(data.map_or(0, |data| data.copy.offset()), 0);
    node.report.link = Link::Never;
    node.report.data = data;
    node
}

fn with_rdb(offset: u64) -> NodeFacts {
    restarted(data("group", offset, false))
}

fn with_aof(stream: &str) -> NodeFacts {
    restarted(data(stream, 1, false)).with(|it| it.report.has_aof = true)
}

fn empty() -> NodeFacts {
    restarted(data("new", 1, true))
}

fn loading() -> NodeFacts {
    restarted(None)
}

fn promoted(when: Promotion) -> NodeFacts {
    with_rdb(REPORTED).with(|it| it.report.upstream = None).with(|it| it.history.promotion = Some(when))
}

trait With: Sized {
    fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }
}

impl<T> With for T {}

/// The primary stopped a second ago, and has just become down.
fn dead() -> PrimaryFacts {
    PrimaryFacts {
        overdue_at: Some(NOW),
        served_ago: Some(seconds(1)),
        reported: data("group", REPORTED, false),
        bytes_per_second: Some(1000),
        ..PrimaryFacts::default()
    }
}

fn exited() -> PrimaryFacts {
    PrimaryFacts { overdue_at: Some(NOW + seconds(1)), end: Some(End::PortClosed), ..dead() }
}

fn full_disk() -> PrimaryFacts {
    PrimaryFacts { serves_only_reads: true, ..dead() }
}

/// The primary has restarted without a role.
fn parked(server: NodeFacts) -> PrimaryFacts {
    let server = server.with(|it| it.report.upstream = Some(Upstream::Parked));
    PrimaryFacts { server, overdue_at: None, restart: Some(Restart::default()), ..dead() }
}

/// The primary has restarted as a primary, and so has begun a new stream.
fn serving(server: NodeFacts) -> PrimaryFacts {
    let mut primary = parked(server);
    let report = &mut primary.server.report;
    report.upstream = None;
    if let Some(data) = report.data.as_mut().filter(|data| data.copy.offset() > 1) {
        data.copy = DataCopy::new("next", report.offset, false).continuing("group", Some(report.offset));
    }
    primary.before_restart = std::mem::replace(&mut primary.reported, report.data);
    primary
}

/// The replicas are named a and b, and `down-after-milliseconds` is 1000.
fn group(primary: PrimaryFacts, replicas: &[NodeFacts]) -> Situation {
    let limits = Limits { down_after: seconds(1), ..Limits::default() };
    let mut situation =
        Situation { primary, replicas: replicas.to_vec(), limits, now: NOW, ..Situation::default() };
    situation.primary.server.name = "primary".to_owned();
    for (node, name) in situation.replicas.iter_mut().zip(["a", "b"]) {
        node.name = name.to_owned();
        node.report.run_id = name.to_owned();
    }
    situation
}
