//! The port for probes and for Prometheus: `/live`, `/ready` and `/metrics`. The manager reads `/usage`, `/load`
//! and `/slowlog`.
//!
//! A thread of its own serves it, so it can tell when the operator's event loop hangs.

use std::collections::BTreeSet;
use std::future::Ready;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::extract::{Path, RawQuery};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use kube::runtime::reflector::{ObjectRef, Store};
use prometheus::{
    Histogram, HistogramOpts, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry, TextEncoder,
};
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::exported::{ClusterSample, Exported};
use super::slowlog;
use super::usage::Usage;
use super::watches::GroupKey;
use crate::operator::insight::{OfGroup, PROOF, SlowLog};
use crate::operator::types::{FORWARDING, RedisGroup};
use crate::types::conditions::{Kind, Status};
use crate::web::{self, Parameters};

/// How often the event loop shows that it runs, and for how long that counts.
const BEAT: Duration = Duration::from_secs(1);
const LONGEST_SILENCE: Duration = Duration::from_secs(30);
/// The conditions of a group that are metrics.
const CONDITIONS: [Kind; 3] = [Kind::Available, Kind::Ready, Kind::Stalled];

/// The state that the port shows. Clones share it.
#[derive(Clone)]
pub(in crate::operator) struct Admin(Arc<State>);

struct State {
    beat_at: Mutex<Instant>,
    is_ready: AtomicBool,
    /// Set while this operator has the Lease.
    groups: OnceLock<Store<RedisGroup>>,
    /// The namespace in which it runs. Set with `groups`.
    namespace: OnceLock<String>,
    reconciles: IntCounterVec,
    durations: Histogram,
    clusters: Exported,
    usage: Usage,
}

impl Admin {
    pub(in crate::operator) fn new() -> prometheus::Result<Self> {
        let reconciles =
            Opts::new("vedette_operator_reconciles_total", "Reconciles, by whether the API server answered.");
        let reconciles = IntCounterVec::new(reconciles, &["result"])?;
        for result in ["ok", "error"] {
            reconciles.get_metric_with_label_values(&[result])?;
        }
        let durations = HistogramOpts::new("vedette_operator_reconcile_seconds", "How long reconciles take.");
        Ok(Self(Arc::new(State {
            beat_at: Mutex::new(Instant::now()),
            is_ready: AtomicBool::new(false),
            groups: OnceLock::new(),
            namespace: OnceLock::new(),
            reconciles,
            durations: Histogram::with_opts(durations)?,
            clusters: Exported::default(),
            usage: Usage::default(),
        })))
    }

    /// Shows that the event loop runs. Never returns.
    pub(super) async fn beat(self) {
        loop {
            *self.0.beat_at.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
            sleep(BEAT).await;
        }
    }

    /// The operator has reached the API server. One on standby is ready too, or no rolling update would end.
    pub(super) fn set_ready(&self) {
        self.0.is_ready.store(true, Ordering::Relaxed);
    }

    /// The operator has acquired the Lease. It exits when it loses it.
    pub(super) fn set_active(&self, groups: Store<RedisGroup>, namespace: &str) {
        self.0.namespace.get_or_init(|| namespace.to_owned());
        self.0.groups.get_or_init(|| groups);
    }

    pub(super) fn count(&self, is_ok: bool, took: Duration) {
        self.0.reconciles.with_label_values(&[if is_ok { "ok" } else { "error" }]).inc();
        self.0.durations.observe(took.as_secs_f64());
    }

    /// Replaces the metrics of a group with shards. They vanish after a minute, or with the group.
    pub(super) fn export(&self, namespace: &str, group: &str, sample: ClusterSample) {
        self.0.clusters.insert(namespace, group, sample, Instant::now());
    }

    pub(super) fn usage(&self) -> &Usage {
        &self.0.usage
    }

    /// Takes the samples for `/usage` and for `spec.autoscale`. Never returns.
    pub(super) async fn sample(self, groups: Store<RedisGroup>, due: mpsc::Sender<ObjectRef<RedisGroup>>) {
        self.0.usage.run(&groups, &due).await;
    }

    /// The reply with what `read` finds, given the groups and the milliseconds since 1970.
    fn show(&self, read: impl FnOnce(&Store<RedisGroup>, i64) -> Option<Value>) -> Ready<Response> {
        let found = self.0.groups.get().map(|groups| read(groups, jiff::Timestamp::now().as_millisecond()));
        std::future::ready(match found {
            Some(Some(body)) => ([(CONTENT_TYPE, "application/json")], body.to_string()).into_response(),
            Some(None) => (StatusCode::NOT_FOUND, "There is no such RedisGroup\n").into_response(),
            None => (StatusCode::SERVICE_UNAVAILABLE, "This operator is on standby\n").into_response(),
        })
    }

