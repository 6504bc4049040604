//! A client for single questions: it sends a request and waits for the reply. For the demo and the Pod tools;
//! the daemon itself uses [`super::Links`].

use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr};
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
pub enum Error {
    /// No reply arrived.
    #[error("{0}")]
    Silent(#[from] io::Error),
    /// The server is there, but the request failed. Code decides by the kind, and people read the text.
    #[error("{1}")]
    Refused(Refusal, String),
}

/// The kind of an [`Error::Refused`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The TLS handshake failed.
    Tls,
    /// The server requires a login, and got none.
    NoLogin,
    /// The user or the password is wrong.
    WrongLogin,
    /// The user may not use this command, key or channel.
    MissingRight,
    /// The server accepts only clients on its own machine.
    ProtectedMode,
    /// The server loads its data.
    Loading,
    UnknownCommand,
    UnknownSubcommand,
    /// The daemon monitors no group of this name.
    UnknownGroup,
    /// The server has reached `maxclients`.
    TooManyClients,
    /// Another node of the Redis Cluster has the slot.
    Moved,
    /// The slot is moving, and its target answers for this key.
    Ask,
    /// The reply is no error, but has a wrong format.
    Unreadable,
    /// Another error reply, or a reply that can't be used.
    Other,
}

impl Refusal {
    /// The kind of an error reply. Only its start counts, because the rest may repeat arguments.
    pub fn of(reply: &str) -> Self {
        let starts = [
            ("noauth", Self::NoLogin),
            ("wrongpass", Self::WrongLogin),
            // Before Redis 6.
            ("err invalid password", Self::WrongLogin),
            ("noperm", Self::MissingRight),
            ("denied", Self::ProtectedMode),
            ("loading", Self::Loading),
            ("err max number of clients", Self::TooManyClients),
            ("moved ", Self::Moved),
            ("ask ", Self::Ask),
            ("err no such master with that name", Self::UnknownGroup),
            ("err unknown command", Self::UnknownCommand),
            ("err unknown subcommand", Self::UnknownSubcommand),
            ("err unknown sentinel subcommand", Self::UnknownSubcommand),
        ];
        let reply = reply.to_ascii_lowercase();
        starts.into_iter().find(|(start, _)| reply.starts_with(start)).map_or(Self::Other, |(_, kind)| kind)
    }

    /// Whether another user or password could help.
    pub const fn is_about_login(self) -> bool {
        matches!(self, Self::NoLogin | Self::WrongLogin | Self::MissingRight)
    }

    /// Whether the server lacks the command or its subcommand.
    pub const fn is_unknown(self) -> bool {
        matches!(self, Self::UnknownCommand | Self::UnknownSubcommand)
    }
}

impl Error {
    /// The error for a server's error reply.
    pub fn of_reply(text: String) -> Self {
        Self::Refused(Refusal::of(&text), text)
    }

    /// The error for a reply that can't be used.
    pub const fn other(why: String) -> Self {
        Self::Refused(Refusal::Other, why)
    }

    /// `None` if no reply arrived.
    pub const fn refusal(&self) -> Option<Refusal> {
        match self {
            Self::Silent(_) => None,
            Self::Refused(kind, _) => Some(*kind),
        }
    }

    /// What the user of a command can do. `pass_options` names the command's options for this server's password.
    pub fn hint(&self, pass_options: &str) -> Option<String> {
        let hint = match self {
            Self::Silent(error) if requires_certificate(error) => {
                "--cert and --key name a client certificate"
            }
            Self::Silent(error) if error.kind() == io::ErrorKind::ConnectionReset => {
                "if it uses TLS, add --cacert"
            }
            Self::Refused(Refusal::Tls, _) => "check --cacert, or omit it if the server has no TLS",
            Self::Refused(Refusal::NoLogin, _) => {
                &format!("give the password in {pass_options} or REDISCLI_AUTH; a file must not be empty")
            }
            Self::Silent(_) | Self::Refused(..) => return None,
        };
        Some(hint.to_owned())
    }
}

/// With TLS 1.3 this alert arrives after the handshake, in place of the first reply.
fn requires_certificate(error: &io::Error) -> bool {
    let cause = error.get_ref().and_then(|inner| inner.downcast_ref());
    matches!(cause, Some(rustls::Error::AlertReceived(rustls::AlertDescription::CertificateRequired)))
}

/// By default a resolver asks three name servers twice.
const LOOKUP_LIMIT: Duration = Duration::from_secs(35);

