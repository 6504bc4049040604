//! The line that stores `SENTINEL SET NAME strict`: `# vedette-set strict NAME VALUE was DIRECTIVE`. It is a comment,
//! so that redis-sentinel and older versions can read the file.

use super::grammar::{quote_if_needed, split_words};
use crate::types::settings::{StrictChange, parse_strict};

/// The start of the line, and the key of its slots.
pub(super) const START: &str = "# vedette-set ";

pub(super) fn is_set(line: &[u8]) -> bool {
    line.starts_with(START.as_bytes())
}

pub(super) fn write(group: &str, change: StrictChange) -> String {
    format!("{START}strict {} {} was {}", quote_if_needed(group.as_bytes()), change.value, change.directive)
}

/// The group's name and its change.
///
/// # Errors
/// The form that the line must have.
pub(super) fn read(line: &[u8]) -> Result<(String, StrictChange), String> {
    let read = || {
        let words = split_words(line.strip_prefix(START.as_bytes())?).ok()?;
        let words: Vec<&str> = words.iter().map(|word| str::from_utf8(word).ok()).collect::<Option<_>>()?;
        let ["strict", name, value, "was", directive] = words[..] else { return None };
        let change = StrictChange { value: parse_strict(value)?, directive: parse_strict(directive)? };
        Some((name.to_owned(), change))
    };
    read().ok_or_else(|| {
        format!("this line must be '{START}strict NAME NUMBER was NUMBER'. Correct or remove it")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_written_line_is_read_and_a_damaged_one_is_not() {
        let change = StrictChange { value: 2, directive: 1 };
        for name in ["m", "a b\"c"] {
            assert_eq!(read(write(name, change).as_bytes()), Ok((name.to_owned(), change)));
        }
        for rest in
            ["strict m 1", "strict m 101 was 0", "strict m 1 was", "quorum m 1 was 0", "strict \"m 1 was 0"]
        {
            assert!(read(format!("{START}{rest}").as_bytes()).is_err(), "{rest}");
        }
    }

    #[test]
    fn a_change_lasts_until_the_directive_is_edited() {
        let change = StrictChange::new(0, 1);
        assert_eq!(StrictChange::wanted(change, 1), 0);
        assert_eq!(StrictChange::wanted(change, 2), 2);
        assert_eq!(StrictChange::new(1, 1), None);
        assert_eq!(StrictChange::wanted(None, 1), 1);
    }
}
