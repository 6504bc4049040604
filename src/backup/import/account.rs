//! What an import of files has read, and what has become of it.

use std::fmt;

use serde::Serialize;

use crate::types::explanation::{grouped, size};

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
}

fn counted(count: u64, thing: &str) -> String {
    format!("{} {thing}{}", grouped(count), if count == 1 { "" } else { "s" })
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
