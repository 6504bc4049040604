//! Requests that change a group. They need a token and must come from this host. The port has no TLS, so a token
//! must not cross a network.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path as FilePath, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::RequestPartsExt as _;
use axum::extract::{ConnectInfo, FromRequest, Path, Request, State as Shared};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;
use utoipa::ToSchema;

use super::json;
use super::problem;
use crate::files;
use crate::http::Query;
use crate::http::routes::State;
use crate::protocol::glob;
use crate::protocol::resp::Reply;
use crate::types::explanation::{Facts, STALE_AFTER};
use crate::types::maintenance::NO_WRITE_PAUSE;
use crate::web::Peer;
use crate::web::Problem;

/// A token has at least this many characters.
const SHORTEST_TOKEN: usize = 32;
/// Wrong tokens that one host may send within [`WINDOW`].
const MOST_FAILURES: usize = 5;
const WINDOW: Duration = Duration::from_secs(60);
/// Hosts whose failures are remembered.
const MOST_HOSTS: usize = 256;
/// Longest file with tokens, in bytes.
const LONGEST_FILE: usize = 64 * 1024;
/// A command may wait twice for the other daemons, and then for the disk.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(8);

/// Who may use the web page and the API.
#[derive(Debug, Default)]
pub(in crate::http) struct Access {
    /// `vedette admin-host`: names that are answered besides IP addresses and localhost.
    pub(in crate::http) hosts: Vec<String>,
    /// `vedette admin-token-file`. Without it, all actions are refused.
    pub(in crate::http) tokens: Option<PathBuf>,
    /// `vedette admin-token-from`: addresses from which tokens are accepted, besides loopback.
    pub(in crate::http) token_sources: TokenSources,
    failures: Mutex<BTreeMap<IpAddr, Vec<Instant>>>,
}

/// Clones share the list, because an address of the admin port is added when it opens.
#[derive(Clone, Debug, Default)]
pub(in crate::http) struct TokenSources(Arc<Mutex<Vec<IpAddr>>>);

impl TokenSources {
    pub(in crate::http) fn add(&self, ip: IpAddr) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(ip);
    }

    fn check(&self, peer: IpAddr) -> Result<(), Problem> {
        super::token::check_source(peer, &self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Access {
    pub(in crate::http) fn new(hosts: Vec<String>, tokens: Option<PathBuf>) -> Self {
        Self { hosts, tokens, ..Self::default() }
    }

    /// The name that belongs to the token of a request.
    pub(super) async fn actor(&self, peer: IpAddr, headers: &HeaderMap) -> Result<String, Problem> {
        let Some(path) = self.tokens.clone() else {
            return Err(problem::locked("this daemon has no 'vedette admin-token-file'"));
        };
        self.token_sources.check(peer)?;
        if self.failed(peer, false) >= MOST_FAILURES {
            return Err(problem::too_many("wait a minute before the next attempt"));
        }
        let header = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        let token = header.and_then(|value| value.strip_prefix("Bearer ")).unwrap_or_default().to_owned();
        let names = tokio::task::spawn_blocking(move || read(&path)).await;
        let names = names
            .map_err(|error| Problem::internal(&error.to_string()))?
            .map_err(|text| problem::unavailable(&text))?;
        // Compare digests, so that the timing of the comparison doesn't leak the token.
        let digest = Sha256::digest(token.as_bytes());
        let mut actor = None;
        for (name, known) in names {
            if Sha256::digest(known.as_bytes()) == digest {
                actor = Some(name);
            }
        }
        actor.ok_or_else(|| {
            // Any web page can send a request without a token to localhost. That must not lock out the users.
            self.failed(peer, !token.is_empty());
            Problem::unauthorized("send it as 'Authorization: Bearer TOKEN'")
        })
    }

    /// The number of recent failures of a host, after adding one if `now`.
    fn failed(&self, peer: IpAddr, now: bool) -> usize {
        let mut all = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, times| {
            times.retain(|at| at.elapsed() < WINDOW);
            !times.is_empty()
        });
        if now && (all.len() < MOST_HOSTS || all.contains_key(&peer)) {
            all.entry(peer).or_default().push(Instant::now());
        }
        all.get(&peer).map_or(0, Vec::len)
    }
}

/// Reads the lines `NAME TOKEN`.
fn read(path: &FilePath) -> Result<Vec<(String, String)>, String> {
    let shown = path.display();
    let text = files::read_file_or_pipe(path, LONGEST_FILE)
        .and_then(|bytes| files::text::decode_string(&bytes))
        .map_err(|error| format!("the token file '{shown}' can't be read: {error}"))?;
    let mut found = Vec::new();
    for (index, line) in text
        .lines()
        .map(files::text::trim)
        .enumerate()
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
    {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            [name, token] if token.len() >= SHORTEST_TOKEN => found.push((name.to_owned(), token.to_owned())),
            [_, _] => {
                return Err(format!(
                    "'{shown}', line {}: a token needs {SHORTEST_TOKEN} characters",
                    index + 1
                ));
            }
            _ => return Err(format!("'{shown}', line {}: expected NAME TOKEN", index + 1)),
        }
    }
    Ok(found)
}

