//! What the snapshots and the segments of a store can restore. It does no IO.

use std::collections::BTreeMap;

use super::history::{History, Index, Timeline};
use super::segment::Segment;
use super::spans::Spans;
use super::{Position, sides, stamp};
use crate::catalog::Snapshot;
use crate::format::Manifest;
use crate::types::restorable::{Gap, Restorable};
use crate::{Error, millis};

pub struct Plan<'a> {
    pub(super) index: &'a Index,
    /// The offsets of each timeline that are stored, in its own folder or in that of a related one.
    pub(super) stored: BTreeMap<&'a str, Spans>,
    /// The snapshots that aren't known to be damaged, the oldest first.
    pub(super) bases: Vec<Base<'a>>,
}

pub(super) struct Base<'a> {
    /// Its index among the snapshots.
    pub(super) number: usize,
    pub(super) manifest: &'a Manifest,
    /// One for each shard.
    pub(super) parts: Vec<Part<'a>>,
    /// The times that all its parts reach.
    pub(super) times: Spans,
    /// See [`is_foreign`].
    pub(super) is_foreign: bool,
    /// The user's keys don't open it.
    pub(super) is_locked: bool,
}

pub(super) struct Part<'a> {
    pub(super) start: Position,
    /// The timelines that pass through `start`, with the offset up to which no byte is missing.
    pub(super) reach: BTreeMap<&'a str, u64>,
    /// See [`sides::replaced`].
    replaced: BTreeMap<&'a str, u64>,
}

/// The part of a segment that a replay uses.
#[derive(Clone, Debug)]
pub(super) struct Piece {
    pub(super) id: String,
    pub(super) segment: Segment,
    pub(super) from: u64,
    pub(super) to: u64,
}

impl<'a> Part<'a> {
    /// Whether a replay can reach all offsets from `low` to `high`.
    pub(super) fn reaches(&self, id: &str, low: u64, high: u64) -> bool {
        self.start.offset <= low && self.reach.get(id).is_some_and(|end| high <= *end)
    }

    /// The segments whose marks a replay can reach, without those of a primary that was replaced by then.
    pub(super) fn marked(&self, index: &'a Index) -> impl Iterator<Item = (&'a str, &'a Segment)> {
        self.reach.iter().flat_map(move |(&id, &end)| {
            let marked = index.timelines.get(id).into_iter().flat_map(Timeline::marked);
            let until = self.replaced.get(id).copied().unwrap_or(u64::MAX);
            let marked = marked.filter(move |one| one.to_ms <= until);
            marked.filter(move |one| self.start.offset <= one.low && one.end <= end).map(move |one| (id, one))
        })
    }
}

fn slots(manifest: &Manifest) -> impl Iterator<Item = &str> {
    manifest.shards.iter().map(|shard| &*shard.slots)
}

/// Whether it is a snapshot of `take` with other keys than the follower's. It never replaces one of the follower, because
/// the keys of the stream must be enough for a restore.
pub(crate) fn is_foreign(manifest: &Manifest, snapshots: &[Snapshot]) -> bool {
    let mut all = snapshots.iter().map(|one| &one.manifest);
    let newest = all.rfind(|other| other.is_by_follower() && other.owner == manifest.owner);
    !manifest.is_by_follower() && newest.is_some_and(|newest| !manifest.has_keys(&newest.recipients))
}

impl History {
    pub fn plan<'a>(&'a self, snapshots: &'a [Snapshot]) -> Plan<'a> {
        Plan::new(&self.index, snapshots)
    }
}

