//! The task of one connection: reads requests, executes them in order, and writes replies.
//!
//! All replies of a batch are written at once. While a request waits for its reply, or the client doesn't
//! read its replies, nothing more is read from it. An idle connection holds no buffer: all connections read
//! into a shared one, and only incomplete or waiting requests are copied to a buffer of the connection.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};
use tokio::time::Instant;

use super::client::{Client, Ending, Mode};
use super::counters::{add, bump, shift};
use super::dispatch;
use super::dispatch::Next;
use super::inner::Inner;
use super::votes;
use crate::acl::session::Session as _;
use crate::protocol::resp::request::{ProtocolError, RequestDecoder, RequestLimits};
use crate::types::action::Level;

/// Bytes that are read at once.
const READ_CHUNK: usize = 16 * 1024;
/// How long a busy connection may execute requests before other tasks get their turn. Busy means that more
/// requests are waiting at the end of its turn.
const TURN: Duration = Duration::from_millis(1);
/// How long all busy connections together may execute requests before other tasks get their turn.
const ROUND: Duration = Duration::from_millis(20);

/// The clock is read after this number of requests, or this number of bytes of replies.
const CHECK_AFTER: usize = 8;
const CHECK_AFTER_BYTES: usize = 4096;

/// The time in which a connection may execute requests.
struct Turn {
    /// The time when the clock was last read.
    now: Instant,
    ends: Instant,
    is_over: bool,
}

impl Turn {
    /// Reads the clock. Returns whether the turn is over.
    fn check(&mut self) -> bool {
        self.now = Instant::now();
        self.is_over = self.now >= self.ends;
        self.is_over
    }
}

/// One connection.
struct Conn<S> {
    stream: S,
    server: Rc<Inner>,
    client: Rc<Client>,
    decoder: RequestDecoder,
    /// Incomplete or waiting requests.
    input: BytesMut,
    /// More requests were waiting at the end of the last turn. The server counts such connections.
    busy: bool,
    /// The votes that the input requests have been requested in advance.
    has_looked_ahead: bool,
}

/// Serves a connection until it ends.
pub(super) async fn serve<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    server: Rc<Inner>,
    client: Rc<Client>,
) {
    let mut conn = Conn {
        stream,
        server,
        client,
        decoder: RequestDecoder::default(),
        input: BytesMut::new(),
        busy: false,
        has_looked_ahead: false,
    };
    poll_fn(|cx| {
        conn.client.enter(cx.waker());
        let done = conn.poll(cx);
        conn.client.leave();
        done
    })
    .await;
    // Send TLS's closing message. It doesn't matter whether it arrives.
    poll_fn(|cx| {
        let _ = Pin::new(&mut conn.stream).poll_shutdown(cx);
        Poll::Ready(())
    })
    .await;
}

impl<S> Drop for Conn<S> {
    fn drop(&mut self) {
        self.end_busy();
        self.server.dismiss(&self.client);
    }
}

