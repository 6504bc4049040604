//! What all tasks share. They run on one thread.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::clients::Clients;
use crate::link::client::Error;
use crate::metrics::Metrics;
use crate::pipe::{Connector, connect_socket};
use crate::session::Common;
use crate::settings::{Credentials, Settings};
use crate::telemetry::Telemetry;
use crate::types::action::Level;
use crate::types::time::Time;
use crate::types::warning_history::WarningHistory;

/// Bytes that are read from a connection at a time.
pub(crate) const CHUNK: usize = 64 * 1024;
/// The memory for the replies that a switchover reads ahead of slow clients, for all clients together. The sample sidecar
/// has a limit of twice this size.
const READ_AHEAD: usize = 128 << 20;
/// In one switchover, the log names this many clients.
const NAMED_CLIENTS: u32 = 100;

/// A server that clients are connected to.
pub(crate) struct Primary {
    /// From 1. A scan's cursor means nothing to a server with another number.
    pub(crate) number: u64,
    /// The number of the newest script that it was sent.
    pub(crate) scripts: u64,
    /// The blocked commands that have moved to it.
    pub(crate) workers: Cell<u32>,
    pub(crate) host: String,
    pub(crate) addr: SocketAddr,
    /// With `--confirm`, its replication id. A restart or a promotion changes it.
    pub(crate) history: Option<String>,
    /// With `--confirm`. Each sender gets a value when enough replicas have all earlier writes, or is dropped.
    pub(crate) confirmer: Option<mpsc::Sender<oneshot::Sender<()>>>,
}

/// The next primary, while writes are paused and it has all of them.
pub(crate) struct Candidate {
    pub(crate) host: String,
    pub(crate) addr: SocketAddr,
    pub(crate) window: Cell<Window>,
}

/// The time in which a subscriber can change to the [`Candidate`] without missing a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Window {
    Open,
    Closed,
    /// The daemon has said that writes were still paused after it was closed.
    Proven,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Holding {
    #[default]
    No,
    Yes,
    /// The hold has ended without a new primary. Its daemon may have died after it demoted the old one.
    UntilChecked,
}

/// Whether the process ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Ending {
    #[default]
    No,
    /// Each connection is closed when it has its replies.
    AfterReplies,
    /// The same, but the server is told that a blocked client has left.
    WithoutWaiting,
}

/// Where the clients go.
#[derive(Default)]
pub(crate) struct Route {
    pub(crate) primary: Option<Rc<Primary>>,
    /// Counts the changes that may have lost writes. No connection lasts through one.
    pub(crate) breaks: u64,
    /// A daemon has given notice of a hold.
    pub(crate) has_notice: bool,
    pub(crate) holding: Holding,
    /// During a hold: until when clients may end their transactions.
    pub(crate) patience: Option<Instant>,
    pub(crate) candidate: Option<Rc<Candidate>>,
    pub(crate) ending: Ending,
    /// The connection of the last check is lost, so another process may listen at the primary's address.
    pub(crate) is_doubted: bool,
    /// Why new clients are disconnected at once. Waiting would not help them.
    pub(crate) refusal: Option<String>,
}

impl Route {
    pub(crate) fn is_held(&self) -> bool {
        self.holding != Holding::No
    }

    /// Whether a switchover is being prepared or carried out.
    pub(crate) fn is_switching(&self) -> bool {
        (self.has_notice || self.is_held()) && self.ending == Ending::No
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
    pub(crate) common: RefCell<Common>,
    /// The group's last known strict number.
    pub(crate) strict: Cell<u32>,
    /// The primary has refused the login or a command of a confirmation.
    pub(crate) lacks_rights: Cell<bool>,
    /// Only [`Self::change_route`] changes it.
    pub(crate) route: RefCell<Route>,
    pub(crate) clients: Clients,
    pub(crate) connector: Connector,
    /// A permit for each free [`CHUNK`] of [`READ_AHEAD`].
    pub(crate) read_ahead: Arc<Semaphore>,
    /// How many clients the log has named since the last hold began.
    pub(crate) named_clients: Cell<u32>,
    /// The clients for which there are two descriptors.
    pub(crate) max_clients: Cell<u64>,
    /// The number of the last [`Primary`].
    pub(crate) primaries: Cell<u64>,
    /// All connections read into this buffer, so an idle one needs none.
    pub(crate) scratch: RefCell<Vec<u8>>,
    /// The process accepts no more clients.
    pub(crate) stop: CancellationToken,
    /// It has got the signal to end.
    pub(crate) is_leaving: Cell<bool>,
    pub(crate) accepted_at: Cell<Option<Instant>>,
    /// A primary has been used. From then on no refusal ends the process.
    has_served: Cell<bool>,
    /// Why the options don't fit the group.
    pub(crate) failure: RefCell<Option<String>>,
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
            common: RefCell::default(),
            strict: Cell::default(),
            lacks_rights: Cell::default(),
            route: RefCell::default(),
            clients: Clients::default(),
            connector: Box::new(connect_socket),
            read_ahead: Arc::new(Semaphore::new(READ_AHEAD / CHUNK)),
            named_clients: Cell::default(),
            max_clients: Cell::default(),
            primaries: Cell::default(),
            scratch: RefCell::new(vec![0; CHUNK]),
            stop: CancellationToken::new(),
            is_leaving: Cell::default(),
            accepted_at: Cell::default(),
            has_served: Cell::default(),
            failure: RefCell::default(),
            log,
            warnings: RefCell::default(),
            started_at: Instant::now(),
        }
    }

    pub(crate) fn change_route(&self, change: impl FnOnce(&mut Route)) {
        let mut route = self.route.borrow_mut();
        change(&mut route);
        let is_held = route.is_held();
        route.is_doubted &= route.primary.is_some();
        self.has_served.set(self.has_served.get() || route.primary.is_some());
        route.candidate.take_if(|_| !is_held);
        self.set_ready(route.refusal.as_deref().or(match route.primary {
            None => Some("no primary has passed its check"),
            Some(_) => route.is_doubted.then_some("the primary doesn't answer"),
        }));
        // The start of a hold gives most clients nothing to do.
        if !is_held || route.primary.is_none() || route.ending != Ending::No {
            self.clients.wake(|_| true);
        }
    }

    /// `None`: it is ready.
    pub(crate) fn set_ready(&self, why_not: Option<&str>) {
        self.metrics.set_ready(if self.is_leaving.get() { Some("the forwarder stops") } else { why_not });
    }

    /// Sets the reason to disconnect new clients, or removes it.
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

    /// Logs what a switchover has done to this client.
    pub(crate) fn warn_about(&self, client: &str, what: &str) {
        if self.named_clients.get() >= NAMED_CLIENTS {
            return self
                .warn(&format!("{what}. Only the first {NAMED_CLIENTS} clients of a switchover are named"));
        }
        self.named_clients.update(|count| count + 1);
        self.log.line(Level::Warning, None, &format!("{what}. The client is {client}"));
    }

    /// The same text is logged once an hour, because each client or each check may cause it.
    pub(crate) fn warn(&self, text: &str) {
        if self.warnings.borrow_mut().should_log(text, Time::from_millis(0) + self.started_at.elapsed()) {
            self.log.line(Level::Warning, None, text);
        }
    }
}
