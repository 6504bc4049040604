//! Walks through the commands of an append-only file, without holding their values. All functions block.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _};

use crate::marks::is_mark_command;

/// A type, 20 digits and the line end. A time stamp is shorter, too.
const LONGEST_LINE: u64 = 32;
/// A server reads no longer annotation.
const LONGEST_ANNOTATION: u64 = 1024;
/// So much of a word is kept.
pub(super) const WORD_START: u64 = 100;
/// A command about slots is kept whole. It has two words for each range.
const MOST_WORDS: usize = 40_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Command,
    Annotation,
    /// It needs more bytes than there are.
    Cut,
    Invalid,
}

pub(super) struct Commands<'a> {
    input: BufReader<&'a File>,
    pub(super) offset: u64,
    end: u64,
    /// The [first words](Self::keeps_next_word) of the last command, as far as they were read.
    pub(super) words: Vec<Vec<u8>>,
    /// The number of all its words.
    pub(super) count: u64,
    /// The offsets after its name, and after its first argument.
    pub(super) word_ends: [u64; 2],
}

impl<'a> Commands<'a> {
    pub(super) fn new(mut file: &'a File, offset: u64, end: u64) -> io::Result<Self> {
        file.seek(io::SeekFrom::Start(offset))?;
        Ok(Self {
            input: BufReader::with_capacity(64 << 10, file),
            offset,
            end,
            words: Vec::new(),
            count: 0,
            word_ends: [0; 2],
        })
    }

    pub(super) fn go_to(&mut self, offset: u64) -> io::Result<()> {
        self.input.seek_relative(offset.cast_signed() - self.offset.cast_signed())?;
        self.offset = offset;
        Ok(())
    }

    /// Goes to the next byte that may begin a command. False if there is none.
    pub(super) fn search(&mut self) -> io::Result<bool> {
        let left = self.end.saturating_sub(self.offset);
        self.offset += (&mut self.input).take(left).skip_until(b'*')? as u64;
        if self.offset >= self.end {
            return Ok(false);
        }
        self.go_to(self.offset - 1).map(|()| true)
    }

    pub(super) fn read(&mut self) -> io::Result<Step> {
        self.words.clear();
        if self.input.fill_buf()?.first() == Some(&b'#') {
            return Ok(self.line(LONGEST_ANNOTATION, &mut Vec::new())?.err().unwrap_or(Step::Annotation));
        }
        let mut line = Vec::with_capacity(32);
        let count = match self.number(b'*', &mut line)? {
            Ok(0) => return Ok(Step::Invalid),
            Ok(count) => count,
            Err(step) => return Ok(step),
        };
        self.count = count;
        for index in 0..count {
            let length = match self.number(b'$', &mut line)? {
                Ok(length) => length,
                Err(step) => return Ok(step),
            };
            if length.saturating_add(2) > self.end - self.offset {
                return Ok(Step::Cut);
            }
            let after = self.offset + length;
            if self.keeps_next_word() {
                let mut word = Vec::new();
                self.offset += (&mut self.input).take(length.min(WORD_START)).read_to_end(&mut word)? as u64;
                self.words.push(word);
            }
            self.go_to(after)?;
            let mut end = [0; 2];
            self.input.read_exact(&mut end)?;
            self.offset += 2;
            if end != *b"\r\n" {
                return Ok(Step::Invalid);
            }
            if let Some(end) = usize::try_from(index).ok().and_then(|index| self.word_ends.get_mut(index)) {
                *end = self.offset;
            }
        }
        Ok(Step::Command)
    }

    /// The name and the first argument describe most commands. A mark is recognized by its second argument.
    fn keeps_next_word(&self) -> bool {
        match self.words.len() {
            0 | 1 => true,
            2 if self.has(1, "LOAD") || self.has(1, "DELETE") => true,
            count => self.is_about_slots() && count < MOST_WORDS,
        }
    }

    fn line(&mut self, longest: u64, line: &mut Vec<u8>) -> io::Result<Result<(), Step>> {
        line.clear();
        self.offset +=
            (&mut self.input).take(longest.min(self.end - self.offset)).read_until(b'\n', line)? as u64;
        Ok(match line.last() {
            Some(b'\n') => Ok(()),
            Some(_) | None if self.offset == self.end => Err(Step::Cut),
            Some(_) | None => Err(Step::Invalid),
        })
    }

    fn number(&mut self, kind: u8, line: &mut Vec<u8>) -> io::Result<Result<u64, Step>> {
        let read = self.line(LONGEST_LINE, line)?;
        if line.first().is_some_and(|first| *first != kind) {
            return Ok(Err(Step::Invalid));
        }
        Ok(read.and_then(|()| {
            let digits = line[1..].strip_suffix(b"\r\n").and_then(|digits| str::from_utf8(digits).ok());
            digits.and_then(|digits| digits.parse().ok()).ok_or(Step::Invalid)
        }))
    }

    pub(super) fn has(&self, index: usize, word: &str) -> bool {
        self.words.get(index).is_some_and(|own| own.eq_ignore_ascii_case(word.as_bytes()))
    }

    /// Whether only a node of a Redis Cluster runs the command.
    pub(super) fn is_about_slots(&self) -> bool {
        self.has(0, "TRIMSLOTS") || self.has(0, "CLUSTER")
    }

    /// Whether the command removes the TTLs of hash fields.
    pub(super) fn is_hpersist(&self) -> bool {
        self.has(0, "HPERSIST") && self.count > 2
    }

    /// The database that the command selects.
    pub(super) fn selected(&self) -> Option<u32> {
        if self.has(0, "SELECT") { str::from_utf8(self.words.get(1)?).ok()?.parse().ok() } else { None }
    }

    /// Whether the command changes the user's data.
    pub(super) fn is_write(&self) -> bool {
        let is_mark =
            matches!(&self.words[..], [_, subcommand, library] if is_mark_command(subcommand, library));
        !is_mark && !["SELECT", "MULTI", "EXEC"].iter().any(|name| self.has(0, name))
    }

    /// The start of the command's first key.
    pub(super) fn key(&self) -> Option<&[u8]> {
        let others = [
            "FLUSHALL", "FLUSHDB", "SWAPDB", "FUNCTION", "SCRIPT", "EVAL", "EVALSHA", "XGROUP", "BITOP",
            "MSETEX",
        ];
        let has_key =
            self.is_write() && !self.is_about_slots() && !others.iter().any(|name| self.has(0, name));
        self.words.get(1).filter(|_| has_key).map(Vec::as_slice)
    }
}
