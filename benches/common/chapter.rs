//! Chapters: rows that are measured together.

use super::{Kind, Row, Sheet};

/// Options of a run.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// Number of rounds.
    pub(crate) rounds: usize,
    /// Number of rounds in which a host is cut off. The worst of them counts, so there are more.
    pub(crate) cuts: usize,
    /// Number of threads that spin in the rows for a busy machine.
    pub(crate) busy_threads: usize,
}

/// The function that measures one daemon and adds the samples of a chapter.
pub(crate) enum Measure {
    /// Runs all rounds of a daemon, then those of the next daemon.
    Rounds(fn(Kind, &Plan, &mut Sheet)),
    /// The daemons take turns after each round. The number is the count of samples per round. The speed of a
    /// machine changes within minutes; with turns, the changes affect all daemons equally.
    Turns(usize, fn(Kind, &mut Sheet)),
}

pub(crate) struct Chapter {
    /// The name that selects all its rows in `--rows`.
    pub(crate) id: &'static str,
    pub(crate) rows: &'static [Row],
    /// How to measure them.
    pub(crate) measure: Measure,
}
