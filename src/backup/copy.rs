//! Copies keys from a scratch server to a running primary, by DUMP and RESTORE. It deletes no key, and changes no role.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::Serialize;

use super::catalog::Catalog;
use super::fleet::{Login, Nodes};
use super::node::Node;
use super::peer::{Peer, bytes, number};
use super::restore::Loader;
use super::scratch::Scratch;
use super::{Error, Screen, Work};
use crate::link::client::Client;
use crate::link::wire::Side;
use crate::protocol::hex::hex;
use crate::protocol::resp::Reply;
use crate::types::explanation::{grouped, size};

/// The values of one pipeline should have this size. The scratch server holds them in memory a second time.
const BATCH_BYTES: usize = 4 << 20;
/// No server refuses a smaller value for its size.
const SMALLEST_LIMIT: usize = 1 << 20;
const CORE_TYPES: [&str; 7] = ["none", "string", "list", "set", "zset", "hash", "stream"];

/// What is copied, and where to.
pub(crate) struct Request {
    pub(crate) nodes: Nodes,
    pub(crate) login: Login,
    /// `None`: all keys, and the functions.
    pub(crate) pattern: Option<Vec<u8>>,
    pub(crate) replace: bool,
}

/// What the user is asked about.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    pub(crate) primary: String,
    /// Keys in the primary.
    pub(crate) present: u64,
    /// Keys of the snapshot that match, and how many of those exist in the primary.
    pub(crate) selected: u64,
    pub(crate) existing: u64,
    pub(crate) libraries: usize,
}

/// What the primary has confirmed.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(crate) struct Copied {
    pub(crate) keys: u64,
    /// Keys that kept their present value.
    pub(crate) existed: u64,
    /// With a pattern, only those that expired during the command.
    pub(crate) expired: u64,
    /// Libraries of functions.
    pub(crate) functions: u64,
}

/// A loaded snapshot and a primary that can take it.
pub(crate) struct Copier<'a> {
    request: &'a Request,
    snapshot: String,
    scratch: Scratch,
    is_before_7: bool,
    from: Peer,
    to: Peer,
    /// The primary before the copy.
    before: Node,
    /// The databases with selected keys.
    databases: Vec<u32>,
    libraries: Vec<Bytes>,
    /// The size of the largest value in the present pipeline.
    largest: usize,
    pub(crate) plan: Plan,
}

fn random_key() -> Vec<u8> {
    format!("vedette:{}", hex(&rand::random::<[u8; 16]>())).into_bytes()
}

impl Request {
    /// The present primary.
    async fn primary(&self) -> Result<(Client, Node), Error> {
        let (client, node) = self.login.examine(&self.nodes.primary().await?).await?;
        match node.wrong_kind().or((!node.is_primary()).then_some("is a replica, and accepts no writes")) {
            Some(why) => Err(Error::Failed(format!("{} {why}", node.address))),
            None => Ok((client, node)),
        }
    }
}

impl<'a> Copier<'a> {
    /// Loads the snapshot, and checks that the primary can take it. Changes nothing there.
    pub(crate) async fn prepare(
        request: &'a Request,
        catalog: &Catalog,
        index: usize,
        loader: &Loader,
        screen: &Screen,
    ) -> Result<Self, Error> {
        let product = request.primary().await?.1.server().product;
        let scratch = loader.load(&catalog.store, &catalog.snapshots[index], Some(&product), screen).await?;
        // Loading takes time, in which the primary may have changed.
        let (client, before) = request.primary().await?;
        let from = Peer::connect(&scratch.client, &scratch.node.address).await?;
        let to = Peer::connect(&client, &before.address).await?;
        let plan =
            Plan { primary: before.address.clone(), present: before.server().keys(), ..Plan::default() };
        let snapshot = catalog.snapshots[index].manifest.name.clone();
        let is_before_7 = scratch.node.server().is_before_7();
        let mut copy = Self {
            request,
            snapshot,
            is_before_7,
            scratch,
            from,
            to,
            before,
            databases: Vec::new(),
            libraries: Vec::new(),
            largest: 0,
            plan,
        };
        copy.check_format().await?;
        copy.survey(screen).await?;
        if request.pattern.is_none() {
            copy.read_the_rest(screen).await?;
        }
        Ok(copy)
    }

