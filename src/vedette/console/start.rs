//! Starts each command: reads the variables and the file, finds a daemon that answers, and completes the group.

use std::future::Future;

use super::args::{
    ConfigArgs, DoctorArgs, ExplainArgs, GetArgs, HistoryArgs, ListArgs, ResetArgs, StatusArgs,
    SwitchoverArgs, WatchArgs,
};
use super::backup::{BackupArgs, RestoreArgs};
use super::change_args::{AddArgs, PauseArgs, RemoveArgs, ResumeArgs, SetArgs};
use super::connection::ConnectArgs;
use super::forward::ForwardArgs;
use super::group::Search;
use super::node_args::{NodeArgs, PromoteArgs};
use super::report::{Mode, Report};
use super::table::{Terminal, WIDTH, wrap};
use super::{Exit, Failure, group};

/// The exit status of a command, and a message for standard error.
pub(crate) type Ended = (Exit, Option<String>);

/// The connection options of a command, and the group that it needs.
type Parts<A> = fn(&mut A) -> (&mut ConnectArgs, Option<&mut String>);

pub(crate) fn status(mut args: StatusArgs) -> Ended {
    complete(async {
        prepare((&mut args.connect, args.group.as_mut())).await?;
        let terminal = &mut terminal(&args.connect);
        args.connect.lend_node_login().await?;
        let result = match super::status::run(&args, terminal).await {
            Err(refusal @ Failure::NoDaemon(_)) => {
                super::redis_cluster::status(&args, refusal, terminal).await
            }
            result => result,
        };
        let exit = result.map_err(|failure| args.connect.explain(failure))?;
        if exit == Exit::Done {
            args.connect.check_local_daemon().await?;
        }
        Ok(exit)
    })
}

pub(crate) fn config(args: ConfigArgs) -> Ended {
    complete(async { super::connection::show::run(args, &mut Terminal::standard()) })
}

pub(crate) fn doctor(args: DoctorArgs) -> Ended {
    let work = async |args: &DoctorArgs, terminal: &mut Terminal| match super::doctor::run(args, terminal)
        .await
    {
        Err(refusal @ Failure::NoDaemon(_)) => super::redis_cluster::doctor(args, refusal, terminal).await,
        result => result,
    };
    read(args, |args| (&mut args.connect, None), work)
}

pub(crate) fn list(args: ListArgs) -> Ended {
    read(args, |args| (&mut args.connect, None), super::list::run)
}

pub(crate) fn get(mut args: GetArgs) -> Ended {
    complete(async {
        args.connect.settle()?;
        args.select_group().await?;
        let result = super::settings::get(&args, &mut terminal(&args.connect)).await;
        result.map_err(|failure| args.connect.explain(failure))
    })
}

pub(crate) fn watch(args: WatchArgs) -> Ended {
    read(args, |args| (&mut args.connect, None), super::watch::run)
}

pub(crate) fn explain(args: ExplainArgs) -> Ended {
    read(args, |args| (&mut args.connect, Some(&mut args.group)), super::explain::run)
}

pub(crate) fn history(args: HistoryArgs) -> Ended {
    read(args, |args| (&mut args.connect, None), super::history::run)
}

pub(crate) fn switchover(args: SwitchoverArgs) -> Ended {
    change(
        "switchover",
        args.mode,
        Ok(args),
        |args| (&mut args.connect, Some(&mut args.group)),
        super::switchover::run,
    )
}

pub(crate) fn promote(args: PromoteArgs) -> Ended {
    let parts: Parts<PromoteArgs> = |args| (&mut args.target.connect, Some(&mut args.target.group));
    let mode = args.target.mode;
    let args = args.target.clone().arranged().map(|target| PromoteArgs { target, ..args });
    change("promote", mode, args, parts, super::promote::run)
}

pub(crate) fn detach(args: NodeArgs) -> Ended {
    change(
        "detach",
        args.mode,
        args.arranged(),
        |args| (&mut args.connect, Some(&mut args.group)),
        super::detach::run,
    )
}

