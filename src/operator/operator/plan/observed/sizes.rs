//! How far each Pod is from the newest Pod template, and whether a resize in place gets it there.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Pod, PodTemplateSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};

use super::model::Observed;
use super::servers::Report;
use super::set::{self, Set};
use super::{data, jobs, pods};
use crate::operator::render::effective::reserved_replicas;
use crate::operator::render::resources::{self, MEMORY, RESIZABLE, amounts, memory_limit};
use crate::operator::types::{RedisGroup, Resources};

/// The annotation of a Pod with its [`Attempt`].
pub(in crate::operator) const RESIZE: &str = "vedette.dev/resize";
/// How long a kubelet may take for a resize.
const TIMEOUT: SignedDuration = SignedDuration::from_secs(60);
/// For so long, the condition `PodResizePending` may still describe the previous resize.
const REPORT_DELAY: SignedDuration = SignedDuration::from_secs(5);

/// A resize by the operator. It is noted first, so that it is never mistaken for that of another controller.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(in crate::operator) struct Attempt {
    /// The revision of the StatefulSet whose size the Pod gets.
    pub(in crate::operator) revision: String,
    /// What the Pod returns to if the edit is taken back.
    pub(in crate::operator) before: Resources,
    /// When the API server was last asked.
    pub(in crate::operator) time: Time,
    /// `None` if it is unknown.
    pub(in crate::operator) reply: Option<ResizeReply>,
}

/// What the API server has replied to a resize.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::operator) enum ResizeReply {
    Accepted,
    Refused(String),
}

/// The state of a Pod.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::operator) enum Progress {
    /// It has the newest revision. Another controller may have resized it since.
    Current,
    /// It must be replaced.
    Outdated,
    /// It must get these resources.
    Due(Resources),
    /// The kubelet hasn't applied the resize yet.
    Pending,
    /// It has its size, and lacks only the label of the revision.
    Resized,
    /// A ResourceQuota or a LimitRange refuses these resources with this message. It would refuse a new Pod too.
    OverQuota(Resources, String),
    /// Its node has no room, as this message says. The group can't spare it while a new Pod waits for a node.
    NodeFull(String),
}

/// Whether a message of the API server is that of a ResourceQuota or a LimitRange. Their status is that of a missing right.
pub(in crate::operator) fn is_about_quota(message: &str) -> bool {
    [
        "exceeded quota",
        "unknown for quota",
        "failed quota",
        "insufficient quota",
        " usage per ",
        "limit to request ratio",
    ]
    .iter()
    .any(|words| message.contains(words))
}

pub(in crate::operator) fn attempt(pod: &Pod) -> Option<Attempt> {
    serde_json::from_str(pod.metadata.annotations.as_ref()?.get(RESIZE)?).ok()
}

/// The resources of a Pod's server, without a resize that the operator has begun.
pub(in crate::operator) fn before(pod: &Pod) -> Resources {
    attempt(pod).map_or_else(|| pods::desired_resources(pod), |attempt| attempt.before)
}

/// The newest revision and its template. `None` until the StatefulSet controller has seen that template.
pub(in crate::operator) fn newest<'s>(
    group: &RedisGroup,
    seen: &'s Observed,
) -> Option<(&'s str, &'s PodTemplateSpec)> {
    let set = set::own(group, seen)?;
    let status =
        set.status.as_ref().filter(|status| status.observed_generation == set.metadata.generation)?;
    Some((status.update_revision.as_deref()?, &set.spec.as_ref()?.template))
}

/// The names of the ControllerRevisions that Pods have, except for the newest ones.
pub(in crate::operator) fn old_revisions(group: &RedisGroup, seen: &Observed) -> Vec<String> {
    let mut names = Vec::new();
    for Set { group, seen } in Set::all(group, seen) {
        let newest = newest(&group, &seen).map(|(name, _)| name);
        let all = seen.pods.iter().filter(|pod| !pods::is_foreign(pod)).filter_map(pods::revision);
        names.extend(all.filter(|name| Some(*name) != newest).map(str::to_owned));
    }
    names.sort();
    names.dedup();
    names
}

/// The template of a Pod's revision. The Pod itself can't be compared with a template: admission changes it.
fn template_of<'s>(group: &RedisGroup, seen: &'s Observed, pod: &Pod) -> Option<&'s PodTemplateSpec> {
    let own = pods::revision(pod)?;
    let newest = newest(group, seen).filter(|(name, _)| *name == own);
    newest.map(|(_, template)| template).or_else(|| seen.for_resize.templates.get(own))
}

/// The resources of the server, and the rest of a template.
pub(in crate::operator) fn split(template: &PodTemplateSpec) -> (Resources, PodTemplateSpec) {
    let mut rest = template.clone();
    let mut containers = rest.spec.iter_mut().flat_map(|spec| &mut spec.containers);
    let own = containers.find(|one| one.name == pods::SERVER).and_then(|server| server.resources.take());
    (resources::read(&own), rest)
}

/// Whether another controller has given a Pod more memory than its template, and the user hasn't asked for less since.
/// `wanted` is the limit of new Pods.
pub(in crate::operator) fn is_enlarged(group: &RedisGroup, seen: &Observed, pod: &Pod, wanted: u64) -> bool {
    let own = memory_limit(&before(pod));
    let of_template = || memory_limit(&split(template_of(group, seen, pod)?).0);
    own > Some(wanted) && of_template().is_some_and(|limit| limit <= wanted)
}