    /// Fails if the primary takes no values of the scratch server.
    async fn check_format(&mut self) -> Result<(), Error> {
        let key = random_key();
        self.from.ask(&[b"SET", &key, b""]).await?;
        let reply = self.offer(&key).await?;
        self.from.ask(&[b"DEL", &key]).await?;
        let (own, theirs) = (self.scratch.node.server().program(), self.before.server().program());
        match reply.as_str() {
            text if text.contains("payload version") => Err(Error::Failed(format!(
                "{} runs {theirs}, and can't read the values of the scratch server, {own}; name a program of its \
                 version in --server. If the snapshot is from a newer server, the primary must be upgraded first",
                self.to.name
            ))),
            // A user may have rights only for the keys that are to be copied.
            text if text == "OK" || (text.starts_with("NOPERM") && text.contains("key")) => Ok(()),
            text => Err(self.to.refused(b"RESTORE", text)),
        }
    }

    /// Counts the keys, and checks databases, types and memory.
    async fn survey(&mut self, screen: &Screen) -> Result<(), Error> {
        let (own, theirs) = (self.scratch.node.server(), self.before.server());
        let lacks_module = own.modules.iter().any(|name| !theirs.modules.contains(name));
        let mut types = BTreeSet::from(CORE_TYPES.map(str::to_owned));
        let (limit, mut needed, mut selected_there) = (self.before.number("maxmemory"), 0, 0);
        screen.begin("Comparing", Work::Keys(own.keys()));
        for &database in own.databases.keys() {
            self.from.select(database).await?;
            let mut cursor = Some(Bytes::from_static(b"0"));
            while cursor.is_some() {
                let keys = self.from.scan(&mut cursor, self.request.pattern.as_deref()).await?;
                if keys.is_empty() {
                    continue;
                }
                if self.databases.last() != Some(&database) {
                    self.databases.push(database);
                }
                if std::mem::replace(&mut selected_there, database) != database {
                    self.to.select(database).await?;
                }
                let exist = self.to.ask_each([&[b"EXISTS"], &[]], &keys).await?;
                self.plan.selected += keys.len() as u64;
                self.plan.existing += exist.iter().map(number).sum::<u64>();
                if lacks_module {
                    self.check_types(&keys, &mut types).await?;
                }
                if limit > 0 {
                    needed += self.growth(&keys, &exist).await?;
                }
                screen.advance(keys.len() as u64);
            }
        }
        let free = limit.saturating_sub(
            self.before.number("used_memory").saturating_sub(self.before.number("mem_not_counted_for_evict")),
        );
        if needed > free {
            return Err(Error::Failed(format!(
                "the keys need about {} of memory, but {} has only {} below its maxmemory, and would evict keys or \
                 refuse writes; raise maxmemory, or select fewer keys with --keys",
                size(needed),
                self.to.name,
                size(free)
            )));
        }
        Ok(())
    }

    /// The memory that these keys add to the primary.
    async fn growth(&mut self, keys: &[Bytes], exist: &[Reply]) -> Result<u64, Error> {
        // By default five elements stand for all.
        let usage: [&[&[u8]]; 2] = [&[b"MEMORY", b"USAGE"], &[b"SAMPLES", b"0"]];
        let sizes = self.from.ask_each(usage, keys).await?;
        let mut present = vec![Reply::Nil; keys.len()];
        if self.request.replace {
            present = self.to.ask_each(usage, keys).await?;
        }
        let written = sizes
            .iter()
            .zip(&present)
            .zip(exist)
            .filter(|(_, exists)| self.request.replace || number(exists) == 0);
        Ok(written.map(|((new, old), _)| number(new).saturating_sub(number(old))).sum())
    }

    /// Fails if a key has a type that the primary doesn't know. `known` are the types that it has taken.
    async fn check_types(&mut self, keys: &[Bytes], known: &mut BTreeSet<String>) -> Result<(), Error> {
        let types = self.from.ask_each([&[b"TYPE"], &[]], keys).await?;
        for (key, kind) in keys.iter().zip(&types).filter_map(|(key, kind)| Some((key, kind.text()?))) {
            if known.insert(kind.to_owned()) && self.offer(key).await?.contains("Bad data format") {
                let (primary, key) = (&self.to.name, key[..key.len().min(100)].escape_ascii());
                return Err(Error::Failed(format!(
                    "{primary} lacks the module for the type {kind} of the key '{key}'"
                )));
            }
        }
        Ok(())
    }

