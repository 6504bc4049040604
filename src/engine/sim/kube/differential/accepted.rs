//! The kinds of scenario in which a mode may end worse than another. Each is a known cost of the design.
//!
//! A kind is recognized by the scenario and by the simulated truth. A rule's name in the log is never enough, because a
//! rule that is applied wrongly is logged too.

use std::time::Duration;

use super::incidents::LONGEST_LOAD_BEFORE_CRASH;
use super::outcome::{Harm, LOSS_BY_CHANCE, OUTAGE_BY_CHANCE, Outcome};
use super::play::PACE;
use super::scenario::{Load, PRIMARY, Scenario, Step, Storage};
use crate::engine::policy::{EMPTY_REPLICA_WAIT, Rule};
use crate::sim::redis::details::DiskFault;

const DATA_FIRST: &str = "data came before availability";
const EMPTY_CACHE: &str = "a cache restarted empty";
const UNSEEN: &str = "a lag or an exit could not be seen";
const NOT_PARKED: &str = "with votes, servers don't start parked";

/// One respect in which a mode has ended worse than another.
pub(super) struct Difference<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) harm: Harm,
    pub(super) worse: &'a Outcome,
    pub(super) better: &'a Outcome,
}

impl Difference<'_> {
    /// The name of its kind, or `None` if it is a fault.
    pub(super) fn accepted_kind(&self) -> Option<&'static str> {
        // No kind excuses a group that stays without a primary.
        self.worse.primary?;
        let kind = match self.harm {
            Harm::LongerOutage
                if self.has_saved_data() || self.has_waited_in_vain() || self.has_no_working_disk() =>
            {
                DATA_FIRST
            }
            Harm::DetachedServer if self.has_kept_only_copy() => DATA_FIRST,
            Harm::LostWrites if self.is_empty_cache() => EMPTY_CACHE,
            Harm::LongerOutage if self.has_one_mode_lacked_proof_of_exit() => UNSEEN,
            Harm::LostWrites
                if self.is_fast_failover_with_lag() || self.has_lagging_replica_delayed_leases() =>
            {
                UNSEEN
            }
            Harm::LongerOutage if self.has_ruled_out_switchover() => NOT_PARKED,
            Harm::LostWrites if self.has_served_before_comparison() || self.has_filled_new_aof() => {
                NOT_PARKED
            }
            Harm::ResurrectedKeys | Harm::LostWrites | Harm::LongerOutage | Harm::DetachedServer => {
                return None;
            }
        };
        Some(kind)
    }

    fn is_outage_longer_by_at_most(&self, limit: Duration) -> bool {
        self.worse.outage <= self.better.outage + limit + OUTAGE_BY_CHANCE
    }

    /// The policy prefers data to availability.
    fn has_saved_data(&self) -> bool {
        self.better.lost > self.worse.lost || self.better.resurrected > self.worse.resurrected
    }

    /// Writes were really missing, and no daemon can know whether they will return.
    fn has_waited_in_vain(&self) -> bool {
        // A primary that is loading at the deadline must first crash, and then count as down again.
        let last_attempt = LONGEST_LOAD_BEFORE_CRASH + self.scenario.setup.down_after;
        self.worse.names(Rule::WaitForMissingData)
            && self.worse.lost > 0
            && self.is_outage_longer_by_at_most(EMPTY_REPLICA_WAIT + last_attempt)
    }

    /// The replica would acknowledge writes without saving them. That does no harm only if it gets room before it restarts.
    fn has_no_working_disk(&self) -> bool {
        let Scenario { setup, steps, .. } = self.scenario;
        let has_full_disk = steps.iter().any(|step| matches!(step, Step::FillDisk(..)));
        has_full_disk
            && setup.candidates().all(|replica| steps.contains(&Step::FillDisk(replica, DiskFault::Rewrite)))
    }

    /// The file of an old synchronization has more writes than an empty server, but it also has deleted keys.
    fn is_empty_cache(&self) -> bool {
        self.scenario.setup.storage == Storage::Cache && self.better.resurrected > self.worse.resurrected
    }

    /// No fact shows what a connected replica has not received yet, which is why fast failover is opt-in.
    fn is_fast_failover_with_lag(&self) -> bool {
        !self.scenario.setup.fast_down_after.is_zero()
            && self.worse.names(Rule::FastFailover)
            && self.worse.primary.is_some_and(|primary| self.scenario.is_lagging(primary))
    }

    /// For a fast failover, votes need a port that stays closed, and no replica may report a link. An immediate restart or
    /// a silent partition prevents that. In both modes, it depends on the time of the last INFO whether a replica's recent
    /// fault is seen.
    fn has_one_mode_lacked_proof_of_exit(&self) -> bool {
        let steps = &self.scenario.steps;
        let has_replica_fault = steps
            .iter()
            .any(|step| matches!(step, Step::DropPackets(_) | Step::Disconnect(_) | Step::Lag(..)));
        let restarts_at_once = steps.windows(3).any(|steps| match steps {
            [Step::Stop(PRIMARY, _), Step::Wait(gap), Step::Start(PRIMARY, _)] => {
                *gap <= self.scenario.setup.fast_down_after * 2
            }
            _ => false,
        });
        self.better.names(Rule::FastFailover) && (has_replica_fault || restarts_at_once)
    }

    /// While a replica still receives data, Leases suspect their own network and wait, so the replica catches up. Votes
    /// follow redis-sentinel's protocol, which has no such veto.
    fn has_lagging_replica_delayed_leases(&self) -> bool {
        self.better.uses_leases
            && self.scenario.steps.contains(&Step::Freeze(PRIMARY))
            && self.worse.primary.is_some_and(|primary| self.scenario.is_lagging(primary))
    }

    /// With votes a restarted primary accepts writes at once, and they are lost when a replica with more data returns. That
    /// explains only the writes that Leases refused meanwhile.
    fn has_served_before_comparison(&self) -> bool {
        let refused = self.better.outage.saturating_sub(self.worse.outage).div_duration_f64(PACE) as usize;
        self.better.uses_leases
            && self.worse.names(Rule::ReturningPrimary)
            && self.worse.primary == self.better.primary
            && self.worse.lost <= self.better.lost + refused + LOSS_BY_CHANCE
    }

    /// Once a client has written to a primary that has lost its AOF, INFO doesn't show that it started empty.
    fn has_filled_new_aof(&self) -> bool {
        let Scenario { setup, steps, .. } = self.scenario;
        self.better.uses_leases
            && matches!(setup.storage, Storage::Aof | Storage::AofWithOffset)
            && setup.load != Load::Never
            && steps.contains(&Step::EraseFiles(PRIMARY))
            && self.worse.primary == Some(PRIMARY)
    }

    /// Without a Lease, a primary that follows another address may be in a switchover, so it regains its role after 8 s.
    fn has_ruled_out_switchover(&self) -> bool {
        self.better.uses_leases
            && self.scenario.steps.contains(&Step::Redeploy(PRIMARY))
            && self.is_outage_longer_by_at_most(Duration::from_secs(8))
    }

    /// If saved data return after an empty server was promoted, Leases leave the choice between them to a person.
    fn has_kept_only_copy(&self) -> bool {
        self.worse.uses_leases
            && self.scenario.setup.storage != Storage::Cache
            && self.worse.unrecoverable < self.worse.lost
    }
}
