//! Replays a stream as the primary of a scratch server. A replica expires no key by itself, so each command meets the
//! data that it met then.
//!
//! The scratch server loads the snapshot as a replica, and asks to continue from its offset. So the decrypted data gets
//! no file name, and the server itself confirms that snapshot and stream belong together.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read as _, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::net::{TcpListener, TcpSocket};
use tokio::time::{Instant, sleep, timeout};

use super::commands::Commands;
use super::plan::Piece;
use super::{Position, reader};
use crate::fleet::explain;
use crate::protocol::hex::hex;
use crate::protocol::resp::encode_request;
use crate::restore::Loader;
use crate::scratch::{FAR_FUTURE, STALL, Scratch};
use crate::store::Store;
use crate::{Error, Screen, Work, blocking};

/// A write may have used any database, and an empty one costs little.
const DATABASES: u32 = 1024;
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);
/// Limit for all requests before PSYNC, in bytes.
const LONGEST_LOGIN: u64 = 4096;
const POLL_PERIOD: Duration = Duration::from_millis(5);

/// The writes that follow one RDB file.
#[derive(Clone)]
pub struct Replay {
    /// The folder of the timelines.
    pub(super) store: Store,
    pub(super) start: Position,
    pub(super) pieces: Vec<Piece>,
    /// If not, the pieces may end inside a command or a transaction, which is then left out.
    pub(super) is_exact: bool,
    /// The options that select the same data again.
    pub(crate) options: String,
}

impl std::fmt::Debug for Replay {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(&self.options)
    }
}

/// Where a replay has failed.
enum Fault {
    /// In the scratch server, so its log may have the cause.
    Server(Error),
    /// In the store, or in the stream that was selected.
    Stream(Error),
}

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        Self::Stream(error)
    }
}

impl Replay {
    pub(super) fn bytes(&self) -> u64 {
        self.pieces.iter().map(|piece| piece.to - piece.from).sum()
    }

    /// Returns a primary with the data. Its `node` is from before the promotion, and also counts keys that have expired.
    pub(crate) async fn run(
        &self,
        loader: &Loader,
        (program, rdb, databases): (&Path, File, u32),
        screen: &Screen,
    ) -> Result<Scratch, Error> {
        let failed =
            |error| Error::Failed(format!("failed to listen on 127.0.0.1 for the scratch server: {error}"));
        let listener = listen().map_err(failed)?;
        let port = listener.local_addr().map_err(failed)?.port();
        let directives = format!(
            "--maxmemory 0 --cluster-enabled no --replicaof 127.0.0.1 {port} --repl-timeout 86400 \
             --replica-serve-stale-data yes --repl-diskless-sync yes --repl-diskless-sync-delay 0"
        );
        screen.begin("Loading", Work::Wait);
        let directives: Vec<&str> = directives.split(' ').collect();
        let mut scratch = loader.program.start(program, rdb, databases.max(DATABASES), &directives).await?;
        match self.play(&mut scratch, &listener, loader, screen).await {
            Ok(()) => Ok(scratch),
            Err(Fault::Server(why)) => {
                Err(Error::Failed(format!("{why}; its log says: {}", scratch.last_words())))
            }
            Err(Fault::Stream(error)) => Err(error),
        }
    }

    async fn play(
        &self,
        scratch: &mut Scratch,
        listener: &TcpListener,
        loader: &Loader,
        screen: &Screen,
    ) -> Result<(), Fault> {
        // Any local user can connect to the port. The server waits for the reply to its PING meanwhile.
        let password = hex(&rand::random::<[u8; 20]>());
        command(scratch, &["CONFIG", "SET", "masterauth", &password]).await.map_err(Fault::Server)?;
        let late = |_| Error::Failed("the scratch server doesn't connect to 127.0.0.1".to_owned());
        let link = timeout(LOGIN_TIMEOUT, accept(listener, &password, &self.start))
            .await
            .map_err(late)
            .flatten()
            .map_err(Fault::Server)?;
        screen.begin("Replaying", Work::Bytes(Some(self.bytes())));
        let start = self.start.offset;
        let send = move |input| {
            let mut output = BufWriter::with_capacity(256 << 10, &link);
            let sent = send(&mut Commands::new(input, start), &mut output)
                .and_then(|sent| output.flush().map(|()| sent));
            drop(output.into_parts());
            let broken = |error| Error::Failed(format!("the scratch server takes no more writes ({error})"));
            let fault = |error: io::Error| {
                error.downcast().map_or_else(|error| Fault::Server(broken(error)), Fault::Stream)
            };
            sent.map(|sent| (sent, link)).map_err(fault)
        };
        let ((boundary, sent), _link) =
            reader::feed(&self.store, &self.pieces, &loader.identities, screen, send).await?;
        if let Some(last) = self.pieces.last().filter(|last| self.is_exact && last.to != boundary) {
            return Err(Fault::Stream(Error::Failed(format!(
                "offset {} is inside a command or a transaction; the nearest earlier one that works is {boundary}",
                last.to
            ))));
        }
        applied(scratch, start + sent).await.map_err(Fault::Server)?;
        command(scratch, &["REPLICAOF", "NO", "ONE"]).await.map_err(Fault::Server)
    }
}

