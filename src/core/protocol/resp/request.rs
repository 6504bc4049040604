//! Decodes the requests of clients: multibulk and inline, with limits, and without copying their bytes.
//!
//! A request is refused as soon as its first bytes show that it is invalid. Lengths in headers never lead to
//! memory being reserved. The error texts are identical to Redis's.

use bytes::{Bytes, BytesMut};
use thiserror::Error;

use super::inline;

/// Limit for an inline request, and for a header line of a multibulk request, in bytes.
pub const MAX_INLINE: usize = 64 * 1024;
/// Limit for the number of words in a request.
pub const MAX_WORDS: usize = 1024 * 1024;
/// Limit for a word, unless `proto-max-bulk-len` is set, in bytes.
pub const MAX_BULK: usize = 512 * 1024 * 1024;
/// Limit for the number of words while the client must authenticate first.
pub const MAX_WORDS_BEFORE_AUTH: usize = 10;
/// Limit for a word while the client must authenticate first, in bytes.
pub const MAX_BULK_BEFORE_AUTH: usize = 16 * 1024;
/// Limit for a multibulk request, in bytes. Sentinel's commands need a few thousand at most. A longer request
/// is skipped and refused, and the connection stays usable.
pub const MAX_REQUEST: usize = 2 * 1024 * 1024;
/// Between requests the decoder keeps the memory for the positions of this many words.
const KEPT_RANGES: usize = 8;

/// The limits for a client at present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestLimits {
    /// Limit for a word, in bytes.
    pub max_bulk: usize,
    /// Whether the client must authenticate first. The number of words and their length are limited further
    /// until then.
    pub before_auth: bool,
}

impl Default for RequestLimits {
    fn default() -> Self {
        Self { max_bulk: MAX_BULK, before_auth: false }
    }
}

/// Why a client's bytes aren't a valid request. The connection must be closed, except after
/// [`ProtocolError::RequestTooLong`].
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
pub enum ProtocolError {
    /// An inline request has no line break within the limit.
    #[error("too big inline request")]
    InlineTooBig,
    /// A quote is not closed, or another character follows a closing quote.
    #[error("unbalanced quotes in request")]
    UnbalancedQuotes,
    /// The line with the number of words has no end within the limit.
    #[error("too big mbulk count string")]
    CountTooBig,
    /// The word count isn't an integer, or exceeds the limit.
    #[error("invalid multibulk length")]
    InvalidCount,
    /// The number of words is above the limit for a client that must authenticate first.
    #[error("unauthenticated multibulk length")]
    UnauthenticatedCount,
    /// The line with a word's length has no end within the limit.
    #[error("too big bulk count string")]
    LengthTooBig,
    /// A word doesn't begin with `$`.
    #[error("expected '$', got '{}'", char::from(*.0))]
    ExpectedBulk(u8),
    /// The length of a word isn't an integer, or exceeds the limit.
    #[error("invalid bulk length")]
    InvalidLength,
    /// The length of a word is above the limit for a client that must authenticate first.
    #[error("unauthenticated bulk length")]
    UnauthenticatedLength,
    /// A request was longer than [`MAX_REQUEST`] and was skipped. The next request can be decoded.
    #[error("too big request, the limit is {MAX_REQUEST} bytes")]
    RequestTooLong,
}

impl ProtocolError {
    /// The error reply for the client. It isn't a `String`, because it can quote any byte.
    #[must_use]
    pub fn line(self) -> Vec<u8> {
        let mut line = b"ERR Protocol error: ".to_vec();
        match self {
            Self::ExpectedBulk(byte) => {
                line.extend_from_slice(b"expected '$', got '");
                // Redis formats this text in C, where it ends at a zero byte.
                if byte != 0 {
                    line.push(byte);
                    line.push(b'\'');
                }
            }
            Self::InlineTooBig
            | Self::UnbalancedQuotes
            | Self::CountTooBig
            | Self::InvalidCount
            | Self::UnauthenticatedCount
            | Self::LengthTooBig
            | Self::InvalidLength
            | Self::UnauthenticatedLength
            | Self::RequestTooLong => line.extend_from_slice(self.to_string().as_bytes()),
        }
        line
    }
}

