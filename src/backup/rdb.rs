//! The beginning and the end of an RDB file. What lies between is the server's business.

use crc_fast::{CrcAlgorithm, Digest};

/// The name of the format, such as `REDIS0010` or `VALKEY080`.
const MAGIC: usize = 9;
/// The byte that ends the data, and the CRC-64 of all before that checksum.
const END: u8 = 0xff;
const CHECKSUM: usize = 8;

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
