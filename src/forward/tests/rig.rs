//! A proxy without sockets. In all texts, `;` stands for a line end.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio::runtime::Builder;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::{Instant, sleep, timeout};

use crate::choice::{Hold, Notice};
use crate::hold::{Attempt, Holds, Progress, Step};
use crate::link::login::Login;
use crate::metrics::Metrics;
use crate::pipe::Pipe;
use crate::relay::Relay;
use crate::settings::{Credentials, Settings};
use crate::shared::{CHUNK, Holding, Primary, Shared};
use crate::telemetry::{LogConfig, Telemetry};

/// The memory for reading ahead.
pub(super) const BUDGET: usize = 32 * CHUNK;
/// The bytes that a pipe holds in each direction.
const PIPE: usize = 16 << 10;
/// The clock advances only when no task can run. So whatever can happen without a timer happens within this time.
const MOMENT: Duration = Duration::from_millis(1);

pub(super) fn run(test: impl AsyncFnOnce(&mut Rig)) {
    let runtime = Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    LocalSet::new().block_on(&runtime, async {
        timeout(Duration::from_secs(600), test(&mut Rig::new())).await.unwrap();
    });
}

pub(super) async fn wait(millis: u64) {
    sleep(Duration::from_millis(millis)).await;
}

/// The test's end of a connection.
pub(super) struct Peer(pub(super) DuplexStream);

impl Peer {
    /// Returns the rest that the proxy hasn't taken.
    pub(super) async fn offer(&mut self, text: &str) -> String {
        let text = text.replace(';', "\r\n");
        let mut rest = text.as_bytes();
        let _ = timeout(MOMENT, self.0.write_all_buf(&mut rest)).await;
        sleep(MOMENT).await;
        String::from_utf8(rest.to_vec()).unwrap()
    }

    pub(super) async fn send(&mut self, text: &str) {
        assert_eq!(self.offer(text).await.len(), 0);
    }

    /// All that has arrived, followed by `<closed>` if the connection has ended.
    pub(super) async fn take(&mut self) -> String {
        let mut bytes = Vec::new();
        if timeout(MOMENT, self.0.read_to_end(&mut bytes)).await.is_ok() {
            bytes.extend(b"<closed>");
        }
        String::from_utf8(bytes).unwrap().replace("\r\n", ";")
    }
}

/// Both ends of one relay.
pub(super) struct Connection {
    pub(super) client: Peer,
    pub(super) server: Peer,
}

impl Connection {
    /// Requests that must pass at once.
    pub(super) async fn pass(&mut self, requests: &str) {
        self.client.send(requests).await;
        assert_eq!(self.server.take().await, requests);
    }

    pub(super) async fn exchange(&mut self, requests: &str, replies: &str) {
        self.pass(requests).await;
        self.server.send(replies).await;
        assert_eq!(self.client.take().await, replies);
    }
}

pub(super) struct Rig {
    pub(super) shared: Rc<Shared>,
    /// The connections that the proxy has opened to servers.
    opened: Rc<RefCell<VecDeque<Peer>>>,
    holds: Holds,
    attempt: Option<Rc<Attempt>>,
    attempts: u64,
    clients: u16,
}

