//! Builds the daemon from its configuration, runs it and shuts it down.

use std::cell::Cell;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use prometheus::Registry;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::LocalSet;

use crate::backup::rescue::Rescuer;
use crate::config::store::Store;
use crate::config::{Config, General, HistoryPlace, KeepHistory};
use crate::daemon::clock::Clock;
use crate::daemon::file_saver::{FileSaver, NoFile};
use crate::daemon::journal::ProcessJournal;
use crate::daemon::kubernetes::{Cluster, Setup};
use crate::daemon::secrets::Secrets;
use crate::daemon::{Driver, Parts, Saver, random};
use crate::dns;
use crate::engine::Engine;
use crate::history::History;
use crate::http;
use crate::kubernetes::{Access, SetupError, Source};
use crate::link::LinkConfig;
use crate::link::tls::{self, TlsFiles, client_config};
use crate::metrics::Metrics;
use crate::notify::Notifier;
use crate::process::host::Host;
use crate::server::{Server, ServerConfig};
use crate::telemetry::Telemetry;
use crate::types::action::Level;
use crate::types::input::{Input, Secret};
use crate::types::objects::{Kind, Object, Seen};
use crate::types::settings::{Fleet, Node};

/// Threads for blocking work: writing the file and resolving names.
const BLOCKING_THREADS: usize = 8 + crate::daemon::MAX_LOOKUPS;
/// How long the shutdown waits for a running write of the configuration file.
const LAST_WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the shutdown waits until the last failovers are in the history. Its database may be down.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(2);

/// How long the shutdown of a fleet's member waits until the member has released its Leases. Other members
/// can then continue its failovers.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(2);

/// The start failed. Holds the log lines that say why.
#[derive(Debug, thiserror::Error)]
#[error("{}", .0.join("; "))]
pub struct StartError(Vec<String>);

impl StartError {
    fn new(reason: impl std::fmt::Display) -> Self {
        Self(vec![reason.to_string()])
    }
}

/// Runs the daemon until it ends; returns the exit status. Must be called once, on the process's main thread.
#[must_use]
pub fn run(config: Config, log: &Telemetry, host: &dyn Host) -> u8 {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .max_blocking_threads(BLOCKING_THREADS)
        .build()
        .map_err(StartError::new);
    let outcome = runtime.and_then(|runtime| {
        let outcome = LocalSet::new().block_on(&runtime, serve(config, log, host));
        // Don't wait for name resolution that hangs.
        runtime.shutdown_background();
        outcome
    });
    let code = outcome.unwrap_or_else(|StartError(lines)| {
        for line in lines {
            log.line(Level::Warning, None, &line);
        }
        crate::process::EXIT_REFUSED
    });
    log.flush();
    code
}

