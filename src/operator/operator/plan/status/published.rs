//! The condition `PodsPublished`.

use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::rules::publishing;
use crate::operator::types::RedisGroup;

/// The condition that says whether the hashes are up to date.
pub(in crate::operator) const PUBLISHED: &str = "PodsPublished";

/// The status, the reason and the message of the condition. `None` without `spec.publishPods`.
pub(super) fn condition(group: &RedisGroup, seen: &Observed) -> Option<[String; 3]> {
    let checked = publishing::check(group, seen, group.spec.publish_pods.as_ref()?);
    let generation = group.metadata.generation.unwrap_or_default();
    // A new operator knows nothing yet.
    let known = group.status.condition(PUBLISHED).filter(|known| known.observed_generation == generation);
    let outcome = checked.err().map(Err).or_else(|| seen.published.clone());
    let words = match (&outcome, known) {
        (Some(Ok(())), _) => ["True", "Published", "Each selected Pod has its hash"],
        (Some(Err(obstacle)), _) => ["False", obstacle.reason, &obstacle.message],
        (None, Some(known)) => [&*known.status, &known.reason, &known.message],
        (None, None) => ["Unknown", "Publishing", "The operator hasn't written the hashes yet"],
    };
    Some(words.map(str::to_owned))
}
