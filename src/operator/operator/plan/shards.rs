//! A Redis Cluster: which shards exist, what [`crate::redis_cluster`] gets to know about them, and which of them changes next.
//!
//! Each shard is a StatefulSet with one primary. So the rules for a group's instances, data and volumes apply to a shard
//! unchanged: [`Set`] shows it to them as a group.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::instances::{Instances, Next, Waiting};
use super::model::{Observed, Step, id};
use super::set::{self, Set};
use super::{objects, pods, primaries, recovery, source, volumes};
use crate::kubernetes::ObjectId;
use crate::operator::render::cluster::{FORMED, SHARD_LABEL, SHARDS};
use crate::operator::render::{INSTANCES, milliseconds};
use crate::operator::types::{BUS_PORT, PrimaryUpdate, RedisGroup};
use crate::protocol::cluster::SLOTS;
use crate::redis_cluster::{self, Cluster, Command, Decision, Presence};

/// The annotation by which the user accepts that slots have lost their keys.
pub(super) const ACCEPT_LOSS: &str = "vedette.dev/accept-loss";
/// Most shards of a group.
const MOST: usize = 256;
/// How often the instances of a cluster at rest are asked. No watch reports a failover.
const REST_INTERVAL: Duration = Duration::from_secs(10);
/// The same while the cluster changes.
const CHANGE_INTERVAL: Duration = Duration::from_secs(1);
/// The same after commands, whose effect spreads by gossip.
const GOSSIP_INTERVAL: Duration = Duration::from_millis(250);

/// The number of the shard to which a Pod or a claim belongs.
pub(in crate::operator) fn number(object: &ObjectMeta) -> Option<usize> {
    object.labels.as_ref()?.get(SHARD_LABEL)?.parse().ok().filter(|number| *number < MOST)
}

/// The number of shards of which something may exist, besides their volumes.
fn span(group: &RedisGroup, seen: &Observed) -> usize {
    let with_pods = seen.pods.iter().filter_map(|pod| number(&pod.metadata)).map(|number| number + 1);
    let known = [group.wanted_shards(), recorded(group, seen).unwrap_or_default(), group.status.shards.len()];
    with_pods.chain(known).max().filter(|_| group.is_cluster()).unwrap_or_default()
}

fn recorded(group: &RedisGroup, seen: &Observed) -> Option<usize> {
    seen.recorded(group, SHARDS)?.parse().ok().filter(|count| *count <= MOST)
}

/// The number of shards that must exist. It exceeds that of the spec while slots may be in the others.
pub(super) fn kept(group: &RedisGroup, seen: &Observed) -> usize {
    recorded(group, seen).unwrap_or_else(|| span(group, seen)).max(group.wanted_shards())
}

/// What the ConfigMap of a Redis Cluster records for the next plans.
pub(super) fn to_record(group: &RedisGroup, seen: &Observed) -> Vec<(&'static str, String)> {
    let Some(cluster) = &seen.cluster else { return Vec::new() };
    // A shard beyond the list has no instance that could have data.
    let is_needed = |number: &usize| cluster.shards.get(*number).is_some_and(|shard| !shard.is_removable);
    let last = (group.wanted_shards()..kept(group, seen)).rfind(is_needed);
    let count = last.map_or(group.wanted_shards(), |last| last + 1);
    let is_formed =
        was_formed(group, seen) || group.spec.storage.is_some() && cluster.served == usize::from(SLOTS);
    [(SHARDS, count.to_string())]
        .into_iter()
        .chain(is_formed.then(|| (FORMED, group.uid().to_owned())))
        .collect()
}

/// Whether instances without slots mean that volumes were lost, and not that the cluster is new.
fn was_formed(group: &RedisGroup, seen: &Observed) -> bool {
    seen.recorded(group, FORMED) == Some(group.uid())
}

/// The PodDisruptionBudget and the StatefulSet of a shard.
pub(super) fn ids_of(group: &RedisGroup, number: usize) -> [ObjectId; 2] {
    let name = format!("{}-{number}", group.name());
    [id(group, "policy/v1", "PodDisruptionBudget", &name), id(group, "apps/v1", "StatefulSet", &name)]
}

/// Those of all shards.
pub(super) fn ids(group: &RedisGroup, seen: &Observed) -> Vec<ObjectId> {
    (0..span(group, seen)).flat_map(|number| ids_of(group, number)).collect()
}

