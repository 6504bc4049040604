//! The primary that keys are copied to.

use std::mem;

use bytes::Bytes;

use super::replicas::Replicas;
use super::temporary::Names;
use super::trace::{Trace, named};
use crate::link::wire::Side;
use crate::peer::{Peer, is_denied, number, quoted};
use crate::protocol::resp::Reply;
use crate::types::explanation::size;
use crate::{Error, Screen};

/// Bytes that are written before the replicas must have caught up, with WAIT and without it.
const WINDOW: u64 = 2 << 20;
const WINDOW_WITHOUT_WAIT: u64 = 32 << 20;
/// No server refuses a shorter word for its size.
const SMALLEST_LIMIT: u64 = 1 << 20;
/// What a copy by commands sends. `*` stands for a key.
const COMMANDS: [&str; 24] = [
    "SET * 0",
    "SETRANGE * 0 0",
    "RPUSH * 0",
    "SADD * 0",
    "ZADD * 0 0",
    "HSET * 0 0",
    "XADD * 1 0 0",
    "XSETID * 1",
    "XGROUP CREATE * 0 0",
    "XCLAIM * 0 0 0 1",
    "XDEL * 1",
    "XTRIM * MAXLEN 0",
    "STRLEN *",
    "LLEN *",
    "SCARD *",
    "ZCARD *",
    "HLEN *",
    "XLEN *",
    "PEXPIRE * 1",
    "PEXPIREAT * 1",
    "PERSIST *",
    "RENAME * *",
    "RENAMENX * *",
    "UNLINK *",
];

/// Which ordinary commands a server accepts.
#[derive(Clone, Debug, Default)]
pub(crate) struct Abilities {
    /// Its reply, if it refuses one that each copy by commands needs.
    pub(crate) refusal: Option<String>,
    pub(crate) has_field_ttls: bool,
    pub(super) has_xnack: bool,
    pub(super) is_before_7: bool,
}

pub(crate) struct Writer {
    pub(crate) peer: Peer,
    pub(crate) names: Names,
    pub(crate) replace: bool,
    /// A large key is deleted before its new value is built, because the server has no room for both.
    pub(crate) frees_first: bool,
    /// Gets the names of such keys, with this number of their database.
    pub(crate) trace: Trace,
    pub(crate) database: u32,
    pub(crate) refuses_payloads: bool,
    /// The longest word of a request, in bytes. `u64::MAX` if it is unknown.
    pub(crate) longest_word: u64,
    /// It has no clients, and its keys are replaced. So its old values don't matter.
    pub(crate) is_scratch: bool,
    pub(super) screen: Screen,
    abilities: Option<Abilities>,
    refuses_memory: bool,
    replicas: Replicas,
    /// The bytes at which the server disconnects a replica.
    replica_buffer: u64,
    /// Bytes since the replicas have caught up.
    unconfirmed: u64,
    /// The requests whose replies are not read yet, and the longest word that was passed on in them.
    pub(super) pending: usize,
    largest: u64,
}

impl Writer {
    pub(crate) async fn open(mut peer: Peer, replace: bool, screen: &Screen) -> Result<Self, Error> {
        let mut longest_word = u64::MAX;
        for name in ["proto-max-bulk-len", "client-query-buffer-limit"] {
            let limit = peer.setting(name).await?.and_then(|limit| limit.parse().ok());
            longest_word = longest_word.min(limit.unwrap_or(u64::MAX));
        }
        let buffers = peer.setting("client-output-buffer-limit").await?.unwrap_or_default();
        let limits =
            buffers.split(' ').skip_while(|word| !["slave", "replica"].contains(word)).skip(1).take(2);
        let replica_buffer = limits.filter_map(|limit| limit.parse().ok()).filter(|limit| *limit > 0).min();
        Ok(Self {
            peer,
            names: Names::new(),
            replace,
            frees_first: false,
            trace: Trace::default(),
            database: 0,
            refuses_payloads: false,
            longest_word,
            is_scratch: false,
            screen: screen.clone(),
            abilities: None,
            refuses_memory: false,
            replicas: Replicas::default(),
            replica_buffer: replica_buffer.unwrap_or(u64::MAX),
            unconfirmed: 0,
            pending: 0,
            largest: 0,
        })
    }

