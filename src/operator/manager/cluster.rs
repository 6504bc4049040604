//! Requests to the API server, and its errors as sentences for a person.
//!
//! Objects stay JSON: a newer definition may have fields that this version doesn't know, and they must be shown and kept.

use std::error::Error as _;
use std::time::Duration;

use axum::http::{Method, Request, StatusCode, header};
use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec,
};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Secret};
use kube::api::{ApiResource, PostParams};
use kube::core::Status;
use kube::{Api, Client};
use serde_json::Value;

use crate::operator::types::{API_GROUP, RedisBackup, RedisGroup};
use crate::types::text::cut;
use crate::web::{FieldError, Problem};

/// The field manager of the manager's writes.
pub(super) const FIELD_MANAGER: &str = "vedette-manager";
/// Timeout of each request. An admission webhook may take ten seconds.
const LIMIT: Duration = Duration::from_secs(15);
/// Objects in one reply, and in one list.
const PAGE: usize = 500;
const MOST_OBJECTS: usize = 20_000;
const LONGEST_MESSAGE: usize = 2000;

pub(super) fn groups() -> ApiResource {
    ApiResource::erase::<RedisGroup>(&())
}

pub(super) fn backups() -> ApiResource {
    ApiResource::erase::<RedisBackup>(&())
}

pub(super) fn secrets() -> ApiResource {
    ApiResource::erase::<Secret>(&())
}

pub(super) fn claims() -> ApiResource {
    ApiResource::erase::<PersistentVolumeClaim>(&())
}

/// A name that can be part of a path.
pub(super) fn checked<'t>(what: &str, text: &'t str) -> Result<&'t str, Problem> {
    let is_plain = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
    if text.len() <= 253
        && text.starts_with(is_plain)
        && text.chars().all(|letter| is_plain(letter) || "-.".contains(letter))
    {
        return Ok(text);
    }
    let shown = cut(text, 80);
    Err(in_field(
        what,
        &format!(
            "'{shown}' is no valid {what}: use lower-case letters, digits and '-', and begin with a letter."
        ),
    ))
}

/// The path of a kind in one namespace, or in all.
pub(super) fn path(kind: &ApiResource, namespace: Option<&str>) -> String {
    let root = if kind.group.is_empty() { "api" } else { "apis" };
    let namespace = namespace.map(|name| format!("/namespaces/{name}")).unwrap_or_default();
    format!("/{root}/{}{namespace}/{}", kind.api_version, kind.plural)
}

pub(super) fn request(method: Method, path: &str, body: Option<&Value>) -> Result<Request<Vec<u8>>, Problem> {
    let kind = if method == Method::PATCH { "application/merge-patch+json" } else { "application/json" };
    let built = Request::builder().method(method).uri(path).header(header::CONTENT_TYPE, kind);
    built
        .body(body.map(Value::to_string).unwrap_or_default().into_bytes())
        .map_err(|error| Problem::invalid(&error.to_string()))
}

pub(super) async fn get(
    client: &Client,
    kind: &ApiResource,
    namespace: &str,
    name: &str,
) -> Result<Value, Problem> {
    let path = format!("{}/{}", path(kind, Some(namespace)), checked("name", name)?);
    ask(client.request(request(Method::GET, &path, None)?)).await
}

/// What `keep` makes of the objects that match the query, and the version of the list. Whole objects are large, so only
/// those of one page are in memory.
pub(super) async fn list<T>(
    client: &Client,
    path: &str,
    query: &[(&str, &str)],
    keep: impl Fn(Value) -> Option<T>,
) -> Result<(Vec<T>, String), Problem> {
    let (mut objects, mut next) = (Vec::new(), String::new());
    for _ in 0..MOST_OBJECTS / PAGE {
        let query = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(query)
            .extend_pairs([("limit", &PAGE.to_string()), ("continue", &next)])
            .finish();
        let mut page: Value =
            ask(client.request(request(Method::GET, &format!("{path}?{query}"), None)?)).await?;
        objects.extend(page["items"].as_array_mut().into_iter().flat_map(std::mem::take).filter_map(&keep));
        let text = |field: &str| page["metadata"][field].as_str().unwrap_or_default().to_owned();
        next = text("continue");
        if next.is_empty() {
            return Ok((objects, text("resourceVersion")));
        }
    }
    Err(unavailable(&format!("There are more than {MOST_OBJECTS} such objects. Choose a namespace.")))
}

