//! The API: `/api/v1`. It reads through the same queries to the event loop as `/state`, a few groups at a time,
//! so that a large number of groups never delays the loop for long.

mod actions;
mod maintenance;
mod problem;
mod stream;
mod token;

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, RawQuery, Request, State as Shared};
use axum::http::header;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use serde::Serialize;
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityScheme};
use utoipa::{OpenApi as _, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

pub(super) use self::actions::{Access, TokenSources};
pub(super) use self::stream::Hub;
use super::Query;
use super::routes::State;
use crate::daemon::PER_TURN;
use crate::types::explanation::{
    Aftermath, Explanation, Finding, Fleet, GroupDetails, Lost, Moment, Row, Status,
};
use crate::types::history::{FailoverRecord, incomplete};
use crate::web::{Parameters, Problem, foreign_host, json, with_policy};

/// The largest timestamp in a parameter: the OpenAPI document declares it as `int64`.
const LATEST: u64 = i64::MAX.unsigned_abs();
/// Rows in one answer, if the request doesn't ask for fewer.
const MOST_ROWS: u64 = 1000;

/// The header of the OpenAPI document. Its paths and types come from the handlers.
#[derive(utoipa::OpenApi)]
#[openapi(info(
    title = "vedette",
    version = "1",
    description = "What one daemon knows. Moments such as `since` are milliseconds on the daemon's own clock; `now` \
                   in the same answer is the time of the report. `started_at` is in milliseconds since 1970, UTC."
))]
struct Document;

pub(super) fn router() -> Router<State> {
    let (router, mut document) = OpenApiRouter::with_openapi(Document::openapi())
        .routes(routes!(fleet))
        .routes(routes!(groups))
        .routes(routes!(group))
        .routes(routes!(explanation))
        .routes(routes!(actions::switch_over))
        .routes(routes!(actions::reset))
        .routes(routes!(maintenance::change_settings))
        .routes(routes!(maintenance::pause))
        .routes(routes!(maintenance::resume))
        .routes(routes!(findings))
        .routes(routes!(failovers))
        .routes(routes!(failover))
        .routes(routes!(history_state))
        .routes(routes!(token::check))
        .routes(routes!(stream::events))
        .split_for_parts();
    let token = SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer));
    document.components.get_or_insert_default().add_security_scheme("token", token);
    let missing = || async { Problem::not_found("this path doesn't exist; see /api/v1/openapi.json") };
    router
        .route("/api/v1/openapi.json", get(|| async move { json(&document) }))
        .route("/api/{*rest}", get(missing))
}

/// Answers only to IP addresses, `localhost` and the names in `vedette admin-host`.
pub(super) async fn protect(Shared(state): Shared<State>, request: Request, next: Next) -> Response {
    let refusal = foreign_host(request.headers(), &state.access().hosts).map(|host| {
        Problem::wrong_host(&format!(
            "'{host}' is neither an IP address nor localhost; allow it with 'vedette admin-host'"
        ))
    });
    with_policy(match refusal {
        Some(problem) => problem.into_response(),
        None => next.run(request).await,
    })
}

impl State {
    pub(super) async fn explain(&self, names: &[String]) -> Result<Vec<Explanation>, Problem> {
        self.ask(|answer| Query::Explain(names.to_vec(), answer)).await.map_err(Problem::from)
    }

    async fn explain_one(&self, name: &str) -> Result<Explanation, Problem> {
        let found = self.explain(&[name.to_owned()]).await?.pop();
        found.ok_or_else(|| no_such_group(name))
    }

    /// Calls `each` for every group. The event loop runs other tasks in between.
    pub(super) async fn each_group(&self, mut each: impl FnMut(Explanation)) -> Result<(), Problem> {
        for some in self.ask(Query::Names).await?.chunks(PER_TURN) {
            self.explain(some).await?.into_iter().for_each(&mut each);
        }
        Ok(())
    }

    /// The failovers that `is_wanted` accepts. An empty list is an error if the history may lack some.
    async fn history(
        &self,
        group: Option<String>,
        is_wanted: impl Fn(&FailoverRecord) -> bool,
    ) -> Result<Vec<Arc<FailoverRecord>>, Problem> {
        let problem = self.ask(|answer| Query::HistoryProblem(group.clone(), answer)).await?;
        let mut records = self.ask(|answer| Query::History(group, answer)).await?;
        records.retain(|record| is_wanted(record));
        match problem.filter(|_| records.is_empty()) {
            Some(problem) => Err(problem::unavailable(&incomplete(&problem))),
            None => Ok(records),
        }
    }
}

fn no_such_group(name: &str) -> Problem {
    Problem::not_found(&format!("no group is named '{name}'"))
}