/// All shards of which something may exist.
pub(super) fn all(group: &RedisGroup, seen: &Observed) -> Vec<Set<'static>> {
    let of_number = |own: usize| {
        let is_own = |object: &ObjectMeta| number(object) == Some(own);
        let pods: Vec<Pod> = seen.pods.iter().filter(|pod| is_own(&pod.metadata)).cloned().collect();
        let shard = seen.cluster.as_ref().and_then(|cluster| cluster.shards.get(own));
        let seen = Observed {
            objects: Arc::clone(&seen.objects),
            set: seen.shard_sets.get(&own).cloned(),
            claims: seen.claims.iter().filter(|claim| is_own(&claim.metadata)).cloned().collect(),
            failed_creations: seen.failed_creations.clone(),
            nodes: seen.nodes.clone(),
            servers: seen.servers.of(pods.iter().map(pods::name)),
            pods,
            cluster: seen.cluster.clone(),
            shard_primary: shard.and_then(|shard| shard.primary.clone()),
            now: seen.now,
            new_passwords: seen.new_passwords.clone(),
            ..Observed::default()
        };
        Set { group: Cow::Owned(group.for_shard(own)), seen: Cow::Owned(seen) }
    };
    (0..span(group, seen)).map(of_number).collect()
}

/// Decides what the cluster needs, from what its instances have reported. `None` for a group with one primary.
pub(super) fn survey(group: &RedisGroup, seen: &Observed) -> Option<Decision> {
    group.spec.shards?;
    let (shards, kept) = (all(group, seen), kept(group, seen));
    let is_settled = |shard: &Set<'_>| {
        let instances = shard.instances();
        instances.is_observed
            && instances.replicas == instances.wanted
            && instances
                .pods
                .iter()
                .all(|pod| pod.is_updated && !pod.is_leaving && pod.ordinal < instances.wanted)
    };
    let is_loading = source::is_loading(group, seen);
    // An update comes first: it may bring the memory that a move needs.
    let may_move = !is_loading && shards.iter().take(kept).all(is_settled);
    let of_shard = |(number, shard)| instances_of(shard, number, number >= kept);
    let mut instances: Vec<_> = shards.iter().enumerate().flat_map(of_shard).collect();
    let may_spread =
        may_move && kept == group.wanted_shards() && group.spec.update.primary == PrimaryUpdate::Automatic;
    let crowding =
        primaries::places(&shards).filter(|_| may_spread).and_then(|places| primaries::to_hand_over(&places));
    instances.iter_mut().for_each(|instance| instance.hands_over |= crowding == Some(&instance.name));
    Some(redis_cluster::decide(&Cluster {
        instances,
        shards: group.wanted_shards(),
        has_volumes: group.spec.storage.is_some(),
        down_after: Duration::from_millis(milliseconds(&group.spec.failover.down_after)),
        accepts_loss: group.metadata.annotations.as_ref().and_then(|all| all.get(ACCEPT_LOSS)).cloned(),
        may_move,
        may_create: !is_loading && !was_formed(group, seen),
    }))
}

/// The instances that a shard has or should have.
fn instances_of(shard: &Set<'_>, number: usize, is_dropped: bool) -> Vec<redis_cluster::Instance> {
    let (group, seen) = (&*shard.group, &*shard.seen);
    // An instance that isn't listed counts as gone for ever. One whose StatefulSet is missing will return with its volume.
    let Instances { replicas, count_to_start, .. } = shard.instances();
    let count = if is_dropped { 0 } else { replicas.max(count_to_start.unwrap_or_default()) };
    let describe = |name: String, pod: Option<&Pod>| redis_cluster::Instance {
        shard: number,
        ip: pod.and_then(|pod| pod.status.as_ref()?.pod_ip.clone()).unwrap_or_default(),
        port: group.spec.port(),
        bus_port: BUS_PORT,
        host: pod.map(pods::node).unwrap_or_default().to_owned(),
        presence: presence(group, seen, pod),
        is_leaving: is_dropped || pod.is_some_and(pods::is_leaving),
        hands_over: pod.is_some_and(pods::hands_over),
        name,
    };
    let names = (0..count).map(|ordinal| format!("{}-{ordinal}", group.set_name()));
    let missing = names.filter(|name| seen.pods.iter().all(|pod| pods::name(pod) != name));
    let existing = seen.pods.iter().map(|pod| describe(pods::name(pod).to_owned(), Some(pod)));
    // A surplus instance that has never had a node or a volume has no data. It may never start, so nothing waits for it.
    let is_void = |instance: &redis_cluster::Instance| {
        let ordinal = pods::ordinal(group, &instance.name);
        let is_surplus = number >= group.wanted_shards()
            || group.spec.replicas > 0 && ordinal >= Some(group.spec.replicas);
        let mut claims = seen.claims.iter().filter(|claim| volumes::phase(claim) != "Pending");
        is_surplus
            && instance.host.is_empty()
            && claims.all(|claim| volumes::ordinal(group, claim) != ordinal)
    };
    existing.chain(missing.map(|name| describe(name, None))).filter(|instance| !is_void(instance)).collect()
}

