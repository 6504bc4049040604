//! The commands as the released Rust API has them. These types can't grow, so the program has its own, and [`run`]
//! converts to those.

use std::path::PathBuf;

use clap::Args;
use clap::builder::ArgPredicate;

use super::addresses::{Secretive, daemon};
use super::backup::{BackupArgs, RestoreArgs};
use super::change_args::{AddArgs, PauseArgs, RemoveArgs, ResumeArgs, SetArgs};
use super::report::{Mode, Output};
use super::{Exit, args, start};
use crate::agent::options::seconds;
use crate::types::explanation::STALE_AFTER;

/// The commands.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum Command {
    /// `vedette status`.
    #[command(mut_arg("sentinel_user", |arg| arg.visible_alias("node-user")))]
    #[command(mut_arg("sentinel_pass_file", |arg| arg.visible_alias("node-pass-file")))]
    Status(StatusArgs),
    /// `vedette watch`.
    Watch(WatchArgs),
    /// `vedette explain`.
    Explain(ExplainArgs),
    /// `vedette doctor`.
    Doctor(DoctorArgs),
    /// `vedette history`.
    History(HistoryArgs),
    /// `vedette switchover`.
    Switchover(SwitchoverArgs),
    /// `vedette reset`.
    Reset(ResetArgs),
    /// `vedette pause`.
    Pause(PauseArgs),
    /// `vedette resume`.
    Resume(ResumeArgs),
    /// `vedette set`.
    Set(SetArgs),
    /// `vedette add`.
    Add(AddArgs),
    /// `vedette remove`.
    Remove(RemoveArgs),
    /// `vedette backup`.
    Backup(Box<BackupArgs>),
    /// `vedette restore`.
    Restore(Box<RestoreArgs>),
}

/// The names of the first twelve commands.
pub const NAMES: [&str; 12] = [
    "status",
    "watch",
    "explain",
    "doctor",
    "history",
    "switchover",
    "reset",
    "pause",
    "resume",
    "set",
    "add",
    "remove",
];

/// Runs a command. The text is an error message for standard error.
#[must_use]
pub fn run(command: &Command) -> (Exit, Option<String>) {
    let mode = Mode::default();
    match command.clone() {
        Command::Status(StatusArgs { group, all, output, connect }) => {
            start::status(args::StatusArgs { group, all, output, connect: connect.into() })
        }
        Command::Watch(WatchArgs { group, once, connect }) => {
            start::watch(args::WatchArgs { group, once, output: Output::Text, connect: connect.into() })
        }
        Command::Explain(ExplainArgs { group, without, output, connect }) => {
            start::explain(args::ExplainArgs { group, without, output, connect: connect.into() })
        }
        Command::Doctor(DoctorArgs { group, node_user, node_pass_file, kubectl, output, connect }) => {
            let mut connect = args::ConnectArgs::from(connect);
            connect.node_user = node_user;
            connect.node_pass_file = node_pass_file;
            start::doctor(args::DoctorArgs { group, kubectl, output, connect })
        }
        Command::History(HistoryArgs { group, epoch, output, connect }) => {
            start::history(args::HistoryArgs { group, epoch, output, connect: connect.into() })
        }
        Command::Switchover(SwitchoverArgs { group, to, reason, accept_loss, yes, timeout, connect }) => {
            let connect = connect.into();
            start::switchover(args::SwitchoverArgs {
                group,
                to,
                reason,
                accept_loss,
                yes,
                timeout,
                mode,
                connect,
            })
        }
        Command::Reset(ResetArgs { group, stale, gone_for, connect }) => {
            start::reset(args::ResetArgs { group, stale, gone_for, mode, connect: connect.into() })
        }
        Command::Pause(args) => start::pause(args),
        Command::Resume(args) => start::resume(args),
        Command::Set(args) => start::set(args),
        Command::Add(args) => start::add(args),
        Command::Remove(args) => start::remove(args),
        Command::Backup(args) => start::backup(*args),
        Command::Restore(args) => start::restore(*args),
    }
}

impl From<ConnectArgs> for args::ConnectArgs {
    fn from(released: ConnectArgs) -> Self {
        let mut connect = Self::of_daemon(released.at);
        connect.sentinel_user = released.sentinel_user;
        connect.sentinel_pass_file = released.sentinel_pass_file;
        connect.cacert = released.cacert;
        connect.cert = released.cert;
        connect.key = released.key;
        connect
    }
}