    /// Sends the value of a key under a random name, and as one that has expired. The primary reads it and stores
    /// nothing. Returns its reply.
    async fn offer(&mut self, key: &[u8]) -> Result<String, Error> {
        self.from.wire.queue(&[b"DUMP", key]);
        self.from.flush().await?;
        if self.relay([&[b"RESTORE", &random_key(), b"1"], &[b"ABSTTL"]]).await?.is_none() {
            return Ok("OK".to_owned());
        }
        self.to.flush().await?;
        Ok(self.to.reply().await?.text().unwrap_or_default().to_owned())
    }

    /// Passes the next reply to DUMP on, between these words. Returns its size; `None` if the key has expired.
    async fn relay(&mut self, words: [&[&[u8]]; 2]) -> Result<Option<usize>, Error> {
        let Some(length) = self.from.wire.length().await.map_err(|error| self.from.broken(&error))? else {
            return Ok(None);
        };
        self.largest = self.largest.max(length);
        match self.to.wire.relay(words, &mut self.from.wire, length).await {
            Ok(()) => Ok(Some(length)),
            Err(Side::Reading(error)) => Err(self.from.broken(&error)),
            Err(Side::Writing(error)) => Err(self.to.broken(&error)),
        }
    }

    /// Reads what a snapshot has besides keys.
    async fn read_the_rest(&mut self, screen: &Screen) -> Result<(), Error> {
        if self.is_before_7 {
            return Ok(());
        }
        let listed = self.from.ask(&[b"FUNCTION", b"LIST", b"WITHCODE"]).await?;
        let code = |library: &Reply| {
            let mut fields = library.elements()?.chunks_exact(2);
            bytes(&fields.find(|pair| pair[0].text() == Some("library_code"))?[1])
        };
        self.libraries = listed.elements().unwrap_or_default().iter().filter_map(code).collect();
        self.plan.libraries = self.libraries.len();
        let indexes = self.from.try_ask(&[b"FT._LIST"]).await?;
        for index in indexes.elements().unwrap_or_default().iter().filter_map(Reply::text) {
            screen.note(&format!("The search index '{index}' isn't copied: create it with FT.CREATE."));
        }
        Ok(())
    }

    /// Copies. `copied` is also right after an error.
    pub(crate) async fn run(mut self, copied: &mut Copied, screen: &Screen) -> Result<(), Error> {
        screen.begin(&format!("Copying to {}", self.to.name), Work::Keys(self.plan.selected));
        copied.expired = if self.request.pattern.is_none() { self.scratch.expired() } else { 0 };
        // The server may have closed the connection while the user was asked.
        let (client, present) = self.request.primary().await?;
        self.check_unchanged(&present)?;
        self.to = Peer::connect(&client, &present.address).await?;
        self.before = present;
        let copy = async {
            self.copy_all(copied, screen).await?;
            self.check_unchanged(&self.request.primary().await?.1)
        };
        let result = copy.await;
        // A later snapshot may be one of the half restored group.
        let (keys, name) = (grouped(copied.keys), &self.snapshot);
        let advice = format!("at least {keys} keys were copied; repeat the command with --snapshot {name}");
        result.map_err(|error| error.map(|text| format!("{text}; {advice}")))
    }

    /// Fails as soon as the copy costs the primary a key.
    async fn check_evictions(&mut self) -> Result<(), Error> {
        if self.before.number("maxmemory") == 0 {
            return Ok(());
        }
        let present = Node::new(&self.to.name.clone(), &self.to.ask(&[b"INFO", b"stats"]).await?);
        match present.number("evicted_keys").saturating_sub(self.before.number("evicted_keys")) {
            0 => Ok(()),
            _ => Err(Error::Failed(format!(
                "{} has reached its maxmemory and evicts keys: raise it",
                present.address
            ))),
        }
    }

