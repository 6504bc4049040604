//! Runs what the command line requests.

use std::env;
use std::ffi::OsString;
use std::fmt::Display;
use std::io::{self, Write as _};
use std::process::ExitCode;

use serde_json::{Value, json};

use super::commands::{Command, RepairArgs};
use super::manual::{completions, manual};
use super::request::{Request, first_file_hint, usage_status};
use super::version;
use crate::config::repair::{repair, repair_file};
use crate::config::system::{RealSystem, read_regular};
use crate::config::{Loaded, Sources, load};
use crate::console::{self, Mode, Output, convert, start};
use crate::init::InitArgs;
use crate::process::{EXIT_REFUSED, ProcessHost, Supervisor, background};
use crate::telemetry::Telemetry;
use crate::types::action::Level;
use crate::{agent, app, demo, init, manager, operator};

/// The whole program. `args` begins with its name, and `commit` is the one that it was built from.
#[doc(hidden)]
#[must_use]
pub fn main(args: &[OsString], commit: Option<&str>) -> ExitCode {
    if let Some((status, message)) = console::run_as_plugin(args) {
        print_error(&message.map(|message| format!("kubectl vedette: {message}\n")).unwrap_or_default());
        return ExitCode::from(status);
    }
    match Request::parse(args, env::var_os("VEDETTE_IDENTITY").as_deref()) {
        Request::Daemon(sources) => {
            let hint = first_file_hint(args, &sources);
            let code = daemon(&sources).unwrap_or_else(|error| {
                print_error(&format!("vedette: {error:#}\n"));
                ExitCode::from(EXIT_REFUSED)
            });
            print_error(&hint.unwrap_or_default());
            code
        }
        Request::Print { text, error: true } => {
            print_error(&text);
            ExitCode::from(usage_status(args))
        }
        Request::Print { text, error: false } => print(text.as_bytes()),
        Request::Run(command) => run(*command, commit),
    }
}

fn run(command: Command, commit: Option<&str>) -> ExitCode {
    match command {
        Command::Status(args) => ended(start::status(args)),
        Command::List(args) => ended(start::list(args)),
        Command::Watch(args) => ended(start::watch(args)),
        Command::Explain(args) => ended(start::explain(args)),
        Command::Doctor(args) => ended(start::doctor(args)),
        Command::History(args) => ended(start::history(args)),
        Command::Config(args) => ended(start::config(args)),
        Command::Get(args) => ended(start::get(args)),
        Command::Set(args) => ended(start::set(args)),
        Command::Switchover(args) => ended(start::switchover(args)),
        Command::Promote(args) => ended(start::promote(args)),
        Command::Detach(args) => ended(start::detach(args)),
        Command::Reset(args) => ended(start::reset(args)),
        Command::Pause(args) => ended(start::pause(args)),
        Command::Resume(args) => ended(start::resume(args)),
        Command::Add(args) => ended(start::add(args)),
        Command::Remove(args) => ended(start::remove(args)),
        Command::Backup(args) => ended(start::backup(args)),
        Command::Restore(args) => ended(start::restore(args)),
        Command::Forward(args) => ended(start::forward(args)),
        Command::Init { args, mode } => changed("init", mode, write_first_file(&args, mode)),
        Command::Repair(args) => changed("repair", args.mode, lower_epochs(&args)),
        Command::Convert(args) => {
            let result = convert::run(&args).map(|report| (report.to_string(), json!(report)));
            changed("convert", args.mode, result.map_err(|error| anyhow::anyhow!("{error}")))
        }
        Command::Acl(args) => print(args.line().as_bytes()),
        Command::Demo(args) => demo::run(&args),
        Command::Boot(args) => finished("boot", agent::boot(&args)),
        Command::Ready { args, cluster: false } => match agent::ready(&args) {
            Ok(readiness) => judged("ready", readiness.is_ready(), &readiness),
            Err(error) => fail("ready", &error.into()),
        },
        Command::Ready { args, cluster: true } => in_cluster("ready", agent::ready_in_cluster(&args)),
        Command::Leave { args, cluster: false } => match agent::leave(&args) {
            Ok(outcome) => judged("leave", outcome.is_success(), &outcome),
            Err(error) => fail("leave", &error.into()),
        },
        Command::Leave { args, cluster: true } => in_cluster("leave", agent::leave_cluster(&args)),
        Command::Operator(args) => finished("operator", operator::run(&args).map(|_| "")),
        Command::Ui(args) => finished("ui", manager::ui(&args).map(|_| "")),
        Command::Manager(args) => finished("manager", manager::manager(&args).map(|_| "")),
        Command::Record(args) => finished("record", manager::record(&args).map(|_| "")),
        Command::Version { output } => print(version::text(commit, output).as_bytes()),
        Command::Man => {
            let mut text = Vec::new();
            // Writing to a Vec can't fail.
            let _ = manual(&mut text);
            print(&text)
        }
        Command::Completions { shell } => {
            let mut text = Vec::new();
            completions(shell, &mut text);
            print(&text)
        }
    }
}

