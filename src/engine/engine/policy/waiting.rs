//! Rule 5, wait for missing data. This is the only timed wait. What happens depends on the best candidate:
//!
//! | the best candidate | wait |
//! | --- | --- |
//! | has kept running and has data, even if it lacks writes | none |
//! | is empty, or has restarted and is known to lack writes | `empty-replica-wait-milliseconds` |
//! | has restarted, and is on the Lease's list of linked Pods | none |
//! | has restarted, and nothing more is known | none with votes, `cold-start-wait-milliseconds` with Leases |
//!
//! With `wait-for-last-primary`, a restarted candidate waits for the primary without a limit. A running replica past the
//! link limit is no candidate at all, unless no daemon has seen the primary. Then it is treated like a restarted one.
//!
//! The clock starts when a candidate first answers while the primary is down, and a crash loop of the primary doesn't
//! reset it. A server that is known to have less is never waited for. At the deadline the best candidate is promoted, and
//! the loss is reported.
//!
//! Example: the replica is stopped, the primary accepts writes for an hour, and then it loses power. The replica starts
//! first. redis-sentinel promotes it, and the hour is lost. With this rule the primary has a minute to return.
//!
//! Mirrored: the primary accepted no write in that hour. Then the replica is promoted at once.

use std::time::Duration;

use super::decision::{Exclusion, Lack, Refusal, Verdict};
use super::facts::{Contact, NodeFacts, Situation};
use super::ranking::{self, RankedNode};
use super::returning::{self, Return};
use super::rules::{Rule, Rules};
use super::writes;

/// The server that is promoted when the wait is over.
struct Candidate<'s> {
    node: &'s NodeFacts,
    lack: Option<Lack>,
    is_stale: bool,
}

/// The primary is absent, or has lost its data.
pub(super) fn promote_or_wait(situation: &Situation, ranking: &[RankedNode], rules: &mut Rules) -> Verdict {
    let Some(candidate) = candidate(situation, ranking, rules) else {
        let lacks_disk = ranking.iter().any(|node| node.exclusion == Some(Exclusion::CannotSave));
        return Verdict::NeedsPerson(if lacks_disk { Refusal::NoWorkingDisk } else { Refusal::NoCandidate });
    };
    let node = candidate.node.name.clone();
    if situation.applies(Rule::WaitForMissingData) && may_more_data_appear(situation, candidate.node) {
        let is_primary_awaited = situation.limits.awaits_last_primary && !situation.primary.server.answers();
        if is_primary_awaited && candidate.node.has_restarted() {
            rules.add(Rule::WaitForMissingData);
            return Verdict::NeedsPerson(Refusal::AwaitsLastPrimary);
        }
        let wait = wait(situation, &candidate);
        if !wait.is_zero() {
            rules.add(Rule::WaitForMissingData);
            let until = situation.waiting_since.unwrap_or(situation.now) + wait;
            if situation.is_paused && candidate.is_stale {
                return Verdict::NeedsPerson(Refusal::Paused);
            }
            if situation.now < until {
                return Verdict::Wait { until };
            }
        }
    }
    // A server refuses its promotion until it has loaded its data, also if redis-sentinel has chosen it.
    if candidate.node.is_loading() {
        return Verdict::AwaitLoading { node };
    }
    Verdict::Promote { node, lack: candidate.lack }
}

/// The best replica. A primary that has returned empty is the candidate of last resort.
fn candidate<'s>(
    situation: &'s Situation,
    ranking: &[RankedNode],
    rules: &mut Rules,
) -> Option<Candidate<'s>> {
    if let Some(best) = ranking::best(situation, ranking, rules) {
        return Some(Candidate {
            node: situation.replica(&best.name)?,
            lack: best.lack,
            is_stale: best.is_stale,
        });
    }
    if returning::assess(situation) != Return::LostData {
        return None;
    }
    let had_no_keys = situation.primary.earlier_data().is_some_and(|data| data.copy.is_empty());
    let is_stale = !had_no_keys || situation.answering().any(|node| !node.has_nothing());
    let lack = if is_stale { Lack::Everything } else { Lack::Unknown };
    Some(Candidate { node: &situation.primary.server, lack: Some(lack), is_stale })
}

/// The table at the top.
fn wait(situation: &Situation, candidate: &Candidate<'_>) -> Duration {
    let node = candidate.node;
    if candidate.is_stale {
        return situation.limits.empty_replica_wait;
    }
    if !writes::is_doubtful(situation, node) || node.is_listed == Some(true) && !node.has_nothing() {
        return Duration::ZERO;
    }
    // A daemon that has just started must not decide from its ignorance. If the candidate lacks nothing, the daemon that
    // knows this promotes it meanwhile.
    if situation.primary.is_better_known_to_peer {
        return situation.limits.empty_replica_wait.max(situation.limits.cold_start_wait);
    }
    situation.limits.cold_start_wait
}

/// Whether there is anything to wait for. There is no time to wait if the primary accepts writes on top of lost data.
fn may_more_data_appear(situation: &Situation, candidate: &NodeFacts) -> bool {
    if returning::assess(situation) != Return::LostData {
        return true;
    }
    if situation.primary.server.has_primary_role() {
        return false;
    }
    let mut others = situation.replicas.iter().filter(|node| node.name != candidate.name);
    others.any(|node| match node.contact {
        Contact::OtherGroup => false,
        // Only an administrator can promote such a replica.
        Contact::Answers if !node.is_loading() => {
            candidate.has_nothing() && returning::is_better_than_primary(situation, node)
        }
        Contact::Answers | Contact::Down | Contact::Disconnected | Contact::Silent => {
            candidate.has_nothing() || !is_known_to_have_less(node, candidate)
        }
    })
}

/// Whether `node` began to miss writes no later than the candidate did.
fn is_known_to_have_less(node: &NodeFacts, candidate: &NodeFacts) -> bool {
    let Some(missed_at) = node.history.missed_writes_at else { return false };
    candidate.history.missed_writes_at.is_none_or(|at| missed_at <= at)
}
