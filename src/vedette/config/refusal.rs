//! Reports why the daemon can't start, in Sentinel's format.

use super::Identity;
use crate::telemetry::LogConfig;
use crate::types::action::Level;

/// An error that prevents the start, found before a socket was opened. The exit status is 1.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{cause}")]
pub struct Refusal {
    /// The error.
    pub cause: Cause,
    /// Log lines to write before the error.
    pub notes: Vec<(Level, String)>,
    /// The log settings that were read before the error.
    pub log: LogConfig,
    /// The identity that was read before the error.
    pub identity: Identity,
}

/// The error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Cause {
    /// An error in the configuration. It is shown on standard error, even if there is a log file.
    #[error("{message}")]
    Statement {
        /// Number and text of the line, if the error is in one.
        line: Option<(usize, String)>,
        /// The error text.
        message: String,
    },
    /// Another error, written to the log at level warning.
    #[error("{0}")]
    Logged(String),
}

impl Refusal {
    /// The log line. `None` for errors that are shown on standard error.
    #[must_use]
    pub fn log_line(&self) -> Option<&str> {
        match &self.cause {
            Cause::Statement { .. } => None,
            Cause::Logged(text) => Some(text),
        }
    }

    /// The text for standard error. Empty for errors that are logged.
    #[must_use]
    pub fn block(&self) -> String {
        match &self.cause {
            Cause::Statement { line, message } => {
                let version = match self.identity {
                    Identity::Redis70 | Identity::Redis80 | Identity::Redis88 => {
                        format!("Redis {}", self.identity.version())
                    }
                    Identity::Valkey80 | Identity::Valkey91 => format!("Version {}", self.identity.version()),
                };
                let place = line.as_ref().map_or_else(String::new, |(number, text)| {
                    format!("Reading the configuration file, at line {number}\n>>> '{text}'\n")
                });
                format!("\n*** FATAL CONFIG FILE ERROR ({version}) ***\n{place}{message}\n")
            }
            Cause::Logged(_) => String::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_has_the_format_of_sentinel() {
        let mut refusal = Refusal {
            cause: Cause::Statement { line: Some((2, "port x".to_owned())), message: "bad".to_owned() },
            notes: Vec::new(),
            log: LogConfig::default(),
            identity: Identity::Redis70,
        };
        assert_eq!(
            refusal.block(),
            "\n*** FATAL CONFIG FILE ERROR (Redis 7.0.15) ***\n\
             Reading the configuration file, at line 2\n>>> 'port x'\nbad\n"
        );
        refusal.identity = Identity::Valkey80;
        refusal.cause = Cause::Statement { line: None, message: "bad".to_owned() };
        assert_eq!(refusal.block(), "\n*** FATAL CONFIG FILE ERROR (Version 8.0.0) ***\nbad\n");
    }
}