/// Creates, patches or deletes an object. A field that the definition lacks is an error.
pub(super) async fn write(
    client: &Client,
    method: Method,
    path: &str,
    body: &Value,
    is_dry_run: bool,
) -> Result<Value, Problem> {
    let mut body = body.clone();
    let query = if method == Method::DELETE {
        // The API server ignores the query of a deletion that has a body.
        body["dryRun"] = Vec::from_iter(is_dry_run.then_some("All")).into();
        String::new()
    } else {
        format!(
            "?fieldManager={FIELD_MANAGER}&fieldValidation=Strict{}",
            if is_dry_run { "&dryRun=All" } else { "" }
        )
    };
    ask(client.request(request(method, &format!("{path}{query}"), Some(&body))?)).await.map_err(
        |mut problem| {
            if problem.is("unavailable") && !is_dry_run {
                problem.detail += " It is unknown whether the change was made: look before you repeat it.";
            }
            problem
        },
    )
}

/// Whether the caller may do this.
pub(super) async fn may(
    client: &Client,
    verb: &str,
    kind: &ApiResource,
    namespace: Option<&str>,
    name: Option<&str>,
) -> Result<bool, Problem> {
    let attributes = ResourceAttributes {
        verb: Some(verb.to_owned()),
        group: Some(kind.group.clone()),
        resource: Some(kind.plural.clone()),
        namespace: namespace.map(str::to_owned),
        name: name.map(str::to_owned),
        ..ResourceAttributes::default()
    };
    let spec =
        SelfSubjectAccessReviewSpec { resource_attributes: Some(attributes), non_resource_attributes: None };
    let review = SelfSubjectAccessReview { spec, ..SelfSubjectAccessReview::default() };
    let answer =
        ask(Api::<SelfSubjectAccessReview>::all(client.clone()).create(&PostParams::default(), &review))
            .await?;
    Ok(answer.status.is_some_and(|status| status.allowed))
}

/// Waits for a request, within the timeout.
pub(super) async fn ask<T>(request: impl Future<Output = kube::Result<T>>) -> Result<T, Problem> {
    let late =
        |_| unavailable(&format!("The API server has not answered within {} seconds.", LIMIT.as_secs()));
    tokio::time::timeout(LIMIT, request).await.map_err(late)?.map_err(|error| problem(&error))
}

pub(super) fn problem(error: &kube::Error) -> Problem {
    if let kube::Error::Api(status) = error {
        return of_status(status);
    }
    if let Some(why) = crate::kubernetes::plugin_failure(error) {
        return unavailable(&sentence(&format!("Log in again, as for kubectl, because {why}")));
    }
    unavailable(&format!("The API server can't be reached: {}", sentence(&cause(error))))
}

/// The innermost error, which says the most.
pub(super) fn cause(error: &kube::Error) -> String {
    let causes = std::iter::successors(error.source(), |cause| (*cause).source());
    causes.take(16).last().map_or_else(|| error.to_string(), ToString::to_string)
}

