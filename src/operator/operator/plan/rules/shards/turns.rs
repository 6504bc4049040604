//! A Redis Cluster: which shard changes next, and which are removed.
//!
//! Each shard is a StatefulSet with one primary. So the rules for a group's instances, data and volumes apply to a shard
//! unchanged: [`Set`] shows it to them as a group.

use std::time::Duration;

use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::set::Set;
use crate::operator::plan::observed::{shards, source};
use crate::operator::plan::rules::instances::order::{Instances, Next, Waiting};
use crate::operator::plan::rules::objects;
use crate::operator::plan::rules::problem::Problem;
use crate::operator::plan::rules::source::restore;
use crate::operator::plan::rules::step::Step;
use crate::operator::render::cluster::{FORMED, SHARDS};
use crate::operator::types::RedisGroup;
use crate::protocol::cluster::SLOTS;
use crate::redis_cluster::{self, Action, Command, Decision};
use crate::types::conditions::Reason;

/// How often the instances of a cluster at rest are asked. No watch reports a failover.
const REST_INTERVAL: Duration = Duration::from_secs(10);
/// The same while the cluster changes.
const CHANGE_INTERVAL: Duration = Duration::from_secs(1);
/// The same after commands, whose effect spreads by gossip.
const GOSSIP_INTERVAL: Duration = Duration::from_millis(250);

/// What the ConfigMap of a Redis Cluster records for the next plans.
pub(in crate::operator) fn to_record(group: &RedisGroup, seen: &Observed) -> Vec<(&'static str, String)> {
    let Some(cluster) = &seen.cluster else { return Vec::new() };
    // A shard beyond the list has no instance that could have data.
    let is_needed = |number: &usize| cluster.shards.get(*number).is_some_and(|shard| !shard.is_removable);
    let last = (group.wanted_shards()..shards::kept(group, seen)).rfind(is_needed);
    let count = last.map_or(group.wanted_shards(), |last| last + 1);
    let is_formed = shards::was_formed(group, seen)
        || group.spec.storage.is_some() && cluster.served == usize::from(SLOTS);
    [(SHARDS, count.to_string())]
        .into_iter()
        .chain(is_formed.then(|| (FORMED, group.uid().to_owned())))
        .collect()
}

/// The commands that form, repair or change the cluster.
pub(in crate::operator) fn commands(group: &RedisGroup, seen: &Observed) -> Vec<Command> {
    let is_held = group.spec.paused
        || group.spec.replicas == 0
        || objects::predecessor(group, seen).is_some()
        || source::is_loading(group, seen) && !source::has_all_parts(group, seen);
    seen.cluster.as_ref().filter(|_| !is_held).map(|cluster| cluster.commands.clone()).unwrap_or_default()
}

pub(in crate::operator) const fn moves_slots(command: &Command) -> bool {
    matches!(command.action, Action::Move { .. } | Action::Migrate { .. })
}

/// Whether an edit to fewer shards is refused as a whole, because it also leaves too little memory. An open move must end.
pub(in crate::operator) fn keeps_shards(
    group: &RedisGroup,
    seen: &Observed,
    problem: Option<&Problem>,
) -> bool {
    problem.is_some_and(|problem| problem.reason == Reason::MemoryTooSmall)
        && shards::kept(group, seen) > group.wanted_shards()
        && seen.cluster.as_ref().is_some_and(|cluster| !cluster.is_moving)
}

/// The next step of each shard that must exist. One shard at a time loses an instance, and none while slots move.
pub(in crate::operator) fn next(
    cluster: &Decision,
    shards: &[Set<'_>],
    instances: &[Instances],
) -> Vec<Next> {
    // While the data are restored, each shard has one instance. It needs no turn for that: a second one would restore the
    // same slots.
    let restoring =
        shards.iter().zip(instances).map(|(shard, own)| restore::next(&shard.group, &shard.seen, own));
    if let Some(all) = restoring.collect() {
        return all;
    }
    let own = |(instances, state): (&Instances, Option<&redis_cluster::Shard>)| {
        let is_empty = state.is_none_or(|state| state.is_removable) && instances.wanted > 0;
        if is_empty { next_while_empty(cluster, instances) } else { instances.next() }
    };
    let states = (0..).map(|number| cluster.shards.get(number));
    let mut all: Vec<Next> = instances.iter().zip(states).map(own).collect();
    if instances.iter().all(|instances| instances.wanted == 0) {
        let waits = |next: &&Next| {
            matches!(next, Next::Wait(Waiting::Writes | Waiting::Files | Waiting::Persistence))
        };
        let wait = all.iter().find(waits).copied();
        all.iter_mut().filter(|next| **next == Next::Scale(0)).for_each(|next| *next = wait.unwrap_or(*next));
        return all;
    }
    // A second shard without a primary could cost the others their majority.
    let is_shaken = |(own, shard): (&Instances, &redis_cluster::Shard)| {
        own.pods.iter().any(|pod| pod.is_leaving) || !shard.slots.is_empty() && !own.has_primary()
    };
    let shaken: Vec<bool> = instances.iter().zip(&cluster.shards).map(is_shaken).collect();
    let mut is_busy = cluster.is_moving;
    for (number, (next, instances)) in all.iter_mut().zip(instances).enumerate() {
        // The user may take days for a switchover.
        let is_pending = !matches!(next, Next::Rest | Next::Wait(Waiting::Switchover(_)));
        let is_other_shaken =
            shaken.iter().enumerate().any(|(other, is_shaken)| *is_shaken && other != number);
        if (is_busy || is_other_shaken) && instances.is_disruptive(*next) {
            *next = Next::Wait(Waiting::Turn);
        }
        is_busy |= is_pending;
    }
    all
}

/// The primary of a shard without slots is never ready, and has nothing to lose.
fn next_while_empty(cluster: &Decision, instances: &Instances) -> Next {
    let outdated = instances.pods.iter().find(|pod| !pod.is_updated && !pod.is_leaving);
    match outdated {
        // A command may give it slots.
        _ if !cluster.commands.is_empty() => Next::Rest,
        _ if instances.replicas != instances.wanted => Next::Scale(instances.wanted),
        _ if !instances.is_observed => Next::Wait(Waiting::Controller),
        Some(pod) => Next::Evict(pod.ordinal),
        None => Next::Rest,
    }
}

/// The steps that delete the shards that the ConfigMap no longer counts. Their volumes stay.
pub(in crate::operator) fn removals(group: &RedisGroup, seen: &Observed) -> Vec<Step> {
    let has_slots = |number: &usize| {
        let shard = seen.cluster.as_ref().and_then(|cluster| cluster.shards.get(*number));
        shard.is_some_and(|shard| !shard.slots.is_empty() || shard.keys > 0)
    };
    let dropped = (shards::kept(group, seen)..shards::span(group, seen)).filter(|number| !has_slots(number));
    dropped
        .flat_map(|number| shards::ids_of(group, number))
        .filter_map(|id| objects::deletion(group, seen, id))
        .collect()
}

/// The time until the instances are asked again.
pub(in crate::operator) fn due_in(cluster: &Decision, has_commands: bool) -> Duration {
    match &cluster.trouble {
        _ if has_commands => GOSSIP_INTERVAL,
        Some(trouble) if !trouble.is_stalled => CHANGE_INTERVAL,
        Some(_) | None => REST_INTERVAL,
    }
}
