//! What the status of a Redis Cluster says about its slots and shards.

use super::writes;
use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::set::{self, Set};
use crate::operator::plan::observed::{data, pods};
use crate::operator::plan::rules::finding::Finding;
use crate::operator::plan::rules::problem::Problem;
use crate::operator::plan::rules::shards::survey::ACCEPT_LOSS;
use crate::operator::render::APPENDONLY;
use crate::operator::types::{RedisGroup, ShardStatus};
use crate::protocol::cluster::{SLOTS, Slots};
use crate::redis_cluster::Decision;
use crate::types::conditions::{Reason, Status};

/// For how many seconds the status says that a shard has restarted without its data.
const LOSS_SHOWN: u64 = 3600;
/// Longest text of a shard's slots in the status, in bytes.
const LONGEST_RANGES: usize = 1024;
/// What happens next while [`awaits_failover`] is true.
pub(super) const TAKEOVER: &str = "If no election is possible, the operator promotes replicas after Kubernetes has reported \
    the primaries as down for spec.failover.downAfter and 30 s";

/// Whether the primary of a shard doesn't answer, and a replica that has had its data does.
pub(super) fn awaits_failover(shard: &Set<'_>) -> bool {
    let mut reports = shard.seen.servers.reports();
    data::primary(&shard.seen).is_none()
        && reports.any(|(_, report)| !report.is_primary && !report.was_never_linked)
}

/// The status, the reason and the message of the condition `Available`.
pub(super) fn availability(cluster: &Decision, seen: &Observed, shards: &[Set<'_>]) -> Finding {
    if seen.servers.reports().next().is_none() && seen.pods.iter().any(pods::is_ready) {
        let why = if seen.servers.are_asked {
            "No instance answers the operator"
        } else {
            "The operator doesn't ask the instances"
        };
        return (Status::Unknown, Reason::SlotsUnknown, why.to_owned());
    }
    if cluster.served < usize::from(SLOTS) {
        let message =
            format!("{} of {SLOTS} slots have a primary that answers and serves them", cluster.served);
        return (Status::False, Reason::SlotsNotServed, message);
    }
    if !seen.pods.iter().any(pods::is_ready) {
        return (
            Status::False,
            Reason::SlotsNotServed,
            "No instance is ready, so the Service leads to none".to_owned(),
        );
    }
    let refusal = |shard: &Set<'_>| {
        writes::refusal(&format!("The primary of '{}'", shard.group.set_name()), &shard.seen)
    };
    let refused = shards.iter().filter(|shard| set::has_slots(cluster, shard)).find_map(refusal);
    refused.unwrap_or_else(|| {
        (Status::True, Reason::SlotsServed, "Each slot has a primary that serves it".to_owned())
    })
}

/// Why the cluster isn't at rest.
pub(super) fn problem(group: &RedisGroup, cluster: &Decision) -> Option<Problem> {
    let trouble = cluster.trouble.as_ref()?;
    let message = match &trouble.loss {
        Some(loss) => format!(
            "{}. To accept the loss, run 'kubectl annotate --overwrite redisgroup {} {ACCEPT_LOSS}={loss}'",
            trouble.message,
            group.name()
        ),
        None => trouble.message.clone(),
    };
    Some(Problem { reason: trouble.reason, message, is_stalled: trouble.is_stalled })
}

/// The entries of `status.shards`. The next plan finds there the objects of a shard that is being removed.
pub(super) fn entries(cluster: &Decision, shards: &[Set<'_>], kept: usize) -> Vec<ShardStatus> {
    let exists = |shard: &Set<'_>| shard.seen.set.is_some() || !shard.seen.pods.is_empty();
    let count = shards.iter().rposition(exists).map_or(0, |last| last + 1).max(kept);
    let entry = |shard: &Set<'_>| ShardStatus {
        name: shard.group.set_name().to_owned(),
        primary: shard.seen.primary().map(str::to_owned),
        slots: set::slots(cluster, shard).map_or(0, Slots::len).try_into().unwrap_or_default(),
        slot_ranges: set::slots(cluster, shard)
            .map(Slots::to_string)
            .filter(|text| text.len() <= LONGEST_RANGES),
    };
    shards.iter().take(count).map(entry).collect()
}

/// Says that a primary that saves no file has restarted, and that no replica has taken its place.
pub(super) fn emptied(cluster: &Decision, shard: &Set<'_>) -> Option<String> {
    let (pod, report) = shard.seen.primary_pod().zip(data::primary(&shard.seen))?;
    let saves = |name| report.setting(name).is_some_and(|value| !["", "no"].contains(&value));
    let is_emptied = !saves(APPENDONLY)
        && !saves("save")
        && set::has_slots(cluster, shard)
        && pods::has_restarted(pod)
        && report.uptime_seconds < LOSS_SHOWN
        && !report.was_promoted;
    let name = pods::name(pod);
    is_emptied.then(|| {
        format!(
            "The primary '{name}' has restarted. It saves no file, and no replica took over. Any keys that its slots had are \
             lost. See 'kubectl logs {name} -c redis'"
        )
    })
}
