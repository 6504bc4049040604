//! Connects to an SQLite file, or to a server with PostgreSQL, MySQL or MariaDB. It has no runtime and no table of its
//! own.

mod connection;
pub mod database_url;
mod place;

use std::path::Path;
use std::time::Duration;

pub use self::connection::{Connection, Parameter, Row};
use self::database_url::DatabaseUrl;
pub use self::place::HistoryPlace as Place;

/// Timeout for a new connection.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Why the database can't be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Database(#[from] sqlx::Error),
    #[error("no answer within {} s", .0.as_secs())]
    Timeout(Duration),
    #[error("{0}")]
    File(#[from] std::io::Error),
    #[error("the URL is wrong: {0}")]
    Url(String),
    #[error("a record can't be written: {0}")]
    Record(#[from] serde_json::Error),
    /// The tables aren't what this version expects.
    #[error("{0}")]
    Content(String),
}

/// What a connection does with an SQLite file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// It creates and changes no file.
    Read,
    /// It creates the file if it doesn't exist.
    Write,
}

/// The place for messages, without a password.
pub fn shown(place: &Place) -> String {
    match place {
        Place::Sqlite(_) | Place::Server(_) => named(place),
        // The file can be missing or wrong. Then its path says more.
        Place::UrlFile(path) => read_url(path).map_or_else(|_| named(place), |url| url.to_string()),
    }
}

/// As [`shown`], but reads no file, so that an event loop can call it.
pub fn named(place: &Place) -> String {
    match place {
        Place::Sqlite(path) | Place::UrlFile(path) => path.display().to_string(),
        Place::Server(url) => url.to_string(),
    }
}

/// Whether the place is an SQLite file that doesn't exist.
pub fn is_missing(place: &Place) -> Result<bool, Error> {
    match place {
        Place::Sqlite(path) => Ok(!path.try_exists()?),
        Place::Server(_) | Place::UrlFile(_) => Ok(false),
    }
}

/// Connects. The caller sets the timeout, by [`within`].
pub async fn connect(place: &Place, mode: Mode) -> Result<Connection, Error> {
    sqlx::any::install_default_drivers();
    Ok(match place {
        Place::Sqlite(path) => Connection::sqlite(path, mode).await?,
        Place::Server(url) => Connection::server(url.with_password()).await?,
        Place::UrlFile(path) => {
            // The file can be a pipe, which blocks.
            let path = path.clone();
            let url = tokio::task::spawn_blocking(move || read_url(&path)).await;
            Connection::server(url.map_err(std::io::Error::other)??.with_password()).await?
        }
    })
}

/// Does work with a timeout.
pub async fn within<T>(limit: Duration, work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    tokio::time::timeout(limit, work).await.map_err(|_| Error::Timeout(limit))?
}

/// The file is read for each connection, so that a new password is used.
fn read_url(path: &Path) -> Result<DatabaseUrl, Error> {
    DatabaseUrl::parse(&crate::files::secret::read_url(path)?).map_err(Error::Url)
}
