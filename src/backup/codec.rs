//! From an RDB file to the stored bytes and back: zstd, then age. All functions block.

use std::io::{self, BufRead, BufReader, Read, Write};

use sha2::{Digest as _, Sha256};

use super::format::Stored;
use super::keys::{Identities, Recipients};
use super::rdb::{Check, Rdb};
use super::{Error, Progress};
use crate::protocol::hex::hex;

/// Level 3 takes almost three times as long, and the result of an RDB file is no smaller.
pub(super) const LEVEL: i32 = 1;
/// A frame that needs a window above 8 MiB is refused.
pub(super) const WINDOW_LOG: u32 = 23;
const BUFFER: usize = 256 << 10;

/// Copies an RDB file, and checks it. It must have at most `limit` bytes. The inner error says what is wrong with it.
pub(super) fn copy(
    mut input: impl BufRead,
    output: &mut impl Write,
    limit: u64,
    progress: &dyn Progress,
) -> io::Result<Result<Rdb, &'static str>> {
    let (mut check, mut room) = (Check::new(), limit);
    loop {
        let piece = input.fill_buf()?;
        let count = piece.len();
        if count == 0 {
            return Ok(check.finish());
        }
        let Some(rest) = room.checked_sub(count as u64) else {
            return Ok(Err("it unpacks to more bytes than its .json says"));
        };
        room = rest;
        check.update(piece);
        output.write_all(piece)?;
        input.consume(count);
        progress.advance(count as u64);
    }
}

/// The error for an RDB file that was wrong when it arrived.
pub(super) fn wrong_from_server(why: &str) -> Error {
    Error::Failed(format!("the snapshot that the server sent is unusable: {why}"))
}

/// Compresses and encrypts an RDB file. `output` isn't flushed.
pub(super) fn pack(
    input: impl BufRead,
    output: impl Write,
    recipients: &Recipients,
    progress: &dyn Progress,
) -> Result<(Rdb, Stored), Error> {
    let mut output = Hashed::new(output);
    let compress = |output: &mut dyn Write| {
        let mut encoder = zstd::Encoder::new(output, LEVEL)?;
        encoder.include_checksum(true)?;
        let rdb = copy(input, &mut encoder, u64::MAX, progress)?.map_err(wrong_from_server)?;
        encoder.finish()?;
        Ok(rdb)
    };
    let packed: io::Result<Rdb> = match recipients.encryptor()? {
        None => compress(&mut output),
        Some(encryptor) => encryptor.wrap_output(&mut output).and_then(|mut encrypted| {
            let rdb = compress(&mut encrypted)?;
            encrypted.finish().map(|_| rdb)
        }),
    };
    let failed = |error| Error::Failed(format!("failed to compress or encrypt the snapshot: {error}"));
    Ok((packed.map_err(|error| Error::from_io(error, failed))?, output.finish()))
}

/// What a stored object must be.
pub(super) struct Expected {
    /// Its place, for messages.
    pub(super) object: String,
    pub(super) stored: Stored,
    pub(super) rdb: Rdb,
    pub(super) is_encrypted: bool,
}

impl Expected {
    /// Reads the stored bytes, and compares them with their checksum.
    pub(super) fn check(&self, input: impl Read, progress: &dyn Progress) -> Result<(), Error> {
        let mut input = Hashed::new(input.take(self.stored.bytes.saturating_add(1)));
        let mut buffer = vec![0; BUFFER];
        loop {
            match input.read(&mut buffer).map_err(|error| self.explain(error))? {
                0 => return self.compare(&input.finish()),
                count => progress.advance(count as u64),
            }
        }
    }

    /// Writes the RDB file. What was written before an error must not be used. `input` and `output` wrap their errors
    /// in [`Error`]; all others are taken for damage.
    pub(super) fn unpack(
        &self,
        input: impl Read,
        mut output: impl Write,
        identities: &Identities,
        progress: &dyn Progress,
    ) -> Result<(), Error> {
        let mut hashed = Hashed::new(input.take(self.stored.bytes.saturating_add(1)));
        let mut unpack = || {
            let input = BufReader::with_capacity(BUFFER, &mut hashed);
            let compressed: Box<dyn BufRead> = if self.is_encrypted {
                let decrypted =
                    age::Decryptor::new_buffered(input).and_then(|file| file.decrypt(identities.iter()));
                Box::new(BufReader::with_capacity(BUFFER, decrypted.map_err(from_age)?))
            } else {
                Box::new(input)
            };
            let mut decoder = zstd::Decoder::with_buffer(compressed)?;
            decoder.window_log_max(WINDOW_LOG)?;
            copy(BufReader::with_capacity(BUFFER, decoder), &mut output, self.rdb.bytes, progress)
        };
        let rdb = unpack().map_err(|error| self.explain(error))?.map_err(|why| self.damaged(why))?;
        self.compare(&hashed.finish())?;
        if rdb == self.rdb {
            Ok(())
        } else {
            Err(self.damaged("it holds another RDB file than its .json says"))
        }
    }

