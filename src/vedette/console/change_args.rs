//! The arguments of the commands that change a group on all daemons.

use std::time::Duration;

use clap::Args;

use super::connection::ConnectArgs;
use super::group::ONLY;
use super::report::Mode;
use super::{Failure, settings};
use crate::agent::options::{daemon_address, node_address, seconds};
use crate::types::maintenance::LONGEST_PAUSE;

/// Arguments of `vedette pause`.
#[derive(Args, Clone, Debug)]
pub struct PauseArgs {
    /// The group. [default: the only one]
    #[arg(default_value = ONLY, hide_default_value = true)]
    pub(super) group: String,
    /// Length of the pause, in seconds or with a unit, such as 30m, 1h30m or 1d. At most 7d. [default: 30m]
    #[arg(long = "for", value_name = "TIME", value_parser = length)]
    pub(super) length: Option<Duration>,
    #[command(flatten)]
    pub(super) mode: Mode,
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
}

/// Arguments of `vedette resume`.
#[derive(Args, Clone, Debug)]
pub struct ResumeArgs {
    /// The group. [default: the only one]
    #[arg(default_value = ONLY, hide_default_value = true)]
    pub(super) group: String,
    #[command(flatten)]
    pub(super) mode: Mode,
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
}

/// Arguments of `vedette set`.
#[derive(Args, Clone)]
#[command(override_usage = "vedette set [OPTIONS] [GROUP] <NAME> <VALUE>")]
pub struct SetArgs {
    /// The group. [default: the only one]
    #[arg(default_value = ONLY, hide_default_value = true)]
    pub(super) group: String,
    /// An option of SENTINEL SET, such as quorum, down-after-milliseconds, failover-timeout, parallel-syncs,
    /// strict, auth-user or auth-pass.
    #[arg(default_value = ONLY, hide_default_value = true)]
    pub(super) name: String,
    /// The new value. A time is in milliseconds, or has a unit, such as 5s. For auth-pass, '-' reads it from standard input.
    #[arg(allow_hyphen_values = true, default_value = ONLY, hide_default_value = true)]
    pub(super) value: String,
    /// Don't ask for confirmation of a quorum above the number of daemons, of a time that seems meant in seconds, or of
    /// a login that a data node refuses.
    #[arg(short, long)]
    pub(super) yes: bool,
    #[command(flatten)]
    pub(super) mode: Mode,
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
}

impl SetArgs {
    /// clap fills the arguments from the left, so without a group each one stands a place too early.
    pub(super) fn arranged(mut self) -> Result<Self, Failure> {
        if self.value == ONLY {
            if self.name == ONLY || !settings::is_name(&self.group) {
                let names = settings::NAMES.join(", ");
                return Err(Failure::Usage(format!(
                    "expected [GROUP] NAME VALUE, where NAME is one of {names}"
                )));
            }
            self.value =
                std::mem::replace(&mut self.name, std::mem::replace(&mut self.group, ONLY.to_owned()));
        }
        Ok(self)
    }
}

/// Name and value can be a password.
impl std::fmt::Debug for SetArgs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SetArgs").field("group", &self.group).finish_non_exhaustive()
    }
}

/// Arguments of `vedette add`.
#[derive(Args, Clone, Debug)]
#[command(mut_arg("node_user", |arg| {
    arg.visible_alias("auth-user").requires("node_pass_file").help("The daemons' user on the data nodes")
}))]
#[command(mut_arg("node_pass_file", |arg| {
    arg.visible_alias("auth-pass-file").help("File with the daemons' password on the data nodes")
}))]
pub struct AddArgs {
    /// A name for the group.
    pub(super) group: String,
    /// The address at which all daemons and clients reach the primary.
    #[arg(value_name = "HOST[:PORT]", value_parser = node_address)]
    pub(super) primary: (String, u16),
    /// How many daemons must agree that the primary is down. [default: a majority of the daemons]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..))]
    pub(super) quorum: Option<u16>,
    /// A further daemon. Daemons know each other only by a group that they share. Can be repeated.
    #[arg(long, value_name = "HOST[:PORT]", value_parser = daemon_address)]
    pub(super) daemon: Vec<(String, u16)>,
    /// Don't ask for confirmation of a quorum above the number of daemons, or of a login that a data node refuses.
    #[arg(short, long)]
    pub(super) yes: bool,
    #[command(flatten)]
    pub(super) mode: Mode,
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
}

/// Arguments of `vedette remove`.
#[derive(Args, Clone, Debug)]
pub struct RemoveArgs {
    /// The group. [default: the only one]
    #[arg(default_value = ONLY, hide_default_value = true)]
    pub(super) group: String,
    /// Don't ask for confirmation.
    #[arg(short, long)]
    pub(super) yes: bool,
    #[command(flatten)]
    pub(super) mode: Mode,
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
}

impl RemoveArgs {
    /// An empty variable in a script must not remove a group.
    pub(super) fn checked(self) -> Result<Self, Failure> {
        if self.yes && self.group == ONLY {
            return Err(Failure::Usage("with --yes, name the group that is removed".to_owned()));
        }
        Ok(self)
    }
}

fn length(text: &str) -> Result<Duration, String> {
    let length = Duration::from_secs(seconds(text, 0..=u64::MAX)?);
    if length.is_zero() || length > LONGEST_PAUSE {
        Err("a pause lasts from 1s to 7d".to_owned())
    } else {
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_length_is_in_seconds_or_has_a_unit_and_has_limits() {
        for (text, seconds) in [("10", 10), ("90s", 90), ("30m", 1800), ("1h30m", 5400), ("7d", 604_800)] {
            assert_eq!(length(text), Ok(Duration::from_secs(seconds)));
        }
        for text in ["", "0", "m", "0s", "8d", "-5m", "1.5h", "30ms", "1h30", "99999999999d", "5é"] {
            assert!(length(text).is_err(), "{text}");
        }
    }
}
