//! The readers of the stream, without servers.

mod plans;

use std::io::{BufReader, Read as _, Write as _};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use proptest::collection::vec;
use proptest::prelude::*;

use super::commands::Commands;
use super::find::{Query, scan};
use super::lineage::{Lineage, Parent};
use super::plan::Piece;
use super::reader::feed;
use super::segment::{Header, Join, Segment, encoder};
use super::spans::Spans;
use super::{Position, replay};
use crate::cloud::Allowed;
use crate::keys::tests::pair;
use crate::keys::{Identities, Recipients};
use crate::protocol::resp::encode_request;
use crate::store::{Location, Store};
use crate::{Error, Screen, Silent, pipe};

/// The offset at which the streams of these tests begin.
const START: u64 = 1000;

/// Commands are separated by `; `.
fn stream(commands: &str) -> Vec<u8> {
    let mut bytes = BytesMut::new();
    for command in commands.split("; ").filter(|command| !command.is_empty()) {
        let words = command.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes()));
        encode_request(&Vec::from_iter(words), &mut bytes);
    }
    bytes.to_vec()
}

fn offset_after(commands: &str) -> u64 {
    START + stream(commands).len() as u64
}

fn packed(header: &Header, bytes: &[u8], recipients: &Recipients) -> (Segment, Vec<u8>) {
    let mut encoder = encoder().unwrap();
    encoder.write_all(bytes).unwrap();
    Segment::pack(header, Join::Resumed, &encoder.finish().unwrap(), recipients).unwrap()
}

fn header(length: usize) -> Header {
    let (id, end) = ("a".repeat(40), START + length as u64);
    Header { id, start: START, end, slots: None, marks: vec![(5, START - 1), (7, START), (9, end)] }
}

fn read(segment: &Segment, id: &str, stored: &[u8], identities: &Identities) -> Result<Vec<u8>, Error> {
    let ((_, compressed), mut bytes) =
        (segment.open(id, Bytes::copy_from_slice(stored), identities, "it")?, Vec::new());
    segment.unpack(&compressed, "it", |_, chunk| {
        bytes.extend(chunk);
        Ok(())
    })?;
    Ok(bytes)
}

/// The segments are larger than the room for reading ahead, and the pieces begin and end inside of chunks.
#[tokio::test]
async fn large_segments_arrive_in_small_chunks_and_a_missing_one_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let location = Location::parse(folder.path().to_str().unwrap()).unwrap();
    let store = Store::open(&location, Allowed::default(), true).unwrap();
    let bytes = Vec::from_iter((0..=250).cycle().take(5 << 20));
    let header = header(bytes.len());
    let (segment, stored) = packed(&header, &bytes, &Recipients::default());
    let (_, compressed) =
        segment.open(&header.id, stored.clone().into(), &Identities::default(), "it").unwrap();
    let is_small = |_, chunk: Bytes| {
        assert!(chunk.len() <= 1 << 20);
        Ok(())
    };
    segment.unpack(&compressed, "it", is_small).unwrap();

    store.folder(&header.id).unwrap().write(&segment.name(), stored).await.unwrap();
    let ranges = [0..7, 200_001..4_000_003, 9..9, 5_000_000..bytes.len()];
    let mut pieces = Vec::from_iter(ranges.iter().map(|range| {
        let [from, to] = [range.start, range.end].map(|index| START + index as u64);
        Piece { id: header.id.clone(), segment, from, to }
    }));
    let fed = async |pieces: &[Piece]| {
        let read = |mut input: pipe::Reader| {
            let mut all = Vec::new();
            let read = input.read_to_end(&mut all);
            read.map(|_| all).map_err(|error| Error::from_io(error, |error| panic!("{error}")))
        };
        feed(&store, pieces, &Arc::default(), &(Arc::new(Silent) as Screen), read).await
    };
    assert!(fed(&pieces).await.unwrap() == ranges.map(|range| &bytes[range]).concat());
    pieces[1].segment.hash = [0; 16];
    assert!(matches!(fed(&pieces).await, Err(Error::Damaged(why)) if why.ends_with("is missing")));
}

