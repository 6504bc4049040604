//! The commands that reach a fleet or a store: those for incidents, those for maintenance, `backup` and `restore`. They
//! speak Sentinel's protocol, also to a redis-sentinel or valkey-sentinel. `start.rs` has the entry of each command.

pub(crate) mod acl;
mod addresses;
pub(crate) mod args;
pub(crate) mod backup;
mod change;
pub(crate) mod change_args;
mod cluster;
mod confirm;
mod connection;
pub(crate) mod convert;
mod daemons;
mod detach;
mod doctor;
mod explain;
pub(crate) mod forward;
mod gaps;
mod group;
mod history;
mod kubectl;
mod list;
pub(crate) mod node_args;
mod nodes;
mod outlook;
mod pause;
mod places;
mod probe;
mod promote;
mod read_only;
mod redis_cluster;
mod released;
mod report;
mod reset;
mod sentinel;
mod settings;
mod source;
pub(crate) mod start;
mod status;
mod switchover;
mod table;
mod trial;
mod votes;
mod watch;

use std::future::Future;

pub(crate) use self::addresses::{hide_logins, refuse_logins};
pub(crate) use self::connection::is_daemon_file;
pub use self::kubectl::run_as_plugin;
pub use self::released::{
    Command, ConnectArgs, DoctorArgs, ExplainArgs, HistoryArgs, NAMES, ResetArgs, StatusArgs, SwitchoverArgs,
    WatchArgs, run,
};
pub(crate) use self::report::Mode;
pub use self::report::Output;

/// The exit codes of all these commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// Success. The checks found no problem, or only advice.
    Done = 0,
    /// A problem was found, or the action was refused: no primary, a failover would fail, a switchover was undone.
    Found = 1,
    /// Wrong arguments.
    Usage = 2,
    /// No daemon answered, or it refused the password.
    NoAnswer = 3,
    /// The command timed out. The action may still run.
    Timeout = 4,
}

/// Why a command ended early.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// No daemon answered, or it refused the password.
    #[error("{0}")]
    NoAnswer(String),
    /// An argument is wrong.
    #[error("{0}")]
    Usage(String),
    /// The daemon refuses.
    #[error("{0}")]
    Refused(String),
    /// The server doesn't know the command SENTINEL, so it may be a node of a cluster.
    #[error("{0}")]
    NoDaemon(String),
    /// The time limit is over.
    #[error("{0}")]
    Timeout(String),
    /// Standard output can't be written, for example because the reader has ended.
    #[error("failed to write the output: {0}")]
    Output(#[from] std::io::Error),
}

impl Failure {
    const fn exit(&self) -> Exit {
        match self {
            Self::NoAnswer(_) => Exit::NoAnswer,
            Self::Usage(_) => Exit::Usage,
            Self::Refused(_) | Self::NoDaemon(_) | Self::Output(_) => Exit::Found,
            Self::Timeout(_) => Exit::Timeout,
        }
    }
}

/// Limits the time of a whole command.
async fn within<T>(
    seconds: u64,
    what: &str,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let limit = std::time::Duration::from_secs(seconds);
    let late = || Err(Failure::Timeout(format!("{what} did not end within {seconds} s")));
    tokio::time::timeout(limit, work).await.unwrap_or_else(|_| late())
}
