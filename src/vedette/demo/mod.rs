//! `vedette demo`: shows a failover with real processes in the terminal.
//!
//! It starts a primary, two replicas, three daemons and a writer on free ports of 127.0.0.1. It kills the
//! primary, prints the phases of the failover and the number of lost writes, and then moves the primary with
//! SENTINEL FAILOVER. At last it runs FLUSHALL, and undoes it from a backup. All processes are ended and
//! the temporary folder is removed, also after an error, a panic or Ctrl-C.

mod args;
mod backup;
mod error;
mod events;
mod find;
mod folder;
mod ports;
mod process;
mod processes;
mod scene;
mod screen;
mod session;
mod steps;
mod text;
mod timeline;
mod watch;
mod writer;

use std::cell::Cell;
use std::error::Error as _;
use std::io::{self, Write};
use std::process::ExitCode;

use tokio::runtime::Builder;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::LocalSet;

pub use args::DemoArgs;
pub use error::Error;
use find::Programs;
use processes::Processes;
use screen::{Look, Screen};
use session::Session;
use text::{Line, Tone};

const FAILED: u8 = 1;
/// Exit status after a signal: this plus the signal's number.
const SIGNALLED: u8 = 128;

/// Runs the demo and returns its exit status: 0; 1 after an error, which is printed on standard error; 128 +
/// n if signal n arrives before all steps have been shown. Must not be called inside an async runtime.
#[must_use]
pub fn run(args: &DemoArgs) -> ExitCode {
    match show(args) {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            print_error(&error);
            ExitCode::from(FAILED)
        }
    }
}

/// Prints the error and its causes on standard error. A closed standard output isn't reported, because the
/// reader closed it.
fn print_error(error: &Error) {
    if matches!(error, Error::Output { source } if source.kind() == io::ErrorKind::BrokenPipe) {
        return;
    }
    let mut text = format!("vedette demo: {error}");
    let mut cause = error.source();
    while let Some(inner) = cause {
        text.push_str(&format!(": {inner}"));
        cause = inner.source();
    }
    // If standard error is closed too, the error can't be reported.
    let _ = writeln!(io::stderr().lock(), "{text}");
}

fn show(args: &DemoArgs) -> Result<u8, Error> {
    let programs = Programs::find(args)?;
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|source| Error::Runtime { source })?;
    LocalSet::new().block_on(&runtime, async {
        // From here on a signal ends the demo in order. No process runs yet.
        let mut signals = Signals::new().map_err(|source| Error::Runtime { source })?;
        let mut processes = Processes::prepare(programs, args.keep)?;
        let shown = Cell::new(false);
        let ended = tokio::select! {
            result = run_all(&mut processes, args, &shown) => result.map(|()| 0),
            code = signals.next() => Ok(if shown.get() { 0 } else { code }),
        };
        processes.stop().await;
        if let Some(folder) = processes.kept() {
            let line = Line::of(format!("configuration files and logs: {folder}"));
            Screen::new(io::stdout(), Look::detect(true)).line(&line);
        }
        ended
    })
}

/// Shows all steps and sets `shown`. Then returns with `--once`, otherwise stays up.
async fn run_all(processes: &mut Processes, args: &DemoArgs, shown: &Cell<bool>) -> Result<(), Error> {
    let screen = Screen::new(io::stdout(), Look::detect(args.plain));
    let mut session = Session::new(processes, screen);
    let programs = session.processes.programs();
    let head = Line::default().and(Tone::Strong, "vedette demo");
    session.print(
        &head.and(Tone::Dim, format!(": {} and {}", programs.server.display(), programs.sentinel.display())),
    );
    if let Some(admin) = session.map.daemons[0].admin {
        session.print(&Line::of(format!("Watch it in a browser: http://127.0.0.1:{admin}/")));
    }
    steps::run_steps(&mut session).await?;
    shown.set(true);
    if args.once { Ok(()) } else { steps::stay_up(&mut session).await }
}

/// The signals that end the demo.
struct Signals {
    interrupt: Signal,
    terminate: Signal,
    hangup: Signal,
}

impl Signals {
    fn new() -> io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: signal(SignalKind::hangup())?,
        })
    }

    /// Waits for a signal and returns the exit status for it.
    async fn next(&mut self) -> u8 {
        tokio::select! {
            _ = self.interrupt.recv() => SIGNALLED + 2,
            _ = self.terminate.recv() => SIGNALLED + 15,
            _ = self.hangup.recv() => SIGNALLED + 1,
        }
    }
}
