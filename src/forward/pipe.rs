//! A connection with the bytes that it has yet to write.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BytesMut};
use tokio::io::ReadBuf;

use crate::link::raw::Duplex;

/// A buffer is freed when it becomes empty after holding more than this, so an idle connection stays small.
const KEPT: usize = 1024;

pub(crate) struct Pipe {
    pub(crate) stream: Box<dyn Duplex>,
    pub(crate) output: BytesMut,
    /// TLS may hold bytes that it has accepted.
    needs_flush: bool,
}

impl Pipe {
    pub(crate) fn new(stream: Box<dyn Duplex>) -> Self {
        Self { stream, output: BytesMut::new(), needs_flush: false }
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