/// The CPU and memory with which a Pod matches the newest template. `None` if a resize isn't enough.
fn target(group: &RedisGroup, seen: &Observed, pod: &Pod) -> Option<Resources> {
    let ((old, old_rest), (new, new_rest)) =
        (split(template_of(group, seen, pod)?), split(newest(group, seen)?.1));
    // The kubelet would restart all replicas at once, and the primary without a switchover.
    let mut policies = pods::container(pod, pods::SERVER)?.resize_policy.iter().flatten();
    if old_rest != new_rest
        || !resources::fit_in_place(&old, &new)
        || policies.any(|one| one.restart_policy == "RestartContainer")
    {
        return None;
    }
    let (own, mut target) = (before(pod), Resources::default());
    for name in RESIZABLE {
        // What another controller has set stays, unless the edit concerns it. Its memory may be in use.
        let stays = amounts(&old, name) == amounts(&new, name)
            || name == MEMORY && memory_limit(&new).is_some_and(|limit| memory_limit(&own) > Some(limit));
        let source = if stays { &own } else { &new };
        target
            .requests
            .extend(resources::request(source, name).map(|amount| (name.to_owned(), amount.clone())));
        let limit = source.limits.get(name).or_else(|| own.limits.get(name));
        target.limits.extend(limit.map(|amount| (name.to_owned(), amount.clone())));
    }
    Some(target)
}

pub(in crate::operator) fn progress(group: &RedisGroup, seen: &Observed, pod: &Pod) -> Progress {
    let revision = set::own(group, seen).and_then(|set| set.status.as_ref()?.update_revision.as_deref());
    let attempt = attempt(pod);
    if revision.is_some() && pods::revision(pod) == revision && attempt.is_none() {
        return Progress::Current;
    }
    let Some(target) = target(group, seen, pod).filter(|_| !pods::is_leaving(pod)) else {
        return Progress::Outdated;
    };
    let desired = pods::desired_resources(pod);
    let is_applied = pods::has_desired_resources(pod);
    let attempt = attempt.filter(|attempt| Some(attempt.revision.as_str()) == revision);
    match attempt.and_then(|attempt| Some((attempt.reply?, attempt.time.0))) {
        _ if is_applied && resources::are_equal(&desired, &target) => Progress::Resized,
        // A webhook or another controller has changed the amounts. Asking again would never end.
        Some((ResizeReply::Accepted, _)) if is_applied => Progress::Resized,
        Some((ResizeReply::Accepted, time)) => at_kubelet(group, seen, pod, time),
        Some((ResizeReply::Refused(why), _)) if is_about_quota(&why) => Progress::OverQuota(target, why),
        // From Kubernetes 1.36, the API server compares the size with the node.
        Some((ResizeReply::Refused(why), _)) if why.contains("enough allocatable") => {
            without_room(group, seen, pod, why)
        }
        None if pods::may_run(pod) && !is_crashing(pod) => Progress::Due(target),
        Some((ResizeReply::Refused(_), _)) | None => Progress::Outdated,
    }
}

/// If a container restarts during its resize, the kubelet can leave the old limit on the cgroup of the Pod.
fn is_crashing(pod: &Pod) -> bool {
    !pods::is_ready(pod) && pods::server_status(pod).is_some_and(jobs::is_out_of_memory)
}

/// The state of a resize that the API server accepted at this time, and that isn't applied.
fn at_kubelet(group: &RedisGroup, seen: &Observed, pod: &Pod, time: Timestamp) -> Progress {
    let pending = pods::condition(pod, "PodResizePending").filter(|one| one.status == "True");
    if seen.now.duration_since(time) < if pods::is_resize_infeasible(pod) { REPORT_DELAY } else { TIMEOUT } {
        return Progress::Pending;
    }
    let why = pending.map(|one| one.message.as_deref().unwrap_or("no reason is given"));
    // Such a node resizes no Pod, but may have room for a new one.
    let why = why.filter(|why| !why.contains("for Guaranteed Pods") && !why.contains("with swap"));
    why.map_or(Progress::Outdated, |why| without_room(group, seen, pod, why.to_owned()))
}

/// The state of a Pod whose node has no room for its resize.
fn without_room(group: &RedisGroup, seen: &Observed, pod: &Pod, why: String) -> Progress {
    // An only instance without a file gets a replica for its update.
    let is_alone = group.spec.replicas == 1 && data::can_restart(group, seen);
    // The new Pod may never find a node. Only a person may risk the last spare replica for that.
    let needed = reserved_replicas(&group.spec).max(group.spec.failover.strict_replicas);
    let is_automatic = seen.size.as_ref().is_some_and(|record| record.before.memory.is_some());
    let is_needed = is_alone || is_automatic && group.spec.replicas <= needed + 2;
    if is_needed && pods::may_run(pod) { Progress::NodeFull(why) } else { Progress::Outdated }
}

/// The replicas that a primary waits for before it grows. One that is lost or doesn't answer must not cost it writes.
pub(in crate::operator) fn running_replicas(seen: &Observed) -> impl Iterator<Item = (&Pod, &Report)> {
    let counts = |pod: &&Pod| {
        seen.primary() != Some(pods::name(pod)) && !pods::is_leaving(pod) && !pods::is_foreign(pod)
    };
    seen.pods.iter().filter(counts).filter_map(|pod| Some((pod, seen.servers.report(pods::name(pod))?)))
}