async fn command(scratch: &mut Scratch, words: &[&str]) -> Result<(), Error> {
    scratch.client.ask(words).await.map(drop).map_err(|error| explain("the scratch server", words[0], &error))
}

/// Waits until the server has reached this offset. Fails unless each command has worked.
async fn applied(scratch: &mut Scratch, offset: u64) -> Result<(), Error> {
    let (mut reached, mut since) = (0, Instant::now());
    loop {
        scratch.refresh().await?;
        let (node, before) = (&scratch.node, reached);
        let details = node.details();
        reached = details.offset.unwrap_or(before);
        if reached != before {
            since = Instant::now();
        }
        let why = match details.refused_replicated_writes {
            None => "is older than Redis 7.0; name another one in --server".to_owned(),
            Some(count) if count > 0 => format!(
                "has refused {count} of the writes. It may lack a module ('-- --loadmodule FILE') or a renamed command \
                 ('-- --rename-command OLD NEW'), or be older than the group's servers (--server)"
            ),
            Some(_) if details.offset == Some(offset) => return Ok(()),
            Some(_) if node.parsed().link_up && since.elapsed() < STALL => {
                sleep(POLL_PERIOD).await;
                continue;
            }
            Some(_) => format!("has stopped at offset {reached} instead of {offset}"),
        };
        return Err(Error::Failed(format!("the scratch server, {}, {why}", node.server().program())));
    }
}

fn listen() -> io::Result<TcpListener> {
    let socket = TcpSocket::new_v4()?;
    socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
    socket.listen(16)
}

/// Returns the first connection that sends the password, after answering its PSYNC with +CONTINUE.
async fn accept(listener: &TcpListener, password: &str, start: &Position) -> Result<TcpStream, Error> {
    loop {
        let link = listener.accept().await.and_then(|(link, _)| link.into_std());
        let link = link.map_err(|error| Error::Failed(format!("failed to accept a connection: {error}")))?;
        let password = password.to_owned();
        let Some((link, asked)) = blocking(move || Ok(log_in(link, &password).ok())).await? else { continue };
        return if asked == format!("{} {}", start.id, start.offset.saturating_add(1)) {
            Ok(link)
        } else {
            Err(Error::Failed(format!(
                "the stream begins at {start}, but the scratch server sends PSYNC {asked}"
            )))
        };
    }
}

/// Answers a replica's requests. Returns the arguments of its PSYNC.
fn log_in(link: TcpStream, password: &str) -> io::Result<(TcpStream, String)> {
    link.set_nonblocking(false)?;
    link.set_nodelay(true)?;
    link.set_read_timeout(Some(LOGIN_TIMEOUT / 6))?;
    link.set_write_timeout(Some(STALL))?;
    let (mut requests, mut is_known) = (Commands::new(BufReader::new((&link).take(LONGEST_LOGIN)), 0), false);
    while requests.read()? {
        is_known |= requests.is("AUTH") && requests.words().last() == Some(password.as_bytes());
        if requests.is("PSYNC") && is_known {
            // With the group's id, a server that starts from the result could be taken for a part of the group's history.
            (&link).write_all(format!("+CONTINUE {}\r\n", hex(&rand::random::<[u8; 20]>())).as_bytes())?;
            let asked = format!("{} {}", requests.word(1).escape_ascii(), requests.word(2).escape_ascii());
            return Ok((link, asked));
        }
        (&link).write_all(if requests.is("PING") { b"+PONG\r\n" } else { b"+OK\r\n" })?;
    }
    Err(io::ErrorKind::PermissionDenied.into())
}

/// Sends the writes. Returns the last offset outside a transaction, and the bytes that were sent up to there.
pub(super) fn send(commands: &mut Commands<impl BufRead>, output: &mut impl Write) -> io::Result<(u64, u64)> {
    let (mut sent, mut complete) = (0, 0);
    while commands.read()? {
        if commands.is("CLUSTER") && commands.word(1).eq_ignore_ascii_case(b"FLUSHSLOT") {
            let why = "CLUSTER FLUSHSLOT can't be replayed: restore an earlier point, or one after a later snapshot";
            return Err(Error::Failed(format!("at offset {}, {why}", commands.before())).into());
        }
        if commands.is("HPERSIST") {
            let start = [b"HPEXPIREAT", commands.word(1), FAR_FUTURE.as_bytes()];
            let words: Vec<Bytes> =
                start.into_iter().chain(commands.words().skip(2)).map(Bytes::copy_from_slice).collect();
            let mut extension = BytesMut::new();
            encode_request(&words, &mut extension);
            output.write_all(&extension)?;
            sent += extension.len() as u64;
        }
        if !commands.changes_no_data() {
            output.write_all(commands.raw())?;
            sent += commands.raw().len() as u64;
        }
        if commands.boundary() > commands.before() {
            complete = sent;
        }
    }
    Ok((commands.boundary(), complete))
}
