//! The server that keys are copied from. It gets no write, and may refuse DUMP, MEMORY, CONFIG and INFO.

pub(crate) mod room;
pub(crate) mod usage;

use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use self::room::{Obstacle, Pager, Room};
use self::usage::Usage;
use crate::node::Node;
use crate::peer::{Peer, is_denied, number, quoted};
use crate::protocol::resp::Reply;
use crate::{Error, millis, now};

/// Bytes of memory above which a collection is sent in pieces. A server builds this much in a few milliseconds.
pub(crate) const LARGE: u64 = 512 << 10;
/// The same for a string, which a server only copies.
const LARGE_STRING: u64 = 8 << 20;
/// The assumed bytes of an element if the server refuses MEMORY.
const ELEMENT_BYTES: u64 = 512;
/// How much larger the elements of a compressed list can be than its memory.
const LIST_COMPRESSION: u64 = 64;
/// The bytes of an element that are feared instead, if the server has clients and a memory limit.
const FEARED_ELEMENT_BYTES: u64 = 32 << 10;
/// The elements that one pipeline makes a live server measure. A key with more is large in any case.
const MOST_SAMPLES: u64 = 32768;
/// How old the INFO of a live server may be before a request for values.
const WATCH_PERIOD: Duration = Duration::from_millis(10);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    String,
    List,
    Set,
    SortedSet,
    Hash,
    Stream,
    /// Only RESTORE can write it.
    Other(String),
}

impl Kind {
    fn parse(name: &str) -> Option<Self> {
        Some(match name {
            "none" => return None,
            "string" => Self::String,
            "list" => Self::List,
            "set" => Self::Set,
            "zset" => Self::SortedSet,
            "hash" => Self::Hash,
            "stream" => Self::Stream,
            other => Self::Other(other.to_owned()),
        })
    }

    pub(super) const fn length_command(&self) -> &'static [u8] {
        match self {
            Self::String => b"STRLEN",
            Self::List => b"LLEN",
            Self::Set => b"SCARD",
            Self::SortedSet => b"ZCARD",
            Self::Hash => b"HLEN",
            Self::Stream => b"XLEN",
            Self::Other(_) => b"EXISTS",
        }
    }

    pub(crate) const fn has_commands(&self) -> bool {
        !matches!(self, Self::Other(_))
    }
}

/// What is known of a key before its value is read.
#[derive(Debug)]
pub(crate) struct Key {
    pub(crate) name: Bytes,
    pub(crate) kind: Kind,
    /// Bytes of memory.
    pub(crate) memory: u64,
    /// Bytes without compression. The size of a DUMP says little about the work that it causes.
    pub(super) weight: u64,
    /// Milliseconds since 1970.
    pub(crate) expiry: Option<u64>,
    pub(super) usage: Option<(Usage, u64)>,
    /// The greatest weight that its server should send at once.
    most_at_once: u64,
}

impl Key {
    /// `longest_word` is the limit of the target.
    pub(crate) fn is_large(&self, longest_word: u64) -> bool {
        let most = if self.kind == Kind::String { LARGE_STRING.min(longest_word / 2) } else { LARGE };
        self.weight > most.min(self.most_at_once)
    }
}

pub(crate) struct Reader {
    pub(crate) peer: Peer,
    /// Clients use the server, so no command may take long, and keys change.
    pub(super) is_live: bool,
    pub(super) refuses_dump: bool,
    refuses_memory: bool,
    refuses_expiry_time: bool,
    compresses_lists: bool,
    /// The server counts a read of this connection as an access to the key.
    pub(crate) touches_keys: bool,
    /// What the copies of a scratch server's keys get.
    usage: Option<Usage>,
    /// The server's start in seconds since 1970, while it is unknown whether its keys have idle times.
    idle_since: Option<u64>,
    pub(crate) room: Room,
    looked_at: Instant,
    /// The last key that changed while it was read in pieces, and why one request must not read it.
    pub(super) too_large: Option<(Bytes, Obstacle)>,
    /// It is a scratch server, and none of its keys has a TTL.
    has_only_lasting_keys: bool,
}