async fn serve(config: Config, log: &Telemetry, host: &dyn Host) -> Result<u8, StartError> {
    raise_file_limit();
    dns::Backend::current().map_err(StartError::new)?;
    let signals = Signals::listen()?;
    let links = link_config(&config.general)?;
    // Once the engine runs, such a delay can begin TILT.
    if links.tls.is_some() || config.general.tls.port != 0 || config.coordination.is_some() {
        tls::seed_random();
    }
    let access = match &config.coordination {
        Some(_) => Some(api_access().await.map_err(StartError::new)?),
        None => None,
    };
    let bound = Server::bind(ServerConfig::new(&config, random::hex40()))
        .map_err(|error| StartError(error.log_lines()))?;
    for line in bound.warnings() {
        log.line(Level::Warning, None, line);
    }
    for line in bound.notices() {
        log.line(Level::Notice, None, &line);
    }
    let admin = http::Bound::configured(&config, log).map_err(StartError::new)?;
    host.bound();

    let level = Rc::new(Cell::new(config.general.loglevel));
    let journal = Rc::new(ProcessJournal::new(log.clone(), level.clone()));
    let saver = Rc::new(FileSaver::new(Store::new(&config), level, log.clone()));
    let configured = config.coordination.as_ref().and_then(|coordination| coordination.namespace.clone());
    let namespace =
        configured.or_else(|| access.as_ref().map(|access| access.namespace())).unwrap_or_default();
    let began_at = Clock.since_1970().saturating_sub(Clock.now().as_millis());
    let node = Node {
        began_at,
        port: announced_port(&config.general),
        requirepass: config.general.requirepass.clone(),
        fast_down_after: config.own.fast_down_after.clone(),
        majority_quorum: config.own.majority_quorum.clone(),
        plain_switchover: config.own.plain_switchover,
        switchover_pause: config.own.switchover_pause.clone(),
        empty_replica_wait: config.own.empty_replica_wait.clone(),
        strict: config.own.strict.clone(),
        has_fleet_key: config.own.credential_files.iter().any(|file| file.target == Secret::FleetKey),
        has_rescue_dir: config.own.rescue_dir.is_some(),
        fleet: config
            .coordination
            .as_ref()
            .map(|coordination| Fleet { began_at, ..coordination.fleet.clone() }),
        misread_numbers: config.misread_numbers.clone(),
        tls_files: config.general.tls.client_options(),
        namespace: namespace.clone(),
        // A fleet keeps its state in Leases, not in the file.
        file_refused: config.coordination.is_none() && !saver.probe(),
    };
    let engine =
        Engine::new(config.settings.clone(), node, random::seed(), config.general.loglevel, Clock.now())
            .with_durability(config.own.fleet.durability.clone());
    let me = engine.my_id().to_string();
    let unsaved = config.coordination.as_ref().is_some_and(|coordination| coordination.unsaved.is_some());
    let state_saver: Rc<dyn Saver> = if unsaved { Rc::new(NoFile) } else { saver.clone() };
    let driver = Driver::new(Parts {
        machine: Box::new(engine),
        journal: journal.clone(),
        saver: state_saver,
        links,
        metrics: Metrics::new(Registry::new()).map_err(StartError::new)?,
    });
    let server = bound.serve(driver.clone()).map_err(StartError::new)?;
    saver.set_server(server.clone());
    driver.set_server(Rc::new(server.clone()));
    let secrets =
        Rc::new(Secrets::new(config.own.credential_files.clone(), config.own.fleet.group_key_file.clone()));
    secrets.read_first(&driver);
    let cluster = match (&config.coordination, access) {
        (Some(coordination), Some(access)) => {
            let cluster = Cluster::new(Setup {
                access,
                namespace,
                fleet: coordination.fleet.clone(),
                journal,
                metrics: driver.metrics().cluster().map_err(StartError::new)?,
            });
            driver.set_api(cluster.clone());
            let pods = Rc::downgrade(&cluster);
            let find = move |ip| pods.upgrade().map_or(Ok(None), |cluster| cluster.tls(ip));
            driver.links().set_tls_of(Rc::new(find));
            Some(cluster)
        }
        (Some(_), None) | (None, _) => None,
    };
    if let Some(place) = history_place(&config) {
        let (history, news) = History::start(place, me).map_err(StartError::new)?;
        driver.keep_history(history, news);
    }
    if let Some(rescuer) = config.own.rescue_dir.clone().map(Rescuer::new) {
        driver
            .set_rescuer(Box::new(move |request, client| Box::pin(rescuer.clone().rescue(request, client))));
    }
    if !config.own.receivers.is_empty() {
        driver.notify(Notifier::start(&config.own.receivers, log));
    }
    driver.start();
    if let Some(cluster) = cluster {
        // No client is served before this function waits again.
        if config.own.fleet.anonymous_read_only == Some(true) {
            server.limit_anonymous_clients(cluster.clone());
        }
        follow(&cluster, &driver, secrets.clone());
    }
    tokio::task::spawn_local(secrets.clone().watch(Rc::downgrade(&driver)));
    if let Some(admin) = admin {
        admin
            .serve(&driver, config.own.admin_hosts.clone(), config.own.admin_tokens.clone())
            .map_err(StartError::new)?;
    }
    host.ready();
    let reload_links = || reload_links(&config.general, &driver);
    Ok(serve_until_shutdown(&driver, &secrets, signals, host, &reload_links).await)
}

/// Passes the events of the watches and the answers to calls to the engine.
fn follow(cluster: &Rc<Cluster>, driver: &Rc<Driver>, secrets: Rc<Secrets>) {
    let (from, to) = (Rc::downgrade(cluster), Rc::downgrade(driver));
    cluster.begin(Rc::new(move |input| {
        let Some((cluster, driver)) = from.upgrade().zip(to.upgrade()) else { return };
        let is_service = matches!(
            &input,
            Input::Seen(
                Seen::All(Kind::Service, _)
                    | Seen::Changed(Object::Service(_))
                    | Seen::Removed(Kind::Service, _)
            )
        );
        driver.handle(input);
        // A new password makes the links log in again, so the engine must know the Service's user by then.
        if is_service {
            secrets.set_groups(&driver, cluster.groups_with_own_password());
        }
    }));
}

