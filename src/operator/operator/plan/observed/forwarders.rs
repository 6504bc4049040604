//! What exists of a group's forwarders.

use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;

use super::ids::id;
use super::model::Observed;
use super::{nodes, owners};
use crate::kubernetes::ObjectId;
use crate::operator::render::forwarder::{CONFIRMS, POLICY_SUFFIX};
use crate::operator::types::RedisGroup;

/// Their objects, in the order in which they are written and deleted.
pub(in crate::operator) fn ids(group: &RedisGroup) -> [ObjectId; 5] {
    let name = group.forwarder_name();
    [
        id(group, "v1", "Secret", &name),
        id(group, "networking.k8s.io/v1", "NetworkPolicy", &format!("{}{POLICY_SUFFIX}", group.name())),
        id(group, "v1", "Service", &name),
        id(group, "policy/v1", "PodDisruptionBudget", &name),
        id(group, "apps/v1", "Deployment", &name),
    ]
}

pub(in crate::operator) fn deployment(seen: &Observed) -> Option<&Value> {
    seen.forwarders.objects.iter().find(|(id, _)| id.kind == "Deployment").map(|(_, object)| object)
}

/// An object with a needed name that belongs to another program or another group.
pub(in crate::operator) fn taken<'s>(group: &RedisGroup, seen: &'s Observed) -> Option<&'s ObjectId> {
    let is_needed = |id: &ObjectId| id.kind == "Secret" || group.spec.forwarder_with_pods().is_some();
    let mut all = seen.forwarders.objects.iter();
    all.find(|(id, known)| is_needed(id) && !owners::belongs_to(group, known)).map(|(id, _)| id)
}

/// The DNS name for applications. Their passwords must not be sent to the Service of another program.
pub(in crate::operator) fn host(group: &RedisGroup, seen: &Observed) -> Option<String> {
    group.spec.forwarder_with_pods().filter(|_| taken(group, seen).is_none()).map(|_| group.forwarder_host())
}

/// The Pods that may have clients, or will.
pub(in crate::operator) fn pods(seen: &Observed) -> impl Iterator<Item = &Pod> {
    seen.forwarders.pods.iter().filter(|pod| {
        let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
        !matches!(phase, Some("Failed" | "Succeeded")) && !nodes::is_abandoned(pod, seen.now)
    })
}

/// The number of replicas that new forwarders wait for. `None` if they confirm no writes.
pub(in crate::operator) fn deployed_number(seen: &Observed) -> Option<u32> {
    deployment(seen)?["spec"]["template"]["metadata"]["annotations"][CONFIRMS].as_str()?.parse().ok()
}

/// Whether a forwarder may confirm a write that fewer replicas have.
pub(in crate::operator) fn may_confirm_below(replicas: u32, seen: &Observed) -> bool {
    let number = |pod: &Pod| pod.metadata.annotations.as_ref()?.get(CONFIRMS)?.parse().ok();
    seen.forwarders.error.is_some()
        || pods(seen).filter_map(number).chain(deployed_number(seen)).any(|own: u32| own < replicas)
}
