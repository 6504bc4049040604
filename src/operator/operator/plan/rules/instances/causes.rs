//! Why a Pod doesn't exist or doesn't start, as far as Kubernetes says so. Each message says what to do.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ContainerStatus, PersistentVolumeClaim, Pod};
use k8s_openapi::api::events::v1::Event;

use super::faults;
use crate::operator::plan::observed::model::{self, Observed};
use crate::operator::plan::observed::{nodes, pods, volumes};
use crate::operator::plan::rules::problem::Problem;
use crate::types::conditions::Reason;

/// The cause for a Pod that isn't ready.
pub(in crate::operator) fn of_pod(pod: &Pod, seen: &Observed) -> Option<Problem> {
    let name = pods::name(pod);
    if nodes::is_abandoned(pod, seen.now) || nodes::lost_since(pod, seen).is_some() {
        let message = format!(
            "The node '{}' of Pod '{name}' doesn't answer. The operator replaces the Pod if another instance is a ready \
             primary. Otherwise start the node, or make sure that it is off and run 'kubectl delete pod {name} --force'",
            pods::node(pod)
        );
        return Some(Problem {
            reason: Reason::NodeLost,
            message,
            is_stalled: !seen.pods.iter().any(pods::is_ready),
        });
    }
    if faults::hangs(pod, seen) || faults::may_discard_files(pod, seen) {
        let fault = if faults::hangs(pod, seen) { "hangs" } else { "can't load a file that is damaged" };
        let is_stalled = !faults::has_other_copy(pod, seen);
        let next = if is_stalled {
            format!(
                "No ready primary is known to have its data. To give up what it has only in memory, run 'kubectl delete \
                 pod {name} --now'"
            )
        } else {
            "The operator replaces the instance, which gets the data from the primary".to_owned()
        };
        let message = format!("The server in Pod '{name}' {fault}. {next}");
        return Some(Problem { reason: Reason::InstanceFails, message, is_stalled });
    }
    let scheduled = pods::condition(pod, "PodScheduled");
    if let Some(scheduled) =
        scheduled.filter(|scheduled| scheduled.reason.as_deref() == Some("Unschedulable"))
    {
        let why = scheduled.message.as_deref().unwrap_or("no reason is given");
        return Some(unschedulable(name, why, pods::claim(pod, &seen.claims)));
    }
    let status = pod.status.as_ref()?;
    let mut containers = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    containers.find_map(|container| waiting(pod, container, seen))
}

/// Reports that the API server refuses a Pod of the group or of the fleet, for example because of a quota.
pub(in crate::operator) fn refused_pod(seen: &Observed) -> Option<Problem> {
    let all = [
        (&seen.set, &seen.pods, "Correct spec.resources or spec.template"),
        (&seen.fleet_set, &seen.members, "Correct fleet.template or assignedIds in the operator's chart"),
    ];
    all.into_iter().find_map(|(set, pods, advice)| {
        let why = refused_creation(seen, set.as_ref()?, pods)?;
        let message =
            format!("Kubernetes refuses a Pod: {why}. {advice}, or change the rule that refuses it");
        Some(Problem::stalled(Reason::PodRefused, message))
    })
}

/// Why the API server refuses a missing Pod of a StatefulSet that has these Pods.
pub(super) fn refused_creation<'s>(seen: &'s Observed, set: &StatefulSet, pods: &[Pod]) -> Option<&'s str> {
    let last_seen = |event: &Event| {
        let repeated = event.series.as_ref().map(|series| series.last_observed_time.0);
        let once = event.event_time.as_ref().map(|time| time.0);
        repeated.max(once).max(event.deprecated_last_timestamp.as_ref().map(|time| time.0))
    };
    let is_about_set =
        |event: &&Event| event.regarding.as_ref().is_some_and(|one| one.uid == set.metadata.uid);
    let event = seen.failed_creations.iter().filter(is_about_set).max_by_key(|event| last_seen(event))?;
    let newest_pod = pods.iter().filter_map(|pod| Some(pod.metadata.creation_timestamp.as_ref()?.0)).max();
    // A conflict between two attempts is reported in the same way.
    let why = event.note.as_deref().filter(|note| note.contains("forbidden") || note.contains("denied"))?;
    (model::lacks_pods(set, pods.len()) && last_seen(event) >= newest_pod).then_some(why)
}

