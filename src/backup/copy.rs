//! Copies the keys of a snapshot to running primaries. It deletes no key, and changes no role.
//!
//! One scratch server runs at a time. So each shard of a cluster's snapshot is loaded twice: all are checked before the
//! first key is written.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use bytes::Bytes;
use serde::Serialize;

use super::catalog::{Catalog, Snapshot};
use super::fleet::{Login, Nodes};
use super::peer::{Peer, bytes, number};
use super::restore::Loader;
use super::scratch::Scratch;
use super::store::Store;
use super::targets::Targets;
use super::transfer::Transfer;
use super::{Error, Screen, Work};
use crate::protocol::cluster::Slots;
use crate::protocol::resp::Reply;
use crate::types::explanation::{grouped, size};

/// The values of one pipeline should have this size. The scratch server holds them in memory a second time.
const BATCH_BYTES: usize = 4 << 20;
const CORE_TYPES: [&str; 7] = ["none", "string", "list", "set", "zset", "hash", "stream"];

/// What is copied, and where to.
pub struct Request {
    pub nodes: Nodes,
    pub login: Login,
    /// `None`: all keys, and the functions.
    pub pattern: Option<Vec<u8>>,
    pub replace: bool,
}

/// What the user is asked about.
#[derive(Debug, Default)]
pub struct Plan {
    /// Or a node of the cluster.
    pub primary: String,
    pub is_cluster: bool,
    /// Keys in the primary, or in the cluster.
    pub present: u64,
    /// Keys of the snapshot that match, and how many of those exist in the primary.
    pub selected: u64,
    pub existing: u64,
    pub libraries: usize,
}

/// What the primary has confirmed.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Copied {
    pub keys: u64,
    /// Keys that kept their present value.
    pub existed: u64,
    /// With a pattern, only those that expired during the command.
    pub expired: u64,
    /// Libraries of functions.
    pub functions: u64,
}

/// A snapshot, and primaries that can take it.
pub struct Copier<'a> {
    request: &'a Request,
    loader: &'a Loader,
    store: &'a Store,
    /// The options that select the same data again.
    options: String,
    targets: Targets,
    parts: Vec<Part>,
    /// The scratch server of the last part.
    loaded: Option<Scratch>,
    /// The code of each library of functions, by its name.
    libraries: BTreeMap<String, Bytes>,
    /// Keys that had expired when their part was first loaded.
    expired: u64,
    pub plan: Plan,
}

/// An RDB file with selected keys.
struct Part {
    snapshot: Snapshot,
    slots: Slots,
    /// The databases with selected keys.
    databases: Vec<u32>,
}

/// The connections to a scratch server and to each primary.
struct Links {
    from: Peer,
    /// With the selected database.
    to: Vec<(Peer, u32)>,
    is_before_7: bool,
    replace: bool,
}

impl Links {
    async fn open(scratch: &Scratch, targets: &Targets, request: &Request) -> Result<Self, Error> {
        Ok(Self {
            from: Peer::connect(&scratch.client, &scratch.node.address).await?,
            to: targets.connect().await?.into_iter().map(|peer| (peer, 0)).collect(),
            is_before_7: scratch.node.server().is_before_7(),
            replace: request.replace,
        })
    }

    /// The way into this database of one of the primaries.
    async fn transfer<'a>(
        &'a mut self,
        targets: &'a Targets,
        index: usize,
        database: u32,
    ) -> Result<Transfer<'a>, Error> {
        if targets.is_cluster && database != 0 {
            return Err(Error::Failed(format!(
                "the snapshot has keys in database {database}, but only database 0 can be copied to a cluster; \
                 select keys of that database with --keys, or copy to a single server"
            )));
        }
        let (to, selected) = &mut self.to[index];
        if mem::replace(selected, database) != database {
            to.select(database).await?;
        }
        let (target, replace, is_before_7) = (&targets.primaries[index], self.replace, self.is_before_7);
        Ok(Transfer { from: &mut self.from, to, target, replace, is_before_7, largest: 0 })
    }
}

impl Request {
    async fn targets(&self, screen: &Screen) -> Result<Targets, Error> {
        Targets::find(&self.nodes, &self.login, &**screen).await
    }
}

