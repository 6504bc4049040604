//! A segment: a piece of a timeline with its marks. Its name has all that a plan needs.

use std::io::{self, Read as _, Write as _};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::Error;
use crate::codec::{LEVEL, WINDOW_LOG};
use crate::keys::{Identities, Recipients};
use crate::protocol::hex::hex;

/// Limits for a segment in the store, and for its part of the stream, in bytes.
pub(super) const LARGEST_STORED: u64 = 16 << 20;
pub(crate) const LARGEST_STREAM: u64 = 64 << 20;
/// Bytes that are unpacked at a time.
const CHUNK: u64 = 128 << 10;
/// Begins a frame that zstd skips.
const SKIPPABLE: [u8; 4] = 0x184D_2A50_u32.to_le_bytes();

/// A time in milliseconds since 1970, and the offset at that time.
pub(crate) type Mark = (u64, u64);

/// How a segment joins the previous one. `verify` uses this to distinguish a lost object from a follower's downtime.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Join {
    /// It begins at a snapshot.
    First,
    /// Its bytes continue the earlier ones, but its marks begin after a pause.
    Resumed,
    /// Its first mark, if it has any, repeats the last earlier one.
    #[default]
    Continued,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Segment {
    pub(crate) start: u64,
    pub(crate) end: u64,
    /// The offset of the first mark. It may be in an earlier segment.
    pub(super) low: u64,
    /// The times of the first and the last mark. 0 without marks.
    pub(super) from_ms: u64,
    pub(super) to_ms: u64,
    pub(super) join: Join,
    pub(super) is_encrypted: bool,
    pub(super) hash: [u8; 16],
}

/// The first frame of a segment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Header {
    pub(crate) id: String,
    pub(crate) start: u64,
    pub(crate) end: u64,
    /// The slots of the shard at all its marks. `None` outside a cluster.
    pub(crate) slots: Option<String>,
    pub(crate) marks: Vec<Mark>,
}

impl Segment {
    /// The times that it describes.
    pub(super) fn times(&self) -> Option<(u64, u64)> {
        (self.to_ms > 0).then_some((self.from_ms, self.to_ms))
    }

    /// The name without the hash.
    fn parts(&self) -> (String, String) {
        let Self { start, end, low, from_ms, to_ms, .. } = self;
        let join = match self.join {
            Join::First => ".first",
            Join::Resumed => ".resumed",
            Join::Continued => "",
        };
        let age = if self.is_encrypted { ".age" } else { "" };
        (format!("{start:020}-{end:020}-{low:020}-{from_ms:013}-{to_ms:013}-"), format!("{join}.zst{age}"))
    }

    pub(crate) fn name(&self) -> String {
        let (numbers, ending) = self.parts();
        format!("{numbers}{}{ending}", hex(&self.hash))
    }

    /// `None` if vedette doesn't write such a name.
    pub(super) fn parse(name: &str) -> Option<Self> {
        let (stem, ending) = name.split_once('.')?;
        let mut fields = stem.split('-');
        let mut number = || fields.next()?.parse::<u64>().ok();
        let (start, end, low, from_ms, to_ms) = (number()?, number()?, number()?, number()?, number()?);
        let hash = u128::from_str_radix(fields.next()?, 16).ok()?.to_be_bytes();
        let join = match ending.split('.').next()? {
            "first" => Join::First,
            "resumed" => Join::Resumed,
            _ => Join::Continued,
        };
        let segment =
            Self { start, end, low, from_ms, to_ms, join, is_encrypted: ending.ends_with(".age"), hash };
        let is_sane = end.checked_sub(start)? <= LARGEST_STREAM && low <= end && from_ms <= to_ms;
        (is_sane && segment.name() == name).then_some(segment)
    }

    /// It also covers the folder and the name, so a renamed segment is found without a private key.
    fn hash_of(&self, id: &str, stored: &[u8]) -> [u8; 16] {
        let (numbers, ending) = self.parts();
        let digest =
            Sha256::new_with_prefix(format!("{id}/{numbers}{ending}")).chain_update(stored).finalize();
        std::array::from_fn(|index| digest[index])
    }

    fn described_by(header: &Header, join: Join, is_encrypted: bool) -> Self {
        let (from_ms, low) = header.marks.first().copied().unwrap_or_default();
        let (to_ms, _) = header.marks.last().copied().unwrap_or_default();
        Self { start: header.start, end: header.end, low, from_ms, to_ms, join, is_encrypted, hash: [0; 16] }
    }

    /// The object for a header and the compressed stream.
    pub(crate) fn pack(
        header: &Header,
        join: Join,
        compressed: &[u8],
        recipients: &Recipients,
    ) -> io::Result<(Self, Vec<u8>)> {
        let json = serde_json::to_vec(header)?;
        let length = u32::try_from(json.len()).map_err(io::Error::other)?.to_le_bytes();
        let parts = [&SKIPPABLE[..], &length, &json, compressed];
        let stored = match recipients.encryptor()? {
            None => parts.concat(),
            Some(encryptor) => {
                let room = json.len() + compressed.len() + compressed.len() / 1024 + 1024;
                let mut encrypted = encryptor.wrap_output(Vec::with_capacity(room))?;
                parts.iter().try_for_each(|part| encrypted.write_all(part))?;
                encrypted.finish()?
            }
        };
        let segment = Self::described_by(header, join, !recipients.names().is_empty());
        Ok((Self { hash: segment.hash_of(&header.id, &stored), ..segment }, stored))
    }

