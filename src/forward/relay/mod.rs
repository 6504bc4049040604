//! Moves the bytes between one client and its connection to the primary.
//!
//! A side is read only while the other side has taken what was read before. The two directions don't wait for each
//! other, because a client may send a whole pipeline before it reads.
//!
//! A switchover is the exception. The old primary will close the connection, so its replies are read ahead of a slow
//! client, and delivered from memory.

mod moves;
mod outlook;

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::oneshot;
use tokio::task::yield_now;
use tokio::time::{Instant, Sleep, sleep, sleep_until, timeout};

use crate::clients::Client;
use crate::link::raw::Duplex;
use crate::metrics::Closed;
use crate::pipe::{Connecting, Pipe, connect, consume};
use crate::session::{Admit, Awaited, Broken, Obstacle, Session, Turn};
use crate::shared::{CHUNK, Ending, Primary, Route, Shared};
use crate::standby::Standby;

/// How long a client waits for a primary, and for the last replies after it has closed its side.
const PATIENCE: Duration = Duration::from_secs(10);
const CONNECT_RETRY: Duration = Duration::from_millis(100);
/// After a switchover, the old primary's last replies may take this long.
const LAST_REPLIES: Duration = Duration::from_secs(1);
/// Bytes of a command that passes only as a whole.
const MOST_WAITING: usize = 5 * CHUNK;
/// Reads of each side before other clients get their turn.
const ROUNDS: usize = 3;

enum Upstream {
    /// No connection. An idle client gets one when the timer ends.
    Missing(Option<Pin<Box<Sleep>>>),
    Connecting(Rc<Primary>, Connecting),
    Open(Rc<Primary>, Pipe),
    /// The server has closed the connection. A switchover does that, too.
    Ended(Rc<Primary>),
    /// A subscriber has left the old primary. It goes on when the new one has passed its check.
    Standby(Box<Standby>),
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
    /// Its connection has taken no more bytes at the last attempt, and no replies can be read ahead.
    is_client_slow: bool,
    /// It has left a primary, and the move isn't counted yet.
    has_left: bool,
    upstream: Upstream,
    session: Session,
    /// [`Route::breaks`] at the first command.
    breaks: u64,
    /// The client's output waits for this confirmation.
    confirmation: Option<oneshot::Receiver<()>>,
    /// The limit of the present wait, and its result.
    deadline: Option<(End, Pin<Box<Sleep>>)>,
    /// Ends the session's rest after a slow transaction.
    rest: Option<Pin<Box<Sleep>>>,
    /// Since when a switchover has waited for it without any progress.
    unchanged_since: Option<Instant>,
    /// The size of the backlog of replies that were read ahead, and the limit for reading more of it.
    reading: Option<(usize, Pin<Box<Sleep>>)>,
    /// What the other tasks see of it.
    seen: Rc<Client>,
    /// During the second step of a hold.
    standby: Option<Box<Standby>>,
}

impl Relay {
    pub(crate) fn new(
        shared: Rc<Shared>,
        id: u64,
        client: Box<dyn Duplex>,
        peer: Option<SocketAddr>,
    ) -> Self {
        Self {
            session: Session::new(shared.settings.confirm.is_some()),
            shared,
            id,
            client: Pipe::new(client),
            input: BytesMut::new(),
            has_client_ended: false,
            is_client_slow: false,
            has_left: false,
            upstream: Upstream::Missing(None),
            breaks: 0,
            confirmation: None,
            deadline: None,
            rest: None,
            unchanged_since: None,
            reading: None,
            seen: Rc::new(Client::new(peer)),
            standby: None,
        }
    }

