//! The task of one connection: connects, sends requests and delivers replies.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::BytesMut;
use tokio_util::codec::Decoder;

use super::io::Stream;
use super::replies::ReplyDecoder;
use super::{LinkConfig, Links, Outbox};
use crate::types::ids::ConnId;
use crate::types::input::Input;

/// Reads before other tasks get their turn.
const READS_PER_TURN: usize = 4;

/// Longest incomplete reply, in bytes. The longest expected reply is that to INFO.
const RECEIVE_LIMIT: usize = 8 << 20;
/// Limit for the incomplete replies of all connections together, in bytes. If it is exceeded, connections
/// with more than [`SHARE`] bytes are closed.
const ALL_LIMIT: usize = 16 << 20;
const SHARE: usize = 64 << 10;

/// Runs a connection until it ends, and then delivers its end.
pub(super) async fn run(
    links: Links,
    conn: ConnId,
    addr: SocketAddr,
    config: LinkConfig,
    outbox: Rc<RefCell<Outbox>>,
) {
    // Boxed, so that the memory for connecting, above all for TLS, is freed afterwards.
    let dialled = Box::pin(super::dial::dial(addr, config)).await;
    let (error, refused) = match dialled {
        Ok((stream, local)) => {
            links.connected(conn, local);
            let mut pipe = Pipe {
                links: &links,
                conn,
                stream,
                outbox,
                decoder: ReplyDecoder::default(),
                incoming: BytesMut::new(),
                counted: 0,
                has_received: false,
            };
            (poll_fn(|cx| pipe.poll(cx)).await, false)
        }
        Err(error) => (links.failed(conn, &error), error.kind() == ErrorKind::ConnectionRefused),
    };
    links.ended(conn, error, refused);
}

struct Pipe<'a> {
    links: &'a Links,
    conn: ConnId,
    stream: Stream,
    outbox: Rc<RefCell<Outbox>>,
    decoder: ReplyDecoder,
    /// The received part of an incomplete reply. Empty and without capacity between replies.
    incoming: BytesMut,
    /// Length of `incoming` as counted in [`super::Shared::unfinished`].
    counted: usize,
    has_received: bool,
}

impl Drop for Pipe<'_> {
    fn drop(&mut self) {
        self.count(0);
    }
}

impl Pipe<'_> {
    /// Ready when the connection has ended; returns the reason.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<String> {
        if let Some(end) = self.poll_send(cx) {
            return Poll::Ready(end);
        }
        for _ in 0..READS_PER_TURN {
            match self.poll_receive(cx) {
                Poll::Ready(Some(end)) => return Poll::Ready(end),
                Poll::Ready(None) => {}
                Poll::Pending => {
                    // Send the requests that the replies have caused.
                    return self.poll_send(cx).map_or(Poll::Pending, Poll::Ready);
                }
            }
        }
        cx.waker().wake_by_ref();
        self.poll_send(cx).map_or(Poll::Pending, Poll::Ready)
    }

    /// Sends queued requests. Returns the reason if the connection has ended.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Option<String> {
        let mut outbox = self.outbox.borrow_mut();
        if outbox.closed {
            return None;
        }
        if outbox.overflow {
            return Some("too many unsent requests".to_owned());
        }
        if outbox.waker.as_ref().is_none_or(|waker| !waker.will_wake(cx.waker())) {
            outbox.waker = Some(cx.waker().clone());
        }
        if outbox.bytes.is_empty() {
            return None;
        }
        match self.stream.poll_write_all(cx, &mut outbox.bytes) {
            Poll::Ready(Ok(())) => {
                outbox.bytes = BytesMut::new();
                None
            }
            Poll::Ready(Err(error)) => {
                // The engine may send or close while the error is delivered.
                drop(outbox);
                Some(self.links.failed(self.conn, &error))
            }
            Poll::Pending => None,
        }
    }

    /// Notes the length of the incomplete reply. Returns the sum over all connections.
    fn count(&mut self, len: usize) -> usize {
        let sum = &self.links.shared.unfinished;
        sum.set(sum.get() + len - self.counted);
        self.counted = len;
        sum.get()
    }

    /// Reads once and delivers complete replies. `Ready(Some(reason))` if the connection has ended.
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Option<String>> {
        let shared = &self.links.shared;
        let read = {
            let mut scratch = shared.scratch.borrow_mut();
            let read = std::task::ready!(self.stream.poll_read(cx, &mut scratch));
            if let Ok(count) = read {
                self.incoming.extend_from_slice(&scratch[..count]);
            }
            read
        };
        match read {
            Ok(0) => return Poll::Ready(Some("Server closed the connection".to_owned())),
            Ok(_) => {}
            Err(error) => return Poll::Ready(Some(self.links.failed(self.conn, &error))),
        }
        if !std::mem::replace(&mut self.has_received, true) {
            self.links.free_slot(self.conn, true);
        }
        let mut replied = false;
        loop {
            match self.decoder.decode(&mut self.incoming) {
                Ok(Some(reply)) => {
                    replied = true;
                    (shared.deliver)(Input::Frame { conn: self.conn, reply });
                    if self.outbox.borrow().closed {
                        // The engine has closed the connection and aborted this task, which ends here.
                        return Poll::Pending;
                    }
                }
                Ok(None) => {
                    if replied {
                        // Copy the rest, so that the memory of the delivered replies is freed.
                        self.incoming = BytesMut::from(&self.incoming[..]);
                    }
                    let len = self.incoming.len();
                    if len > RECEIVE_LIMIT || (self.count(len) > ALL_LIMIT && len > SHARE) {
                        return Poll::Ready(Some("a reply is too long".to_owned()));
                    }
                    return Poll::Ready(None);
                }
                Err(error) => return Poll::Ready(Some(error.to_string())),
            }
        }
    }
}