/// A request to act on a group. Its token is valid, and `If-Match` has the current config epoch.
pub(super) struct Action<T> {
    pub(super) group: String,
    /// The person's name.
    pub(super) actor: String,
    pub(super) facts: Facts,
    /// The body.
    pub(super) wanted: T,
}

impl<T: Default + DeserializeOwned> FromRequest<State> for Action<T> {
    type Rejection = Response;

    async fn from_request(request: Request, state: &State) -> Result<Self, Response> {
        let (mut parts, body) = request.into_parts();
        let ConnectInfo(Peer(peer)) =
            parts.extract::<ConnectInfo<Peer>>().await.map_err(IntoResponse::into_response)?;
        let Path(group) = parts.extract::<Path<String>>().await.map_err(IntoResponse::into_response)?;
        let headers = parts.headers.clone();
        let body = Bytes::from_request(Request::from_parts(parts, body), state)
            .await
            .map_err(IntoResponse::into_response)?;
        let allowed = authorize(state, peer, &group, &headers).await;
        let (actor, facts) = allowed.map_err(IntoResponse::into_response)?;
        let wanted = parse(&body).map_err(IntoResponse::into_response)?;
        Ok(Self { group, actor, facts, wanted })
    }
}

/// Checks the token, and that `If-Match` has the group's current config epoch.
async fn authorize(
    state: &State,
    peer: IpAddr,
    name: &str,
    headers: &HeaderMap,
) -> Result<(String, Facts), Problem> {
    let actor = state.access().actor(peer, headers).await?;
    let facts = state.explain_one(name).await?.facts;
    let epoch = facts.epoch;
    let seen = headers.get(header::IF_MATCH).and_then(|value| value.to_str().ok()).unwrap_or_default();
    if seen.trim_matches('"') != epoch.to_string() {
        let detail = format!("If-Match must be \"{epoch}\", the group's present config epoch, not '{seen}'");
        return Err(problem::stale(&detail));
    }
    Ok((actor, facts))
}

/// Reads the body of a request. An empty one has all defaults.
fn parse<T: Default + DeserializeOwned>(body: &Bytes) -> Result<T, Problem> {
    if body.is_empty() {
        return Ok(T::default());
    }
    serde_json::from_slice(body).map_err(|error| Problem::invalid(&format!("the body: {error}")))
}

pub(super) async fn command(state: &State, actor: String, words: &[&str]) -> Result<Reply, Problem> {
    let args = words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    let reply = state.ask_within(COMMAND_TIMEOUT, |answer| Query::Command { args, actor, answer }).await?;
    let Reply::Error(text) = reply else { return Ok(reply) };
    Err(text
        .strip_prefix(NO_WRITE_PAUSE)
        .map_or_else(|| problem::refused(&text), |why| problem::loses_writes(why.trim())))
}

/// A switchover
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub(super) struct SwitchoverRequest {
    /// The replica to promote, as `host:port`. Without it, the best one.
    to: Option<String>,
    /// The reason, which the history records.
    reason: String,
    /// Also promote a replica that lacks writes or has priority 0, and go on if the primary doesn't hold back
    /// writes. Needs `to`.
    accept_loss: bool,
    /// Change nothing: only check whether the request would be accepted.
    dry_run: bool,
}

