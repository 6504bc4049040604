//! Moves the bytes between one client and its connection to the primary.
//!
//! A side is read only while the other side has taken what was read before. The two directions don't wait for each
//! other, because a client may send a whole pipeline before it reads.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::oneshot;
use tokio::task::yield_now;
use tokio::time::{Sleep, sleep, timeout};

use crate::link::raw::{self, Duplex};
use crate::metrics::Closed;
use crate::pipe::{Pipe, consume};
use crate::protocol::resp::encode;
use crate::session::{Admit, Awaited, Broken, Session};
use crate::shared::{CHUNK, Primary, Route, Shared};

/// How long a client waits for a primary, and for the last replies after it has closed its side.
const PATIENCE: Duration = Duration::from_secs(10);
const CONNECT_LIMIT: Duration = Duration::from_secs(5);
const CONNECT_RETRY: Duration = Duration::from_millis(100);
/// After a switchover, the old primary's last replies may take this long.
const LAST_REPLIES: Duration = Duration::from_secs(1);
/// After a switchover, idle clients are connected over this many milliseconds, so that busy ones come first.
const SPREAD: u64 = 2000;
/// Reads of each side before other clients get their turn.
const ROUNDS: usize = 3;

type Connecting = Pin<Box<dyn Future<Output = io::Result<Box<dyn Duplex>>>>>;

enum Upstream {
    /// No connection. An idle client gets one when the timer ends.
    Missing(Option<Pin<Box<Sleep>>>),
    Connecting(Rc<Primary>, Connecting),
    Open(Rc<Primary>, Pipe),
    /// The server has closed the connection. A switchover does that, too.
    Ended(Rc<Primary>),
}

/// `None`: the client or the server has closed the connection.
type End = Option<Closed>;

pub(crate) struct Relay {
    shared: Rc<Shared>,
    id: u64,
    client: Pipe,
    /// Bytes of the client that have not passed yet.
    input: BytesMut,
    has_client_ended: bool,
    upstream: Upstream,
    session: Session,
    /// [`Route::breaks`] at the first command.
    breaks: u64,
    /// The client's output waits for this confirmation.
    confirmation: Option<oneshot::Receiver<()>>,
    /// The limit of the present wait, and its result.
    deadline: Option<(End, Pin<Box<Sleep>>)>,
    awaited: Awaited,
}

impl Relay {
    pub(crate) fn new(shared: Rc<Shared>, id: u64, client: Box<dyn Duplex>) -> Self {
        Self {
            session: Session::new(shared.settings.confirm.is_some()),
            shared,
            id,
            client: Pipe::new(client),
            input: BytesMut::new(),
            has_client_ended: false,
            upstream: Upstream::Missing(None),
            breaks: 0,
            confirmation: None,
            deadline: None,
            awaited: Awaited::Nothing,
        }
    }

    pub(crate) async fn run(&mut self) {
        let waker = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
        self.shared.wakers.borrow_mut().insert(self.id, waker);
        let end = loop {
            match poll_fn(|cx| self.poll_turn(cx)).await {
                Ok(()) => yield_now().await,
                Err(end) => break end,
            }
        };
        self.upstream = Upstream::Missing(None);
        self.set_awaited(Awaited::Nothing);
        end.inspect(|reason| self.shared.metrics.count(*reason));
        if self.confirmation.is_some() {
            self.client.output.clear();
        } else if let Some(text) = self.error_for(end) {
            encode::line(b'-', format!("ERR vedette forward: {text}").as_bytes(), &mut self.client.output);
        }
        let _ = Box::pin(timeout(PATIENCE, self.close())).await;
    }

    /// Only a command that has certainly not passed gets an error. After any other the result must stay unknown.
    fn error_for(&self, end: End) -> Option<String> {
        (end == Some(Closed::NoPrimary)).then(|| {
            let late = || format!("the primary of '{}' was not reached in 10 s", self.shared.settings.group);
            self.shared.route.borrow().refusal.clone().unwrap_or_else(late)
        })
    }

    /// To close with unread input would reset the connection, and the client could lose its last replies.
    async fn close(&mut self) -> io::Result<()> {
        poll_fn(|cx| self.client.poll_flush(cx)).await?;
        self.client.stream.shutdown().await?;
        timeout(LAST_REPLIES, tokio::io::copy(&mut self.client.stream, &mut tokio::io::sink()))
            .await?
            .map(drop)
    }

    /// `Ok`: there is more to do, after the other clients.
    fn poll_turn(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), End>> {
        let shared = Rc::clone(&self.shared);
        let (route, mut scratch) = (shared.route.borrow(), shared.scratch.borrow_mut());
        let mut is_busy = true;
        for _ in 0..ROUNDS {
            is_busy = self.follow(&route, cx)? | self.pass_replies(&mut scratch, cx)?;
            is_busy |= self.pass_commands(&route, &mut scratch, cx)?;
            if !is_busy {
                break;
            }
        }
        self.set_awaited(match self.session.awaited() {
            _ if self.confirmation.is_some() => Awaited::Server,
            _ if !matches!(self.upstream, Upstream::Open(..)) => Awaited::Nothing,
            _ if !self.client.is_flushed() => Awaited::Client,
            awaited @ (Awaited::Nothing | Awaited::Client | Awaited::Server) => awaited,
        });
        self.limit_wait(&route, cx)?;
        if is_busy { Poll::Ready(Ok(())) } else { Poll::Pending }
    }

