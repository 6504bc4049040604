//! Finds the credential in the text of its file.
//!
//! Blanks at the ends of a line are usually a mistake, but they can belong to a password. Where the daemon can try two
//! passwords, it tries both forms. Elsewhere it keeps the blanks, and warns.

use std::io;

use crate::files::{secret, text};
use crate::types::input::Secret;

const BOTH_TRIED: &str = "has blanks at the beginning or end of its line: the password is tried without them, then \
                          with them. Remove them unless they belong to the password";
const BLANKS_KEPT: &str = "has blanks at the beginning or end of a line, and they count as a part of the password. \
                           Remove them unless they belong to it";
const KEY_KEPT: &str = "has a byte order mark, blanks or a carriage return around the key, and they count as a part \
                        of it. All daemons need the same key: if their files differ in this, remove these characters";

/// The contents of a credential file. It has no `Debug`, because it must not be logged.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Credential {
    pub(crate) value: Option<String>,
    /// The password for a data node that refuses `value`.
    pub(crate) former: Option<String>,
    /// The first line with its byte order mark, if that differs from `value`. A server whose password a script took
    /// from the same file expects it.
    pub(super) literal: Option<String>,
    /// The end of a log line that begins with the file's name.
    pub(super) warning: Option<&'static str>,
}

impl Credential {
    pub(crate) fn parse(bytes: &[u8], target: &Secret) -> io::Result<Self> {
        let decoded = text::decode_string(bytes)?;
        let mut lines = secret::lines(&decoded);
        // If the file has nothing else, a line of blanks is the password.
        let first = lines.next().or_else(|| decoded.lines().next().filter(|line| !line.is_empty()));
        let Some(first) = first else { return Ok(Self::default()) };
        let (trimmed, literal) = (text::trim(first), secret::literal_line(bytes));
        let is_padded = |line: &str| line != text::trim(line);
        let of = |value: &str, warning| Self {
            value: Some(value.to_owned()).filter(|value| !value.is_empty()),
            warning,
            ..Self::default()
        };
        Ok(match target {
            // Servers allow no blanks in a name.
            Secret::AuthUser(_) => of(trimmed, None),
            Secret::SentinelPass => of(first, is_padded(first).then_some(BLANKS_KEPT)),
            // Daemons of all versions must find the same key in the same file.
            Secret::FleetKey => {
                let key = literal.unwrap_or(first);
                of(key, is_padded(key).then_some(KEY_KEPT))
            }
            Secret::AuthPass(_) => match lines.next() {
                None if is_padded(first) && !trimmed.is_empty() => {
                    Self { former: Some(first.to_owned()), ..of(trimmed, Some(BOTH_TRIED)) }
                }
                second => Self {
                    former: second.map(str::to_owned),
                    literal: literal.filter(|literal| *literal != first).map(str::to_owned),
                    ..of(first, (is_padded(first) || second.is_some_and(is_padded)).then_some(BLANKS_KEPT))
                },
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::samples::saved_forms;

    const PASS: Secret = Secret::AuthPass(None);

    #[test]
    fn every_form_of_a_file_gives_the_clean_credential_or_a_warning() {
        for target in [PASS, Secret::AuthUser(None), Secret::SentinelPass, Secret::FleetKey] {
            for (form, bytes) in saved_forms("se cret\n") {
                let found = Credential::parse(&bytes, &target).unwrap();
                let is_kept = match target {
                    Secret::SentinelPass => form == "blanks",
                    Secret::FleetKey => ["blanks", "CR", "UTF-8 with a mark"].contains(&form),
                    _ => false,
                };
                assert_eq!(found.value.as_deref() != Some("se cret"), is_kept, "{target:?}, {form}");
                assert!(!is_kept || found.warning.is_some(), "{target:?}, {form}");
            }
        }
    }

    #[test]
    fn the_second_line_is_the_former_password_and_blanks_are_never_lost() {
        for (text, expected, warning) in [
            ("a\r\nb\nc\n", [Some("a"), Some("b"), None], None),
            ("\na\n\nb", [Some("a"), Some("b"), None], None),
            ("", [None; 3], None),
            ("\u{feff}\r\n", [None; 3], None),
            (" a \n", [Some("a"), Some(" a "), None], Some(BOTH_TRIED)),
            ("a\nb \n", [Some("a"), Some("b "), None], Some(BLANKS_KEPT)),
            ("  \n", [Some("  "), None, None], Some(BLANKS_KEPT)),
            ("\u{feff}a\n", [Some("a"), None, Some("\u{feff}a")], None),
        ] {
            let found = Credential::parse(text.as_bytes(), &PASS).unwrap();
            let passwords = [&found.value, &found.former, &found.literal].map(Option::as_deref);
            assert_eq!((passwords, found.warning), (expected, warning), "{text:?}");
        }
    }
}
