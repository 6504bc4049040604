//! Reads the state of the instances from their Pods and their StatefulSet.

use serde_json::Value;

use super::instances::{Instances, Pod};
use super::{Problem, Step, id};
use crate::operator::render::GROUP_LABEL;
use crate::operator::types::{PrimaryUpdate, Quantity, RedisGroup};
use crate::types::objects::LEAVING;

/// The state of all instances.
pub(super) fn instances(
    group: &RedisGroup,
    set: Option<&Value>,
    pods: &[Value],
    primary: Option<&str>,
) -> Instances {
    let wanted = group.spec.replicas;
    let number = |path: &str| set.and_then(|set| set.pointer(path)).and_then(Value::as_i64);
    let revision = set.and_then(|set| set.pointer("/status/updateRevision"));
    // A StatefulSet that is created again gets all existing Pods.
    let existing = pods.iter().filter_map(|pod| ordinal(group, name(pod))).max().map_or(0, |last| last + 1);
    let found = pods.iter().filter_map(|pod| {
        Some(Pod {
            ordinal: ordinal(group, name(pod))?,
            is_updated: revision.is_some()
                && pod["metadata"]["labels"].get("controller-revision-hash") == revision,
            is_ready: is_ready(pod),
            may_run: may_run(pod),
            is_leaving: is_leaving(pod),
        })
    });
    Instances {
        wanted,
        replicas: number("/spec/replicas")
            .and_then(|count| i32::try_from(count).ok())
            .unwrap_or(wanted.max(existing)),
        has_volumes: group.spec.storage.is_some(),
        is_observed: revision.is_some()
            && number("/metadata/generation") == number("/status/observedGeneration"),
        is_manual: group.spec.update.primary == PrimaryUpdate::Manual,
        pods: found.collect(),
        primary: primary.and_then(|name| ordinal(group, name)),
    }
}

pub(super) fn name(pod: &Value) -> &str {
    pod["metadata"]["name"].as_str().unwrap_or_default()
}

pub(in crate::operator) fn is_ready(pod: &Value) -> bool {
    condition(pod, "Ready").is_some_and(|ready| ready["status"] == "True") && !is_leaving(pod)
}

/// The memory limit of the server's container, in bytes.
pub(super) fn memory_limit(pod: &Value) -> Option<u64> {
    let server =
        pod["spec"]["containers"].as_array()?.iter().find(|container| container["name"] == "redis")?;
    Quantity(server["resources"]["limits"]["memory"].as_str()?.to_owned()).units()
}

fn is_leaving(pod: &Value) -> bool {
    pod["metadata"].get("deletionTimestamp").is_some()
}

/// The number of a Pod in the group's StatefulSet.
fn ordinal(group: &RedisGroup, pod: &str) -> Option<i32> {
    pod.strip_prefix(group.set_name())?.strip_prefix('-')?.parse().ok()
}

/// The next step that replaces a Pod.
///
/// The operator's own Pods switch over in their preStop hook, after the eviction. Adopted Pods have no such hook,
/// so their switchover must come before the eviction.
pub(super) fn replacement(
    group: &RedisGroup,
    pods: &[Value],
    wanted: i32,
    primary: Option<i32>,
) -> Option<Step> {
    let pod = pods.iter().find(|pod| ordinal(group, name(pod)) == Some(wanted))?;
    let named = id(group, "v1", "Pod", name(pod));
    if is_foreign(pod) && primary == Some(wanted) && pods.len() > 1 {
        let is_asked = pod["metadata"]["annotations"].get(LEAVING).is_some();
        return (!is_asked).then_some(Step::Leave(named));
    }
    Some(Step::Evict(named, pod["metadata"]["uid"].as_str()?.to_owned()))
}

fn condition<'p>(pod: &'p Value, kind: &str) -> Option<&'p Value> {
    pod["status"]["conditions"].as_array()?.iter().find(|condition| condition["type"] == kind)
}

/// Whether the server's container runs. In a Pod that another program created, it may have any name.
fn may_run(pod: &Value) -> bool {
    let all = || pod["status"]["containerStatuses"].as_array().into_iter().flatten();
    let runs = |container: &Value| container["state"].get("running").is_some();
    all().find(|container| container["name"] == "redis").map_or_else(|| all().any(runs), runs)
}

/// Whether a Pod was created before the group took over its StatefulSet.
pub(in crate::operator) fn is_foreign(pod: &Value) -> bool {
    pod["metadata"]["labels"].get(GROUP_LABEL).is_none()
}

/// Why a Pod doesn't start, if its status says so. The message says what to do.
pub(super) fn problem(pod: &Value) -> Option<Problem> {
    let name = name(pod);
    let scheduled = condition(pod, "PodScheduled").filter(|scheduled| scheduled["reason"] == "Unschedulable");
    if let Some(scheduled) = scheduled {
        let why = scheduled["message"].as_str().unwrap_or("no reason is given");
        let message = format!(
            "Pod '{name}' can't be scheduled: {why}. Add nodes, reduce spec.resources.requests, or relax spec.placement"
        );
        return Some(Problem { reason: "Unschedulable", message, is_stalled: true });
    }
    let all = ["initContainerStatuses", "containerStatuses"].into_iter();
    let containers = all.filter_map(|list| pod["status"][list].as_array()).flatten();
    containers.filter_map(|container| waiting(name, container)).next()
}

fn waiting(pod: &str, container: &Value) -> Option<Problem> {
    let state = &container["state"]["waiting"];
    let (own, image) = (container["name"].as_str()?, container["image"].as_str().unwrap_or_default());
    let why = state["message"].as_str().unwrap_or("no reason is given");
    let (reason, message) = match state["reason"].as_str()? {
        "ErrImagePull" | "ImagePullBackOff" | "InvalidImageName" | "ErrImageNeverPull" => (
            "ImageUnavailable",
            format!(
                "Pod '{pod}' can't get the image '{image}': {why}. Correct spec.image or spec.imagePullSecrets"
            ),
        ),
        "CrashLoopBackOff" => (
            "InstanceFails",
            format!(
                "The container '{own}' of Pod '{pod}' keeps exiting. 'kubectl logs {pod} -c {own} --previous' shows why"
            ),
        ),
        "CreateContainerConfigError" | "CreateContainerError" | "RunContainerError" => {
            ("InstanceFails", format!("The container '{own}' of Pod '{pod}' can't be started: {why}"))
        }
        _ => return None,
    };
    Some(Problem { reason, message, is_stalled: true })
}