/// A client with one connection. The first request opens it, and the next one after an error opens it again.
pub struct Client {
    /// A name may resolve to several IPv4 and IPv6 addresses.
    host: String,
    port: u16,
    /// A Unix domain socket that is used instead of host, port and TLS.
    pub socket: Option<PathBuf>,
    /// Timeout for connecting and logging in, and for each reply.
    limit: Duration,
    /// None: the default user.
    pub user: Option<String>,
    /// Tried in this order. If empty, no AUTH is sent.
    pub passwords: Vec<Bytes>,
    /// None: without TLS.
    pub tls: Option<Arc<ClientConfig>>,
    /// The local address. None: the system chooses it.
    pub source: Option<IpAddr>,
    /// Whether the look-up of the host has its own timeout, besides `limit`.
    has_patient_lookup: bool,
    connection: Option<Connection>,
}

struct Connection {
    stream: Stream,
    input: BytesMut,
    decoder: ReplyDecoder,
}

impl Client {
    /// Without login and TLS.
    pub fn new(host: &str, port: u16, limit: Duration) -> Self {
        let (socket, user, passwords, tls, connection) = (None, None, Vec::new(), None, None);
        Self {
            host: host.to_owned(),
            port,
            socket,
            limit,
            user,
            passwords,
            tls,
            source: None,
            has_patient_lookup: false,
            connection,
        }
    }

    /// Gives the resolver the time to ask the next name server. It waits five seconds for one that is silent.
    #[doc(hidden)]
    #[must_use]
    pub fn with_patient_lookup(self) -> Self {
        Self { has_patient_lookup: true, ..self }
    }

    /// Sends a request and waits for the reply. An error reply is an [`Error::Refused`].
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
        let new = self.connect().await?;
        self.ask_over(new, &words).await
    }

    /// Opens a second connection and logs in. `limit` is the timeout for each later read and write.
    pub async fn wire(&self, limit: Duration) -> Result<Wire, Error> {
        let Connection { stream, input, .. } = self.connect().await?;
        Ok(Wire::new(stream, input, limit))
    }

    /// As [`Self::wire`], but to one address of the host.
    #[doc(hidden)]
    pub async fn wire_at(&self, addr: SocketAddr, limit: Duration) -> Result<Wire, Error> {
        let Connection { stream, input, .. } = within(self.limit, self.connect_to(vec![addr])).await?;
        Ok(Wire::new(stream, input, limit))
    }

    /// The certificate that the server has presented, as DER. `None` without a connection or without TLS.
    pub fn certificate(&self) -> Option<&[u8]> {
        self.connection.as_ref()?.stream.certificate()
    }

    /// Waits for the next message after a subscription. Has no timeout.
    pub async fn receive(&mut self) -> io::Result<Reply> {
        self.connection.as_mut().ok_or(io::ErrorKind::NotConnected)?.receive().await
    }

    /// Sends a request. After an I/O error or timeout the connection is dropped: a late reply would be taken
    /// for the reply to the next request.
    async fn ask_over(&mut self, mut connection: Connection, words: &[Bytes]) -> Result<Reply, Error> {
        let answer = within(self.limit, connection.ask(words)).await;
        if matches!(answer, Ok(_) | Err(Error::Refused(..))) {
            self.connection = Some(connection);
        }
        answer
    }

    async fn connect(&self) -> Result<Connection, Error> {
        let lookup = async {
            Ok(if self.socket.is_some() { Vec::new() } else { dns::lookup(&self.host, self.port).await? })
        };
        if self.has_patient_lookup {
            within(self.limit, self.connect_to(within(LOOKUP_LIMIT, lookup).await?)).await
        } else {
            within(self.limit, async { self.connect_to(lookup.await?).await }).await
        }
    }

    async fn connect_to(&self, addresses: Vec<SocketAddr>) -> Result<Connection, Error> {
        let stream = match &self.socket {
            Some(path) => Stream::Unix(UnixStream::connect(path).await?),
            None => self.dial(addresses).await?,
        };
        let mut connection = Connection { stream, input: BytesMut::new(), decoder: ReplyDecoder::default() };
        self.log_in(&mut connection).await?;
        Ok(connection)
    }

    /// Connects to the first address of the host that accepts a connection.
    async fn dial(&self, addresses: Vec<SocketAddr>) -> Result<Stream, Error> {
        let mut last = io::Error::from(io::ErrorKind::NotFound);
        let limit = LinkConfig::default().connect_limit;
        for address in addresses {
            match dial_with(address, Some(&self.host), self.source, self.tls.clone(), limit).await {
                Ok((stream, _)) => return Ok(stream),
                // The server's certificate isn't signed by the CA, or the server doesn't speak TLS on this port.
                Err(error)
                    if [io::ErrorKind::InvalidData, io::ErrorKind::UnexpectedEof].contains(&error.kind()) =>
                {
                    return Err(Error::Refused(Refusal::Tls, format!("the TLS handshake failed: {error}")));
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
                Err(Error::Refused(_, text)) if text.contains("without any password configured") => {
                    return Ok(());
                }
                // The server's text repeats the arguments, and so the password.
                Err(Error::Refused(Refusal::UnknownCommand, _)) => {
                    return Err(Error::of_reply("ERR unknown command 'AUTH'".to_owned()));
                }
                Err(error @ Error::Refused(..)) => refusal.get_or_insert(error),
                Err(error) => return Err(error),
            };
        }
        refusal.map_or(Ok(()), Err)
    }
}

