//! A stream that is read into a shared buffer.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::client::TlsStream;

/// Bytes read at a time.
pub(super) const READ_SIZE: usize = 16 * 1024;

/// A connection.
pub(super) enum Stream {
    /// TCP.
    Plain(TcpStream),
    /// TLS. Boxed because its state is large.
    Tls(Box<TlsStream<TcpStream>>),
    /// A Unix domain socket.
    Unix(UnixStream),
}

/// A connection that the runtime doesn't watch. It never blocks.
pub(super) trait Polled: io::Read + io::Write {}

impl<T: io::Read + io::Write> Polled for T {}

impl Stream {
    pub(super) fn into_polled(self) -> io::Result<Box<dyn Polled>> {
        Ok(match self {
            Self::Plain(socket) => Box::new(socket.into_std()?),
            Self::Tls(stream) => {
                let (socket, session) = stream.into_inner();
                Box::new(rustls::StreamOwned::new(session, socket.into_std()?))
            }
            Self::Unix(socket) => Box::new(socket.into_std()?),
        })
    }

    /// Reads bytes into `scratch` and returns their number. Zero means that the other side closed the
    /// connection. Redis closes TLS connections without sending `close_notify`, so that is no error; an
    /// incomplete reply is discarded in any case.
    pub(super) fn poll_read(&mut self, cx: &mut Context<'_>, scratch: &mut [u8]) -> Poll<io::Result<usize>> {
        let mut buf = ReadBuf::new(scratch);
        let read = ready!(match self {
            Self::Plain(stream) => Pin::new(stream).poll_read(cx, &mut buf),
            Self::Tls(stream) => Pin::new(stream).poll_read(cx, &mut buf),
            Self::Unix(stream) => Pin::new(stream).poll_read(cx, &mut buf),
        });
        Poll::Ready(match read {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(0),
            read => read.map(|()| buf.filled().len()),
        })
    }

    /// As [`Self::poll_read`], but appends to `buffer` as much as it has room for.
    pub(super) async fn read_into(&mut self, buffer: &mut BytesMut) -> io::Result<usize> {
        let read = match self {
            Self::Plain(stream) => stream.read_buf(buffer).await,
            Self::Tls(stream) => stream.read_buf(buffer).await,
            Self::Unix(stream) => stream.read_buf(buffer).await,
        };
        read.or_else(|error| if error.kind() == io::ErrorKind::UnexpectedEof { Ok(0) } else { Err(error) })
    }

    /// Writes `bytes` and removes what was written. `Ready` when all is written.
    pub(super) fn poll_write_all(
        &mut self,
        cx: &mut Context<'_>,
        bytes: &mut BytesMut,
    ) -> Poll<io::Result<()>> {
        while !bytes.is_empty() {
            let written = ready!(match self {
                Self::Plain(stream) => Pin::new(stream).poll_write(cx, bytes),
                Self::Tls(stream) => Pin::new(stream).poll_write(cx, bytes),
                Self::Unix(stream) => Pin::new(stream).poll_write(cx, bytes),
            })?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            bytes.advance(written);
        }
        self.poll_flush(cx)
    }

    /// The other side's certificate, as DER. `None` without TLS.
    pub(super) fn certificate(&self) -> Option<&[u8]> {
        let Self::Tls(stream) = self else { return None };
        let (_, session) = stream.get_ref();
        session.peer_certificates()?.first().map(AsRef::as_ref)
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::Plain(_) | Self::Unix(_) => Poll::Ready(Ok(())),
            Self::Tls(stream) => Pin::new(stream).poll_flush(cx),
        }
    }
}

/// The system's text for an error, without the error number that Rust adds.
pub(super) fn error_text(error: &io::Error) -> String {
    let text = error.to_string();
    match text.rfind(" (os error ") {
        Some(end) if text.ends_with(')') => text[..end].to_owned(),
        Some(_) | None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_texts_have_no_numbers() {
        assert_eq!(error_text(&io::Error::from_raw_os_error(111)), "Connection refused");
        assert_eq!(error_text(&io::Error::other("certificate expired")), "certificate expired");
    }
}
