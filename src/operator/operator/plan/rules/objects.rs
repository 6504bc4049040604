//! Whose an object is, how long it lives, and the writes that bring it up to date.
//!
//! Most objects are deleted with their group. The passwords, the ConfigMap and the Lease are also owned by the claims of
//! the volumes, so they last as long as the data. A later group of the same name takes them over.

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use serde_json::{Value, json};

use super::ownership;
use super::problem::Problem;
use super::step::Step;
use crate::kubernetes::ObjectId;
use crate::operator::plan::observed::ids::id;
use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::{nodes, owners, pods, set, volumes};
use crate::operator::render::{self, APPLIED, Wanted};
use crate::operator::types::{KIND, RedisGroup, ReplicaService, ServiceType};
use crate::types::conditions::Reason;

/// Whether only an earlier group of this name owns an object.
pub(super) fn is_doomed(group: &RedisGroup, object: &Value) -> bool {
    let is_earlier =
        |owner: &Value| owner["kind"] == KIND && owner["uid"] != group.uid() && owner["controller"] == true;
    owners::belongs_to(group, object)
        && owners::owners(object).next().is_some()
        && owners::owners(object).all(is_earlier)
}

/// Reports what is left of an earlier group of this name, while Kubernetes deletes it.
///
/// Its primary must end first. It would otherwise wait for new replicas, and keep them from choosing among the volumes.
pub(in crate::operator) fn predecessor(group: &RedisGroup, seen: &Observed) -> Option<Problem> {
    let object = seen.objects.iter().find(|(_, object)| is_doomed(group, object)).map(|(id, _)| id.clone());
    let is_gone = seen.sets().next().is_none() && seen.service.is_none();
    let is_ending = |pod: &&Pod| {
        let has_owner = pod.metadata.owner_references.iter().flatten().next().is_some();
        is_gone
            && !pods::is_foreign(pod)
            && (has_owner || pods::is_leaving(pod))
            && !nodes::is_abandoned(pod, seen.now)
    };
    let left = object
        .or_else(|| seen.pods.iter().find(is_ending).map(|pod| id(group, "v1", "Pod", pods::name(pod))))?;
    let message = format!(
        "The {} '{}' of an earlier RedisGroup with this name is still being deleted",
        left.kind, left.name
    );
    Some(Problem::passing(Reason::WaitingForDeletion, message))
}

/// The claims as owners. Those of `spec.source` are the user's as long as the StatefulSet is.
pub(super) fn claims_as_owners(group: &RedisGroup, seen: &Observed) -> Vec<Value> {
    let kept =
        seen.claims.iter().filter(|claim| volumes::is_kept(claim) && set::theirs(group, seen).is_none());
    let owner = |claim| {
        let (name, uid) = (volumes::name(claim), &claim.metadata.uid);
        json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "name": name, "uid": uid})
    };
    kept.map(owner).collect()
}

/// The step that lets the Lease last as long as the group or its volumes. A failover isn't disturbed by it.
pub(super) fn keep_lease(group: &RedisGroup, seen: &Observed) -> Option<Step> {
    let lease = seen.lease.as_ref().filter(|_| group.may_change())?;
    let is_held = lease.spec.as_ref()?.holder_identity.as_ref().is_some_and(|holder| !holder.is_empty());
    let own = [render::owner(group, false)].into_iter().chain(claims_as_owners(group, seen));
    let mut wanted: Vec<OwnerReference> =
        own.filter_map(|owner| serde_json::from_value(owner).ok()).collect();
    let known = lease.metadata.owner_references.as_deref().unwrap_or_default();
    wanted.retain(|owner| known.iter().all(|known| known.uid != owner.uid));
    if is_held || wanted.is_empty() {
        return None;
    }
    // The garbage collector removes the owners that no longer exist.
    let mut lease = lease.clone();
    lease.metadata.owner_references.get_or_insert_default().extend(wanted);
    Some(Step::SetOwners(Box::new(lease)))
}

/// Version 0.1.0 opened the Service for replicas to the outside, too. It keeps that address until the user decides.
pub(in crate::operator) fn keep_replica_address(group: &mut RedisGroup, seen: &Observed) {
    let existing = seen.objects.get(&id(group, "v1", "Service", &format!("{}-replicas", group.name())));
    let service = &mut group.spec.service;
    if service.kind != ServiceType::ClusterIp
        && existing.is_some_and(|existing| existing["spec"]["type"] == json!(service.kind))
    {
        let as_before = ReplicaService { kind: service.kind, annotations: service.annotations.clone() };
        service.replicas.get_or_insert(as_before);
    }
}

/// The object as it exists.
pub(super) fn known<'s>(wanted: &Wanted, seen: &'s Observed) -> Option<&'s Value> {
    seen.objects.get(&ObjectId::of(&wanted.object))
}

/// The writes that bring one object up to date.
pub(super) fn writes(wanted: Wanted, seen: &Observed) -> Vec<Step> {
    let existing = known(&wanted, seen);
    writes_over(wanted, existing)
}

/// As [`writes`], for an object that was read separately.
pub(super) fn writes_over(wanted: Wanted, existing: Option<&Value>) -> Vec<Step> {
    let applied = |object: &Value| object["metadata"]["annotations"].get(APPLIED).cloned();
    let is_up_to_date = |known| {
        applied(known) == applied(&wanted.object) && ownership::owns_all_fields(known, &wanted.object)
    };
    match existing {
        Some(known) if is_up_to_date(known) => Vec::new(),
        // The object is being deleted. A later plan creates it again.
        Some(known) if known["metadata"].get("deletionTimestamp").is_some() => Vec::new(),
        Some(_) => vec![Step::Apply(wanted.object)],
        None => wanted.first.map(Step::Create).into_iter().chain([Step::Apply(wanted.object)]).collect(),
    }
}

/// The step that deletes an object of the group, unless it is gone or going.
pub(super) fn deletion(group: &RedisGroup, seen: &Observed, id: ObjectId) -> Option<Step> {
    let metadata = &seen.objects.get(&id).filter(|object| owners::belongs_to(group, object))?["metadata"];
    let uid = metadata["uid"].as_str().filter(|_| metadata.get("deletionTimestamp").is_none())?;
    Some(Step::Delete(id, uid.to_owned()))
}

/// Reports the first object that exists, and isn't the operator's.
pub(super) fn name_taken(
    all: &[Wanted],
    seen: &Observed,
    is_ours: impl Fn(&Value) -> bool,
) -> Result<(), Problem> {
    let Some(taken) = all.iter().find(|wanted| known(wanted, seen).is_some_and(|known| !is_ours(known)))
    else {
        return Ok(());
    };
    let id = ObjectId::of(&taken.object);
    let message = format!(
        "The {} '{}' exists and doesn't belong to this RedisGroup. Delete it, or use another name for the RedisGroup",
        id.kind, id.name
    );
    Err(Problem::stalled(Reason::NameTaken, message))
}
