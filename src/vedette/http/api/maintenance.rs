//! Requests that change a group on all daemons: pause, resume and settings.

use std::time::Duration;

use axum::extract::State as Shared;
use axum::response::Response;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::actions::{Action, command};
use super::json;
use super::problem;
use crate::http::routes::State;
use crate::types::explanation::Explanation;
use crate::types::maintenance::{DEFAULT_PAUSE, LONGEST_PAUSE, Missed};
use crate::web::Problem;

/// A group after a change
#[derive(Serialize, ToSchema)]
pub(super) struct Changed {
    /// The group, as this daemon knows it.
    #[serde(flatten)]
    group: Explanation,
    /// The daemons that have not confirmed the change. They receive a pause or resume when they are back. Settings
    /// must be sent again.
    missed: Vec<Missed>,
}

async fn changed(state: &State, actor: String, group: &str, words: &[&str]) -> Result<Response, Problem> {
    let missed = Missed::list(&command(state, actor, words).await?);
    Ok(json(&Changed { group: state.explain_one(group).await?, missed }))
}

/// A pause
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub(super) struct PauseRequest {
    /// Its length in seconds, up to seven days. Without it, 30 minutes.
    #[schema(minimum = 1, maximum = 604_800)]
    seconds: Option<u32>,
}

/// Pause automatic failovers of a group, on all daemons
#[utoipa::path(
    post,
    path = "/api/v1/groups/{name}/pauses",
    params(
        ("name" = String, Path, description = "The group's name"),
        ("If-Match" = String, Header, description = "The config epoch that the person saw, in quotes"),
    ),
    request_body(content = Option<PauseRequest>, content_type = "application/json"),
    responses((status = 200, description = "The pause holds", body = Changed), Problem),
    security(("token" = []))
)]
pub(super) async fn pause(
    Shared(state): Shared<State>,
    action: Action<PauseRequest>,
) -> Result<Response, Problem> {
    let Action { group, actor, wanted, .. } = action;
    let length = wanted.seconds.map_or(DEFAULT_PAUSE, |seconds| Duration::from_secs(seconds.into()));
    if length.is_zero() || length > LONGEST_PAUSE {
        let (longest, given) = (LONGEST_PAUSE.as_secs(), length.as_secs());
        return Err(Problem::invalid(&format!("'seconds' must be from 1 to {longest}, not {given}")));
    }
    changed(&state, actor, &group, &["SENTINEL", "PAUSE", &group, &length.as_millis().to_string()]).await
}

/// The end of a pause. It has no fields.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ResumeRequest {}

/// End the pause of a group, on all daemons
#[utoipa::path(
    post,
    path = "/api/v1/groups/{name}/resumptions",
    params(
        ("name" = String, Path, description = "The group's name"),
        ("If-Match" = String, Header, description = "The config epoch that the person saw, in quotes"),
    ),
    responses((status = 200, description = "Automatic failovers are on", body = Changed), Problem),
    security(("token" = []))
)]
pub(super) async fn resume(
    Shared(state): Shared<State>,
    action: Action<ResumeRequest>,
) -> Result<Response, Problem> {
    let Action { group, actor, .. } = action;
    changed(&state, actor, &group, &["SENTINEL", "RESUME", &group]).await
}

/// Settings of a group. Absent ones stay as they are.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Settings {
    /// How many daemons must agree that the primary is down.
    quorum: Option<u32>,
    /// After this time without a reply the primary counts as down, in milliseconds.
    down_after_ms: Option<u32>,
    /// The time for a failover, in milliseconds.
    failover_timeout_ms: Option<u32>,
    /// How many replicas synchronize with a new primary at the same time.
    parallel_syncs: Option<u32>,
    /// With `false`, a quorum above the number of daemons is refused, because no failover could begin. Default: `true`.
    #[schema(nullable = false, default = true)]
    accept_high_quorum: Option<bool>,
}

/// Change settings of a group, on all daemons
#[utoipa::path(
    patch,
    path = "/api/v1/groups/{name}/settings",
    params(
        ("name" = String, Path, description = "The group's name"),
        ("If-Match" = String, Header, description = "The config epoch that the person saw, in quotes"),
    ),
    request_body(content = Settings, content_type = "application/json"),
    responses((status = 200, description = "The group with the new settings", body = Changed), Problem),
    security(("token" = []))
)]
pub(super) async fn change_settings(
    Shared(state): Shared<State>,
    action: Action<Settings>,
) -> Result<Response, Problem> {
    let Action { group, actor, facts, wanted } = action;
    let Settings { quorum, down_after_ms, failover_timeout_ms, parallel_syncs, accept_high_quorum } = wanted;
    let daemons = facts.daemons.len();
    let is_high = |quorum: &u32| usize::try_from(*quorum).is_ok_and(|quorum| quorum > daemons);
    if let Some(quorum) = quorum.filter(|quorum| is_high(quorum) && accept_high_quorum == Some(false)) {
        return Err(problem::high_quorum(&format!(
            "the quorum {quorum} is above the number of daemons, {daemons}; confirm it with 'accept_high_quorum'"
        )));
    }
    let all = [
        ("quorum", quorum),
        ("down-after-milliseconds", down_after_ms),
        ("failover-timeout", failover_timeout_ms),
        ("parallel-syncs", parallel_syncs),
    ];
    let given: Vec<(&str, String)> =
        all.iter().filter_map(|(option, value)| Some((*option, (*value)?.to_string()))).collect();
    if given.is_empty() {
        let options = "quorum, down_after_ms, failover_timeout_ms or parallel_syncs";
        return Err(Problem::invalid(&format!("the body must set {options}")));
    }
    // SENTINEL SET would keep the options before an invalid one, on this daemon alone.
    let is_valid = |value: &str| value.parse::<i32>().is_ok_and(|value| value > 0);
    let is_count = |option: &str| ["quorum", "parallel-syncs"].contains(&option);
    for (option, value) in &given {
        if value == "0" || (is_count(option) && !is_valid(value)) {
            return Err(problem::refused(&format!(
                "ERR Invalid argument '{value}' for SENTINEL SET '{option}'"
            )));
        }
        command(&state, actor.clone(), &["SENTINEL", "CHECK-SET", &group, option]).await?;
    }
    let mut words = vec!["SENTINEL", "SET", &group];
    words.extend(given.iter().flat_map(|(option, value)| [*option, value.as_str()]));
    command(&state, actor.clone(), &words).await?;
    words[1] = "SET-OTHERS";
    changed(&state, actor, &group, &words).await
}
