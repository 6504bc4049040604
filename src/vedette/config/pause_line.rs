//! The line that stores a group's pause: `# vedette-pause NAME SERIAL UNTIL`. It is a comment, so that redis-sentinel
//! and older versions can read the file.

use super::grammar::{quote_if_needed, split_words};
use crate::types::maintenance::SavedPause;

/// The start of the line, and the key of its slots.
pub(super) const START: &str = "# vedette-pause ";

pub(super) fn is_pause(line: &[u8]) -> bool {
    line.starts_with(START.as_bytes())
}

pub(super) fn write(group: &str, pause: SavedPause) -> String {
    format!("{START}{} {} {}", quote_if_needed(group.as_bytes()), pause.serial, pause.until)
}

/// The group's name and its pause. `None` if the line is damaged.
pub(super) fn read(line: &[u8]) -> Option<(String, SavedPause)> {
    let words = split_words(line.strip_prefix(START.as_bytes())?).ok()?;
    let [name, serial, until] = &words[..] else { return None };
    let number = |word: &[u8]| u64::try_from(str::from_utf8(word).ok()?.parse::<i64>().ok()?).ok();
    let pause = SavedPause { serial: number(serial)?, until: number(until)? };
    Some((String::from_utf8(name.clone()).ok()?, pause))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_written_line_is_read_and_a_damaged_one_is_not() {
        let pause = SavedPause { serial: 7, until: 1_798_000_000_000 };
        for name in ["m", "a b\"c"] {
            assert_eq!(read(write(name, pause).as_bytes()), Some((name.to_owned(), pause)));
        }
        for rest in ["m 7", "m 7 soon", "m -1 0", "\"m 7 0", "m 7 0 0"] {
            assert_eq!(read(format!("{START}{rest}").as_bytes()), None, "{rest}");
        }
    }
}
