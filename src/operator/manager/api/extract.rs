//! The parts of a request. Each is checked here, so that no handler puts an unchecked text into a path.

use axum::body::to_bytes;
use axum::extract::{FromRequest, FromRequestParts, RawPathParams, Request};
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use serde::de::DeserializeOwned;
use utoipa::IntoParams;

use crate::manager::cluster::checked;
use crate::web::{Parameters, Problem};

const LONGEST_BODY: usize = 256 << 10;
const MOST_NAMESPACES: usize = 100;

pub(super) fn parameters(parts: &Parts) -> Parameters {
    Parameters::of(parts.uri.query().map(str::to_owned))
}

/// An empty value counts as none.
pub(super) fn name(parameters: &Parameters, what: &str) -> Result<Option<String>, Problem> {
    let text = parameters.get(what).filter(|text| !text.is_empty());
    text.map(|text| checked(what, text).map(str::to_owned)).transpose()
}

/// Which groups a request is about.
#[derive(Debug, Default, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Wanted {
    /// Further namespaces to look in, separated by commas, for a caller who may not list all
    #[param(value_type = Option<String>, pattern = "^([a-z0-9][a-z0-9.-]{0,252}(,[a-z0-9][a-z0-9.-]{0,252}){0,99})?$")]
    pub(super) namespaces: Vec<String>,
    /// Only this namespace
    #[param(pattern = "^([a-z0-9][a-z0-9.-]{0,252})?$")]
    pub(super) namespace: Option<String>,
    /// Only groups with this name
    #[param(pattern = "^([a-z0-9][a-z0-9.-]{0,252})?$")]
    pub(super) group: Option<String>,
}

impl<S: Sync> FromRequestParts<S> for Wanted {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let parameters = parameters(parts);
        let listed = parameters
            .get("namespaces")
            .filter(|text| !text.is_empty())
            .into_iter()
            .flat_map(|text| text.split(','));
        let namespaces = listed
            .map(|name| checked("namespace", name).map(str::to_owned))
            .collect::<Result<Vec<_>, _>>()?;
        if namespaces.len() > MOST_NAMESPACES {
            return Err(Problem::invalid(&format!(
                "'namespaces' can have {MOST_NAMESPACES} names, not {}.",
                namespaces.len()
            )));
        }
        Ok(Self {
            namespaces,
            namespace: name(&parameters, "namespace")?,
            group: name(&parameters, "group")?,
        })
    }
}

impl Wanted {
    pub(super) fn has_group(&self, name: &str) -> bool {
        self.group.as_ref().is_none_or(|wanted| wanted == name)
    }
}

async fn in_path<S: Send + Sync>(parts: &mut Parts, state: &S, what: &str) -> Result<String, Problem> {
    let all = RawPathParams::from_request_parts(parts, state)
        .await
        .map_err(|error| Problem::invalid(&error.body_text()))?;
    let found = all.iter().find(|(name, _)| *name == what).map(|(_, value)| value);
    checked(what, found.unwrap_or_default()).map(str::to_owned)
}

/// The namespace in a path.
#[derive(IntoParams)]
#[into_params(parameter_in = Path)]
pub(super) struct InNamespace {
    #[param(pattern = "^[a-z0-9][a-z0-9.-]{0,252}$")]
    pub(super) namespace: String,
}

impl<S: Send + Sync> FromRequestParts<S> for InNamespace {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        Ok(Self { namespace: in_path(parts, state, "namespace").await? })
    }
}

/// The group in a path.
#[derive(IntoParams)]
#[into_params(parameter_in = Path)]
pub(super) struct Named {
    #[param(pattern = "^[a-z0-9][a-z0-9.-]{0,252}$")]
    pub(super) namespace: String,
    /// The group's name
    #[param(pattern = "^[a-z0-9][a-z0-9.-]{0,252}$")]
    pub(super) name: String,
}

impl<S: Send + Sync> FromRequestParts<S> for Named {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        Ok(Self {
            namespace: in_path(parts, state, "namespace").await?,
            name: in_path(parts, state, "name").await?,
        })
    }
}

/// Whether a write is only tried.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Trial {
    /// Only check the request, and say what it would do
    #[param(value_type = Option<bool>)]
    pub(super) dry_run: bool,
}

impl<S: Sync> FromRequestParts<S> for Trial {
    type Rejection = Problem;

    /// A misspelled parameter must not turn a trial into a change.
    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        match parts.uri.query().unwrap_or_default() {
            "" | "dry_run=false" => Ok(Self { dry_run: false }),
            "dry_run=true" => Ok(Self { dry_run: true }),
            other => Err(Problem::invalid(&format!(
                "The query must be dry_run=true or dry_run=false, not '{other}'."
            ))),
        }
    }
}

/// A body in JSON. A form of another web page can't send this media type.
pub(super) struct Body<T>(pub(super) T);

impl<S: Sync, T: DeserializeOwned> FromRequest<S> for Body<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> Result<Self, Problem> {
        let kind = request
            .headers()
            .get(header::CONTENT_TYPE)
            .and_then(|kind| kind.to_str().ok()?.split(';').next());
        if !kind.is_some_and(|kind| kind.trim().eq_ignore_ascii_case("application/json")) {
            let detail = "The header Content-Type must be application/json.";
            return Err(Problem::new(
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                "invalid",
                "The request is invalid",
                detail,
            ));
        }
        let bytes = to_bytes(request.into_body(), LONGEST_BODY).await.map_err(|_| {
            let detail = format!("The body is incomplete, or longer than {} KiB.", LONGEST_BODY >> 10);
            Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "invalid", "The request is invalid", &detail)
        })?;
        let wrong = |error: serde_json::Error| Problem::invalid(&format!("The body is wrong: {error}."));
        // serde would also read a struct from a list.
        let object: serde_json::Map<String, serde_json::Value> =
            serde_json::from_slice(&bytes).map_err(wrong)?;
        serde_json::from_value(object.into()).map(Self).map_err(wrong)
    }
}