/// Decodes the requests of one client.
#[derive(Debug, Default)]
pub struct RequestDecoder {
    /// Number of bytes of the present request that are decoded.
    done: usize,
    /// Number of bytes after `done` that are known to contain no end of the line.
    searched: usize,
    /// Number of words that the present request still needs; 0 between requests.
    words_left: usize,
    /// Length of the next word, if its header has been decoded.
    word_len: Option<usize>,
    /// Start and end of the decoded words in the buffer.
    words: Vec<(usize, usize)>,
    /// Number of bytes of the present request that were skipped because it is too long; 0 for other requests.
    skipped_bytes: usize,
    /// Number of bytes of the present word that must still be skipped.
    to_skip: usize,
}

impl RequestDecoder {
    /// Removes the next request from `buf`. `None` means that more bytes are needed. The decoder remembers
    /// its position, so the caller must only append to `buf` until then.
    ///
    /// A request has at least one word: empty lines, `*0` and `*-1` are skipped.
    ///
    /// # Errors
    /// [`ProtocolError`]. Afterwards neither the decoder nor `buf` can be used, except after
    /// [`ProtocolError::RequestTooLong`].
    pub fn decode(
        &mut self,
        buf: &mut BytesMut,
        limits: &RequestLimits,
    ) -> Result<Option<Vec<Bytes>>, ProtocolError> {
        loop {
            if self.words_left == 0 {
                let step = match buf.first() {
                    None => return Ok(None),
                    Some(b'*') => self.count(buf, limits)?,
                    Some(_) => self.inline(buf)?,
                };
                match step {
                    Step::More => return Ok(None),
                    Step::Skip => {}
                    Step::Words => {
                        self.done = 0;
                        continue;
                    }
                    Step::Request(request) => return Ok(Some(request)),
                }
                continue;
            }
            if !self.word(buf, limits)? {
                return Ok(None);
            }
            if self.words_left == 0 {
                if self.skipped_bytes > 0 {
                    *self = Self::default();
                    return Err(ProtocolError::RequestTooLong);
                }
                let request = buf.split_to(self.done).freeze();
                let words = self.words.iter().map(|&(from, to)| request.slice(from..to)).collect();
                self.reset();
                return Ok(Some(words));
            }
        }
    }

    /// Whether words of a multibulk request are still missing.
    #[must_use]
    pub fn is_within_request(&self) -> bool {
        self.words_left > 0
    }

    /// Number of bytes of the present request that were skipped because it is too long.
    #[must_use]
    pub fn skipped_bytes(&self) -> usize {
        self.skipped_bytes
    }

    /// Bytes of heap memory that the decoder holds.
    #[must_use]
    pub fn memory(&self) -> usize {
        self.words.capacity() * size_of::<(usize, usize)>()
    }

    fn reset(&mut self) {
        let mut words = std::mem::take(&mut self.words);
        words.clear();
        words.shrink_to(KEPT_RANGES);
        *self = Self { words, ..Self::default() };
    }

    /// Decodes `*N` and removes it from `buf`, so that positions of words count from the first word's header.
    fn count(&mut self, buf: &mut BytesMut, limits: &RequestLimits) -> Result<Step, ProtocolError> {
        let Some(end) = self.line(buf, ProtocolError::CountTooBig)? else { return Ok(Step::More) };
        let count = parse(&buf[1..end]).ok_or(ProtocolError::InvalidCount)?;
        self.searched = 0;
        let Ok(count) = usize::try_from(count) else {
            take(buf, end + 2);
            return Ok(Step::Skip);
        };
        if count > MAX_WORDS {
            return Err(ProtocolError::InvalidCount);
        }
        if limits.before_auth && count > MAX_WORDS_BEFORE_AUTH {
            return Err(ProtocolError::UnauthenticatedCount);
        }
        take(buf, end + 2);
        self.words_left = count;
        Ok(if count == 0 { Step::Skip } else { Step::Words })
    }

