//! A connection with the bytes that it has yet to write.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf as _, BytesMut};
use tokio::io::ReadBuf;
use tokio::time::sleep;

use crate::link::raw::{self, Duplex};
use crate::shared::Shared;

/// A buffer is freed when it becomes empty after holding more than this, so an idle connection stays small.
const KEPT: usize = 1024;
const CONNECT_LIMIT: Duration = Duration::from_secs(5);

pub(crate) type Connecting = Pin<Box<dyn Future<Output = io::Result<Pipe>>>>;

/// Opens a connection for a client to a server, after `delay`.
pub(crate) fn connect(shared: &Shared, (host, addr): (&str, SocketAddr), delay: Duration) -> Connecting {
    let (host, tls) = (host.to_owned(), shared.credentials.borrow().nodes.tls.clone());
    Box::pin(async move {
        if !delay.is_zero() {
            sleep(delay).await;
        }
        let (stream, own) = raw::connect(addr, &host, tls, CONNECT_LIMIT).await?;
        Ok(Pipe { own, ..Pipe::new(stream) })
    })
}

pub(crate) struct Pipe {
    pub(crate) stream: Box<dyn Duplex>,
    pub(crate) output: BytesMut,
    /// The address that a server sees.
    pub(crate) own: Option<SocketAddr>,
    /// TLS may hold bytes that it has accepted.
    needs_flush: bool,
}

impl Pipe {
    pub(crate) fn new(stream: Box<dyn Duplex>) -> Self {
        Self { stream, output: BytesMut::new(), own: None, needs_flush: false }
    }

    /// The result is empty if the connection has ended, for whatever reason.
    pub(crate) fn poll_read<'b>(&mut self, cx: &mut Context<'_>, scratch: &'b mut [u8]) -> Poll<&'b [u8]> {
        let mut buffer = ReadBuf::new(scratch);
        let result = ready!(Pin::new(&mut *self.stream).poll_read(cx, &mut buffer));
        let len = result.map_or(0, |()| buffer.filled().len());
        Poll::Ready(&scratch[..len])
    }

    /// Ready when all output is written.
    pub(crate) fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.output.is_empty() {
            self.needs_flush = true;
            match ready!(Pin::new(&mut *self.stream).poll_write(cx, &self.output))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => consume(&mut self.output, written),
            }
        }
        if self.needs_flush {
            ready!(Pin::new(&mut *self.stream).poll_flush(cx))?;
            self.needs_flush = false;
        }
        Poll::Ready(Ok(()))
    }

    pub(crate) fn is_flushed(&self) -> bool {
        self.output.is_empty() && !self.needs_flush
    }
}

/// Removes the first bytes of a buffer.
pub(crate) fn consume(buffer: &mut BytesMut, count: usize) {
    buffer.advance(count);
    if buffer.is_empty() && buffer.try_reclaim(KEPT) {
        *buffer = BytesMut::new();
    }
}
