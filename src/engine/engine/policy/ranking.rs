//! The order of the replicas.
//!
//! Rule 3, data before priority: a replica that [lacks writes](super::writes) comes after one that has them.
//! Example: A has priority 1, but lost its link ten seconds before the primary died. redis-sentinel promotes A, and this
//! rule promotes B. Mirrored: both lose the primary together, and B is a few bytes ahead. Then the priority decides.
//!
//! Rule 4, cannot serve: a replica that can't save, refuses SLAVEOF or is still loading comes last among those with the
//! same data. A primary that can't save still serves reads, so only a connected replica that can save replaces it.
//! Example: the disks of the primary and of A are full, so B is promoted. If B's is full too, the primary stays.
//! Mirrored: the primary is dead, and only A has its last writes. Then A is promoted, although it has failed to rewrite
//! its AOF. A replica that answers PING with MISCONF, however, becomes down by the baseline.

use super::baseline::{self, Order};
use super::decision::{Exclusion, Lack};
use super::facts::{Disk, NodeFacts, Situation};
use super::returning::{self, Return};
use super::rules::{Rule, Rules};
use super::writes::{self, Comparison};
use crate::types::explanation::Preference;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RankedNode {
    pub(crate) name: String,
    pub(crate) exclusion: Option<Exclusion>,
    pub(crate) lack: Option<Lack>,
    /// It is empty, or it has restarted and lacks writes. Rule 5 promotes it only after its wait.
    pub(crate) is_stale: bool,
    pub(crate) rank: Rank,
}