/// The answers for all groups together.
#[derive(Serialize, ToSchema)]
struct Overview {
    /// The time of the report.
    now: Moment,
    /// The answers.
    fleet: Fleet,
    /// The version of the daemon.
    version: &'static str,
}

/// Groups by name.
#[derive(Serialize, ToSchema)]
struct Groups {
    /// The time of the report.
    now: Moment,
    /// The groups.
    groups: Vec<Row>,
    /// Where the next page begins. Absent on the last one.
    cursor: Option<String>,
}

/// What doctor found.
#[derive(Default, Serialize, ToSchema)]
struct Findings {
    /// Groups that were checked.
    groups: usize,
    /// Checks in all groups together.
    checks: usize,
    /// Checks that were skipped because data was missing.
    not_checked: usize,
    /// What needs attention, the worst first.
    findings: Vec<Finding>,
}

async fn rows(state: &State) -> Result<(Moment, Vec<Row>), Problem> {
    let (mut now, mut rows) = (0, Vec::new());
    state
        .each_group(|explanation| {
            now = explanation.facts.now;
            rows.push(explanation.row());
        })
        .await?;
    Ok((now, rows))
}

/// For all groups: whether clients can write, what vedette is doing, and what you should do
#[utoipa::path(get, path = "/api/v1/fleet", responses((status = 200, description = "The answers", body = Overview), Problem))]
async fn fleet(Shared(state): Shared<State>) -> Result<Response, Problem> {
    let (now, rows) = rows(&state).await?;
    Ok(json(&Overview { now, fleet: Fleet::new(&rows), version: env!("CARGO_PKG_VERSION") }))
}

/// The groups, by name
#[utoipa::path(
    get,
    path = "/api/v1/groups",
    params(
        ("state" = Option<Status>, Query, description = "Only groups with this status"),
        ("q" = Option<String>, Query, description = "Only groups whose name, or the address of a data node, contains this"),
        ("limit" = Option<u64>, Query, description = "Most groups in the answer", minimum = 1, maximum = 1000),
        ("cursor" = Option<String>, Query, description = "The `cursor` of the page before"),
    ),
    responses((status = 200, description = "The groups, and the cursor of the next page", body = Groups), Problem)
)]
async fn groups(Shared(state): Shared<State>, RawQuery(query): RawQuery) -> Result<Response, Problem> {
    let parameters = Parameters::of(query);
    let limit = parameters.number("limit", MOST_ROWS)?.unwrap_or(MOST_ROWS);
    let wanted = parameters.get("state").map(status).transpose()?;
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let text = parameters.get("q").unwrap_or_default();
    let is_wanted = |one: &&Explanation| {
        let facts = &one.facts;
        let replicas = facts.replicas.iter().map(|replica| &replica.node.address);
        let mut texts = [&facts.group, &facts.primary.address].into_iter().chain(replicas);
        wanted.is_none_or(|wanted| one.status == wanted) && texts.any(|known| known.contains(text))
    };
    // The cursor is the name of the last group in the previous response.
    let mut names = state.ask(Query::Names).await?;
    names.retain(|name| parameters.get("cursor").is_none_or(|cursor| name.as_str() > cursor));
    names.sort();
    let (mut now, mut groups) = (0, Vec::new());
    for some in names.chunks(PER_TURN) {
        let explanations = state.explain(some).await?;
        now = explanations.last().map_or(now, |last| last.facts.now);
        groups.extend(explanations.iter().filter(is_wanted).map(Explanation::row));
        if groups.len() > limit {
            break;
        }
    }
    let more = groups.len() > limit;
    groups.truncate(limit);
    let cursor = groups.last().filter(|_| more).map(|row| row.group.clone());
    Ok(json(&Groups { now, groups, cursor }))
}

fn status(text: &str) -> Result<Status, Problem> {
    let unknown =
        |_| Problem::invalid(&format!("'{text}' is not a state of a group; see /api/v1/openapi.json"));
    serde_json::from_value(text.into()).map_err(unknown)
}

/// One group with its explanation, findings and backups
#[utoipa::path(
    get,
    path = "/api/v1/groups/{name}",
    params(("name" = String, Path, description = "The group's name")),
    responses((status = 200, description = "The group. The ETag is its config epoch", body = GroupDetails), Problem)
)]
async fn group(Shared(state): Shared<State>, Path(name): Path<String>) -> Result<Response, Problem> {
    let details = state.ask(|answer| Query::Details(name.clone(), answer)).await?;
    let details = details.ok_or_else(|| no_such_group(&name))?;
    let tag = format!("\"{}\"", details.explanation.facts.epoch);
    let mut response = json(&details);
    if let Ok(tag) = tag.parse() {
        response.headers_mut().insert(header::ETAG, tag);
    }
    Ok(response)
}

