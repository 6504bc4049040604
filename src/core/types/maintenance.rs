//! A pause of automatic failovers, and the result of a change that concerns all daemons.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::protocol::resp::Reply;

/// The length of a pause if none is given.
#[cfg(feature = "daemon")]
pub const DEFAULT_PAUSE: Duration = Duration::from_secs(30 * 60);
/// The longest pause. Every pause ends, so that a forgotten one doesn't leave a group without failovers.
pub const LONGEST_PAUSE: Duration = Duration::from_secs(7 * 24 * 3600);

/// The reply to SENTINEL CHECK-SET if one daemon changes the setting for all.
pub const SET_ONCE: &str = "ONCE";
/// The longest time from FORGET to STOP of SENTINEL DETACH.
#[doc(hidden)]
pub const DETACH_WITHIN: Duration = Duration::from_secs(5);

/// The first word of the reply to SENTINEL CHECK-FAILOVER if the primary doesn't hold back writes.
pub const NO_WRITE_PAUSE: &str = "NOPAUSE";

/// The last pause or resume of a group, as the configuration file stores it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SavedPause {
    /// Orders the pauses and resumes of a group: the highest number counts. 0 if there was none.
    #[doc(hidden)]
    pub serial: u64,
    /// The end of the pause, in milliseconds since 1970, UTC. 0 if the group isn't paused.
    #[doc(hidden)]
    pub until: u64,
}

/// Automatic failovers of the group are paused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Paused {
    /// When the pause ends, on the clock of the daemon that reports.
    #[doc(hidden)]
    pub until: u64,
    /// The addresses of the daemons that have not confirmed the pause to this one. Always empty on Kubernetes,
    /// where the Service holds the pause.
    #[serde(default)]
    #[doc(hidden)]
    pub unconfirmed: Vec<String>,
}

/// A daemon that has not confirmed a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Missed {
    /// `host:port`.
    pub address: String,
    /// The reason.
    pub why: String,
}

impl Missed {
    /// The reply of a command that concerns all daemons.
    pub fn reply(all: &[Self]) -> Reply {
        let row =
            |one: &Self| Reply::Array([&one.address, &one.why].map(|text| Reply::bulk(text.clone())).into());
        Reply::Array(all.iter().map(row).collect())
    }

    /// Reads such a reply.
    #[cfg(feature = "daemon")]
    pub fn list(reply: &Reply) -> Vec<Self> {
        let one = |row: &Reply| {
            let text =
                |at: usize| row.elements().and_then(|row| row.get(at)?.text()).unwrap_or("?").to_owned();
            Self { address: text(0), why: text(1) }
        };
        reply.elements().unwrap_or_default().iter().map(one).collect()
    }
}

/// Whether an error reply says that the command doesn't exist: the daemon is a genuine Sentinel, or an older vedette.
pub fn is_unknown_subcommand(error: &str) -> bool {
    let error = error.to_ascii_lowercase();
    error.starts_with("err unknown") && error.contains("subcommand")
}