fn address(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

impl Rig {
    fn new() -> Self {
        let credentials =
            || Credentials { daemons: Login::default(), nodes: Login::default(), listener: None };
        let settings = Settings {
            group: "shop".to_owned(),
            listen: Vec::new(),
            reuses_port: false,
            stop_delay: Duration::ZERO,
            daemons: Vec::new(),
            admin: None,
            confirm: None,
            least_replicas: 0,
            allows_anyone: false,
            max_clients: 10,
            credentials: Arc::new(move || Ok(credentials())),
        };
        let (log, _) = Telemetry::build(LogConfig::default()).unwrap();
        let mut shared = Shared::new(settings, credentials(), Metrics::new().unwrap(), log);
        let opened: Rc<RefCell<VecDeque<Peer>>> = Rc::default();
        let servers = Rc::clone(&opened);
        shared.read_ahead = Arc::new(Semaphore::new(BUDGET / CHUNK));
        shared.connector = Box::new(move |_, _, _| {
            let (near, far) = duplex(PIPE);
            servers.borrow_mut().push_back(Peer(far));
            Box::pin(async { Ok(Pipe::new(Box::new(near))) })
        });
        let rig = Self {
            shared: Rc::new(shared),
            opened,
            holds: Holds::default(),
            attempt: None,
            attempts: 0,
            clients: 0,
        };
        rig.set_primary(1, None);
        rig
    }

    pub(super) fn set_primary(&self, port: u16, confirmer: Option<mpsc::Sender<oneshot::Sender<()>>>) {
        let primary = Primary {
            number: port.into(),
            scripts: 0,
            workers: Cell::default(),
            host: "127.0.0.1".to_owned(),
            addr: address(port),
            history: None,
            confirmer,
        };
        self.shared.change_route(|route| route.primary = Some(Rc::new(primary)));
    }

    /// The clients have the ports 5001, 5002 and so on.
    pub(super) async fn connect(&mut self) -> Connection {
        self.clients += 1;
        let (near, far) = duplex(PIPE);
        let peer = Some(address(5000 + self.clients));
        let mut relay = Relay::new(Rc::clone(&self.shared), self.clients.into(), Box::new(near), peer);
        spawn_local(async move { relay.run().await });
        Connection { client: Peer(far), server: self.accept().await }
    }

    /// The next connection that the proxy opens to a server.
    pub(super) async fn accept(&self) -> Peer {
        wait(10).await;
        self.opened.borrow_mut().pop_front().unwrap()
    }

    fn set_holding(&self, holding: Holding, has_notice: bool) {
        self.shared.change_route(|route| {
            route.holding = holding;
            route.has_notice = has_notice;
        });
    }

    pub(super) async fn give_notice(&mut self) {
        self.attempts += 1;
        self.set_holding(Holding::No, true);
        let notice = Notice { number: self.attempts, next: None };
        self.attempt = Some(self.holds.join_notice(&self.shared, "daemon", &notice));
        wait(3).await;
    }

    async fn join(&mut self, is_repeatable: bool, is_still: bool) {
        let hold = Hold {
            number: self.attempts,
            next: None,
            wait: Duration::from_millis(250),
            ends_at: Instant::now() + Duration::from_secs(2),
            is_repeatable,
            has_second_step: true,
            still: is_still.then(|| (("127.0.0.1".to_owned(), 2), Duration::from_millis(250))),
        };
        self.set_holding(Holding::Yes, false);
        self.attempt = Some(self.holds.join_hold(&self.shared, "daemon", &hold, &self.progress()));
        sleep(MOMENT).await;
    }

    pub(super) async fn hold(&mut self) {
        self.join(true, false).await;
    }

    pub(super) async fn hold_for_the_last_time(&mut self) {
        self.join(false, false).await;
    }

    /// The daemon answers that writes are paused, and that the next primary has all of them.
    pub(super) async fn say_still(&mut self) {
        self.join(false, true).await;
    }

    pub(super) fn progress(&self) -> Progress {
        self.attempt.as_ref().map(|attempt| attempt.progress()).unwrap_or_default()
    }

    pub(super) fn step(&self) -> Step {
        self.progress().step
    }

    /// Ends the hold without a new primary.
    pub(super) async fn release(&mut self) {
        self.attempt = None;
        self.set_holding(Holding::No, false);
        sleep(MOMENT).await;
    }

    /// The old primary closes these connections, and the second server takes over.
    pub(super) async fn switch_over<const N: usize>(&mut self, old: [Peer; N]) {
        drop(old);
        sleep(MOMENT).await;
        self.set_primary(2, None);
        self.release().await;
    }
}
