//! What a rule reports instead of a write.

use crate::types::conditions::Reason;

/// Why a group isn't ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::operator) struct Problem {
    pub(in crate::operator::plan) reason: Reason,
    /// A sentence that says what to do, if something must be done.
    pub(in crate::operator::plan) message: String,
    /// Whether the user must act. The condition is then `Stalled` instead of `Reconciling`.
    pub(in crate::operator::plan) is_stalled: bool,
}

impl Problem {
    /// One that only a person can end.
    pub(in crate::operator::plan) const fn stalled(reason: Reason, message: String) -> Self {
        Self { reason, message, is_stalled: true }
    }

    /// One that may end by itself.
    pub(in crate::operator::plan) const fn passing(reason: Reason, message: String) -> Self {
        Self { reason, message, is_stalled: false }
    }
}

pub(super) const fn missing_source(message: String) -> Problem {
    Problem::stalled(Reason::SourceMissing, message)
}
