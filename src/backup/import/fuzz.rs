//! Gives arbitrary bytes to each reader of users' data files.

#![allow(clippy::unwrap_used, reason = "a check that fails must end the run")]

use std::fs::File;
use std::io::{Read as _, Write as _};

use super::split::split;
use super::unpack::unpacked;
use super::{files, rewrite};

/// A few compressed bytes can stand for gigabytes.
const MOST_UNPACKED: u64 = 1 << 16;

fn stored(bytes: &[u8]) -> File {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(bytes).unwrap();
    file
}

/// Reads the bytes as a manifest, and as a data file that may be compressed.
pub fn fuzz(bytes: &[u8]) {
    if let Ok(listed) = files::listed(&String::from_utf8_lossy(bytes)) {
        assert!(listed.parts.iter().all(|name| !name.as_os_str().as_encoded_bytes().contains(&b'/')));
    }
    let mut content = Vec::new();
    if unpacked(bytes).and_then(|(_, input)| input.take(MOST_UNPACKED).read_to_end(&mut content)).is_err() {
        return;
    }
    let (file, total) = (stored(&content), content.len() as u64);
    for ends in [&[total][..], &[total / 2, total]] {
        let Ok((dumps, damage)) = split(&file, ends) else { continue };
        let read = total - damage.map_or(0, |damage| damage.dropped.bytes);
        let mut offset = 0;
        for dump in dumps {
            assert!(offset <= dump.start && dump.start <= dump.commands && dump.commands <= dump.end);
            assert_marked(&content, offset, dump.start);
            offset = dump.end;
            let mut copy = Vec::new();
            rewrite::copy(&file, &dump, &mut copy).unwrap();
            assert!(dump.needs_rewriting || copy == part(&content, dump.start, dump.end));
        }
        assert_marked(&content, offset, read);
    }
}

fn part(content: &[u8], start: u64, end: u64) -> &[u8] {
    &content[usize::try_from(start).unwrap()..usize::try_from(end).unwrap()]
}

/// Only the mark of `redis-cli --rdb -` is neither in a dump nor dropped.
fn assert_marked(content: &[u8], start: u64, end: u64) {
    let between = part(content, start, end);
    assert!(between.is_empty() || (between.len() == 40 && between.iter().all(u8::is_ascii_hexdigit)));
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::{Index, select};

    use super::super::split::tests::encoded;
    use crate::rdb;

    fn pieces() -> Vec<Vec<u8>> {
        let lines =
            ["SET a 1", "SELECT 3", "MULTI", "EXEC", "HPERSIST h FIELDS 1 f", "TRIMSLOTS RANGES 1 0 9"];
        let mut pieces = Vec::from(lines.map(|line| encoded(&[line])));
        pieces.extend([
            rdb::tests::file(b"keys"),
            rdb::empty("VALKEY080"),
            b"0a".repeat(20),
            b"#TS:1\r\n".into(),
        ]);
        pieces.push(b"VCS\x01\x01\0\x01\x04\x22\x4d\x18\x64\x40\xa7\x02\0\0\x80ab\0\0\0\0summ".into());
        pieces
    }

    proptest! {
        #[test]
        fn each_byte_of_a_changed_file_is_accounted_for(
            pieces in prop::collection::vec(select(pieces()), 1..8),
            changes in prop::collection::vec(any::<(Index, u8)>(), 0..3),
        ) {
            let mut bytes = pieces.concat();
            for (place, byte) in changes {
                *place.get_mut(&mut bytes) = byte;
            }
            super::fuzz(&bytes);
        }
    }
}
