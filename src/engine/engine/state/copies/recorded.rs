//! Checks the comparison of copies against replies of real servers, whose true contents are known.
//!
//! `make bench-partitions OPTIONS='--matrix --replies FILE'` records them. `VEDETTE_TEST_REPLIES` names another file than
//! the one beside this test.

use std::collections::BTreeSet;
use std::{env, fs};

use super::*;
use crate::protocol::copy::{Excess, Relation};

struct Sample {
    line: usize,
    writes: BTreeSet<u32>,
    copy: DataCopy,
}

/// Such as `[0-57,60-60]`.
fn writes(text: &str) -> BTreeSet<u32> {
    let ranges = text.trim_matches(['[', ']']).split(',').filter_map(|range| range.split_once('-'));
    ranges.flat_map(|(first, last)| first.parse().unwrap()..=last.parse().unwrap()).collect()
}

/// The copies of one run, as a daemon knows them that has seen all earlier replies, or none.
fn samples(lines: &[(usize, &str)], reads_marks: bool, remembers: bool) -> Vec<Sample> {
    let (mut copies, mut known) = (Copies::default(), BTreeMap::<&str, BTreeMap<&str, &str>>::new());
    let mut all = Vec::new();
    for (line, text) in lines {
        let mut words = text.split(' ');
        let (node, writes) = (words.next().unwrap(), writes(words.next().unwrap()));
        let fields = known.entry(node).or_default();
        fields.extend(words.map(|word| word.split_once(':').unwrap()));
        fields.retain(|_, value| !value.is_empty());
        let text = fields.iter().map(|(name, value)| [name, ":", value, "\r\n"].concat()).collect::<String>();
        let info = Info::parse(&text).unwrap();
        let mark = fields.get("mark").filter(|_| reads_marks).and_then(|name| Mark::parse(name));
        let Some(evidence) = Evidence::of(&info) else { continue };
        let evidence = copies.trace(node, info.run_id, evidence.marked(mark));
        if remembers {
            let (run_id, life) = (info.run_id.to_owned(), Life::new(&info, None, None, false));
            let sighting = Sighting {
                run_id,
                at: Time::ZERO,
                generation: 0,
                evidence,
                life,
                started_in_pause: false,
                has_closed: false,
            };
            copies.note(node.to_owned(), sighting, 3);
        }
        all.push(Sample { line: line + 1, writes, copy: evidence.copy });
    }
    all
}

/// The claims about one pair that the contents refute. The first primary has received the writes below `first_primary`.
fn refuted(one: &Sample, other: &Sample, line: &DataCopy, first_primary: u32) -> Option<&'static str> {
    let missing = one.writes.difference(&other.writes).next();
    // The choice after the primary's failure sees no mark of a later primary.
    let is_of_line =
        |it: &Sample| it.copy.mark().is_none_or(|mark| line.end().unwrap().stream == mark.stream);
    let has_line =
        is_of_line(one) && is_of_line(other) && one.copy.beyond_on(line, &other.copy) == Excess::Nothing;
    // No key is lost if a drained copy is replaced by one that has none either.
    let missing = missing.filter(|_| !(one.copy.is_empty() && other.copy.is_empty()));
    if missing.is_some() && one.copy.beyond(&other.copy) == Excess::Nothing {
        Some("all writes")
    } else {
        missing.filter(|number| **number < first_primary && has_line).map(|_| "all writes of the primary")
    }
}

#[test]
#[allow(clippy::disallowed_methods)] // a test may read a file
fn no_copy_is_said_to_contain_writes_that_it_lacks() {
    let own = || include_str!("recorded.txt").to_owned();
    let text = env::var_os("VEDETTE_TEST_REPLIES").map_or_else(own, |path| fs::read_to_string(path).unwrap());
    let lines: Vec<(usize, &str)> = text.lines().enumerate().collect();
    let (mut wrong, mut ordered) = (BTreeSet::new(), 0);
    for run in lines.chunk_by(|_, (_, next)| !next.starts_with("run ")) {
        let (title, first_primary) = run[0].1.rsplit_once(' ').unwrap();
        for (reads_marks, remembers) in [(true, true), (true, false), (false, true), (false, false)] {
            let all = samples(&run[1..], reads_marks, remembers);
            let line = all[0].copy;
            for (one, other) in all.iter().flat_map(|one| all.iter().map(move |other| (one, other))) {
                ordered += usize::from(other.copy.compare_on(&line, &one.copy) == Relation::Contains);
                if let Some(claim) = refuted(one, other, &line, first_primary.parse().unwrap()) {
                    wrong.insert(format!("{title}: line {} is said to have {claim} of line {}; marks: {reads_marks}, memory: {remembers}", other.line, one.line));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{} wrong comparisons: {wrong:#?}", wrong.len());
    assert!(ordered > lines.len(), "only {ordered} pairs have an order");
}
