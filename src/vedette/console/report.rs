//! What the commands that change something share: `--dry-run`, `--output json`, and the question before the change.

use std::io::IsTerminal as _;

use clap::{Args, ValueEnum};
use serde::Serialize;
use serde_json::{Value, json};

use super::confirm::confirmed;
use super::table::{Terminal, printable};
use super::{Exit, Failure};

/// The last sentence of a dry run.
pub(super) const UNCHANGED: &str = "Nothing was changed, because of --dry-run.";

/// The form of the output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// For people.
    #[default]
    Text,
    /// For programs: the same values as the API.
    Json,
}

impl Output {
    /// Whether a person could answer a question. A program that reads JSON can't.
    pub(super) fn allows_questions(self) -> bool {
        self == Self::Text && std::io::stdin().is_terminal()
    }
}

/// The options of each command that changes something.
#[derive(Args, Clone, Copy, Debug, Default)]
pub(crate) struct Mode {
    /// Check the change and say what it would do, but change nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Form of the output.
    #[arg(short, long, value_enum, default_value_t)]
    pub(crate) output: Output,
}

impl Mode {
    /// Builds the JSON output: adds the common fields to the command's own `fields`.
    pub(crate) fn object(self, command: &str, mut fields: Value, is_ok: bool, error: Option<&str>) -> Value {
        fields["command"] = json!(command);
        fields["dry_run"] = json!(self.dry_run);
        fields["ok"] = json!(is_ok);
        fields["error"] = json!(error);
        fields
    }
}

/// The output of one change. With `--output json` the sentences go to standard error, and standard output gets one
/// object at the end, also after a failure.
pub(super) struct Report {
    pub(super) terminal: Terminal,
    mode: Mode,
    command: &'static str,
    fields: Value,
}

impl Report {
    pub(super) fn new(command: &'static str, mode: Mode) -> Self {
        let terminal = match mode.output {
            Output::Text => Terminal::standard(),
            Output::Json => Terminal::standard_error(),
        };
        Self { terminal, mode, command, fields: json!({}) }
    }

    pub(super) const fn is_dry_run(&self) -> bool {
        self.mode.dry_run
    }

    /// Whether a question may be asked. A dry run needs no answer.
    pub(super) fn may_ask(&self) -> bool {
        !self.mode.dry_run && self.mode.output.allows_questions()
    }

    /// Sets a field of the JSON object.
    pub(super) fn set(&mut self, name: &str, value: impl Serialize) {
        self.fields[name] = serde_json::to_value(value).unwrap_or_default();
    }

    /// Whether the command goes on. Asks unless `yes`.
    pub(super) fn confirms(&mut self, yes: bool, question: &str) -> Result<bool, Failure> {
        if yes || self.mode.dry_run {
            return Ok(true);
        }
        if self.mode.output == Output::Json {
            return Err(Failure::Usage("with --output json no question is asked: add --yes".to_owned()));
        }
        let is_confirmed = confirmed(&printable(question))?;
        if !is_confirmed {
            self.terminal.line("Nothing was changed.")?;
        }
        Ok(is_confirmed)
    }

    pub(super) fn end(mut self, result: Result<Exit, Failure>) -> Result<Exit, Failure> {
        if self.mode.dry_run && result.is_ok() {
            self.terminal.line(UNCHANGED)?;
        }
        if self.mode.output == Output::Text {
            return result;
        }
        let error = result.as_ref().err().map(ToString::to_string);
        let object =
            self.mode.object(self.command, self.fields, matches!(result, Ok(Exit::Done)), error.as_deref());
        let printed = Terminal::standard().json(&object);
        result.and_then(|exit| Ok(printed.map(|()| exit)?))
    }
}
