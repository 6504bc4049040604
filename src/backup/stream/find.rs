//! Searches the stored stream for writes, from its end backwards.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{self, BufRead};
use std::sync::Arc;

use serde::Serialize;

use super::Position;
use super::commands::Commands;
use super::history::{History, Timeline};
use super::plan::Plan;
use super::reader::{self, Headers};
use super::segment::Join;
use crate::keys::Identities;
use crate::protocol::glob;
use crate::{Error, Screen, Work, millis};

/// So much is read at a time, if the stream has marks.
const STRETCH_BYTES: u64 = 32 << 20;
const STRETCH_MARKS: usize = 64;
/// The longest part of a key that is shown, in bytes.
const LONGEST_KEY: usize = 200;

#[derive(Clone, Debug)]
pub struct Query {
    pub command: Option<String>,
    pub key: Option<Vec<u8>>,
    pub since_ms: u64,
    pub until_ms: u64,
    pub limit: usize,
}

/// One command, without its values.
#[derive(Clone, Debug, Serialize)]
pub struct Found {
    pub command: String,
    /// The first one that matches.
    pub key: Option<String>,
    /// The stream names it only when it changes.
    pub database: Option<u32>,
    /// The marks before and after it.
    pub after_ms: Option<u64>,
    pub by_ms: Option<u64>,
    /// Before it, or before its MULTI.
    #[serde(serialize_with = "as_text")]
    pub position: Position,
    pub shard: Option<usize>,
    /// A failover has lost it.
    pub lost: bool,
    /// Its place among the others: the latest time that it can have.
    #[serde(skip)]
    pub order_ms: u64,
}

fn as_text<S: serde::Serializer>(position: &Position, out: S) -> Result<S::Ok, S::Error> {
    out.collect_str(position)
}

/// Bytes of a timeline that begin with a command.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stretch<'a> {
    pub(super) id: &'a str,
    pub(super) from: u64,
    pub(super) to: u64,
    /// No write in it is newer.
    end_ms: u64,
}

impl<'a> Plan<'a> {
    /// Each stored byte once, except those before the first known beginning of a command. The newest last.
    pub(super) fn stretches(&self) -> Vec<Stretch<'a>> {
        let mut all = Vec::new();
        for (id, timeline) in &self.index.timelines {
            // The earlier bytes belong to the parent.
            let parent =
                self.index.lineage.parent(id).filter(|parent| self.index.timelines.contains_key(&parent.id));
            let (fork, beginnings) = (parent.map_or(0, |parent| parent.fork), self.beginnings(id, timeline));
            let snapshots = BTreeSet::from_iter(self.snapshot_offsets(id));
            for (start, end) in self.stored.get(&**id).into_iter().flat_map(|stored| stored.iter()) {
                let (mut inside, mut marks) = (beginnings.range(start.max(fork).min(end)..end), 0);
                let Some((&(mut from), _)) = inside.next() else { continue };
                let last = timeline
                    .segments
                    .iter()
                    .rfind(|segment| segment.end <= end)
                    .and_then(|last| last.times());
                let last_ms = last.map_or(timeline.written_ms, |times| times.1);
                for (&to, end_ms) in inside {
                    marks += 1;
                    // What is older than a snapshot may be damaged, or have another key. It is only read if necessary.
                    let end_ms = if snapshots.contains(&to) {
                        beginnings.range(to..end).find_map(|(_, time)| *time).or(Some(last_ms))
                    } else {
                        end_ms.filter(|_| marks >= STRETCH_MARKS || to - from >= STRETCH_BYTES)
                    };
                    if let Some(end_ms) = end_ms {
                        all.push(Stretch { id, from, to, end_ms });
                        (from, marks) = (to, 0);
                    }
                }
                all.push(Stretch { id, from, to: end, end_ms: last_ms });
            }
        }
        all.sort_by_key(|stretch| (stretch.end_ms, stretch.from));
        all
    }

    fn snapshot_offsets(&self, id: &str) -> impl Iterator<Item = u64> {
        let parts = self.bases.iter().flat_map(|base| &base.parts);
        parts.filter(move |part| part.reach.contains_key(id)).map(|part| part.start.offset)
    }

    /// The offsets at which a command is known to begin, with the time of a mark there.
    fn beginnings(&self, id: &str, timeline: &Timeline) -> BTreeMap<u64, Option<u64>> {
        let fork = self.index.lineage.parent(id).map(|parent| parent.fork);
        let first = timeline.segments.iter().filter(|one| one.join == Join::First).map(|one| one.start);
        let others = first.chain(fork).chain(self.snapshot_offsets(id)).map(|offset| (offset, None));
        others.chain(timeline.marked().rev().map(|one| (one.low, Some(one.from_ms)))).collect()
    }

    /// Whether the newest related timeline lacks the byte after this position.
    pub(super) fn is_lost(&self, position: &Position) -> bool {
        let related = self.index.lineage.shared(&position.id).into_iter();
        let newest =
            related.max_by_key(|(id, _)| self.index.timelines.get(*id).and_then(|one| one.times.end()));
        newest.is_some_and(|(_, limit)| limit <= position.offset)
    }

    fn shard_of(&self, id: &str) -> Option<usize> {
        let mut clusters = self.bases.iter().rev().filter(|base| !base.manifest.shards.is_empty());
        clusters.find_map(|base| base.parts.iter().position(|part| part.reach.contains_key(id)))
    }

    /// The time of the newest snapshot or mark.
    pub(crate) fn newest_ms(&self) -> u64 {
        self.bases.iter().map(|base| millis(base.manifest.time)).chain(self.times().end()).max().unwrap_or(0)
    }
}

