//! The list of groups and each change of it, as server-sent events. Each stream has its own watches, with the caller's rights.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::State as Extract;
use axum::http::{HeaderName, Method, header};
use axum::response::{IntoResponse as _, Response};
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _, future};
use kube::Client;
use kube::core::WatchEvent;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until};

use super::State;
use super::caller::Caller;
use super::extract::Wanted;
use super::groups::Groups;
use crate::manager::view::Group;
use crate::manager::{cluster, now};
use crate::web::Problem;

/// A stream ends after this time, so that the token and the rights are checked again.
const LIFETIME: Duration = Duration::from_secs(300);
const PING_INTERVAL: Duration = Duration::from_secs(10);

/// What a part of the stream says. Each part ends with `End`, which ends the whole.
enum Item {
    Event(Bytes),
    End,
}

fn event(name: &str, value: &impl Serialize) -> Item {
    Item::Event(
        format!("event: {name}\ndata: {}\n\n", serde_json::to_string(value).unwrap_or_default()).into(),
    )
}

fn failure(problem: &Problem) -> Vec<Item> {
    vec![event("problem", problem), Item::End]
}

/// The groups, and each change of them
///
/// `list` comes first, and has what `/api/v1/groups` returns. `group` has one row, `deleted` a namespace, a name and a uid.
/// `ping` comes every ten seconds while the API server answers. `problem` has an error, and ends the stream. It also ends
/// after five minutes: connect again.
#[utoipa::path(
    get,
    path = "/api/v1/events",
    params(Wanted),
    responses((status = 200, description = "Server-sent events", content_type = "text/event-stream"), Problem)
)]
pub(super) async fn events(
    Extract(state): Extract<State>,
    caller: Caller,
    wanted: Wanted,
) -> Result<Response, Problem> {
    let permit = Arc::clone(&state.streams).try_acquire_owned();
    let permit = permit.map_err(|_| cluster::unavailable("Too many pages are open. Try again later."))?;
    let scope = caller.scope(&state, &wanted).await?;
    let (groups, versions) = Groups::read(&state, &caller, &scope, &wanted).await?;
    let (first, is_unattended) = (event("list", &groups), groups.is_unattended);
    let from = |(path, version): (String, String)| {
        watch(caller.client.clone(), &path, &version, wanted.group.clone(), is_unattended)
    };
    let mut parts: Vec<_> = scope.paths(&cluster::groups()).into_iter().zip(versions).map(from).collect();
    let end = Instant::now() + LIFETIME;
    parts.extend([
        pings(Arc::clone(&state), caller.client, is_unattended),
        stream::once(sleep_until(end)).map(|()| Item::End).boxed(),
    ]);
    let items = stream::once(future::ready(first)).chain(stream::select_all(parts));
    let bytes = items.scan(permit, |_, item| {
        future::ready(match item {
            Item::Event(bytes) => Some(Ok::<_, Infallible>(bytes)),
            Item::End => None,
        })
    });
    // The last two keep a gateway from collecting the events before it passes them on.
    let headers = [
        (header::CONTENT_TYPE, "text/event-stream"),
        (header::CACHE_CONTROL, "no-store, no-transform"),
        (HeaderName::from_static("x-accel-buffering"), "no"),
    ];
    Ok((headers, Body::from_stream(bytes)).into_response())
}

fn watch(
    client: Client,
    path: &str,
    version: &str,
    only: Option<String>,
    is_unattended: bool,
) -> BoxStream<'static, Item> {
    let path = format!("{path}?watch=true&resourceVersion={version}");
    let opened = async move {
        let request = cluster::request(Method::GET, &path, None)?;
        let events = cluster::ask(client.request_events::<Value>(request)).await?;
        Ok::<_, Problem>(events.map(|seen| seen.map_err(|error| cluster::problem(&error))))
    };
    let items = move |seen: Result<WatchEvent<Value>, Problem>| {
        let (name, object) = match seen {
            Ok(WatchEvent::Added(object) | WatchEvent::Modified(object)) => ("group", object),
            Ok(WatchEvent::Deleted(object)) => ("deleted", object),
            Ok(WatchEvent::Bookmark(_)) => return Vec::new(),
            // The next stream begins with a new list.
            Ok(WatchEvent::Error(status)) if status.code == 410 => return vec![Item::End],
            Ok(WatchEvent::Error(status)) => return failure(&cluster::of_status(&status)),
            Err(problem) => return failure(&problem),
        };
        let row = Group::new(object).unattended(is_unattended).row();
        match name {
            _ if only.as_ref().is_some_and(|only| *only != row.name) => Vec::new(),
            "group" => vec![event(name, &row)],
            _ => vec![event(name, &json!({"namespace": row.namespace, "name": row.name, "uid": row.uid}))],
        }
    };
    stream::once(opened)
        .try_flatten()
        .map(items)
        .flat_map(stream::iter)
        .chain(stream::iter([Item::End]))
        .boxed()
}

/// A watch is also silent if the API server hangs. So each ping follows an answer, which checks the token, too.
fn pings(state: State, client: Client, is_unattended: bool) -> BoxStream<'static, Item> {
    let ping = move |()| {
        let (state, client) = (Arc::clone(&state), client.clone());
        async move {
            sleep(PING_INTERVAL).await;
            match cluster::ask(client.apiserver_version()).await {
                Err(problem) if !problem.is("forbidden") => failure(&problem),
                // The next stream begins with a list, in which all rows have changed.
                _ if state.operators.are_absent(&client).await != is_unattended => vec![Item::End],
                Ok(_) | Err(_) => vec![event("ping", &json!({"now": now()}))],
            }
        }
    };
    stream::repeat(()).then(ping).flat_map(stream::iter).boxed()
}
