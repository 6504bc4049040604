//! Watches the objects and carries out the plans.
//!
//! The watches only say which group may have changed. Each plan is made from objects that were read after the
//! last write, so that no decision rests on an old cache.

mod events;
mod leader;
mod queue;
mod reconcile;
mod settings;
mod watches;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Semaphore;

pub(super) use self::leader::Candidate;
use self::queue::Queue;
use super::plan::Settings;
use super::render::MANAGER;
use crate::kubernetes::{Access, Documents, Leases};
use crate::telemetry::Telemetry;
use crate::types::action::Level;

/// Timeout of each request.
const LIMIT: Duration = Duration::from_secs(10);
/// Groups that are processed at the same time.
const CONCURRENT_RECONCILES: usize = 8;
/// How often the credentials are read again.
const CREDENTIALS_INTERVAL: Duration = Duration::from_secs(10);

/// Namespace and name of a RedisGroup.
type Key = (String, String);

/// The running operator.
struct Operator {
    access: Access,
    documents: Documents,
    settings: Settings,
    log: Telemetry,
    /// The name that Events report.
    identity: String,
    queue: Queue,
}

/// Runs the operator until it receives SIGTERM or SIGINT (true), or has lost its Lease (false). An empty
/// `namespace` means all namespaces.
pub(super) async fn run(
    access: Access,
    namespace: &str,
    settings: Settings,
    candidate: Candidate,
    log: Telemetry,
) -> std::io::Result<bool> {
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let leases = Leases::new(access.clone(), &candidate.namespace);
    tokio::task::spawn_local(refresh_credentials(access.clone(), log.clone()));
    let work = async {
        log.line(Level::Notice, None, "Waiting for the operator's Lease");
        leader::acquire(&leases, &candidate, &log).await;
        log.line(Level::Notice, None, "This operator is active");
        let operator = Rc::new(Operator {
            documents: Documents::new(access.clone(), MANAGER),
            access,
            settings,
            log: log.clone(),
            identity: candidate.identity.clone(),
            queue: Queue::default(),
        });
        watches::begin(&operator, namespace);
        tokio::select! {
            () = leader::keep(&leases, &candidate, &log) => {}
            () = process(&operator) => {}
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

/// Reconciles the queued groups in an endless loop.
async fn process(operator: &Rc<Operator>) {
    let permits = Arc::new(Semaphore::new(CONCURRENT_RECONCILES));
    loop {
        let Ok(permit) = permits.clone().acquire_owned().await else { return };
        let key = operator.queue.next().await;
        let operator = operator.clone();
        tokio::task::spawn_local(async move {
            let again = operator.reconcile(&key).await;
            operator.queue.finish(&key, again);
            drop(permit);
        });
    }
}

async fn refresh_credentials(access: Access, log: Telemetry) {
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
