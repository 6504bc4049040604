//! The command line as the released Rust API has it. These types can't grow, so the program has its own.

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;

use clap::{Arg, ArgAction, FromArgMatches as _, Subcommand};

use super::request::{Request, tool_words};
use crate::agent::{BootArgs, LeaveArgs, ReadyArgs};
use crate::config::Sources;
use crate::console;
use crate::demo::DemoArgs;
use crate::init::InitArgs;
use crate::manager::{ManagerArgs, RecordArgs, UiArgs};
use crate::operator::OperatorArgs;

const CLUSTER: &str = "cluster";

/// What the command line requests.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "a process has one value, and the variants are public")]
pub enum Invocation {
    /// Run the daemon.
    Daemon(Sources),
    /// Print a text and exit.
    Print {
        /// The text, with its line feed at the end.
        text: String,
        /// Whether it goes to standard error, with exit status 1.
        error: bool,
    },
    /// Run one of the other commands.
    Tool(Tool),
}

/// The commands other than the daemon.
#[derive(Clone, Debug, Subcommand)]
pub enum Tool {
    /// The commands that ask a daemon.
    #[command(flatten)]
    Console(console::Command),
    /// `vedette init`.
    Init(Box<InitArgs>),
    /// `vedette demo`.
    Demo(DemoArgs),
    /// `vedette boot`.
    Boot(BootArgs),
    /// `vedette ready`.
    #[command(arg = cluster_flag())]
    Ready(Box<ReadyArgs>),
    /// `vedette leave`.
    #[command(arg = cluster_flag())]
    Leave(Box<LeaveArgs>),
    /// `vedette operator`.
    Operator(OperatorArgs),
    /// `vedette ui`.
    Ui(Box<UiArgs>),
    /// `vedette manager`.
    Manager(Box<ManagerArgs>),
    /// `vedette record`.
    Record(Box<RecordArgs>),
    /// `vedette repair`.
    Repair {
        /// The configuration file.
        file: PathBuf,
    },
    /// `vedette man`.
    Man,
    /// `vedette completions`.
    Completions {
        /// The shell.
        #[arg(value_enum)]
        shell: clap_complete::Shell,
    },
    /// `vedette ready --cluster`.
    #[command(skip)]
    ReadyInCluster(Box<ReadyArgs>),
    /// `vedette leave --cluster`.
    #[command(skip)]
    LeaveCluster(Box<LeaveArgs>),
}

fn cluster_flag() -> Arg {
    Arg::new(CLUSTER).long(CLUSTER).action(ArgAction::SetTrue)
}

/// Parses a command line that begins with the program's name. `identity` is the value of the environment
/// variable VEDETTE_IDENTITY. A command or an option that [`Tool`] has no room for is an error, so that no `--dry-run`
/// gets lost.
#[must_use]
pub fn parse(args: &[OsString], identity: Option<&OsStr>) -> Invocation {
    match Request::parse(args, identity) {
        Request::Daemon(sources) => Invocation::Daemon(sources),
        Request::Print { text, error } => Invocation::Print { text, error },
        Request::Run(_) => match tool(&tool_words(args)) {
            Ok(tool) => Invocation::Tool(tool),
            Err(error) => Invocation::Print {
                text: console::hide_logins(error.render().to_string(), args),
                error: true,
            },
        },
    }
}

fn tool(words: &[OsString]) -> Result<Tool, clap::Error> {
    let definition = Tool::augment_subcommands(clap::Command::new("vedette").disable_help_subcommand(true));
    let matches = definition.try_get_matches_from(words)?;
    let in_cluster = || matches.subcommand().is_some_and(|(_, options)| options.get_flag(CLUSTER));
    let tool = Tool::from_arg_matches(&matches)?;
    Ok(
        if let Tool::Ready(args) = &tool
            && in_cluster()
        {
            Tool::ReadyInCluster(args.clone())
        } else if let Tool::Leave(args) = &tool
            && in_cluster()
        {
            Tool::LeaveCluster(args.clone())
        } else {
            tool
        },
    )
}
