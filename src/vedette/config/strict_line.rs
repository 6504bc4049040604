//! The line that stores a daemon's share of a strict group's record: `# vedette-record NAME JSON`. It is a comment, so
//! that redis-sentinel and older versions can read the file.

use super::grammar::{quote_if_needed, split_words};
use crate::types::strict::Share;

/// The start of the line, and the key of its slots.
pub(super) const START: &str = "# vedette-record ";

pub(super) fn is_record(line: &[u8]) -> bool {
    line.starts_with(START.as_bytes())
}

pub(super) fn write(group: &str, share: &Share) -> String {
    let json = serde_json::to_string(share).unwrap_or_default();
    format!("{START}{} {}", quote_if_needed(group.as_bytes()), quote_if_needed(json.as_bytes()))
}

/// The group's name and the share. `None` if the line is damaged.
pub(super) fn read(line: &[u8]) -> Option<(String, Share)> {
    let words = split_words(line.strip_prefix(START.as_bytes())?).ok()?;
    let [name, json] = &words[..] else { return None };
    let share: Share = serde_json::from_slice(json).ok().filter(Share::is_valid)?;
    Some((String::from_utf8(name.clone()).ok()?, share))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::strict::{Record, Stored, Ticket};

    #[test]
    fn a_written_line_is_read_and_a_damaged_one_is_not() {
        let ticket = Ticket { number: 7, daemon: "d".to_owned() };
        let nodes =
            [("[::1]:1", "r"), ("b:2", "")].map(|(name, run)| (name.to_owned(), run.to_owned())).into();
        let record = Record { replicas: 1, primary: "b:2".to_owned(), nodes, ..Record::default() };
        let share =
            Share { granted: ticket.clone(), stored: Stored { ticket, serial: 2, record: Some(record) } };
        for name in ["m", "a b\"c"] {
            assert_eq!(read(write(name, &share).as_bytes()), Some((name.to_owned(), share.clone())));
        }
        let line = write("m", &share);
        for damaged in [&line[..line.len() - 9], &line.replacen("b:2", "c:3", 1)] {
            assert_eq!(read(damaged.as_bytes()), None, "{damaged}");
        }
    }
}
