//! A client for single questions: it sends a request and waits for the reply. For the demo and the Pod tools;
//! the daemon itself uses [`super::Links`].

use std::future::poll_fn;
use std::io;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use rustls::ClientConfig;
use tokio::net::UnixStream;
use tokio::time::timeout;
use tokio_util::codec::Decoder as _;

use super::LinkConfig;
use super::dial::dial_with;
use super::io::{READ_SIZE, Stream};
use super::replies::ReplyDecoder;
use super::wire::Wire;
use crate::dns;
use crate::protocol::resp::{Reply, encode_request};

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
#[doc(hidden)]
pub enum Error {
    /// No reply arrived.
    #[error("{0}")]
    Silent(#[from] io::Error),
    /// The reply is an error, or the TLS handshake failed.
    #[error("{0}")]
    Refused(String),
}

/// A client with one connection. The first request opens it, and the next one after an error opens it again.
#[doc(hidden)]
pub struct Client {
    /// A name may resolve to several IPv4 and IPv6 addresses.
    host: String,
    port: u16,
    /// A Unix domain socket that is used instead of host, port and TLS.
    #[doc(hidden)]
    pub socket: Option<PathBuf>,
    /// Timeout for connecting and logging in, and for each reply.
    limit: Duration,
    /// None: the default user.
    #[doc(hidden)]
    pub user: Option<String>,
    /// Tried in this order. If empty, no AUTH is sent.
    #[doc(hidden)]
    pub passwords: Vec<Bytes>,
    /// None: without TLS.
    #[doc(hidden)]
    pub tls: Option<Arc<ClientConfig>>,
    /// The local address. None: the system chooses it.
    #[doc(hidden)]
    pub source: Option<IpAddr>,
    connection: Option<Connection>,
}

struct Connection {
    stream: Stream,
    input: BytesMut,
    decoder: ReplyDecoder,
}

impl Client {
    /// Without login and TLS.
    #[doc(hidden)]
    pub fn new(host: &str, port: u16, limit: Duration) -> Self {
        let (socket, user, passwords, tls, connection) = (None, None, Vec::new(), None, None);
        Self { host: host.to_owned(), port, socket, limit, user, passwords, tls, source: None, connection }
    }

    /// Sends a request and waits for the reply. An error reply is an [`Error::Refused`].
    #[doc(hidden)]
    pub async fn ask(&mut self, args: &[&str]) -> Result<Reply, Error> {
        let words: Vec<Bytes> = args.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        if let Some(kept) = self.connection.take() {
            match self.ask_over(kept, &words).await {
                // The end of a switchover, or a restart of the server, closes connections that were kept:
                // connect again.
                Err(Error::Silent(error)) if error.kind() != io::ErrorKind::TimedOut => {}
                answer => return answer,
            }
        }
        let new = within(self.limit, self.connect()).await?;
        self.ask_over(new, &words).await
    }

    /// Opens a second connection and logs in. `limit` is the timeout for each later read and write.
    #[doc(hidden)]
    pub async fn wire(&self, limit: Duration) -> Result<Wire, Error> {
        let Connection { stream, input, .. } = within(self.limit, self.connect()).await?;
        Ok(Wire::new(stream, input, limit))
    }

    /// The certificate that the server has presented, as DER. `None` without a connection or without TLS.
    #[doc(hidden)]
    pub fn certificate(&self) -> Option<&[u8]> {
        self.connection.as_ref()?.stream.certificate()
    }

    /// Waits for the next message after a subscription. Has no timeout.
    #[doc(hidden)]
    pub async fn receive(&mut self) -> io::Result<Reply> {
        self.connection.as_mut().ok_or(io::ErrorKind::NotConnected)?.receive().await
    }

    /// Sends a request. After an I/O error or timeout the connection is dropped: a late reply would be taken
    /// for the reply to the next request.
    async fn ask_over(&mut self, mut connection: Connection, words: &[Bytes]) -> Result<Reply, Error> {
        let answer = within(self.limit, connection.ask(words)).await;
        if matches!(answer, Ok(_) | Err(Error::Refused(_))) {
            self.connection = Some(connection);
        }
        answer
    }