/// Which daemon to ask, and how to log in.
#[derive(Args, Clone, Debug)]
pub struct ConnectArgs {
    /// Address of a vedette, redis-sentinel or valkey-sentinel. [default: the environment variable VEDETTE_AT,
    /// or 127.0.0.1:26379]
    #[arg(long, value_name = "HOST:PORT", value_parser = Secretive(daemon))]
    pub at: Option<(String, u16)>,
    /// User on the daemon.
    #[arg(long, value_name = "NAME")]
    pub sentinel_user: Option<String>,
    /// File with the daemon's password. [default: the environment variable REDISCLI_AUTH]
    #[arg(long, value_name = "FILE")]
    pub sentinel_pass_file: Option<PathBuf>,
    /// CA certificates that the daemon's certificate is verified with. Turns TLS on.
    #[arg(long, value_name = "FILE")]
    pub cacert: Option<PathBuf>,
    /// Client certificate.
    #[arg(long, value_name = "FILE", requires_all = ["cacert", "key"])]
    pub cert: Option<PathBuf>,
    /// Private key of the client certificate.
    #[arg(long, value_name = "FILE", requires_all = ["cacert", "cert"])]
    pub key: Option<PathBuf>,
}

/// Arguments of `vedette status`.
#[derive(Args, Clone, Debug)]
pub struct StatusArgs {
    /// Show this group with all its nodes and daemons.
    pub group: Option<String>,
    /// List all groups, including the healthy ones.
    #[arg(long)]
    pub all: bool,
    /// Form of the output.
    #[arg(long, value_enum, default_value_t)]
    pub output: Output,
    /// Which daemon to ask.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Arguments of `vedette watch`.
#[derive(Args, Clone, Debug)]
pub struct WatchArgs {
    /// The group. Without it, the events of all groups are shown.
    pub group: Option<String>,
    /// End after one failover.
    #[arg(long)]
    pub once: bool,
    /// Which daemon to ask.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Arguments of `vedette explain`.
#[derive(Args, Clone, Debug)]
pub struct ExplainArgs {
    /// The group.
    pub group: String,
    /// Show what happens if this fails together with the primary: host:ADDRESS, node:ADDRESS:PORT or
    /// daemon:ADDRESS:PORT.
    #[arg(long, value_name = "WHAT")]
    pub without: Option<String>,
    /// Form of the output.
    #[arg(long, value_enum, default_value_t)]
    pub output: Output,
    /// Which daemon to ask.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Arguments of `vedette doctor`.
#[derive(Args, Clone, Debug)]
pub struct DoctorArgs {
    /// Check only this group.
    pub group: Option<String>,
    /// Log in to the data nodes as this user, and check their settings, too. It needs the rights to run CONFIG GET,
    /// CLIENT LIST and ACL DRYRUN.
    #[arg(long, value_name = "NAME", default_value_if("node_pass_file", ArgPredicate::IsPresent, "default"))]
    pub node_user: Option<String>,
    /// File with that user's password, or with that of the default user. [default: the environment variable REDISCLI_AUTH]
    #[arg(long, value_name = "FILE")]
    pub node_pass_file: Option<PathBuf>,
    /// Also check the Pods: run kubectl with these options, such as '-n redis'. 'kubectl vedette doctor' always
    /// checks them.
    #[arg(long, value_name = "OPTIONS", allow_hyphen_values = true)]
    pub kubectl: Option<String>,
    /// Form of the output.
    #[arg(long, value_enum, default_value_t)]
    pub output: Output,
    /// Which daemon to ask.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Arguments of `vedette history`.
#[derive(Args, Clone, Debug)]
pub struct HistoryArgs {
    /// Show only the failovers of this group.
    pub group: Option<String>,
    /// Show the phases of this failover.
    #[arg(requires = "group")]
    pub epoch: Option<u64>,
    /// Form of the output.
    #[arg(long, value_enum, default_value_t)]
    pub output: Output,
    /// Which daemon to ask.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Arguments of `vedette switchover`.
#[derive(Args, Clone, Debug)]
pub struct SwitchoverArgs {
    /// The group.
    pub group: String,
    /// Promote this replica instead of the best one.
    #[arg(long, value_name = "HOST:PORT")]
    pub to: Option<String>,
    /// Reason for the switchover, recorded in the log and the history.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    pub reason: String,
    /// Go on even if writes are lost: the primary can't hold them back, or the replica in --to lacks writes or has
    /// priority 0.
    #[arg(long)]
    pub accept_loss: bool,
    /// Don't ask for confirmation.
    #[arg(short, long)]
    pub yes: bool,
    /// How long to wait for the switchover to finish, in seconds or with a unit, such as 2m.
    #[arg(long, value_name = "TIME", default_value_t = 60, value_parser = |text: &str| seconds(text, 1..=3600))]
    pub timeout: u64,
    /// Which daemon to ask.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Arguments of `vedette reset`.
#[derive(Args, Clone, Debug)]
pub struct ResetArgs {
    /// The group.
    pub group: String,
    /// Forget the replicas and daemons that are gone, and nothing else.
    #[arg(long, required = true)]
    pub stale: bool,
    /// A member is gone if it has been down and silent for this time, in seconds or with a unit, such as 1h.
    #[arg(long, value_name = "TIME", default_value_t = STALE_AFTER.as_secs())]
    #[arg(value_parser = |text: &str| seconds(text, 0..=u64::MAX))]
    pub gone_for: u64,
    /// Which daemon to ask first. It names the others.
    #[command(flatten)]
    pub connect: ConnectArgs,
}
