//! What an import of files or a scan has read, and what has become of it.

use std::collections::BTreeSet;
use std::fmt;

use crc_fast::CrcAlgorithm;
use serde::Serialize;

use super::commands::WORD_START;
use crate::types::explanation::{counted, grouped, size};

/// `keys_read` is the sum of `keys_written` and `keys_expired`.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Account {
    pub files: u64,
    /// RDB files and append-only files in them.
    pub dumps: u64,
    /// After unpacking, with those in `dropped`.
    pub bytes: u64,
    pub keys_read: u64,
    /// The keys in the snapshot.
    pub keys_written: u64,
    pub keys_expired: u64,
    /// Keys with writes in `dropped` that are missing in the snapshot.
    pub keys_lost: u64,
    /// Keys with writes in `dropped` that are in the snapshot, with their values from before the damage.
    pub keys_outdated: u64,
    pub dropped: Vec<Dropped>,
}

/// The end of a file from its damage on. It may have more writes and keys than can be recognized.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Dropped {
    pub file: String,
    pub reason: String,
    /// In the unpacked file, or in the damaged part of an append-only file.
    pub offset: u64,
    pub bytes: u64,
    pub writes: u64,
    pub keys: u64,
    pub first_keys: Vec<String>,
    /// Empty once the account is complete.
    #[serde(skip)]
    pub(super) key_ids: BTreeSet<KeyId>,
}

/// The database of a key, and a checksum of the start of its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KeyId(u32, u64);

impl KeyId {
    pub(super) fn of(database: u32, name: &[u8]) -> Self {
        let start = &name[..name.len().min(usize::try_from(WORD_START).unwrap_or(usize::MAX))];
        Self(database, crc_fast::checksum(CrcAlgorithm::Crc64Redis, start))
    }
}

/// What the scan of one server has left out, and what it has done to that server.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Scanned {
    pub address: String,
    /// Why the snapshot lacks the server's functions.
    pub functions_left_out: Option<String>,
    pub search_indexes_left_out: Vec<String>,
    /// Keys that the server has evicted meanwhile. They may be missing.
    pub evicted: u64,
    /// The server has counted the scan as an access to each key.
    pub has_reset_idle_times: bool,
}

impl fmt::Display for Account {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (dumps, files) = (counted(self.dumps, "dump"), counted(self.files, "file"));
        write!(
            out,
            "Read {} in {dumps} from {files} ({}).",
            counted(self.keys_read, "key"),
            size(self.bytes)
        )?;
        if self.keys_expired > 0 {
            write!(out, " Keys that have expired, and are left out: {}.", grouped(self.keys_expired))?;
        }
        for dropped in &self.dropped {
            write!(out, " DROPPED from '{}', because {}: {dropped}.", dropped.file, dropped.reason)?;
        }
        if self.keys_outdated > 0 {
            let count = grouped(self.keys_outdated);
            write!(out, " Keys that keep an OUTDATED value from before the damage: {count}.")?;
        }
        Ok(())
    }
}

impl fmt::Display for Dropped {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} from offset {} on, with ", counted(self.bytes, "byte"), self.offset)?;
        if self.first_keys.is_empty() {
            return out.write_str("unknown keys");
        }
        let more = if self.keys > self.first_keys.len() as u64 { ", ..." } else { "" };
        let (writes, keys) = (counted(self.writes, "write"), counted(self.keys, "key"));
        write!(out, "at least {writes} to {keys} ('{}'{more})", self.first_keys.join("', '"))
    }
}
