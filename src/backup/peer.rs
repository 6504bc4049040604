//! One of the two connections over which keys are copied.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use tokio::time::{Instant, sleep};

use super::Error;
use super::fleet::explain;
use super::node::Node;
use super::scratch::REPLY_TIMEOUT;
use crate::link::client::{self, Client, Refusal};
use crate::link::wire::Wire;
use crate::protocol::resp::Reply;

/// The keys that one SCAN looks at.
const PAGE: &[u8] = b"500";
/// The cursor of a new scan.
pub(super) const START: Option<Bytes> = Some(Bytes::from_static(b"0"));
/// The limits of a reply that is held as a whole. One name or stream entry can have hundreds of megabytes.
const LONGEST_REPLY: usize = 1 << 30;
const LONGEST_LINE: usize = 64 << 10;
const DEEPEST_REPLY: usize = 16;

/// The first line of a value.
enum Head {
    /// The type byte and the length of a string or an array.
    Length(u8, usize),
    Whole(Reply),
}

/// Whether one of the connections that share it has broken.
#[derive(Clone, Default)]
pub struct Breaks(Arc<AtomicBool>);

impl Breaks {
    /// Notes why a connection couldn't be opened.
    pub(super) fn note(&self, error: &Error) {
        self.0.fetch_or(matches!(error, Error::NoAnswer(_)), Ordering::Relaxed);
    }

    /// Whether one has broken since the last call.
    pub(super) fn take(&self) -> bool {
        self.0.swap(false, Ordering::Relaxed)
    }
}

/// A connection whose errors name the server.
pub(super) struct Peer {
    pub(super) wire: Wire,
    pub(super) name: String,
    database: u32,
    pub(super) breaks: Breaks,
}

impl Peer {
    pub(super) async fn connect(client: &Client, name: &str) -> Result<Self, Error> {
        let wire = client.wire(REPLY_TIMEOUT).await.map_err(|error| explain(name, "the login", &error))?;
        Ok(Self { wire, name: name.to_owned(), database: 0, breaks: Breaks::default() })
    }

    /// Whether an error was one of this connection, and no refusal.
    pub(super) fn is_broken(&self) -> bool {
        self.breaks.0.load(Ordering::Relaxed)
    }

    pub(super) fn broken(&self, error: &io::Error) -> Error {
        self.breaks.0.store(true, Ordering::Relaxed);
        Error::Failed(format!("the connection to {} failed: {error}", self.name))
    }

    pub(super) fn refused(&self, command: &[u8], text: &str) -> Error {
        let refusal = client::Error::of_reply(text.to_owned());
        explain(&self.name, &String::from_utf8_lossy(command), &refusal)
    }

    /// The reply may be an error.
    pub(super) async fn try_ask(&mut self, words: &[&[u8]]) -> Result<Reply, Error> {
        self.wire.queue(words);
        self.flush().await?;
        self.reply().await
    }

    pub(super) async fn ask(&mut self, words: &[&[u8]]) -> Result<Reply, Error> {
        let reply = self.try_ask(words).await?;
        if let Reply::Error(text) = &reply { Err(self.refused(words[0], text)) } else { Ok(reply) }
    }

    pub(super) async fn flush(&mut self) -> Result<(), Error> {
        self.wire.flush().await.map_err(|error| self.broken(&error))
    }

    pub(super) fn unreadable(&self) -> Error {
        Error::Failed(format!("{} gave a reply that is not valid, or too large", self.name))
    }

    async fn fill(&mut self) -> Result<(), Error> {
        self.wire.fill().await.map_err(|error| self.broken(&error))
    }

    async fn head(&mut self) -> Result<Head, Error> {
        loop {
            let input = self.wire.input();
            if let Some(end) = input.iter().position(|byte| *byte == b'\n') {
                let head = parse_head(&input[..end]);
                input.advance(end + 1);
                return head.ok_or_else(|| self.unreadable());
            }
            if input.len() > LONGEST_LINE {
                return Err(self.unreadable());
            }
            self.fill().await?;
        }
    }

    /// Reads only the length of the next string (`$`) or array (`*`). The inner error is another reply, such as nil.
    pub(super) async fn length(&mut self, kind: u8) -> Result<Result<usize, Reply>, Error> {
        match self.head().await? {
            Head::Length(found, length) if found == kind => Ok(Ok(length)),
            Head::Length(..) => Err(self.unreadable()),
            Head::Whole(reply) => Ok(Err(reply)),
        }
    }

