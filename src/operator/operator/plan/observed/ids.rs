//! Names the objects of a group's namespace.

use crate::kubernetes::ObjectId;
use crate::operator::render::lease_name;
use crate::operator::types::RedisGroup;

/// Names an object in the group's namespace.
pub(in crate::operator) fn id(group: &RedisGroup, api_version: &str, kind: &str, name: &str) -> ObjectId {
    ObjectId {
        api_version: api_version.to_owned(),
        kind: kind.to_owned(),
        namespace: group.namespace().to_owned(),
        name: name.to_owned(),
    }
}

/// The Lease in which the vedettes record the primary.
pub(in crate::operator) fn lease_id(group: &RedisGroup) -> ObjectId {
    id(group, "coordination.k8s.io/v1", "Lease", &lease_name(group))
}