pub(super) fn of_status(status: &Status) -> Problem {
    let message = sentence(&status.message);
    let details = status.details.as_ref();
    let (kind, name, causes) = details.map_or(("", "", &[][..]), |own| (&own.kind, &own.name, &own.causes));
    let named = |text: &str| {
        let kind = match kind {
            "redisgroups" => "group",
            "redisbackups" => "backup",
            other => other.strip_suffix('s').unwrap_or(other),
        };
        format!("The {kind} '{name}' {text}.")
    };
    match status.code {
        401 => Problem::unauthorized("The API server refuses the token. It may have expired: sign in again."),
        403 => forbidden(&format!("The API server refuses: {message}")),
        404 if name.is_empty() => {
            let detail = format!(
                "This cluster lacks a definition of {API_GROUP}. Install the operator, or upgrade its chart."
            );
            Problem::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "not-installed",
                "The operator isn't installed",
                &detail,
            )
        }
        404 if kind == "namespaces" => in_field("namespace", &named("doesn't exist")),
        404 => Problem::not_found(&named("doesn't exist. It may have been deleted")),
        409 if status.reason == "AlreadyExists" => {
            let mut problem =
                Problem::new(StatusCode::CONFLICT, "exists", "The name is taken", &named("exists already"));
            problem.errors.push(FieldError { field: "name".to_owned(), detail: problem.detail.clone() });
            problem
        }
        409 => overtaken("Somebody else has changed the group in the same moment. Nothing was changed."),
        400..500 if ![408, 410, 429].contains(&status.code) => {
            // A cause without a field only says that further rules were skipped.
            let causes = causes.iter().filter(|cause| {
                !["", "<nil>"].contains(&cause.field.as_str())
                    || !cause.message.contains("validation rules were not checked")
            });
            let errors: Vec<FieldError> =
                causes.map(|cause| field_error(&cause.field, &cause.message)).collect();
            let mut problem = if errors.is_empty() { invalid(&message) } else { in_fields(errors) };
            problem.detail.insert_str(0, "The API server refuses: ");
            problem
        }
        code => unavailable(&format!("The API server answers with status {code}: {message}")),
    }
}

fn field_error(field: &str, message: &str) -> FieldError {
    // The messages of the definition's own rules begin with their field, and have the whole object before it.
    let rule = message
        .strip_prefix("Invalid value: \"object\": ")
        .or_else(|| message.strip_prefix("Invalid value: \"array\": "))
        .or_else(|| message.strip_prefix("Invalid value: "));
    let own = rule.filter(|rule| rule.starts_with(|letter: char| letter.is_ascii_alphabetic()));
    let is_name = field == "metadata.name" || own.is_some_and(|rule| rule.starts_with("metadata.name "));
    let field = match field.trim_start_matches('.') {
        _ if is_name => "name",
        "" | "<nil>" => "spec",
        field => field,
    };
    // Those of its schema are like "17: spec.replicas in body should be less than or equal to 16".
    let of_schema = rule.and_then(|rule| rule.split_once(&format!(": {field} in body ")));
    let detail = match (own, of_schema) {
        (_, Some((value, demand))) if demand.starts_with("should") => {
            format!("{field} {demand}, but is {value}")
        }
        (Some(own), _) => own.to_owned(),
        (None, _) => format!("{field}: {message}"),
    };
    FieldError { field: field.to_owned(), detail: sentence(&detail) }
}

/// A text of bounded length that ends with a full stop.
pub(super) fn sentence(text: &str) -> String {
    let text = cut(text.trim(), LONGEST_MESSAGE);
    if text.is_empty() || text.ends_with(['.', '?']) { text.to_owned() } else { format!("{text}.") }
}

fn invalid(detail: &str) -> Problem {
    Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "invalid", "The request is invalid", detail)
}

pub(super) fn in_field(field: &str, detail: &str) -> Problem {
    in_fields(vec![FieldError { field: field.to_owned(), detail: detail.to_owned() }])
}

pub(super) fn in_fields(errors: Vec<FieldError>) -> Problem {
    let all = errors.iter().map(|error| error.detail.as_str()).collect::<Vec<_>>().join(" ");
    let mut problem = invalid(cut(&all, LONGEST_MESSAGE));
    problem.errors = errors;
    problem
}

pub(super) fn forbidden(detail: &str) -> Problem {
    Problem::new(StatusCode::FORBIDDEN, "forbidden", "You may not do this", detail)
}

pub(super) fn overtaken(detail: &str) -> Problem {
    Problem::new(StatusCode::CONFLICT, "overtaken", "The group has changed", detail)
}

pub(super) fn refused(detail: &str) -> Problem {
    Problem::new(StatusCode::CONFLICT, "refused", "The group doesn't allow this", detail)
}

pub(super) fn unavailable(detail: &str) -> Problem {
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", "There is no answer now", detail)
}