    fn check_unchanged(&self, present: &Node) -> Result<(), Error> {
        if present.text("run_id") == self.before.text("run_id") {
            return Ok(());
        }
        Err(Error::Failed(format!("{} has restarted, or is no longer the primary", self.before.address)))
    }

    async fn copy_all(&mut self, copied: &mut Copied, screen: &Screen) -> Result<(), Error> {
        let (mut batch, mut seen) = (8, 0);
        for database in self.databases.clone() {
            self.from.select(database).await?;
            if database != 0 {
                self.to.select(database).await?;
            }
            let mut cursor = Some(Bytes::from_static(b"0"));
            while cursor.is_some() {
                let keys = self.from.scan(&mut cursor, self.request.pattern.as_deref()).await?;
                let mut rest = &keys[..];
                while !rest.is_empty() {
                    let now;
                    (now, rest) = rest.split_at(rest.len().min(batch));
                    let bytes = self.copy_keys(now, copied).await?;
                    self.check_evictions().await?;
                    batch = (now.len() * BATCH_BYTES / bytes.max(1)).clamp(1, (batch * 2).min(1024));
                    screen.advance(now.len() as u64);
                }
                seen += keys.len() as u64;
            }
        }
        copied.expired += self.plan.selected.saturating_sub(seen);
        for code in self.libraries.clone() {
            let mode: &[&[u8]] = if self.request.replace { &[b"REPLACE"] } else { &[] };
            let reply = self.to.try_ask(&[&[&b"FUNCTION"[..], b"LOAD"], mode, &[&code]].concat()).await?;
            let Reply::Error(text) = &reply else {
                copied.functions += 1;
                continue;
            };
            if !(text.contains("Library") && text.contains("already exists")) {
                return Err(self.to.refused(b"FUNCTION LOAD", text));
            }
        }
        Ok(())
    }

    /// As [`Self::pipeline`]. A server closes the connection if a value is too large, and doesn't say why.
    async fn copy_keys(&mut self, keys: &[Bytes], copied: &mut Copied) -> Result<usize, Error> {
        self.largest = 0;
        self.pipeline(keys, copied).await.map_err(|error| {
            let limits = "raise the primary's proto-max-bulk-len and client-query-buffer-limit above that";
            let hint = format!("; a value has {}: if this repeats, {limits}", size(self.largest as u64));
            error.map(|text| if self.largest >= SMALLEST_LIMIT { text + &hint } else { text })
        })
    }

    /// One pipeline. No value is held as a whole. Returns the size of the values.
    async fn pipeline(&mut self, keys: &[Bytes], copied: &mut Copied) -> Result<usize, Error> {
        // An older server tells only the time that is left. It runs on this machine's clock.
        let (command, since): (&[u8], u64) =
            if self.is_before_7 { (b"PTTL", super::millis(super::now())) } else { (b"PEXPIRETIME", 0) };
        for key in keys {
            self.from.wire.queue(&[command, key]);
            self.from.wire.queue(&[b"DUMP", key]);
        }
        self.from.flush().await?;
        let options: &[&[u8]] = if self.request.replace { &[b"ABSTTL", b"REPLACE"] } else { &[b"ABSTTL"] };
        let (mut sent, mut bytes) = (Vec::new(), 0);
        for key in keys {
            let reply = self.from.reply().await?;
            let Reply::Int(time) = reply else {
                return Err(self.from.refused(command, reply.text().unwrap_or_default()));
            };
            let expiry = u64::try_from(time).map_or(0, |time| since + time).to_string();
            let Some(length) = self.relay([&[b"RESTORE", key, expiry.as_bytes()], options]).await? else {
                copied.expired += 1;
                continue;
            };
            sent.push(key);
            bytes += length;
        }
        self.to.flush().await?;
        let mut refusal = None;
        for key in sent {
            match self.to.reply().await?.text().unwrap_or_default() {
                "OK" => copied.keys += 1,
                text if text.starts_with("BUSYKEY") => copied.existed += 1,
                text => drop(refusal.get_or_insert_with(|| {
                    self.to.refused(&[b"the key '", &key[..key.len().min(100)], b"'"].concat(), text)
                })),
            }
        }
        refusal.map_or(Ok(bytes), Err)
    }
}