/// `why` is the scheduler's message.
fn unschedulable(pod: &str, why: &str, claim: Option<&PersistentVolumeClaim>) -> Problem {
    let why = why.trim_end_matches('.');
    let is_about_volume = why.to_ascii_lowercase().contains("volume");
    let Some(claim) = claim.filter(|_| is_about_volume) else {
        let message = format!(
            "Pod '{pod}' can't be scheduled: {why}. Add nodes, reduce spec.resources.requests, or relax spec.placement and spec.template"
        );
        return Problem::stalled(Reason::Unschedulable, message);
    };
    let (name, is_pending) =
        (volumes::name(claim), volumes::phase(claim) == "Pending" || why.contains("unbound"));
    let advice = if is_pending {
        let class = claim.spec.as_ref().and_then(|spec| spec.storage_class_name.as_deref());
        let class =
            class.map(|class| format!("Its claim asks for the StorageClass '{class}'. ")).unwrap_or_default();
        format!("{class}If this takes long, see 'kubectl describe pvc {name}' and 'kubectl get storageclass'")
    } else {
        format!(
            "If the volume is lost for good, and another instance is a ready primary, run 'kubectl delete pvc \
             {name}'. This deletes the data of this instance"
        )
    };
    let message = format!("Pod '{pod}' waits for its volume: {why}. {advice}");
    // Each new volume is pending while it is provisioned.
    Problem { reason: Reason::WaitingForVolume, message, is_stalled: !is_pending }
}

fn waiting(pod: &Pod, container: &ContainerStatus, seen: &Observed) -> Option<Problem> {
    let end = container.state.as_ref()?.terminated.as_ref();
    if container.restart_count > 0 && end.is_some_and(|end| end.exit_code != 0) && !pods::is_leaving(pod) {
        return Some(Problem::stalled(Reason::InstanceFails, crash(pod, container, seen)));
    }
    let state = container.state.as_ref()?.waiting.as_ref()?;
    let (name, own, image) = (pods::name(pod), &container.name, &container.image);
    let why = state.message.as_deref().unwrap_or("no reason is given");
    let (reason, message) = match state.reason.as_deref()? {
        "ErrImagePull" | "ImagePullBackOff" | "InvalidImageName" | "ErrImageNeverPull" => (
            Reason::ImageUnavailable,
            format!(
                "Pod '{name}' can't get the image '{image}': {why}. Correct spec.image or spec.imagePullSecrets"
            ),
        ),
        "ImageInspectError" => (
            Reason::ImageUnavailable,
            format!(
                "Pod '{name}' can't use the image '{image}': {why}. Name its registry too, such as docker.io"
            ),
        ),
        "CrashLoopBackOff" => (Reason::InstanceFails, crash(pod, container, seen)),
        "CreateContainerConfigError" | "CreateContainerError" | "RunContainerError" => {
            (Reason::InstanceFails, format!("The container '{own}' of Pod '{name}' can't be started: {why}"))
        }
        _ => return None,
    };
    Some(Problem::stalled(reason, message))
}

/// The end of the log isn't quoted, because a server repeats a line of its file that it refuses, even with a password.
fn crash(pod: &Pod, container: &ContainerStatus, seen: &Observed) -> String {
    let (name, own) = (pods::name(pod), &container.name);
    let end = container.last_state.as_ref().and_then(|state| state.terminated.as_ref());
    let log = end.and_then(|end| end.message.as_deref()).unwrap_or_default();
    if end.is_some_and(|end| end.reason.as_deref() == Some("OOMKilled")) {
        return format!("The container '{own}' of Pod '{name}' runs out of memory. Raise its memory limit");
    }
    if log.contains("Permission denied") {
        return format!(
            "The server in Pod '{name}' may not use its files. Set securityContext.runAsUser in spec.template to their owner"
        );
    }
    if log.contains("Can't handle RDB format version") {
        return format!(
            "The server in Pod '{name}' can't read its files, which a newer one wrote. Set spec.image back"
        );
    }
    if log.contains("Unknown command") && log.contains("reading the append only file") {
        return format!(
            "The append-only file of Pod '{name}' has a command that its server doesn't know. Take back the change of \
             rename-command, loadmodule or spec.image, and run BGREWRITEAOF on all instances before you try it again"
        );
    }
    let claim = pods::claim(pod, &seen.claims).filter(|_| faults::is_damaged(pod));
    match claim.map(volumes::name) {
        Some(claim) if seen.primary_pod().is_some_and(pods::is_ready) => format!(
            "A file of Pod '{name}' is damaged. If the primary has all data that you need, run 'kubectl \
             delete pvc {claim} --wait=false' and 'kubectl delete pod {name}'"
        ),
        Some(claim) => format!(
            "A file of Pod '{name}' is damaged, and no other instance is a ready primary. Copy the volume \
             of the claim '{claim}', then repair the file that the Pod's log names. For an append-only file, use \
             'redis-check-aof --fix'"
        ),
        None => format!(
            "The container '{own}' of Pod '{name}' keeps exiting. 'kubectl logs {name} -c {own} --previous' shows why"
        ),
    }
}
