//! Errors in the form of RFC 9457.

use std::time::Duration;

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use utoipa::{IntoResponses, ToSchema};

use crate::http::routes::Refusal;
use crate::types::explanation::{Activity, Facts};

/// An error
#[derive(Debug, Serialize, ToSchema, IntoResponses)]
#[response(status = "default", content_type = "application/problem+json")]
pub(in crate::http) struct Problem {
    /// The kind of error, such as `/api/v1/problems/not-found`.
    #[serde(rename = "type")]
    kind: String,
    /// The kind in a few words.
    title: &'static str,
    /// The HTTP status.
    status: u16,
    /// What is wrong with this request, and what is allowed.
    detail: String,
    /// The group that it is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<String>,
    /// When vedette retries the failover, in UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_attempt_at: Option<String>,
}

impl Problem {
    fn new(status: StatusCode, kind: &'static str, title: &'static str, detail: &str) -> Self {
        let kind = format!("/api/v1/problems/{kind}");
        let (group, next_attempt_at) = (None, None);
        Self { kind, title, status: status.as_u16(), detail: detail.to_owned(), group, next_attempt_at }
    }

    #[cfg(test)]
    pub(super) const fn status(&self) -> u16 {
        self.status
    }

    pub(super) fn not_found(detail: &str) -> Self {
        Self::new(StatusCode::NOT_FOUND, "not-found", "Not found", detail)
    }

    pub(super) fn invalid(detail: &str) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "invalid", "The request is invalid", detail)
    }

    pub(super) fn internal(detail: &str) -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, "internal", "The daemon made an error", detail)
    }

    pub(super) fn unavailable(detail: &str) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", "The daemon can't answer now", detail)
    }

    pub(super) fn wrong_host(detail: &str) -> Self {
        Self::new(StatusCode::MISDIRECTED_REQUEST, "wrong-host", "This name isn't allowed", detail)
    }

    pub(super) fn locked(detail: &str) -> Self {
        Self::new(StatusCode::FORBIDDEN, "locked", "Actions are locked", detail)
    }

    pub(super) fn unauthorized(detail: &str) -> Self {
        Self::new(StatusCode::UNAUTHORIZED, "unauthorized", "The token is wrong", detail)
    }

    pub(super) fn too_many(detail: &str) -> Self {
        Self::new(StatusCode::TOO_MANY_REQUESTS, "too-many-attempts", "Too many wrong tokens", detail)
    }

    pub(super) fn stale(detail: &str) -> Self {
        Self::new(StatusCode::PRECONDITION_FAILED, "stale", "The group has changed", detail)
    }

    /// No replica may be promoted.
    pub(super) fn no_good_replica(facts: &Facts, detail: &str) -> Self {
        let problem =
            Self::new(StatusCode::CONFLICT, "no-good-replica", "No replica may be promoted", detail);
        let next = if let Activity::NoReplica { until: Some(until) } = facts.activity {
            Some(until.saturating_sub(facts.now))
        } else {
            None
        };
        let at = next.and_then(|wait| jiff::Timestamp::now().checked_add(Duration::from_millis(wait)).ok());
        let next_attempt_at = at.map(|at| at.strftime("%Y-%m-%dT%H:%M:%SZ").to_string());
        Self { group: Some(facts.group.clone()), next_attempt_at, ..problem }
    }

    /// The primary doesn't hold back writes, for this reason.
    pub(super) fn loses_writes(why: &str) -> Self {
        let detail = format!("{why}. The last writes before the switchover would be lost.");
        Self::new(StatusCode::CONFLICT, "loses-writes", "The switchover needs accept_loss", &detail)
    }

    pub(super) fn high_quorum(detail: &str) -> Self {
        Self::new(StatusCode::CONFLICT, "high-quorum", "No failover could begin", detail)
    }

    pub(super) fn refused(detail: &str) -> Self {
        Self::new(StatusCode::CONFLICT, "refused", "The daemon refuses", detail)
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        Self::unavailable(refusal.text().trim_end())
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let body = serde_json::to_string(&self).unwrap_or_default();
        (status, [(header::CONTENT_TYPE, "application/problem+json")], body).into_response()
    }
}