impl Reader {
    pub(crate) async fn open(mut peer: Peer, is_live: bool) -> Result<Self, Error> {
        let compresses_lists = peer.setting("list-compress-depth").await?.is_some_and(|depth| depth != "0");
        let touches_keys = peer.try_ask(&[b"CLIENT", b"NO-TOUCH", b"ON"]).await? != Reply::OK;
        let (mut room, mut usage, mut idle_since) = (Room::default(), None, None);
        let mut has_only_lasting_keys = false;
        if is_live {
            let ignores = peer.setting("replica-ignore-maxmemory").await?;
            room.ignores_limit_as_replica = ignores.is_none_or(|ignores| ignores == "yes");
        } else {
            // A scratch server has the policy of the target.
            let node = Node::new(&peer.name.clone(), &peer.try_ask(&[b"INFO"]).await?);
            let (needed, uptime) = (Usage::of_policy(&node.info), node.details().uptime_seconds.unwrap_or(0));
            idle_since = needed.is_none().then(|| (millis(now()) / 1000).saturating_sub(uptime));
            has_only_lasting_keys = node.has_only_lasting_keys();
            usage = needed.or(Some(Usage::Idle));
        }
        Ok(Self {
            peer,
            is_live,
            refuses_dump: false,
            refuses_memory: false,
            refuses_expiry_time: false,
            compresses_lists,
            touches_keys,
            usage,
            idle_since,
            room,
            looked_at: Instant::now(),
            too_large: None,
            has_only_lasting_keys,
        })
    }

    /// Reads the INFO of a live server. Fails if it evicts keys, begins to refuse writes, or has no room for a request.
    pub(crate) async fn look(&mut self) -> Result<Node, Error> {
        let reply = self.peer.ask(&[b"INFO"]).await?;
        let node = Node::new(&self.peer.name, &reply);
        self.room.note(&node).map_err(|why| self.stopped(&why))?;
        self.looked_at = Instant::now();
        Ok(node)
    }

    /// Comes before each request for values. No reply may be pending.
    pub(crate) async fn watch(&mut self) -> Result<(), Error> {
        if self.is_live && self.looked_at.elapsed() >= WATCH_PERIOD {
            self.look().await?;
        }
        Ok(())
    }

    fn stopped(&self, why: &str) -> Error {
        Error::Failed(format!(
            "the scan has stopped, because {} {why}. Name a replica in --node, raise maxmemory, or accept that with --allow-evictions",
            self.peer.name
        ))
    }

    /// The error for a key that no attempt has copied, if its size is the cause.
    pub(super) fn refusal_of(&mut self, keys: &[Bytes]) -> Option<Error> {
        let (key, obstacle) = self.too_large.take().filter(|(key, _)| keys.contains(key))?;
        self.room.has_stopped = true;
        let why = match obstacle {
            Obstacle::Memory => "has too little memory below maxmemory to send it at once. Raise maxmemory,",
            Obstacle::Time => "would keep its clients waiting while it sends it at once. Pause its writers,",
        };
        let harm = match obstacle {
            Obstacle::Memory => "evicted keys or refused writes",
            Obstacle::Time => "the delay",
        };
        Some(Error::Failed(format!(
            "the key {} keeps changing, and {} {why} name a replica in --node, or accept {harm} with --allow-evictions",
            quoted(&key),
            self.peer.name
        )))
    }

    /// The pages of a large value with `length` elements. Fails if its average element has no room.
    pub(super) fn pager(&mut self, key: &Key, length: u64) -> Result<Pager, Error> {
        let memory = if self.refuses_memory { 0 } else { key.memory };
        let what = format!("one element of the key {}", quoted(&key.name));
        self.room.check(memory / length.max(1), &what).map_err(|why| self.stopped(&why))?;
        let overhead = match key.kind {
            Kind::List | Kind::String => 4,
            Kind::Stream => 16,
            Kind::Set | Kind::SortedSet | Kind::Hash | Kind::Other(_) => 96,
        };
        Ok(Pager::new(memory, length, overhead))
    }

