//! What redis-sentinel decides.

use std::cmp::Reverse;
use std::time::Duration;

use super::decision::{Diagnosis, Exclusion, Trouble};
use super::facts::{Link, NodeFacts, Situation};
use crate::types::time::Time;

/// The primary is down when it has given no valid reply for `down-after-milliseconds`. PONG, LOADING and MASTERDOWN are
/// valid, and MISCONF is not. It is also down when it has reported the role of a replica for 20 s longer than that, and
/// when `master-reboot-down-after-period` is over.
pub(super) fn diagnose(situation: &Situation) -> Option<Diagnosis> {
    let Situation { primary, limits, .. } = situation;
    let longest_demotion = limits.down_after + limits.info_period * 2;
    let causes = [
        primary.overdue_at.map(|at| Trouble::NoValidReply.from(at)),
        primary.demoted_at().map(|since| Trouble::Demoted.from(since + longest_demotion)),
        end_of_reboot(situation).map(|at| Trouble::SlowReboot.from(at)),
    ];
    causes.into_iter().flatten().min_by_key(|cause| cause.from)
}

pub(super) fn end_of_reboot(situation: &Situation) -> Option<Time> {
    Some(situation.primary.rebooted_at? + situation.limits.reboot_down_after?)
}

/// A replica is eligible if it answers, has a priority other than 0, and is within the link limit. So a replica that
/// has restarted, is loading or is synchronizing is eligible too, however little it has.
pub(super) fn exclusion(situation: &Situation, node: &NodeFacts) -> Option<Exclusion> {
    if !node.answers() {
        return Some(Exclusion::Unreachable);
    }
    if node.report.priority == 0 {
        return Some(Exclusion::PriorityZero);
    }
    link_limit(situation, node, situation.primary.down_for)
}

/// The link limit: when the primary stopped, a replica may have been disconnected for ten times
/// `down-after-milliseconds`.
pub(super) fn link_limit(
    situation: &Situation,
    node: &NodeFacts,
    stopped_ago: Duration,
) -> Option<Exclusion> {
    let Link::Down { since } = node.report.link else { return None };
    let before = since.saturating_sub(stopped_ago);
    let allowed = situation.limits.down_after.saturating_mul(10);
    (before > allowed).then_some(Exclusion::LinkLimit { before, allowed })
}

/// The order of the fields is the order of the eligible replicas: the lowest priority number, then the highest offset,
/// then the smallest run id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Order {
    pub(super) priority: u32,
    pub(super) offset: Reverse<u64>,
    lacks_run_id: bool,
    run_id: String,
    /// With the length first, Pods are in the order of their numbers.
    name_length: usize,
    name: String,
}

impl Order {
    pub(super) fn new(priority: u32, offset: u64, run_id: &str, name: &str) -> Self {
        Self {
            priority,
            offset: Reverse(offset),
            lacks_run_id: run_id.is_empty(),
            run_id: run_id.to_ascii_lowercase(),
            name_length: name.len(),
            name: name.to_owned(),
        }
    }
}
