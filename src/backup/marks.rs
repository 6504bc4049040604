//! Recognizes the commands by which the daemons replace a group's [`Mark`]. They are never the user's writes.

use crate::protocol::mark::Mark;

/// Whether a command with these arguments loads or deletes a mark. The first line of `library` is enough.
///
/// The name of the command doesn't count, because FUNCTION may be renamed.
pub(crate) fn is_mark_command(subcommand: &[u8], library: &[u8]) -> bool {
    let name = if subcommand.eq_ignore_ascii_case(b"DELETE") {
        Some(library)
    } else if subcommand.eq_ignore_ascii_case(b"LOAD") {
        library.strip_prefix(b"#!lua name=").and_then(|rest| rest.split(|byte| *byte == b'\n').next())
    } else {
        None
    };
    name.and_then(|name| str::from_utf8(name).ok()).and_then(Mark::parse).is_some()
}

#[cfg(test)]
pub(crate) mod tests {
    use bytes::{Bytes, BytesMut};

    use super::*;
    use crate::protocol::copy::Place;
    use crate::protocol::resp::encode_request;

    fn longest() -> Mark {
        Mark { place: Place::new("a", u64::MAX), activity: u64::MAX, replicas: 100 }
    }

    /// The commands that replace a mark, where FUNCTION has this name.
    pub(crate) fn replacement(function: &str) -> Vec<u8> {
        let mut bytes = BytesMut::new();
        for words in [[function, "DELETE", &longest().name()], [function, "LOAD", &longest().code()]] {
            encode_request(&words.map(|word| Bytes::copy_from_slice(word.as_bytes())), &mut bytes);
        }
        bytes.to_vec()
    }

    #[test]
    fn a_library_of_the_user_is_not_mistaken_for_a_mark() {
        for (subcommand, library, expected) in [
            ("load", longest().code(), true),
            ("DELETE", longest().name(), true),
            ("DELETE", "vedette_mark_shop".to_owned(), false),
            ("LOAD", format!("#!lua name=shop\n-- {}", longest().name()), false),
            ("key", longest().name(), false),
            ("FLUSH", String::new(), false),
        ] {
            assert_eq!(is_mark_command(subcommand.as_bytes(), library.as_bytes()), expected, "{library}");
        }
    }
}
