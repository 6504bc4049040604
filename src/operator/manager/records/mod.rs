//! The records in SQL: groups, instances, backups, and who did what. `vedette record` writes them, and the manager reads
//! them.
//!
//! - `objects`, `hide`, `authors`: what the records need of a watched object
//! - `world`: the watched objects, and the bounded queue of their versions
//! - `compare`: from a stored row and a version to the new row and its actions
//! - `rows`, `tables`, `writer`, `reader`: the database
//! - `recorder`: the command
//! - `timeline`: what is left without a database

mod authors;
mod compare;
mod hide;
mod objects;
mod reader;
mod recorder;
mod rows;
mod tables;
#[cfg(test)]
mod tests;
mod timeline;
mod world;
mod writer;

use std::path::PathBuf;

use clap::Args;

pub(super) use self::reader::{Filter, Page, Records};
pub use self::recorder::{RecordArgs, run};
pub(super) use self::rows::{ActionRow, ActorKind, BackupRow, Dated, InstanceRow, Kind};
pub(super) use self::timeline::Timeline;
use crate::sql::Place;
use crate::sql::database_url::DatabaseUrl;

/// Where the records are.
#[derive(Args, Clone, Debug, Default)]
pub(super) struct DatabaseArgs {
    /// The records: an SQLite file, or a URL without a password, such as postgres://USER@HOST/DATABASE or
    /// mysql://USER@HOST/DATABASE.
    #[arg(long, value_name = "PATH-OR-URL", conflicts_with = "database_url_file")]
    database: Option<String>,
    /// A file with the URL of the records' database, which may have a password. It is read for each connection.
    #[arg(long, value_name = "FILE")]
    database_url_file: Option<PathBuf>,
}

impl DatabaseArgs {
    /// The records, if an option names them. This connects to nothing yet.
    pub(super) fn open(&self) -> Result<Option<Records>, String> {
        Ok(self.place()?.map(Records::new))
    }

    fn place(&self) -> Result<Option<Place>, String> {
        let Some(text) = &self.database else {
            return Ok(self.database_url_file.clone().map(Place::UrlFile));
        };
        if !text.contains("://") {
            // The directive `vedette history` has this prefix.
            return match text.strip_prefix("sqlite:").unwrap_or(text) {
                "" => Err("--database is empty; name an SQLite file or a URL".to_owned()),
                path => Ok(Some(Place::Sqlite(path.into()))),
            };
        }
        let url = DatabaseUrl::parse(text).map_err(|error| format!("--database: {error}"))?;
        if url.with_password().password().is_some() {
            return Err("--database has a password, which other users can see in the list of processes; write the URL \
                        into a file, and name it with --database-url-file"
                .to_owned());
        }
        Ok(Some(Place::Server(url)))
    }
}
