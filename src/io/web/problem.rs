//! Errors in the form of RFC 9457.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use utoipa::{IntoResponses, ToSchema};

/// An error
#[derive(Debug, Serialize, ToSchema, IntoResponses)]
#[response(status = "default", content_type = "application/problem+json")]
pub struct Problem {
    /// The kind of error, such as `/api/v1/problems/not-found`.
    #[serde(rename = "type")]
    #[schema(value_type = String)]
    kind: Box<str>,
    /// The kind in a few words.
    title: &'static str,
    /// The HTTP status.
    status: u16,
    /// What is wrong with this request, and what is allowed.
    pub detail: String,
    /// The group that it is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub group: Option<Box<str>>,
    /// When vedette retries the failover, in UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub next_attempt_at: Option<Box<str>>,
    /// The fields of the request that are wrong.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(inline)]
    pub errors: Vec<FieldError>,
}

/// What is wrong with one field
#[derive(Debug, Serialize, ToSchema)]
pub struct FieldError {
    /// Its path, such as `spec.replicas`.
    pub field: String,
    /// What is wrong, and what is allowed.
    pub detail: String,
}

impl Problem {
    pub fn new(status: StatusCode, kind: &'static str, title: &'static str, detail: &str) -> Self {
        let kind = format!("/api/v1/problems/{kind}").into();
        let (group, next_attempt_at, errors) = (None, None, Vec::new());
        Self {
            kind,
            title,
            status: status.as_u16(),
            detail: detail.to_owned(),
            group,
            next_attempt_at,
            errors,
        }
    }

    pub const fn status(&self) -> u16 {
        self.status
    }

    /// Whether it is of this kind.
    pub fn is(&self, kind: &str) -> bool {
        self.kind.rsplit('/').next() == Some(kind)
    }

    pub fn not_found(detail: &str) -> Self {
        Self::new(StatusCode::NOT_FOUND, "not-found", "Not found", detail)
    }

    pub fn invalid(detail: &str) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "invalid", "The request is invalid", detail)
    }

    pub fn internal(detail: &str) -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, "internal", "The daemon made an error", detail)
    }

    pub fn wrong_host(detail: &str) -> Self {
        Self::new(StatusCode::MISDIRECTED_REQUEST, "wrong-host", "This name isn't allowed", detail)
    }

    pub fn unauthorized(detail: &str) -> Self {
        Self::new(StatusCode::UNAUTHORIZED, "unauthorized", "The token is wrong", detail)
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let body = serde_json::to_string(&self).unwrap_or_default();
        (status, [(header::CONTENT_TYPE, "application/problem+json")], body).into_response()
    }
}
