//! Assigns each byte of a file to a dump or to the damaged end. A server reads only the first dump of a file, and
//! ignores what follows it. All functions block.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use super::account::{Dropped, KeyId};
use super::commands::{Commands, Step};
use crate::rdb::{self, End};

/// A Redis Cluster has no more shards.
const MOST_DUMPS: usize = 16_384;
/// So many of the keys in a damaged end are counted, and named.
const MOST_COUNTED: usize = 200_000;
const MOST_NAMED: usize = 5;
/// The hexadecimal digits with which a server ends an RDB file that it sends. `redis-cli --rdb -` prints them, too.
const MARK: usize = 40;

/// The data of one server: an RDB file, commands, or the first and then the second.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Dump {
    pub(super) start: u64,
    /// Where its commands begin.
    pub(super) commands: u64,
    pub(super) end: u64,
    /// It is proven that an RDB file ends at `commands`.
    has_proven_end: bool,
    /// A scratch server would refuse one of its commands, or get it wrong.
    pub(super) needs_rewriting: bool,
    /// The database that is selected at `end`.
    database: u32,
}

impl Dump {
    /// All others are loaded as append-only files. Only then does a server fail at bytes that it doesn't read.
    pub(super) const fn is_rdb(&self) -> bool {
        self.has_proven_end && self.commands == self.end
    }
}

#[derive(Debug)]
pub(super) struct Damage {
    /// The number of the part, from 0.
    pub(super) part: usize,
    /// The file only lacks the rest of its last command or transaction, as after a crash.
    pub(super) is_cut: bool,
    pub(super) dropped: Dropped,
}

/// `ends` are the offsets after the parts of the file. The last dump ends where the damage begins.
pub(super) fn split(file: &File, ends: &[u64]) -> io::Result<(Vec<Dump>, Option<Damage>)> {
    let (mut dumps, mut offset, mut lacks_checksums) = (Vec::<Dump>::new(), 0, false);
    let total = ends.last().copied().unwrap_or(0);
    for (part, &end) in ends.iter().enumerate() {
        while offset < end {
            if begins_dump(file, offset)? {
                if dumps.len() == MOST_DUMPS {
                    return Err(io::Error::other(format!("it has more than {MOST_DUMPS} dumps")));
                }
                let found = rdb::find_end(file, offset..end, lacks_checksums)?;
                lacks_checksums = matches!(found, Some(End::Likely(_)));
                let after = found.map_or(end, |(End::Proven(after) | End::Likely(after))| after);
                let has_proven_end = matches!(found, Some(End::Proven(_)));
                dumps.push(Dump {
                    start: offset,
                    commands: after,
                    end: after,
                    has_proven_end,
                    ..Dump::default()
                });
                let marked = after + MARK as u64;
                let has_mark = has_proven_end
                    && marked <= end
                    && is_mark(file, after)?
                    && (marked == total || begins_dump(file, marked)?);
                offset = if has_mark { marked } else { after };
                continue;
            }
            let mut dump = dumps.pop().unwrap_or_default();
            let stop = walk(file, &mut dump, end)?;
            offset = dump.end;
            let database = dump.database;
            dumps.extend((dump.end > dump.start).then_some(dump));
            if let Some((place, step)) = stop
                && !begins_dump(file, offset)?
            {
                let (mut dropped, has_later_commands) = survey(file, offset..total, place, database)?;
                dropped.offset = offset - part.checked_sub(1).map_or(0, |before| ends[before]);
                let is_cut = step == Step::Cut && end == total && !has_later_commands;
                return Ok((dumps, Some(Damage { part, is_cut, dropped })));
            }
        }
    }
    Ok((dumps, None))
}

fn is_mark(file: &File, offset: u64) -> io::Result<bool> {
    let mut mark = [0; MARK];
    file.read_exact_at(&mut mark, offset)?;
    Ok(mark.iter().all(u8::is_ascii_hexdigit))
}

fn begins_dump(file: &File, offset: u64) -> io::Result<bool> {
    let mut start = [0; 6];
    file.read_at(&mut start, offset)?;
    Ok(rdb::is_start(&start))
}

/// Adds whole commands and transactions to the dump. If they stop before `end`, returns where and why.
fn walk(file: &File, dump: &mut Dump, end: u64) -> io::Result<Option<(u64, Step)>> {
    let (mut commands, mut is_in_transaction) = (Commands::new(file, dump.end, end)?, false);
    let mut database = dump.database;
    while dump.end < end {
        let start = commands.offset;
        match commands.read()? {
            // The EXEC before it is lost.
            Step::Command if is_in_transaction && commands.has(0, "MULTI") => {
                return Ok(Some((start, Step::Invalid)));
            }
            Step::Command | Step::Annotation => {}
            step @ (Step::Cut | Step::Invalid) => return Ok(Some((start, step))),
        }
        is_in_transaction = commands.has(0, "MULTI") || (is_in_transaction && !commands.has(0, "EXEC"));
        dump.needs_rewriting |= commands.is_about_slots() || commands.is_hpersist();
        database = commands.selected().unwrap_or(database);
        if !is_in_transaction {
            dump.database = database;
            dump.end = commands.offset;
        }
    }
    Ok(None)
}

