//! Watches the objects and carries out the plans.
//!
//! The watches say which group may have changed, and which copies of objects are outdated. A step that concerns Pods,
//! volumes or passwords never rests on a copy: all objects are read again before it.

mod admin;
mod backups;
mod cluster;
mod copies;
mod events;
mod exported;
mod follower;
mod forwarder;
mod hangs;
mod leader;
mod publisher;
mod read;
mod reconcile;
mod recovery_key;
mod resize;
mod servers;
mod slowlog;
mod usage;
mod watches;

use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use kube::Client;
use kube::runtime::Controller;
use kube::runtime::controller::{Action, Config};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::OnceCell;
use tokio::time::Instant;

pub(super) use self::admin::Admin;
pub(super) use self::leader::Candidate;
use self::publisher::Publishers;
use self::watches::Watched;
use super::plan::id;
use super::render::MANAGER;
use super::settings::Settings;
use super::types::{API_GROUP, KIND, RedisGroup, VERSION};
use crate::kubernetes::{Access, Documents, Error, Leases, ObjectId};
use crate::telemetry::Telemetry;
use crate::types::action::Level;

/// Timeout of each request.
const LIMIT: Duration = Duration::from_secs(10);
/// Groups that are processed at the same time.
const CONCURRENT_RECONCILES: u16 = 8;
/// A group waits this long after each event, so that events of the same moment are processed together.
const BATCH_DELAY: Duration = Duration::from_millis(20);
/// How often the credentials are read again.
const CREDENTIALS_INTERVAL: Duration = Duration::from_secs(10);

/// The active operator.
struct Operator {
    access: Access,
    client: Client,
    documents: Documents,
    settings: Settings,
    log: Telemetry,
    /// The name that Events report.
    identity: String,
    watched: Watched,
    admin: Admin,
    publishers: Publishers,
    recovery_key: OnceCell<Option<String>>,
}

/// Runs the operator until it receives SIGTERM or SIGINT (true), or has lost its Lease (false). An empty
/// `namespace` means all namespaces.
pub(super) async fn run(
    access: Access,
    namespace: &str,
    settings: Settings,
    candidate: Candidate,
    log: Telemetry,
    admin: Admin,
) -> std::io::Result<bool> {
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let leases = Leases::new(access.clone(), &candidate.namespace);
    tokio::task::spawn_local(refresh_credentials(access.clone(), log.clone()));
    tokio::task::spawn_local(admin.clone().beat());
    let work = async {
        log.line(Level::Notice, None, "Waiting for the operator's Lease");
        leader::acquire(&leases, &candidate, &log, || admin.set_ready()).await;
        log.line(Level::Notice, None, "This operator is active");
        let client = access.client();
        let (watched, due) = watches::begin(&client, namespace, &log);
        admin.set_active(watched.groups.clone(), &candidate.namespace);
        let config = Config::default().debounce(BATCH_DELAY).concurrency(CONCURRENT_RECONCILES);
        let (publishers, published) = Publishers::new(client.clone(), watched.clone());
        let (sender, mut sampled) = tokio::sync::mpsc::channel(usage::MOST_GROUPS);
        let due = stream::select(due, stream::poll_fn(move |cx| sampled.poll_recv(cx)));
        let controller = Controller::for_stream(stream::pending(), watched.groups.clone())
            .reconcile_on(stream::select(due, published));
        tokio::task::spawn_local(admin.clone().sample(watched.groups.clone(), sender));
        let documents = Documents::new(access.clone(), MANAGER);
        let (log, identity) = (log.clone(), candidate.identity.clone());
        let operator = Arc::new(Operator {
            access,
            client,
            documents,
            settings,
            log: log.clone(),
            identity,
            watched,
            admin,
            publishers,
            recovery_key: OnceCell::new(),
        });
        let after_error = |group: Arc<RedisGroup>, error: &Error, operator: Arc<Operator>| {
            Action::requeue(operator.after_error(&group, error))
        };
        // The results need no handling: `after_error` logs each error of a reconcile.
        let results = controller.with_config(config).run(reconcile, after_error, operator);
        tokio::select! {
            () = leader::keep(&leases, &candidate, &log) => {}
            () = results.for_each(|_| async {}) => {}
        }
    };
    let got_signal = tokio::select! {
        () = work => false,
        _ = terminate.recv() => true,
        _ = interrupt.recv() => true,
    };
    if got_signal {
        leader::release(&leases, &candidate).await;
    }
    Ok(got_signal)
}

async fn reconcile(group: Arc<RedisGroup>, operator: Arc<Operator>) -> Result<Action, Error> {
    let started_at = Instant::now();
    let result = operator.reconcile(&group).await;
    operator.admin.count(result.is_ok(), started_at.elapsed());
    Ok(result?.map_or_else(Action::await_change, Action::requeue))
}

fn group_id(group: &RedisGroup) -> ObjectId {
    id(group, &format!("{API_GROUP}/{VERSION}"), KIND, group.name())
}

/// Never returns.
pub(crate) async fn refresh_credentials(access: Access, log: Telemetry) {
    let mut logged = String::new();
    loop {
        tokio::time::sleep(CREDENTIALS_INTERVAL).await;
        let error = access.refresh().await.err().map(|error| error.to_string()).unwrap_or_default();
        if !error.is_empty() && error != logged {
            let text = format!(
                "can't read the credentials of the Kubernetes API again, the old ones stay in use: {error}"
            );
            log.line(Level::Warning, None, &text);
        }
        logged = error;
    }
}
