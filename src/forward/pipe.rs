//! A connection with the bytes that it has yet to write.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use tokio::io::ReadBuf;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::sleep;

use crate::link::raw::{self, Duplex};
use crate::shared::{CHUNK, Shared};

/// A buffer is freed when it becomes empty after holding more than this, so an idle connection stays small.
const KEPT: usize = 1024;
const CONNECT_LIMIT: Duration = Duration::from_secs(5);

/// One connection may set aside this many times the memory that it leaves to the others.
const SHARE: usize = 3;

pub(crate) type Connecting = Pin<Box<dyn Future<Output = io::Result<Pipe>>>>;
/// Opens a connection to the server with this host name and address.
pub(crate) type Connector = Box<dyn Fn(&Shared, &str, SocketAddr) -> Connecting>;

/// Opens a connection for a client to a server, after `delay`.
pub(crate) fn connect(shared: &Shared, (host, addr): (&str, SocketAddr), delay: Duration) -> Connecting {
    let connecting = (shared.connector)(shared, host, addr);
    Box::pin(async move {
        if !delay.is_zero() {
            sleep(delay).await;
        }
        connecting.await
    })
}

/// The [`Connector`] outside of tests.
pub(crate) fn connect_socket(shared: &Shared, host: &str, addr: SocketAddr) -> Connecting {
    let host = host.to_owned();
    let tls = shared.credentials.borrow().nodes.tls.clone();
    Box::pin(async move {
        let (stream, own) = raw::connect(addr, &host, tls, CONNECT_LIMIT).await?;
        Ok(Pipe { own, ..Pipe::new(stream) })
    })
}

/// A part of the output that counts against the memory budget until it is written.
struct Chunk {
    bytes: Bytes,
    _memory: OwnedSemaphorePermit,
}

pub(crate) struct Pipe {
    pub(crate) stream: Box<dyn Duplex>,
    /// These bytes come before those in `output`.
    set_aside: VecDeque<Chunk>,
    pub(crate) output: BytesMut,
    /// The address that a server sees.
    pub(crate) own: Option<SocketAddr>,
    /// TLS may hold bytes that it has accepted.
    needs_flush: bool,
}

impl Pipe {
    pub(crate) fn new(stream: Box<dyn Duplex>) -> Self {
        Self { stream, set_aside: VecDeque::new(), output: BytesMut::new(), own: None, needs_flush: false }
    }

    /// The result is empty if the connection has ended, for whatever reason.
    pub(crate) fn poll_read<'b>(&mut self, cx: &mut Context<'_>, scratch: &'b mut [u8]) -> Poll<&'b [u8]> {
        let mut buffer = ReadBuf::new(scratch);
        let result = ready!(Pin::new(&mut *self.stream).poll_read(cx, &mut buffer));
        let len = result.map_or(0, |()| buffer.filled().len());
        Poll::Ready(&scratch[..len])
    }

    /// Makes room for more output although the other side doesn't read. `budget` has a permit for each free [`CHUNK`].
    /// Returns false if this connection has used up its share.
    pub(crate) fn make_room(&mut self, budget: &Arc<Semaphore>) -> bool {
        while self.output.len() >= CHUNK {
            if self.set_aside.len() >= SHARE * budget.available_permits() {
                return false;
            }
            let Ok(memory) = Arc::clone(budget).try_acquire_owned() else { return false };
            // A copy takes exactly its size, whereas a slice would keep the whole buffer allocated.
            let bytes = Bytes::copy_from_slice(&self.output[..CHUNK]);
            self.output.advance(CHUNK);
            self.set_aside.push_back(Chunk { bytes, _memory: memory });
        }
        true
    }

    /// Ready when all output is written.
    pub(crate) fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.set_aside.is_empty() || !self.output.is_empty() {
            self.needs_flush = true;
            let next = self.set_aside.front().map_or(&self.output[..], |chunk| &chunk.bytes);
            match ready!(Pin::new(&mut *self.stream).poll_write(cx, next))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.remove_written(written),
            }
        }
        if self.needs_flush {
            ready!(Pin::new(&mut *self.stream).poll_flush(cx))?;
            self.needs_flush = false;
        }
        Poll::Ready(Ok(()))
    }

    fn remove_written(&mut self, count: usize) {
        let Some(chunk) = self.set_aside.front_mut() else { return consume(&mut self.output, count) };
        chunk.bytes.advance(count);
        self.set_aside.pop_front_if(|chunk| chunk.bytes.is_empty());
        if self.set_aside.is_empty() {
            self.set_aside = VecDeque::new();
        }
    }

    /// How many chunks are set aside.
    pub(crate) fn backlog(&self) -> usize {
        self.set_aside.len()
    }

    pub(crate) fn is_flushed(&self) -> bool {
        self.set_aside.is_empty() && self.output.is_empty() && !self.needs_flush
    }
}

/// Removes the first bytes of a buffer.
pub(crate) fn consume(buffer: &mut BytesMut, count: usize) {
    buffer.advance(count);
    if buffer.is_empty() && buffer.try_reclaim(KEPT) {
        *buffer = BytesMut::new();
    }
}
