//! The metrics, and the port of `--admin`.

use std::future::ready;

use axum::Router;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;
use prometheus::core::Collector;
use prometheus::{Counter, IntCounter, IntCounterVec, IntGauge, Opts, Registry, Result, TextEncoder};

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

pub(crate) struct Metrics {
    registry: Registry,
    pub(crate) ready: IntGauge,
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
            registry,
        })
    }

    pub(crate) fn count(&self, reason: Closed) {
        self.closed.with_label_values(&[REASONS[reason as usize]]).inc();
    }

    pub(crate) fn routes(&self) -> Router {
        let (registry, has_primary) = (self.registry.clone(), self.ready.clone());
        let metrics = move || {
            let text = TextEncoder::new().encode_to_string(&registry.gather());
            ready((
                [(CONTENT_TYPE, prometheus::TEXT_FORMAT)],
                text.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR),
            ))
        };
        let readiness = move || {
            ready(if has_primary.get() > 0 {
                (StatusCode::OK, "yes\n")
            } else {
                (StatusCode::SERVICE_UNAVAILABLE, "no\n")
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
