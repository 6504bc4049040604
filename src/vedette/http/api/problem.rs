//! The errors that only a daemon has.

use std::time::Duration;

use axum::http::StatusCode;

use crate::http::routes::Refusal;
use crate::types::explanation::{Activity, Facts};
use crate::web::Problem;

pub(super) fn unavailable(detail: &str) -> Problem {
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", "The daemon can't answer now", detail)
}

pub(super) fn locked(detail: &str) -> Problem {
    Problem::new(StatusCode::FORBIDDEN, "locked", "Actions are locked", detail)
}

pub(super) fn too_many(detail: &str) -> Problem {
    Problem::new(StatusCode::TOO_MANY_REQUESTS, "too-many-attempts", "Too many wrong tokens", detail)
}

pub(super) fn stale(detail: &str) -> Problem {
    Problem::new(StatusCode::PRECONDITION_FAILED, "stale", "The group has changed", detail)
}

/// No replica may be promoted.
pub(super) fn no_good_replica(facts: &Facts, detail: &str) -> Problem {
    let mut problem =
        Problem::new(StatusCode::CONFLICT, "no-good-replica", "No replica may be promoted", detail);
    let next = if let Activity::NoReplica { until: Some(until) } = facts.activity {
        Some(until.saturating_sub(facts.now))
    } else {
        None
    };
    let at = next.and_then(|wait| jiff::Timestamp::now().checked_add(Duration::from_millis(wait)).ok());
    problem.next_attempt_at = at.map(|at| at.strftime("%Y-%m-%dT%H:%M:%SZ").to_string().into());
    problem.group = Some(facts.group.as_str().into());
    problem
}

/// The primary doesn't hold back writes, for this reason.
pub(super) fn loses_writes(why: &str) -> Problem {
    let detail = format!("{why}. The last writes before the switchover would be lost.");
    Problem::new(StatusCode::CONFLICT, "loses-writes", "The switchover needs accept_loss", &detail)
}

pub(super) fn high_quorum(detail: &str) -> Problem {
    Problem::new(StatusCode::CONFLICT, "high-quorum", "No failover could begin", detail)
}

pub(super) fn refused(detail: &str) -> Problem {
    Problem::new(StatusCode::CONFLICT, "refused", "The daemon refuses", detail)
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        unavailable(refusal.text().trim_end())
    }
}