/// Start a planned switchover
#[utoipa::path(
    post,
    path = "/api/v1/groups/{name}/switchovers",
    params(
        ("name" = String, Path, description = "The group's name"),
        ("If-Match" = String, Header, description = "The config epoch that the person saw, in quotes"),
    ),
    request_body(content = Option<SwitchoverRequest>, content_type = "application/json"),
    responses(
        (status = 202, description = "It has begun. Location names the group"),
        (status = 204, description = "With `dry_run`: no obstacle was found"),
        Problem
    ),
    security(("token" = []))
)]
pub(super) async fn switch_over(
    Shared(state): Shared<State>,
    action: Action<SwitchoverRequest>,
) -> Result<Response, Problem> {
    let Action { group, actor, facts, wanted: SwitchoverRequest { to, reason, accept_loss, dry_run } } =
        action;
    if let Err(detail) = facts.check_choice(to.as_deref(), accept_loss) {
        return Err(problem::no_good_replica(&facts, &detail));
    }
    let checked = command(&state, actor.clone(), &["SENTINEL", "CHECK-FAILOVER", &group]).await;
    // Also with `accept_loss` the daemon needs the result: it decides whether writes are held back.
    if !accept_loss {
        checked?;
    }
    if dry_run {
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    let mut words = vec!["SENTINEL", "FAILOVER", &group];
    // COORDINATED needs a working primary. With `accept_loss` the primary may be down.
    words.extend((!accept_loss).then_some("COORDINATED"));
    words.extend(to.iter().flat_map(|to| ["TO", to]));
    words.extend(accept_loss.then_some("ACCEPT-LOSS"));
    words.extend(["BY", &actor, "REASON", &reason]);
    command(&state, actor.clone(), &words).await?;
    let location =
        format!("/api/v1/groups/{}", form_urlencoded::byte_serialize(group.as_bytes()).collect::<String>());
    Ok((StatusCode::ACCEPTED, [(header::LOCATION, location)]).into_response())
}

/// A reset
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub(super) struct ResetRequest {
    /// Forget the members that have been silent for this time, in seconds. Without it, for an hour.
    gone_for: Option<u32>,
}

/// What was forgotten
#[derive(Serialize, ToSchema)]
pub(super) struct Forgotten {
    /// The addresses of the replicas and daemons.
    forgotten: Vec<String>,
}

/// Forget the members that are gone, on this daemon
#[utoipa::path(
    post,
    path = "/api/v1/groups/{name}/resets",
    params(
        ("name" = String, Path, description = "The group's name"),
        ("If-Match" = String, Header, description = "The config epoch that the person saw, in quotes"),
    ),
    request_body(content = Option<ResetRequest>, content_type = "application/json"),
    responses((status = 200, description = "The members that were forgotten", body = Forgotten), Problem),
    security(("token" = []))
)]
pub(super) async fn reset(
    Shared(state): Shared<State>,
    action: Action<ResetRequest>,
) -> Result<Response, Problem> {
    let Action { group, actor, wanted: ResetRequest { gone_for }, .. } = action;
    let seconds = gone_for.map_or_else(|| STALE_AFTER.as_secs().to_string(), |seconds| seconds.to_string());
    let pattern = glob::escape(&group);
    let reply = command(&state, actor, &["SENTINEL", "RESET", &pattern, "STALE", &seconds]).await?;
    let texts = reply.elements().unwrap_or_default().iter().filter_map(Reply::text);
    Ok(json(&Forgotten { forgotten: texts.map(str::to_owned).collect() }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(result: &Result<String, Problem>) -> u16 {
        match result {
            Ok(_) => 200,
            Err(problem) => problem.status(),
        }
    }

    #[tokio::test]
    async fn a_token_is_needed_and_cannot_be_guessed() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let token = "0123456789abcdef0123456789abcdef";
        std::fs::write(file.path(), format!("# people\nm.keller {token}\n")).unwrap();
        let access = Access::new(Vec::new(), Some(file.path().to_owned()));
        let with = |token: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(header::AUTHORIZATION, format!("Bearer {token}").parse().unwrap());
            headers
        };
        let here = IpAddr::from([127, 0, 0, 1]);
        assert_eq!(access.actor(here, &with(token)).await.unwrap(), "m.keller");
        assert_eq!(status(&access.actor([10, 0, 0, 1].into(), &with(token)).await), 403, "from another host");
        for _ in 0..MOST_FAILURES {
            assert_eq!(status(&access.actor(here, &with("wrong")).await), 401);
        }
        assert_eq!(status(&access.actor(here, &with(token)).await), 429, "after five wrong tokens");
        assert_eq!(status(&Access::default().actor(here, &with(token)).await), 403, "without a file");
        std::fs::write(file.path(), "m.keller short\n").unwrap();
        assert!(read(file.path()).unwrap_err().contains("line 1: a token needs 32 characters"));
    }
}
