//! The order of copies when there is no primary to replace: in a new group, and in strict mode after too many restarts.
//! These decisions have their own conditions, in `leases/failover/founding.rs` and `strict/survivor.rs`.

use super::ranking::Rank;
use crate::protocol::copy::{DataCopy, Excess};

/// The order of the fields is the rule, and the smallest value comes first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FileRank {
    pub(crate) standing: Standing,
    pub(crate) origin: Origin,
    pub(crate) rank: Rank,
}

/// What the evidence says about a copy, compared with the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Standing {
    /// No other copy can have a write that it lacks.
    Foremost,
    Unknown,
    /// Another copy has all its writes, and may have more.
    Surpassed,
}

impl Standing {
    /// `line` is the copy of the last primary.
    pub(crate) fn of(own: &DataCopy, line: &DataCopy, others: impl Iterator<Item = DataCopy>) -> Self {
        let standings = others.map(|other| match (other.beyond_on(line, own), own.beyond_on(line, &other)) {
            (Excess::Nothing, _) => Self::Foremost,
            (_, Excess::Nothing) => Self::Surpassed,
            _ => Self::Unknown,
        });
        standings.max().unwrap_or(Self::Foremost)
    }
}

/// Decides between copies that the evidence doesn't order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Origin {
    /// It has won the tie of the last marks, or an administrator has named it.
    Preferred,
    /// A server that is or was a primary.
    Primary,
    Replica,
    /// It is known to have left the last primary early.
    Apart,
    /// The running primary that is to be replaced.
    Replaced,
}
