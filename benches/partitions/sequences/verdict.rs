//! What a run has shown, and whether that is worse than with redis-sentinel.

use super::journal::Writes;
use crate::lab::Subject;

/// The group after the end of all faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// It has one writable primary, which all daemons name and all other nodes follow.
    Whole,
    /// The same, but a node doesn't follow.
    ReplicaMissing,
    /// Strict mode refuses to choose a primary, and says so.
    Refused,
    Broken,
}

impl State {
    pub(super) const fn has_one_primary(self) -> bool {
        matches!(self, Self::Whole | Self::ReplicaMissing)
    }
}

#[derive(Clone, Debug)]
pub(super) struct Check {
    pub(super) step: usize,
    pub(super) state: State,
    /// The writes on the one primary. Without one, those on any node.
    pub(super) kept: Writes,
    /// The other acknowledged writes.
    pub(super) lost: Writes,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Outcome {
    pub(super) acknowledged: Writes,
    pub(super) confirmed: Writes,
    /// A step has killed or erased their last copy.
    pub(super) destroyed: Writes,
    /// A person has chosen a node that lacked them.
    pub(super) given_up: Writes,
    pub(super) checks: Vec<Check>,
    /// Steps that should take no time, and took so long that the daemons may have reacted meanwhile.
    pub(super) slow_steps: usize,
    /// One line for each step.
    pub(super) diary: Vec<String>,
}

impl Outcome {
    /// The lost writes that a node still had, and that no person gave up.
    pub(super) fn discarded(&self) -> Writes {
        let lost: Writes = self.checks.iter().flat_map(|check| &check.lost).copied().collect();
        &(&lost - &self.destroyed) - &self.given_up
    }

    /// The first check that is worse than in each run of redis-sentinel that came as far.
    pub(super) fn worse_than(&self, subject: Subject, sentinels: &[Self]) -> Option<String> {
        self.checks.iter().enumerate().find_map(|(index, check)| {
            let others: Vec<&Check> = sentinels.iter().filter_map(|run| run.checks.get(index)).collect();
            if others.is_empty() || !others.iter().all(|other| other.state.has_one_primary()) {
                return None;
            }
            if check.state == State::Broken {
                return Some(format!("doesn't have one writable primary at step {}", check.step));
            }
            let mut lost =
                others.iter().fold(&check.lost - &self.given_up, |lost, other| &lost & &other.kept);
            // Strict mode replaces a primary that has lost its replicas, with its unconfirmed writes.
            lost.retain(|write| subject != Subject::Strict || self.confirmed.contains(write));
            (!lost.is_empty())
                .then(|| format!("loses the writes of steps {lost:?}, which redis-sentinel keeps"))
        })
    }

    pub(super) fn broken_promise(&self, subject: Subject) -> Option<String> {
        let lost = &self.discarded() & &self.confirmed;
        (subject == Subject::Strict && !lost.is_empty())
            .then(|| format!("loses the confirmed writes of steps {lost:?}, which a node still had"))
    }
}
