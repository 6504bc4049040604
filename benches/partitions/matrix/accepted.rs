//! The kinds of plan that redis-sentinel may win. Any other win fails the bench.
//!
//! A kind is recognized by the plan and by what the servers really held, never by what a daemon says about itself.

use std::time::Duration;

use super::contender::Contender;
use super::plan::{Daemons, Data, Group, Plan, Return};
use super::verdict::{AFTER_START, MARGIN, Outcome, Shortfall};
use crate::servers::DOWN_AFTER;

/// The default of `empty-replica-wait-milliseconds`.
const EMPTY_REPLICA_WAIT: Duration = Duration::from_secs(60);
/// The default of `cold-start-wait-milliseconds`.
const COLD_START_WAIT: Duration = Duration::from_secs(30);
/// The three members start one after the other, and each renews its Lease every two seconds.
const FLEET_START: Duration = Duration::from_secs(6);
/// The time from the end of a wait to the client's next write.
const PROMOTION: Duration = Duration::from_secs(5);

pub(super) struct Kind {
    pub(super) name: &'static str,
    pub(super) reason: &'static str,
    applies: fn(&Case<'_>) -> bool,
}

pub(super) static KINDS: [Kind; 6] = [
    Kind {
        name: "traded writes",
        reason: "A primary that restarts with old data accepts writes until it is replaced (rule 2). \
                 redis-sentinel keeps those, and loses more of the earlier ones.",
        applies: has_traded_writes,
    },
    Kind {
        name: "loading primary",
        reason: "The primary is waited for while it loads (rule 2), and writes resume as soon as it has loaded.",
        applies: has_waited_for_loading,
    },
    Kind {
        name: "wait for missing data",
        reason: "Every candidate is empty, or has restarted and lacks writes (rule 5). \
                 redis-sentinel promotes one at once, and so gives up the writes.",
        applies: has_waited_for_missing_data,
    },
    Kind {
        name: "cold start",
        reason: "Every candidate has restarted, and either was disconnected before the primary stopped or has an RDB file. \
                 Leases, and groups with marks, then wait because writes may be missing (rule 5).",
        applies: has_waited_after_cold_start,
    },
    Kind {
        name: "restarted fleet",
        reason: "With Leases, restarted daemons first read the API server and see each other renew their Leases.",
        applies: has_waited_for_members,
    },
    Kind {
        name: "empty primary",
        reason: "Without marks, Leases never let a primary without keys overwrite a server that has some.",
        applies: has_kept_keys,
    },
];

/// One way in which a run was worse than all runs of redis-sentinel.
pub(super) struct Case<'a> {
    pub(super) plan: Plan,
    pub(super) contender: Contender,
    pub(super) outcome: &'a Outcome,
    pub(super) sentinels: &'a [Outcome],
    pub(super) shortfall: &'a Shortfall,
}

fn has_traded_writes(case: &Case<'_>) -> bool {
    let Shortfall::LostWrites { phase, .. } = case.shortfall else { return false };
    phase.starts_with(AFTER_START)
        && case.sentinels.iter().all(|sentinel| sentinel.total_loss() > case.outcome.total_loss())
}

fn has_waited_for_loading(case: &Case<'_>) -> bool {
    matches!(case.shortfall, Shortfall::Outage(_))
        && case.plan.back == Return::Loading
        && case.outcome.recovers_within(MARGIN)
}

fn has_waited_for_missing_data(case: &Case<'_>) -> bool {
    if !case.plan.candidates().all(|node| case.has_restarted_without_writes(node)) {
        return false;
    }
    let limit = if case.contender.has_volumes(case.plan) { None } else { Some(EMPTY_REPLICA_WAIT) };
    case.is_wait_within(limit)
}

fn has_waited_after_cold_start(case: &Case<'_>) -> bool {
    let plan = case.plan;
    // The loss of a replica causes a new mark, which is a write that the replica lacks.
    if case.contender.has_volumes(plan)
        && plan.candidates().all(|node| plan.stops(node) && plan.unlinks_early(node))
    {
        // The operator turns marks on, and makes the wait for a missing write unlimited.
        return case.is_wait_within(None);
    }
    let limit = match case.contender {
        Contender::Marks => EMPTY_REPLICA_WAIT,
        contender if contender.uses_leases() => COLD_START_WAIT,
        _ => return false,
    };
    plan.candidates().all(|node| plan.stops(node) && (plan.unlinks_early(node) || !plan.appends()))
        && case.is_wait_within(Some(limit + case.fleet_start()))
}

fn has_waited_for_members(case: &Case<'_>) -> bool {
    let Shortfall::Outage(outage) = case.shortfall else { return false };
    case.sentinels.iter().filter_map(Outcome::outage).any(|usual| *outage <= usual + case.fleet_start())
}

fn has_kept_keys(case: &Case<'_>) -> bool {
    matches!(case.shortfall, Shortfall::NotWhole)
        && case.contender.uses_leases()
        && !case.contender.has_volumes(case.plan)
        && case.plan.data == Data::Drained
}

impl Case<'_> {
    pub(super) fn accepted_kind(&self) -> Option<&'static Kind> {
        KINDS.iter().find(|kind| (kind.applies)(self))
    }

    fn fleet_start(&self) -> Duration {
        if self.contender.uses_leases() && self.plan.daemons == Daemons::Restarted {
            FLEET_START
        } else {
            Duration::ZERO
        }
    }

    fn has_restarted_without_writes(&self, node: usize) -> bool {
        self.plan.stops(node) && self.outcome.lacks_writes(node)
    }

    /// Whether the shortfall is a wait that ended in time: when the primary returned, or else at the limit, if there is one.
    fn is_wait_within(&self, limit: Option<Duration>) -> bool {
        // A replica with priority 0 is never promoted, so the wait goes on if only that replica has the data.
        let only_reader_has_data = self.plan.group == Group::PriorityZero
            && self.outcome.lacks_writes(0)
            && self.outcome.is_ahead(2, 0);
        let lasts_until_limit = self.plan.back == Return::Never || only_reader_has_data;
        match self.shortfall {
            Shortfall::Outage(outage) if lasts_until_limit => {
                limit.is_none_or(|limit| *outage <= DOWN_AFTER + limit + PROMOTION)
            }
            Shortfall::Outage(_) => self.plan.back == Return::Late && self.outcome.recovers_within(PROMOTION),
            Shortfall::NoPrimary => lasts_until_limit && limit.is_none(),
            Shortfall::LostWrites { .. } | Shortfall::NotWhole => false,
        }
    }
}
