//! The arguments of the commands that change a group on all daemons.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::args::ConnectArgs;
use crate::agent::options::{address, duration};
use crate::types::maintenance::LONGEST_PAUSE;

/// Arguments of `vedette pause`.
#[derive(Args, Clone, Debug)]
pub struct PauseArgs {
    /// The group.
    pub(crate) group: String,
    /// Length of the pause, such as 90s, 30m, 2h, 1h30m or 1d. At most 7d. [default: 30m]
    #[arg(long = "for", value_name = "TIME", value_parser = length)]
    pub(crate) length: Option<Duration>,
    /// Which daemon to ask. It passes the pause on.
    #[command(flatten)]
    pub(crate) connect: ConnectArgs,
}

/// Arguments of `vedette resume`.
#[derive(Args, Clone, Debug)]
pub struct ResumeArgs {
    /// The group.
    pub(crate) group: String,
    /// Which daemon to ask. It passes the end of the pause on.
    #[command(flatten)]
    pub(crate) connect: ConnectArgs,
}

/// Arguments of `vedette set`.
#[derive(Args, Clone)]
pub struct SetArgs {
    /// The group.
    pub(crate) group: String,
    /// An option of SENTINEL SET, such as quorum, down-after-milliseconds, failover-timeout, parallel-syncs,
    /// strict, auth-user or auth-pass.
    pub(crate) name: String,
    /// The new value. For auth-pass, '-' reads it from standard input.
    #[arg(allow_hyphen_values = true)]
    pub(crate) value: String,
    /// Don't ask for confirmation of a quorum above the number of daemons, or of a login that a data node refuses.
    #[arg(short, long)]
    pub(crate) yes: bool,
    /// Which daemon to ask first. It names the others.
    #[command(flatten)]
    pub(crate) connect: ConnectArgs,
}

/// The value can be a password.
impl std::fmt::Debug for SetArgs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SetArgs")
            .field("group", &self.group)
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

/// Arguments of `vedette add`.
#[derive(Args, Clone, Debug)]
pub struct AddArgs {
    /// A name for the group.
    pub(crate) group: String,
    /// The address at which all daemons and clients reach the primary.
    #[arg(value_name = "HOST:PORT", value_parser = address)]
    pub(crate) primary: (String, u16),
    /// How many daemons must agree that the primary is down. [default: a majority of the daemons]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) quorum: Option<u16>,
    /// The daemons' user on the data nodes.
    #[arg(long = "node-user", visible_alias = "auth-user", value_name = "NAME", requires = "auth_pass_file")]
    pub(crate) auth_user: Option<String>,
    /// File with the password for the data nodes.
    #[arg(long = "node-pass-file", visible_alias = "auth-pass-file", value_name = "FILE")]
    pub(crate) auth_pass_file: Option<PathBuf>,
    /// A further daemon. Daemons know each other only by a group that they share. Can be repeated.
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    pub(crate) daemon: Vec<(String, u16)>,
    /// Don't ask for confirmation of a quorum above the number of daemons, or of a login that a data node refuses.
    #[arg(short, long)]
    pub(crate) yes: bool,
    /// Which daemon to ask first. It names the others.
    #[command(flatten)]
    pub(crate) connect: ConnectArgs,
}

/// Arguments of `vedette remove`.
#[derive(Args, Clone, Debug)]
pub struct RemoveArgs {
    /// The group.
    pub(crate) group: String,
    /// Don't ask for confirmation.
    #[arg(short, long)]
    pub(crate) yes: bool,
    /// Which daemon to ask first. It names the others.
    #[command(flatten)]
    pub(crate) connect: ConnectArgs,
}

fn length(text: &str) -> Result<Duration, &'static str> {
    let length = duration(text)?;
    if length.is_zero() || length > LONGEST_PAUSE { Err("a pause lasts from 1s to 7d") } else { Ok(length) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_length_needs_a_unit_and_has_limits() {
        for (text, seconds) in [("90s", 90), ("30m", 1800), ("1h30m", 5400), ("7d", 604_800)] {
            assert_eq!(length(text), Ok(Duration::from_secs(seconds)));
        }
        for text in ["", "30", "m", "0s", "8d", "-5m", "1.5h", "30ms", "1h30", "99999999999d", "5é"] {
            assert!(length(text).is_err(), "{text}");
        }
    }
}
