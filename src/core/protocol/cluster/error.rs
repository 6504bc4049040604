//! The error of the parsers.

use std::fmt;

/// A part of a text is not what it should be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// From 1.
    line: Option<usize>,
    value: String,
    expected: &'static str,
}

impl Error {
    pub(super) fn new(value: &str, expected: &'static str) -> Self {
        Self { line: None, value: value.chars().take(100).collect(), expected }
    }

    pub(super) fn in_line(self, line: usize) -> Self {
        Self { line: Some(line), ..self }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(line) = self.line {
            write!(formatter, "line {line}: ")?;
        }
        write!(formatter, "'{}' is not {}", self.value.escape_debug(), self.expected)
    }
}

impl std::error::Error for Error {}
