//! `vedette backup` and `vedette restore`: what the user gives and reads. `crate::backup` does the work.

mod admin;
mod args;
mod bar;
mod commands;
mod copy_args;
mod copy_text;
mod direct;
mod ending;
mod find;
mod follow;
mod list;
mod origin;
mod prepare;
mod rebuilt;
mod restore;
mod session;
mod stream_args;
mod take;
mod times;
mod undo;
mod verify;

use self::args::BackupCommand;
pub(crate) use self::args::{BackupArgs, RestoreArgs};
pub(super) use self::prepare::{prepare, prepare_restore};
pub(super) use self::restore::restore;
use super::report::UNCHANGED;
use super::table::Terminal;
use super::{Exit, Failure};
use crate::backup::{Error, scratch};

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Usage(text) => Self::Usage(text),
            Error::NoAnswer(text) => Self::NoAnswer(text),
            Error::Timeout(text) => Self::Timeout(text),
            Error::Damaged(text) | Error::TooLarge(text, _) | Error::Failed(text) => Self::Refused(text),
        }
    }
}

pub(super) async fn run(args: &BackupArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    match &args.command {
        BackupCommand::Take(args) => take::take(args, terminal).await,
        BackupCommand::Follow(args) => follow::follow(args).await,
        BackupCommand::Find(args) => find::find(args, terminal).await,
        BackupCommand::Verify(args) => verify::verify(args, terminal).await,
        BackupCommand::List(args) => list::list(args, terminal).await,
        BackupCommand::Prune(args) => list::prune(args, terminal).await,
        BackupCommand::Earlier { name, owner, common } => {
            rebuilt::earlier(name, owner, common, terminal).await
        }
        BackupCommand::RunServer { parent, command } => {
            Err(Failure::Refused(scratch::run_server(*parent, command).to_string()))
        }
    }
}