    /// Compares the stored bytes with the name. `place` is for messages.
    pub(super) fn check(&self, id: &str, stored: &[u8], place: &str) -> Result<(), Error> {
        if self.hash_of(id, stored) == self.hash {
            Ok(())
        } else {
            Err(damaged(place, "it was changed or renamed: its SHA-256 differs from that in its name"))
        }
    }

    /// The header, and the stream, which is still compressed.
    pub(super) fn open(
        &self,
        id: &str,
        stored: Bytes,
        identities: &Identities,
        place: &str,
    ) -> Result<(Header, Bytes), Error> {
        self.check(id, &stored, place)?;
        let plain = if self.is_encrypted { decrypt(&stored, identities, place)?.into() } else { stored };
        let (header, compressed) = split(&plain).ok_or_else(|| damaged(place, "it has no valid header"))?;
        let is_ordered = header.marks.is_sorted_by(|one, next| one.0 <= next.0 && one.1 <= next.1)
            && header.marks.iter().all(|(_, offset)| *offset <= header.end);
        let described = Self { hash: self.hash, ..Self::described_by(&header, self.join, self.is_encrypted) };
        if header.id == id && is_ordered && described == *self {
            Ok((header, plain.slice_ref(compressed)))
        } else {
            Err(damaged(place, "its header doesn't match its name"))
        }
    }

    /// Passes the stream from `start` to `end` on in chunks, each with its offset.
    pub(super) fn unpack(
        &self,
        compressed: &[u8],
        place: &str,
        mut take: impl FnMut(u64, Bytes) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let unreadable = |error| damaged(place, &format!("it can't be unpacked ({error})"));
        let mut decoder = zstd::Decoder::with_buffer(compressed).map_err(unreadable)?;
        decoder.window_log_max(WINDOW_LOG).map_err(unreadable)?;
        let mut offset = self.start;
        loop {
            // One more byte shows that there are too many.
            let most = CHUNK.min(self.end - offset + 1);
            let mut chunk = Vec::with_capacity(usize::try_from(most).unwrap_or(0));
            let count = (&mut decoder).take(most).read_to_end(&mut chunk).map_err(unreadable)? as u64;
            if count == 0 && offset == self.end {
                return Ok(());
            }
            if count == 0 || count > self.end - offset {
                return Err(damaged(place, "it unpacks to another size than its name says"));
            }
            take(offset, chunk.into())?;
            offset += count;
        }
    }
}

/// Compresses the stream of one segment while it arrives.
pub(crate) fn encoder() -> io::Result<zstd::Encoder<'static, Vec<u8>>> {
    let mut encoder = zstd::Encoder::new(Vec::new(), LEVEL)?;
    encoder.include_checksum(true)?;
    Ok(encoder)
}

fn split(plain: &[u8]) -> Option<(Header, &[u8])> {
    let (length, rest) = plain.strip_prefix(&SKIPPABLE)?.split_first_chunk()?;
    let (json, compressed) = rest.split_at_checked(usize::try_from(u32::from_le_bytes(*length)).ok()?)?;
    Some((serde_json::from_slice(json).ok()?, compressed))
}

fn decrypt(stored: &[u8], identities: &Identities, place: &str) -> Result<Vec<u8>, Error> {
    let unreadable =
        |error: &dyn std::fmt::Display| damaged(place, &format!("it can't be decrypted ({error})"));
    let mut plain = Vec::with_capacity(stored.len());
    match age::Decryptor::new_buffered(stored).and_then(|file| file.decrypt(identities.iter())) {
        Ok(mut reader) => reader.read_to_end(&mut plain).map(|_| plain).map_err(|error| unreadable(&error)),
        Err(age::DecryptError::NoMatchingKeys) => Err(identities.mismatch(&format!("{place} is encrypted"))),
        Err(error) => Err(unreadable(&error)),
    }
}

fn damaged(place: &str, why: &str) -> Error {
    Error::Damaged(format!("{place} is damaged: {why}"))
}

/// Reads the bytes under the name that fits them, so that the hash doesn't stop the fuzzer.
#[cfg(any(test, feature = "fuzz"))]
pub(super) fn fuzz(bytes: &[u8]) {
    let header = split(bytes).map(|(header, _)| header).unwrap_or_default();
    let segment = Segment::described_by(&header, Join::Continued, bytes.starts_with(b"age"));
    let named = Segment { hash: segment.hash_of(&header.id, bytes), ..segment }.name();
    if let Some(segment) = Segment::parse(&named)
        && let Ok((_, compressed)) =
            segment.open(&header.id, Bytes::copy_from_slice(bytes), &Identities::default(), "")
    {
        let mut end = segment.start;
        let unpacked = segment.unpack(&compressed, "", |offset, chunk| {
            assert_eq!(offset, end);
            end += chunk.len() as u64;
            Ok(())
        });
        assert!(end == segment.end || (end < segment.end && unpacked.is_err()));
    }
}
