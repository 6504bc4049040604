//! Brings a snapshot into a folder, or into a scratch server.

use std::io::{Read, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::catalog::{Catalog, Snapshot};
use super::codec::{self, Expected};
use super::folder::{self, Output};
pub use super::folder::{Folder, Opened};
use super::format::{Manifest, Server};
use super::keys::Identities;
use super::layout::Owner;
use super::rdb::{self, Rdb};
use super::scratch::{self, Program, Scratch};
use super::source::{Origin, Source};
use super::store::Store;
use super::{Error, Screen, Work, blocking, pipe};
use crate::link;
use crate::types::explanation::size;

/// What it takes to open a snapshot.
pub struct Loader {
    pub identities: Arc<Identities>,
    pub program: Program,
}

/// Opens the data object of a snapshot.
pub(super) async fn open(
    store: &Store,
    snapshot: &Snapshot,
) -> Result<(Expected, Box<dyn Read + Send>), Error> {
    if let Some(why) = snapshot.bad_data.values().next() {
        return Err(Error::Damaged(why.clone()));
    }
    let (manifest, object) = (&snapshot.manifest, snapshot.manifest.data_object());
    let expected = Expected {
        object: store.locate(&object),
        stored: manifest.stored.clone(),
        rdb: Rdb { magic: manifest.rdb_magic.clone(), bytes: manifest.rdb_bytes },
        is_encrypted: !manifest.recipients.is_empty(),
    };
    Ok((expected, store.download(&object).await?))
}

impl Loader {
    /// Writes the files for a new server. `part` is the number of a shard, and 0 outside a cluster. The manifest describes
    /// what was written.
    pub async fn write_files(
        &self,
        catalog: &Catalog,
        (index, part): (usize, usize),
        folder: Folder,
        screen: &Screen,
    ) -> Result<Manifest, Error> {
        let snapshot = catalog.snapshots[index].parts().swap_remove(part);
        let manifest = &snapshot.manifest;
        self.check_key(manifest)?;
        if !snapshot.replays.is_empty() {
            let scratch = self.load(&catalog.store, &snapshot, None, screen).await?;
            screen.begin("Saving", Work::Bytes(None));
            let (Rdb { magic: rdb_magic, bytes: rdb_bytes }, output) =
                export(&scratch, async |reader| receive(reader, &folder, screen).await).await?;
            let server = scratch.node.server();
            drop(scratch);
            self.check_server(&rdb_magic, &server).await?;
            self.publish(folder, output, None, &server, screen).await?;
            return Ok(Manifest { rdb_magic, rdb_bytes, server, ..snapshot.manifest });
        }
        let doubtful = self.check_server(&manifest.rdb_magic, &manifest.server).await?;
        let output =
            self.unpack(&catalog.store, &snapshot, folder.create(Some(manifest.rdb_bytes))?, screen).await?;
        self.publish(folder, output, doubtful, &manifest.server, screen).await.map(|()| snapshot.manifest)
    }

    /// Checks the key and the server as [`Self::write_files`] does, without reading the data.
    pub async fn check(&self, manifest: &Manifest) -> Result<(), Error> {
        self.check_key(manifest)?;
        self.check_server(&manifest.rdb_magic, &manifest.server).await.map(drop)
    }

    /// Writes the files for a new server from a running group. The manifest describes what was received.
    /// `owner` is the primary if the source is a shard.
    pub(super) async fn clone_files(
        &self,
        source: &Source,
        owner: Option<&Owner>,
        folder: Folder,
        screen: &Screen,
    ) -> Result<Manifest, Error> {
        let consume = async |Origin { server, time, replication_id, offset }, reader| {
            screen.begin(&format!("Receiving from {}", server.address), Work::Bytes(None));
            let (Rdb { magic: rdb_magic, bytes: rdb_bytes }, output) =
                receive(reader, &folder, screen).await?;
            Ok((
                Manifest {
                    time,
                    replication_id,
                    offset,
                    rdb_magic,
                    rdb_bytes,
                    server,
                    ..Manifest::default()
                },
                output,
            ))
        };
        let (received, output): (Manifest, Output) = source.receive(screen, consume).await?;
        if let Some(owner) = owner {
            let changed = |why| format!("nothing was restored, because the cluster has changed: {why}");
            owner.confirm(&source.login).await.map_err(|error| error.map(changed))?;
        }
        let doubtful = self.check_server(&received.rdb_magic, &received.server).await?;
        self.publish(folder, output, doubtful, &received.server, screen).await.map(|()| received)
    }

    /// Gives the complete file its names. A `doubtful` program must load it first.
    async fn publish(
        &self,
        folder: Folder,
        output: Output,
        doubtful: Option<PathBuf>,
        origin: &Server,
        screen: &Screen,
    ) -> Result<(), Error> {
        if let Some(program) = doubtful {
            scratch::check_memory(origin)?;
            self.start(&program, output, origin, screen).await?;
        }
        screen.begin("Writing to the disk", Work::Wait);
        folder.publish()
    }

    async fn start(
        &self,
        program: &Path,
        rdb: Output,
        origin: &Server,
        screen: &Screen,
    ) -> Result<Scratch, Error> {
        screen.begin("Loading", Work::Wait);
        let started =
            self.program.start(program, rdb.file, origin.databases_needed(), &["--maxmemory", "0"]).await;
        started.map_err(|error| error.map(|text| text + &module_hint(origin)))
    }

    /// Starts a scratch server with the snapshot, and the writes after it. `product` is the preferred kind; by default that of the snapshot.
    pub(super) async fn load(
        &self,
        store: &Store,
        snapshot: &Snapshot,
        product: Option<&str>,
        screen: &Screen,
    ) -> Result<Scratch, Error> {
        let Manifest { name, server, rdb_magic, rdb_bytes, .. } = &snapshot.manifest;
        self.check_key(&snapshot.manifest)?;
        let (program, _) = self.choose(rdb_magic, server, product.unwrap_or(&server.product)).await?;
        scratch::check_memory(server)?;
        let output = self.unpack(store, snapshot, nameless_file(*rdb_bytes)?, screen).await?;
        if let Some(replay) = snapshot.replays.first() {
            let replayed = replay.run(self, (&program, output.file, server.databases_needed()), screen).await;
            return replayed.map_err(|error| {
                error.map(|text| format!("the writes after snapshot {name} weren't replayed: {text}"))
            });
        }
        let started = self.start(&program, output, server, screen).await;
        started.map_err(|error| error.map(|text| format!("snapshot {name} wasn't loaded: {text}")))
    }

    fn check_key(&self, manifest: &Manifest) -> Result<(), Error> {
        self.identities.check(&format!("snapshot {}", manifest.name), &manifest.recipients)
    }

    async fn unpack(
        &self,
        store: &Store,
        snapshot: &Snapshot,
        mut output: Output,
        screen: &Screen,
    ) -> Result<Output, Error> {
        let (expected, input) = open(store, snapshot).await?;
        screen.begin("Unpacking", Work::Bytes(Some(expected.rdb.bytes)));
        let (identities, screen) = (self.identities.clone(), screen.clone());
        blocking(move || expected.unpack(input, &mut output, &identities, &*screen).map(|()| output)).await
    }

    /// The first program that loads an empty file of this format, and the server with that file.
    pub(super) async fn choose(
        &self,
        magic: &str,
        origin: &Server,
        product: &str,
    ) -> Result<(PathBuf, Scratch), Error> {
        let mut refusals = Vec::new();
        for program in self.program.candidates(product)? {
            let mut empty = nameless_file(0)?;
            empty.write_all(&rdb::empty(magic)).map_err(|error| Error::Failed(error.to_string()))?;
            match self.program.start(&program, empty.file, 1, &[]).await {
                Ok(scratch) => return Ok((program, scratch)),
                Err(error) => refusals.push(error.to_string()),
            }
        }
        Err(Error::Failed(format!(
            "the snapshot is from {} and has the format {magic}, but no server starts with that format: {}",
            origin.program(),
            refusals.join("; ")
        )))
    }

    /// If the user has named the new server, checks that it has what the snapshot needs. Returns its program if it lacks
    /// a module: only loading shows whether the data use that.
    async fn check_server(&self, magic: &str, origin: &Server) -> Result<Option<PathBuf>, Error> {
        if self.program.given.is_none() {
            return Ok(None);
        }
        let (program, mut empty) = self.choose(magic, origin, &origin.product).await?;
        let old = empty.node.server().is_before_7().then_some(("appendonly", "no"));
        for (directive, needed) in folder::NAMES.into_iter().chain(old) {
            let given = self.program.arguments.windows(2).rfind(|pair| pair[0] == *format!("--{directive}"));
            if given.is_some_and(|pair| pair[1] != needed) {
                return Err(Error::Failed(format!(
                    "the server wouldn't read the restored files, and would start empty: set '{directive} {needed}'"
                )));
            }
        }
        let last = origin.databases_needed() - 1;
        if empty.client.ask(&["SELECT", &last.to_string()]).await.is_err() {
            return Err(Error::Failed(format!(
                "the snapshot has keys in database {last}: set 'databases {}' or more",
                last + 1
            )));
        }
        if let Some(limit) = empty.node.memory_limit().filter(|limit| *limit < origin.memory) {
            let (needed, limit) = (size(origin.memory), size(limit));
            let text = format!("the snapshot needs about {needed} of memory, but maxmemory is {limit}");
            return Err(Error::TooLarge(text, origin.memory));
        }
        let present = empty.node.server().modules;
        Ok(origin.modules.iter().any(|module| !present.contains(module)).then_some(program))
    }
}

/// Writes the RDB file that a server sends, and checks it.
async fn receive(reader: pipe::Reader, folder: &Folder, screen: &Screen) -> Result<(Rdb, Output), Error> {
    let (mut output, screen) = (folder.create(None)?, screen.clone());
    let copied = blocking(move || {
        let copied = codec::copy(reader, &mut output, u64::MAX, &*screen);
        let copied =
            copied.map_err(|error| Error::from_io(error, |error| Error::Failed(error.to_string())))?;
        copied.map(|rdb| (rdb, output)).map_err(codec::wrong_from_server)
    });
    copied.await
}

/// Passes on the data of a scratch server. It sends them as to a replica, so they get no other file.
pub(super) async fn export<T>(
    scratch: &Scratch,
    consume: impl AsyncFnOnce(pipe::Reader) -> Result<T, Error>,
) -> Result<T, Error> {
    let (sender, reader) = pipe::pipe();
    let sending = async {
        let wire = scratch.client.wire(scratch::STALL).await?;
        let mut snapshot =
            link::snapshot::Snapshot::request(wire, scratch.node.details().valkey_version).await?;
        loop {
            let piece = snapshot.next().await?;
            let is_end = piece.is_none();
            // A receiver that has ended has an error of its own.
            if sender.send(Ok(piece)).await.is_err() || is_end {
                return Ok(());
            }
        }
    };
    let failed = |error: link::client::Error| {
        Error::Failed(format!("the scratch server hasn't saved its data ({error}): {}", scratch.last_words()))
    };
    tokio::try_join!(async { sending.await.map_err(failed) }, consume(reader)).map(|((), file)| file)
}

fn module_hint(origin: &Server) -> String {
    match origin.modules.join(", ") {
        none if none.is_empty() => none,
        names => format!("; its server had the modules {names}, and '-- --loadmodule FILE' adds one"),
    }
}

pub(super) fn nameless_file(bytes: u64) -> Result<Output, Error> {
    let folder = std::env::temp_dir();
    let failed =
        |error| Error::Failed(format!("failed to write into {} (TMPDIR): {error}", folder.display()));
    let output = Output::new(tempfile::tempfile().map_err(failed)?, &folder, Some(bytes));
    output.map_err(|error| error.map(|text| text + "; TMPDIR names another folder"))
}