    /// Asks once. The server checks the commands of a transaction when it queues them, so none has to run. `slot` is one
    /// of its own.
    pub(crate) async fn abilities(&mut self, slot: u16) -> Result<Abilities, Error> {
        if let Some(known) = &self.abilities {
            return Ok(known.clone());
        }
        let is_before_7 = self.peer.info("server").await?.server().is_before_7();
        let mut found = Abilities { is_before_7, ..Abilities::default() };
        // The name only protects the temporary keys from the clean-up of another restore.
        self.peer.try_ask(&[b"CLIENT", b"SETNAME", self.names.owner.as_bytes()]).await?;
        // A transaction must not begin unless it can end.
        let mut begun = self.peer.try_ask(&[b"DISCARD"]).await?;
        if !is_denied(&begun) {
            begun = self.peer.try_ask(&[b"MULTI"]).await?;
        }
        if let Reply::Error(text) = begun {
            found.refusal = Some(text.into_owned());
        } else {
            let key = self.names.next(slot);
            for line in ["HPEXPIREAT * 1 FIELDS 1 0", "XNACK * 0 FAIL IDS 1 1"].iter().chain(&COMMANDS) {
                let words = line.split(' ').map(|word| if word == "*" { &key[..] } else { word.as_bytes() });
                self.peer.wire.queue(&Vec::from_iter(words));
            }
            let replies = self.peer.replies(2 + COMMANDS.len()).await?;
            self.peer.ask(&[b"DISCARD"]).await?;
            found.has_field_ttls = !is_denied(&replies[0]);
            found.has_xnack = !is_denied(&replies[1]);
            found.refusal =
                replies[2..].iter().find(|reply| is_denied(reply)).and_then(Reply::text).map(str::to_owned);
        }
        Ok(self.abilities.insert(found).clone())
    }

    /// What the server has under each name. Sizes are asked for only if keys are replaced.
    pub(crate) async fn present(&mut self, names: &[Bytes]) -> Result<Vec<Present>, Error> {
        if self.is_scratch {
            return Ok(vec![Present::No; names.len()]);
        }
        if self.replace && !self.refuses_memory {
            // Measuring all elements would block the server.
            let sizes = self.peer.try_each([&[b"MEMORY", b"USAGE"], &[b"SAMPLES", b"64"]], names).await?;
            self.refuses_memory = sizes.iter().any(|size| matches!(size, Reply::Error(_)));
            if !self.refuses_memory {
                let present = |size: &Reply| {
                    if *size == Reply::Nil { Present::No } else { Present::Bytes(number(size)) }
                };
                return Ok(sizes.iter().map(present).collect());
            }
        }
        let counts = self.peer.ask_each([&[b"EXISTS"], &[]], names).await?;
        Ok(counts
            .iter()
            .map(|count| if number(count) == 0 { Present::No } else { Present::Unmeasured })
            .collect())
    }

    /// Deletes the old value of a key. It is named first, because the command may be killed.
    pub(super) async fn make_room(&mut self, key: &[u8]) -> Result<(), Error> {
        if !self.trace.may_delete(self.database, key) {
            // The handler of the signal drops this copy within seconds.
            return std::future::pending().await;
        }
        let name = named(self.database, key);
        self.screen.note(&format!("Deleting {name} to make room. It is missing until it is copied."));
        self.peer.ask(&[b"UNLINK", key]).await?;
        self.peer.wait_until_freed().await
    }

    /// Queues a request.
    pub(crate) fn write(&mut self, words: &[&[u8]]) {
        let before = self.peer.wire.output().len();
        self.peer.wire.queue(words);
        self.unconfirmed += (self.peer.wire.output().len() - before) as u64;
        self.pending += 1;
    }