impl<S> Conn<S> {
    fn end_busy(&mut self) {
        if std::mem::take(&mut self.busy) {
            self.server.busy.set(self.server.busy.get().saturating_sub(1));
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Conn<S> {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let mut turn = self.begin_turn();
        loop {
            let exhausted = self.execute(&mut turn);
            if self.client.ending.get() == Some(Ending::Now) {
                return Poll::Ready(());
            }
            match self.flush(cx) {
                Poll::Ready(Ok(())) if self.client.ending.get().is_some() => return Poll::Ready(()),
                Poll::Ready(Ok(())) => {}
                Poll::Ready(Err(_)) => return Poll::Ready(()),
                Poll::Pending => {
                    if self.client.ending.get().is_some() || !self.may_execute() {
                        return Poll::Pending;
                    }
                }
            }
            if !self.may_execute() {
                return Poll::Pending;
            }
            if turn.is_over {
                self.busy = true;
                self.server.busy.set(self.server.busy.get() + 1);
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
            if !exhausted {
                // A full output buffer interrupted the batch, and there is room again.
                continue;
            }
            match ready!(self.fill(cx)) {
                Ok(0) | Err(_) => return Poll::Ready(()),
                Ok(read) => {
                    self.has_looked_ahead = false;
                    bump(&self.server.counters.reads);
                    add(&self.server.counters.input, read);
                    add(&self.client.input, read);
                    self.client.active_at.set(turn.now);
                }
            }
        }
    }

    /// Begins a turn. The more busy connections there are, the shorter it is.
    fn begin_turn(&mut self) -> Turn {
        self.end_busy();
        let others = u32::try_from(self.server.busy.get()).unwrap_or(u32::MAX);
        let now = Instant::now();
        Turn { now, ends: now + TURN.min(ROUND / others.saturating_add(1)), is_over: false }
    }

    /// Whether the next request may be executed: the previous one is answered, and the output buffer isn't
    /// full.
    fn may_execute(&self) -> bool {
        self.client.mode.get() == Mode::Ready
            && self.client.ending.get().is_none()
            && self.client.buffered() < self.server.high_water()
    }

    /// Executes the requests that were read. Returns whether no complete one is left.
    fn execute(&mut self, turn: &mut Turn) -> bool {
        let server = Rc::clone(&self.server);
        let had_input = !self.input.is_empty();
        let (mut exhausted, mut executed) = (false, false);
        let (mut since_check, mut answered) = (0, self.client.buffered());
        let mut vote_epoch = None;
        while self.may_execute() {
            let args = match self.decode(&server) {
                Ok(Some(args)) => args,
                Ok(None) => {
                    exhausted = true;
                    break;
                }
                Err(ProtocolError::RequestTooLong) => {
                    self.client.command_done();
                    continue;
                }
                Err(error) => {
                    self.client.end(Ending::Flushed);
                    server.log(
                        Level::Verbose,
                        &format!("Protocol error ({}) from client: {}", error, self.client.describe()),
                    );
                    break;
                }
            };
            vote_epoch = votes::epoch(&args).cloned();
            match dispatch::execute(&server, &self.client, args) {
                Next::Done => self.client.command_done(),
                Next::Wait => {}
            }
            executed = true;
            since_check += 1;
            let buffered = self.client.buffered();
            if since_check >= CHECK_AFTER || buffered > answered + CHECK_AFTER_BYTES {
                (since_check, answered) = (0, buffered);
                if turn.check() {
                    break;
                }
            }
        }
        if since_check > 0 {
            turn.check();
        }
        if had_input && executed && !self.input.is_empty() {
            // Copy the rest, so that the memory of the executed requests is freed.
            self.input = BytesMut::from(&self.input[..]);
        }
        self.keep_rest(&server);
        if let Some(epoch) = vote_epoch.filter(|_| self.client.mode.get() == Mode::Waiting)
            && !std::mem::replace(&mut self.has_looked_ahead, true)
        {
            votes::request_in_advance(&server, &self.input, &epoch);
        }
        exhausted
    }

    /// The next complete request. If there is an error, its reply has already been sent.
    fn decode(&mut self, server: &Inner) -> Result<Option<Vec<Bytes>>, ProtocolError> {
        let limits = RequestLimits {
            max_bulk: usize::try_from(server.config.general.proto_max_bulk_len).unwrap_or(usize::MAX),
            before_auth: dispatch::must_authenticate(server, &self.client),
        };
        let decoded = if self.input.is_empty() {
            self.decoder.decode(&mut server.scratch.borrow_mut(), &limits)
        } else {
            self.decoder.decode(&mut self.input, &limits)
        };
        decoded.inspect_err(|error| server.answer_error(&self.client, &error.line()))
    }

    /// Moves waiting requests from the shared buffer to the connection's own, and frees the latter if nothing
    /// waits.
    fn keep_rest(&mut self, server: &Inner) {
        let mut scratch = server.scratch.borrow_mut();
        if !scratch.is_empty() {
            if self.client.ending.get().is_none() {
                self.input.extend_from_slice(&scratch);
            }
            scratch.clear();
        }
        if self.input.is_empty() && self.input.capacity() > 0 {
            self.input = BytesMut::new();
        }
        let room = self.input.capacity() + self.decoder.memory();
        server.queued(&self.client, self.input.len(), room);
    }

    /// Sends the output buffer.
    fn flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = self.send(cx);
        self.client.stuck.set(flushed.is_pending());
        self.server.count_memory(&self.client);
        flushed
    }

    fn send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let counters = &self.server.counters;
        loop {
            let mut out = self.client.out().borrow_mut();
            if out.is_empty() {
                break;
            }
            let written = match Pin::new(&mut self.stream).poll_write(cx, &out) {
                Poll::Ready(Ok(0)) => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                Poll::Ready(Ok(written)) => written,
                Poll::Ready(Err(error)) => return Poll::Ready(Err(error)),
                Poll::Pending => return Poll::Pending,
            };
            bump(&counters.writes);
            add(&counters.output, written);
            add(&self.client.output, written);
            shift(&counters.output_buffered, written, 0);
            if written == out.len() {
                // Unlike `advance`, this makes the whole capacity usable again.
                out.clear();
                self.client.sent_room.set(0);
            } else {
                out.advance(written);
                self.client.note_sent(&mut out, written);
            }
        }
        if self.client.over_soft_since.get().is_some() {
            self.client.over_soft_since.set(None);
        }
        self.client.trim();
        // TLS may still buffer the last record.
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    /// Reads once from the socket. An error if the requests that wait exceed the limit.
    fn fill(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let server = Rc::clone(&self.server);
        let len = self.input.len() + self.decoder.skipped_bytes();
        let limit = usize::try_from(server.config.general.query_buffer_limit).unwrap_or(usize::MAX);
        if limit > 0 && len > limit {
            bump(&server.counters.query_limit);
            server.log(
                Level::Warning,
                &format!("Closing client that reached max query buffer length: {}", self.client.describe()),
            );
            return Poll::Ready(Err(io::ErrorKind::FileTooLarge.into()));
        }
        let read = if self.input.is_empty() {
            let mut scratch = server.scratch.borrow_mut();
            scratch.reserve(READ_CHUNK);
            pin!(self.stream.read_buf(&mut *scratch)).poll(cx)
        } else {
            self.input.reserve(READ_CHUNK);
            pin!(self.stream.read_buf(&mut self.input)).poll(cx)
        };
        if read.is_ready() {
            self.client.encrypted.set(0);
        } else if self.client.encrypted.get() > 0 {
            server.count_memory(&self.client);
        }
        read
    }
}