    async fn connect(&self) -> Result<Connection, Error> {
        let stream = match &self.socket {
            Some(path) => Stream::Unix(UnixStream::connect(path).await?),
            None => self.dial().await?,
        };
        let mut connection = Connection { stream, input: BytesMut::new(), decoder: ReplyDecoder::default() };
        self.log_in(&mut connection).await?;
        Ok(connection)
    }

    /// Connects to the first address of the host that accepts a connection.
    async fn dial(&self) -> Result<Stream, Error> {
        let mut last = io::Error::from(io::ErrorKind::NotFound);
        let limit = LinkConfig::default().connect_limit;
        for address in dns::lookup(&self.host, self.port).await? {
            match dial_with(address, self.source, self.tls.clone(), limit).await {
                Ok((stream, _)) => return Ok(stream),
                // The server's certificate isn't signed by the CA, or the server doesn't speak TLS on this port.
                Err(error)
                    if [io::ErrorKind::InvalidData, io::ErrorKind::UnexpectedEof].contains(&error.kind()) =>
                {
                    return Err(Error::Refused(format!("the TLS handshake failed: {error}")));
                }
                Err(error) => last = error,
            }
        }
        Err(last.into())
    }

    /// Logs in with the first password that the server accepts.
    async fn log_in(&self, connection: &mut Connection) -> Result<(), Error> {
        let mut refusal = None;
        for password in &self.passwords {
            let user = self.user.clone().map(Bytes::from);
            let login = [Some(Bytes::from("AUTH")), user, Some(password.clone())];
            match connection.ask(&login.into_iter().flatten().collect::<Vec<_>>()).await {
                Ok(_) => return Ok(()),
                // No password is set on the server yet.
                Err(Error::Refused(text)) if text.contains("without any password configured") => {
                    return Ok(());
                }
                Err(Error::Refused(text)) => refusal.get_or_insert(text),
                Err(error) => return Err(error),
            };
        }
        refusal.map_or(Ok(()), |text| Err(Error::Refused(text)))
    }
}

impl Connection {
    async fn ask(&mut self, words: &[Bytes]) -> Result<Reply, Error> {
        let mut out = BytesMut::new();
        encode_request(words, &mut out);
        poll_fn(|cx| self.stream.poll_write_all(cx, &mut out)).await?;
        let reply = self.receive().await?;
        if let Reply::Error(text) = reply { Err(Error::Refused(text.into_owned())) } else { Ok(reply) }
    }

    async fn receive(&mut self) -> io::Result<Reply> {
        loop {
            if let Some(reply) = self.decoder.decode(&mut self.input).map_err(io::Error::other)? {
                return Ok(reply);
            }
            let mut scratch = [0; READ_SIZE];
            let read = poll_fn(|cx| self.stream.poll_read(cx, &mut scratch)).await?;
            if read == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            self.input.extend_from_slice(&scratch[..read]);
        }
    }
}

/// Limits the time of `work`.
#[doc(hidden)]
pub async fn within<T>(limit: Duration, work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    timeout(limit, work).await.unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut).into()))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_missing_reply_is_a_timeout() {
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = silent.local_addr().unwrap().port();
        let answer = Client::new("127.0.0.1", port, Duration::from_millis(20)).ask(&["PING"]).await;
        assert!(matches!(answer, Err(Error::Silent(error)) if error.kind() == io::ErrorKind::TimedOut));
    }

    #[tokio::test]
    async fn a_connection_that_the_server_closed_is_opened_again() {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client =
            Client::new("127.0.0.1", server.local_addr().unwrap().port(), Duration::from_secs(9));
        let serve = async {
            for reply in ["-ERR 1\r\n", "+2\r\n"] {
                let (mut stream, _) = server.accept().await.unwrap();
                stream.read_exact(&mut [0; 14]).await.unwrap();
                stream.write_all(reply.as_bytes()).await.unwrap();
            }
        };
        let ask = async {
            let refused = client.ask(&["PING"]).await;
            assert!(matches!(refused, Err(Error::Refused(text)) if text == "ERR 1"));
            assert_eq!(client.ask(&["PING"]).await.unwrap(), Reply::Simple("2".into()));
        };
        tokio::join!(serve, ask);
    }
}