    fn set_awaited(&mut self, awaited: Awaited) {
        if awaited != self.awaited {
            self.shared.change_awaited(std::mem::replace(&mut self.awaited, awaited), awaited);
        }
    }

    /// Whether the connection leads to a server that is no longer the primary.
    fn is_outdated(&self, route: &Route) -> bool {
        match &self.upstream {
            Upstream::Missing(_) => false,
            Upstream::Connecting(own, _) | Upstream::Open(own, _) | Upstream::Ended(own) => {
                route.primary.as_ref().is_none_or(|primary| !Rc::ptr_eq(primary, own))
            }
        }
    }

    /// Connects, moves or ends as the route demands. Like the next two functions, returns whether anything has changed.
    fn follow(&mut self, route: &Route, cx: &mut Context<'_>) -> Result<bool, End> {
        if self.breaks != route.breaks && !self.session.is_unused() {
            return Err(Some(Closed::Failover));
        }
        self.breaks = route.breaks;
        if self.is_outdated(route) {
            if self.session.can_move() {
                self.shared.metrics.moved.inc_by((!self.session.is_unused()).into());
                let turn = Duration::from_millis(self.id % SPREAD);
                self.upstream = Upstream::Missing(Some(Box::pin(sleep(turn))));
                return Ok(true);
            }
            let is_due = matches!(self.upstream, Upstream::Open(..)) && self.session.awaits_reply();
            return if is_due || self.confirmation.is_some() {
                Ok(false)
            } else {
                Err(Some(Closed::CannotMove))
            };
        }
        match &mut self.upstream {
            Upstream::Open(..) => return Ok(false),
            Upstream::Ended(_) if route.is_held() => return Ok(false),
            Upstream::Ended(_) => return Err(None),
            Upstream::Missing(_) if route.refusal.is_some() => return Err(Some(Closed::NoPrimary)),
            // A connection would have been closed, too. The server may have lost this client's writes.
            Upstream::Missing(_) | Upstream::Connecting(..)
                if route.is_doubted && !self.session.is_unused() =>
            {
                return Err(Some(Closed::Failover));
            }
            Upstream::Connecting(..) if route.is_doubted => self.upstream = Upstream::Missing(None),
            Upstream::Missing(turn) => {
                turn.take_if(|turn| !self.input.is_empty() || turn.as_mut().poll(cx).is_ready());
                let Some(primary) = route.open().filter(|_| turn.is_none()) else { return Ok(false) };
                self.connect(primary, Duration::ZERO);
            }
            Upstream::Connecting(primary, connecting) => {
                let Poll::Ready(result) = connecting.as_mut().poll(cx) else { return Ok(false) };
                let primary = Rc::clone(primary);
                self.connected(primary, result)?;
            }
        }
        Ok(true)
    }

    fn connect(&mut self, primary: &Rc<Primary>, delay: Duration) {
        let (to, tls) = (Rc::clone(primary), self.shared.credentials.borrow().nodes.tls.clone());
        let connecting = async move {
            if !delay.is_zero() {
                sleep(delay).await;
            }
            raw::connect(to.addr, &to.host, tls, CONNECT_LIMIT).await
        };
        self.upstream = Upstream::Connecting(Rc::clone(primary), Box::pin(connecting));
    }

    fn connected(&mut self, primary: Rc<Primary>, result: io::Result<Box<dyn Duplex>>) -> Result<(), End> {
        match result {
            Ok(stream) => {
                let mut server = Pipe::new(stream);
                self.session.repeat_setup(&mut server.output);
                self.upstream = Upstream::Open(primary, server);
            }
            Err(error) => {
                self.shared
                    .warn(&format!("Failed to connect a client to the primary '{}': {error}", primary.addr));
                // The server may restart without this client's earlier writes.
                if !self.session.is_unused() {
                    return Err(Some(Closed::Failover));
                }
                if self.has_client_ended {
                    return Err(None);
                }
                self.connect(&primary, CONNECT_RETRY);
            }
        }
        Ok(())
    }

