//! `vedette status`, `watch`, `explain`, `doctor`, `history`, `switchover` and `reset`: the commands for handling
//! and preventing incidents. `pause`, `resume`, `set`, `add` and `remove`: those for maintenance. `backup` and `restore`. They speak Sentinel's
//! protocol, also to a genuine redis-sentinel or valkey-sentinel.

mod addresses;
mod args;
mod backup;
mod change;
mod change_args;
mod cluster;
mod confirm;
mod daemons;
mod detach;
mod doctor;
mod explain;
mod forward;
mod history;
mod kubectl;
mod logins;
mod node_args;
mod nodes;
mod pause;
mod promote;
mod redis_cluster;
mod reset;
mod sentinel;
mod source;
mod status;
mod switchover;
mod table;
mod trial;
mod watch;

use std::future::Future;

pub(crate) use self::addresses::{hide_logins, refuse_logins};
pub use self::args::{
    ConnectArgs, DoctorArgs, ExplainArgs, HistoryArgs, Output, ResetArgs, StatusArgs, SwitchoverArgs,
    WatchArgs,
};
use self::backup::{BackupArgs, RestoreArgs};
use self::change_args::{AddArgs, PauseArgs, RemoveArgs, ResumeArgs, SetArgs};
pub use self::kubectl::run_as_plugin;
pub(crate) use self::node_args::NodeCommand;
use self::table::{Terminal, WIDTH, wrap};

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

/// The commands.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum Command {
    /// Show whether clients can write, what vedette is doing, and what you should do
    ///
    /// Exit status: 0 if all groups are healthy, 1 if a group has no primary or a failover would fail.
    ///
    /// If --at names a node of a Redis Cluster, it shows that cluster's shards and slots. The user and the
    /// password are then those of its nodes.
    #[command(mut_arg("sentinel_user", |arg| arg.visible_alias("node-user")))]
    #[command(mut_arg("sentinel_pass_file", |arg| arg.visible_alias("node-pass-file")))]
    Status(StatusArgs),
    /// Show the events of a failover as they happen
    Watch(WatchArgs),
    /// Explain which replica would be promoted, why the others would not, and what helps
    Explain(ExplainArgs),
    /// Check what would make a failover fail; changes nothing
    ///
    /// Exit status: 0 if a failover would work in every group, 1 if not.
    ///
    /// If --at names a node of a Redis Cluster, it checks that cluster.
    Doctor(DoctorArgs),
    /// Show past failovers, and how long each phase took
    History(HistoryArgs),
    /// Move the primary's role to the best replica or a chosen one, without losing a write
    Switchover(SwitchoverArgs),
    /// Forget the replicas and daemons that are gone, on every daemon
    Reset(ResetArgs),
    /// Stop automatic failovers of a group for some time, on all daemons
    Pause(PauseArgs),
    /// End the pause of a group, on all daemons
    Resume(ResumeArgs),
    /// Change a setting of a group on all daemons
    ///
    /// Exit status: 0 if all daemons have confirmed it, 1 if not.
    Set(SetArgs),
    /// Let all daemons monitor another group
    Add(AddArgs),
    /// Let all daemons stop monitoring a group; its data nodes keep running
    Remove(RemoveArgs),
    /// Take, list, verify and prune snapshots in a folder or an object storage
    Backup(Box<BackupArgs>),
    /// Bring a snapshot back: into a folder for a new server, or into a running group
    ///
    /// It deletes nothing. A folder must have no data. Before it copies keys into a running group, it says how many
    /// and asks. That needs redis-server or valkey-server on this machine, and memory for the whole snapshot.
    Restore(Box<RestoreArgs>),
}

/// The names of the commands.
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

/// Whether one of the commands has this name. [`NAMES`] lacks the newer ones, because its length is part of its type.
pub(crate) fn has_command(name: &str) -> bool {
    <Command as clap::Subcommand>::has_subcommand(name)
        || <NodeCommand as clap::Subcommand>::has_subcommand(name)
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

/// Runs a command. The text is an error message for standard error.
#[must_use]
pub fn run(command: &Command) -> (Exit, Option<String>) {
    complete(execute(command))
}

/// Like [`run`].
pub(crate) fn run_on_node(command: &NodeCommand) -> (Exit, Option<String>) {
    let terminal = &mut Terminal::standard();
    match command {
        NodeCommand::Promote(args) => complete(promote::run(args, terminal)),
        NodeCommand::Forward(args) => complete(forward::run(args)),
        NodeCommand::Detach(args) => complete(detach::run(args, terminal)),
    }
}

fn complete(work: impl Future<Output = Result<Exit, Failure>>) -> (Exit, Option<String>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let outcome = match runtime {
        Ok(runtime) => {
            let outcome = runtime.block_on(work);
            // A thread may still wait for an answer on the terminal, or for a disk that is gone.
            runtime.shutdown_background();
            outcome
        }
        Err(error) => Err(error.into()),
    };
    match outcome {
        Ok(exit) => (exit, None),
        // Leave room for the program's name, which is printed first.
        Err(failure) => {
            (failure.exit(), Some(wrap(&failure.to_string(), WIDTH - "vedette: ".len()).join("\n")))
        }
    }
}

async fn execute(command: &Command) -> Result<Exit, Failure> {
    let mut terminal = Terminal::standard();
    match command {
        Command::Status(args) => match status::run(args, &mut terminal).await {
            Err(refusal @ Failure::NoDaemon(_)) => redis_cluster::status(args, refusal, &mut terminal).await,
            result => result,
        },
        Command::Watch(args) => watch::run(args, &mut terminal).await,
        Command::Explain(args) => explain::run(args, &mut terminal).await,
        Command::Doctor(args) => match doctor::run(args, &mut terminal).await {
            Err(refusal @ Failure::NoDaemon(_)) => redis_cluster::doctor(args, refusal, &mut terminal).await,
            result => result,
        },
        Command::History(args) => history::run(args, &mut terminal).await,
        Command::Switchover(args) => switchover::run(args, &mut terminal).await,
        Command::Reset(args) => reset::run(args, &mut terminal).await,
        Command::Pause(args) => pause::pause(args, &mut terminal).await,
        Command::Resume(args) => pause::resume(args, &mut terminal).await,
        Command::Set(args) => change::set(args, &mut terminal).await,
        Command::Add(args) => change::add(args, &mut terminal).await,
        Command::Remove(args) => change::remove(args, &mut terminal).await,
        Command::Backup(args) => backup::run(args, &mut terminal).await,
        Command::Restore(args) => backup::restore(args, &mut terminal).await,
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
