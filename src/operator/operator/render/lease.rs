//! The Lease in which the vedettes record the primary of a group.

use serde_json::{Value, json};

use super::{fleet, owner};
use crate::operator::types::RedisGroup;
use crate::types::names;

/// The name of a group's Lease.
pub(in crate::operator) fn lease_name(group: &RedisGroup) -> String {
    names::group_lease(fleet::NAME, group.name())
}

/// The Lease of a new group, as a vedette creates it before it chooses the first primary.
///
/// If a Lease is missing, the vedettes wait until no earlier write can land any more. A new group had no earlier
/// writes, so the operator creates its Lease, and the vedettes continue at once.
pub(in crate::operator) fn first_lease(group: &RedisGroup) -> Value {
    let failover = json!({
        "claim": "operator", "kind": "missing", "why": "missing", "epoch": 0, "step": "claimed", "fence": "none",
    });
    json!({
        "apiVersion": "coordination.k8s.io/v1",
        "kind": "Lease",
        "metadata": {
            "name": lease_name(group),
            "namespace": group.namespace(),
            "labels": {
                "app.kubernetes.io/managed-by": "vedette",
                "vedette.dev/fleet": fleet::NAME,
                "vedette.dev/kind": "group",
                "vedette.dev/group": group.name(),
            },
            "annotations": {
                "vedette.dev/form": "1",
                "vedette.dev/group": group.name(),
                "vedette.dev/failover": failover.to_string(),
            },
            "ownerReferences": [owner(group, false)],
        },
        "spec": {"leaseDurationSeconds": 5, "leaseTransitions": 0},
    })
}
