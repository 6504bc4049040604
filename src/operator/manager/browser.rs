//! Opens the page in the user's browser.
//!
//! Each local user can read the arguments of a process. So the browser doesn't get the address with the key, but a file
//! that only its owner can read, and that leads there.

use std::env;
use std::io::{self, Write as _};
use std::process::{Command, Stdio};

use tempfile::NamedTempFile;

use crate::telemetry::Telemetry;
use crate::types::action::Level;

/// The file is deleted when the result is dropped. `address` has no character that is special in HTML.
pub(super) fn open(address: &str, log: &Telemetry) -> Option<NamedTempFile> {
    let usual = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
    let program =
        env::var("BROWSER").ok().filter(|name| !name.is_empty()).unwrap_or_else(|| usual.to_owned());
    let start = || -> io::Result<NamedTempFile> {
        let mut file = tempfile::Builder::new().prefix("vedette-").suffix(".html").tempfile()?;
        write!(
            file,
            r#"<!doctype html><title>vedette</title><meta http-equiv="refresh" content="0;url={address}">"#
        )?;
        let mut command = Command::new(&program);
        command.arg(file.path()).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        // Ctrl-C must not end a browser that this has started.
        let mut browser = std::os::unix::process::CommandExt::process_group(&mut command, 0).spawn()?;
        std::thread::Builder::new().name("browser".to_owned()).spawn(move || browser.wait())?;
        Ok(file)
    };
    let report = |error: &io::Error| {
        log.line(
            Level::Notice,
            None,
            &format!("Open the address yourself: '{program}' can't be started: {error}"),
        );
    };
    start().inspect_err(report).ok()
}
