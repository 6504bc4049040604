//! Finds the commands in a client's bytes. Of a large command only the start is kept.

use bytes::Bytes;

use crate::protocol::resp::inline;

/// A command up to this size is passed on only when it is complete, so a slow client's connection can still move.
pub(super) const SMALL: usize = 8 * 1024;
/// The same for a command whose words the next server needs, such as a script.
pub(super) const LARGE: usize = 256 * 1024;
/// The words of a command that are at hand.
const WORDS: usize = 3;
const MAX_DIGITS: usize = 10;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Stop {
    Incomplete,
    /// The command passes when the replies that are due have come.
    Later,
    /// The server may divide these bytes into other commands than this parser would.
    Unreadable,
}

enum Source<'a> {
    /// The bytes after the array's first line.
    Array(&'a [u8]),
    Inline(&'a [Bytes]),
}

/// The start of a command.
pub(super) struct Request<'a> {
    words: [&'a [u8]; WORDS],
    known: usize,
    source: Source<'a>,
    /// The number of all its words. An empty line has none, and gets no reply.
    pub(super) count: usize,
    /// The bytes that were read.
    pub(super) len: usize,
    pub(super) rest: Rest,
}

impl<'a> Request<'a> {
    /// Reads the first command of `input`, as far as it is within `limit`. `spare` receives the words of an inline command.
    pub(super) fn parse(input: &'a [u8], limit: usize, spare: &'a mut Vec<Bytes>) -> Result<Self, Stop> {
        let mut request = Self {
            words: [&[]; WORDS],
            known: 0,
            source: Source::Inline(&[]),
            count: 0,
            len: 0,
            rest: Rest::default(),
        };
        if input.first() != Some(&b'*') {
            let end = input.iter().take(SMALL).position(|byte| *byte == b'\n');
            let line =
                &input[..end.ok_or(if input.len() < SMALL { Stop::Incomplete } else { Stop::Unreadable })?];
            *spare = inline::split(line).filter(|_| !line.contains(&0)).ok_or(Stop::Unreadable)?;
            (request.count, request.len) = (spare.len(), line.len() + 1);
            spare.iter().for_each(|word| request.push(word));
            request.source = Source::Inline(spare);
            return Ok(request);
        }
        (request.count, request.len) = header(b'*', input)?;
        (request.rest.words, request.source) = (request.count, Source::Array(&input[request.len..]));
        while request.rest.words > 0 {
            let (size, line) = header(b'$', &input[request.len..])?;
            let start = request.len + line;
            if start + size > limit {
                return if request.known == 0 { Err(Stop::Unreadable) } else { Ok(request) };
            }
            request.push(&input.get(start..start + size + 2).ok_or(Stop::Incomplete)?[..size]);
            request.len = start + size + 2;
            request.rest.words -= 1;
        }
        Ok(request)
    }

    const fn push(&mut self, word: &'a [u8]) {
        if self.known < WORDS {
            self.words[self.known] = word;
            self.known += 1;
        }
    }

    /// Empty if the word is missing or wasn't read.
    pub(super) const fn word(&self, index: usize) -> &'a [u8] {
        self.words[index]
    }

    /// `None` unless all words were read.
    pub(super) fn whole(&self) -> Option<Vec<Bytes>> {
        let mut rest = match self.source {
            _ if !self.rest.is_empty() => return None,
            Source::Inline(words) => {
                return Some(words.iter().map(|word| Bytes::copy_from_slice(word)).collect());
            }
            Source::Array(bytes) => bytes,
        };
        let next = |_| {
            let (size, line) = header(b'$', rest).ok()?;
            let word = Bytes::copy_from_slice(rest.get(line..line + size)?);
            rest = rest.get(line + size + 2..)?;
            Some(word)
        };
        (0..self.count).map(next).collect()
    }
}

/// The part of a large command that has not been passed on yet.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Rest {
    /// Of the present word, with its line end.
    bytes: usize,
    words: usize,
}

impl Rest {
    pub(super) const fn is_empty(self) -> bool {
        self.bytes == 0 && self.words == 0
    }

    /// Takes the next part of a word. Returns its length.
    pub(super) fn advance(&mut self, input: &[u8]) -> Result<usize, Stop> {
        if self.bytes == 0 {
            let (size, line) = header(b'$', input)?;
            (self.bytes, self.words) = (line + size + 2, self.words - 1);
        }
        let taken = self.bytes.min(input.len());
        self.bytes -= taken;
        Ok(taken)
    }
}

/// Reads a line such as `$12`. Returns its number and its length.
fn header(kind: u8, input: &[u8]) -> Result<(usize, usize), Stop> {
    if *input.first().ok_or(Stop::Incomplete)? != kind {
        return Err(Stop::Unreadable);
    }
    let (mut number, mut at) = (0_u64, 1);
    while let Some(digit @ b'0'..=b'9') = input.get(at) {
        if at > MAX_DIGITS || at > 1 && number == 0 {
            return Err(Stop::Unreadable);
        }
        (number, at) = (number * 10 + u64::from(digit - b'0'), at + 1);
    }
    match input[at..] {
        [] | [b'\r'] => Err(Stop::Incomplete),
        [b'\r', b'\n', ..] if at > 1 && i32::try_from(number).is_ok() => Ok((number as usize, at + 2)),
        _ => Err(Stop::Unreadable),
    }
}

pub(super) fn number<T: std::str::FromStr>(word: &[u8]) -> Option<T> {
    std::str::from_utf8(word).ok()?.parse().ok()
}