    fn compare(&self, found: &Stored) -> Result<(), Error> {
        if *found == self.stored {
            Ok(())
        } else {
            Err(self.damaged("its SHA-256 differs from that in its .json"))
        }
    }

    fn explain(&self, error: io::Error) -> Error {
        Error::from_io(error, |error| self.damaged(&format!("it can't be unpacked ({error})")))
    }

    fn damaged(&self, why: &str) -> Error {
        Error::Damaged(format!("{} is damaged: {why}", self.object))
    }
}

fn from_age(error: age::DecryptError) -> io::Error {
    if let age::DecryptError::Io(error) = error { error } else { io::Error::other(error.to_string()) }
}

/// Counts and hashes the bytes that pass.
struct Hashed<T> {
    inner: T,
    hash: Sha256,
    bytes: u64,
}

impl<T> Hashed<T> {
    fn new(inner: T) -> Self {
        Self { inner, hash: Sha256::new(), bytes: 0 }
    }

    fn add(&mut self, bytes: &[u8]) -> usize {
        self.hash.update(bytes);
        self.bytes += bytes.len() as u64;
        bytes.len()
    }

    fn finish(self) -> Stored {
        Stored { bytes: self.bytes, sha256: hex(&self.hash.finalize()) }
    }
}

impl<T: Read> Read for Hashed<T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        Ok(self.add(&buffer[..count]))
    }
}

impl<T: Write> Write for Hashed<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.inner.write(bytes)?;
        Ok(self.add(&bytes[..count]))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::tests::pair;
    use crate::{Silent, rdb};

    fn packed(file: &[u8], recipients: &Recipients) -> (Vec<u8>, Expected) {
        let mut bytes = Vec::new();
        let (rdb, stored) = pack(file, &mut bytes, recipients, &Silent).unwrap();
        (
            bytes,
            Expected { object: "x".to_owned(), stored, rdb, is_encrypted: !recipients.names().is_empty() },
        )
    }

    #[test]
    fn every_changed_missing_or_added_byte_is_damage() {
        let file = rdb::tests::file(b"keys and values");
        for (recipients, identities) in [Default::default(), pair()] {
            let (bytes, expected) = packed(&file, &recipients);
            let mut unpacked = Vec::new();
            expected.unpack(&bytes[..], &mut unpacked, &identities, &Silent).unwrap();
            assert_eq!((unpacked, expected.check(&bytes[..], &Silent)), (file.clone(), Ok(())));
            for place in 0..bytes.len() {
                let mut changed = bytes.clone();
                changed[place] ^= 1;
                for wrong in [changed, bytes[..place].to_vec(), [&bytes, &bytes[place..]].concat()] {
                    let unpacked = expected.unpack(&wrong[..], io::sink(), &identities, &Silent);
                    for result in [unpacked, expected.check(&wrong[..], &Silent)] {
                        assert!(matches!(result, Err(Error::Damaged(_))), "{place}: {result:?}");
                    }
                }
            }
        }
    }

    #[test]
    fn a_store_that_fails_is_no_damage() {
        struct Gone;
        impl Read for Gone {
            fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
                Err(Error::NoAnswer("gone".to_owned()).into())
            }
        }
        for (recipients, identities) in [Default::default(), pair()] {
            let (bytes, expected) = packed(&rdb::tests::file(b"keys"), &recipients);
            for place in 0..bytes.len() {
                let result = expected.unpack(bytes[..place].chain(Gone), io::sink(), &identities, &Silent);
                assert_eq!(result, Err(Error::NoAnswer("gone".to_owned())), "{place}");
            }
        }
    }

    #[test]
    fn unpacking_stops_at_the_stated_size_and_at_a_large_window() {
        let file = rdb::tests::file(&vec![0; 4 << 20]);
        let (bytes, mut expected) = packed(&file, &Recipients::default());
        let mut wide = zstd::Encoder::new(Vec::new(), 1).unwrap();
        wide.window_log(WINDOW_LOG + 1).unwrap();
        wide.write_all(&file).unwrap();
        expected.rdb.bytes = 1 << 20;
        for (bytes, why) in [(bytes, "more bytes"), (wide.finish().unwrap(), "too much memory")] {
            let mut output = Vec::new();
            let error =
                expected.unpack(&bytes[..], &mut output, &Identities::default(), &Silent).unwrap_err();
            assert!(error.to_string().contains(why) && output.len() <= 1 << 20, "{error}");
        }
    }
}
