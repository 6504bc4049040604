//! How a run has ended, and when one end is clearly worse than another.

use std::fmt;
use std::time::Duration;

use crate::engine::policy::Rule;

/// Daemons poll once a second, so a second of writes depends on chance.
pub(super) const LOSS_BY_CHANCE: usize = 10;
/// An outage depends on several such polls, and on an election.
pub(super) const OUTAGE_BY_CHANCE: Duration = Duration::from_secs(4);

#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) uses_leases: bool,
    /// The server that accepts the client's writes at the end.
    pub(super) primary: Option<usize>,
    /// The other running servers replicate that primary.
    pub(super) is_whole: bool,
    /// Acknowledged writes that the primary lacks. Without a primary, the unrecoverable ones.
    pub(super) lost: usize,
    /// Acknowledged writes that no running server has.
    pub(super) unrecoverable: usize,
    /// Keys on the primary that were deleted before the incident.
    pub(super) resurrected: usize,
    /// The total time in which a write would have failed.
    pub(super) outage: Duration,
    /// The invariant of the simulation that was violated.
    pub(super) violation: Option<String>,
    pub(super) log: Vec<String>,
}

/// A respect in which one outcome is worse than another. The most serious one comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Harm {
    ResurrectedKeys,
    LostWrites,
    LongerOutage,
    DetachedServer,
}

impl Outcome {
    pub(super) fn harms_beyond(&self, other: &Self) -> Vec<Harm> {
        let mut harms = Vec::new();
        if self.resurrected > other.resurrected {
            harms.push(Harm::ResurrectedKeys);
        }
        if self.loses_more_than(other) {
            harms.push(Harm::LostWrites);
        }
        if self.outage > other.outage + OUTAGE_BY_CHANCE {
            harms.push(Harm::LongerOutage);
        }
        if self.primary.is_some() && !self.is_whole && other.is_whole {
            harms.push(Harm::DetachedServer);
        }
        harms
    }

    pub(super) fn loses_more_than(&self, other: &Self) -> bool {
        self.lost > other.lost + LOSS_BY_CHANCE
    }

    /// If each is worse in some respect, the more serious one decides.
    pub(super) fn is_worse_than(&self, other: &Self) -> bool {
        match (self.harms_beyond(other).first(), other.harms_beyond(self).first()) {
            (Some(own), Some(others)) => own < others,
            (Some(_), None) => true,
            (None, _) => false,
        }
    }

    /// Whether a daemon has logged that it applied the rule.
    pub(super) fn names(&self, rule: Rule) -> bool {
        self.log.iter().any(|line| line.contains(rule.name()))
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.primary {
            Some(primary) => write!(f, "primary {primary}")?,
            None => write!(f, "no primary")?,
        }
        write!(f, ", {} lost, {} resurrected, down for {:?}", self.lost, self.resurrected, self.outage)?;
        for rule in Rule::ALL.into_iter().filter(|rule| self.names(*rule)) {
            write!(f, ", {}", rule.name())?;
        }
        Ok(())
    }
}