/// The database for past failovers. On Kubernetes there is none by default: the file system is usually read-only, and
/// the Leases hold the last failovers.
fn history_place(config: &Config) -> Option<HistoryPlace> {
    match &config.own.history {
        KeepHistory::Off => None,
        KeepHistory::In(place) => Some(place.clone()),
        KeepHistory::Beside if config.coordination.is_some() => None,
        KeepHistory::Beside => {
            let mut name = config.path.clone().into_os_string();
            name.push(".history");
            Some(HistoryPlace::Sqlite(name.into()))
        }
    }
}

/// Address and credentials of the API server. Nothing is sent yet, so the daemon also starts while the API
/// server is down.
async fn api_access() -> Result<Access, SetupError> {
    Access::new(Source::from_environment(|name| std::env::var(name).ok())?).await
}

/// Serves until a shutdown is requested, then shuts down; returns the exit status. `reload_links` reads the
/// certificates of links again.
async fn serve_until_shutdown(
    driver: &Driver,
    secrets: &Secrets,
    mut signals: Signals,
    host: &dyn Host,
    reload_links: &dyn Fn(),
) -> u8 {
    loop {
        tokio::select! {
            () = driver.stopped() => break,
            _ = signals.terminate.recv() => {
                driver.journal().signal("Received SIGTERM scheduling shutdown...");
                break;
            }
            _ = signals.interrupt.recv() => {
                driver.journal().signal("Received SIGINT scheduling shutdown...");
                break;
            }
            _ = signals.hangup.recv() => {
                driver.reload();
                reload_links();
                secrets.read_again(driver).await;
            }
        }
    }
    let line = |level, text: &str| driver.journal().line(level, None, text);
    line(Level::Notice, "User requested shutdown...");
    host.stopping();
    if driver.in_fleet() {
        // The server stays open meanwhile, so that clients are notified if a running failover ends.
        tokio::select! {
            _ = tokio::time::timeout(HAND_OVER_TIMEOUT, driver.hand_over()) => {}
            _ = signals.interrupt.recv() => {
                driver.journal().signal("You insist... exiting now.");
                return 1;
            }
        }
    }
    driver.close_server();
    tokio::select! {
        () = last_write(driver) => {}
        _ = signals.interrupt.recv() => {
            driver.journal().signal("You insist... exiting now.");
            return 1;
        }
    }
    line(Level::Warning, "Sentinel is now ready to exit, bye bye...");
    0
}

async fn last_write(driver: &Driver) {
    // After a timeout the old file stays: the new one replaces it only when it is complete.
    wait_while(LAST_WRITE_TIMEOUT, || driver.saving()).await;
    wait_while(HISTORY_TIMEOUT, || driver.unsaved_failovers() > 0).await;
}

async fn wait_while(limit: Duration, condition: impl Fn() -> bool) {
    let end = tokio::time::Instant::now() + limit;
    while condition() && tokio::time::Instant::now() < end {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

fn reload_links(general: &General, driver: &Driver) {
    match link_tls(general) {
        Ok(tls) => driver.links().set_tls(tls),
        Err(error) => {
            let text = format!(
                "failed to reload the TLS certificates for connections to data nodes and daemons: {error}; \
                 the previous ones stay in use"
            );
            driver.journal().line(Level::Warning, None, &text);
        }
    }
}

fn link_config(general: &General) -> Result<LinkConfig, StartError> {
    let tls = link_tls(general).map_err(|error| {
        StartError(vec![error.to_string(), "Failed to configure TLS. Check logs for more info.".to_owned()])
    })?;
    let source = general.bind_source_addr.as_deref().filter(|addr| !addr.is_empty());
    let files = usize::try_from(file_limit()).unwrap_or(usize::MAX);
    Ok(LinkConfig {
        source: source.map(source_address).transpose()?,
        tls,
        unanswered: files / 8,
        ..LinkConfig::default()
    })
}

fn source_address(host: &str) -> Result<IpAddr, StartError> {
    let found = dns::lookup_blocking(host, 0).ok().and_then(|found| found.first().copied());
    found.map(|addr| addr.ip()).ok_or_else(|| {
        StartError::new(format!("'bind-source-addr': '{host}' can't be resolved to an address"))
    })
}

fn link_tls(general: &General) -> Result<Option<Arc<rustls::ClientConfig>>, tls::Error> {
    let tls = &general.tls;
    if !tls.replication {
        return Ok(None);
    }
    // Without 'tls-client-cert-file' the listener's certificate is used, as data nodes do.
    let (cert_file, key_file, key_file_pass) = match &tls.client_cert_file {
        Some(cert) => (Some(cert.clone()), tls.client_key_file.clone(), tls.client_key_file_pass.clone()),
        None => (tls.cert_file.clone(), tls.key_file.clone(), tls.key_file_pass.clone()),
    };
    client_config(&TlsFiles {
        cert_file,
        key_file,
        key_file_pass,
        ca_cert_file: tls.ca_cert_file.clone(),
        ca_cert_dir: tls.ca_cert_dir.clone(),
        protocols: tls.protocols.clone(),
    })
    .map(Some)
}

const fn announced_port(general: &General) -> u16 {
    if general.tls.replication && general.tls.port != 0 { general.tls.port } else { general.port }
}

/// The limit of open files that the daemon sets: enough for thousands of links and clients. It isn't higher
/// because scripts inherit it, and some programs close every possible descriptor when they start.
const OPEN_FILES: u64 = 65_536;

/// Raises the limit of open files to [`OPEN_FILES`], as far as the system permits.
fn raise_file_limit() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

    let limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.map_or(OPEN_FILES, |hard| hard.min(OPEN_FILES));
    if limit.current.is_some_and(|current| current < wanted) {
        // If the system refuses, the present limit stays.
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum: limit.maximum });
    }
}

