//! Makes a condition of a RedisGroup or a RedisBackup.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::operator::plan::observed::times;
use crate::operator::types::Condition;

/// A condition of an object that has the `known` ones.
pub(in crate::operator) fn condition(
    object: &ObjectMeta,
    known: &[Condition],
    now: Timestamp,
    [kind, status, reason, message]: [&str; 4],
) -> Condition {
    let known = known.iter().find(|known| known.kind == kind && known.status == status);
    Condition {
        kind: kind.to_owned(),
        status: status.to_owned(),
        reason: reason.to_owned(),
        message: message.to_owned(),
        last_transition_time: known
            .map_or_else(|| times::written(now), |known| known.last_transition_time.clone()),
        observed_generation: object.generation.unwrap_or_default(),
    }
}
