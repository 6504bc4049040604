//! Entry point of the program: parses the command line, then runs the daemon or a tool.

use std::env;
use std::ffi::OsString;
use std::io::{self, Write as _};
use std::process::ExitCode;

use vedette::cli::{self, Invocation, Tool};
use vedette::config::repair::repair_file;
use vedette::config::system::RealSystem;
use vedette::config::{Loaded, Sources, load};
use vedette::process::{EXIT_REFUSED, ProcessHost, Supervisor, background};
use vedette::telemetry::Telemetry;
use vedette::types::action::Level;
use vedette::{agent, app, console, demo, init, manager, operator};

fn main() -> ExitCode {
    let args: Vec<OsString> = env::args_os().collect();
    if let Some((status, message)) = console::run_as_plugin(&args) {
        print_error(&message.map(|message| format!("kubectl vedette: {message}\n")).unwrap_or_default());
        return ExitCode::from(status);
    }
    if let Some((exit, message)) = cli::run_newer_tool(&args) {
        print_error(&message.map(|message| format!("vedette: {message}\n")).unwrap_or_default());
        return ExitCode::from(exit as u8);
    }
    match cli::parse(&args, env::var_os("VEDETTE_IDENTITY").as_deref()) {
        Invocation::Daemon(sources) => {
            let hint = cli::first_file_hint(&args, &sources);
            let code = daemon(&sources).unwrap_or_else(|error| {
                print_error(&format!("vedette: {error:#}\n"));
                ExitCode::from(EXIT_REFUSED)
            });
            print_error(&hint.unwrap_or_default());
            code
        }
        Invocation::Print { text, error: true } => {
            print_error(&text);
            ExitCode::from(cli::usage_status(&args))
        }
        Invocation::Print { text, error: false } => print(text.as_bytes()),
        Invocation::Tool(tool) => run_tool(&tool),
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

fn run_tool(tool: &Tool) -> ExitCode {
    let mut text = Vec::new();
    match tool {
        Tool::Console(command) => {
            let (exit, message) = console::run(command);
            print_error(&message.map(|message| format!("vedette: {message}\n")).unwrap_or_default());
            return ExitCode::from(exit as u8);
        }
        Tool::Init(args) => match init::run(args) {
            Ok(report) => text = report.into_bytes(),
            Err(error) => return fail("init", &error.into()),
        },
        Tool::Demo(args) => return demo::run(args),
        Tool::Boot(args) => match agent::boot(args) {
            Ok(message) => text = message.into_bytes(),
            Err(error) => return fail("boot", &error.into()),
        },
        Tool::Ready(args) => match agent::ready(args) {
            Ok(readiness) if readiness.is_ready() => text = format!("{readiness}\n").into_bytes(),
            Ok(readiness) => return fail("ready", &anyhow::anyhow!("{readiness}")),
            Err(error) => return fail("ready", &error.into()),
        },
        Tool::Leave(args) => match agent::leave(args) {
            Ok(outcome) if outcome.is_success() => text = format!("{outcome}\n").into_bytes(),
            Ok(outcome) => return fail("leave", &anyhow::anyhow!("{outcome}")),
            Err(error) => return fail("leave", &error.into()),
        },
        Tool::ReadyInCluster(args) => match agent::ready_in_cluster(args) {
            Ok(line) => text = format!("{line}\n").into_bytes(),
            Err(line) => return fail("ready", &anyhow::anyhow!(line)),
        },
        Tool::LeaveCluster(args) => match agent::leave_cluster(args) {
            Ok(line) => text = format!("{line}\n").into_bytes(),
            Err(line) => return fail("leave", &anyhow::anyhow!(line)),
        },
        Tool::Operator(args) => {
            if let Err(error) = operator::run(args) {
                return fail("operator", &error.into());
            }
        }
        Tool::Ui(args) => {
            if let Err(error) = manager::ui(args) {
                return fail("ui", &error);
            }
        }
        Tool::Manager(args) => {
            if let Err(error) = manager::manager(args) {
                return fail("manager", &error);
            }
        }
        Tool::Record(args) => {
            if let Err(error) = manager::record(args) {
                return fail("record", &error);
            }
        }
        Tool::Repair { file } => match repair_file(file) {
            Ok(count) => text = format!("'{}': {count} epochs were lowered\n", file.display()).into_bytes(),
            Err(error) => {
                return fail("repair", &anyhow::anyhow!("failed to repair '{}': {error}", file.display()));
            }
        },
        // Writing to a Vec can't fail.
        Tool::Man => drop(cli::manual(&mut text)),
        Tool::Completions { shell } => cli::completions(*shell, &mut text),
    }
    print(&text)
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