#[test]
fn each_changed_byte_and_each_other_name_is_damage() {
    let bytes = stream("SET key a-secret-value");
    let (header, plain) = (header(bytes.len()), (Recipients::default(), Identities::default()));
    for (recipients, identities) in [plain, pair()] {
        let (segment, stored) = packed(&header, &bytes, &recipients);
        assert_eq!(Segment::parse(&segment.name()), Some(segment));
        assert_eq!(read(&segment, &header.id, &stored, &identities), Ok(bytes.clone()));
        assert_eq!(stored.windows(6).any(|part| part == b"secret"), recipients.names().is_empty());
        let assert_damaged = |segment: &Segment, id: &str, stored: &[u8]| {
            assert!(matches!(segment.check(id, stored, "it"), Err(Error::Damaged(_))), "{segment:?}");
            assert!(matches!(read(segment, id, stored, &identities), Err(Error::Damaged(_))), "{segment:?}");
        };
        for index in 0..stored.len() {
            let mut changed = stored.clone();
            changed[index] ^= 1 << (index % 8);
            assert_damaged(&segment, &header.id, &changed);
            assert_damaged(&segment, &header.id, &stored[..index]);
        }
        assert_damaged(&segment, &header.id, &[&stored[..], b"\0"].concat());
        assert_damaged(&segment, &"b".repeat(40), &stored);

        let name = segment.name();
        let digits = (0..name.len()).flat_map(|index| {
            ["0", "1", "9"].map(|digit| format!("{}{digit}{}", &name[..index], &name[index + 1..]))
        });
        let others = [".first", ""].map(|join| name.replace(".resumed", join)).into_iter();
        let others = others.chain([name.replace(".age", ""), format!("{name}.age")]).chain(digits);
        let renamed =
            Vec::from_iter(others.filter(|other| *other != name).filter_map(|one| Segment::parse(&one)));
        assert!(renamed.len() > 100);
        renamed.iter().for_each(|other| assert_damaged(other, &header.id, &stored));
    }
}

#[test]
fn a_segment_with_a_correct_hash_must_still_match_its_header() {
    let unordered = Header { marks: vec![(5, START + 1), (7, START)], ..header(3) };
    let beyond = Header { marks: vec![(5, START), (7, START + 4)], ..header(3) };
    for header in [header(2), header(4), unordered, beyond] {
        let (segment, stored) = packed(&header, b"abc", &Recipients::default());
        let result = read(&segment, &header.id, &stored, &Identities::default());
        assert!(matches!(result, Err(Error::Damaged(_))), "{header:?}");
    }
}

#[test]
fn a_wrong_key_is_no_damage() {
    let (segment, stored) = packed(&header(3), b"abc", &pair().0);
    for identities in [Identities::default(), pair().1] {
        let error = read(&segment, &header(3).id, &stored, &identities).unwrap_err();
        assert!(!matches!(error, Error::Damaged(_)), "{error}");
    }
}

#[test]
fn a_stream_that_is_cut_anywhere_ends_outside_a_transaction() {
    let units = ["SET a \r\n*1", "MULTI; SET b EXEC; SELECT 3; DEL a; EXEC", "SET MULTI ", "multi; exec"];
    let bytes = stream(&units.join("; "));
    let boundaries = Vec::from_iter((0..=units.len()).map(|count| offset_after(&units[..count].join("; "))));
    for (length, capacity) in (0..=bytes.len()).flat_map(|length| [(length, 1), (length, 4096)]) {
        let input = BufReader::with_capacity(capacity, &bytes[..length]);
        let (mut commands, mut sent) = (Commands::new(input, START), Vec::new());
        let boundary = *boundaries.iter().rfind(|offset| **offset <= START + length as u64).unwrap();
        assert_eq!(replay::send(&mut commands, &mut sent).unwrap(), (boundary, boundary - START));
        assert!(bytes.starts_with(&sent));
    }
}

#[test]
fn bytes_that_are_no_command_are_damage() {
    let long = format!("*{}\r\n", "1".repeat(30));
    for text in
        ["PING\r\n", "*-1\r\n", "*1\n", "*1\r\n:1\r\n", "*1\r\n$1\r\nabc", "*1\r\n$9999999999\r\n", &long]
    {
        let bytes = [&stream("DEL a")[..], text.as_bytes()].concat();
        let mut commands = Commands::new(&bytes[..], START);
        assert!(commands.read().unwrap());
        let error = commands.read().unwrap_err().to_string();
        assert!(error.contains(&format!("at offset {},", offset_after("DEL a"))), "{text}: {error}");
    }
}

#[test]
fn a_replay_extends_a_field_before_hpersist_and_leaves_out_messages() {
    let stored = "PING; MULTI; hpersist h FIELDS 2 a b; PUBLISH c m; EXEC; REPLCONF GETACK *";
    let expected = stream("MULTI; HPEXPIREAT h 70368744177663 FIELDS 2 a b; hpersist h FIELDS 2 a b; EXEC");
    let mut sent = Vec::new();
    let ends = replay::send(&mut Commands::new(&stream(stored)[..], START), &mut sent).unwrap();
    assert_eq!((ends, sent), ((offset_after(stored), expected.len() as u64), expected));
}