/// What can still be recognized in these bytes, and whether a whole command follows the one at `broken`.
fn survey(file: &File, bytes: Range<u64>, broken: u64, mut database: u32) -> io::Result<(Dropped, bool)> {
    let Range { start, end } = bytes;
    let mut dropped = Dropped { bytes: end - start, ..Dropped::default() };
    let (mut commands, mut has_later) = (Commands::new(file, start, end)?, false);
    while commands.search()? {
        let place = commands.offset;
        let is_whole = commands.read()? == Step::Command;
        if is_whole || (place == broken && !commands.words.is_empty()) {
            dropped.writes += u64::from(commands.is_write());
            database = commands.selected().unwrap_or(database);
            if dropped.key_ids.len() < MOST_COUNTED
                && let Some(key) = commands.key()
                && dropped.key_ids.insert(KeyId::of(database, key))
                && dropped.key_ids.len() <= MOST_NAMED
            {
                dropped.first_keys.push(key.escape_ascii().to_string());
            }
        }
        has_later |= is_whole && place > broken;
        if !is_whole {
            commands.go_to(place + 1)?;
        }
    }
    dropped.keys = dropped.key_ids.len() as u64;
    Ok((dropped, has_later))
}

#[cfg(test)]
pub(super) mod tests {
    use std::io::Write as _;

    use super::*;
    use crate::rdb::tests::file as dump;

    pub(crate) fn encoded(lines: &[&str]) -> Vec<u8> {
        let mut bytes = Vec::new();
        for line in lines {
            write!(bytes, "*{}\r\n", line.split(' ').count()).unwrap();
            line.split(' ').for_each(|word| write!(bytes, "${}\r\n{word}\r\n", word.len()).unwrap());
        }
        bytes
    }

    pub(crate) fn stored(bytes: &[u8]) -> File {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(bytes).unwrap();
        file
    }

    fn of(bytes: &[u8]) -> (Vec<Dump>, Option<Damage>) {
        split(&stored(bytes), &[bytes.len() as u64]).unwrap()
    }

    #[test]
    fn dumps_of_each_kind_are_found_in_any_order() {
        let (unchecked, writes) = (rdb::empty("VALKEY080"), encoded(&["SELECT 0", "SET a 1"]));
        let kinds = [
            (dump(&[0xff; 70_000]), true),
            (dump(&dump(b"a value")), true),
            (b"VCS\x01\x01\0\x01\x04\x22\x4d\x18\x64\x40\xa7\x02\0\0\x80ab\0\0\0\0summ".to_vec(), true),
            (unchecked.clone(), false),
            ([&unchecked[..], &writes].concat(), false),
            ([&dump(b"base")[..], b"#TS:1\r\n", &writes].concat(), false),
        ];
        for (first, second) in kinds.iter().flat_map(|first| kinds.iter().map(move |second| (first, second)))
        {
            let (dumps, damage) = of(&[&first.0[..], &second.0, &first.0].concat());
            let found: Vec<_> = dumps.iter().map(|dump| (dump.end - dump.start, dump.is_rdb())).collect();
            assert_eq!(found, [first, second, first].map(|(bytes, is_rdb)| (bytes.len() as u64, *is_rdb)));
            assert!(damage.is_none());
        }
        assert_eq!(of(&dump(&unchecked.repeat(2))).0.len(), 1);
    }

    #[test]
    fn each_byte_is_in_a_dump_or_is_dropped() {
        let writes = encoded(&["SET a 1", "MULTI", "SET b 1", "SET c 1", "EXEC", "SET d 1"]);
        let whole = [&dump(b"one")[..], &writes, &dump(b"two")].concat();
        for place in 1..whole.len() {
            let mut changed = whole.clone();
            changed[place] ^= 8;
            for bytes in [&changed[..], &whole[..place]] {
                let (dumps, damage) = of(bytes);
                let read: u64 = dumps.iter().map(|dump| dump.end - dump.start).sum();
                assert_eq!(read + damage.map_or(0, |damage| damage.dropped.bytes), bytes.len() as u64);
            }
        }
        for length in 1..writes.len() {
            assert!(of(&writes[..length]).1.is_none_or(|damage| damage.is_cut), "{length}");
        }
    }

    #[test]
    fn only_a_whole_mark_may_follow_a_dump() {
        let (one, mark) = (dump(b"one"), b"0a".repeat(20));
        let (dumps, damage) = of(&[&one[..], &mark].concat().repeat(2));
        assert!(damage.is_none() && dumps.len() == 2);
        assert!(dumps.iter().all(|dump| dump.is_rdb() && dump.end - dump.start == one.len() as u64));
        for more in [&b""[..], b"x", b"00", &[b"0", &encoded(&["SET a 1"])[..]].concat()] {
            let dropped = of(&[&one[..], &mark[1..], more].concat()).1.unwrap().dropped;
            assert_eq!(dropped.offset, one.len() as u64);
        }
    }

    #[test]
    fn a_wrong_length_is_no_cut_and_the_writes_after_it_are_counted() {
        let (before, after) = (encoded(&["SET a 1"]), encoded(&["SET c 1", "DEL c", "SELECT 1", "SET c 1"]));
        let broken = b"*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$9999\r\n1\r\n";
        let Damage { is_cut, dropped, .. } = of(&[&before[..], broken, &after].concat()).1.unwrap();
        assert_eq!((is_cut, dropped.offset, dropped.writes, dropped.keys), (false, 27, 4, 3));
        assert_eq!(dropped.first_keys, ["b", "c", "c"]);
        assert!(!of(&[&dump(b"one")[..], b"other bytes"].concat()).1.unwrap().is_cut);
    }

    #[test]
    fn the_marks_of_the_daemons_are_not_counted_as_dropped_writes() {
        let write = encoded(&["SET a 1"]);
        let mark = crate::marks::tests::replacement("FUNCTION");
        let (_, damage) = of(&[&write[..], b"garbage\r\n", &mark, &write].concat());
        assert_eq!(damage.unwrap().dropped.writes, 1);
    }
}
