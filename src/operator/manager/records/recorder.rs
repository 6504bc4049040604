//! `vedette record`: three watches fill the queue, and one loop writes it into the database.

use std::cell::RefCell;
use std::fmt::Debug;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Context as _;
use axum::http::StatusCode;
use clap::Args;
use futures_util::StreamExt as _;
use k8s_openapi::api::core::v1::Pod;
use kube::api::DynamicObject;
use kube::core::NamespaceResourceScope;
use kube::runtime::watcher::{self, Config, Event};
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep, timeout};

use super::world::{CAPACITY, Seen, Watched, World};
use super::writer::{Health, KEPT_ROWS, Writer};
use super::{DatabaseArgs, hide};
use crate::kubernetes::{Access, Source};
use crate::manager::{cluster, now};
use crate::operator::types::RedisBackup;
use crate::operator::{GROUP_LABEL, refresh_credentials};
use crate::sql::{self, Error, Place};
use crate::telemetry::{LogConfig, LogFormat, Telemetry};
use crate::types::action::Level;
use crate::web::admin::Port;

/// How often the queue is looked at. Changes within this time share a transaction.
const TICK: Duration = Duration::from_millis(200);
/// Items of the queue in one transaction.
const BATCH: usize = 100;
/// Objects in one answer of the API server.
const PAGE: u32 = 100;
/// Timeout for one transaction.
const TIMEOUT: Duration = Duration::from_secs(60);
const HEARTBEAT: Duration = Duration::from_secs(10);
const REMOVAL_INTERVAL: Duration = Duration::from_secs(3600);
/// The pause after the first error. Each further one is twice as long.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(15);
/// After a signal, the queue gets this long to reach the database.
const LAST_WAIT: Duration = Duration::from_secs(10);
/// `/live` fails if the event loop hasn't run for this long.
const LONGEST_SILENCE: Duration = Duration::from_secs(30);

/// Arguments of `vedette record`.
#[derive(Args, Clone, Debug)]
pub struct RecordArgs {
    #[command(flatten)]
    database: DatabaseArgs,
    /// Record only this namespace, and change no rows of others. A Role is then enough.
    #[arg(long, value_name = "NAMESPACE")]
    namespace: Option<String>,
    /// Write the log as JSON.
    #[arg(long)]
    json: bool,
    /// Serve /live at this address.
    #[arg(long, value_name = "ADDR:PORT")]
    admin: Option<String>,
}

struct Recorder {
    world: RefCell<World>,
    place: Place,
    /// Empty for all.
    namespace: String,
    client: Client,
    log: Telemetry,
}

/// Runs the recorder until SIGTERM or SIGINT.
///
/// # Errors
/// It can't be started. A database or an API server that fails later is tried again.
pub fn run(args: &RecordArgs) -> anyhow::Result<()> {
    let place = args.database.place().map_err(anyhow::Error::msg)?;
    let place = place.context("name the database with --database or --database-url-file")?;
    let format = if args.json { LogFormat::Json } else { LogFormat::Sentinel };
    let log = Telemetry::init(LogConfig { format, ..LogConfig::default() })?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(serve(args, place, log.clone()));
    runtime.shutdown_background();
    log.flush();
    result
}

