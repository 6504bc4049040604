//! Connections to data nodes and other daemons (peers). They send requests and deliver replies, and interpret
//! neither.
//!
//! Each connection has a [`ConnId`] and a task of its own. Its replies, errors and end are passed as
//! [`Input`] to the function given to [`Links::new`]. An idle connection holds no buffer.

#[doc(hidden)]
pub mod client;
#[doc(hidden)]
pub mod cluster;
mod dial;
mod io;
#[doc(hidden)]
pub mod login;
mod pace;
#[doc(hidden)]
pub mod raw;
pub mod replies;
#[doc(hidden)]
pub mod snapshot;
#[doc(hidden)]
pub mod stream;
mod task;
pub mod tls;
mod unanswered;
#[doc(hidden)]
pub mod wire;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::task::AbortHandle;

#[doc(hidden)]
pub use self::login::Login;
use self::pace::Pace;
use self::tls::failure::Failure;
use self::unanswered::UnansweredLinks;
use crate::metrics::{LinkMetrics, LinkState};
use crate::protocol::resp::encode_request;
use crate::types::action::LinkRole;
use crate::types::ids::ConnId;
use crate::types::input::Input;

/// The TLS configuration for one address. `None`: without TLS. After an error, no connection is opened.
pub type TlsOf = Rc<dyn Fn(IpAddr) -> std::io::Result<Option<Arc<rustls::ClientConfig>>>>;

/// Settings of all connections.
#[derive(Clone)]
pub struct LinkConfig {
    /// `bind-source-addr`: local address of every connection.
    pub source: Option<IpAddr>,
    /// `tls-replication`: all connections use TLS.
    pub tls: Option<Arc<rustls::ClientConfig>>,
    /// Finds the TLS configuration for an address if `tls` is `None`.
    pub tls_of: Option<TlsOf>,
    /// Timeout for connecting, including the TLS handshake.
    pub connect_limit: Duration,
    /// A connection is closed if more bytes than this wait to be sent.
    pub send_limit: usize,
    /// How many connections to addresses that have never answered may exist at the same time.
    pub unanswered: usize,
}

impl LinkConfig {
    fn tls_for(&self, ip: IpAddr) -> std::io::Result<Option<Arc<rustls::ClientConfig>>> {
        match (&self.tls, &self.tls_of) {
            (None, Some(find)) => find(ip),
            (tls, _) => Ok(tls.clone()),
        }
    }
}

impl Default for LinkConfig {
    fn default() -> Self {
        Self {
            source: None,
            tls: None,
            tls_of: None,
            connect_limit: Duration::from_secs(10),
            send_limit: 1 << 20,
            unanswered: usize::MAX,
        }
    }
}

/// Receives the inputs of all connections.
pub type Deliver = Rc<dyn Fn(Input)>;

/// All connections. Clones share them.
#[derive(Clone)]
pub struct Links {
    shared: Rc<Shared>,
}

/// State that all connections share.
struct Shared {
    config: RefCell<LinkConfig>,
    open: RefCell<BTreeMap<ConnId, Open>>,
    deliver: Deliver,
    metrics: LinkMetrics,
    unanswered: RefCell<UnansweredLinks>,
    pace: Pace,
    /// Bytes of the incomplete replies of all connections.
    unfinished: Cell<usize>,
    /// All connections read into this buffer, so that idle ones need none.
    scratch: RefCell<Box<[u8]>>,
}

/// The part of a connection that is used outside its task.
struct Open {
    outbox: Rc<RefCell<Outbox>>,
    /// None while the connection is queued.
    task: Option<AbortHandle>,
    role: LinkRole,
    state: LinkState,
}

/// Bytes that wait to be sent.
#[derive(Default)]
struct Outbox {
    bytes: BytesMut,
    /// More bytes waited than allowed: the task closes the connection.
    overflow: bool,
    /// The engine closed the connection: nothing more may be delivered.
    closed: bool,
    waker: Option<Waker>,
}

impl Outbox {
    fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

impl Links {
    /// Creates an empty set of connections.
    #[must_use]
    pub fn new(config: LinkConfig, metrics: LinkMetrics, deliver: Deliver) -> Self {
        Self {
            shared: Rc::new(Shared {
                config: RefCell::new(config),
                open: RefCell::default(),
                deliver,
                metrics,
                unanswered: RefCell::default(),
                pace: Pace::default(),
                unfinished: Cell::new(0),
                scratch: RefCell::new(vec![0; io::READ_SIZE].into_boxed_slice()),
            }),
        }
    }

