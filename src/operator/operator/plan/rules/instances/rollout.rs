//! What each StatefulSet of instances needs: their number, their replacement, their recovery and their volumes.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;

use super::order::{self, Instances, Next, Waiting};
use super::{drains, growth, recovery, safety, spread};
use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::set::{self, Set};
use crate::operator::plan::observed::sizes::{self, Progress};
use crate::operator::plan::observed::{data, pods, source};
use crate::operator::plan::rules::requests;
use crate::operator::plan::rules::step::Step;
use crate::operator::render::effective::reserved_replicas;
use crate::operator::types::{PrimaryUpdate, REPLACE, RedisGroup, SWITCHOVER};

/// Poll interval while an instance isn't in sync, writes its file or has an old certificate.
pub(in crate::operator) const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How long after the last Pod became ready a planned switchover starts. kube-proxy changes its rules at most once a
/// second, and the time of a Pod's condition is rounded down to a whole second.
const PROXY_DELAY: Duration = Duration::from_millis(2500);
/// Poll interval while writes are stopped.
const DRAIN_INTERVAL: Duration = Duration::from_millis(250);

/// The state of all instances.
pub(in crate::operator) fn instances(set: &Set<'_>) -> Instances {
    let (group, seen) = (&*set.group, &*set.seen);
    let set = set::own(group, seen);
    // An instance that hasn't joined its shard is a primary, too.
    let shard = group
        .shard
        .as_ref()
        .zip(seen.cluster.as_ref())
        .and_then(|((number, _), all)| all.shards.get(*number));
    let must_go = |pod: &Pod| {
        pods::is_asked_to_leave(pod)
            || requests::is_open_for(group, REPLACE, pod)
            || drains::must_move(group, pod, seen)
            || group.spec.replicas > 1 && growth::needs_new_pod(pod, seen)
    };
    let describe = |pod: &Pod| {
        Some(order::Pod {
            ordinal: pods::ordinal(group, pods::name(pod))?,
            is_updated: !must_go(pod) && sizes::progress(group, seen, pod) != Progress::Outdated,
            is_ready: pods::is_ready(pod),
            is_in_sync: seen.servers.is_in_sync(pods::name(pod))
                && shard.is_none_or(|shard| shard.in_sync.contains(pods::name(pod))),
            may_run: pods::may_run(pod),
            is_leaving: pods::is_leaving(pod),
        })
    };
    let found: Vec<order::Pod> = seen.pods.iter().filter_map(describe).collect();
    // A StatefulSet that is created again gets all existing Pods.
    let existing = found.iter().map(|pod| pod.ordinal + 1).max().unwrap_or(0);
    let count_to_start =
        if group.is_cluster() { set::count_to_start(group, seen) } else { data::count_to_start(group, seen) };
    let at_creation = if count_to_start.is_some() { existing } else { existing.max(group.spec.replicas) };
    Instances {
        wanted: group.spec.replicas,
        replicas: set.and_then(|set| set.spec.as_ref()?.replicas).unwrap_or(at_creation),
        min_replicas: reserved_replicas(&group.spec),
        can_restart: data::can_restart(group, seen),
        have_writes_ended: data::have_writes_ended(seen),
        is_converting: data::is_converting(group, seen),
        count_to_start,
        is_observed: sizes::newest(group, seen).is_some(),
        is_manual: group.spec.update.primary == PrimaryUpdate::Manual
            && !seen.primary_pod().is_some_and(|pod| {
                source::is_first(group, pod)
                    || requests::is_open_for(group, REPLACE, pod)
                    || drains::must_move(group, pod, seen)
            }),
        is_switchover_requested: seen
            .primary_pod()
            .is_some_and(|pod| requests::is_open_for(group, SWITCHOVER, pod)),
        pods: found,
        primary: seen.primary().and_then(|name| pods::ordinal(group, name)),
    }
}

/// Whether neither the StatefulSets nor the cluster need a change.
pub(in crate::operator) fn is_at_rest(seen: &Observed, next: &[Next]) -> bool {
    seen.cluster.as_ref().is_none_or(|cluster| cluster.trouble.is_none())
        && next.iter().all(|next| *next == Next::Rest)
}

