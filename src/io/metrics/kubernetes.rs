//! Metrics of the coordination by Leases. Only members of a fleet on Kubernetes have them.

use std::time::Duration;

use prometheus::{
    Gauge, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGaugeVec, Opts, Registry,
};

use super::Error;
use crate::kubernetes;
use crate::kubernetes::{Failure, Verb};
use crate::types::objects::{About, Kind};

const WRITE_BUCKETS: &[f64] = &[0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5];

/// Metrics about calls and watches of the Kubernetes API.
#[derive(Clone)]
pub struct ClusterMetrics {
    lease_writes: HistogramVec,
    conflicts: IntCounterVec,
    errors: IntCounterVec,
    watches: IntGaugeVec,
    age: Gauge,
    dropped: IntCounter,
}

impl ClusterMetrics {
    /// Registers the metrics with `registry`.
    ///
    /// # Errors
    /// A metric with the same name is already registered.
    pub fn new(registry: &Registry) -> Result<Self, Error> {
        let made = Self {
            lease_writes: HistogramVec::new(
                HistogramOpts::new(
                    "vedette_lease_write_seconds",
                    "Duration of writes to Leases of members and groups, including failed ones.",
                )
                .buckets(WRITE_BUCKETS.to_vec()),
                &["kind"],
            )?,
            conflicts: IntCounterVec::new(
                Opts::new(
                    "vedette_lease_conflicts_total",
                    "Writes to Leases that failed because another write came first.",
                ),
                &["kind"],
            )?,
            errors: IntCounterVec::new(
                Opts::new(
                    "vedette_kubernetes_errors_total",
                    "Failed calls of the Kubernetes API, by verb and HTTP status code, without conflicts (409).",
                ),
                &["verb", "code"],
            )?,
            watches: IntGaugeVec::new(
                Opts::new(
                    "vedette_kubernetes_watch_open",
                    "1 while the watch of this kind is open, otherwise 0.",
                ),
                &["kind"],
            )?,
            age: Gauge::new(
                "vedette_kubernetes_state_age_seconds",
                "Seconds since the watch of the fleet's Leases last reported a change.",
            )?,
            dropped: IntCounter::new(
                "vedette_kubernetes_events_dropped_total",
                "Kubernetes Events that were not written, because of an error or too many other writes.",
            )?,
        };
        registry.register(Box::new(made.lease_writes.clone()))?;
        registry.register(Box::new(made.conflicts.clone()))?;
        registry.register(Box::new(made.errors.clone()))?;
        registry.register(Box::new(made.watches.clone()))?;
        registry.register(Box::new(made.age.clone()))?;
        registry.register(Box::new(made.dropped.clone()))?;
        for about in ["member", "group"] {
            made.lease_writes.with_label_values(&[about]);
            made.conflicts.with_label_values(&[about]);
        }
        for kind in [Kind::Lease, Kind::Pod, Kind::Service, Kind::Node] {
            made.watching(kind, false);
        }
        // An alert on the increase needs a series that exists from the start. This is the most likely one.
        made.errors.with_label_values(&[Verb::Update.word(), "none"]);
        Ok(made)
    }

    /// A write to a Lease has ended.
    pub fn lease_written(&self, about: &About, took: Duration, result: Result<(), &kubernetes::Error>) {
        let kind = match about {
            About::Member => "member",
            About::Group(_) => "group",
        };
        self.lease_writes.with_label_values(&[kind]).observe(took.as_secs_f64());
        if result.is_err_and(|error| matches!(error.failure, Failure::Conflict | Failure::Exists)) {
            self.conflicts.with_label_values(&[kind]).inc();
        }
    }

    /// A call has failed. A conflict is no error: another client was faster, and the caller reads the object
    /// again.
    pub fn failed(&self, error: &kubernetes::Error) {
        if matches!(error.failure, Failure::Conflict | Failure::Exists) {
            return;
        }
        let code = error.code.map_or_else(|| "none".to_owned(), |code| code.to_string());
        self.errors.with_label_values(&[error.call.verb.word(), &code]).inc();
    }

    /// A watch was opened or closed.
    pub fn watching(&self, kind: Kind, open: bool) {
        let kind = match kind {
            Kind::Lease => "lease",
            Kind::Pod => "pod",
            Kind::Service => "service",
            Kind::Node => "node",
        };
        self.watches.with_label_values(&[kind]).set(i64::from(open));
    }

    /// Time since the watch of Leases last reported a change.
    pub fn age(&self, age: Duration) {
        self.age.set(age.as_secs_f64());
    }

    /// An Event was not written.
    pub fn event_dropped(&self) {
        self.dropped.inc();
    }
}
