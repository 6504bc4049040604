//! Which node is promoted: a pure function of what is known about each.
//!
//! Votes, Leases, strict mode and `explain` decide which nodes they may promote. All order them by [`Candidate::rank`].

use std::cmp::Reverse;
use std::time::Duration;

use crate::protocol::copy::{DataCopy, Excess, Relation};
use crate::types::explanation::Preference;

/// How long the primary's return is awaited if no replica has all data, unless `empty-replica-wait-milliseconds` sets
/// another time.
pub(crate) const EMPTY_REPLICA_WAIT: Duration = Duration::from_secs(60);

/// How much of the group's data a replica holds. The best comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Holding {
    /// All that its primary was seen with.
    All,
    /// Less, or that is unknown: it was cut off, is loading data, or has not finished a synchronization since it became a
    /// replica.
    Part,
    /// It is empty, although the group had data.
    Nothing,
}

/// What the evidence says about a copy, compared with those of the other candidates. The best comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Standing {
    /// No other copy can have a write that it lacks.
    Foremost,
    Unknown,
    /// Another copy has all its writes, and may have more.
    Surpassed,
}

impl Standing {
    /// For nodes that have restarted. `line` is the copy of the last primary.
    pub(crate) fn of(own: &DataCopy, line: &DataCopy, others: impl Iterator<Item = DataCopy>) -> Self {
        let against = |other: DataCopy| match (other.beyond_on(line, own), own.beyond_on(line, &other)) {
            (Excess::Nothing, _) => Self::Foremost,
            (_, Excess::Nothing) => Self::Surpassed,
            _ => Self::Unknown,
        };
        others.map(against).max().unwrap_or(Self::Foremost)
    }

    /// For running replicas, where only proof outweighs `replica-priority`. The `rivals` are ahead by more than the
    /// usual delay of replication, if they are ahead.
    pub(crate) fn by_proof(
        own: &DataCopy,
        line: &DataCopy,
        mut rivals: impl Iterator<Item = DataCopy>,
    ) -> Self {
        let has_more = |rival: DataCopy| {
            rival.compare_on(line, own) == Relation::Contains
                && (rival.beyond_on(line, own).is_certain() || rival.has_later_mark(own, line))
        };
        if rivals.any(has_more) { Self::Surpassed } else { Self::Unknown }
    }
}

/// Decides between copies that the evidence doesn't order. The best comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Origin {
    /// The files of the last primary, which received each write first. In strict mode, the winner of a tie.
    Source,
    /// Another node that is or was a primary.
    Primary,
    Replica,
    /// It is known to have left the last primary early.
    Apart,
    /// The running primary that is to be replaced.
    Replaced,
}

/// What decides whether a node is chosen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Candidate {
    pub(crate) name: String,
    pub(crate) run_id: String,
    /// It reports itself as a primary. So it received no replication lately, and its priority may be out of
    /// date.
    pub(crate) stray: bool,
    /// The primary itself has become its replica and is linked to it, so both have the same data or soon
    /// will. Choosing it completes a switchover whose daemon has died, with the same result whichever daemon
    /// leads. Also set for a replica that was promoted while the primary was away.
    pub(crate) followed: bool,
    pub(crate) holding: Holding,
    pub(crate) standing: Standing,
    pub(crate) origin: Origin,
    /// It has lately refused to change its role, or is unfit for another reason that costs no data.
    pub(crate) refuses: bool,
    pub(crate) priority: u32,
    pub(crate) offset: u64,
    /// Down, disconnected, silent, without INFO, or disconnected from the primary for too long.
    pub(crate) is_excluded: bool,
}

/// The best candidate. The criteria, in order: the primary replicates from it; it has the data; it accepts
/// SLAVEOF and reports itself as a replica; lowest priority number (0 is never chosen); highest replication offset; smallest
/// run id. An unknown run id comes last.
pub(crate) fn best(candidates: &[Candidate]) -> Option<&Candidate> {
    candidates.iter().filter(|candidate| candidate.is_eligible()).min_by_key(|candidate| candidate.rank())
}

/// The best of these nodes, whatever excludes them.
pub(crate) fn first<T>(nodes: impl Iterator<Item = (T, Candidate)>) -> Option<T> {
    nodes.min_by_key(|(_, candidate)| candidate.rank()).map(|(node, _)| node)
}

/// What is compared, in this order. The smallest comes first.
type Rank =
    (bool, (Holding, Standing, Origin), (bool, bool), u32, Reverse<u64>, (bool, String, usize, String));