    /// `None` for each key that doesn't exist. The keys of a live server get no expiry yet.
    pub(crate) async fn describe(&mut self, names: &[Bytes]) -> Result<Vec<Option<Key>>, Error> {
        let kinds = self.peer.ask_each([&[b"TYPE"], &[]], names).await?;
        let kinds: Vec<_> = kinds.iter().map(|kind| Kind::parse(kind.text()?)).collect();
        let sizes = self.sizes(names, &kinds).await?;
        let (times, since) = if self.is_live || self.has_only_lasting_keys {
            (vec![Reply::Int(-1); names.len()], 0)
        } else {
            self.expiries(names).await?
        };
        let most_at_once = if self.is_live { self.room.request_bytes() } else { u64::MAX };
        let fears_elements = self.refuses_memory && self.room.has_limit();
        let keys = names.iter().zip(kinds).zip(sizes).zip(times).map(|(((name, kind), memory), time)| {
            let (Some(kind), Reply::Int(time @ -1..)) = (kind, time) else { return None };
            let factor = if self.compresses_lists && kind == Kind::List { LIST_COMPRESSION } else { 1 };
            let is_feared = fears_elements && kind != Kind::String;
            let weight =
                memory.saturating_mul(if is_feared { FEARED_ELEMENT_BYTES / ELEMENT_BYTES } else { factor });
            let expiry = u64::try_from(time).ok().map(|time| since + time);
            Some(Key { name: name.clone(), kind, memory, weight, expiry, usage: None, most_at_once })
        });
        let keys: Vec<_> = keys.collect();
        for key in keys.iter().flatten().filter(|key| self.is_live && !key.kind.has_commands()) {
            // The server holds the payload of DUMP, and its copy in the reply.
            let what = format!("the key {}, which can't be read in pieces,", quoted(&key.name));
            self.room.check(key.memory.saturating_mul(2), &what).map_err(|why| self.stopped(&why))?;
        }
        Ok(keys)
    }

    async fn sizes(&mut self, names: &[Bytes], kinds: &[Option<Kind>]) -> Result<Vec<u64>, Error> {
        let mut sizes = Vec::new();
        let has_collections = kinds.iter().flatten().any(|kind| *kind != Kind::String);
        let lengths =
            if self.is_live && has_collections { self.lengths(names, kinds).await? } else { Vec::new() };
        let samples = if self.is_live { MOST_SAMPLES } else { 0 }.to_string();
        while !self.refuses_memory && sizes.len() < names.len() {
            // Other clients wait for a whole pipeline.
            let (start, mut work) = (sizes.len(), 0);
            let has_time = |index: &usize| {
                let is_string = kinds[*index] == Some(Kind::String);
                work += lengths.get(*index).filter(|_| !is_string).map_or(0, |length| *length);
                *index == start || work <= MOST_SAMPLES
            };
            let part = &names[start..start + (start..names.len()).take_while(has_time).count()];
            let replies =
                self.peer.try_each([&[b"MEMORY", b"USAGE"], &[b"SAMPLES", samples.as_bytes()]], part).await?;
            self.refuses_memory = replies.iter().any(|size| matches!(size, Reply::Error(_)));
            sizes.extend(replies.iter().map(number));
        }
        if !self.refuses_memory {
            return Ok(sizes);
        }
        let lengths = if lengths.is_empty() { self.lengths(names, kinds).await? } else { lengths };
        let unit = |kind: &Option<Kind>| if *kind == Some(Kind::String) { 1 } else { ELEMENT_BYTES };
        Ok(lengths.iter().zip(kinds).map(|(length, kind)| length.saturating_mul(unit(kind))).collect())
    }

