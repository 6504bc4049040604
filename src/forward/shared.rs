//! What all tasks share. They run on one thread.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::task::Waker;

use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::link::client::Error;
use crate::metrics::Metrics;
use crate::session::{Awaited, Commands};
use crate::settings::{Credentials, Settings};
use crate::telemetry::Telemetry;
use crate::types::action::Level;
use crate::types::time::Time;
use crate::types::warning_history::WarningHistory;

/// Bytes that are read from a connection at a time.
pub(crate) const CHUNK: usize = 64 * 1024;

/// A server that clients are connected to.
pub(crate) struct Primary {
    pub(crate) host: String,
    pub(crate) addr: SocketAddr,
    /// With `--confirm`, its replication id. A restart or a promotion changes it.
    pub(crate) history: Option<String>,
    /// With `--confirm`. Each sender gets a value when enough replicas have all earlier writes, or is dropped.
    pub(crate) confirmer: Option<mpsc::Sender<oneshot::Sender<()>>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Holding {
    #[default]
    No,
    Yes,
    /// The hold has ended without a new primary. Its daemon may have died after it demoted the old one.
    UntilChecked,
}

/// Where the clients go.
#[derive(Default)]
pub(crate) struct Route {
    pub(crate) primary: Option<Rc<Primary>>,
    /// Counts the changes that may have lost writes. No connection lasts through one.
    pub(crate) breaks: u64,
    pub(crate) holding: Holding,
    /// The connection of the last check is lost, so another process may listen at the primary's address.
    pub(crate) is_doubted: bool,
    /// Why new clients get an error at once. Waiting would not help them.
    pub(crate) refusal: Option<String>,
}

impl Route {
    pub(crate) fn is_held(&self) -> bool {
        self.holding != Holding::No
    }

    /// The primary, if clients may be connected to it now.
    pub(crate) fn open(&self) -> Option<&Rc<Primary>> {
        self.primary.as_ref().filter(|_| !self.is_held() && !self.is_doubted)
    }

    pub(crate) fn lose_primary(&mut self) {
        (self.primary, self.breaks) = (None, self.breaks + 1);
    }
}

pub(crate) struct Shared {
    pub(crate) settings: Settings,
    pub(crate) credentials: RefCell<Credentials>,
    pub(crate) metrics: Metrics,
    pub(crate) commands: RefCell<Commands>,
    /// The group's last known strict number.
    pub(crate) strict: Cell<u32>,
    /// The primary has refused the login or a command of a confirmation.
    pub(crate) lacks_rights: Cell<bool>,
    /// Only [`Self::change_route`] changes it.
    pub(crate) route: RefCell<Route>,
    /// The clients' tasks, by their numbers.
    pub(crate) wakers: RefCell<BTreeMap<u64, Waker>>,
    /// All connections read into this buffer, so an idle one needs none.
    pub(crate) scratch: RefCell<Vec<u8>>,
    /// The process ends.
    pub(crate) stop: CancellationToken,
    /// A primary has been used. From then on no refusal ends the process.
    has_served: Cell<bool>,
    /// Why the options don't fit the group.
    pub(crate) failure: RefCell<Option<String>>,
    /// The number of connections for each [`Awaited`]. That for `Nothing` is never read.
    awaited: [Cell<isize>; 3],
    progress: Notify,
    log: Telemetry,
    warnings: RefCell<WarningHistory>,
    started_at: Instant,
}

impl Shared {
    pub(crate) fn new(
        settings: Settings,
        credentials: Credentials,
        metrics: Metrics,
        log: Telemetry,
    ) -> Self {
        Self {
            settings,
            credentials: RefCell::new(credentials),
            metrics,
            commands: RefCell::default(),
            strict: Cell::default(),
            lacks_rights: Cell::default(),
            route: RefCell::default(),
            wakers: RefCell::default(),
            scratch: RefCell::new(vec![0; CHUNK]),
            stop: CancellationToken::new(),
            has_served: Cell::default(),
            failure: RefCell::default(),
            awaited: Default::default(),
            progress: Notify::new(),
            log,
            warnings: RefCell::default(),
            started_at: Instant::now(),
        }
    }

    pub(crate) fn change_route(&self, change: impl FnOnce(&mut Route)) {
        let mut route = self.route.borrow_mut();
        change(&mut route);
        route.is_doubted &= route.primary.is_some();
        self.has_served.set(self.has_served.get() || route.primary.is_some());
        self.metrics
            .ready
            .set((route.primary.is_some() && !route.is_doubted && route.refusal.is_none()).into());
        // The start of a hold gives no client anything to do.
        if !route.is_held() || route.primary.is_none() {
            self.wakers.borrow().values().for_each(Waker::wake_by_ref);
        }
    }

    /// Sets the error that new clients get, or removes it.
    pub(crate) fn refuse(&self, why: Option<String>) {
        if self.route.borrow().refusal != why {
            why.iter().for_each(|why| self.warn(&format!("New clients are refused: {why}")));
            self.change_route(|route| route.refusal = why);
        }
    }

    /// The options don't fit the group. At the start this ends the process.
    pub(crate) fn fail(&self, why: String) {
        if self.has_served.get() {
            self.refuse(Some(why));
        } else {
            self.failure.replace(Some(why));
            self.stop.cancel();
        }
    }

    /// A hold now has to wait for something else at one connection.
    pub(crate) fn change_awaited(&self, before: Awaited, now: Awaited) {
        self.awaited[before as usize].update(|count| count - 1);
        self.awaited[now as usize].update(|count| count + 1);
        if self.awaited[before as usize].get() == 0 && self.route.borrow().is_held() {
            self.progress.notify_waiters();
        }
    }

    /// During a hold: waits until no reply is due. Clients get until `patience` to end what they have begun.
    pub(crate) async fn drained(&self, patience: Instant) {
        let any = |kind: Awaited| self.awaited[kind as usize].get() > 0;
        loop {
            let progress = self.progress.notified();
            if any(Awaited::Server) {
                progress.await;
            } else if any(Awaited::Client) && Instant::now() < patience {
                let _ = timeout_at(patience, progress).await;
            } else {
                return;
            }
        }
    }

    /// The error with its remedy. `option` names the file with this server's password.
    pub(crate) fn explain(&self, error: &Error, option: &str) -> String {
        let text = error.to_string().trim_end_matches('.').to_owned();
        // Once the options have worked, a lost connection is no sign of missing TLS.
        let hint = error.hint(option).filter(|_| error.refusal().is_some() || !self.has_served.get());
        hint.map(|hint| format!("{text}; {hint}")).unwrap_or(text)
    }

    pub(crate) fn note(&self, text: &str) {
        self.log.line(Level::Notice, None, text);
    }

    /// The same text is logged once an hour, because each client or each check may cause it.
    pub(crate) fn warn(&self, text: &str) {
        if self.warnings.borrow_mut().should_log(text, Time::from_millis(0) + self.started_at.elapsed()) {
            self.log.line(Level::Warning, None, text);
        }
    }
}
