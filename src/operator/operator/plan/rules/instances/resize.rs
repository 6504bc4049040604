//! Gives running Pods other CPU or more memory, and keeps them while there is no room for larger ones.
//!
//! A resize takes no instance away, so it waits neither for other shards nor for slots that move.

use std::time::Duration;

use jiff::SignedDuration;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::order::{Next, Waiting};
use super::rollout::{self, POLL_INTERVAL};
use super::{causes, safety};
use crate::operator::plan::observed::model::{self, Observed};
use crate::operator::plan::observed::set::Set;
use crate::operator::plan::observed::sizes::{self, Attempt, Progress};
use crate::operator::plan::observed::{pods, quotas, ranges};
use crate::operator::plan::rules::problem::Problem;
use crate::operator::plan::rules::step::Step;
use crate::operator::render::resources;
use crate::operator::scaling::Resource;
use crate::operator::types::RedisGroup;
use crate::types::conditions::Reason;

/// How often a resize is repeated that a quota has refused. Quotas aren't watched.
const RETRY: SignedDuration = SignedDuration::from_secs(20);
/// How long slots wait for the resize of a Pod.
const PRIORITY: SignedDuration = SignedDuration::from_secs(4);
/// How long a cluster autoscaler may need for a new node.
const NEW_NODE: SignedDuration = SignedDuration::from_mins(3);

/// Why the instances can't get their size.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::operator) enum NoRoom {
    /// A ResourceQuota or a LimitRange refuses it, as this sentence says.
    Quota(String),
    /// No node has it, as this sentence says.
    Node(String),
}

/// Why a group can't get the memory of its spec. `None` while it may still get it.
pub(in crate::operator) fn no_room(group: &RedisGroup, seen: &Observed) -> Option<NoRoom> {
    Set::all(group, seen).iter().find_map(|set| {
        let (group, seen) = (&*set.group, &*set.seen);
        // Until the StatefulSet has the size, each refusal is about an earlier one.
        let limit = resources::memory_limit(&sizes::split(sizes::newest(group, seen)?.1).0);
        safety::memory_limit(group).filter(|(_, wanted)| Some(*wanted) == limit)?;
        let of_replacement = || {
            let Next::Evict(ordinal) = rollout::instances(set).next() else { return None };
            for_successor(group, seen, running(group, seen, ordinal)?)
        };
        let of_running = seen.pods.iter().find_map(|pod| in_place(group, seen, pod));
        of_running.or_else(of_replacement).or_else(|| for_new_pods(set, Resource::Memory))
    })
}

fn in_place(group: &RedisGroup, seen: &Observed, pod: &Pod) -> Option<NoRoom> {
    let name = pods::name(pod);
    match sizes::progress(group, seen, pod) {
        Progress::OverQuota(_, why) => {
            Some(NoRoom::Quota(format!("Kubernetes refuses to resize Pod '{name}': {why}")))
        }
        Progress::NodeFull(why) => Some(NoRoom::Node(format!(
            "The node '{}' has no room to resize Pod '{name}', which the group can't spare: {why}",
            pods::node(pod)
        ))),
        Progress::Current | Progress::Outdated | Progress::Due(_) | Progress::Pending | Progress::Resized => {
            None
        }
    }
}

/// Why a new Pod isn't created or finds no node, if a step of this resource can be the cause.
pub(in crate::operator) fn for_new_pods(set: &Set<'_>, resource: Resource) -> Option<NoRoom> {
    let (group, seen) = (&*set.group, &*set.seen);
    let unschedulable = |pod: &Pod| {
        let scheduled = pods::condition(pod, "PodScheduled").filter(|one| one.status == "False")?;
        let why = scheduled.message.as_deref()?.trim_end_matches('.');
        let counts = if resource == Resource::Memory {
            why.contains("Insufficient memory") && sizes::progress(group, seen, pod) == Progress::Current
        } else {
            causes::of_pod(pod, seen)?.reason == Reason::Unschedulable
        };
        let since = scheduled.last_transition_time.as_ref().or(pod.metadata.creation_timestamp.as_ref())?;
        (counts && seen.now.duration_since(since.0) >= NEW_NODE)
            .then(|| NoRoom::Node(format!("No node has room for Pod '{}': {why}", pods::name(pod))))
    };
    seen.pods.iter().find_map(unschedulable).or_else(|| {
        let why = causes::refused_creation(seen, seen.set.as_ref()?, &seen.pods)?;
        (resource != Resource::Memory || sizes::is_about_quota(why))
            .then(|| NoRoom::Quota(format!("Kubernetes refuses a Pod: {why}")))
    })
}

fn for_successor(group: &RedisGroup, seen: &Observed, pod: &Pod) -> Option<NoRoom> {
    let (_, template) = sizes::newest(group, seen)?;
    let why = quotas::refusal(seen, pod, &sizes::split(template).0)
        .or_else(|| ranges::refusal(&seen.for_resize.ranges, pod.spec.as_ref()?, template.spec.as_ref()?))?;
    Some(NoRoom::Quota(format!("Kubernetes would refuse a new Pod in place of '{}': {why}", pods::name(pod))))
}

fn running<'s>(group: &RedisGroup, seen: &'s Observed, ordinal: i32) -> Option<&'s Pod> {
    seen.pods.iter().find(|pod| pods::ordinal(group, pods::name(pod)) == Some(ordinal) && pods::may_run(pod))
}

