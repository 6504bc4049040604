//! The metrics, and the port of `--admin`.

use std::future::ready;

use axum::Router;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;
use prometheus::core::Collector;
use prometheus::{Counter, IntCounter, IntCounterVec, IntGauge, Opts, Registry, Result, TextEncoder};
use tokio::sync::watch;

use crate::session::Obstacle;

/// Why the forwarder has closed a client's connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Closed {
    Failover,
    CannotMove,
    SetupRefused,
    NoPrimary,
    Unconfirmed,
    Unconfirmable,
    TooManyClients,
    Tls,
}

/// The label of each [`Closed`].
const REASONS: [&str; 8] = [
    "failover",
    "cannot_move",
    "setup_refused",
    "no_primary",
    "unconfirmed",
    "unconfirmable",
    "too_many_clients",
    "tls",
];

/// The label of each [`Obstacle`], and its words for the log.
pub(crate) const OBSTACLES: [(&str, &str); 8] = [
    (
        "protocol",
        "it has sent MONITOR, CLIENT REPLY, bytes that are no command, or too many commands without reading",
    ),
    ("state", "it has sent a command that leaves a state at its server, or an unknown one"),
    ("tracking", "it takes part in CLIENT TRACKING that can't be repeated"),
    ("transaction", "it had an open transaction"),
    ("blocked", "it was blocked in a command that can't be repeated"),
    ("pipeline", "it had not received all its replies, or not sent all of a command"),
    ("subscriptions", "its subscriptions could not be moved without missing a message"),
    ("scripts", "it relies on a script that the new primary lacks"),
];

pub(crate) struct Metrics {
    registry: Registry,
    ready: IntGauge,
    /// Why it is not ready.
    why_not: watch::Sender<Option<String>>,
    pub(crate) epoch: IntGauge,
    pub(crate) daemons: IntGauge,
    pub(crate) holding_daemons: IntGauge,
    pub(crate) clients: IntGauge,
    pub(crate) accepted: IntCounter,
    pub(crate) moved: IntCounter,
    pub(crate) holds: IntCounter,
    pub(crate) confirmations: IntCounter,
    pub(crate) confirmation_time: Counter,
    closed: IntCounterVec,
    unmoved: IntCounterVec,
}

impl Metrics {
    pub(crate) fn new() -> Result<Self> {
        fn add<T: Collector + Clone + 'static>(registry: &Registry, metric: T) -> Result<T> {
            registry.register(Box::new(metric.clone())).map(|()| metric)
        }
        let registry = Registry::new_custom(Some("vedette_forward".to_owned()), None)?;
        let gauge = |name: &str, help: &str| add(&registry, IntGauge::new(name, help)?);
        let counter = |name: &str, help: &str| add(&registry, IntCounter::new(name, help)?);
        let closed = Opts::new("closed_total", "Connections that the forwarder has closed.");
        let closed = add(&registry, IntCounterVec::new(closed, &["reason"])?)?;
        for reason in REASONS {
            closed.with_label_values(&[reason]);
        }
        let unmoved = Opts::new("unmoved_total", "Connections that were closed because they could not move.");
        let unmoved = add(&registry, IntCounterVec::new(unmoved, &["kind"])?)?;
        for (kind, _) in OBSTACLES {
            unmoved.with_label_values(&[kind]);
        }
        let time =
            Counter::new("confirmation_seconds_total", "The time that the WAITs of --confirm have taken.")?;
        Ok(Self {
            ready: gauge("ready", "1 if the primary has passed its last check.")?,
            epoch: gauge("epoch", "The epoch of the primary.")?,
            daemons: gauge("daemons", "Daemons that name a primary.")?,
            holding_daemons: gauge(
                "holding_daemons",
                "Daemons that wait for this forwarder in a switchover.",
            )?,
            clients: gauge("clients", "Connected clients.")?,
            accepted: counter("connections_total", "Accepted connections.")?,
            moved: counter("moved_total", "Connections that have stayed open through a switchover.")?,
            holds: counter("holds_total", "Switchovers for which clients were held.")?,
            confirmations: counter("confirmations_total", "The WAITs of --confirm.")?,
            confirmation_time: add(&registry, time)?,
            closed,
            unmoved,
            why_not: watch::Sender::new(Some("no daemon has named a primary yet".to_owned())),
            registry,
        })
    }

    pub(crate) fn count(&self, reason: Closed) {
        self.closed.with_label_values(&[REASONS[reason as usize]]).inc();
    }

    pub(crate) fn count_unmoved(&self, obstacle: Obstacle) {
        self.unmoved.with_label_values(&[OBSTACLES[obstacle as usize].0]).inc();
    }

    pub(crate) fn set_ready(&self, why_not: Option<&str>) {
        self.ready.set(why_not.is_none().into());
        self.why_not.send_replace(why_not.map(str::to_owned));
    }

    pub(crate) fn routes(&self) -> Router {
        let (registry, why_not) = (self.registry.clone(), self.why_not.subscribe());
        let metrics = move || {
            let text = TextEncoder::new().encode_to_string(&registry.gather());
            ready((
                [(CONTENT_TYPE, prometheus::TEXT_FORMAT)],
                text.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR),
            ))
        };
        let readiness = move || {
            ready(match &*why_not.borrow() {
                None => (StatusCode::OK, "yes\n".to_owned()),
                Some(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("no\n{why}\n")),
            })
        };
        Router::new()
            .route("/live", get(|| ready("yes\n")))
            .route("/ready", get(readiness))
            .route("/metrics", get(metrics))
    }
}

/// Sets a gauge to a count.
pub(crate) fn set(gauge: &IntGauge, value: impl TryInto<i64>) {
    gauge.set(value.try_into().unwrap_or(i64::MAX));
}
