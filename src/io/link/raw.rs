//! A connection without a protocol, for a caller that passes other programs' bytes on.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rustls::ClientConfig;
use tokio::io::{AsyncRead, AsyncWrite};

use super::dial::dial_with;
use super::io::Stream;

/// A connection with or without TLS.
pub trait Duplex: AsyncRead + AsyncWrite + Unpin {}

impl<T: AsyncRead + AsyncWrite + Unpin> Duplex for T {}

/// `host` is the name that was resolved to `addr`. The result has the connection's own address.
pub async fn connect(
    addr: SocketAddr,
    host: &str,
    tls: Option<Arc<ClientConfig>>,
    limit: Duration,
) -> io::Result<(Box<dyn Duplex>, Option<SocketAddr>)> {
    let stream = dial_with(addr, Some(host), None, tls, limit).await?.0;
    let own = match &stream {
        Stream::Plain(stream) => stream.local_addr().ok(),
        Stream::Tls(stream) => stream.get_ref().0.local_addr().ok(),
        Stream::Unix(_) => None,
    };
    let stream: Box<dyn Duplex> = match stream {
        Stream::Plain(stream) => Box::new(stream),
        Stream::Tls(stream) => stream,
        Stream::Unix(stream) => Box::new(stream),
    };
    Ok((stream, own))
}