#[test]
fn the_keys_of_a_command_are_those_that_it_changes() {
    for (command, expected) in [
        ("SET a b", "a"),
        ("unlink a b", "a b"),
        ("MSET a 1 b 2", "a b"),
        ("MSETEX 2 a 1 b 2 PXAT 5", "a b"),
        ("LMOVE a b LEFT RIGHT", "a b"),
        ("LMOVEM a b LEFT RIGHT COUNT 2 BULK", "a b"),
        ("COPY a b", "b"),
        ("BITOP AND a b c", "a"),
        ("XGROUP CREATE a g $", "a"),
        ("SORT store LIMIT 0 1 STORE b", "b"),
        ("SWAPDB 1 2", ""),
        ("FUNCTION DELETE a", ""),
    ] {
        let bytes = stream(command);
        let mut commands = Commands::new(&bytes[..], START);
        assert!(commands.read().unwrap());
        assert_eq!(Vec::from_iter(commands.keys()).join(&b' '), expected.as_bytes(), "{command}");
    }
}

#[test]
fn a_search_finds_the_last_writes_with_the_place_before_their_transaction() {
    let (first, second) = ("SET u:1 x; PING; SELECT 5", "MULTI; SET other u:1; del other u:2; EXEC");
    let bytes = stream(&format!("{first}; {second}; FLUSHALL"));
    let found = |command: Option<&str>, key: Option<&str>, limit| {
        let (command, key) = (command.map(str::to_owned), key.map(Vec::from));
        let query = Query { command, key, since_ms: 0, until_ms: u64::MAX, limit };
        let found = scan(&bytes[..], &Position { id: String::new(), offset: START }, &query).unwrap();
        Vec::from_iter(found.into_iter().map(|one| {
            let words = format!("{} {}", one.command, one.key.unwrap_or_default());
            (words, one.database, one.position.offset)
        }))
    };
    let all = [
        ("SET u:1".to_owned(), None, START),
        ("DEL u:2".to_owned(), Some(5), offset_after(first)),
        ("FLUSHALL ".to_owned(), Some(5), offset_after(&format!("{first}; {second}"))),
    ];
    assert_eq!(found(None, Some("u:*"), 9), all);
    assert_eq!(found(None, Some("u:*"), 2), all[1..]);
    assert_eq!(found(Some("set"), Some("u:*"), 9), all[..1]);
    assert_eq!(found(None, None, 9).len(), 4);
}

#[test]
fn a_search_skips_the_marks_of_the_daemons() {
    for function in ["FUNCTION", "RENAMED"] {
        let mark = crate::marks::tests::replacement(function);
        let bytes = [&mark[..], &stream(&format!("{function} DELETE shop")), &mark].concat();
        for command in [None, Some(function.to_owned())] {
            let query = Query { command, key: None, since_ms: 0, until_ms: u64::MAX, limit: 9 };
            let found = scan(&bytes[..], &Position { id: String::new(), offset: 0 }, &query).unwrap();
            assert_eq!(Vec::from_iter(found.iter().map(|one| one.position.offset)), [mark.len() as u64]);
        }
    }
}

#[test]
fn timelines_share_the_bytes_up_to_the_lowest_fork_between_them() {
    let mut lineage = Lineage::default();
    let forks = [("b", "a", 8), ("b", "a", 10), ("b", "a", 9), ("c", "b", 20), ("d", "a", 15), ("y", "x", 5)];
    for (id, parent, fork) in forks {
        lineage.add(id, &Parent { id: parent.to_owned(), fork });
    }
    assert_eq!(lineage.shared("c"), [("a", 10), ("b", 20), ("c", u64::MAX), ("d", 10)].into());
    assert_eq!(lineage.shared("d"), [("a", 15), ("b", 10), ("c", 10), ("d", u64::MAX)].into());
    assert_eq!(lineage.shared("z"), [("z", u64::MAX)].into());
    assert_eq!(lineage.between("c", "d"), ["b", "c", "d"]);

    // No server reports a circle, but a store can have one.
    lineage.add("x", &Parent { id: "y".to_owned(), fork: 5 });
    assert_eq!((lineage.shared("x").len(), lineage.between("x", "y").len()), (2, 0));
}

fn ranges() -> impl Strategy<Value = Vec<(u64, u64)>> {
    vec((0..30_u64, 0..6_u64).prop_map(|(from, length)| (from, from + length)), 0..8)
}

proptest! {
    #[test]
    fn spans_have_the_values_of_their_ranges(one in ranges(), other in ranges()) {
        let has = |ranges: &[(u64, u64)], low, high| ranges.iter().any(|range| range.0 <= low && high <= range.1);
        let spans = Spans::from_iter(one.clone());
        let both = spans.intersection(&Spans::from_iter(other.clone()));
        for value in 0..36 {
            prop_assert_eq!(spans.around(value).is_some(), has(&one, value, value));
            // Neighbours that share no value stay apart: the byte between them is missing.
            let goes_on = spans.around(value).is_some_and(|span| span.1 > value);
            prop_assert_eq!(goes_on, has(&one, value, value + 1));
            prop_assert_eq!(both.around(value).is_some(), has(&one, value, value) && has(&other, value, value));
        }
    }
}