/// The next steps of all StatefulSets, for a group whose objects are up to date.
pub(in crate::operator) fn steps_of_all(seen: &Observed, sets: &[Set<'_>], next: &[Next]) -> Vec<Step> {
    // Volumes grow and Pods are spread in one shard at a time, while nothing else happens in the cluster.
    let of_set = |(set, next): (&Set<'_>, &Next)| steps(&set.group, &set.seen, *next);
    if is_at_rest(seen, next) {
        return sets.iter().zip(next).map(of_set).find(|steps| !steps.is_empty()).unwrap_or_default();
    }
    let next = next.iter().map(|next| if *next == Next::Rest { &Next::Wait(Waiting::Turn) } else { next });
    sets.iter().zip(next).flat_map(of_set).collect()
}

fn steps(group: &RedisGroup, seen: &Observed, next: Next) -> Vec<Step> {
    let repairs = recovery::of_instances(group, seen);
    if !repairs.is_empty() {
        return repairs;
    }
    match next {
        Next::Evict(ordinal) | Next::HandOver(ordinal) => {
            replacement(group, seen, ordinal, next == Next::HandOver(ordinal)).into_iter().collect()
        }
        Next::SwitchOver(_) => {
            let primary =
                seen.primary_pod().filter(|pod| !pods::hands_over(pod) && wait_for_proxy(seen).is_none());
            primary.map(|pod| Step::BeginSwitchover(pods::identify(group, pod).0)).into_iter().collect()
        }
        Next::Rest => {
            let growth = growth::growth(group, set::own(group, seen), seen);
            if growth.is_empty() { spread::of_instances(group, seen) } else { growth }
        }
        // A full volume keeps its instance from becoming ready.
        Next::Wait(_) => growth::claim_growth(group, &seen.claims),
        Next::Scale(_) => Vec::new(),
    }
}

/// The next step that replaces a Pod.
///
/// A primary first hands over its role, and is evicted as a replica. So the switchover doesn't compete with the kubelet
/// for the CPU, the primary stays while the fleet is down, and adopted Pods need no preStop hook.
fn replacement(group: &RedisGroup, seen: &Observed, ordinal: i32, must_hand_over: bool) -> Option<Step> {
    let pod = seen.pods.iter().find(|pod| pods::ordinal(group, pods::name(pod)) == Some(ordinal))?;
    let (id, uid) = pods::identify(group, pod);
    if must_hand_over || seen.primary() == Some(pods::name(pod)) && pods::is_ready(pod) && seen.pods.len() > 1
    {
        return (!pods::is_asked_to_leave(pod) && wait_for_proxy(seen).is_none()).then_some(Step::Leave(id));
    }
    safety::only_copy(group, seen, ordinal).is_none().then_some(Step::Evict(id, uid))
}

/// The time until kube-proxy can pass on a switchover at once.
fn wait_for_proxy(seen: &Observed) -> Option<Duration> {
    let changes =
        seen.pods.iter().filter_map(|pod| pods::condition(pod, "Ready")?.last_transition_time.as_ref());
    // A node whose clock is ahead must not delay the update.
    let ages = changes.filter_map(|at| Duration::try_from(seen.now.duration_since(at.0)).ok());
    PROXY_DELAY.checked_sub(ages.min()?)
}

/// The time until something changes that no watch reports.
pub(in crate::operator) fn due_in(seen: &Observed, next: Next) -> Option<Duration> {
    let poll = match next {
        Next::Wait(Waiting::Link(_) | Waiting::Files | Waiting::Record) => Some(POLL_INTERVAL),
        Next::Wait(Waiting::Writes) => Some(DRAIN_INTERVAL),
        Next::Evict(_) | Next::HandOver(_) | Next::SwitchOver(_) => wait_for_proxy(seen),
        Next::Wait(_) | Next::Rest | Next::Scale(_) => None,
    };
    poll.into_iter().chain(recovery::due_in(seen)).min()
}
