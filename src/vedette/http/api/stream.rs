//! The event stream: all groups first, then each change. One task asks the event loop for all subscribers, and each
//! event is encoded once. The task runs only while there are subscribers.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::State as Shared;
use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use futures_core::Stream;
use serde::Serialize;
use tokio::sync::{Mutex, broadcast, mpsc, watch};
use tokio::time::timeout;

use super::event;
use crate::daemon::PER_TURN;
use crate::http::Query;
use crate::http::routes::State;
use crate::types::explanation::{Explanation, Fleet, Moment, Row};
use crate::web::Problem;

/// Queued events for each subscriber. A subscriber that lags further is disconnected. It reconnects and receives a
/// new snapshot.
const MOST_WAITING: usize = 4096;
/// Events of groups within this time are sent together.
const BATCH_DELAY: Duration = Duration::from_millis(20);
/// After this time without an event, the next groups are compared, because some changes have no event.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A comment is sent after this time without an event, so that a lost connection is noticed.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// The rows of all groups, and the open web pages that subscribe to them.
#[derive(Clone)]
pub(in crate::http) struct Hub {
    table: Arc<Mutex<Table>>,
    /// Rises with each event of a group.
    events: watch::Receiver<u64>,
}

struct Table {
    rows: BTreeMap<String, Listed>,
    now: Moment,
    /// The number of the last event.
    revision: u64,
    subscribers: broadcast::Sender<Bytes>,
    /// The groups that this round has yet to compare.
    pending: Vec<String>,
    is_running: bool,
}

/// A row, and what else the search of the web page needs.
#[derive(Clone, PartialEq, Serialize)]
struct Listed {
    #[serde(flatten)]
    row: Row,
    replica_addresses: Vec<String>,
}

impl Listed {
    fn new(explanation: &Explanation) -> Self {
        let replicas = explanation.facts.replicas.iter();
        let mut replica_addresses: Vec<_> = replicas.map(|replica| replica.node.address.clone()).collect();
        // The order of promotion changes with the offsets. That must not cause an event.
        replica_addresses.sort();
        Self { row: explanation.row(), replica_addresses }
    }
}

#[derive(Serialize)]
struct Everything<'a> {
    now: Moment,
    version: &'static str,
    fleet: Fleet,
    rows: &'a [Listed],
}

#[derive(Serialize)]
struct Change<'a> {
    now: Moment,
    fleet: &'a Fleet,
    rows: &'a [Listed],
    gone: &'a [String],
}

impl Hub {
    pub(in crate::http) fn new(events: watch::Receiver<u64>) -> Self {
        let table = Table {
            rows: BTreeMap::new(),
            now: 0,
            revision: 0,
            subscribers: broadcast::Sender::new(MOST_WAITING),
            pending: Vec::new(),
            is_running: false,
        };
        Self { table: Arc::new(Mutex::new(table)), events }
    }

    /// All groups as they are now, and the changes from then on.
    async fn follow(&self, state: &State) -> Result<(Bytes, broadcast::Receiver<Bytes>), Problem> {
        let mut table = self.table.lock().await;
        if !table.is_running {
            let (mut rows, mut now) = (BTreeMap::new(), 0);
            state
                .each_group(|explanation| {
                    now = explanation.facts.now;
                    rows.insert(explanation.facts.group.clone(), Listed::new(&explanation));
                })
                .await?;
            (table.rows, table.now) = (rows, now);
            table.is_running = true;
            tokio::spawn(self.clone().run(state.clone()));
        }
        let rows: Vec<Listed> = table.rows.values().cloned().collect();
        let (now, fleet) = (table.now, table.fleet());
        let everything = Everything { now, version: env!("CARGO_PKG_VERSION"), fleet, rows: &rows };
        Ok((event("snapshot", table.revision, &everything), table.subscribers.subscribe()))
    }

    /// Sends changes until no web page is open.
    async fn run(mut self, state: State) {
        loop {
            let has_event = matches!(timeout(POLL_INTERVAL, self.events.changed()).await, Ok(Ok(())));
            if has_event {
                tokio::time::sleep(BATCH_DELAY).await;
                self.events.mark_unchanged();
            }
            let mut table = self.table.lock().await;
            if table.subscribers.receiver_count() == 0 {
                table.is_running = false;
                return;
            }
            // If the event loop doesn't answer, the web pages keep showing the last state.
            let _ = table.update(&state, has_event).await;
        }
    }
}

impl Table {
    fn fleet(&self) -> Fleet {
        Fleet::new(&self.rows.values().map(|listed| listed.row.clone()).collect::<Vec<_>>())
    }

    async fn update(&mut self, state: &State, has_event: bool) -> Result<(), Problem> {
        let mut changed = Vec::new();
        if has_event {
            let names: Vec<String> = state.ask(Query::Changed).await?;
            for some in names.chunks(PER_TURN) {
                let explanations = state.explain(some).await?;
                self.compare(explanations, &mut changed);
            }
        }
        let mut gone = Vec::new();
        if self.pending.is_empty() {
            self.pending = state.ask(Query::Names).await?;
            self.pending.sort();
            gone =
                self.rows.keys().filter(|name| self.pending.binary_search(name).is_err()).cloned().collect();
        }
        let next = self.pending.split_off(self.pending.len().saturating_sub(PER_TURN));
        let explanations = state.explain(&next).await?;
        gone.iter().for_each(|name| drop(self.rows.remove(name)));
        self.compare(explanations, &mut changed);
        if !changed.is_empty() || !gone.is_empty() {
            self.revision += 1;
            let change = Change { now: self.now, fleet: &self.fleet(), rows: &changed, gone: &gone };
            // Sending fails if the last web page was closed meanwhile.
            let _ = self.subscribers.send(event("change", self.revision, &change));
        }
        Ok(())
    }

    /// Adds the rows that differ from the known ones to `changed`.
    fn compare(&mut self, explanations: Vec<Explanation>, changed: &mut Vec<Listed>) {
        for explanation in explanations {
            self.now = explanation.facts.now;
            let listed = Listed::new(&explanation);
            if self.rows.get(&listed.row.group) != Some(&listed) {
                self.rows.insert(listed.row.group.clone(), listed.clone());
                changed.push(listed);
            }
        }
    }
}

/// The parts of a response, from a channel.
struct Parts(mpsc::Receiver<Bytes>);

impl Stream for Parts {
    type Item = Result<Bytes, Infallible>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_recv(cx).map(|part| part.map(Ok))
    }
}

/// All groups, and then each change
///
/// The events `snapshot` and `change` hold rows of groups, and the answers for all of them.
#[utoipa::path(
    get,
    path = "/api/v1/events",
    responses((status = 200, description = "The events", content_type = "text/event-stream", body = String), Problem)
)]
pub(super) async fn events(Shared(state): Shared<State>) -> Result<Response, Problem> {
    let (first, mut changes) = state.hub().follow(&state).await?;
    let (parts, body) = mpsc::channel(1);
    tokio::spawn(async move {
        let mut next = first;
        while parts.send(next).await.is_ok() {
            next = match timeout(KEEP_ALIVE, changes.recv()).await {
                Ok(Ok(change)) => change,
                Err(_) => Bytes::from_static(b": still here\n\n"),
                // The web page lags too far behind.
                Ok(Err(_)) => return,
            };
        }
    });
    Ok(([(header::CONTENT_TYPE, "text/event-stream")], Body::from_stream(Parts(body))).into_response())
}