fn presence(group: &RedisGroup, seen: &Observed, pod: Option<&Pod>) -> Presence {
    let down = |since: Option<Timestamp>| {
        Presence::Down(
            since.and_then(|since| seen.now.duration_since(since).try_into().ok()).unwrap_or_default(),
        )
    };
    let Some(pod) = pod else {
        // A missing Pod has no time. It matters only while slots are without a primary, and the status says since when.
        let outage = group.status.condition("Available").filter(|available| available.status != "True");
        return down(outage.and_then(|outage| outage.last_transition_time.parse().ok()));
    };
    if let Some(report) =
        seen.servers.report(pods::name(pod)).and_then(|report| report.cluster.as_deref().cloned())
    {
        Presence::Answers(Box::new(report))
    } else if pods::may_run(pod) && recovery::lost_since(pod, seen).is_none() {
        Presence::Silent
    } else {
        down(pods::unready_since(pod).or_else(|| Some(pod.metadata.creation_timestamp.as_ref()?.0)))
    }
}

/// The commands that form, repair or change the cluster.
pub(super) fn commands(group: &RedisGroup, seen: &Observed) -> Vec<Command> {
    let is_held = group.spec.paused
        || group.spec.replicas == 0
        || objects::predecessor(group, seen).is_some()
        || source::is_loading(group, seen) && !source::has_all_parts(group, seen);
    seen.cluster.as_ref().filter(|_| !is_held).map(|cluster| cluster.commands.clone()).unwrap_or_default()
}

/// The next step of each shard that must exist. One shard at a time loses an instance, and none while slots move.
pub(super) fn next(cluster: &Decision, shards: &[Set<'_>], instances: &[Instances]) -> Vec<Next> {
    // While the data are restored, each shard has one instance. It needs no turn for that: a second one would restore the
    // same slots.
    let restoring =
        shards.iter().zip(instances).map(|(shard, own)| source::next(&shard.group, &shard.seen, own));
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
pub(super) fn removals(group: &RedisGroup, seen: &Observed) -> Vec<Step> {
    let has_slots = |number: &usize| {
        let shard = seen.cluster.as_ref().and_then(|cluster| cluster.shards.get(*number));
        shard.is_some_and(|shard| !shard.slots.is_empty() || shard.keys > 0)
    };
    let dropped = (kept(group, seen)..span(group, seen)).filter(|number| !has_slots(number));
    dropped
        .flat_map(|number| ids_of(group, number))
        .filter_map(|id| objects::deletion(group, seen, id))
        .collect()
}

/// The time until the instances are asked again.
pub(super) fn due_in(cluster: &Decision, has_commands: bool) -> Duration {
    match &cluster.trouble {
        _ if has_commands => GOSSIP_INTERVAL,
        Some(trouble) if !trouble.is_stalled => CHANGE_INTERVAL,
        Some(_) | None => REST_INTERVAL,
    }
}

/// With how many instances a shard that doesn't run must start: each volume that was last in use may be its primary's.
pub(super) fn count_to_start(group: &RedisGroup, seen: &Observed) -> Option<i32> {
    let is_stopped = set::own(group, seen)
        .is_none_or(|set| set.spec.as_ref().is_some_and(|spec| spec.replicas == Some(0)));
    let last_count = seen.recorded(group, INSTANCES).and_then(|count| count.parse().ok()).unwrap_or(i32::MAX);
    volumes::ordinals(group, &seen.claims)
        .last()
        .filter(|_| is_stopped)
        .map(|highest| last_count.min(highest + 1))
}
