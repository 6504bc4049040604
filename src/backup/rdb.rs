//! The beginning and the end of an RDB file. What lies between is the server's business.

use std::fs::File;
use std::io::{self, BufRead as _};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use crc_fast::{CrcAlgorithm, Digest};

/// The name of the format, such as `REDIS0010` or `VALKEY080`.
const MAGIC: usize = 9;
/// The byte that ends the data, and the CRC-64 of all before that checksum.
const END: u8 = 0xff;
const CHECKSUM: usize = 8;
/// How a file of Valkey with `rdbcompression lz4` begins.
pub(super) const ENVELOPE: &[u8] = b"VCS";
/// How the commands after the base of an append-only file begin.
const FIRST_COMMANDS: [&[u8]; 3] = [b"*2\r\n$6\r\nSELECT", b"*1\r\n$5\r\nMULTI", b"#TS:"];

/// Checks an RDB file while it passes.
pub(super) struct Check {
    magic: Vec<u8>,
    crc: Digest,
    /// The last bytes so far. They aren't in `crc`.
    tail: Vec<u8>,
    bytes: u64,
}

/// A whole RDB file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Rdb {
    pub(super) magic: String,
    pub(super) bytes: u64,
}

impl Check {
    pub(super) fn new() -> Self {
        Self { magic: Vec::new(), crc: Digest::new(CrcAlgorithm::Crc64Redis), tail: Vec::new(), bytes: 0 }
    }

    pub(super) fn update(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len() as u64;
        self.magic.extend(bytes.iter().take(MAGIC - self.magic.len()));
        let (body, last) = bytes.split_at(bytes.len().saturating_sub(1 + CHECKSUM));
        self.tail.extend_from_slice(last);
        let older = self.tail.len().saturating_sub(1 + CHECKSUM);
        self.crc.update(self.tail.drain(..older).as_slice());
        self.crc.update(body);
    }

    pub(super) fn finish(mut self) -> Result<Rdb, &'static str> {
        let magic = String::from_utf8(self.magic).ok().filter(|magic| is_magic(magic));
        let magic = magic.ok_or("it doesn't begin like an RDB file")?;
        let [END, checksum @ ..] = &self.tail[..] else { return Err("it doesn't end like an RDB file") };
        self.crc.update(&[END]);
        // A server with `rdbchecksum no` writes zeros.
        if ![0, self.crc.finalize()].iter().any(|valid| valid.to_le_bytes() == checksum) {
            return Err("the CRC-64 of the RDB file is wrong");
        }
        Ok(Rdb { magic, bytes: self.bytes })
    }
}

fn is_magic(text: &str) -> bool {
    let version = text.strip_prefix("REDIS").or_else(|| text.strip_prefix("VALKEY"));
    text.len() == MAGIC && version.is_some_and(|version| version.bytes().all(|byte| byte.is_ascii_digit()))
}

/// The offset after an RDB file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// By its checksum, or by the lengths in its envelope.
    Proven(u64),
    /// It has zeros for a checksum, and a value may have the same bytes.
    Likely(u64),
}

pub(super) fn is_start(bytes: &[u8]) -> bool {
    [&b"REDIS"[..], b"VALKEY", ENVELOPE].iter().any(|start| bytes.starts_with(start))
}