/// Loads the configuration, moves to the background if `daemonize` says so, and runs the daemon until it
/// ends.
fn daemon(sources: &Sources) -> anyhow::Result<ExitCode> {
    let started_in = env::current_dir()?;
    let is_background = background::is_background();
    if is_background {
        background::detach()?;
    }
    let Loaded { config, notes, stdin } = match load(sources, &RealSystem) {
        Ok(loaded) => loaded,
        Err(refusal) => {
            let log = Telemetry::init(refusal.log.clone())?;
            for (level, note) in &refusal.notes {
                log.line(*level, None, note);
            }
            if let Some(line) = refusal.log_line() {
                log.line(Level::Warning, None, line);
            }
            log.flush();
            print_error(&refusal.block());
            return Ok(ExitCode::from(EXIT_REFUSED));
        }
    };
    let supervisor = Supervisor::find(config.general.supervised);
    let wants_background = config.general.daemonize && supervisor == Supervisor::None;
    if wants_background && !is_background {
        background::start(&started_in, &stdin)?;
        return Ok(ExitCode::SUCCESS);
    }
    let log = Telemetry::init(config.general.log_config(config.own.log_format))?;
    for (level, note) in &notes {
        log.line(*level, None, note);
    }
    let host = ProcessHost::new(&config, supervisor, wants_background, log.clone());
    host.starting();
    let code = app::run(config, &log, &host);
    log.flush();
    Ok(ExitCode::from(code))
}

fn write_first_file(args: &InitArgs, mode: Mode) -> anyhow::Result<(String, Value)> {
    let text = if mode.dry_run { init::check(args)? } else { init::run(args)? };
    let fields = json!({"file": args.file(), "text": text});
    Ok((text, fields))
}

fn lower_epochs(RepairArgs { file, mode }: &RepairArgs) -> anyhow::Result<(String, Value)> {
    let name = file.display().to_string();
    let failed = |error: &dyn Display| anyhow::anyhow!("failed to repair '{name}': {error}");
    let (count, verb) = if mode.dry_run {
        (repair(&read_regular(file).map_err(|error| failed(&error))?).1, "would be")
    } else {
        (repair_file(file).map_err(|error| failed(&error))?, "were")
    };
    Ok((format!("'{name}': {count} epochs {verb} lowered\n"), json!({"file": name, "lowered": count})))
}

/// Ends a command that changes a file. The result has its text, and the fields of its JSON object.
fn changed(tool: &str, mode: Mode, result: anyhow::Result<(String, Value)>) -> ExitCode {
    if mode.output == Output::Text {
        return finished(tool, result.map(|(text, _)| text));
    }
    let fields = result.as_ref().map_or_else(|_| json!({}), |(_, fields)| fields.clone());
    let error = result.as_ref().err().map(|error| format!("{error:#}"));
    let object = mode.object(tool, fields, result.is_ok(), error.as_deref());
    let printed = print(format!("{object:#}\n").as_bytes());
    result.map_or_else(|error| fail(tool, &error), |_| printed)
}

fn ended((exit, message): start::Ended) -> ExitCode {
    print_error(&message.map(|message| format!("vedette: {message}\n")).unwrap_or_default());
    ExitCode::from(exit as u8)
}

fn finished(tool: &str, result: Result<impl AsRef<str>, impl Into<anyhow::Error>>) -> ExitCode {
    match result {
        Ok(text) => print(text.as_ref().as_bytes()),
        Err(error) => fail(tool, &error.into()),
    }
}

fn judged(tool: &str, is_success: bool, line: &dyn Display) -> ExitCode {
    if is_success { print(format!("{line}\n").as_bytes()) } else { fail(tool, &anyhow::anyhow!("{line}")) }
}

fn in_cluster(tool: &str, result: Result<impl Display, impl Display>) -> ExitCode {
    match result {
        Ok(line) => judged(tool, true, &line),
        Err(line) => judged(tool, false, &line),
    }
}

fn fail(tool: &str, error: &anyhow::Error) -> ExitCode {
    print_error(&format!("vedette {tool}: {error:#}\n"));
    ExitCode::from(EXIT_REFUSED)
}

fn print(text: &[u8]) -> ExitCode {
    match io::stdout().lock().write_all(text) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::from(EXIT_REFUSED),
    }
}

fn print_error(text: &str) {
    // If standard error is closed, nothing can be reported.
    let _ = io::stderr().lock().write_all(text.as_bytes());
}