    pub(crate) async fn run(&mut self) {
        let waker = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
        self.shared.clients.add(self.id, &self.seen, waker);
        let end = loop {
            match poll_fn(|cx| self.poll_turn(cx)).await {
                Ok(()) => yield_now().await,
                Err(end) => break end,
            }
        };
        (self.upstream, self.standby) = (Upstream::Missing(None), None);
        // The end of the process would reset a connection that has unread input.
        let lingers = self.shared.route.borrow().ending != Ending::No && !self.input.is_empty();
        self.shared.clients.set(&self.seen, if lingers { Awaited::Server } else { Awaited::Nothing }, false);
        self.seen.outlook.take();
        end.inspect(|reason| self.shared.metrics.count(*reason));
        if self.confirmation.is_some() {
            self.client.output.clear();
        }
        // Libraries take an error for the command's own fault, and workers end. They retry a closed connection.
        if end == Some(Closed::NoPrimary) && self.shared.route.borrow().refusal.is_none() {
            let group = &self.shared.settings.group;
            self.shared.warn(&format!(
                "Closed a client's connection: the primary of '{group}' was not reached in 10 s"
            ));
        }
        // A client that is still reading the replies that were read ahead gets all of them.
        loop {
            let backlog = self.client.backlog();
            if Box::pin(timeout(PATIENCE, self.close())).await.is_ok() || self.client.backlog() == backlog {
                break;
            }
        }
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
        let now = Instant::now();
        let mut is_busy = true;
        for _ in 0..ROUNDS {
            is_busy = self.follow(&route, cx)? | self.pass_replies(&route, &mut scratch, cx)?;
            is_busy |= self.prepare(&route, &mut scratch, cx);
            is_busy |= self.pass_commands(&route, &mut scratch, now, cx)?;
            if !is_busy {
                break;
            }
            self.unchanged_since = None;
        }
        is_busy |= self.is_rest_over(cx);
        let awaited = self.publish(&route, now);
        if route.ending != Ending::No
            && awaited == Awaited::Nothing
            && !is_busy
            && !self.session.awaits_reply()
        {
            return Poll::Ready(Err(None));
        }
        self.limit_wait(&route, cx)?;
        self.limit_backlog(cx)?;
        if is_busy { Poll::Ready(Ok(())) } else { Poll::Pending }
    }

    /// Whether a command that has waited for the end of the session's rest can pass now.
    fn is_rest_over(&mut self, cx: &mut Context<'_>) -> bool {
        let Some(until) = self.session.rests_until() else {
            self.rest = None;
            return false;
        };
        self.rest.take_if(|timer| timer.deadline() != until);
        let timer = self.rest.get_or_insert_with(|| Box::pin(sleep_until(until)));
        let is_over = timer.as_mut().poll(cx).is_ready();
        if is_over {
            self.session.end_rest();
        }
        is_over
    }

    /// Whether the connection leads to a server that is no longer the primary.
    fn is_outdated(&self, route: &Route) -> bool {
        match &self.upstream {
            Upstream::Missing(_) | Upstream::Standby(_) => false,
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
            return self.leave();
        }
        match &mut self.upstream {
            Upstream::Open(..) => return Ok(false),
            Upstream::Ended(_) if route.is_held() => return Ok(false),
            Upstream::Ended(_) => return Err(None),
            Upstream::Standby(_) => return self.take_standby(route),
            Upstream::Missing(_) if route.refusal.is_some() => return Err(Some(Closed::NoPrimary)),
            // A connection would have been closed, too. The server may have lost this client's writes.
            Upstream::Missing(_) | Upstream::Connecting(..)
                if route.is_doubted && !self.session.is_unused() =>
            {
                return Err(Some(Closed::Failover));
            }
            Upstream::Connecting(..) if route.is_doubted => self.upstream = Upstream::Missing(None),
            Upstream::Missing(turn) => {
                let is_urgent = !self.input.is_empty() || self.session.is_waiting();
                turn.take_if(|turn| is_urgent || turn.as_mut().poll(cx).is_ready());
                let (is_due, Some(primary)) = (turn.is_none(), route.open()) else { return Ok(false) };
                self.arrive(primary)?;
                if !is_due {
                    return Ok(false);
                }
                self.connect(primary, self.delay(primary));
            }
            Upstream::Connecting(primary, connecting) => {
                let Poll::Ready(result) = connecting.as_mut().poll(cx) else { return Ok(false) };
                let primary = Rc::clone(primary);
                self.connected(primary, result)?;
            }
        }
        Ok(true)
    }