    /// The string whose [`Self::length`] was read.
    pub(super) async fn body(&mut self, length: usize) -> Result<Bytes, Error> {
        if length > LONGEST_REPLY {
            return Err(self.unreadable());
        }
        while self.wire.input().len() < length + 2 {
            self.fill().await?;
        }
        let body = self.wire.input().split_to(length).freeze();
        self.wire.input().advance(2);
        Ok(body)
    }

    /// The next value, which must be a string.
    pub(super) async fn word(&mut self) -> Result<Bytes, Error> {
        let length = self.length(b'$').await?.map_err(|_| self.unreadable())?;
        self.body(length).await
    }

    /// The next reply, or the next element of an array. The daemon's decoder has limits that users' data exceed.
    pub(super) async fn reply(&mut self) -> Result<Reply, Error> {
        let (mut open, mut held) = (Vec::<(usize, Vec<Reply>)>::new(), 0);
        while held <= LONGEST_REPLY && open.len() <= DEEPEST_REPLY {
            let mut value = match self.head().await? {
                Head::Whole(reply) => reply,
                Head::Length(b'$', length) => {
                    held = held.saturating_add(length);
                    Reply::Bulk(self.body(length).await?)
                }
                Head::Length(_, 0) => Reply::Array(Vec::new()),
                Head::Length(_, length) => {
                    open.push((length, Vec::with_capacity(length.min(1024))));
                    continue;
                }
            };
            held += size_of::<Reply>();
            loop {
                let Some((_, elements)) = open.last_mut() else { return Ok(value) };
                elements.push(value);
                let Some((_, complete)) = open.pop_if(|(length, elements)| elements.len() == *length) else {
                    break;
                };
                value = Reply::Array(complete);
            }
        }
        Err(self.unreadable())
    }

    /// Sends what is queued, and reads so many replies.
    pub(super) async fn replies(&mut self, count: usize) -> Result<Vec<Reply>, Error> {
        self.flush().await?;
        let mut replies = Vec::with_capacity(count);
        for _ in 0..count {
            replies.push(self.reply().await?);
        }
        Ok(replies)
    }

    /// Sends a command for each key, in one pipeline. The key stands between the two parts. Replies may be errors.
    pub(super) async fn try_each(
        &mut self,
        [command, options]: [&[&[u8]]; 2],
        keys: &[Bytes],
    ) -> Result<Vec<Reply>, Error> {
        let mut words = [command, &[b""], options].concat();
        for key in keys {
            words[command.len()] = key;
            self.wire.queue(&words);
        }
        self.replies(keys.len()).await
    }

    /// As [`Self::try_each`], but fails if a command is refused.
    pub(super) async fn ask_each(
        &mut self,
        words: [&[&[u8]]; 2],
        keys: &[Bytes],
    ) -> Result<Vec<Reply>, Error> {
        let replies = self.try_each(words, keys).await?;
        match replies.iter().find(|reply| matches!(reply, Reply::Error(_))).and_then(Reply::text) {
            Some(text) => Err(self.refused(words[0][0], text)),
            None => Ok(replies),
        }
    }

    pub(super) async fn select(&mut self, database: u32) -> Result<(), Error> {
        if database != self.database {
            self.ask(&[b"SELECT", database.to_string().as_bytes()]).await.map_err(|error| {
                error.map(|text| format!("the snapshot has keys in database {database}, but {text}"))
            })?;
            self.database = database;
        }
        Ok(())
    }

    pub(super) async fn info(&mut self, section: &str) -> Result<Node, Error> {
        let reply = self.ask(&[b"INFO", section.as_bytes()]).await?;
        Ok(Node::new(&self.name, &reply))
    }

    /// The databases that have keys.
    pub(super) async fn databases(&mut self) -> Result<Vec<u32>, Error> {
        Ok(self.info("keyspace").await?.details().databases.into_keys().collect())
    }

    /// `None` if the server lacks the directive, or refuses CONFIG.
    pub(super) async fn setting(&mut self, name: &str) -> Result<Option<String>, Error> {
        let reply = self.try_ask(&[b"CONFIG", b"GET", name.as_bytes()]).await?;
        Ok(field(&reply, name).text().map(str::to_owned))
    }