    async fn lengths(&mut self, names: &[Bytes], kinds: &[Option<Kind>]) -> Result<Vec<u64>, Error> {
        for (name, kind) in names.iter().zip(kinds) {
            self.peer.wire.queue(&[kind.as_ref().map_or(b"EXISTS", Kind::length_command), name]);
        }
        Ok(self.peer.replies(names.len()).await?.iter().map(number).collect())
    }

    /// The replies, and the time that they count from.
    pub(super) async fn expiries(&mut self, names: &[Bytes]) -> Result<(Vec<Reply>, u64), Error> {
        if !self.refuses_expiry_time {
            let times = self.peer.try_each([&[b"PEXPIRETIME"], &[]], names).await?;
            self.refuses_expiry_time = times.iter().any(|time| !matches!(time, Reply::Int(_)));
            if !self.refuses_expiry_time {
                return Ok((times, 0));
            }
        }
        let since = millis(now());
        Ok((self.peer.ask_each([&[b"PTTL"], &[]], names).await?, since))
    }

    /// False if no field of any hash has a TTL. `hash` is one of the server's keys.
    pub(crate) async fn may_have_field_ttls(&mut self, hash: &[u8]) -> Result<bool, Error> {
        let info = self.peer.try_ask(&[b"INFO", b"keyspace"]).await?;
        let fields =
            info.text().unwrap_or_default().split([',', '\r']).filter_map(|field| field.split_once('='));
        let counts: Vec<_> =
            fields.filter(|(name, _)| ["subexpiry", "keys_with_volatile_items"].contains(name)).collect();
        if !counts.is_empty() {
            return Ok(counts.iter().any(|(_, count)| *count != "0"));
        }
        let reply = self.peer.try_ask(&[b"HPEXPIRETIME", hash, b"FIELDS", b"1", b""]).await?;
        Ok(!is_denied(&reply))
    }

    /// Queues the question for the times at which these fields expire.
    pub(crate) fn queue_field_ttls(&mut self, key: &[u8], fields: &[Bytes]) {
        let count = fields.len().to_string();
        let mut words = vec![b"HPEXPIRETIME", key, b"FIELDS", count.as_bytes()];
        words.extend(fields.iter().map(|field| &field[..]));
        self.peer.wire.queue(&words);
    }

    /// The next reply about a key. `None` if the key has expired or changed since it was described.
    pub(super) async fn value(&mut self) -> Result<Option<Reply>, Error> {
        let reply = self.peer.reply().await?;
        self.checked(reply)
    }

    pub(super) fn checked(&self, reply: Reply) -> Result<Option<Reply>, Error> {
        let Reply::Error(text) = &reply else { return Ok(Some(reply).filter(|reply| *reply != Reply::Nil)) };
        if ["WRONGTYPE", "NOGROUP", "ERR no such key"].iter().any(|start| text.starts_with(start)) {
            Ok(None)
        } else {
            Err(self.peer.refused(b"to read a key", text))
        }
    }

    /// As [`Self::value`], with the request.
    pub(super) async fn ask(&mut self, words: &[&[u8]]) -> Result<Option<Reply>, Error> {
        let reply = self.peer.try_ask(words).await?;
        self.checked(reply)
    }

    /// Sends a request, and returns the length of the array that follows. With a `cursor`, it is a scan. `None` as in
    /// [`Self::value`].
    pub(crate) async fn begin_page(
        &mut self,
        words: &[&[u8]],
        cursor: Option<&mut Bytes>,
    ) -> Result<Option<usize>, Error> {
        self.peer.wire.queue(words);
        self.peer.flush().await?;
        let mut length = self.peer.length(b'*').await?;
        if let Some(cursor) = cursor.filter(|_| length.is_ok()) {
            *cursor = self.peer.word().await?;
            length = self.peer.length(b'*').await?;
        }
        length.map_or_else(|other| self.checked(other).map(|_| None), |length| Ok(Some(length)))
    }
}