/// Reads segments.
pub struct Search<'a> {
    pub(super) plan: &'a Plan<'a>,
    pub(super) history: &'a History,
    identities: &'a Arc<Identities>,
    pub(super) screen: &'a Screen,
    pub(super) headers: Headers<'a>,
}

impl<'a> Search<'a> {
    pub fn new(
        history: &'a History,
        plan: &'a Plan<'a>,
        identities: &'a Arc<Identities>,
        screen: &'a Screen,
    ) -> Self {
        Self { plan, history, identities, screen, headers: Headers::new(&history.store, identities) }
    }

    /// The newest matches, the oldest first. Only timelines that `is_wanted` are read.
    pub async fn find(
        &mut self,
        query: &Query,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Vec<Found>, Error> {
        let (mut found, mut stretches) = (Vec::<Found>::new(), self.plan.stretches());
        stretches.retain(|stretch| stretch.end_ms >= query.since_ms && is_wanted(stretch.id));
        let bytes = stretches.iter().map(|stretch| stretch.to - stretch.from).sum();
        self.screen.begin("Searching", Work::Bytes(Some(bytes)));
        let mut bounds = BTreeMap::new();
        for Stretch { id, from, to, end_ms } in stretches.into_iter().rev() {
            if found.len() >= query.limit && found.first().is_none_or(|oldest| end_ms < oldest.order_ms) {
                break;
            }
            if found.len() >= query.limit && found[0].position.id == id && to <= found[0].position.offset {
                continue;
            }
            if !bounds.contains_key(id) {
                bounds.insert(id, self.bounds(id, query).await?);
            }
            let (low, high) = bounds[id];
            let (from, to) = (from.max(low), to.min(high));
            let pieces = self.plan.chain(id, from, to).unwrap_or_default();
            let (asked, position) = (query.clone(), Position { id: id.to_owned(), offset: from });
            let scan = move |input| {
                scan(input, &position, &asked)
                    .map_err(|error| Error::from_io(error, |error| Error::Failed(error.to_string())))
            };
            for mut one in
                reader::feed(&self.history.store, &pieces, self.identities, self.screen, scan).await?
            {
                (one.after_ms, one.by_ms) = self.marks_around(&one.position).await?;
                one.order_ms = one.by_ms.unwrap_or(end_ms).min(end_ms);
                (one.shard, one.lost) = (self.plan.shard_of(id), self.plan.is_lost(&one.position));
                found.push(one);
            }
            found.sort_by_key(|one| (one.order_ms, one.position.offset));
            found.drain(..found.len().saturating_sub(query.limit));
        }
        Ok(found)
    }

    /// The offsets between which a timeline has the writes of the query's time.
    async fn bounds(&mut self, id: &str, query: &Query) -> Result<(u64, u64), Error> {
        let marked = || self.plan.index.timelines.get(id).into_iter().flat_map(Timeline::marked);
        let (mut low, mut high) = (None, None);
        if let Some(segment) = marked().rfind(|one| one.from_ms <= query.since_ms) {
            low = self
                .headers
                .of(id, segment)
                .await?
                .marks
                .iter()
                .rfind(|mark| mark.0 <= query.since_ms)
                .copied();
        }
        if let Some(segment) = marked().find(|one| one.to_ms >= query.until_ms) {
            high = self
                .headers
                .of(id, segment)
                .await?
                .marks
                .iter()
                .find(|mark| mark.0 >= query.until_ms)
                .copied();
        }
        Ok((low.map_or(0, |mark| mark.1), high.map_or(u64::MAX, |mark| mark.1)))
    }

    /// The time of the last mark that isn't after this position, and that of the next mark.
    pub(super) async fn marks_around(
        &mut self,
        position: &Position,
    ) -> Result<(Option<u64>, Option<u64>), Error> {
        let Position { id, offset } = position;
        let marked = || self.plan.index.timelines.get(id).into_iter().flat_map(Timeline::marked);
        let next = marked().filter(|one| one.low > *offset).map(|one| one.from_ms).min();
        let Some(segment) = marked().filter(|one| one.low <= *offset).max_by_key(|one| (one.low, one.to_ms))
        else {
            return Ok((None, next));
        };
        let marks = &self.headers.of(id, segment).await?.marks;
        let (earlier, later) = marks.split_at(marks.partition_point(|mark| mark.1 <= *offset));
        Ok((earlier.last().map(|mark| mark.0), later.first().map(|mark| mark.0).or(next)))
    }
}

/// The last matches in bytes that begin at `start`, without their times. Blocks.
pub(super) fn scan(input: impl BufRead, start: &Position, query: &Query) -> io::Result<VecDeque<Found>> {
    let (mut commands, mut found, mut database) = (Commands::new(input, start.offset), VecDeque::new(), None);
    while commands.read()? {
        if commands.is("SELECT") {
            database = str::from_utf8(commands.word(1)).ok().and_then(|number| number.parse().ok());
            continue;
        }
        let is_other = query.command.as_ref().is_some_and(|name| !commands.is(name));
        if is_other || !commands.is_user_write() {
            continue;
        }
        let key = commands
            .keys()
            .find(|key| query.key.as_ref().is_none_or(|pattern| glob::matches(pattern, key, false)));
        if key.is_none() && query.key.is_some() && !commands.changes_all_keys() {
            continue;
        }
        if found.len() == query.limit {
            found.pop_front();
        }
        found.push_back(Found {
            command: shown(commands.word(0)).to_ascii_uppercase(),
            key: key.map(shown),
            database,
            after_ms: None,
            by_ms: None,
            position: Position { id: start.id.clone(), offset: commands.before() },
            shard: None,
            lost: false,
            order_ms: 0,
        });
    }
    Ok(found)
}

/// A key as text. Bytes that are no UTF-8 are escaped.
fn shown(key: &[u8]) -> String {
    let start = &key[..key.len().min(LONGEST_KEY)];
    let chunks =
        start.utf8_chunks().map(|chunk| format!("{}{}", chunk.valid(), chunk.invalid().escape_ascii()));
    chunks.chain((start.len() < key.len()).then(|| "...".to_owned())).collect()
}