impl<'a> Plan<'a> {
    pub(crate) fn new(index: &'a Index, snapshots: &'a [Snapshot]) -> Self {
        let stored_of = |id: &'a String| {
            let related = index.lineage.shared(id).into_iter();
            let spans =
                related.filter_map(|(other, limit)| Some(index.timelines.get(other)?.bytes.up_to(limit)));
            (&**id, spans.flatten().collect())
        };
        let mut plan =
            Self { index, stored: index.timelines.keys().map(stored_of).collect(), bases: Vec::new() };
        let replaced = sides::replaced(index, snapshots.iter().any(|one| !one.manifest.shards.is_empty()));
        for (number, snapshot) in snapshots.iter().enumerate().filter(|(_, one)| one.damage().is_none()) {
            let manifest = &snapshot.manifest;
            let parts: Vec<Part<'a>> =
                manifest.parts().iter().map(|part| plan.part(Position::of(part), replaced.clone())).collect();
            // After a migration the streams of the shards have other slots than this snapshot.
            let changed = snapshots[number..].iter().map(|later| &later.manifest).find(|later| {
                later.owner == manifest.owner
                    && !manifest.shards.is_empty()
                    && !slots(later).eq(slots(manifest))
            });
            let allowed = Spans::from_iter([(0, changed.map_or(u64::MAX, |later| millis(later.time)))]);
            let times = parts.iter().fold(allowed, |all, part| {
                all.intersection(&part.marked(index).filter_map(|(_, segment)| segment.times()).collect())
            });
            let is_foreign = is_foreign(manifest, snapshots);
            plan.bases.push(Base { number, manifest, parts, times, is_foreign, is_locked: false });
        }
        plan
    }

    fn part(&self, start: Position, replaced: BTreeMap<&'a str, u64>) -> Part<'a> {
        let shared = self.index.lineage.shared(&start.id);
        let passing =
            self.stored.iter().filter(|(id, _)| shared.get(**id).is_some_and(|limit| *limit >= start.offset));
        let reach =
            passing.map(|(id, stored)| (*id, stored.around(start.offset).map_or(start.offset, |run| run.1)));
        Part { reach: reach.collect(), start: start.clone(), replaced }
    }

    pub(super) fn times(&self) -> Spans {
        self.bases.iter().flat_map(|base| base.times.iter()).collect()
    }

    /// `None` if no time can be restored.
    pub fn restorable(&self) -> Option<Restorable> {
        let times = self.times();
        let (from_ms, to_ms) = (times.iter().next()?.0, times.end()?);
        let gap = |((_, from_ms), (to_ms, _))| {
            let has_both =
                |base: &Base<'_>| base.times.around(from_ms).and(base.times.around(to_ms)).is_some();
            Gap { from_ms, to_ms, has_writes: self.bases.iter().any(has_both) }
        };
        let gaps: Vec<Gap> = times.iter().zip(times.iter().skip(1)).map(gap).collect();
        let forked = self.index.timelines.iter().filter(|(id, _)| self.index.lineage.parent(id).is_some());
        let begun = forked.filter_map(|(_, timeline)| Some(timeline.times.iter().next()?.0));
        let mut failovers_ms: Vec<u64> = begun.filter(|time| (from_ms..=to_ms).contains(time)).collect();
        failovers_ms.sort_unstable();
        let (gap_count, failover_count) = (gaps.len() as u64, failovers_ms.len() as u64);
        Some(Restorable { from_ms, to_ms, gaps, gap_count, failovers_ms, failover_count })
    }

    /// The newest first, but the locked ones last.
    pub(super) fn preferred(&self) -> impl Iterator<Item = &Base<'a>> {
        let those = |is_locked: bool| self.bases.iter().rev().filter(move |base| base.is_locked == is_locked);
        those(false).chain(those(true))
    }

    /// The indexes of the snapshots from which a restore replays up to the newest time. It takes the last one that
    /// its private keys open, so there is one for each set of recipients. An undo snapshot can be among them.
    pub fn newest_bases(&self) -> Vec<usize> {
        let Some(end) = self.times().end() else { return Vec::new() };
        let mut by_recipients = BTreeMap::new();
        for base in self.bases.iter().filter(|base| base.times.around(end).is_some()) {
            by_recipients.insert(&base.manifest.recipients, base.number);
        }
        by_recipients.into_values().collect()
    }

    /// The best snapshot that leads to this time.
    pub(super) fn base_at(&self, time: u64) -> Result<&Base<'a>, Error> {
        let mut fitting = self.preferred().filter(|base| base.times.around(time).is_some());
        let newest = fitting.next().ok_or_else(|| self.outside(time))?;
        let shared = self.index.lineage.shared(&newest.parts[0].start.id);
        match fitting.find(|other| !shared.contains_key(&*other.parts[0].start.id)) {
            None => Ok(newest),
            Some(other) => Err(two_groups(&stamp(time), newest.manifest, other.manifest)),
        }
    }

    /// The error for a time that can't be restored.
    pub(super) fn outside(&self, time: u64) -> Error {
        let times = self.times();
        let (earlier, later) = (times.end_before(time), times.from(time).map(|span| span.0));
        let why = match (earlier.map(stamp), later.map(stamp)) {
            (Some(earlier), Some(later)) => {
                format!("it is in a gap; the nearest times that work are {earlier} and {later}")
            }
            (Some(earlier), None) => format!("the newest time that works is {earlier}"),
            (None, Some(later)) => format!("the oldest time that works is {later}"),
            (None, None) => {
                "no stream continues a snapshot of this store; 'vedette backup follow' writes one".to_owned()
            }
        };
        Error::Failed(format!("{} can't be restored: {why}", stamp(time)))
    }

    /// The newest time of a segment that is damaged, or that no snapshot leads to. `owner`: only among its timelines.
    pub(crate) fn newest_unreachable(&self, owner: Option<Option<&str>>) -> Option<u64> {
        let timelines =
            self.index.timelines.iter().filter(|(_, one)| owner.is_none_or(|owner| one.belongs_to(owner)));
        let newest = timelines.flat_map(|(id, timeline)| {
            let is_reached = |one: &Segment| {
                self.bases.iter().flat_map(|base| &base.parts).any(|part| part.reaches(id, one.end, one.end))
            };
            let unreached = timeline.marked().rfind(|one| !is_reached(one));
            unreached.into_iter().chain(&timeline.damaged).map(|one| one.to_ms)
        });
        newest.max()
    }

    /// The pieces with the bytes of a timeline between two offsets. The error is the offset of the first missing byte.
    pub(super) fn chain(&self, id: &str, from: u64, to: u64) -> Result<Vec<Piece>, u64> {
        let mut usable: Vec<(u64, u64, &str, &Segment)> = Vec::new();
        for (other, limit) in self.index.lineage.shared(id) {
            let segments =
                self.index.timelines.get(other).into_iter().flat_map(|timeline| &timeline.segments);
            let clipped = segments.map(|one| (one.start.max(from), one.end.min(limit).min(to), other, one));
            usable.extend(clipped.filter(|(start, end, ..)| start < end));
        }
        usable.sort_by_key(|(start, ..)| *start);
        let (mut rest, mut at, mut pieces) = (&usable[..], from, Vec::new());
        while at < to {
            let begun;
            (begun, rest) = rest.split_at(rest.partition_point(|(start, ..)| *start <= at));
            let longest = begun.iter().max_by_key(|(_, end, ..)| *end).filter(|(_, end, ..)| *end > at);
            let &(_, end, id, segment) = longest.ok_or(at)?;
            pieces.push(Piece { id: id.to_owned(), segment: *segment, from: at, to: end });
            at = end;
        }
        Ok(pieces)
    }

    /// Where a follower can continue the stream of each shard, the best place first. It is true if the stream has segments
    /// there. `wanted` are the present slots of the shards.
    pub(crate) fn starts(&self, wanted: &[String]) -> Vec<Vec<(Position, bool)>> {
        let fits = |base: &&Base<'_>| slots(base.manifest).eq(wanted.iter().map(String::as_str));
        let bases: Vec<&Base<'_>> = self.bases.iter().rev().take_while(fits).collect();
        let of_shard = |shard: usize| {
            let parts = bases.iter().map(|base| &base.parts[shard]);
            let head = parts
                .clone()
                .filter_map(|part| self.head(part))
                .max_by_key(|(time, head)| (*time, head.offset));
            let newest = parts.map(|part| (part.start.clone(), false)).next();
            head.map(|(_, head)| (head, true)).into_iter().chain(newest).collect()
        };
        (0..wanted.len().max(1)).map(of_shard).collect()
    }

    /// The newest time that a replay can reach, and the end of that timeline.
    pub(super) fn head(&self, part: &Part<'a>) -> Option<(u64, Position)> {
        let (id, newest) =
            part.marked(self.index).max_by_key(|(_, segment)| (segment.to_ms, segment.from_ms))?;
        Some((newest.to_ms, Position { id: id.to_owned(), offset: *part.reach.get(id)? }))
    }
}

/// The error for a point in two streams that have nothing in common.
pub(super) fn two_groups(what: &str, one: &Manifest, other: &Manifest) -> Error {
    let named = |manifest: &Manifest| {
        let owner = manifest.owner.as_ref().map(|owner| format!(", owner {owner}")).unwrap_or_default();
        format!("--snapshot {} (from {}{owner})", manifest.name, manifest.server.address)
    };
    Error::Failed(format!(
        "two groups have written {what} under this name: add {} or {}",
        named(one),
        named(other)
    ))
}