    /// Its refusal to send a snapshot. Without arguments, neither command starts a replication.
    /// Only ACL DRYRUN shows the right to PSYNC.
    pub(super) async fn refusal_of_snapshot(&mut self) -> Result<Option<String>, Error> {
        for command in [&b"replconf"[..], b"psync"] {
            let reply = self.try_ask(&[command]).await?;
            if is_denied(&reply) {
                return Ok(reply.text().map(|text| text.trim().to_owned()));
            }
        }
        let Some(user) = bytes(&self.try_ask(&[b"ACL", b"WHOAMI"]).await?) else { return Ok(None) };
        let reply = self.try_ask(&[b"ACL", b"DRYRUN", &user, b"psync", b"?", b"-1"]).await?;
        Ok(reply.text().filter(|text| text.contains("'psync'") && bytes(&reply).is_some()).map(str::to_owned))
    }

    /// After UNLINK, memory counts for `maxmemory` until a thread has freed it. Waits up to ten seconds for that.
    pub(super) async fn wait_until_freed(&mut self) -> Result<(), Error> {
        let since = Instant::now();
        while since.elapsed() < Duration::from_secs(10) {
            let node = self.info("memory").await?;
            let pending = node.info.lines().find_map(|line| line.strip_prefix("lazyfree_pending_objects:"));
            if node.memory_limit().is_none() || pending.is_none_or(|count| count == "0") {
                break;
            }
            sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }

    /// The next keys of the selected database. `cursor` is `None` after the last.
    pub(super) async fn scan(
        &mut self,
        cursor: &mut Option<Bytes>,
        pattern: Option<&[u8]>,
    ) -> Result<Vec<Bytes>, Error> {
        let at = cursor.take().unwrap_or_default();
        let reply = self.ask(&[b"SCAN", &at, b"COUNT", PAGE, b"MATCH", pattern.unwrap_or(b"*")]).await?;
        let Some([Reply::Bulk(next), keys]) = reply.elements() else {
            return Err(Error::Failed(format!("{} gave no valid reply to SCAN", self.name)));
        };
        *cursor = Some(next.clone()).filter(|next| next != "0");
        Ok(words(keys))
    }
}

pub(super) fn bytes(reply: &Reply) -> Option<Bytes> {
    if let Reply::Bulk(bytes) = reply { Some(bytes.clone()) } else { None }
}

pub(super) fn number(reply: &Reply) -> u64 {
    if let Reply::Int(number) = reply { u64::try_from(*number).unwrap_or(0) } else { 0 }
}

fn parse_head(line: &[u8]) -> Option<Head> {
    let (&kind, rest) = line.strip_suffix(b"\r")?.split_first()?;
    let text = || String::from_utf8_lossy(rest).replace('\r', " ").into();
    Some(Head::Whole(match (kind, rest) {
        (b'+', b"OK") => Reply::OK,
        (b'+', _) => Reply::Simple(text()),
        (b'-', _) => Reply::Error(text()),
        (b':', _) => Reply::Int(str::from_utf8(rest).ok()?.parse().ok()?),
        (b'$', b"-1") => Reply::Nil,
        (b'*', b"-1") => Reply::NilArray,
        (b'$' | b'*', _) => return Some(Head::Length(kind, str::from_utf8(rest).ok()?.parse().ok()?)),
        _ => return None,
    }))
}

pub(super) fn items(reply: &Reply) -> &[Reply] {
    reply.elements().unwrap_or_default()
}

pub(super) fn words(reply: &Reply) -> Vec<Bytes> {
    items(reply).iter().filter_map(bytes).collect()
}

/// A value in a list of names and values; nil if it is missing.
pub(super) fn field<'a>(reply: &'a Reply, name: &str) -> &'a Reply {
    let mut pairs = items(reply).chunks_exact(2);
    pairs
        .find(|pair| matches!(&pair[0], Reply::Bulk(word) if word == name))
        .map_or(&Reply::Nil, |pair| &pair[1])
}

/// Whether the server lacks the command, or the user the right.
pub(super) fn is_denied(reply: &Reply) -> bool {
    let Reply::Error(text) = reply else { return false };
    let kind = Refusal::of(text);
    kind.is_unknown() || kind == Refusal::MissingRight
}

/// The start of a key, for a message.
pub(super) fn quoted(key: &[u8]) -> String {
    format!("'{}'", key[..key.len().min(100)].escape_ascii())
}
