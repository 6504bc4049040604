//! Rule 5, wait for missing data. This is the only timed wait. What happens depends on the best candidate:
//!
//! | the best candidate | wait |
//! | --- | --- |
//! | has kept running and has data, even if it lacks writes | none |
//! | is empty, whether it is a replica or the primary | `empty-replica-wait-milliseconds` |
//! | is a restarted replica that is known to lack writes | the same, but at most 60 s if it is listed |
//! | has restarted, is listed, and its file is recent | none |
//! | is the primary, with a file that may be outdated | the ten seconds of rule 2, or `cold-start-wait-milliseconds` if that is longer |
//! | is any other restarted replica | none with votes, `cold-start-wait-milliseconds` with Leases |
//!
//! A Pod is "listed" if the Lease names it as linked, and it wasn't seen to miss writes since. Its file is "recent" if it
//! isn't known to lack writes, and either is an AOF or could be compared with a primary that this daemon has seen.
//! In the last row, a daemon that has never seen the primary waits for the longer of both times if a peer has seen it.
//! That peer knows more, and decides meanwhile.
//!
//! With `wait-for-last-primary`, a restarted candidate waits for the primary without a limit. A running replica past the
//! link limit is no candidate at all, unless no daemon has seen the primary. Then it is treated like a restarted one.
//!
//! The clock starts when a candidate first answers while the primary is down, and a crash loop of the primary doesn't
//! reset it. Once the primary is back, the wait ends as soon as no other server may have more. At the deadline the best
//! candidate is promoted, and the loss is reported.
//!
//! Example: the replica is stopped, the primary accepts writes for an hour, and then it loses power. The replica starts
//! first. redis-sentinel promotes it, and the hour is lost. With this rule the primary has a minute to return.
//!
//! Mirrored: the primary accepted no write in that hour. Then the replica is promoted at once.

use std::time::Duration;

use super::decision::{Exclusion, Lack, Refusal, Verdict};
use super::facts::{EMPTY_REPLICA_WAIT, NodeFacts, Situation};
use super::ranking::{self, RankedNode};
use super::returning::{self, COMPARISON_TIME, Return};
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
        if is_primary_awaited && writes::is_doubtful(situation, candidate.node) {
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

/// The best replica. A primary that has returned without all its data is the candidate of last resort.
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
    if returning::assess(situation) != Return::Replaceable {
        return None;
    }
    let lack = returning::lack(situation);
    Some(Candidate { node: &situation.primary.server, lack, is_stale: lack == Some(Lack::Everything) })
}

/// The table at the top.
fn wait(situation: &Situation, candidate: &Candidate<'_>) -> Duration {
    let node = candidate.node;
    let is_listed =
        node.is_listed == Some(true) && node.history.missed_writes_at.is_none() && !node.has_nothing();
    // After a crash, the RDB files of all listed Pods are behind. That must not block a group with an unlimited wait.
    if candidate.is_stale && is_listed {
        return situation.limits.empty_replica_wait.min(EMPTY_REPLICA_WAIT);
    }
    if candidate.is_stale {
        return situation.limits.empty_replica_wait;
    }
    // The list doesn't show the age of a Pod's RDB file.
    let has_recent_file =
        candidate.lack != Some(Lack::Writes) && (node.report.has_aof || situation.primary.was_seen());
    if !writes::is_doubtful(situation, node) || is_listed && has_recent_file {
        return Duration::ZERO;
    }
    if node.name == situation.primary.server.name {
        return situation.limits.cold_start_wait.max(COMPARISON_TIME);
    }
    if situation.primary.is_better_known_to_peer {
        return situation.limits.empty_replica_wait.max(situation.limits.cold_start_wait);
    }
    situation.limits.cold_start_wait
}

/// Whether there is anything to wait for. There is no time to wait if the primary accepts writes on top of lost data.
fn may_more_data_appear(situation: &Situation, candidate: &NodeFacts) -> bool {
    if returning::assess(situation) != Return::Replaceable {
        return true;
    }
    !situation.primary.server.has_primary_role() && returning::may_have_more(situation, candidate)
}
