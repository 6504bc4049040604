//! The answers of the policy.

use std::time::Duration;

use super::rules::Rule;
use crate::types::time::Time;

/// Why the primary counts as down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trouble {
    NoValidReply,
    /// It has reported the role of a replica for too long.
    Demoted,
    /// `master-reboot-down-after-period` is over.
    SlowReboot,
    /// A replica was promoted in its place.
    Superseded,
    /// It has restarted without writes that a replica has.
    LostData,
    /// All running servers are replicas.
    NoRoles,
    /// The Lease names its earlier process.
    Uncommitted,
    /// Its process no longer runs.
    Exited,
    /// In strict mode it refuses all writes, because it has lost its replicas.
    NoReplicas,
}

impl Trouble {
    /// `None` if the primary would be down for redis-sentinel too.
    pub(crate) const fn rule(self) -> Option<Rule> {
        match self {
            Self::NoValidReply | Self::Demoted | Self::SlowReboot => None,
            Self::Superseded => Some(Rule::ManualPromotion),
            Self::LostData | Self::NoRoles | Self::Uncommitted => Some(Rule::ReturningPrimary),
            Self::Exited => Some(Rule::FastFailover),
            Self::NoReplicas => Some(Rule::StrictMode),
        }
    }

    pub(crate) const fn from(self, from: Time) -> Diagnosis {
        Diagnosis { trouble: self, from }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Diagnosis {
    pub(crate) trouble: Trouble,
    pub(crate) from: Time,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The primary is good.
    Keep,
    /// The node can be the primary itself, which then regains its role. `lack` is the loss to report.
    Promote { node: String, lack: Option<Lack> },
    /// This server is next, and is waited for as long as it loads its data.
    AwaitLoading { node: String },
    /// A server with more data may still return.
    Wait { until: Time },
    /// Nothing happens until a server returns, or an administrator decides.
    NeedsPerson(Refusal),
}

impl Verdict {
    pub(crate) fn promoted(&self) -> Option<&str> {
        if let Self::Promote { node, .. } = self { Some(node) } else { None }
    }

    pub(crate) const fn deadline(&self) -> Option<Time> {
        if let Self::Wait { until } = self { Some(*until) } else { None }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    NoCandidate,
    /// The primary can't save, and no replica could.
    NoWorkingDisk,
    /// `wait-for-last-primary` is set.
    AwaitsLastPrimary,
    Paused,
}

/// What a server lacks of the group's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Lack {
    /// It has restarted, or was disconnected for long, and nothing shows whether it has missed writes.
    Unknown,
    Writes,
    /// It is empty, although the group had data.
    Everything,
}

/// Why a replica is no candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exclusion {
    /// Its [contact](super::facts::Contact) has the reason.
    Unreachable,
    PriorityZero,
    /// It had been disconnected for the time `before` when the primary stopped.
    LinkLimit {
        before: Duration,
        allowed: Duration,
    },
    /// It doesn't have the data that the restarted primary has lost.
    NoBetterThanPrimary,
    /// It couldn't save what the primary can't.
    CannotSave,
}
