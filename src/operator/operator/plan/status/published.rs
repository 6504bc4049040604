//! The condition `PodsPublished`.

use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::rules::finding::Finding;
use crate::operator::plan::rules::publishing;
use crate::operator::types::RedisGroup;
use crate::types::conditions::{Kind, Reason, Status};

/// The status, the reason and the message of the condition. `None` without `spec.publishPods`.
pub(super) fn condition(group: &RedisGroup, seen: &Observed) -> Option<Finding> {
    let checked = publishing::check(group, seen, group.spec.publish_pods.as_ref()?);
    let generation = group.metadata.generation.unwrap_or_default();
    // A new operator knows nothing yet.
    let known = group.status.get(Kind::PodsPublished).filter(|known| known.observed_generation == generation);
    let outcome = checked.err().map(Err).or_else(|| seen.published.clone());
    let known =
        known.and_then(|known| Some((Status::parse(&known.status)?, known.reason()?, known.message.clone())));
    Some(match (outcome, known) {
        (Some(Ok(())), _) => (Status::True, Reason::Published, "Each selected Pod has its hash".to_owned()),
        (Some(Err(obstacle)), _) => (Status::False, obstacle.reason, obstacle.message),
        (None, Some(known)) => known,
        (None, None) => {
            (Status::Unknown, Reason::Publishing, "The operator hasn't written the hashes yet".to_owned())
        }
    })
}