    /// Queues a request with these last words.
    pub(super) fn write_all(&mut self, start: &[&[u8]], rest: &[Bytes]) {
        self.write(&Vec::from_iter(start.iter().copied().chain(rest.iter().map(|word| &word[..]))));
    }

    /// Queues a request with one word that `from` has announced. The word is never held as a whole.
    pub(crate) async fn relay(
        &mut self,
        words: [&[&[u8]]; 2],
        from: &mut Peer,
        length: usize,
    ) -> Result<(), Error> {
        self.pending += 1;
        self.largest = self.largest.max(length as u64);
        self.unconfirmed += (length + words[0].iter().map(|word| word.len() + 16).sum::<usize>()) as u64;
        match self.peer.wire.relay(words, &mut from.wire, length).await {
            Ok(()) => Ok(()),
            Err(Side::Reading(error)) => Err(from.broken(&error)),
            Err(Side::Writing(error)) => Err(self.with_limit(self.peer.broken(&error))),
        }
    }

    /// A server closes the connection if a word is too long, and doesn't say why.
    fn with_limit(&self, error: Error) -> Error {
        let limits = "raise the primary's proto-max-bulk-len and client-query-buffer-limit above that";
        let hint = format!("; a value has {}: if this repeats, {limits}", size(self.largest));
        error.map(|text| if self.largest >= SMALLEST_LIMIT { text + &hint } else { text })
    }

    /// Sends what is queued, and returns all replies.
    pub(crate) async fn replies(&mut self) -> Result<Vec<Reply>, Error> {
        let replies =
            self.peer.replies(mem::take(&mut self.pending)).await.map_err(|error| self.with_limit(error))?;
        if let Some(text) = replies.iter().filter_map(refusal).find(|text| text.starts_with("ERR Protocol")) {
            return Err(self.with_limit(self.peer.refused(b"a request", text)));
        }
        self.largest = 0;
        Ok(replies)
    }

    /// Sends what is queued for this key, and fails if a request is refused. Returns the sum of the replies.
    pub(crate) async fn settle(&mut self, key: &[u8]) -> Result<u64, Error> {
        let replies = self.replies().await?;
        if let Some(text) = replies.iter().find_map(refusal) {
            return Err(self.refused(key, text));
        }
        self.pace().await?;
        Ok(replies.iter().map(number).sum())
    }

    pub(super) fn refused(&self, key: &[u8], text: &str) -> Error {
        if text.starts_with("OOM") {
            self.trace.note_full();
        }
        self.peer.refused(format!("the key {}", quoted(key)).as_bytes(), text)
    }

    /// The bytes that the replicas may lack.
    pub(super) fn window(&self) -> u64 {
        (self.replica_buffer / 4).min(if self.replicas.refuses_wait { WINDOW_WITHOUT_WAIT } else { WINDOW })
    }

    /// Waits for the replicas if they may be far behind.
    pub(super) async fn pace(&mut self) -> Result<(), Error> {
        if self.unconfirmed < self.window() { Ok(()) } else { self.catch_up().await }
    }

    pub(crate) async fn catch_up(&mut self) -> Result<(), Error> {
        if mem::take(&mut self.unconfirmed) == 0 {
            return Ok(());
        }
        self.replicas.catch_up(&mut self.peer, &*self.screen).await
    }
}

/// Whether the target has a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Present {
    No,
    Unmeasured,
    Bytes(u64),
}

impl Present {
    /// The memory that it is known to use.
    pub(crate) const fn bytes(self) -> u64 {
        if let Self::Bytes(bytes) = self { bytes } else { 0 }
    }

    /// Whether it may take long to free. RESTORE, SET and RENAME do that while other clients wait, and UNLINK doesn't.
    pub(crate) fn may_be_large(self) -> bool {
        self == Self::Unmeasured || self.bytes() > super::reader::LARGE
    }
}

/// The error in a reply, also in that of a transaction.
pub(super) fn refusal(reply: &Reply) -> Option<&str> {
    if let Reply::Error(text) = reply { Some(text) } else { reply.elements()?.iter().find_map(refusal) }
}