impl From<NoRoom> for Problem {
    fn from(lack: NoRoom) -> Self {
        let (reason, why, remedy) = match lack {
            NoRoom::Quota(why) => (Reason::PodRefused, why, "Change the rule that refuses it"),
            NoRoom::Node(why) => (
                Reason::Unschedulable,
                why,
                "Make room there, add a replica, delete the Pod so that it waits for another node",
            ),
        };
        Self::stalled(reason, format!("{why}. The Pod keeps running. {remedy}, or set spec.resources back"))
    }
}

/// Why the running Pod with this ordinal isn't replaced: its successor would be refused, or too small for the data.
pub(in crate::operator) fn kept(group: &RedisGroup, seen: &Observed, ordinal: i32) -> Option<Problem> {
    let refusal = for_successor(group, seen, running(group, seen, ordinal)?);
    refusal.map(Problem::from).or_else(|| safety::too_small_for_new_pods(group, seen))
}

/// Reports a resize that isn't complete.
pub(in crate::operator) fn problem(group: &RedisGroup, seen: &Observed) -> Option<Problem> {
    let under_way = || {
        let with = |is_it: fn(Progress) -> bool| {
            seen.pods.iter().find(|pod| is_it(sizes::progress(group, seen, pod)))
        };
        let pod =
            with(|own| own == Progress::Pending).or_else(|| with(|own| matches!(own, Progress::Due(_))))?;
        let name = pods::name(pod);
        let message = format!(
            "Pod '{name}' is resized while it runs. If this takes long, see 'kubectl describe pod {name}'"
        );
        Some(Problem::passing(Reason::Resizing, message))
    };
    seen.pods.iter().find_map(|pod| in_place(group, seen, pod)).map(Problem::from).or_else(under_way)
}

/// Lets a StatefulSet wait for its resizes, or for room.
pub(in crate::operator) fn adjust(set: &Set<'_>, next: &mut Next) {
    if let Next::Evict(ordinal) = *next
        && kept(&set.group, &set.seen, ordinal).is_some()
    {
        *next = Next::Wait(Waiting::Room(ordinal));
    } else if *next == Next::Rest && problem(&set.group, &set.seen).is_some() {
        *next = Next::Wait(Waiting::Resize);
    }
}

fn has_size(set: &Set<'_>, pod: &Pod) -> bool {
    matches!(sizes::progress(&set.group, &set.seen, pod), Progress::Current | Progress::Resized)
}

/// The next steps of all StatefulSets, for a group whose objects are up to date.
pub(in crate::operator) fn steps(sets: &[Set<'_>]) -> Vec<Step> {
    // A Pod keeps its old revision until all have found room. So long, the edit can be taken back without a restart.
    let is_complete = sets.iter().all(|set| {
        set.seen.set.as_ref().is_some_and(|own| !model::lacks_pods(own, set.seen.pods.len()))
            && set.seen.pods.iter().all(|pod| has_size(set, pod) && pods::may_run(pod))
    });
    sets.iter()
        .flat_map(|set| set.seen.pods.iter().filter_map(move |pod| step(set, pod, is_complete)))
        .collect()
}

fn step(set: &Set<'_>, pod: &Pod, is_complete: bool) -> Option<Step> {
    let (group, seen) = (&*set.group, &*set.seen);
    let (revision, (id, uid)) = (sizes::newest(group, seen)?.0.to_owned(), pods::identify(group, pod));
    let known = sizes::attempt(pod).filter(|known| known.revision == revision);
    let resources = match sizes::progress(group, seen, pod) {
        Progress::Resized => return is_complete.then_some(Step::SetRevision { pod: id, uid, revision }),
        Progress::Due(resources) => resources,
        Progress::OverQuota(resources, _) if seen.now.duration_since(known.as_ref()?.time.0) >= RETRY => {
            resources
        }
        Progress::Current
        | Progress::Outdated
        | Progress::Pending
        | Progress::OverQuota(..)
        | Progress::NodeFull(_) => return None,
    };
    // A primary that isn't ready may need the resources for its probe.
    let waits = seen.primary() == Some(pods::name(pod))
        && pods::is_ready(pod)
        && sizes::running_replicas(seen).any(|(replica, _)| !has_size(set, replica));
    let attempt = known.unwrap_or_else(|| Attempt {
        revision,
        before: sizes::before(pod),
        time: Time(seen.now),
        reply: None,
    });
    (!waits).then(|| Step::Resize { pod: id, uid, resources, attempt: Box::new(attempt) })
}

/// No watch reports that a kubelet takes too long.
pub(in crate::operator) fn due_in(set: &Set<'_>) -> Option<Duration> {
    let is_pending = |pod| sizes::progress(&set.group, &set.seen, pod) == Progress::Pending;
    set.seen.pods.iter().any(is_pending).then_some(POLL_INTERVAL)
}

/// Whether a resize has just begun. Slots then wait: a batch of keys would delay each of its stages by seconds.
pub(in crate::operator) fn has_priority(seen: &Observed, steps: &[Step]) -> bool {
    let is_new = |attempt: &Attempt| seen.now.duration_since(attempt.time.0).abs() < PRIORITY;
    let is_pending = |pod: &&Pod| !pods::has_desired_resources(pod);
    steps.iter().any(|step| matches!(step, Step::Resize { attempt, .. } if is_new(attempt)))
        || seen.pods.iter().filter(is_pending).filter_map(sizes::attempt).any(|attempt| is_new(&attempt))
}
