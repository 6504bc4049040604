//! A connection for pipelines, and for replies that are too large to hold. It never connects again.

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::time::timeout;
use tokio_util::codec::Decoder as _;

use super::client::Refusal;
use super::io::Stream;
use super::replies::ReplyDecoder;
use crate::protocol::resp::Reply;
use crate::protocol::resp::encode::{bulk, header};

/// Bytes that are read or written at a time.
pub(super) const CHUNK: usize = 256 << 10;
/// Longest line, in bytes.
const LONGEST_LINE: usize = 64 << 10;

pub struct Wire {
    pub(super) stream: Stream,
    pub(super) input: BytesMut,
    output: BytesMut,
    /// Timeout for each read and write.
    limit: Duration,
}

impl Wire {
    pub(super) fn new(stream: Stream, input: BytesMut, limit: Duration) -> Self {
        Self { stream, input, output: BytesMut::new(), limit }
    }

    /// Adds a request to those that [`Self::flush`] sends.
    pub fn queue(&mut self, words: &[&[u8]]) {
        header(b'*', words.len(), &mut self.output);
        for word in words {
            bulk(word, &mut self.output);
        }
    }

    /// Adds a request with one word that is read from `source`, where [`Self::length`] has announced it.
    pub async fn relay(
        &mut self,
        [before, after]: [&[&[u8]]; 2],
        source: &mut Self,
        length: usize,
    ) -> Result<(), Side> {
        header(b'*', before.len() + 1 + after.len(), &mut self.output);
        for word in before {
            bulk(word, &mut self.output);
        }
        header(b'$', length, &mut self.output);
        // The line end is passed on, too.
        let mut missing = length.saturating_add(2);
        while missing > 0 {
            if source.input.is_empty() {
                source.fill().await.map_err(Side::Reading)?;
            }
            let part = source.input.split_to(missing.min(source.input.len()));
            missing -= part.len();
            self.output.extend_from_slice(&part);
            if self.output.len() >= CHUNK {
                self.flush().await.map_err(Side::Writing)?;
            }
        }
        for word in after {
            bulk(word, &mut self.output);
        }
        Ok(())
    }

    pub async fn flush(&mut self) -> io::Result<()> {
        timeout(self.limit, poll_fn(|cx| self.stream.poll_write_all(cx, &mut self.output))).await?
    }

    /// Sends one request, and returns its reply, which may be an error.
    pub async fn ask(&mut self, words: &[&[u8]]) -> io::Result<Reply> {
        self.queue(words);
        self.flush().await?;
        self.reply().await
    }

    pub async fn reply(&mut self) -> io::Result<Reply> {
        let mut decoder = ReplyDecoder::default();
        loop {
            if let Some(reply) = decoder.decode(&mut self.input).map_err(io::Error::other)? {
                return Ok(reply);
            }
            self.fill().await?;
        }
    }

    /// Reads the first line of a bulk string. `None` for nil.
    pub async fn length(&mut self) -> io::Result<Option<usize>> {
        let line = self.line().await?;
        match line.strip_prefix('$') {
            Some("-1") => Ok(None),
            Some(number) => number.parse().map(Some).map_err(|_| unexpected(&line)),
            None => Err(match line.strip_prefix('-').map(Refusal::of) {
                Some(Refusal::UnknownCommand) => io::Error::new(ErrorKind::Unsupported, unexpected(&line)),
                Some(_) | None => unexpected(&line),
            }),
        }
    }

    /// The next line that isn't empty. A server sends empty lines while it prepares a snapshot.
    pub(super) async fn line(&mut self) -> io::Result<String> {
        loop {
            if let Some(end) = self.input.iter().position(|byte| *byte == b'\n') {
                let line = self.input.split_to(end + 1);
                if !line.trim_ascii().is_empty() {
                    return Ok(String::from_utf8_lossy(line.trim_ascii()).into_owned());
                }
            } else if self.input.len() > LONGEST_LINE {
                return Err(io::Error::new(ErrorKind::InvalidData, "a line of its reply has no end"));
            } else {
                self.fill().await?;
            }
        }
    }

    /// Takes the first bytes of the input.
    pub(super) fn take(&mut self, count: usize) -> Bytes {
        self.input.split_to(count).freeze()
    }

    /// What has arrived and isn't taken yet, for a caller that reads a reply in parts.
    #[doc(hidden)]
    pub const fn input(&mut self) -> &mut BytesMut {
        &mut self.input
    }

    /// What [`Self::flush`] will send.
    #[doc(hidden)]
    pub fn output(&self) -> &[u8] {
        &self.output
    }

    /// Reads more input.
    #[doc(hidden)]
    pub async fn fill(&mut self) -> io::Result<()> {
        if self.input.capacity() - self.input.len() < CHUNK / 4 {
            self.input.reserve(CHUNK);
        }
        match timeout(self.limit, self.stream.read_into(&mut self.input)).await?? {
            0 => Err(io::Error::new(ErrorKind::UnexpectedEof, "it closed the connection")),
            _ => Ok(()),
        }
    }
}

/// Which of two connections has failed.
pub enum Side {
    Reading(io::Error),
    Writing(io::Error),
}

pub(super) fn unexpected(line: &str) -> io::Error {
    let start: String = line.chars().take(200).collect();
    io::Error::new(ErrorKind::InvalidData, format!("it replied '{start}'"))
}
