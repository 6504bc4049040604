//! The arguments of the commands that read a fleet, and of `switchover` and `reset`.

use clap::Args;

pub(super) use super::connection::{ConnectArgs, TIMEOUT};
use super::group::ONLY;
use super::report::Mode;
pub(super) use super::report::Output;
use crate::agent::options::seconds;
use crate::types::explanation::STALE_AFTER;

/// Arguments of `vedette status`.
#[derive(Args, Clone, Debug)]
pub(crate) struct StatusArgs {
    /// Show this group with all its nodes and daemons.
    pub(super) group: Option<String>,
    /// List all groups, including the healthy ones.
    #[arg(long)]
    pub(super) all: bool,
    /// Form of the output.
    #[arg(short, long, value_enum, default_value_t)]
    pub(super) output: Output,
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
}

/// Arguments of `vedette watch`.
#[derive(Args, Clone, Debug)]
pub(crate) struct WatchArgs {
    /// The group. Without it, the events of all groups are shown.
    pub(super) group: Option<String>,
    /// End after one failover.
    #[arg(long)]
    pub(super) once: bool,
    /// Form of the output. JSON has one object in each line.
    #[arg(short, long, value_enum, default_value_t)]
    pub(super) output: Output,
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
}

/// Arguments of `vedette explain`.
#[derive(Args, Clone, Debug)]
pub(crate) struct ExplainArgs {
    /// The group. [default: the only one]
    #[arg(default_value = ONLY, hide_default_value = true)]
    pub(super) group: String,
    /// Show what happens if this fails together with the primary: host:ADDRESS, node:ADDRESS:PORT or
    /// daemon:ADDRESS:PORT.
    #[arg(long, value_name = "WHAT")]
    pub(super) without: Option<String>,
    /// Form of the output.
    #[arg(short, long, value_enum, default_value_t)]
    pub(super) output: Output,
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
}

/// Arguments of `vedette doctor`.
#[derive(Args, Clone, Debug)]
pub(crate) struct DoctorArgs {
    /// Check only this group.
    pub(super) group: Option<String>,
    /// Also check the Pods: run kubectl with these options, such as '-n redis'. 'kubectl vedette doctor' always
    /// checks them.
    #[arg(long, value_name = "OPTIONS", allow_hyphen_values = true)]
    pub(super) kubectl: Option<String>,
    /// Form of the output.
    #[arg(short, long, value_enum, default_value_t)]
    pub(super) output: Output,
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
}

/// Arguments of `vedette history`.
#[derive(Args, Clone, Debug)]
pub(crate) struct HistoryArgs {
    /// Show only the failovers of this group.
    pub(super) group: Option<String>,
    /// Show the phases of this failover.
    #[arg(requires = "group")]
    pub(super) epoch: Option<u64>,
    /// Form of the output.
    #[arg(short, long, value_enum, default_value_t)]
    pub(super) output: Output,
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
}

/// Arguments of `vedette switchover`.
#[derive(Args, Clone, Debug)]
pub(crate) struct SwitchoverArgs {
    /// The group. [default: the only one]
    #[arg(default_value = ONLY, hide_default_value = true)]
    pub(super) group: String,
    /// Promote this replica instead of the best one.
    #[arg(long, value_name = "HOST[:PORT]")]
    pub(super) to: Option<String>,
    /// Reason for the switchover, recorded in the log and the history.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    pub(super) reason: String,
    /// Go on even if writes are lost: the primary can't hold them back, or the replica in --to lacks writes or has
    /// priority 0.
    #[arg(long)]
    pub(super) accept_loss: bool,
    /// Don't ask for confirmation.
    #[arg(short, long)]
    pub(super) yes: bool,
    /// How long to wait for the switchover to finish, in seconds or with a unit, such as 2m.
    #[arg(long, value_name = "TIME", default_value_t = 60, value_parser = |text: &str| seconds(text, 1..=3600))]
    pub(super) timeout: u64,
    #[command(flatten)]
    pub(super) mode: Mode,
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
}

/// Arguments of `vedette reset`.
#[derive(Args, Clone, Debug)]
pub(crate) struct ResetArgs {
    /// The group. [default: the only one]
    #[arg(default_value = ONLY, hide_default_value = true)]
    pub(super) group: String,
    /// Forget only the replicas and daemons that are gone. The other members stay known.
    #[arg(long, required = true)]
    pub(super) stale: bool,
    /// A member is gone if it has been down and silent for this time, in seconds or with a unit, such as 1h.
    #[arg(long, value_name = "TIME", default_value_t = STALE_AFTER.as_secs())]
    #[arg(value_parser = |text: &str| seconds(text, 0..=u64::MAX))]
    pub(super) gone_for: u64,
    #[command(flatten)]
    pub(super) mode: Mode,
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
}

/// Arguments of `vedette list`.
#[derive(Args, Clone, Debug)]
pub(crate) struct ListArgs {
    /// Form of the output.
    #[arg(short, long, value_enum, default_value_t)]
    pub(super) output: Output,
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
}

/// Arguments of `vedette config`.
#[derive(Args, Clone, Debug)]
pub(crate) struct ConfigArgs {
    /// Show the credentials and the store of this group. [default: the only one in the daemon's file]
    pub(super) group: Option<String>,
    /// Form of the output.
    #[arg(short, long, value_enum, default_value_t)]
    pub(super) output: Output,
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
}

/// Arguments of `vedette get`.
#[derive(Args, Clone, Debug)]
pub(crate) struct GetArgs {
    /// The group. [default: the only one]
    #[arg(default_value = ONLY, hide_default_value = true)]
    pub(super) group: String,
    /// Print only the value of this setting, such as quorum.
    pub(super) name: Option<String>,
    /// Form of the output.
    #[arg(short, long, value_enum, default_value_t)]
    pub(super) output: Output,
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
}
