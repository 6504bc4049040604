//! Converts a text to UTF-8, whichever editor has saved it.

use std::borrow::Cow;
use std::io;

use super::invalid;

/// The byte order mark in UTF-8.
pub(crate) const MARK: &[u8] = b"\xef\xbb\xbf";

/// Converts UTF-16 to UTF-8, and removes a byte order mark. In a text without any line feed, carriage returns end the
/// lines. All other bytes stay, even if they are no UTF-8: a comment can have any encoding.
pub fn decode(bytes: &[u8]) -> io::Result<Cow<'_, [u8]>> {
    if bytes.starts_with(b"\xff\xfe\0\0") || bytes.starts_with(b"\0\0\xfe\xff") {
        return Err(invalid("it is encoded in UTF-32: save it as UTF-8"));
    }
    let mut text = match utf16_order(bytes) {
        Some(unit) => Cow::Owned(without_mark(from_utf16(bytes, unit)?.as_bytes()).to_vec()),
        None => Cow::Borrowed(without_mark(bytes)),
    };
    if !text.contains(&b'\n') && text.contains(&b'\r') {
        text.to_mut().iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
    }
    Ok(text)
}

/// As [`decode`], for a file that must be text as a whole.
pub fn decode_string(bytes: &[u8]) -> io::Result<String> {
    String::from_utf8(decode(bytes)?.into_owned())
        .map_err(|_| invalid("it is encoded neither in UTF-8 nor in UTF-16: save it as UTF-8"))
}

/// A text or a line without byte order marks at its beginning. Files that were joined have them in the middle, too.
pub fn without_mark(mut text: &[u8]) -> &[u8] {
    while let Some(rest) = text.strip_prefix(MARK) {
        text = rest;
    }
    text
}

/// Removes blanks at both ends of a line, including the invisible ones that come with a text copied from a web page.
pub fn trim(line: &str) -> &str {
    line.trim_matches(|character: char| {
        character.is_whitespace() || matches!(character, '\u{feff}' | '\u{200b}')
    })
}

pub(super) fn is_utf16(bytes: &[u8]) -> bool {
    utf16_order(bytes).is_some()
}

/// Makes a code unit of UTF-16 from two bytes.
type ByteOrder = fn([u8; 2]) -> u16;

/// `None` if the text is not UTF-16. Without a byte order mark it is recognized by the zero byte in each Latin letter.
fn utf16_order(bytes: &[u8]) -> Option<ByteOrder> {
    let orders: [ByteOrder; 2] = [u16::from_le_bytes, u16::from_be_bytes];
    let (pairs, _) = bytes.as_chunks();
    orders.into_iter().find(|unit| {
        let is_latin = |pair: &&[u8; 2]| (1..=0xff).contains(&unit(**pair));
        pairs.first().is_some_and(|first| {
            unit(*first) == 0xfeff
                || (is_latin(&first) && pairs.iter().filter(is_latin).count() > pairs.len() / 2)
        })
    })
}

fn from_utf16(bytes: &[u8], unit: ByteOrder) -> io::Result<String> {
    let (pairs, rest) = bytes.as_chunks();
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
    // A shell appends single bytes. Read in pairs they are valid UTF-16, but the line feed at their end shows them.
    let is_mixed = bytes.ends_with(b"\n") && pairs.last().is_some_and(|last| unit(*last) != 0x0a);
    text.ok().filter(|_| rest.is_empty() && !is_mixed).ok_or_else(|| {
        invalid("it begins in UTF-16, but is cut off or continues in another encoding: save it as UTF-8")
    })
}
