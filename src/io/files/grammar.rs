//! Splits the text of a configuration file into lines and words, and quotes words.
//!
//! Texts are bytes, because comments can have any encoding and must be preserved. Words follow the rules of
//! redis.conf: blanks separate them, `"..."` can contain escapes, `'...'` only `\'`, and a closing quote must
//! end the word.

use std::fmt::Write as _;

use crate::files::text::without_mark;
use crate::protocol::resp::inline;

/// A word of a line, without quotes.
pub type Word = Vec<u8>;

/// A quote is not closed, or is followed by another character.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Unbalanced quotes in configuration line")]
pub struct Unbalanced;

/// Splits a text at its line feeds. After a final line feed there is an empty last line, as when Sentinel
/// rewrites the file. A byte order mark at the beginning of a line is left out.
pub fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    text.split(|&byte| byte == b'\n').map(without_mark)
}

/// Removes blanks and line breaks at both ends of a line.
#[must_use]
pub fn trim(line: &[u8]) -> &[u8] {
    let blank = |byte: &u8| matches!(byte, b' ' | b'\t' | b'\r' | b'\n');
    let Some(start) = line.iter().position(|byte| !blank(byte)) else { return &[] };
    let end = line.iter().rposition(|byte| !blank(byte)).map_or(line.len(), |last| last + 1);
    &line[start..end]
}

/// Splits a line into words, by the rules for inline requests.
///
/// # Errors
/// A quote is not closed, or is followed by another character.
pub fn split_words(line: &[u8]) -> Result<Vec<Word>, Unbalanced> {
    let words = inline::split(line).ok_or(Unbalanced)?;
    Ok(words.into_iter().map(Word::from).collect())
}

/// Puts a word in double quotes, and escapes everything but printable ASCII.
#[must_use]
pub fn quote(word: &[u8]) -> String {
    let mut text = String::with_capacity(word.len() + 2);
    text.push('"');
    for &byte in word {
        match byte {
            b'\\' => text.push_str("\\\\"),
            b'"' => text.push_str("\\\""),
            b'\n' => text.push_str("\\n"),
            b'\r' => text.push_str("\\r"),
            b'\t' => text.push_str("\\t"),
            0x07 => text.push_str("\\a"),
            0x08 => text.push_str("\\b"),
            0x20..=0x7e => text.push(char::from(byte)),
            _ => {
                // Writing to a String can't fail.
                let _ = write!(text, "\\x{byte:02x}");
            }
        }
    }
    text.push('"');
    text
}

/// Quotes a word only if it would be read differently without quotes.
#[must_use]
pub fn quote_if_needed(word: &[u8]) -> String {
    let plain = !word.is_empty()
        && word.iter().all(|&byte| byte.is_ascii_graphic() && !matches!(byte, b'"' | b'\'' | b'\\'));
    if plain { word.iter().copied().map(char::from).collect() } else { quote(word) }
}

/// The number at the beginning of a text, as C's `atoi` returns it: leading blanks, a sign and digits,
/// otherwise 0. Saturates.
#[must_use]
pub fn leading_number(text: &str) -> i64 {
    let text = text.trim_start_matches([' ', '\t', '\n', '\r', '\u{b}', '\u{c}']);
    let (negative, digits) = match text.as_bytes().first() {
        Some(b'-') => (true, &text[1..]),
        Some(b'+') => (false, &text[1..]),
        _ => (false, text),
    };
    let mut value = 0i64;
    for digit in digits.bytes().take_while(u8::is_ascii_digit) {
        value = value.saturating_mul(10).saturating_add(i64::from(digit - b'0'));
    }
    if negative { -value } else { value }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn words(line: &str) -> Vec<String> {
        split_words(line.as_bytes())
            .unwrap()
            .into_iter()
            .map(|word| String::from_utf8(word).unwrap())
            .collect()
    }

    #[test]
    fn words_are_split_as_in_a_shell() {
        assert_eq!(words("a  b\tc"), ["a", "b", "c"]);
        assert_eq!(words(""), [""; 0]);
        assert_eq!(words(r#"a "b c" 'd e'"#), ["a", "b c", "d e"]);
        assert_eq!(words(r#"a """#), ["a", ""]);
        assert_eq!(words(r#""\x41\n\t\q\"" '\n\''"#), ["A\n\tq\"", "\\n'"]);
        assert_eq!(words(r"C:\path"), [r"C:\path"]);
        assert_eq!(words(r#"pre"fix""#), ["prefix"]);
    }

    #[test]
    fn unbalanced_quotes_are_refused() {
        for line in [r#""a"#, "'a", r#""a"b"#, "'a'b", r#"a "b\"#] {
            assert_eq!(split_words(line.as_bytes()), Err(Unbalanced), "{line}");
        }
    }

    #[test]
    fn trimming_keeps_inner_blanks() {
        assert_eq!(trim(b" \ta b\r\n"), b"a b");
        assert_eq!(trim(b" \r"), b"");
    }

    #[test]
    fn words_are_quoted_only_when_necessary() {
        assert_eq!(quote_if_needed(b"plain-1,2#"), "plain-1,2#");
        assert_eq!(quote_if_needed(b"a b"), r#""a b""#);
        assert_eq!(quote_if_needed(b""), r#""""#);
        assert_eq!(quote_if_needed(b"a'\n\xff"), r#""a'\n\xff""#);
        assert_eq!(quote_if_needed(b"a\\b"), r#""a\\b""#);
    }

    #[test]
    fn text_after_a_number_is_ignored() {
        assert_eq!(leading_number("12abc"), 12);
        assert_eq!(leading_number(" -7"), -7);
        assert_eq!(leading_number("abc"), 0);
        assert_eq!(leading_number("99999999999999999999"), i64::MAX);
    }

    proptest! {
        #[test]
        fn quoted_words_are_split_into_the_same_words(list in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..12), 0..6)) {
            let line = list.iter().map(|word| quote_if_needed(word)).collect::<Vec<_>>().join(" ");
            prop_assert!(!line.contains('\n'));
            prop_assert_eq!(split_words(line.as_bytes()).unwrap(), list.clone());
            let line = list.iter().map(|word| quote(word)).collect::<Vec<_>>().join("\t");
            prop_assert_eq!(split_words(line.as_bytes()).unwrap(), list);
        }

        #[test]
        fn splitting_never_panics(line in proptest::collection::vec(any::<u8>(), 0..64)) {
            let _ = split_words(&line);
        }
    }
}