impl<'a> Copier<'a> {
    /// Loads the snapshot, and checks that the primaries can take it. Changes nothing there.
    pub async fn prepare(
        request: &'a Request,
        catalog: &'a Catalog,
        index: usize,
        loader: &'a Loader,
        screen: &Screen,
    ) -> Result<Self, Error> {
        let whole = &catalog.snapshots[index];
        let mut copy = Self {
            request,
            loader,
            store: &catalog.store,
            options: whole
                .replays
                .first()
                .map_or_else(|| format!("--snapshot {}", whole.manifest.name), |one| one.options.clone()),
            targets: request.targets(screen).await?,
            parts: Vec::new(),
            loaded: None,
            libraries: BTreeMap::new(),
            expired: 0,
            plan: Plan::default(),
        };
        let (slots, mut needed) = (whole.manifest.slots().map_err(Error::Damaged)?, Vec::new());
        for (number, (snapshot, slots)) in whole.parts().into_iter().zip(slots).enumerate() {
            copy.loaded = None;
            let scratch = copy.load(&snapshot, screen).await?;
            if number == 0 {
                // Loading takes time, in which a primary may have changed.
                copy.targets = request.targets(screen).await?;
                needed = vec![0; copy.targets.primaries.len()];
            }
            let mut links = Links::open(&scratch, &copy.targets, request).await?;
            for index in 0..needed.len() {
                links.transfer(&copy.targets, index, 0).await?.check_format(&scratch.node).await?;
            }
            let earlier = copy.plan.selected;
            let databases = copy.survey(&scratch, &mut links, &slots, &mut needed, screen).await?;
            if request.pattern.is_none() {
                // During a replay no key expires.
                let uncounted = scratch.node.server().keys().saturating_sub(copy.plan.selected - earlier);
                copy.expired += if snapshot.replays.is_empty() { scratch.expired() } else { uncounted };
                copy.read_the_rest(&mut links, screen).await?;
            }
            if !databases.is_empty() {
                copy.parts.push(Part { snapshot, slots, databases });
                copy.loaded = Some(scratch);
            }
        }
        copy.check_memory(&needed)?;
        copy.plan.primary.clone_from(&copy.targets.address);
        copy.plan.is_cluster = copy.targets.is_cluster;
        copy.plan.present = copy.targets.primaries.iter().map(|one| one.before.server().keys()).sum();
        copy.plan.libraries = copy.libraries.len();
        Ok(copy)
    }

    async fn load(&self, part: &Snapshot, screen: &Screen) -> Result<Scratch, Error> {
        let product = self.targets.primaries.first().map(|first| first.before.server().product);
        self.loader.load(self.store, part, product.as_deref(), screen).await
    }

    /// Counts the keys, checks databases and types, and adds to the memory that each primary `needed`. Returns the
    /// databases with selected keys.
    async fn survey(
        &mut self,
        scratch: &Scratch,
        links: &mut Links,
        slots: &Slots,
        needed: &mut [u64],
        screen: &Screen,
    ) -> Result<Vec<u32>, Error> {
        let (own, mut databases) = (scratch.node.server(), Vec::new());
        // For each primary: its limit, and if it lacks a module, the types that it is known to take.
        let mut checks = Vec::new();
        for target in &self.targets.primaries {
            let modules = target.before.server().modules;
            let lacks_module = own.modules.iter().any(|name| !modules.contains(name));
            let types = lacks_module.then(|| BTreeSet::from(CORE_TYPES.map(str::to_owned)));
            checks.push((target.before.memory_limit(), types));
        }
        screen.begin("Comparing", Work::Keys(own.keys()));
        for &database in own.databases.keys() {
            links.from.select(database).await?;
            let mut cursor = Some(Bytes::from_static(b"0"));
            while cursor.is_some() {
                let keys = links.from.scan(&mut cursor, self.request.pattern.as_deref()).await?;
                let routed = self.targets.route(keys, slots);
                for (index, keys) in routed.iter().enumerate().filter(|(_, keys)| !keys.is_empty()) {
                    if databases.last() != Some(&database) {
                        databases.push(database);
                    }
                    let mut transfer = links.transfer(&self.targets, index, database).await?;
                    let exist = transfer.to.ask_each([&[b"EXISTS"], &[]], keys).await?;
                    self.plan.selected += keys.len() as u64;
                    self.plan.existing += exist.iter().map(number).sum::<u64>();
                    let (limit, types) = &mut checks[index];
                    if let Some(types) = types {
                        transfer.check_types(keys, types).await?;
                    }
                    if limit.is_some() {
                        needed[index] += transfer.growth(keys, &exist).await?;
                    }
                    screen.advance(keys.len() as u64);
                }
            }
        }
        Ok(databases)
    }

    fn check_memory(&self, needed: &[u64]) -> Result<(), Error> {
        for (node, &needed) in self.targets.primaries.iter().map(|target| &target.before).zip(needed) {
            let Some(limit) = node.memory_limit() else { continue };
            // If the use is unknown, the limit is still an upper bound.
            let free = node.details().counted_bytes().map_or(limit, |used| limit.saturating_sub(used));
            if needed > free {
                return Err(Error::Failed(format!(
                    "the keys need about {} of memory, but {} has only {} below its maxmemory, and would evict keys or \
                     refuse writes; raise maxmemory, or select fewer keys with --keys",
                    size(needed),
                    node.address,
                    size(free)
                )));
            }
        }
        Ok(())
    }

