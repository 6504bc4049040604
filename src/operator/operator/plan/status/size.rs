//! `status.size`, and the condition `CanGrow`.

use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::{pods, shards, times};
use crate::operator::plan::rules::problem::Problem;
use crate::operator::plan::rules::{autoscale, finding};
use crate::operator::scaling::{Decision, quantity};
use crate::operator::types::{Condition, RedisGroup, SizeStatus};
use crate::types::conditions::{Kind, Reason, Status};

pub(super) fn size(group: &RedisGroup, seen: &Observed, problem: Option<&Problem>) -> Option<SizeStatus> {
    let (spec, record) = (&group.spec, autoscale::record(group, seen));
    // The group doesn't get a size that is too small for its data.
    let has = |reason| problem.is_some_and(|problem| problem.reason == reason);
    let keeps_memory = has(Reason::MemoryTooSmall);
    let keeps_shards = keeps_memory || has(Reason::NotEnoughMemory);
    let has_grown = record.chosen.memory > 0 || record.chosen.shards > 0;
    if spec.autoscale.is_none() && !(has_grown && keeps_shards) {
        return None;
    }
    let memory = seen.pods.iter().filter(|_| keeps_memory).filter_map(pods::memory_limit).max();
    let shards = spec.shards.filter(|_| keeps_shards).and_then(|_| shards::kept(group, seen).try_into().ok());
    let (last_step, at) = record.last_step.unzip();
    let wanted = spec.storage.as_ref().map(|storage| storage.size.clone());
    // Volumes keep their size when the bound is lowered.
    let larger =
        autoscale::smallest_volume(seen).filter(|bytes| wanted.iter().any(|own| own.units() < Some(*bytes)));
    Some(SizeStatus {
        memory: memory.map(quantity).or_else(|| spec.resources.limits.get("memory").cloned()),
        storage: larger.map(quantity).or(wanted),
        shards: shards.or(spec.shards),
        last_step,
        last_step_at: at.map(times::written),
    })
}

pub(in crate::operator) fn condition(
    group: &RedisGroup,
    seen: &Observed,
    decision: Option<Decision>,
) -> Option<Condition> {
    let is_fixed =
        group.spec.autoscale.as_ref()?.max_memory.is_some() && group.spec.memory_in_template().is_some();
    let (reason, message) = match decision {
        _ if is_fixed => (
            Reason::AtBound,
            "autoscale.maxMemory has no effect, because spec.template sets the memory limit. Remove it there"
                .to_owned(),
        ),
        Some(decision) => (decision.reason, decision.message),
        None => (
            Reason::LoadUnknown,
            "The size doesn't change while the group is new, paused or stopped".to_owned(),
        ),
    };
    let status = if reason == Reason::LoadUnknown {
        Status::Unknown
    } else if [Reason::WithinBounds, Reason::CacheAtBound].contains(&reason) {
        Status::True
    } else {
        Status::False
    };
    let found = (status, reason, message);
    Some(finding::condition(&group.metadata, &group.status.conditions, seen.now, Kind::CanGrow, found))
}