    /// Opens a connection, after those that were requested earlier. With `first` the address counts as one
    /// that has answered before, so it isn't queued behind those that never did. Must be called on a
    /// [`tokio::task::LocalSet`].
    pub fn connect(&self, conn: ConnId, ip: IpAddr, port: u16, role: LinkRole, first: bool) {
        self.shared.metrics.attempted(role);
        self.shared.metrics.enter(role, LinkState::Connecting);
        let entry = Open { outbox: Rc::default(), task: None, role, state: LinkState::Connecting };
        if let Some(old) = self.shared.open.borrow_mut().insert(conn, entry) {
            self.shared.metrics.leave(old.role, old.state);
            old.close();
        }
        let addr = (ip, port).into();
        if first {
            self.shared.unanswered.borrow_mut().remember(addr, true);
        }
        self.connect_or_queue(conn, addr);
    }

    /// Starts the task of a connection, unless it was closed while it was queued. Returns whether it was
    /// started.
    fn begin(&self, conn: ConnId, addr: SocketAddr) -> bool {
        let mut open = self.shared.open.borrow_mut();
        let Some(entry) = open.get_mut(&conn) else { return false };
        let config = self.shared.config.borrow().clone();
        let task = task::run(self.clone(), conn, addr, config, entry.outbox.clone());
        entry.task = Some(tokio::task::spawn_local(task).abort_handle());
        true
    }

    /// Queues a request. It is dropped if the connection has ended: the engine gets [`Input::Disconnected`].
    pub fn send(&self, conn: ConnId, args: &[Bytes]) {
        let limit = self.shared.config.borrow().send_limit;
        let open = self.shared.open.borrow();
        let Some(entry) = open.get(&conn) else { return };
        let mut outbox = entry.outbox.borrow_mut();
        encode_request(args, &mut outbox.bytes);
        outbox.overflow |= outbox.bytes.len() > limit;
        outbox.wake();
    }

    /// Closes a connection and delivers nothing more for it. Returns whether it existed.
    pub fn close(&self, conn: ConnId) -> bool {
        // The entry is dropped only after the borrow has ended.
        let entry = self.shared.open.borrow_mut().remove(&conn);
        let Some(entry) = entry else { return false };
        self.shared.metrics.leave(entry.role, entry.state);
        entry.close();
        self.free_slot(conn, false);
        true
    }

    /// Sets the TLS configuration for new connections, after certificates were read again.
    pub fn set_tls(&self, tls: Option<Arc<rustls::ClientConfig>>) {
        self.shared.config.borrow_mut().tls = tls;
    }

    /// Sets how the TLS configuration for an address is found.
    pub fn set_tls_of(&self, find: TlsOf) {
        self.shared.config.borrow_mut().tls_of = Some(find);
    }

    /// A client that connects to `at` as these connections do: with their TLS and from their local address.
    #[doc(hidden)]
    pub fn client(&self, at: SocketAddr, limit: Duration) -> std::io::Result<client::Client> {
        let config = self.shared.config.borrow().clone();
        let mut client = client::Client::new(&at.ip().to_string(), at.port(), limit);
        (client.source, client.tls) = (config.source, config.tls_for(at.ip())?);
        Ok(client)
    }

    /// Number of connections, including those that are being opened.
    #[must_use]
    pub fn len(&self) -> usize {
        self.shared.open.borrow().len()
    }

    /// Whether there is no connection.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// A connection is established.
    fn connected(&self, conn: ConnId, local: IpAddr) {
        if let Some(entry) = self.shared.open.borrow_mut().get_mut(&conn) {
            self.shared.metrics.leave(entry.role, entry.state);
            entry.state = LinkState::Connected;
            self.shared.metrics.enter(entry.role, entry.state);
        }
        (self.shared.deliver)(Input::Connected { conn, local });
    }

    /// The text of an error that ends a connection. A TLS error is also delivered as [`Input::TlsFailed`].
    fn failed(&self, conn: ConnId, error: &std::io::Error) -> String {
        let Some(failure) = Failure::of(error) else { return io::error_text(error) };
        let text = failure.to_string();
        let open = self.shared.open.borrow().contains_key(&conn);
        if open {
            (self.shared.deliver)(Input::TlsFailed { conn, cause: failure.cause, alive: failure.alive });
        }
        text
    }

    /// A connection failed, or the other side closed it. `refused`: nothing listens on that port.
    fn ended(&self, conn: ConnId, error: String, refused: bool) {
        let entry = self.shared.open.borrow_mut().remove(&conn);
        if let Some(entry) = entry {
            self.shared.metrics.leave(entry.role, entry.state);
            self.free_slot(conn, false);
            (self.shared.deliver)(Input::Disconnected { conn, error, refused });
        }
    }
}

impl Open {
    fn close(self) {
        let mut outbox = self.outbox.borrow_mut();
        outbox.closed = true;
        if let Some(task) = self.task {
            task.abort();
        }
    }
}

#[cfg(test)]
mod tests;