    fn pass_replies(&mut self, scratch: &mut [u8], cx: &mut Context<'_>) -> Result<bool, End> {
        if let Some(confirmation) = &mut self.confirmation {
            let Poll::Ready(result) = Pin::new(confirmation).poll(cx) else { return Ok(false) };
            result.map_err(|_| Closed::Unconfirmed)?;
            self.confirmation = None;
            return Ok(true);
        }
        if self.client.poll_flush(cx).map_err(|_| None)?.is_pending() {
            return Ok(false);
        }
        let Upstream::Open(primary, server) = &mut self.upstream else { return Ok(false) };
        let Poll::Ready(bytes) = server.poll_read(cx, scratch) else { return Ok(false) };
        if bytes.is_empty() {
            self.upstream = Upstream::Ended(Rc::clone(primary));
            return Ok(true);
        }
        let acknowledges = match self.session.receive(bytes, &mut self.client.output) {
            Ok(acknowledges) => acknowledges,
            Err(Broken::Unblocked) => return Err(Some(Closed::CannotMove)),
            Err(Broken::Refused(code)) => {
                self.shared.warn(&format!(
                    "Closed a client's connection after a switchover: '{}' has replied {code} to its repeated setup, or \
                     to the SPUBLISH before its WAIT. Give all data nodes the same users, and see ACL LOG there",
                    primary.addr
                ));
                return Err(Some(Closed::SetupRefused));
            }
        };
        if let Some(confirmer) = primary.confirmer.as_ref().filter(|_| acknowledges) {
            let (sender, receiver) = oneshot::channel();
            // A failure drops the sender, and the receiver reports that.
            let _ = confirmer.try_send(sender);
            self.confirmation = Some(receiver);
        }
        Ok(true)
    }

    fn pass_commands(
        &mut self,
        route: &Route,
        scratch: &mut [u8],
        cx: &mut Context<'_>,
    ) -> Result<bool, End> {
        let mut is_busy = false;
        if !self.has_client_ended
            && self.input.len() < CHUNK
            && let Poll::Ready(bytes) = self.client.poll_read(cx, scratch)
        {
            self.input.extend_from_slice(bytes);
            (self.has_client_ended, is_busy) = (bytes.is_empty(), true);
        }
        // The client has given up, and may repeat its commands on another connection. CLIENT PAUSE discards them, too.
        if self.has_client_ended && route.open().is_none() {
            self.input.clear();
        }
        let admit = match (self.is_outdated(route), route.is_held()) {
            (true, _) => Admit::None,
            (false, true) => Admit::Transaction,
            (false, false) => Admit::All,
        };
        let is_over = self.has_client_ended && self.input.is_empty() && self.session.can_move();
        if is_over && self.confirmation.is_none() {
            return Err(None);
        }
        let Upstream::Open(_, server) = &mut self.upstream else { return Ok(is_busy) };
        match server.poll_flush(cx) {
            Poll::Ready(Ok(())) => {}
            Poll::Pending => return Ok(is_busy),
            // The server's last reply may say why it has closed the connection. The client reads it after it has written.
            Poll::Ready(Err(_)) if !self.session.can_move() => {
                return Ok(!std::mem::take(&mut self.input).is_empty() || is_busy);
            }
            Poll::Ready(Err(_)) => return Ok(is_busy),
        }
        if !self.input.is_empty() {
            let passed =
                self.session.send(&self.input, admit, &self.shared.commands.borrow(), &mut server.output);
            consume(&mut self.input, passed);
        }
        if self.session.is_unconfirmable() && self.confirmation.is_none() {
            self.shared.warn(
                "Closed a client's connection, because its writes can't be confirmed. It has sent MONITOR, PSYNC, \
                 CLIENT REPLY, or bytes that are no command",
            );
            return Err(Some(Closed::Unconfirmable));
        }
        let may_send_more =
            !self.input.is_empty() && (admit != Admit::All || self.session.awaited() == Awaited::Server);
        if self.has_client_ended && server.is_flushed() && !may_send_more {
            // A blocked command must end now: the server would give it an element that no client receives.
            self.input.clear();
            let _ = Pin::new(&mut *server.stream).poll_shutdown(cx);
        }
        Ok(is_busy || !server.output.is_empty())
    }

    /// Ends the connection if it has waited too long for a primary, or for its last replies.
    fn limit_wait(&mut self, route: &Route, cx: &mut Context<'_>) -> Result<(), End> {
        let (limit, end) = match self.upstream {
            Upstream::Missing(None) | Upstream::Connecting(..) if !route.is_held() => {
                (PATIENCE, Some(Closed::NoPrimary))
            }
            Upstream::Open(..) if self.is_outdated(route) => (LAST_REPLIES, Some(Closed::CannotMove)),
            Upstream::Open(..) if self.has_client_ended && self.client.is_flushed() => (PATIENCE, None),
            Upstream::Missing(_) | Upstream::Connecting(..) | Upstream::Open(..) | Upstream::Ended(_) => {
                self.deadline = None;
                return Ok(());
            }
        };
        self.deadline.take_if(|(other, _)| *other != end);
        let (_, timer) = self.deadline.get_or_insert_with(|| (end, Box::pin(sleep(limit))));
        if timer.as_mut().poll(cx).is_ready() { Err(end) } else { Ok(()) }
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.set_awaited(Awaited::Nothing);
        self.shared.wakers.borrow_mut().remove(&self.id);
    }
}
