//! Enlarges the volumes of a group.

use serde_json::Value;

use super::Step;
use crate::kubernetes::ObjectId;
use crate::operator::types::{Quantity, RedisGroup};

/// The size that the StatefulSet requests for each volume.
const SIZE: &str = "/spec/volumeClaimTemplates/0/spec/resources/requests/storage";

/// The size of the volumes in a StatefulSet.
pub(super) fn size(set: &Value) -> Option<&Value> {
    set.pointer(SIZE)
}

/// The next steps that enlarge the volumes.
///
/// First every claim gets the new size. The claim template is immutable, so the StatefulSet is then deleted without
/// its Pods, and the next plan creates it again.
pub(super) fn growth(group: &RedisGroup, set: Option<&Value>, claims: &[Value]) -> Vec<Step> {
    let (Some(storage), Some(set)) = (&group.spec.storage, set) else { return Vec::new() };
    let units = |size: Option<&Value>| Quantity(size?.as_str()?.to_owned()).units();
    let (Some(wanted), Some(known)) = (storage.size.units(), units(size(set))) else { return Vec::new() };
    // Claims from an earlier StatefulSet may be too small. The API server enlarges only bound claims.
    let small = claims.iter().filter(|claim| claim["status"]["phase"] == "Bound").filter(|claim| {
        units(claim.pointer("/spec/resources/requests/storage")).is_some_and(|known| known < wanted)
    });
    let steps: Vec<Step> = small.map(|claim| Step::Grow(id(claim), storage.size.clone())).collect();
    if !steps.is_empty() || wanted <= known {
        return steps;
    }
    let uid = set["metadata"]["uid"].as_str().unwrap_or_default();
    vec![Step::Replace(ObjectId::of(set), uid.to_owned())]
}

/// The items of a list lack their kind.
fn id(claim: &Value) -> ObjectId {
    ObjectId { api_version: "v1".to_owned(), kind: "PersistentVolumeClaim".to_owned(), ..ObjectId::of(claim) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::operator::types::Storage;

    #[test]
    fn a_bound_claim_from_an_earlier_stateful_set_is_enlarged() {
        let size = Quantity("2Gi".to_owned());
        let mut group = RedisGroup::default();
        group.spec.storage = Some(Storage { size: size.clone(), ..Storage::default() });
        let claim = |size: &str, phase: &str| json!({"spec": {"resources": {"requests": {"storage": size}}}, "status": {"phase": phase}});
        let set = json!({"spec": {"volumeClaimTemplates": [claim("2Gi", "Pending")]}});
        let claims = [claim("1Gi", "Bound"), claim("1Gi", "Pending"), claim("2Gi", "Bound")];
        assert_eq!(growth(&group, Some(&set), &claims), [Step::Grow(id(&claims[0]), size)]);
    }
}
