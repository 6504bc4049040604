//! Where a database is.

use std::path::PathBuf;

use super::database_url::DatabaseUrl;

/// A database for past failovers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HistoryPlace {
    /// An SQLite file.
    Sqlite(PathBuf),
    /// A server.
    Server(DatabaseUrl),
    /// The server whose URL is in this file.
    UrlFile(PathBuf),
}

impl HistoryPlace {
    #[doc(hidden)]
    pub fn parse(text: &str) -> Result<Self, String> {
        match text.split_once(':') {
            Some(("sqlite", path)) if !path.is_empty() => Ok(Self::Sqlite(PathBuf::from(path))),
            Some(("file", path)) if !path.is_empty() => Ok(Self::UrlFile(PathBuf::from(path))),
            Some((_, rest)) if rest.starts_with("//") => DatabaseUrl::parse(text).map(Self::Server),
            Some(_) | None => Err("it must be sqlite:FILE, postgres://USER@HOST/DATABASE, \
                                   mysql://USER@HOST/DATABASE, file:FILE-WITH-THE-URL or off"
                .to_owned()),
        }
    }
}
