//! `daemonize yes`: the process starts a second process in the background, in a new session, and exits.

use std::env;
use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

/// Environment variable that marks the background process. Scripts must not inherit it: a daemon that a
/// script starts must move to the background itself.
pub const MARKER: &str = "VEDETTE_BACKGROUND";

/// Whether this is the background process.
#[must_use]
pub fn is_background() -> bool {
    env::var_os(MARKER).is_some()
}

/// Detaches the process from the terminal by starting a new session.
///
/// # Errors
/// The system refuses it.
pub fn detach() -> io::Result<()> {
    rustix::process::setsid()?;
    Ok(())
}

/// Starts the background process: this program with the same arguments in the folder `dir`, with `stdin` as
/// its input and without output. Returns its pid.
///
/// # Errors
/// The process can't be started.
pub fn start(dir: &Path, stdin: &[u8]) -> io::Result<u32> {
    // After `runuser -u redis` the user may have no right to enter `dir`, such as the home of root. No relative
    // path can lead to a file there, so the daemon can start in any folder.
    let _ = env::set_current_dir(dir);
    let mut args = env::args_os();
    let name = args.next().unwrap_or_else(|| "vedette".into());
    let mut command = Command::new(env::current_exe()?);
    command
        .arg0(name)
        .args(args)
        .env(MARKER, "1")
        .stdin(if stdin.is_empty() { Stdio::null() } else { Stdio::piped() })
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let mut child = command.spawn()?;
    if let Some(mut pipe) = child.stdin.take() {
        pipe.write_all(stdin)?;
    }
    Ok(child.id())
}
