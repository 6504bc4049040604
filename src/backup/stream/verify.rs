//! Finds the segments that are missing or changed.

use futures_util::{StreamExt as _, stream};

use super::history::{DAMAGED, History, Timeline, locate, look_up};
use super::plan::Plan;
use super::segment::{Join, Segment};
use super::spans::Spans;
use super::stamp;
use crate::{Error, Screen, Work};

const PARALLEL_READS: usize = 8;
/// Most problems that are named.
const MOST_PROBLEMS: usize = 20;

/// What is missing before a segment.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Hole {
    /// The bytes from this offset on.
    Bytes(u64),
    /// The marks from this time on.
    Marks(u64),
    Base,
}

impl<'a> Plan<'a> {
    /// The segments that continue one that isn't there. Pruning leaves none, because it begins with the oldest.
    pub(super) fn holes(&self) -> Vec<(&'a str, &'a Segment, Hole)> {
        let mut holes = Vec::new();
        for (id, timeline) in &self.index.timelines {
            let shared = self.index.lineage.shared(id);
            let related: Vec<&Timeline> =
                shared.keys().filter_map(|id| self.index.timelines.get(*id)).collect();
            let times: Spans = related.iter().flat_map(|one| one.times.iter()).collect();
            let any =
                |is_it: &dyn Fn(&Segment) -> bool| related.iter().flat_map(|one| &one.segments).any(is_it);
            let parts = || {
                let all = self
                    .bases
                    .iter()
                    .flat_map(|base| base.parts.iter().map(move |part| (base.manifest, part)));
                all.filter(|(_, part)| part.reach.contains_key(&**id))
                    .map(|(base, part)| (base, part.start.offset))
            };
            let Some(stored) = self.stored.get(&**id) else { continue };
            let mut previous = None;
            for segment in &timeline.segments {
                let run = stored
                    .around(segment.start)
                    .filter(|run| run.0 == segment.start && previous != Some(run.0));
                previous = Some(segment.start);
                let hole = run.and_then(|(start, end)| {
                    // A follower stores the writes after each of its snapshots.
                    let own = parts().filter(|(base, offset)| base.is_by_follower() && *offset < start);
                    // A timeline that begins at the fork adds an empty run.
                    let earlier = stored.iter().rfind(|run| run.0 < run.1 && run.1 < start).map(|run| run.1);
                    let earlier = earlier.max(own.map(|(_, offset)| offset).max());
                    let has_base = parts().any(|(_, offset)| (start..=end).contains(&offset));
                    let hole = earlier.map(Hole::Bytes).or((!has_base).then_some(Hole::Base));
                    let same = shared.iter().filter(|(_, limit)| **limit >= start);
                    let timelines = same.filter_map(|(id, _)| self.index.timelines.get(*id));
                    let mut others = timelines.flat_map(|one| &one.segments);
                    hole.filter(|_| !others.any(|other| other.start == start && other.join == Join::First))
                });
                let hole = hole.or_else(|| {
                    let from = segment.times().map(|times| times.0);
                    let from = from.filter(|from| times.around(*from).is_some_and(|span| span.0 == *from));
                    let from = from.filter(|from| {
                        !any(&|other| other.from_ms == *from && other.join != Join::Continued)
                    });
                    from.and_then(|from| times.end_before(from)).map(Hole::Marks)
                });
                holes.extend(hole.map(|hole| (&**id, segment, hole)));
            }
        }
        holes
    }
}

impl History {
    /// What the listing shows to be wrong.
    pub fn problems(&self, plan: &Plan<'_>) -> Vec<String> {
        let unreadable = self.index.timelines.values().filter_map(|timeline| timeline.unreadable.clone());
        abridged(unreadable.chain(self.defects(plan).into_iter().map(|(_, why)| why)).collect())
    }

    /// Why writes after this time may be missing in the store.
    pub(super) fn missing_after(&self, plan: &Plan<'_>, time: u64) -> Option<String> {
        self.defects(plan).into_iter().find(|(latest, _)| *latest > time).map(|(_, why)| why)
    }

    /// Each with the latest time that it concerns.
    fn defects(&self, plan: &Plan<'_>) -> Vec<(u64, String)> {
        let mut defects = Vec::new();
        for (id, timeline) in &self.index.timelines {
            let damaged = timeline.damaged.iter().map(|one| (one.to_ms, locate(&self.store, id, one)));
            defects.extend(damaged.map(|(time, place)| (time, format!("{place} is damaged"))));
        }
        for (id, segment, hole) in plan.holes() {
            let damaged = self.index.timelines.values().flat_map(|timeline| &timeline.damaged);
            if damaged.into_iter().any(|one| one.end == segment.start) {
                continue;
            }
            let place = locate(&self.store, id, segment);
            let why = match hole {
                Hole::Bytes(from) => {
                    format!("a segment is missing: nothing has the offsets from {from} up to {place}")
                }
                Hole::Marks(from) => {
                    format!("a segment is missing: nothing has the times from {} up to {place}", stamp(from))
                }
                Hole::Base => format!("a snapshot or a segment is missing: nothing leads to {place}"),
            };
            let later = self.index.timelines[id].marked().find(|one| one.end >= segment.end);
            defects.push((later.map_or(u64::MAX, |one| one.from_ms), why));
        }
        defects
    }

    /// Reads all segments back. Returns their number, and what is damaged. That is also recorded in the store, so that
    /// `list` and the follower know it.
    pub async fn verify(&self, screen: &Screen) -> Result<(u64, Vec<String>), Error> {
        let all = self.index.timelines.iter().flat_map(|(id, timeline)| {
            let marked = timeline.damaged.iter().map(move |segment| (id, segment, true));
            timeline.segments.iter().map(move |segment| (id, segment, false)).chain(marked)
        });
        screen.begin("Reading the stream back", Work::Bytes(None));
        let check = async |(id, segment, was_damaged): (&String, &Segment, bool)| {
            let (folder, marker) = (self.store.folder(id)?, segment.name() + DAMAGED);
            let damage = match look_up(&self.store, id, segment).await {
                Ok(Some(stored)) => {
                    screen.advance(stored.len() as u64);
                    segment.check(id, &stored, &locate(&self.store, id, segment)).err()
                }
                // It has just been pruned, or the next listing shows the hole.
                Ok(None) => None,
                Err(error @ Error::Damaged(_)) => Some(error),
                Err(error) => return Err(error),
            };
            let recorded = match (&damage, was_damaged) {
                (Some(_), false) => folder.write(&marker, Vec::new()).await,
                (None, true) => folder.delete(&marker).await,
                (Some(_), true) | (None, false) => Ok(()),
            };
            // Keys that may only read are enough to verify.
            if let Err(error) = recorded {
                screen.note(&format!("The result isn't recorded: {error}"));
            }
            Ok(damage.map(|error| error.to_string()))
        };
        let (mut results, mut count, mut damage) =
            (stream::iter(all).map(check).buffered(PARALLEL_READS), 0, Vec::new());
        while let Some(result) = results.next().await {
            count += 1;
            damage.extend(result?);
        }
        Ok((count, abridged(damage)))
    }
}

fn abridged(mut problems: Vec<String>) -> Vec<String> {
    let more = problems.len().saturating_sub(MOST_PROBLEMS);
    problems.truncate(MOST_PROBLEMS);
    problems.extend((more > 0).then(|| format!("{more} more segments are missing or damaged")));
    problems
}
