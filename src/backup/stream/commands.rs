//! Reads the commands of a replication stream. All functions block.

use std::io::{self, BufRead, Read as _};
use std::ops::Range;

use crate::Error;
use crate::marks::is_mark_command;

/// Limit for one command, in bytes. A server takes 1 GiB from a client by default.
const LARGEST_COMMAND: u64 = 4 << 30;
/// A type, 20 digits and the line end.
const LONGEST_LINE: u64 = 23;

pub(super) struct Commands<R> {
    input: R,
    /// The last command as it was sent, and its words in there.
    raw: Vec<u8>,
    words: Vec<Range<usize>>,
    /// The offset after that command.
    offset: u64,
    before: u64,
    is_in_transaction: bool,
}

impl<R: BufRead> Commands<R> {
    /// `input` must begin with a command, outside a transaction.
    pub(super) const fn new(input: R, offset: u64) -> Self {
        Self { input, raw: Vec::new(), words: Vec::new(), offset, before: offset, is_in_transaction: false }
    }

    /// Reads the next command. False at the end, also if that is inside a command.
    pub(super) fn read(&mut self) -> io::Result<bool> {
        self.before = self.boundary();
        self.raw.clear();
        self.words.clear();
        let Some(count) = self.number(b'*')? else { return Ok(false) };
        for _ in 0..count {
            let Some(length) = self.number(b'$')? else { return Ok(false) };
            let start = self.raw.len();
            let end = usize::try_from(length)
                .ok()
                .filter(|_| length <= LARGEST_COMMAND.saturating_sub(start as u64));
            let end = start + end.ok_or_else(|| self.invalid("a command is larger than 4 GiB"))?;
            while self.raw.len() < end + 2 {
                let piece = self.input.fill_buf()?;
                let count = piece.len().min(end + 2 - self.raw.len());
                if count == 0 {
                    return Ok(false);
                }
                self.raw.extend_from_slice(&piece[..count]);
                self.input.consume(count);
            }
            if !self.raw.ends_with(b"\r\n") {
                return Err(self.invalid("an argument has no line end"));
            }
            self.words.push(start..end);
        }
        self.offset = self.offset.saturating_add(self.raw.len() as u64);
        self.is_in_transaction = self.is("MULTI") || (self.is_in_transaction && !self.is("EXEC"));
        Ok(true)
    }

    fn number(&mut self, kind: u8) -> io::Result<Option<u64>> {
        let start = self.raw.len();
        let count = (&mut self.input).take(LONGEST_LINE).read_until(b'\n', &mut self.raw)?;
        let line = &self.raw[start..];
        if !line.ends_with(b"\n") && (count as u64) < LONGEST_LINE {
            return Ok(None);
        }
        let digits = line.strip_prefix(&[kind]).and_then(|rest| rest.strip_suffix(b"\r\n"));
        let number = digits.and_then(|digits| str::from_utf8(digits).ok()?.parse().ok());
        number.map(Some).ok_or_else(|| self.invalid("there is no command"))
    }

    fn invalid(&self, why: &str) -> io::Error {
        Error::Damaged(format!("the stored stream is damaged: at offset {}, {why}", self.offset)).into()
    }

    pub(super) fn raw(&self) -> &[u8] {
        &self.raw
    }

    pub(super) fn words(&self) -> impl Iterator<Item = &[u8]> {
        self.words.iter().map(|range| &self.raw[range.clone()])
    }

    /// Empty if the command has fewer words.
    pub(super) fn word(&self, index: usize) -> &[u8] {
        self.words.get(index).map_or(&[], |range| &self.raw[range.clone()])
    }

    pub(super) fn is(&self, name: &str) -> bool {
        self.word(0).eq_ignore_ascii_case(name.as_bytes())
    }

    /// The offset before the command, or before its MULTI.
    pub(super) const fn before(&self) -> u64 {
        self.before
    }

    /// The last offset that is between commands and outside a transaction.
    pub(super) const fn boundary(&self) -> u64 {
        if self.is_in_transaction { self.before } else { self.offset }
    }

    /// The stream also has heartbeats, messages and the state of slots.
    pub(super) fn changes_no_data(&self) -> bool {
        ["PING", "REPLCONF", "PUBLISH", "SPUBLISH"].iter().any(|name| self.is(name))
            || (self.is("CLUSTER") && self.word(1).eq_ignore_ascii_case(b"SETSLOT"))
    }

    /// Whether it changes the user's data. A replay needs more: the bounds of transactions, and the daemons' marks.
    pub(super) fn is_user_write(&self) -> bool {
        let is_framing = ["SELECT", "MULTI", "EXEC"].iter().any(|name| self.is(name));
        !is_framing && !self.changes_no_data() && !is_mark_command(self.word(1), self.word(2))
    }

    pub(super) fn changes_all_keys(&self) -> bool {
        ["FLUSHALL", "FLUSHDB", "SWAPDB"].iter().any(|name| self.is(name))
    }

    /// The keys that the command may change. For a module's command it is the first argument.
    pub(super) fn keys(&self) -> impl Iterator<Item = &[u8]> {
        let is_one_of = |names: &[&str]| names.iter().any(|name| self.is(name));
        let (first, step, count) = if is_one_of(&["DEL", "UNLINK"]) {
            (1, 1, usize::MAX)
        } else if is_one_of(&["MSET", "MSETNX"]) {
            (1, 2, usize::MAX)
        } else if self.is("MSETEX") {
            (2, 2, str::from_utf8(self.word(1)).ok().and_then(|count| count.parse().ok()).unwrap_or(0))
        } else if is_one_of(&["RENAME", "RENAMENX", "LMOVE", "LMOVEM", "RPOPLPUSH", "SMOVE"]) {
            (1, 1, 2)
        } else if is_one_of(&["COPY", "BITOP", "XGROUP"]) {
            (2, 1, 1)
        } else if is_one_of(&["SORT", "GEORADIUS", "GEORADIUSBYMEMBER"]) {
            let is_store =
                |word: &[u8]| word.eq_ignore_ascii_case(b"STORE") || word.eq_ignore_ascii_case(b"STOREDIST");
            self.words().skip(2).position(is_store).map_or((0, 1, 0), |index| (index + 3, 1, 1))
        } else if self.changes_all_keys() || is_one_of(&["FUNCTION", "SCRIPT", "CLUSTER", "TRIMSLOTS"]) {
            (0, 1, 0)
        } else {
            (1, 1, 1)
        };
        self.words().skip(first).step_by(step).take(count)
    }
}
