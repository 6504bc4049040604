//! Access to the words of a command. They can be any bytes; names and most values must be UTF-8.

use bytes::Bytes;

use crate::protocol::resp::Reply;

/// The words of a command. A missing word reads as empty: the server has already checked their number.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Words<'a>(pub(super) &'a [Bytes]);

impl<'a> Words<'a> {
    pub(crate) const fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn bytes(&self, index: usize) -> &'a [u8] {
        self.0.get(index).map_or(&[], |word| word)
    }

    /// `None` if it isn't UTF-8.
    pub(crate) fn text(&self, index: usize) -> Option<&'a str> {
        std::str::from_utf8(self.bytes(index)).ok()
    }

    /// The word in lower case. Empty if it is longer than every known keyword.
    pub(crate) fn lower(&self, index: usize) -> Lower {
        let mut lower = Lower { bytes: [0; LONGEST_KEYWORD], len: 0 };
        let word = self.bytes(index);
        if let Some(room) = lower.bytes.get_mut(..word.len()) {
            room.copy_from_slice(word);
            room.make_ascii_lowercase();
            lower.len = word.len();
        }
        lower
    }

    pub(crate) fn integer(&self, index: usize) -> Option<i64> {
        integer(self.bytes(index))
    }

    /// The word for an error text.
    pub(crate) fn shown(&self, index: usize) -> String {
        shown(self.bytes(index))
    }

    /// The words from `index` on.
    pub(crate) fn from(&self, index: usize) -> &'a [Bytes] {
        self.0.get(index..).unwrap_or_default()
    }

    /// Refuses the first word from index 2 on that can't be written to the configuration file. Control
    /// characters are allowed where `secret` returns true for the index: credentials are written with
    /// escapes.
    pub(crate) fn refusal(&self, subcommand: &str, secret: impl Fn(usize) -> bool) -> Option<Reply> {
        (2..self.len()).find_map(|index| {
            let word = self.bytes(index);
            let problem = if word.len() > LONGEST_VALUE {
                "it must not be longer than 16384 bytes"
            } else if std::str::from_utf8(word).is_err() {
                "it must be UTF-8"
            } else if !secret(index) && word.iter().any(u8::is_ascii_control) {
                // The texts of Valkey and Redis together: each of their test suites expects its own.
                "control characters are not allowed, it must not contain control characters"
            } else {
                return None;
            };
            Some(Reply::error(format!(
                "ERR Invalid argument at index {index} for SENTINEL {subcommand}: {problem}"
            )))
        })
    }
}

/// Limit for a value, in bytes, because clients could fill the memory and the configuration file. The file
/// itself can contain longer values.
const LONGEST_VALUE: usize = 16 * 1024;

/// Length of the longest keyword, rounded up.
const LONGEST_KEYWORD: usize = 32;

/// A keyword in lower case. It needs no allocation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lower {
    bytes: [u8; LONGEST_KEYWORD],
    len: usize,
}

impl Lower {
    pub(crate) fn as_slice(&self) -> &[u8] {
        self.bytes.get(..self.len).unwrap_or_default()
    }
}

/// Parses a number in the only form that Sentinel accepts: digits, with an optional minus, no leading zeros
/// or blanks.
pub(crate) fn integer(word: &[u8]) -> Option<i64> {
    let number: i64 = std::str::from_utf8(word).ok()?.parse().ok()?;
    (number.to_string().as_bytes() == word).then_some(number)
}

/// Bytes as text.
pub(crate) fn shown(word: &[u8]) -> String {
    String::from_utf8_lossy(word).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_are_accepted_in_one_form_only() {
        assert_eq!(integer(b"0"), Some(0));
        assert_eq!(integer(b"-12"), Some(-12));
        assert_eq!(integer(b"9223372036854775807"), Some(i64::MAX));
        for word in ["", " 1", "1 ", "+1", "01", "-0", "1x", "0x1", "9223372036854775808"] {
            assert_eq!(integer(word.as_bytes()), None, "{word:?}");
        }
    }

    #[test]
    fn keywords_are_in_lower_case_and_long_words_are_empty() {
        let args = [
            "Is-Primary-DOWN-by-addr".to_owned(),
            "x".repeat(LONGEST_KEYWORD),
            "x".repeat(LONGEST_KEYWORD + 1),
        ];
        let args = args.map(Bytes::from);
        let words = Words(&args);
        assert_eq!(words.lower(0).as_slice(), b"is-primary-down-by-addr");
        assert_eq!(words.lower(1).as_slice(), [b'x'; LONGEST_KEYWORD]);
        assert_eq!(words.lower(2).as_slice(), b"");
        assert_eq!(words.lower(3).as_slice(), b"");
    }

    #[test]
    fn words_that_would_break_the_file_are_refused_by_index() {
        let args = ["sentinel", "set", "m", "a\nb", "\u{7f}"].map(Bytes::from);
        let words = Words(&args);
        let text = words.refusal("SET", |_| false).and_then(|reply| reply.text().map(str::to_owned));
        let text = text.unwrap_or_default();
        assert!(
            text.contains("Invalid argument at index 3 for SENTINEL SET: control characters are not allowed")
        );
        assert!(text.contains("must not contain control characters"));
        let long = ["sentinel".to_owned(), "set".to_owned(), "x".repeat(LONGEST_VALUE + 1)].map(Bytes::from);
        let refusal = Words(&long).refusal("SET", |_| true);
        assert!(
            refusal.is_some_and(|reply| reply.text().is_some_and(|text| text.ends_with("than 16384 bytes")))
        );
        assert!(words.refusal("SET", |index| index == 3).is_some(), "the next one");
        assert_eq!(words.refusal("SET", |index| index >= 3), None);
    }
}