/// The order of the fields is the rule, and the smallest value comes first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    data: DataRank,
    fitness: Fitness,
    baseline: Order,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct DataRank {
    is_empty: bool,
    servers_ahead: usize,
    lacks_writes: bool,
    /// Such a replica is a candidate only if no daemon has seen the primary.
    is_past_link_limit: bool,
    /// It reports the role of a primary, so it has not been receiving the replication stream.
    is_detached: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fitness {
    Fit,
    /// It can serve soon: it is loading, or its Pod isn't ready.
    NotYet,
    CannotSave,
    Refuses,
}

pub(super) fn rank(situation: &Situation) -> Vec<RankedNode> {
    let has_lost_data = returning::has_better_replica(situation);
    let primary = if has_lost_data { situation.primary.earlier_data() } else { situation.primary.reported };
    let comparison = Comparison::new(situation, primary);
    let returned = returning::assess(situation);
    let mut ranking = Vec::new();
    for node in &situation.replicas {
        let lack = comparison.lack(node);
        let is_known_as_outdated = lack == Some(Lack::Writes) && writes::is_doubtful(situation, node);
        ranking.push(RankedNode {
            name: node.name.clone(),
            exclusion: exclusion(situation, node, returned),
            lack,
            is_stale: lack == Some(Lack::Everything) || is_known_as_outdated,
            rank: Rank {
                data: data_rank(situation, node, lack, comparison.servers_ahead_of(node)),
                fitness: fitness(situation, node),
                baseline: Order::new(
                    node.report.priority,
                    node.report.offset,
                    &node.report.run_id,
                    &node.name,
                ),
            },
        });
    }
    ranking.sort_by(|a, b| (a.exclusion.is_some(), &a.rank).cmp(&(b.exclusion.is_some(), &b.rank)));
    ranking
}

fn exclusion(situation: &Situation, node: &NodeFacts, returned: Return) -> Option<Exclusion> {
    let by_baseline = baseline::exclusion(situation, node);
    if matches!(by_baseline, Some(Exclusion::Unreachable | Exclusion::PriorityZero)) {
        return by_baseline;
    }
    // Rule 2. The link limit doesn't apply: however old a replica's data are, they are newer than the primary's.
    if returned == Return::Replaceable {
        let is_better = node.is_loading() || returning::is_better_than_primary(situation, node);
        return (!is_better).then_some(Exclusion::NoBetterThanPrimary);
    }
    // Rule 4. A replica that has no room for a synchronization shows only that it has no link.
    let can_save = node.report.disk == Disk::Works && node.is_linked();
    if situation.applies(Rule::CannotServe) && situation.primary.serves_only_reads && !can_save {
        return Some(Exclusion::CannotSave);
    }
    // Rule 5. The primary can have stopped long before it was down for this daemon: it may have been loading, or the
    // daemon has just started. So the link limit counts up to when any daemon last saw it serve, if one did.
    if by_baseline.is_some() && situation.applies(Rule::WaitForMissingData) {
        return situation.primary.served_ago.and_then(|age| baseline::link_limit(situation, node, age));
    }
    by_baseline
}

fn data_rank(situation: &Situation, node: &NodeFacts, lack: Option<Lack>, servers_ahead: usize) -> DataRank {
    if !situation.applies(Rule::DataBeforePriority) {
        return DataRank::default();
    }
    DataRank {
        is_empty: lack == Some(Lack::Everything),
        servers_ahead,
        lacks_writes: lack == Some(Lack::Writes),
        is_past_link_limit: !node.has_restarted() && writes::is_doubtful(situation, node),
        is_detached: node.has_primary_role(),
    }
}

fn fitness(situation: &Situation, node: &NodeFacts) -> Fitness {
    if !situation.applies(Rule::CannotServe) {
        Fitness::Fit
    } else if node.is_loading() {
        Fitness::NotYet
    } else if node.report.refuses_promotion {
        Fitness::Refuses
    } else if node.report.disk == Disk::Fails {
        Fitness::CannotSave
    } else {
        Fitness::Fit
    }
}

/// The best candidate. If the baseline would choose otherwise, the reason is added to `rules`.
pub(super) fn best<'r>(
    situation: &Situation,
    ranking: &'r [RankedNode],
    rules: &mut Rules,
) -> Option<&'r RankedNode> {
    let best = ranking.first().filter(|node| node.exclusion.is_none());
    if best.is_some_and(|best| !is_eligible_by_baseline(situation, best)) {
        let has_lost_data = returning::assess(situation) == Return::Replaceable;
        rules.add(if has_lost_data { Rule::ReturningPrimary } else { Rule::WaitForMissingData });
    }
    let eligible = ranking.iter().filter(|node| is_eligible_by_baseline(situation, node));
    if let Some(usual) = eligible.min_by_key(|node| &node.rank.baseline) {
        rules.extend(match (usual.exclusion, best) {
            (Some(Exclusion::NoBetterThanPrimary), _) => Some(Rule::ReturningPrimary),
            (Some(Exclusion::CannotSave), _) => Some(Rule::CannotServe),
            (_, Some(best)) if best.rank.data != usual.rank.data => Some(Rule::DataBeforePriority),
            (_, Some(best)) if best.rank.fitness != usual.rank.fitness => Some(Rule::CannotServe),
            _ => None,
        });
    }
    best
}

fn is_eligible_by_baseline(situation: &Situation, ranked: &RankedNode) -> bool {
    situation.replica(&ranked.name).is_some_and(|node| baseline::exclusion(situation, node).is_none())
}

impl Rank {
    /// The rank among servers whose data the caller has compared already. Strict mode, a planned switchover and the
    /// founding of a group have their own conditions for that.
    pub(crate) fn among_equals(
        fitness: Fitness,
        priority: u32,
        offset: u64,
        run_id: &str,
        name: &str,
    ) -> Self {
        Self { data: DataRank::default(), fitness, baseline: Order::new(priority, offset, run_id, name) }
    }

    /// Why this rank comes before `next`.
    pub(crate) fn preference(&self, next: &Self) -> Preference {
        if self.data != (DataRank { is_detached: self.data.is_detached, ..next.data }) {
            Preference::Data
        } else if self.data != next.data || self.fitness != next.fitness {
            Preference::Role
        } else if self.baseline.priority != next.baseline.priority {
            Preference::Priority
        } else if self.baseline.offset != next.baseline.offset {
            Preference::Offset
        } else {
            Preference::RunId
        }
    }
}