    /// The operator logs in with the password that the caller has proved to know, so it shows nothing that this
    /// password doesn't open.
    async fn slow_log(self, [namespace, name, pod]: [String; 3], headers: HeaderMap) -> Response {
        let group =
            self.0.groups.get().and_then(|groups| groups.get(&ObjectRef::new(&name).within(&namespace)));
        let Some((key, own)) = group.as_deref().map(GroupKey::of).zip(self.0.namespace.get()) else {
            return self.show(|_, _| None).await;
        };
        let proof = headers.get(PROOF).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let now = jiff::Timestamp::now().as_millisecond();
        let found = self.usage().default_user(&key, &pod);
        let content = match found.filter(|(secret, _)| secret.accepts(proof, &pod, own, now)) {
            Some((_, Some(login))) => slowlog::read(&login).await,
            Some((_, None)) => SlowLog::unknown(&format!("'{pod}' is no running instance of '{name}'.")),
            None => {
                return (StatusCode::UNAUTHORIZED, "Read the slow log through the manager\n").into_response();
            }
        };
        web::json(&OfGroup { uid: key.uid, content })
    }

    pub(in crate::operator) fn routes(&self) -> Router {
        let verdict = |holds: bool| {
            if holds { (StatusCode::OK, "yes\n") } else { (StatusCode::SERVICE_UNAVAILABLE, "no\n") }
        };
        let [live, ready, metrics, all, one, each, slow] = [(); 7].map(|()| self.clone());
        let is_live =
            move || live.0.beat_at.lock().unwrap_or_else(PoisonError::into_inner).elapsed() < LONGEST_SILENCE;
        let text = move || metrics.text().map_err(|_| StatusCode::INTERNAL_SERVER_ERROR);
        let newest = move || all.show(|groups, now| Some(all.usage().newest(now, |key| key.exists(groups))));
        let history = move |Path((namespace, name)): Path<(String, String)>| {
            one.show(|groups, now| {
                let group = groups.get(&ObjectRef::new(&name).within(&namespace))?;
                Some(one.usage().history(now, &GroupKey::of(&group)))
            })
        };
        let load = move |Path((namespace, name)): Path<(String, String)>, RawQuery(query): RawQuery| {
            each.show(|groups, now| {
                let group = groups.get(&ObjectRef::new(&name).within(&namespace))?;
                let content =
                    each.usage().load(now, &group, Parameters::of(query).get("instance").unwrap_or_default());
                Some(json!(OfGroup { uid: group.uid().to_owned(), content }))
            })
        };
        let slow_log =
            move |Path(names): Path<[String; 3]>, headers: HeaderMap| slow.slow_log(names, headers);
        Router::new()
            .route("/load/{namespace}/{name}", get(load))
            .route("/slowlog/{namespace}/{name}/{pod}", get(slow_log))
            .route("/usage", get(newest))
            .route("/usage/{namespace}/{name}", get(history))
            .route("/live", get(move || std::future::ready(verdict(is_live()))))
            .route(
                "/ready",
                get(move || std::future::ready(verdict(ready.0.is_ready.load(Ordering::Relaxed)))),
            )
            .route(
                "/metrics",
                get(move || std::future::ready(([(CONTENT_TYPE, prometheus::TEXT_FORMAT)], text()))),
            )
    }

    fn text(&self) -> prometheus::Result<String> {
        let active = IntGauge::new("vedette_operator_active", "1 if this operator has the Lease.")?;
        active.set(self.0.groups.get().is_some().into());
        let conditions =
            Opts::new("vedette_operator_group_condition", "1 if this condition of a RedisGroup is true.");
        let conditions = IntGaugeVec::new(conditions, &["group_namespace", "group", "condition"])?;
        let reasons =
            Opts::new("vedette_operator_group_reason", "1 for the reason of a condition of a RedisGroup.");
        let reasons = IntGaugeVec::new(reasons, &["group_namespace", "group", "condition", "reason"])?;
        let groups = self.0.groups.get().map(Store::state).unwrap_or_default();
        for group in &groups {
            for one in &group.status.conditions {
                reasons
                    .get_metric_with_label_values(&[group.namespace(), group.name(), &one.kind, &one.reason])?
                    .set(1);
            }
            let is_strict = group.spec.failover.strict_replicas > 0;
            let optional = [
                group.spec.backup.as_ref().map(|_| Kind::BackedUp),
                is_strict.then_some(Kind::Protected),
                group.spec.continuous().map(|_| Kind::Following),
                group.spec.autoscale.as_ref().map(|_| Kind::CanGrow),
            ];
            let kinds = CONDITIONS.into_iter().chain(optional.into_iter().flatten()).map(Kind::as_str);
            for kind in kinds.chain(group.spec.forwarder.as_ref().map(|_| FORWARDING)) {
                let holds = group.status.condition(kind).is_some_and(|condition| condition.has(Status::True));
                conditions
                    .get_metric_with_label_values(&[group.namespace(), group.name(), kind])?
                    .set(holds.into());
            }
        }
        let registry = Registry::new();
        registry.register(Box::new(active))?;
        registry.register(Box::new(conditions))?;
        registry.register(Box::new(reasons))?;
        registry.register(Box::new(self.0.reconciles.clone()))?;
        registry.register(Box::new(self.0.durations.clone()))?;
        let names: BTreeSet<_> = groups.iter().map(|group| (group.namespace(), group.name())).collect();
        let exists = |namespace: &str, group: &str| names.contains(&(namespace, group));
        let clusters = self.0.clusters.text(Instant::now(), exists)?;
        Ok(TextEncoder::new().encode_to_string(&registry.gather())? + &clusters)
    }
}
