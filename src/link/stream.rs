//! Receives the replication stream as a replica does, without being listed as one, and without confirming a write.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::client::Error;
use super::snapshot::NO_PORT;
use super::wire::{CHUNK, Wire, unexpected};
use crate::protocol::resp::Reply;

/// A server closes the connection of a replica that is silent for `repl-timeout`.
const ACKNOWLEDGE_PERIOD: Duration = Duration::from_secs(1);
/// The pause after a small read. Without it each write of a client would cost a system call here.
const GATHER: Duration = Duration::from_millis(20);
const SMALL_READ: usize = CHUNK / 8;
/// A server that can continue replies at once. One that can't waits for `repl-diskless-sync-delay`, and must not fork.
const REPLY_LIMIT: Duration = Duration::from_secs(2);

pub(crate) struct Stream {
    wire: Wire,
    read_at: Instant,
    acknowledge_at: Instant,
}

impl Stream {
    /// Asks for the bytes after `offset`. `id` must be the server's present one, and its backlog must have them.
    ///
    /// It names no version. Otherwise Valkey's CLUSTER SETSLOT would wait for its acknowledgement, and fail.
    pub(crate) async fn request(mut wire: Wire, id: &str, offset: u64) -> Result<Self, Error> {
        let port: &[&[u8]] = &[b"REPLCONF", b"listening-port", NO_PORT.as_bytes()];
        for words in [port, &[b"REPLCONF", b"capa", b"eof", b"capa", b"psync2"]] {
            if let Reply::Error(text) = wire.ask(words).await? {
                return Err(Error::Refused(text.into_owned()));
            }
        }
        wire.queue(&[b"PSYNC", id.as_bytes(), offset.saturating_add(1).to_string().as_bytes()]);
        wire.flush().await?;
        let line = timeout_at(Instant::now() + REPLY_LIMIT, wire.line()).await.map_err(io::Error::from)??;
        if let Some(text) = line.strip_prefix('-') {
            return Err(Error::Refused(text.to_owned()));
        }
        // With another id the server has been promoted meanwhile, and its bytes belong to that id.
        if line.strip_prefix("+CONTINUE ") != Some(id) {
            return Err(unexpected(&line).into());
        }
        Ok(Self { wire, read_at: Instant::now(), acknowledge_at: Instant::now() })
    }

    /// The next bytes. It has no timeout, and loses nothing if it is dropped.
    pub(crate) async fn next(&mut self) -> io::Result<Bytes> {
        while self.wire.input.is_empty() {
            if self.read_at > Instant::now() {
                sleep_until(self.read_at).await;
            }
            if self.acknowledge_at <= Instant::now() {
                // The true offset would count for WAIT.
                self.wire.queue(&[b"REPLCONF", b"ACK", b"0"]);
                self.acknowledge_at = Instant::now() + ACKNOWLEDGE_PERIOD;
                self.wire.flush().await?;
            }
            timeout_at(self.acknowledge_at, self.wire.fill()).await.unwrap_or(Ok(()))?;
        }
        // TLS gives one record at a time, so more may wait. An error shows again in the next read.
        let is_small = self.wire.input.len() < SMALL_READ;
        if is_small && !matches!(self.wire.fill().now_or_never(), Some(Ok(()))) {
            self.read_at = Instant::now() + GATHER;
        }
        Ok(self.wire.take(self.wire.input.len()))
    }
}