    /// Decodes a `$N` and its bytes. `false` if some of them have not arrived.
    fn word(&mut self, buf: &mut BytesMut, limits: &RequestLimits) -> Result<bool, ProtocolError> {
        if self.to_skip > 0 {
            return Ok(self.skip_word(buf));
        }
        let len = match self.word_len {
            Some(len) => len,
            None => {
                let Some(end) = self.line(buf, ProtocolError::LengthTooBig)? else { return Ok(false) };
                if buf[self.done] != b'$' {
                    return Err(ProtocolError::ExpectedBulk(buf[self.done]));
                }
                let len = parse(&buf[self.done + 1..end])
                    .and_then(|len| usize::try_from(len).ok())
                    .filter(|len| *len <= limits.max_bulk)
                    .ok_or(ProtocolError::InvalidLength)?;
                if limits.before_auth && len > MAX_BULK_BEFORE_AUTH {
                    return Err(ProtocolError::UnauthenticatedLength);
                }
                self.done = end + 2;
                self.searched = 0;
                if self.skipped_bytes > 0 || self.done + len > MAX_REQUEST {
                    take(buf, self.done);
                    self.skipped_bytes += self.done;
                    self.done = 0;
                    self.words = Vec::new();
                    // The word and the CRLF after it.
                    self.to_skip = len + 2;
                    return Ok(self.skip_word(buf));
                }
                self.word_len = Some(len);
                len
            }
        };
        // The two bytes after a word are not checked, as in Redis.
        if buf.len() - self.done < len + 2 {
            return Ok(false);
        }
        self.words.push((self.done, self.done + len));
        self.done += len + 2;
        self.words_left -= 1;
        self.word_len = None;
        Ok(true)
    }

    /// Skips a word of a request that is too long. `false` if some of its bytes have not arrived.
    fn skip_word(&mut self, buf: &mut BytesMut) -> bool {
        let arrived = self.to_skip.min(buf.len());
        take(buf, arrived);
        self.skipped_bytes += arrived;
        self.to_skip -= arrived;
        if self.to_skip > 0 {
            return false;
        }
        self.words_left -= 1;
        true
    }

    fn inline(&mut self, buf: &mut BytesMut) -> Result<Step, ProtocolError> {
        let Some(end) = position(buf, self.searched, b'\n') else {
            self.searched = buf.len();
            return if buf.len() > MAX_INLINE { Err(ProtocolError::InlineTooBig) } else { Ok(Step::More) };
        };
        self.searched = 0;
        if end > MAX_INLINE {
            return Err(ProtocolError::InlineTooBig);
        }
        let words = {
            let line = &buf[..end];
            inline::split(line.strip_suffix(b"\r").unwrap_or(line)).ok_or(ProtocolError::UnbalancedQuotes)?
        };
        take(buf, end + 1);
        Ok(if words.is_empty() { Step::Skip } else { Step::Request(words) })
    }

    /// Position of the CR that ends the header line at `done`. The next byte must have arrived too; as in
    /// Redis, it can be any byte.
    fn line(&mut self, buf: &[u8], too_big: ProtocolError) -> Result<Option<usize>, ProtocolError> {
        match position(buf, self.done + self.searched, b'\r') {
            Some(at) if at - self.done > MAX_INLINE => Err(too_big),
            Some(at) if at + 1 < buf.len() => Ok(Some(at)),
            Some(at) => {
                self.searched = at - self.done;
                Ok(None)
            }
            None if buf.len() - self.done > MAX_INLINE => Err(too_big),
            None => {
                self.searched = buf.len() - self.done;
                Ok(None)
            }
        }
    }
}

/// What the bytes at the beginning of a request contain.
enum Step {
    /// More bytes are needed.
    More,
    /// An empty request.
    Skip,
    /// The header of a multibulk request. Its words follow.
    Words,
    /// A complete inline request.
    Request(Vec<Bytes>),
}

fn take(buf: &mut BytesMut, len: usize) {
    bytes::Buf::advance(buf, len);
}

fn position(buf: &[u8], from: usize, wanted: u8) -> Option<usize> {
    buf.get(from..)?.iter().position(|byte| *byte == wanted).map(|at| from + at)
}

/// Parses a number by Redis's rules: no plus, no leading zero, no blank.
#[doc(hidden)]
pub fn parse(digits: &[u8]) -> Option<i64> {
    let (sign, magnitude) = match digits {
        [b'0'] => return Some(0),
        [b'1'..=b'9', ..] => (1, digits),
        [b'-', b'1'..=b'9', ..] => (-1, &digits[1..]),
        _ => return None,
    };
    magnitude.iter().try_fold(0_i64, |value, digit| {
        let digit = digit.is_ascii_digit().then(|| i64::from(digit - b'0'))?;
        value.checked_mul(10)?.checked_add(sign * digit)
    })
}

#[cfg(all(test, feature = "daemon"))]
mod tests;
