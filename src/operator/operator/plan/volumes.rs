//! The volumes of a group, and how they are enlarged.

use std::collections::BTreeSet;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;

use super::model::{Step, id};
use super::pods;
use crate::kubernetes::ObjectId;
use crate::operator::types::{Quantity, RedisGroup};

pub(super) fn name(claim: &PersistentVolumeClaim) -> &str {
    claim.metadata.name.as_deref().unwrap_or_default()
}

pub(super) fn claim_id(group: &RedisGroup, claim: &PersistentVolumeClaim) -> ObjectId {
    id(group, "v1", "PersistentVolumeClaim", name(claim))
}

pub(super) fn phase(claim: &PersistentVolumeClaim) -> &str {
    claim.status.as_ref().and_then(|status| status.phase.as_deref()).unwrap_or_default()
}

/// Whether Kubernetes may leave the files of a volume with their owner. It does so for folders of a node and for NFS, and a
/// volume without a provisioner may be either.
pub(super) fn may_ignore_fs_group(claim: &PersistentVolumeClaim) -> bool {
    let annotations = claim.metadata.annotations.as_ref();
    match annotations.and_then(|all| all.get("volume.kubernetes.io/storage-provisioner")) {
        Some(name) => ["local-path", "hostpath", "host-path", "nfs"].iter().any(|kind| name.contains(kind)),
        None => claim.spec.as_ref().is_some_and(|spec| spec.volume_name.is_some()),
    }
}

/// Whether a claim's volume can hold data, now and later.
pub(super) fn is_kept(claim: &PersistentVolumeClaim) -> bool {
    phase(claim) != "Lost" && claim.metadata.deletion_timestamp.is_none()
}

/// The ordinal of the Pod that uses a claim, if it is such a claim.
pub(super) fn ordinal(group: &RedisGroup, claim: &PersistentVolumeClaim) -> Option<i32> {
    let pod = name(claim).get(name(claim).rfind(&format!("{}-", group.set_name()))?..)?;
    pods::ordinal(group, pod).filter(|_| is_kept(claim))
}

/// The ordinals of the Pods that have such a claim.
pub(super) fn ordinals(group: &RedisGroup, claims: &[PersistentVolumeClaim]) -> BTreeSet<i32> {
    claims.iter().filter_map(|claim| ordinal(group, claim)).collect()
}

fn requested(claim: &PersistentVolumeClaim) -> Option<Quantity> {
    Some(Quantity(claim.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?.get("storage")?.0.clone()))
}

/// The size that a StatefulSet requests for each volume.
pub(super) fn size(set: &StatefulSet) -> Option<Quantity> {
    requested(set.spec.as_ref()?.volume_claim_templates.as_ref()?.first()?)
}

/// The next steps that enlarge the volumes.
///
/// First every claim gets the new size. The claim template is immutable, so the StatefulSet is then deleted without
/// its Pods, and the next plan creates it again.
pub(super) fn growth(
    group: &RedisGroup,
    set: Option<&StatefulSet>,
    claims: &[PersistentVolumeClaim],
) -> Vec<Step> {
    let Some(set) = set else { return Vec::new() };
    let steps = claim_growth(group, claims);
    if steps.is_empty() && is_too_small(group, size(set)) { vec![replacement(group, set)] } else { steps }
}

fn is_too_small(group: &RedisGroup, size: Option<Quantity>) -> bool {
    let wanted = group.spec.storage.as_ref().and_then(|storage| storage.size.units());
    size.and_then(|size| size.units()).zip(wanted).is_some_and(|(known, wanted)| known < wanted)
}

/// The steps that give each claim the size of the spec. The API server enlarges only bound claims.
pub(super) fn claim_growth(group: &RedisGroup, claims: &[PersistentVolumeClaim]) -> Vec<Step> {
    let Some(storage) = &group.spec.storage else { return Vec::new() };
    let small =
        claims.iter().filter(|claim| phase(claim) == "Bound" && is_too_small(group, requested(claim)));
    small.map(|claim| Step::Grow(claim_id(group, claim), storage.size.clone())).collect()
}

/// The step that deletes the StatefulSet without its Pods.
pub(super) fn replacement(group: &RedisGroup, set: &StatefulSet) -> Step {
    Step::Replace(
        id(group, "apps/v1", "StatefulSet", group.set_name()),
        set.metadata.uid.clone().unwrap_or_default(),
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::operator::plan::tests::typed;
    use crate::operator::types::Storage;

    #[test]
    fn a_bound_claim_from_an_earlier_stateful_set_is_enlarged() {
        let size = Quantity("2Gi".to_owned());
        let mut group = RedisGroup::default();
        group.spec.storage = Some(Storage { size: size.clone(), ..Storage::default() });
        let claim = |size: &str, phase: &str| json!({"spec": {"resources": {"requests": {"storage": size}}}, "status": {"phase": phase}});
        let set = typed(&json!({"spec": {"volumeClaimTemplates": [claim("2Gi", "Pending")]}}));
        let claims = [claim("1Gi", "Bound"), claim("1Gi", "Pending"), claim("2Gi", "Bound")]
            .map(|claim| typed(&claim));
        assert_eq!(growth(&group, Some(&set), &claims), [Step::Grow(claim_id(&group, &claims[0]), size)]);
    }
}
