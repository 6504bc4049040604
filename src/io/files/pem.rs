//! Reads files with certificates and keys.

use std::io;
use std::path::Path;

use super::{LARGEST_PEM, invalid, text};

/// Reads a PEM file, and returns it as [`clean`] does.
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    clean(&super::read(path, LARGEST_PEM)?)
}

/// The text in the form that PEM parsers expect: UTF-8, without blanks around lines and without stray empty lines.
pub(super) fn clean(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let decoded = text::decode(bytes)?;
    let mut clean = Vec::with_capacity(decoded.len());
    let mut after_header = false;
    for (line, number) in String::from_utf8_lossy(&decoded).lines().map(text::trim).zip(1_usize..) {
        if line.is_empty() {
            continue;
        }
        // A parser would take the whole key for the label, and show it in its error.
        let label = line.strip_prefix("-----BEGIN ").map(|rest| rest.trim_end_matches('-'));
        if label.is_some_and(|label| label.contains("-----")) {
            return Err(invalid(format!(
                "line {number} continues after '-----BEGIN ...-----': restore the line breaks"
            )));
        }
        // An empty line ends the headers of an encrypted key.
        let is_header = line.contains(':');
        if after_header && !is_header {
            clean.push(b'\n');
        }
        after_header = is_header;
        clean.extend(line.bytes().chain([b'\n']));
    }
    Ok(clean)
}
