//! Reads the state of the instances from their Pods and their StatefulSet.

use serde_json::Value;

use super::instances::{Instances, Pod};
use super::{Observed, Problem, Step, id, recovery};
use crate::operator::render::GROUP_LABEL;
use crate::operator::types::{PrimaryUpdate, Quantity, RedisGroup};
use crate::types::objects::LEAVING;

/// The state of all instances.
pub(super) fn instances(
    group: &RedisGroup,
    set: Option<&Value>,
    seen: &Observed,
    primary: Option<&str>,
) -> Instances {
    let (wanted, pods) = (group.spec.replicas, &seen.pods);
    let number = |path: &str| set.and_then(|set| set.pointer(path)).and_then(Value::as_i64);
    let revision = set.and_then(|set| set.pointer("/status/updateRevision"));
    // A StatefulSet that is created again gets all existing Pods.
    let existing = pods.iter().filter_map(|pod| ordinal(group, name(pod))).max().map_or(0, |last| last + 1);
    let found = pods.iter().filter_map(|pod| {
        Some(Pod {
            ordinal: ordinal(group, name(pod))?,
            is_updated: !is_asked_to_leave(pod)
                && revision.is_some()
                && pod["metadata"]["labels"].get("controller-revision-hash") == revision,
            is_ready: is_ready(pod),
            is_in_sync: seen.applied.in_sync.contains(name(pod)),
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

/// The container of the server.
pub(super) fn server(pod: &Value) -> Option<&Value> {
    pod["spec"]["containers"].as_array()?.iter().find(|container| container["name"] == "redis")
}

/// The memory limit of the server's container, in bytes.
pub(super) fn memory_limit(pod: &Value) -> Option<u64> {
    Quantity(server(pod)?["resources"]["limits"]["memory"].as_str()?.to_owned()).units()
}

pub(in crate::operator) fn is_leaving(pod: &Value) -> bool {
    pod["metadata"].get("deletionTimestamp").is_some()
}

/// The claim of the volume with a Pod's data.
pub(super) fn claim<'c>(pod: &Value, claims: &'c [Value]) -> Option<&'c Value> {
    let mut volumes = pod["spec"]["volumes"].as_array()?.iter();
    volumes.find_map(|volume| {
        claims.iter().find(|claim| claim["metadata"]["name"] == volume["persistentVolumeClaim"]["claimName"])
    })
}

/// The number of a Pod in the group's StatefulSet.
fn ordinal(group: &RedisGroup, pod: &str) -> Option<i32> {
    pod.strip_prefix(group.set_name())?.strip_prefix('-')?.parse().ok()
}

/// The next step that replaces a Pod.
///
/// A primary first hands over its role, and is evicted as a replica. So the switchover doesn't compete with the kubelet
/// for the CPU, the primary stays while the fleet is down, and adopted Pods need no preStop hook.
pub(super) fn replacement(
    group: &RedisGroup,
    pods: &[Value],
    wanted: i32,
    primary: Option<i32>,
) -> Option<Step> {
    let pod = pods.iter().find(|pod| ordinal(group, name(pod)) == Some(wanted))?;
    let named = id(group, "v1", "Pod", name(pod));
    if primary == Some(wanted) && is_ready(pod) && pods.len() > 1 {
        return (!is_asked_to_leave(pod)).then_some(Step::Leave(named));
    }
    Some(Step::Evict(named, pod["metadata"]["uid"].as_str()?.to_owned()))
}

/// The fleet never promotes such a Pod, so it must be replaced even if the update is taken back.
fn is_asked_to_leave(pod: &Value) -> bool {
    pod["metadata"]["annotations"].get(LEAVING).is_some()
}

fn condition<'p>(pod: &'p Value, kind: &str) -> Option<&'p Value> {
    pod["status"]["conditions"].as_array()?.iter().find(|condition| condition["type"] == kind)
}

/// Whether the server's container runs. In a Pod that another program created, it may have any name.
pub(in crate::operator) fn may_run(pod: &Value) -> bool {
    let all = || pod["status"]["containerStatuses"].as_array().into_iter().flatten();
    let runs = |container: &Value| container["state"].get("running").is_some();
    all().find(|container| container["name"] == "redis").map_or_else(|| all().any(runs), runs)
}

/// Whether a Pod was created before the group took over its StatefulSet.
pub(in crate::operator) fn is_foreign(pod: &Value) -> bool {
    pod["metadata"]["labels"].get(GROUP_LABEL).is_none()
}

/// Why a Pod doesn't start, if its status says so. The message says what to do.
pub(super) fn problem(pod: &Value, seen: &Observed) -> Option<Problem> {
    let name = name(pod);
    if recovery::is_abandoned(pod, seen.now) {
        let node = pod["spec"]["nodeName"].as_str().unwrap_or_default();
        let message = format!(
            "Pod '{name}' is deleted, but its node '{node}' doesn't confirm that. The operator replaces it if another \
             instance is a ready primary. Otherwise start the node, or make sure that it is off and run \
             'kubectl delete pod {name} --force'"
        );
        return Some(Problem { reason: "NodeLost", message, is_stalled: !seen.pods.iter().any(is_ready) });
    }
    let scheduled = condition(pod, "PodScheduled").filter(|scheduled| scheduled["reason"] == "Unschedulable");
    if let Some(scheduled) = scheduled {
        let why = scheduled["message"].as_str().unwrap_or("no reason is given");
        return Some(unschedulable(name, why, claim(pod, &seen.claims)));
    }
    let all = ["initContainerStatuses", "containerStatuses"].into_iter();
    let containers = all.filter_map(|list| pod["status"][list].as_array()).flatten();
    containers.filter_map(|container| waiting(name, container)).next()
}

/// `why` is the scheduler's message.
fn unschedulable(pod: &str, why: &str, claim: Option<&Value>) -> Problem {
    let why = why.trim_end_matches('.');
    let is_about_volume = why.to_ascii_lowercase().contains("volume");
    let Some(claim) = claim.filter(|_| is_about_volume) else {
        let message = format!(
            "Pod '{pod}' can't be scheduled: {why}. Add nodes, reduce spec.resources.requests, or relax spec.placement"
        );
        return Problem { reason: "Unschedulable", message, is_stalled: true };
    };
    let (name, is_pending) = (name(claim), claim["status"]["phase"] == "Pending");
    let advice = if is_pending {
        format!("If this takes long, see 'kubectl describe pvc {name}' and 'kubectl get storageclass'")
    } else {
        format!(
            "If the volume is lost for good, and another instance is a ready primary, run 'kubectl delete pvc \
             {name}'. This deletes the data of this instance"
        )
    };
    let message = format!("Pod '{pod}' waits for its volume: {why}. {advice}");
    // Each new volume is pending while it is provisioned.
    Problem { reason: "WaitingForVolume", message, is_stalled: !is_pending }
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_advice_for_an_unschedulable_pod_depends_on_its_volume() {
        let unbound = "0/1 nodes are available: pod has unbound immediate PersistentVolumeClaims.";
        let elsewhere = "0/2 nodes are available: 2 node(s) didn't match PersistentVolume's node affinity.";
        for (why, phase, reason, is_stalled, advice) in [
            ("0/1 nodes are available: 1 Insufficient cpu.", "Pending", "Unschedulable", true, "Add nodes"),
            (unbound, "Pending", "WaitingForVolume", false, "kubectl describe pvc data-a"),
            (elsewhere, "Bound", "WaitingForVolume", true, "kubectl delete pvc data-a"),
        ] {
            let claim = json!({"metadata": {"name": "data-a"}, "status": {"phase": phase}});
            let problem = unschedulable("a", why, Some(&claim));
            assert_eq!((problem.reason, problem.is_stalled), (reason, is_stalled));
            assert!(problem.message.contains(advice), "{problem:?}");
        }
    }
}
