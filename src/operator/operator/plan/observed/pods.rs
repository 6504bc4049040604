//! Reads the state of a Pod.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Container, ContainerStatus, PersistentVolumeClaim, Pod, PodCondition};

use super::ids::id;
use crate::kubernetes::ObjectId;
use crate::operator::render::{GROUP_LABEL, resources};
use crate::operator::types::{RedisGroup, Resources};
use crate::types::objects::LEAVING;

/// The name of the server's container in the Pods that the operator defines.
pub(in crate::operator) const SERVER: &str = "redis";
/// The label with the name of the ControllerRevision that has a Pod's template.
pub(in crate::operator) const REVISION: &str = "controller-revision-hash";
/// The value of [`LEAVING`] on a Pod that only hands over its role. The operator removes it afterwards.
pub(in crate::operator) const FOR_SWITCHOVER: &str = "role-only";

pub(in crate::operator) fn name(pod: &Pod) -> &str {
    pod.metadata.name.as_deref().unwrap_or_default()
}

/// The id and the uid.
pub(in crate::operator) fn identify(group: &RedisGroup, pod: &Pod) -> (ObjectId, String) {
    (id(group, "v1", "Pod", name(pod)), pod.metadata.uid.clone().unwrap_or_default())
}

/// The name of its node. Empty until it is scheduled.
pub(in crate::operator) fn node(pod: &Pod) -> &str {
    pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref()).unwrap_or_default()
}

/// The number of a Pod in the group's StatefulSet.
pub(in crate::operator) fn ordinal(group: &RedisGroup, pod: &str) -> Option<i32> {
    pod.strip_prefix(group.set_name())?.strip_prefix('-')?.parse::<u16>().ok().map(i32::from)
}

pub(in crate::operator) fn condition<'p>(pod: &'p Pod, kind: &str) -> Option<&'p PodCondition> {
    pod.status.as_ref()?.conditions.as_ref()?.iter().find(|condition| condition.type_ == kind)
}

pub(in crate::operator) fn is_ready(pod: &Pod) -> bool {
    condition(pod, "Ready").is_some_and(|ready| ready.status == "True") && !is_leaving(pod)
}

/// Since when its condition `Ready` is not true.
pub(in crate::operator) fn unready_since(pod: &Pod) -> Option<Timestamp> {
    Some(condition(pod, "Ready").filter(|ready| ready.status != "True")?.last_transition_time.as_ref()?.0)
}

pub(in crate::operator) const fn is_leaving(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_some()
}

/// No switchover leads to such a Pod, so it must be replaced even if the update is taken back.
pub(in crate::operator) fn is_asked_to_leave(pod: &Pod) -> bool {
    pod.metadata
        .annotations
        .as_ref()
        .and_then(|all| all.get(LEAVING))
        .is_some_and(|value| value != FOR_SWITCHOVER)
}

/// Whether it is asked to leave, or only to give up the role of the primary.
pub(in crate::operator) fn hands_over(pod: &Pod) -> bool {
    pod.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(LEAVING))
}

/// Whether a Pod was created before the group took over its StatefulSet.
pub(in crate::operator) fn is_foreign(pod: &Pod) -> bool {
    !pod.metadata.labels.as_ref().is_some_and(|all| all.contains_key(GROUP_LABEL))
}

/// The container with this name. A service mesh may put its own before it.
pub(in crate::operator) fn container<'p>(pod: &'p Pod, name: &str) -> Option<&'p Container> {
    pod.spec.as_ref()?.containers.iter().find(|container| container.name == name)
}

pub(in crate::operator) fn revision(pod: &Pod) -> Option<&str> {
    pod.metadata.labels.as_ref()?.get(REVISION).map(String::as_str)
}

/// The resources of the server's container in the Pod's spec.
pub(in crate::operator) fn desired_resources(pod: &Pod) -> Resources {
    resources::read(&container(pod, SERVER).map(|server| &server.resources))
}

/// The resources that the kubelet has applied. One that reports none can't resize.
pub(super) fn actual_resources(pod: &Pod) -> Resources {
    let reported = server_status(pod).and_then(|status| status.resources.as_ref());
    reported.map_or_else(|| desired_resources(pod), resources::read)
}

pub(super) fn is_resize_infeasible(pod: &Pod) -> bool {
    condition(pod, "PodResizePending")
        .is_some_and(|one| one.status == "True" && one.reason.as_deref() == Some("Infeasible"))
}

/// Whether the kubelet has applied the last resize.
pub(in crate::operator) fn has_desired_resources(pod: &Pod) -> bool {
    resources::are_equal(&desired_resources(pod), &actual_resources(pod))
}

/// The memory limit of the server's container, in bytes. During a resize the lower one counts.
pub(in crate::operator) fn memory_limit(pod: &Pod) -> Option<u64> {
    [desired_resources(pod), actual_resources(pod)].iter().filter_map(resources::memory_limit).min()
}

fn statuses(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten())
}

/// Whether the server's container runs. In a Pod that another program created, it may have any name.
pub(in crate::operator) fn may_run(pod: &Pod) -> bool {
    let runs =
        |container: &ContainerStatus| container.state.as_ref().is_some_and(|state| state.running.is_some());
    statuses(pod).find(|container| container.name == SERVER).map_or_else(|| statuses(pod).any(runs), runs)
}

/// The status of the server's container.
pub(in crate::operator) fn server_status(pod: &Pod) -> Option<&ContainerStatus> {
    statuses(pod).find(|container| container.name == SERVER)
}

/// Whether the server's container has ended and was started again.
pub(in crate::operator) fn has_restarted(pod: &Pod) -> bool {
    statuses(pod).any(|container| container.name == SERVER && container.restart_count > 0)
}

/// Whether the kubelet last reported the server's container as ready.
pub(in crate::operator) fn has_ready_server(pod: &Pod) -> bool {
    statuses(pod).any(|container| container.name == SERVER && container.ready)
}

/// The claim of the volume with a Pod's data.
pub(in crate::operator) fn claim<'c>(
    pod: &Pod,
    claims: &'c [PersistentVolumeClaim],
) -> Option<&'c PersistentVolumeClaim> {
    let volumes = pod.spec.as_ref()?.volumes.iter().flatten();
    let mut names = volumes.filter_map(|volume| Some(&volume.persistent_volume_claim.as_ref()?.claim_name));
    names.find_map(|name| claims.iter().find(|claim| claim.metadata.name.as_ref() == Some(name)))
}