    /// Reads what a snapshot has besides keys.
    async fn read_the_rest(&mut self, links: &mut Links, screen: &Screen) -> Result<(), Error> {
        if links.is_before_7 {
            return Ok(());
        }
        let listed = links.from.ask(&[b"FUNCTION", b"LIST", b"WITHCODE"]).await?;
        let named = |library: &Reply| {
            let mut fields = library.elements()?.chunks_exact(2);
            let code = bytes(&fields.find(|pair| pair[0].text() == Some("library_code"))?[1])?;
            Some((library.field("library_name")?.to_owned(), code))
        };
        for (name, code) in listed.elements().unwrap_or_default().iter().filter_map(named) {
            if *self.libraries.entry(name.clone()).or_insert_with(|| code.clone()) != code {
                screen
                    .note(&format!("The shards have different libraries '{name}': the first one is copied."));
            }
        }
        let indexes = links.from.try_ask(&[b"FT._LIST"]).await?;
        for index in indexes.elements().unwrap_or_default().iter().filter_map(Reply::text) {
            screen.note(&format!("The search index '{index}' isn't copied: create it with FT.CREATE."));
        }
        Ok(())
    }

    /// Copies. `copied` is also right after an error.
    pub async fn run(mut self, copied: &mut Copied, screen: &Screen) -> Result<(), Error> {
        copied.expired = self.expired;
        // The user may have taken long to answer.
        let present = self.request.targets(screen).await?;
        self.targets.check_unchanged(&present)?;
        self.targets = present;
        let copy = async {
            let mut seen = 0;
            // The last part is still loaded.
            while let Some(part) = self.parts.pop() {
                let scratch = match self.loaded.take() {
                    Some(scratch) => scratch,
                    None => self.load(&part.snapshot, screen).await?,
                };
                let left = self.plan.selected.saturating_sub(seen);
                screen.begin(&format!("Copying to {}", self.targets.address), Work::Keys(left));
                seen += self.copy_part(&part, &scratch, copied, screen).await?;
            }
            copied.expired += self.plan.selected.saturating_sub(seen);
            self.copy_libraries(copied).await?;
            self.targets.check_unchanged(&self.request.targets(screen).await?)
        };
        let result = copy.await;
        // A later snapshot may be one of the half restored group.
        let (keys, options) = (grouped(copied.keys), &self.options);
        let advice = format!("at least {keys} keys were copied; repeat the command with {options}");
        result.map_err(|error| error.map(|text| format!("{text}; {advice}")))
    }

    /// Returns the number of selected keys that the scratch server still had.
    async fn copy_part(
        &self,
        part: &Part,
        scratch: &Scratch,
        copied: &mut Copied,
        screen: &Screen,
    ) -> Result<u64, Error> {
        let mut links = Links::open(scratch, &self.targets, self.request).await?;
        let (mut batch, mut seen) = (8, 0);
        for &database in &part.databases {
            links.from.select(database).await?;
            let mut cursor = Some(Bytes::from_static(b"0"));
            while cursor.is_some() {
                let keys = links.from.scan(&mut cursor, self.request.pattern.as_deref()).await?;
                for (index, keys) in self.targets.route(keys, &part.slots).iter().enumerate() {
                    let mut transfer = links.transfer(&self.targets, index, database).await?;
                    let mut rest = &keys[..];
                    while !rest.is_empty() {
                        let now;
                        (now, rest) = rest.split_at(rest.len().min(batch));
                        let bytes = transfer.copy_keys(now, copied).await?;
                        transfer.check_evictions().await?;
                        batch = (now.len() * BATCH_BYTES / bytes.max(1)).clamp(1, (batch * 2).min(1024));
                        screen.advance(now.len() as u64);
                    }
                    seen += keys.len() as u64;
                }
            }
        }
        Ok(seen)
    }

    /// Each primary of a cluster needs all libraries.
    async fn copy_libraries(&self, copied: &mut Copied) -> Result<(), Error> {
        let mut primaries =
            if self.libraries.is_empty() { Vec::new() } else { self.targets.connect().await? };
        let mode: &[&[u8]] = if self.request.replace { &[b"REPLACE"] } else { &[] };
        for code in self.libraries.values() {
            let mut is_new = false;
            for to in &mut primaries {
                let reply = to.try_ask(&[&[&b"FUNCTION"[..], b"LOAD"], mode, &[code]].concat()).await?;
                let Reply::Error(text) = &reply else {
                    is_new = true;
                    continue;
                };
                if !(text.contains("Library") && text.contains("already exists")) {
                    return Err(to.refused(b"FUNCTION LOAD", text));
                }
            }
            copied.functions += u64::from(is_new);
        }
        Ok(())
    }
}
