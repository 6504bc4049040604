//! Rule 6, fast failover, which `fast-down-after-milliseconds` turns on: a primary whose port is closed, or whose
//! container has exited, is replaced before `down-after-milliseconds`. The best replica must have been connected until
//! the primary stopped, and must lack no writes. Otherwise the baseline and rule 2 apply.
//!
//! The rule always applies to a deleted Pod, because its address will never answer again.
//!
//! Example: the primary is killed, and its replica is promoted after 200 ms instead of 30 s.
//!
//! Mirrored: the only replica lost its link five seconds earlier. Then the primary has the whole 30 s to restart.

use std::time::Duration;

use super::decision::{Diagnosis, Trouble};
use super::facts::{End, Link, Situation};
use super::ranking;
use super::rules::Rule;

/// INFO reports a link's downtime in whole seconds, and the daemon sees the primary's exit a little late.
const ROUNDING: Duration = Duration::from_millis(1250);

pub(super) fn diagnose(situation: &Situation) -> Option<Diagnosis> {
    let end = situation.primary.end?;
    let is_on = situation.applies(Rule::FastFailover) && (situation.limits.is_fast || end == End::PodDeleted);
    // Strict mode needs neither condition, because it proves that the successor has all confirmed writes.
    let is_due = situation.limits.is_strict || is_on && has_complete_replica(situation);
    is_due.then_some(Trouble::Exited.from(situation.now))
}

fn has_complete_replica(situation: &Situation) -> bool {
    if situation.primary.reported.is_none() {
        return false;
    }
    let ranking = ranking::rank(situation);
    let best = ranking.first().filter(|best| best.exclusion.is_none() && best.lack.is_none());
    let Some(node) = best.and_then(|best| situation.replica(&best.name)) else { return false };
    // A replica that was connected has seen the connection close. One behind a network partition has not.
    let Link::Down { since } = node.report.link else { return false };
    situation.primary.served_ago.is_some_and(|stopped_ago| since <= stopped_ago.saturating_add(ROUNDING))
}