pub(crate) fn reset(args: ResetArgs) -> Ended {
    change("reset", args.mode, Ok(args), |args| (&mut args.connect, Some(&mut args.group)), super::reset::run)
}

pub(crate) fn pause(args: PauseArgs) -> Ended {
    change(
        "pause",
        args.mode,
        Ok(args),
        |args| (&mut args.connect, Some(&mut args.group)),
        super::pause::pause,
    )
}

pub(crate) fn resume(args: ResumeArgs) -> Ended {
    change(
        "resume",
        args.mode,
        Ok(args),
        |args| (&mut args.connect, Some(&mut args.group)),
        super::pause::resume,
    )
}

pub(crate) fn set(args: SetArgs) -> Ended {
    change(
        "set",
        args.mode,
        args.arranged(),
        |args| (&mut args.connect, Some(&mut args.group)),
        super::change::set,
    )
}

pub(crate) fn add(args: AddArgs) -> Ended {
    change("add", args.mode, Ok(args), |args| (&mut args.connect, Some(&mut args.group)), super::change::add)
}

pub(crate) fn remove(args: RemoveArgs) -> Ended {
    change(
        "remove",
        args.mode,
        args.checked(),
        |args| (&mut args.connect, Some(&mut args.group)),
        super::change::remove,
    )
}

pub(crate) fn forward(args: ForwardArgs) -> Ended {
    complete(super::forward::run(args))
}

pub(crate) fn backup(mut args: BackupArgs) -> Ended {
    complete(async {
        let connect = super::backup::prepare(&mut args).await?;
        let terminal = &mut Terminal::standard();
        let result = tokio::select! {
            result = super::backup::run(&args, terminal) => result,
            never = connect.keep_choosing(), if args.is_follower() => match never {},
        };
        result.map_err(|failure| connect.explain(failure))
    })
}

pub(crate) fn restore(mut args: RestoreArgs) -> Ended {
    complete(async {
        let connect = super::backup::prepare_restore(&mut args).await?;
        super::backup::restore(&args, &mut Terminal::standard())
            .await
            .map_err(|failure| connect.explain(failure))
    })
}

/// Runs a command that only reads.
fn read<A>(
    mut args: A,
    parts: Parts<A>,
    work: impl AsyncFnOnce(&A, &mut Terminal) -> Result<Exit, Failure>,
) -> Ended {
    complete(async {
        let connect = prepare(parts(&mut args)).await?;
        work(&args, &mut terminal(&connect)).await.map_err(|failure| connect.explain(failure))
    })
}

/// Runs a command that changes something.
fn change<A>(
    name: &'static str,
    mode: Mode,
    args: Result<A, Failure>,
    parts: Parts<A>,
    work: impl AsyncFnOnce(&A, &mut Report) -> Result<Exit, Failure>,
) -> Ended {
    complete(async {
        let mut report = Report::new(name, mode);
        let result = async {
            let mut args = args?;
            let connect = prepare(parts(&mut args)).await?;
            report.terminal.paste = connect.paste();
            report.set("group", parts(&mut args).1);
            work(&args, &mut report).await.map_err(|failure| connect.explain(failure))
        };
        let result = result.await;
        report.end(result)
    })
}

async fn prepare((connect, group): (&mut ConnectArgs, Option<&mut String>)) -> Result<ConnectArgs, Failure> {
    connect.settle()?;
    match group {
        Some(group) => group::select(group, connect, Search::Required).await?,
        None => connect.choose().await?,
    }
    Ok(connect.clone())
}

fn terminal(connect: &ConnectArgs) -> Terminal {
    let mut terminal = Terminal::standard();
    terminal.paste = connect.paste();
    terminal
}

fn complete(work: impl Future<Output = Result<Exit, Failure>>) -> Ended {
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
        // systemd makes an entry of each line, and a search would miss a wrapped phrase.
        Err(failure) if std::env::var_os("JOURNAL_STREAM").is_some() => {
            (failure.exit(), Some(failure.to_string()))
        }
        // Leave room for the program's name, which is printed first.
        Err(failure) => {
            (failure.exit(), Some(wrap(&failure.to_string(), WIDTH - "vedette: ".len()).join("\n")))
        }
    }
}