impl Connection {
    async fn ask(&mut self, words: &[Bytes]) -> Result<Reply, Error> {
        let mut out = BytesMut::new();
        encode_request(words, &mut out);
        poll_fn(|cx| self.stream.poll_write_all(cx, &mut out)).await?;
        let reply = self.receive().await?;
        if let Reply::Error(text) = reply { Err(Error::of_reply(text.into_owned())) } else { Ok(reply) }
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
            assert!(matches!(refused, Err(Error::Refused(_, text)) if text == "ERR 1"));
            assert_eq!(client.ask(&["PING"]).await.unwrap(), Reply::Simple("2".into()));
        };
        tokio::join!(serve, ask);
    }

    #[test]
    fn the_start_of_a_reply_decides_its_kind() {
        for (reply, kind) in [
            ("NOAUTH Authentication required.", Refusal::NoLogin),
            ("WRONGPASS x", Refusal::WrongLogin),
            ("ERR invalid password", Refusal::WrongLogin),
            ("NOPERM x", Refusal::MissingRight),
            ("DENIED x", Refusal::ProtectedMode),
            ("LOADING x", Refusal::Loading),
            ("ERR max number of clients reached", Refusal::TooManyClients),
            ("MOVED 1 a:1", Refusal::Moved),
            ("ASK 1 a:1", Refusal::Ask),
            (Reply::NO_SUCH_GROUP.text().unwrap(), Refusal::UnknownGroup),
            ("ERR no such master with that name", Refusal::UnknownGroup),
            ("ERR unknown command 'subcommand'", Refusal::UnknownCommand),
            ("ERR unknown subcommand 'x'", Refusal::UnknownSubcommand),
            ("ERR Unknown sentinel subcommand 'x'", Refusal::UnknownSubcommand),
            ("ERR no group 'NOAUTH unknown command TLS handshake'", Refusal::Other),
        ] {
            assert_eq!(Refusal::of(reply), kind, "{reply}");
        }
    }

    #[test]
    fn a_hint_names_the_option_that_helps() {
        let alert = rustls::Error::AlertReceived(rustls::AlertDescription::CertificateRequired);
        for (error, option) in [
            (Error::from(io::Error::new(io::ErrorKind::InvalidData, alert)), "--cert"),
            (io::Error::from(io::ErrorKind::ConnectionReset).into(), "add --cacert"),
            (Error::Refused(Refusal::Tls, String::new()), "check --cacert"),
            (Error::of_reply("NOAUTH".to_owned()), "--file"),
        ] {
            assert!(error.hint("--file").unwrap().contains(option), "{option}");
        }
        assert_eq!(Error::other("NOAUTH".to_owned()).hint("--file"), None);
    }

    #[tokio::test]
    async fn the_error_for_a_renamed_auth_has_no_password() {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client =
            Client::new("127.0.0.1", server.local_addr().unwrap().port(), Duration::from_secs(9));
        client.passwords.push("secret".into());
        let serve = async {
            let (mut stream, _) = server.accept().await.unwrap();
            stream.write_all(b"-ERR unknown command 'AUTH', with args: 'secret'\r\n").await.unwrap();
            stream
        };
        let (_stream, answer) = tokio::join!(serve, client.ask(&["PING"]));
        assert_eq!(answer.unwrap_err().to_string(), "ERR unknown command 'AUTH'");
    }
}