async fn serve(args: &RecordArgs, place: Place, log: Telemetry) -> anyhow::Result<()> {
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let access = Access::new(Source::from_environment(variable)?).await?;
    if let Some(address) = &args.admin {
        serve_probe(address)?;
    }
    let recorder = Recorder {
        world: RefCell::new(World::new(CAPACITY)),
        place,
        namespace: args.namespace.clone().unwrap_or_default(),
        client: access.client(),
        log: log.clone(),
    };
    let mut writing = pin!(recorder.keep_writing());
    tokio::select! {
        () = &mut writing => {}
        () = recorder.watch_all() => {}
        () = refresh_credentials(access, log) => {}
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    tokio::select! {
        () = writing => {}
        written = timeout(LAST_WAIT, recorder.until(|world| !world.has_work())) => if written.is_err() {
            recorder.warn("Some changes weren't written. The next recorder compares the objects with the rows");
        }
    }
    Ok(())
}

/// Serves `/live` on a thread of its own, which can tell when the event loop hangs.
fn serve_probe(address: &str) -> anyhow::Result<()> {
    let beat_at = Arc::new(Mutex::new(Instant::now()));
    let shared = beat_at.clone();
    let live = move || {
        let is_live = shared.lock().unwrap_or_else(PoisonError::into_inner).elapsed() < LONGEST_SILENCE;
        std::future::ready(if is_live { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE })
    };
    Port::open(address)?.serve(axum::Router::new().route("/live", axum::routing::get(live)))?;
    tokio::spawn(async move {
        loop {
            *beat_at.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
            sleep(FIRST_PAUSE).await;
        }
    });
    Ok(())
}

fn reason(error: &watcher::Error) -> String {
    use watcher::Error::{InitialListFailed, NoResourceVersion, WatchError, WatchFailed, WatchStartFailed};
    let status = match error {
        InitialListFailed(error) | WatchStartFailed(error) | WatchFailed(error) => {
            let kube::Error::Api(status) = error else { return cluster::cause(error) };
            status
        }
        WatchError(status) => status,
        NoResourceVersion => return error.to_string(),
    };
    match status.code {
        404 => "their definition isn't installed".to_owned(),
        code => format!("the API server answers with status {code}: {}", status.message),
    }
}

impl Recorder {
    fn warn(&self, text: &str) {
        self.log.line(Level::Warning, None, text);
    }

    async fn until(&self, holds: impl Fn(&World) -> bool) {
        while !holds(&self.world.borrow()) {
            sleep(TICK).await;
        }
    }

    /// Never returns.
    async fn watch_all(&self) {
        // The records show a spec as it is stored, without the defaults of this version.
        let groups = cluster::groups();
        let groups = match self.namespace.as_str() {
            "" => Api::<DynamicObject>::all_with(self.client.clone(), &groups),
            namespace => Api::namespaced_with(self.client.clone(), namespace, &groups),
        };
        let others = async {
            // Their rows name the uid of their group.
            self.until(World::has_groups).await;
            tokio::join!(
                self.watch(
                    Watched::Pods,
                    self.api::<Pod>(),
                    Config::default().labels(GROUP_LABEL),
                    World::on_pod
                ),
                self.watch(Watched::Backups, self.api::<RedisBackup>(), Config::default(), World::on_backup),
            );
        };
        tokio::join!(self.watch(Watched::Groups, groups, Config::default(), World::on_group), others);
    }

    fn api<K: Resource<DynamicType = (), Scope = NamespaceResourceScope>>(&self) -> Api<K> {
        match self.namespace.as_str() {
            "" => Api::all(self.client.clone()),
            namespace => Api::namespaced(self.client.clone(), namespace),
        }
    }

    /// After an error it lists again. A watch that continued would report old changes as if they were new.
    async fn watch<K>(&self, kind: Watched, api: Api<K>, config: Config, note: fn(&mut World, Event<K>, i64))
    where
        K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
    {
        let mut pause = FIRST_PAUSE;
        loop {
            let began = Instant::now();
            let mut events = pin!(watcher::watcher(api.clone(), config.clone().page_size(PAGE)));
            while let Some(event) = events.next().await {
                match event {
                    Ok(event) => note(&mut self.world.borrow_mut(), event, now()),
                    Err(error) => {
                        let (kinds, why) = (kind.plural(), reason(&error));
                        let problem = hide::sentence(&format!("The recorder can't watch the {kinds}: {why}"));
                        if self.world.borrow_mut().on_error(kind, &problem) {
                            self.warn(&problem);
                        }
                        break;
                    }
                }
            }
            pause =
                if began.elapsed() > LONGEST_PAUSE { FIRST_PAUSE } else { (pause * 2).min(LONGEST_PAUSE) };
            sleep(pause).await;
        }
    }

    /// Never returns.
    async fn keep_writing(&self) {
        let (place, mut pause, mut last_error) = (sql::named(&self.place), FIRST_PAUSE, None);
        loop {
            let mut has_written = false;
            let mut on_written = || {
                if !std::mem::replace(&mut has_written, true) {
                    self.log.line(Level::Notice, None, &format!("The records are written to '{place}'"));
                }
            };
            let error =
                self.write_while_connected(&mut on_written).await.err().map(|error| error.to_string());
            if has_written {
                (pause, last_error) = (FIRST_PAUSE, None);
            }
            if let Some(text) = error.as_ref().filter(|_| error != last_error) {
                self.warn(&format!("Failed to write the records '{place}': {text}. It is tried again, and changes wait in memory"));
            }
            last_error = error;
            self.world.borrow_mut().write_all();
            sleep(pause).await;
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
    }

    /// Returns after an error, or when the SQLite file was deleted. The connection stays open: without a writer, SQLite
    /// removes the write-ahead log, which a reader can't create.
    async fn write_while_connected(&self, on_written: &mut impl FnMut()) -> Result<(), Error> {
        let mut writer = sql::within(TIMEOUT, Writer::open(&self.place, &self.namespace)).await?;
        let (mut beat_at, mut removal_at, mut was_current) = (Instant::now(), Instant::now(), false);
        while !sql::is_missing(&self.place)? {
            // It comes first, because it may free the space that the other writes need.
            if removal_at <= Instant::now() {
                sql::within(TIMEOUT, writer.remove_old(now(), KEPT_ROWS)).await?;
                removal_at = Instant::now() + REMOVAL_INTERVAL;
            }
            let (items, health) = self.next();
            let is_current = health.current_at.is_some();
            if items.is_empty() && is_current == was_current && Instant::now() < beat_at {
                sleep(TICK).await;
                continue;
            }
            sql::within(TIMEOUT, writer.write(&items, health)).await?;
            self.world.borrow_mut().written(items.len());
            (beat_at, was_current) = (Instant::now() + HEARTBEAT, is_current);
            on_written();
        }
        Ok(())
    }

    fn next(&self) -> (Vec<Seen>, Health) {
        let (mut world, now) = (self.world.borrow_mut(), now());
        let dropped = world.catch_up(now);
        if dropped > 0 {
            self.warn(&format!(
                "{dropped} changes didn't fit into the queue. The objects are compared with the rows instead; those that \
                 came and went meanwhile aren't recorded"
            ));
        }
        let items = world.first(BATCH);
        let current_at = world.is_current_after(items.len()).then_some(now);
        (items, Health { now, current_at, problem: world.problem().map(str::to_owned) })
    }
}