impl Candidate {
    /// A replica with all data, and nothing else that distinguishes it.
    pub(crate) const fn named(name: String) -> Self {
        Self {
            name,
            run_id: String::new(),
            stray: false,
            followed: false,
            holding: Holding::All,
            standing: Standing::Unknown,
            origin: Origin::Replica,
            refuses: false,
            priority: 100,
            offset: 0,
            is_excluded: false,
        }
    }

    /// A node that has reported nothing.
    pub(crate) fn unknown(name: String) -> Self {
        Self { holding: Holding::Nothing, is_excluded: true, ..Self::named(name) }
    }

    pub(crate) const fn is_eligible(&self) -> bool {
        !self.is_excluded && self.priority != 0
    }

    pub(crate) fn rank(&self) -> Rank {
        let run_id = self.run_id.to_ascii_lowercase();
        // Pods are in the order of their numbers.
        let name = (run_id.is_empty(), run_id, self.name.len(), self.name.clone());
        (
            !self.followed,
            (self.holding, self.standing, self.origin),
            (self.refuses, self.stray),
            self.priority,
            Reverse(self.offset),
            name,
        )
    }

    /// Why this candidate comes before `next`: the first difference that [`best`] finds.
    pub(crate) fn preference(&self, next: &Self) -> Preference {
        let (own, other) = (self.rank(), next.rank());
        let differences = [
            (own.0 != other.0, Preference::Followed),
            (own.1 != other.1, Preference::Data),
            (own.2 != other.2, Preference::Role),
            (own.3 != other.3, Preference::Priority),
            (own.4 != other.4, Preference::Offset),
        ];
        let first = differences.into_iter().find(|(differs, _)| *differs);
        first.map_or(Preference::RunId, |(_, preference)| preference)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn candidate(name: &str, priority: u32, offset: u64, run_id: &str) -> Candidate {
        Candidate { run_id: run_id.to_owned(), priority, offset, ..Candidate::named(name.to_owned()) }
    }

    fn choice(candidates: &[Candidate]) -> Option<&str> {
        best(candidates).map(|candidate| candidate.name.as_str())
    }

    #[test]
    fn priority_then_offset_then_run_id() {
        let a = candidate("a", 100, 5, "b");
        assert_eq!(choice(&[a.clone(), candidate("b", 10, 1, "z")]), Some("b"));
        assert_eq!(choice(&[a.clone(), candidate("b", 100, 6, "z")]), Some("b"));
        assert_eq!(candidate("b", 10, 1, "z").preference(&a), Preference::Priority);
        assert_eq!(candidate("b", 100, 6, "z").preference(&a), Preference::Offset);
        assert_eq!(candidate("b", 100, 5, "A").preference(&a), Preference::RunId);
        assert_eq!(choice(&[a.clone(), candidate("b", 100, 5, "A")]), Some("b"), "without regard to case");
        assert_eq!(choice(&[candidate("b", 100, 5, ""), a]), Some("a"), "unknown run id last");
    }

    #[test]
    fn stray_primary_is_the_last_choice() {
        let stray = Candidate { stray: true, ..candidate("a", 1, 9, "a") };
        assert_eq!(choice(&[stray.clone(), candidate("b", 100, 5, "b")]), Some("b"));
        assert_eq!(choice(&[stray]), Some("a"));
    }

    #[test]
    fn replica_that_the_primary_follows_comes_first() {
        let followed = Candidate { stray: true, followed: true, ..candidate("a", 100, 1, "z") };
        assert_eq!(choice(&[followed.clone(), candidate("b", 1, 5, "b")]), Some("a"));
        assert_eq!(
            choice(&[Candidate { is_excluded: true, ..followed }, candidate("b", 1, 5, "b")]),
            Some("b")
        );
    }

    #[test]
    fn replica_without_its_data_comes_after_those_with_data() {
        let emptied = Candidate { holding: Holding::Nothing, ..candidate("a", 1, 9, "a") };
        assert_eq!(choice(&[emptied.clone(), candidate("b", 100, 5, "b")]), Some("b"));
        let stray = Candidate { stray: true, refuses: true, ..candidate("c", 100, 5, "c") };
        let part = Candidate { holding: Holding::Part, ..candidate("d", 50, 5, "d") };
        assert_eq!(choice(&[emptied.clone(), part.clone(), stray]), Some("c"));
        assert_eq!(choice(&[emptied.clone(), part]), Some("d"));
        assert_eq!(choice(&[emptied]), Some("a"));
    }

    #[test]
    fn excluded_and_priority_zero_are_never_chosen() {
        let excluded = Candidate { is_excluded: true, ..candidate("a", 1, 9, "a") };
        assert_eq!(choice(&[excluded, candidate("b", 0, 9, "a")]), None);
        assert_eq!(choice(&[]), None);
    }
}
