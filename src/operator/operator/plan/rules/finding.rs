//! Makes a condition of a RedisGroup or a RedisBackup.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::operator::plan::observed::times;
use crate::operator::types::Condition;
use crate::types::conditions::{Kind, Reason, Status};

/// The status, the reason and the message of a condition.
pub(in crate::operator) type Finding = (Status, Reason, String);

/// A condition of an object that has the `known` ones.
pub(in crate::operator) fn condition(
    object: &ObjectMeta,
    known: &[Condition],
    now: Timestamp,
    kind: Kind,
    (status, reason, message): Finding,
) -> Condition {
    let known = known.iter().find(|known| known.is(kind) && known.has(status));
    // The wait before a takeover counts from this time, and a primary may have been full for days.
    let known = known
        .filter(|known| reason != Reason::SlotsNotServed || known.reason() != Some(Reason::WritesRefused));
    Condition {
        kind: kind.as_str().to_owned(),
        status: status.as_str().to_owned(),
        reason: reason.as_str().to_owned(),
        message,
        last_transition_time: known
            .map_or_else(|| times::written(now), |known| known.last_transition_time.clone()),
        observed_generation: object.generation.unwrap_or_default(),
    }
}
