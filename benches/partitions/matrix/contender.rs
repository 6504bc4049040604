//! The daemons and settings that the matrix compares.

use super::plan::{Group, Persistence, Plan};
use crate::lab::Subject;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Contender {
    /// The reference. Without it, losses and outages aren't compared
    RedisSentinel,
    /// vedette with votes and default settings
    Votes,
    /// vedette with Leases and default settings
    Leases,
    /// Leases with the settings that the operator gives a RedisGroup
    Operator,
    /// Votes with marks
    Marks,
    /// Votes in strict mode
    Strict,
}

impl Contender {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::RedisSentinel => "redis-sentinel",
            Self::Votes => "votes",
            Self::Leases => "leases",
            Self::Operator => "operator",
            Self::Marks => "marks",
            Self::Strict => "strict",
        }
    }

    pub(super) const fn subject(self) -> Subject {
        match self {
            Self::RedisSentinel => Subject::RedisSentinel,
            Self::Votes | Self::Leases | Self::Operator | Self::Marks => Subject::Vedette,
            Self::Strict => Subject::Strict,
        }
    }

    /// Marks matter only with append-only files. Strict mode needs three nodes that can be promoted.
    pub(super) const fn plays(self, plan: Plan) -> bool {
        match self {
            Self::RedisSentinel | Self::Votes | Self::Leases | Self::Operator => true,
            Self::Marks => plan.appends(),
            Self::Strict => matches!(plan.group, Group::Three | Group::CutOff),
        }
    }

    pub(super) const fn uses_leases(self) -> bool {
        matches!(self, Self::Leases | Self::Operator)
    }

    /// Whether a server restarts as a replica without a primary, as it does with `vedette boot`.
    pub(super) const fn restarts_parked(self) -> bool {
        matches!(self, Self::Leases | Self::Operator | Self::Strict)
    }

    /// Whether the run stands for a RedisGroup with `spec.storage`.
    pub(super) fn has_volumes(self, plan: Plan) -> bool {
        self == Self::Operator && plan.persistence != Persistence::Off
    }

    /// Further annotations of the Service. The operator's come from `src/operator/operator/render/network.rs`.
    pub(super) fn annotations(self, plan: Plan) -> Vec<(&'static str, &'static str)> {
        let mut annotations = Vec::new();
        if self == Self::Operator {
            annotations.push(("vedette.dev/fast-down-after-milliseconds", "200"));
        }
        if self.has_volumes(plan) {
            annotations.push(("vedette.dev/marks", "yes"));
            annotations.push(("vedette.dev/empty-replica-wait-milliseconds", "4294967295"));
        }
        annotations
    }

    /// Further lines of redis.conf: those of the operator that matter after a restart.
    pub(super) fn server_lines(self, plan: Plan) -> Vec<&'static str> {
        let mut lines = Vec::new();
        if self == Self::Operator {
            lines.push("replica-serve-stale-data no");
            if !self.has_volumes(plan) {
                lines.push("repl-diskless-load on-empty-db");
            }
        }
        lines
    }
}