/// The present limit of open files.
fn file_limit() -> u64 {
    rustix::process::getrlimit(rustix::process::Resource::Nofile).current.unwrap_or(OPEN_FILES)
}

struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
    /// Never read. Without this listener, SIGXFSZ would end the process when a file reaches its size limit.
    /// With it, the write fails with an error, as on a full disk.
    _file_size: Option<Signal>,
}

/// The number is the same on all architectures that Redis runs on, except MIPS.
const SIGXFSZ: i32 = 25;

impl Signals {
    fn listen() -> Result<Self, StartError> {
        let listen = |kind| signal(kind).map_err(StartError::new);
        Ok(Self {
            terminate: listen(SignalKind::terminate())?,
            interrupt: listen(SignalKind::interrupt())?,
            hangup: listen(SignalKind::hangup())?,
            _file_size: signal(SignalKind::from_raw(SIGXFSZ)).ok(),
        })
    }
}

#[cfg(test)]
mod tests {
    use rustix::process::{Signal as Number, getpid, kill_process};

    use super::*;
    use crate::daemon::tests::{Gate, idle_driver};

    struct NoHost;

    impl Host for NoHost {
        fn bound(&self) {}
        fn ready(&self) {}
        fn stopping(&self) {}
    }

    /// One test for all signals: they reach the whole process, so parallel tests would disturb each other.
    #[tokio::test]
    async fn shutdown_waits_for_the_last_write_until_a_second_signal() {
        LocalSet::new()
            .run_until(async {
                let secrets = Secrets::new(vec![], None);
                let send = |signal| kill_process(getpid(), signal).unwrap();
                let (driver, world) = idle_driver(Gate::Shut);
                driver.start();
                tokio::task::yield_now().await;
                assert!(driver.saving(), "the new id is being saved");
                let signals = Signals::listen().unwrap();
                send(Number::TERM);
                let mut serving =
                    std::pin::pin!(serve_until_shutdown(&driver, &secrets, signals, &NoHost, &|| ()));
                while !world.lines().contains(&"User requested shutdown...".to_owned()) {
                    tokio::select! {
                        code = &mut serving => panic!("ended with {code} while the file was being written"),
                        () = tokio::task::yield_now() => {}
                    }
                }
                send(Number::INT);
                assert_eq!(serving.await, 1);
                let lines = world.lines();
                let last = lines.last().map(String::as_str);
                assert!(lines.contains(&"Received SIGTERM scheduling shutdown...".to_owned()), "{lines:?}");
                assert_eq!(last, Some("You insist... exiting now."));

                let (driver, world) = idle_driver(Gate::Open);
                driver.start();
                let signals = Signals::listen().unwrap();
                driver.stop();
                assert_eq!(serve_until_shutdown(&driver, &secrets, signals, &NoHost, &|| ()).await, 0);
                assert!(!driver.saving());
                let last = world.lines().last().cloned();
                assert_eq!(last.as_deref(), Some("Sentinel is now ready to exit, bye bye..."));
            })
            .await;
    }
}
