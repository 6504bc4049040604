//! The paths of the admin port.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{RawQuery, State as Shared};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use super::api::{self, Access, Hub};
use super::{Exposition, Query, Snapshot, roles, ui};
use crate::daemon::PER_TURN;
use crate::metrics::{Error, Verdicts};
use crate::types::explanation::ProtectionState;

/// Timeout for a reply of the event loop.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Long responses that are prepared or sent at the same time.
const LONG_RESPONSES: usize = 4;

/// State that the handlers share.
#[derive(Clone)]
pub(super) struct State {
    ask: mpsc::Sender<Query>,
    exposition: Exposition,
    long_responses: Arc<Semaphore>,
    hub: Hub,
    access: Arc<Access>,
}

/// A long response. It releases its permit after it has been sent.
struct LongResponse {
    text: Vec<u8>,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for LongResponse {
    fn as_ref(&self) -> &[u8] {
        &self.text
    }
}

/// Why a request fails.
pub(super) enum Refusal {
    /// The event loop did not answer in time.
    Stuck,
    /// Too many other clients receive long responses.
    Busy,
}

impl State {
    pub(super) fn new(ask: mpsc::Sender<Query>, exposition: Exposition, hub: Hub, access: Access) -> Self {
        let long_responses = Arc::new(Semaphore::new(LONG_RESPONSES));
        Self { ask, exposition, long_responses, hub, access: Arc::new(access) }
    }

    pub(super) const fn hub(&self) -> &Hub {
        &self.hub
    }

    pub(super) fn access(&self) -> &Access {
        &self.access
    }

    /// Sends a query to the event loop and waits for the answer.
    pub(super) async fn ask<T>(&self, query: impl FnOnce(oneshot::Sender<T>) -> Query) -> Result<T, Refusal> {
        self.ask_within(TIMEOUT, query).await
    }

    pub(super) async fn ask_within<T>(
        &self,
        limit: Duration,
        query: impl FnOnce(oneshot::Sender<T>) -> Query,
    ) -> Result<T, Refusal> {
        let (answer, answered) = oneshot::channel();
        let exchange = async {
            self.ask.send(query(answer)).await.map_err(|_| Refusal::Stuck)?;
            answered.await.map_err(|_| Refusal::Stuck)
        };
        tokio::time::timeout(limit, exchange).await.unwrap_or(Err(Refusal::Stuck))
    }

    /// The state for a long response, and the permit to send it.
    async fn snapshot(&self) -> Result<(Box<Snapshot>, OwnedSemaphorePermit), Refusal> {
        let permit = tokio::time::timeout(TIMEOUT, self.long_responses.clone().acquire_owned()).await;
        let Ok(Ok(permit)) = permit else { return Err(Refusal::Busy) };
        Ok((self.ask(Query::Snapshot).await?, permit))
    }

    /// Adds what only the explanations of the groups say. It asks for a few at a time, so that the event loop isn't delayed.
    async fn add_verdicts(&self, snapshot: &mut Snapshot, verdicts: &Verdicts) -> Result<(), Refusal> {
        for some in snapshot.view.groups.chunks_mut(PER_TURN) {
            let names = some.iter().map(|group| group.name.clone()).collect();
            let explained = self.ask(|answer| Query::Verdicts(names, answer)).await?;
            for group in some {
                let Some((own, led)) = explained.iter().find(|(one, _)| one.facts.group == group.name) else {
                    continue;
                };
                let state = own.protection.as_ref().map(|protection| protection.state);
                group.is_protected = state == Some(ProtectionState::Protected);
                verdicts.add(own, led);
            }
        }
        Ok(())
    }
}

impl Refusal {
    pub(super) const fn text(&self) -> &'static str {
        match self {
            Self::Stuck => "the daemon's event loop did not answer within 2 seconds\n",
            Self::Busy => "4 clients are already reading /metrics or /state: try again later\n",
        }
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        (StatusCode::SERVICE_UNAVAILABLE, self.text()).into_response()
    }
}

pub(super) fn router(state: State) -> Router {
    // The web page and the API are for browsers, and so need more protection than what monitoring reads.
    let console = api::router()
        .merge(ui::router())
        .layer(axum::middleware::from_fn_with_state(state.clone(), api::protect));
    Router::new()
        .merge(console)
        .merge(roles::router())
        .route("/metrics", get(metrics))
        .route("/live", get(live))
        .route("/ready", get(ready))
        .route("/state", get(show))
        .with_state(state)
}

async fn live(Shared(state): Shared<State>) -> Result<&'static str, Refusal> {
    state.ask(Query::Live).await?;
    Ok("live\n")
}

async fn ready(Shared(state): Shared<State>) -> Result<Response, Refusal> {
    Ok(if state.ask(Query::Ready).await? {
        "ready\n".into_response()
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "not ready: the daemon has not saved its state yet\n")
            .into_response()
    })
}

async fn metrics(Shared(state): Shared<State>, RawQuery(query): RawQuery) -> Result<Response, Refusal> {
    let has = |option| query.as_ref().is_some_and(|query| query.split('&').any(|pair| pair == option));
    let (all_names, all_nodes) = (has("names=all"), has("nodes=all"));
    let (mut snapshot, permit) = state.snapshot().await?;
    let failure = |error: Error| (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response();
    let verdicts = match Verdicts::new() {
        Ok(verdicts) => verdicts,
        Err(error) => return Ok(failure(error)),
    };
    state.add_verdicts(&mut snapshot, &verdicts).await?;
    Ok(match state.exposition.text(&snapshot, all_names).and_then(|text| Ok(text + &verdicts.text()?)) {
        Ok(mut text) => {
            if all_nodes {
                text.push_str(&Exposition::of_nodes(&snapshot));
            }
            long(prometheus::TEXT_FORMAT, text.into_bytes(), permit)
        }
        Err(error) => failure(error),
    })
}

fn long(kind: &'static str, text: Vec<u8>, permit: OwnedSemaphorePermit) -> Response {
    let text = Bytes::from_owner(LongResponse { text, _permit: permit });
    ([(header::CONTENT_TYPE, kind)], text).into_response()
}

async fn show(Shared(state): Shared<State>) -> Result<Response, Refusal> {
    let (snapshot, permit) = state.snapshot().await?;
    Ok(match serde_json::to_vec_pretty(&snapshot.view) {
        Ok(mut text) => {
            text.push(b'\n');
            long("application/json", text, permit)
        }
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
    })
}
