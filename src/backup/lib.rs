//! Backups: snapshots of a group in a folder or an object storage. `docs/reference/formats.md` describes the objects.
//!
//! A snapshot streams from a server ([`source`]) through a thread that compresses and encrypts it ([`codec`]) into the
//! [`store`], and the same way back. No step holds more than a few megabytes. A continuous backup adds the writes
//! between the snapshots: [`follow`] stores them, and [`stream`] reads them.

#![allow(missing_docs, reason = "the crate `vedette` exports none of these items")]
#![cfg_attr(
    test,
    allow(
        clippy::wildcard_enum_match_arm,
        clippy::disallowed_methods,
        reason = "a test looks for the one variant that it is about, and may read the clock"
    )
)]

pub mod catalog;
mod cloud;
mod codec;
pub mod copy;
pub mod endpoint;
pub mod fleet;
mod folder;
pub mod follow;
pub mod foresee;
pub mod format;
pub mod import;
pub mod keys;
mod layout;
mod marks;
mod node;
pub mod origin;
mod peer;
mod pipe;
pub mod prune;
mod rdb;
pub mod rescue;
pub mod restore;
pub mod scratch;
pub mod shards;
pub mod source;
pub mod stage;
pub mod store;
pub mod stream;
pub mod take;
mod targets;
pub mod traces;
mod transfer;
pub mod verify;

use std::io;
use std::sync::Arc;

use jiff::Timestamp;
use vedette_core::{protocol, types};
use vedette_io::{dns, files, link};

/// Why a command failed. Each text names the object or the server, and has no secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// An argument or an environment variable is wrong.
    #[error("{0}")]
    Usage(String),
    /// A daemon, a server or the store doesn't answer, or refuses the login.
    #[error("{0}")]
    NoAnswer(String),
    /// A stored object is missing or changed.
    #[error("{0}")]
    Damaged(String),
    #[error("{0}")]
    Timeout(String),
    /// The data need this many bytes, which is more than `maxmemory`.
    #[error("{0}")]
    TooLarge(String, u64),
    #[error("{0}")]
    Failed(String),
}

impl Error {
    /// The same kind of error with a longer text.
    fn map(self, change: impl FnOnce(String) -> String) -> Self {
        match self {
            Self::Usage(text) => Self::Usage(change(text)),
            Self::NoAnswer(text) => Self::NoAnswer(change(text)),
            Self::Damaged(text) => Self::Damaged(change(text)),
            Self::Timeout(text) => Self::Timeout(change(text)),
            Self::TooLarge(text, needed) => Self::TooLarge(change(text), needed),
            Self::Failed(text) => Self::Failed(change(text)),
        }
    }

    /// The bytes that the data need, if they don't fit.
    pub const fn needed_memory(&self) -> Option<u64> {
        if let Self::TooLarge(_, needed) = self { Some(*needed) } else { None }
    }

    /// The error that has passed through readers and writers as an [`io::Error`], or else what `otherwise` makes.
    fn from_io(error: io::Error, otherwise: impl FnOnce(io::Error) -> Self) -> Self {
        error.downcast().unwrap_or_else(otherwise)
    }
}

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        Self::other(error)
    }
}

/// Shows the user what happens during a command.
pub trait Progress: Send + Sync {
    /// A step begins.
    fn begin(&self, title: &str, work: Work);
    /// Some of its bytes or keys are done.
    fn advance(&self, count: u64);
    /// Something that doesn't end the command.
    fn note(&self, text: &str);
    /// Files are loaded.
    fn imported(&self, _: &import::Account) {}
    /// A server is scanned.
    fn scanned(&self, _: import::Scanned) {}
}

/// Shows nothing.
struct Silent;

impl Progress for Silent {
    fn begin(&self, _: &str, _: Work) {}
    fn advance(&self, _: u64) {}
    fn note(&self, _: &str) {}
}

/// [`Progress`] for several threads.
pub type Screen = Arc<dyn Progress>;

/// The amount of work in a step.
#[derive(Clone, Copy, Debug)]
pub enum Work {
    Wait,
    /// `None` if their number is unknown.
    Bytes(Option<u64>),
    Keys(u64),
}

/// The present time, in whole milliseconds.
pub fn now() -> Timestamp {
    let now = Timestamp::now();
    Timestamp::from_millisecond(now.as_millisecond()).unwrap_or(now)
}

/// A time in milliseconds since 1970.
pub fn millis(time: Timestamp) -> u64 {
    u64::try_from(time.as_millisecond()).unwrap_or(0)
}

/// Starts `work` on a thread of its own.
fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> impl Future<Output = Result<T, Error>> {
    let thread = tokio::task::spawn_blocking(work);
    async { thread.await.map_err(|error| Error::Failed(format!("a thread has failed: {error}")))? }
}