/// Finds the end of the RDB file at the start of `range`. `accepts_likely` ends the search at the first likely end.
pub(super) fn find_end(file: &File, range: Range<u64>, accepts_likely: bool) -> io::Result<Option<End>> {
    const PIECE: usize = 1 << 20;
    /// A checksum, and what follows it.
    const AHEAD: usize = 32;
    let (mut crc, mut likely, mut buffer) = (Digest::new(CrcAlgorithm::Crc64Redis), None, Vec::new());
    for offset in range.clone().step_by(PIECE) {
        buffer.resize(usize::try_from(range.end - offset).unwrap_or(usize::MAX).min(PIECE + AHEAD), 0);
        file.read_exact_at(&mut buffer, offset)?;
        if offset == range.start && buffer.starts_with(ENVELOPE) {
            return end_of_envelope(file, range).map(|end| Some(End::Proven(end)));
        }
        let (piece, mut place, mut summed) = (&buffer[..buffer.len().min(PIECE)], 0, 0);
        while place < piece.len() {
            place += (&piece[place..]).skip_until(END)?;
            let Some((checksum, next)) = buffer[place..].split_first_chunk::<CHECKSUM>() else { break };
            // A bitmap can have long runs of this byte.
            if piece[place - 1] != END || *checksum == [END; CHECKSUM] {
                continue;
            }
            crc.update(&piece[summed..place]);
            summed = place;
            let after = offset + (place + CHECKSUM) as u64;
            if *checksum == crc.finalize().to_le_bytes() {
                return Ok(Some(End::Proven(after)));
            }
            let begins_more = || is_start(next) || FIRST_COMMANDS.iter().any(|first| next.starts_with(first));
            if *checksum == [0; CHECKSUM] && (next.is_empty() || begins_more()) {
                likely = likely.or(Some(End::Likely(after)));
                if accepts_likely {
                    return Ok(likely);
                }
            }
        }
        crc.update(&piece[summed..]);
    }
    Ok(likely)
}

/// The envelope has seven bytes, and then one LZ4 frame. The server checks its content.
fn end_of_envelope(file: &File, range: Range<u64>) -> io::Result<u64> {
    let cut = || io::Error::other("its compressed RDB file is cut off: copy it again");
    let word = |offset: u64| {
        let mut bytes = [0; 4];
        if offset + 4 > range.end {
            Err(cut())
        } else {
            file.read_exact_at(&mut bytes, offset).map(|()| bytes)
        }
    };
    if word(range.start + 7)? != [0x04, 0x22, 0x4d, 0x18] {
        return Err(io::Error::other(
            "Valkey has compressed it in an unknown way: let that server save it with 'rdbcompression yes'",
        ));
    }
    let flags = word(range.start + 11)?[0];
    let optional = |flag: u8, bytes: u64| if flags & flag == 0 { 0 } else { bytes };
    let (content_size, dictionary) = (optional(0x08, 8), optional(0x01, 4));
    let (block_checksum, content_checksum) = (optional(0x10, 4), optional(0x04, 4));
    let mut offset = range.start + 14 + content_size + dictionary;
    loop {
        match u32::from_le_bytes(word(offset)?) {
            0 => return Some(offset + 4 + content_checksum).filter(|end| *end <= range.end).ok_or_else(cut),
            // The highest bit marks a block that isn't compressed.
            length => offset += 4 + u64::from(length & 0x7fff_ffff) + block_checksum,
        }
    }
}

/// A file without data. A server loads it if it knows the format.
pub(super) fn empty(magic: &str) -> Vec<u8> {
    [magic.as_bytes(), &[END], &[0; CHECKSUM]].concat()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A file with these bytes as its data.
    pub(crate) fn file(data: &[u8]) -> Vec<u8> {
        let body = [b"REDIS0010", data, &[END]].concat();
        [&body[..], &crc_fast::checksum(CrcAlgorithm::Crc64Redis, &body).to_le_bytes()].concat()
    }

    fn checked(file: &[u8], step: usize) -> Result<Rdb, &'static str> {
        let mut check = Check::new();
        file.chunks(step).for_each(|piece| check.update(piece));
        check.finish()
    }

    #[test]
    fn a_whole_file_passes_in_pieces_of_any_size_and_no_other_does() {
        let whole = file(b"some keys and their values");
        for step in 1..=whole.len() {
            let expected = Rdb { magic: "REDIS0010".to_owned(), bytes: whole.len() as u64 };
            assert_eq!(checked(&whole, step), Ok(expected));
        }
        for place in 0..whole.len() {
            let mut changed = whole.clone();
            changed[place] ^= 1;
            assert!(checked(&changed, 7).is_err() && checked(&whole[..place], 7).is_err(), "{place}");
        }
        assert_eq!(checked(&empty("VALKEY080"), 4).unwrap().magic, "VALKEY080");
    }
}