/// What would happen if something were lost together with the primary
#[utoipa::path(
    get,
    path = "/api/v1/groups/{name}/explanation",
    params(
        ("name" = String, Path, description = "The group's name"),
        ("without" = String, Query, description = "What is lost, too: `host:ADDRESS`, `node:ADDRESS:PORT` or `daemon:ADDRESS:PORT`", pattern = "^(host|node|daemon):.+$"),
    ),
    responses((status = 200, description = "What would happen", body = Aftermath), Problem)
)]
async fn explanation(
    Shared(state): Shared<State>,
    Path(name): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    let parameters = Parameters::of(query);
    let lost = Lost::parse(parameters.get("without").unwrap_or_default());
    let lost = lost.map_err(|text| Problem::invalid(&format!("without: {text}")))?;
    let facts = state.explain_one(&name).await?.facts;
    facts.check_member(&lost).map_err(|text| Problem::not_found(&text))?;
    Ok(json(&facts.without(&lost)))
}

/// What would make a failover fail, and advice
#[utoipa::path(get, path = "/api/v1/findings", responses((status = 200, description = "Findings of all groups", body = Findings), Problem))]
async fn findings(Shared(state): Shared<State>) -> Result<Response, Problem> {
    let mut all = Findings::default();
    state
        .each_group(|explanation| {
            let checkup = explanation.checkup;
            all.groups += 1;
            all.checks += checkup.findings.len() + checkup.passed + checkup.not_checked;
            all.not_checked += checkup.not_checked;
            all.findings.extend(checkup.findings);
        })
        .await?;
    all.findings.sort_by(|a, b| (a.severity, &a.check, &a.group).cmp(&(b.severity, &b.check, &b.group)));
    Ok(json(&all))
}

/// Failovers that this daemon has seen, the latest first
#[utoipa::path(
    get,
    path = "/api/v1/failovers",
    params(
        ("group" = Option<String>, Query, description = "Only those of this group"),
        ("since" = Option<u64>, Query, description = "Only those that began at this time or later, in milliseconds since 1970", minimum = 1),
        ("result" = Option<String>, Query, description = "Only those that ended like this, for example `switched`"),
    ),
    responses((status = 200, description = "The failovers", body = [FailoverRecord]), Problem)
)]
async fn failovers(Shared(state): Shared<State>, RawQuery(query): RawQuery) -> Result<Response, Problem> {
    let parameters = Parameters::of(query);
    let since = parameters.number("since", LATEST)?;
    let is_wanted = |record: &FailoverRecord| {
        parameters.get("result").is_none_or(|result| record.result.as_deref() == Some(result))
            && since.is_none_or(|since| record.started_at >= since)
    };
    Ok(json(&state.history(parameters.get("group").map(str::to_owned), is_wanted).await?))
}

/// Whether this daemon has read its history.
#[derive(Serialize, ToSchema)]
struct HistoryState {
    /// Why earlier failovers may be missing, as a sentence. Null if all were read.
    problem: Option<String>,
}

/// Whether the list of failovers is complete
#[utoipa::path(get, path = "/api/v1/history", responses((status = 200, description = "The state of the history", body = HistoryState), Problem))]
async fn history_state(Shared(state): Shared<State>) -> Result<Response, Problem> {
    let problem = state.ask(|answer| Query::HistoryProblem(None, answer)).await?;
    Ok(json(&HistoryState { problem: problem.as_deref().map(incomplete) }))
}

/// One failover with its phases
#[utoipa::path(
    get,
    path = "/api/v1/failovers/{name}/{epoch}",
    params(("name" = String, Path, description = "The group's name"), ("epoch" = u64, Path, description = "Its epoch")),
    responses((status = 200, description = "The failover", body = FailoverRecord), Problem)
)]
async fn failover(
    Shared(state): Shared<State>,
    Path((name, epoch)): Path<(String, String)>,
) -> Result<Response, Problem> {
    let number: u64 =
        epoch.parse().map_err(|_| Problem::invalid(&format!("the epoch must be a number, not '{epoch}'")))?;
    let found = state.history(Some(name.clone()), |record| record.epoch == number).await?.into_iter().next();
    found
        .map(|record| json(&record))
        .ok_or_else(|| Problem::not_found(&format!("no failover of '{name}' has epoch {number}")))
}

/// Encodes one server-sent event.
fn event(name: &str, id: u64, value: &impl Serialize) -> Bytes {
    let data = serde_json::to_string(value).unwrap_or_default();
    Bytes::from(format!("id: {id}\nevent: {name}\ndata: {data}\n\n"))
}
