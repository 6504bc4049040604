//! Snapshots of data that no server sends by replication. A scratch server gets the data, and sends the snapshot.

mod account;
mod commands;
mod files;
#[cfg(any(test, feature = "fuzz"))]
mod fuzz;
mod load;
mod merge;
mod rewrite;
mod scan;
mod slots;
mod split;
mod unpack;

use std::path::{Path, PathBuf};

use jiff::Timestamp;

pub use self::account::{Account, Dropped, Scanned};
#[cfg(feature = "fuzz")]
pub use self::fuzz::fuzz;
use super::format::{FILE, SCAN, Server};
use super::peer::{Peer, START};
use super::pipe::Reader;
use super::restore::export;
use super::scratch::{Program, Scratch};
use super::source::{Origin, Source};
use super::{Error, Screen};
use crate::protocol::hex::hex;
use crate::types::explanation::grouped;

/// The highest database of a file is unknown until it is loaded.
const DATABASES: u32 = 1024;
const DIRECTIVES: &[&str] = &[
    "--maxmemory",
    "0",
    "--proto-max-bulk-len",
    "64gb",
    "--client-query-buffer-limit",
    "64gb",
    "--repl-diskless-sync-delay",
    "0",
    "--auto-aof-rewrite-percentage",
    "0",
];

#[derive(Clone)]
pub struct Import {
    pub from: Input,
    pub program: Program,
}

#[derive(Clone)]
pub enum Input {
    Files(Files),
    /// The primary of the source, or its one node.
    Scan {
        allows_evictions: bool,
    },
}

/// The data of one or more servers. No key may be in two of them.
#[derive(Clone)]
pub struct Files {
    /// Absolute paths.
    pub paths: Vec<PathBuf>,
    /// The data before a damaged place are taken.
    pub drops_damaged: bool,
}

impl Files {
    fn name(&self) -> String {
        let first = self.paths.first().map(|path| path.display().to_string()).unwrap_or_default();
        if self.paths.len() > 1 { format!("{first} and {} more", self.paths.len() - 1) } else { first }
    }
}

impl Source {
    /// The first of the files that take the place of the nodes.
    pub(super) fn file(&self) -> Option<&Path> {
        match &self.import.as_ref()?.from {
            Input::Files(files) => files.paths.first().map(PathBuf::as_path),
            Input::Scan { .. } => None,
        }
    }
}

impl Import {
    /// As [`Source::receive`].
    pub(super) async fn receive<T>(
        &self,
        source: &Source,
        screen: &Screen,
        consume: impl AsyncFn(Origin, Reader) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let (mut scratch, time, role, address): (Scratch, Timestamp, &str, String) = match &self.from {
            Input::Files(files) => {
                let (scratch, time) = load::load(files, &self.program, screen).await?;
                (scratch, time, FILE, files.name())
            }
            Input::Scan { allows_evictions } => {
                let start = super::now();
                let (scratch, address) = scan::scan(source, &self.program, *allows_evictions, screen).await?;
                (scratch, start, SCAN, address)
            }
        };
        // Files have an account of their own.
        let expired = if role == FILE { 0 } else { drop_expired(&mut scratch, |_, _| ()).await? };
        if expired > 0 {
            screen.note(&format!("Keys that have expired, and are left out: {}.", grouped(expired)));
        }
        let server = Server { address, role: role.to_owned(), ..scratch.node.server() };
        // No stream continues these data.
        let origin = Origin { server, time, replication_id: hex(&rand::random::<[u8; 20]>()), offset: 0 };
        export(&scratch, async |reader| consume(origin, reader).await).await
    }
}

/// Deletes expired keys by a SCAN, so that INFO doesn't count them. Returns the number of expired keys.
/// `see` gets the database and the name of each other key.
async fn drop_expired(scratch: &mut Scratch, mut see: impl FnMut(u32, &[u8])) -> Result<u64, Error> {
    scratch.refresh().await?;
    let mut peer = Peer::connect(&scratch.client, &scratch.node.address).await?;
    for database in scratch.node.server().databases.into_keys() {
        peer.select(database).await?;
        let mut cursor = START;
        while cursor.is_some() {
            peer.scan(&mut cursor, None).await?.iter().for_each(|key| see(database, key));
        }
    }
    scratch.refresh().await?;
    Ok(expired(scratch))
}

/// The keys that have expired while the server loaded them, and until its last INFO.
fn expired(scratch: &Scratch) -> u64 {
    scratch.expired() + scratch.node.sum(&["expired_keys"])
}