    fn open(&mut self, primary: Rc<Primary>, server: Pipe) {
        self.seen.connected(server.own);
        self.upstream = Upstream::Open(primary, server);
    }

    fn connect(&mut self, primary: &Rc<Primary>, delay: Duration) {
        let connecting = connect(&self.shared, (&primary.host, primary.addr), delay);
        self.upstream = Upstream::Connecting(Rc::clone(primary), connecting);
    }

    fn connected(&mut self, primary: Rc<Primary>, result: io::Result<Pipe>) -> Result<(), End> {
        match result {
            Ok(mut server) => {
                self.session.repeat_setup(primary.number, &mut server.output);
                self.open(primary, server);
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

    fn pass_replies(&mut self, route: &Route, scratch: &mut [u8], cx: &mut Context<'_>) -> Result<bool, End> {
        if let Some(confirmation) = &mut self.confirmation {
            let Poll::Ready(result) = Pin::new(confirmation).poll(cx) else { return Ok(false) };
            result.map_err(|_| Closed::Unconfirmed)?;
            self.confirmation = None;
            return Ok(true);
        }
        self.is_client_slow = self.client.poll_flush(cx).map_err(|_| None)?.is_pending();
        if self.is_client_slow && (route.is_switching() || self.is_outdated(route)) {
            self.is_client_slow = !self.client.make_room(&self.shared.read_ahead);
        }
        // Its commands wait for the forwarder's own replies, and it may read only when it has written them.
        if self.is_client_slow && !(self.session.awaits_own_reply() && self.client.output.len() < 2 * CHUNK) {
            return Ok(false);
        }
        let Upstream::Open(primary, server) = &mut self.upstream else { return Ok(false) };
        // Later messages come from the second connection, unless the switchover is undone.
        if self.standby.is_some() && self.session.is_cut() {
            return Ok(false);
        }
        let Poll::Ready(bytes) = server.poll_read(cx, scratch) else { return Ok(false) };
        if bytes.is_empty() {
            self.upstream = Upstream::Ended(Rc::clone(primary));
            return Ok(true);
        }
        let result =
            self.session.receive(bytes, &mut self.shared.common.borrow_mut(), &mut self.client.output);
        if result.is_err() && primary.confirmer.is_some() {
            self.client.output.clear();
        }
        let acknowledges = match result {
            Ok(acknowledges) => acknowledges,
            Err(Broken::Unblocked) => return Err(self.unmoved(Obstacle::Blocked)),
            Err(Broken::Stuck) => return Err(self.unmoved(Obstacle::Protocol)),
            Err(Broken::Refused(code)) => {
                let addr = primary.addr;
                self.shared.warn_about(&self.name(), &format!(
                    "Closed a client's connection after a switchover: '{addr}' has replied {code} to its repeated setup, to \
                     the SPUBLISH before its WAIT, or to the DISCARD for its EXEC. Give all data nodes the same users, and \
                     see ACL LOG there"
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
        if self.session.take_conflict() {
            let what =
                "Answered a client's EXEC as a conflict, because its WATCH was from before a switchover";
            self.shared.warn_about(&self.name(), what);
        }
        Ok(true)
    }

    fn has_room(waiting: usize, is_starved: bool) -> bool {
        waiting < if is_starved { MOST_WAITING } else { CHUNK }
    }

    fn pass_commands(
        &mut self,
        route: &Route,
        scratch: &mut [u8],
        now: Instant,
        cx: &mut Context<'_>,
    ) -> Result<bool, End> {
        let mut is_busy = false;
        let had_room = Self::has_room(self.input.len(), self.session.is_starved());
        if !self.has_client_ended
            && had_room
            && let Poll::Ready(bytes) = self.client.poll_read(cx, scratch)
        {
            self.input.extend_from_slice(bytes);
            (self.has_client_ended, is_busy) = (bytes.is_empty(), true);
        }
        // The client has given up, and may repeat its commands on another connection. CLIENT PAUSE discards them, too.
        if self.has_client_ended && route.open().is_none() {
            self.input.clear();
        }
        let admit = match (self.is_outdated(route) || self.standby.is_some(), route.is_held()) {
            (false, false) if route.has_notice && !self.has_client_ended => Admit::Paced,
            (false, false) => Admit::All,
            (false, true) if route.patience.is_some_and(|end| now < end) => Admit::Transaction,
            (true, _) | (false, true) => Admit::None,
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
        if !self.input.is_empty() || self.session.has_to_send() {
            let turn = Turn { admit, is_lifted: self.has_client_ended || self.is_client_slow, now };
            let passed =
                self.session.send(&self.input, turn, &self.shared.common.borrow(), &mut server.output);
            consume(&mut self.input, passed);
            // Nothing would wake this task for the rest of a large command.
            is_busy |= !had_room && Self::has_room(self.input.len(), self.session.is_starved());
        }
        if self.session.is_unconfirmable() && self.confirmation.is_none() {
            self.shared.warn(
                "Closed a client's connection, because its writes can't be confirmed. It has sent MONITOR, PSYNC, \
                 CLIENT REPLY, or bytes that are no command",
            );
            return Err(Some(Closed::Unconfirmable));
        }
        let may_send_more =
            !self.input.is_empty() && (admit != Admit::All || self.session.awaited(now) == Awaited::Server);
        let gives_up = route.ending == Ending::WithoutWaiting && self.session.awaited(now).is_blocked();
        if (self.has_client_ended && !may_send_more || gives_up) && server.is_flushed() {
            // A blocked command must end now: the server would give it an element that no client receives.
            self.input.clear();
            let _ = Pin::new(&mut *server.stream).poll_shutdown(cx);
        }
        Ok(is_busy || !server.output.is_empty())
    }

    /// Ends the connection if it has waited too long for a primary, or for its last replies.
    fn limit_wait(&mut self, route: &Route, cx: &mut Context<'_>) -> Result<(), End> {
        let (limit, end) = match self.upstream {
            Upstream::Missing(None) | Upstream::Connecting(..) | Upstream::Standby(_) if !route.is_held() => {
                (PATIENCE, Some(Closed::NoPrimary))
            }
            Upstream::Open(..) if self.is_outdated(route) => (LAST_REPLIES, Some(Closed::CannotMove)),
            // A command waits for earlier replies, and the client doesn't read them.
            Upstream::Open(_, ref server)
                if self.is_client_slow
                    && self.input.len() >= CHUNK
                    && server.is_flushed()
                    && !route.is_held() =>
            {
                (PATIENCE, Some(Closed::CannotMove))
            }
            Upstream::Open(..) if self.has_client_ended && self.client.is_flushed() => (PATIENCE, None),
            Upstream::Missing(_)
            | Upstream::Connecting(..)
            | Upstream::Open(..)
            | Upstream::Ended(_)
            | Upstream::Standby(_) => {
                self.deadline = None;
                return Ok(());
            }
        };
        self.deadline.take_if(|(other, _)| *other != end);
        let (_, timer) = self.deadline.get_or_insert_with(|| (end, Box::pin(sleep(limit))));
        match (timer.as_mut().poll(cx), end) {
            (Poll::Pending, _) => Ok(()),
            (Poll::Ready(()), Some(Closed::CannotMove)) => {
                Err(self.unmoved(self.session.obstacle().unwrap_or(Obstacle::Pipeline)))
            }
            (Poll::Ready(()), _) => Err(end),
        }
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.shared.clients.remove(self.id);
    }
}
