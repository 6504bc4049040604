//! Reads files with passwords and URLs.

use std::io;
use std::path::Path;

use super::{LARGEST_SECRET, invalid, text};

/// Passwords that are read from a file: the current and the previous one.
const MAX_PASSWORDS: usize = 2;

/// The lines that are not blank. They keep the blanks at their ends, which can belong to a password.
pub fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| !text::trim(line).is_empty())
}

/// The first line with a byte order mark and all blanks, if the file is UTF-8 and that line isn't blank. Scripts that
/// pass the file to a server use it in this form.
pub fn literal_line(bytes: &[u8]) -> Option<&str> {
    let text = str::from_utf8(bytes).ok().filter(|_| !text::is_utf16(bytes))?;
    text.lines().next().filter(|line| !text::trim(line).is_empty())
}

/// The passwords that a command tries, in this order: the lines without blanks at their ends, then the same lines
/// with the blanks and bytes that may belong to them.
pub fn passwords(bytes: &[u8]) -> io::Result<Vec<Vec<u8>>> {
    let decoded = text::decode(bytes)?;
    let written = || lines(str::from_utf8(&decoded).unwrap_or_default()).take(MAX_PASSWORDS);
    let literal = if text::is_utf16(bytes) { &[] } else { bytes };
    let literal = literal.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii_end);
    let literal = literal.filter(|line| !text::without_mark(line).is_empty()).take(MAX_PASSWORDS);
    let mut passwords: Vec<Vec<u8>> = Vec::new();
    for password in written().map(text::trim).chain(written()).map(str::as_bytes).chain(literal) {
        if !passwords.iter().any(|known| known == password) {
            passwords.push(password.to_vec());
        }
    }
    Ok(passwords)
}

/// Reads a file that contains a URL and nothing else.
pub fn read_url(path: &Path) -> io::Result<String> {
    let text = text::decode_string(&super::read_file_or_pipe(path, LARGEST_SECRET)?)?;
    let mut lines = lines(&text);
    match (lines.next(), lines.next()) {
        (Some(url), None) => Ok(text::trim(url).to_owned()),
        (Some(_), Some(_)) => Err(invalid("the file has several lines, but must contain only the URL")),
        (None, _) => Err(invalid("the file is empty, but must contain a URL")),
    }
}
