//! Asks the user before an action.

use std::io::{IsTerminal as _, Write as _};

use super::Failure;

/// Asks on the terminal. Fails if standard input is not a terminal.
pub(super) fn confirmed(question: &str) -> Result<bool, Failure> {
    if !std::io::stdin().is_terminal() {
        return Err(Failure::Usage("standard input is not a terminal: add --yes".to_owned()));
    }
    let mut out = std::io::stdout();
    write!(out, "{question} [y/N] ")?;
    out.flush()?;
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    Ok(["y", "yes"].contains(&answer.trim().to_ascii_lowercase().as_str()))
}
