//! Failovers as one daemon saw them, for people.

use serde::{Deserialize, Serialize};

#[cfg(feature = "daemon")]
use super::explanation::{Finding, Severity};
use super::explanation::{Requested, millis};
use super::rescue::Discarded;

/// The name of doctor's check whether past failovers can be read.
#[cfg(feature = "daemon")]
#[doc(hidden)]
pub const CHECK: &str = "history";

/// What is said about a failover with the event `+strict-void`.
#[doc(hidden)]
pub const PROMISES_VOID: &str = "The promises of strict mode were void: confirmed writes may be lost.";

/// Begins the detail of the last phase if the new primary was known to refuse writes. The reason follows. The record is
/// released, and can't get a field for it.
const WRITES_REFUSED: &str = "the new primary refused writes: ";

/// The result of a record that tells of discarded writes without a failover.
#[doc(hidden)]
pub const WRITES_DISCARDED: &str = "writes_discarded";

/// The finding for a history that may lack failovers. `problem` is the reason, without a full stop.
#[cfg(feature = "daemon")]
#[doc(hidden)]
pub fn finding(group: &str, problem: &str) -> Finding {
    Finding {
        group: group.to_owned(),
        check: CHECK.to_owned(),
        severity: Severity::Advice,
        title: "Past failovers may be missing".to_owned(),
        why: incomplete(problem),
        remedy: "Ask another daemon for them. Repair the history, or move a damaged file away.".to_owned(),
        command: String::new(),
        short: "Repair the history".to_owned(),
    }
}

/// The sentence for a history that may lack failovers.
#[cfg(feature = "daemon")]
#[doc(hidden)]
pub fn incomplete(problem: &str) -> String {
    format!("Earlier failovers are unknown, because {problem}.")
}

/// Describes the event `+odown`. Its payload ends with the number of agreeing daemons and the quorum: `#quorum
/// 2/3`.
#[must_use]
pub fn agreement(payload: &str) -> Option<String> {
    let (agree, needed) = payload.rsplit(' ').next()?.split_once('/')?;
    Some(format!("{agree} daemons agree, {needed} are needed"))
}

/// A failover, finished or still running.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct FailoverRecord {
    /// The group.
    pub group: String,
    /// The epoch of the attempt. 0 while none has begun.
    pub epoch: u64,
    /// Why it began.
    pub reason: Reason,
    /// Who requested it, and why. Absent if the primary was down, or if the request contains neither.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requested: Option<Requested>,
    /// How it ended, as in the metric `vedette_failovers_total`. Absent while it runs.
    pub result: Option<String>,
    /// The address of the daemon that led, or its id. Empty while it is unknown. If this daemon gave no vote, it is
    /// the daemon that announced the new primary: that daemon led, or its own record names the next one to ask.
    pub leader: String,
    /// The old primary.
    pub from: String,
    /// The new primary, or the replica that was chosen.
    pub to: Option<String>,
    /// The start: the old primary's last reply, or the request. In milliseconds since 1970, UTC.
    pub started_at: u64,
    /// For how long there was no primary that takes writes, in microseconds. Absent while that lasts.
    pub without_primary_us: Option<u64>,
    /// How long it took as a whole, in microseconds. Absent while it runs.
    pub took_us: Option<u64>,
    /// Bytes of the replication stream that the chosen replica lacked, by the last reports.
    pub behind: Option<u64>,
    /// Whether the promises of strict mode were void for it: after ACCEPT-LOSS, or because too many nodes had restarted.
    /// Only the daemon that led knows it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub promises_void: bool,
    /// What the old primary had beyond the new one. Only a daemon that made it a replica knows that. Absent if it had
    /// nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub discarded: Option<Discarded>,
    /// What the daemons reported when the replica was chosen. Only the daemon that led knows it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub daemons: Vec<DaemonReport>,
    /// What the data nodes had reported by then, the old primary first. Only the daemon that led knows it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<NodeReport>,
    /// Its phases, in order.
    pub steps: Vec<FailoverStep>,
}

impl FailoverRecord {
    /// The leader in the records of failovers that this daemon led.
    pub const OWN: &'static str = "this daemon";

    /// Whether both describe the same failover, as two daemons saw it. Epochs begin again if a fleet is set up anew,
    /// and clocks differ a little.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        const HOUR: u64 = 3_600_000;
        let apart = self.started_at.abs_diff(other.started_at);
        let is_same_loss = || (&self.from, &self.result) == (&other.from, &other.result) && apart < 15_000;
        (&self.group, self.epoch) == (&other.group, other.epoch)
            && if self.is_failover() && other.is_failover() { apart < HOUR } else { is_same_loss() }
    }

    /// False for a record that only tells of discarded writes.
    #[must_use]
    pub fn is_failover(&self) -> bool {
        self.result.as_deref() != Some(WRITES_DISCARDED)
    }

    /// Whether the failover promoted a replica.
    #[must_use]
    pub fn is_switched(&self) -> bool {
        matches!(self.result.as_deref(), Some("switched" | "switched_late"))
    }

    /// Whether another daemon promoted a replica. That daemon's record has more details.
    #[cfg(feature = "daemon")]
    #[doc(hidden)]
    pub fn is_led_by_another(&self) -> bool {
        self.is_switched() && self.leader != Self::OWN
    }

    /// This record of a member that didn't lead, with the leader and the leader's phases from the group's Lease.
    #[cfg(feature = "daemon")]
    #[doc(hidden)]
    pub fn completed_by(&self, leased: &Self) -> Self {
        let claimed_us = leased.started_at.saturating_sub(self.started_at).saturating_mul(1000);
        let before_claim = |step: &FailoverStep| {
            let room = claimed_us.saturating_sub(step.at_us);
            let at_us = step.at_us.min(claimed_us);
            FailoverStep { at_us, took_us: step.took_us.map(|took| took.min(room)), ..step.clone() }
        };
        let after_claim = |step: &FailoverStep| FailoverStep {
            at_us: step.at_us.saturating_add(claimed_us),
            ..step.clone()
        };
        let own = self.steps.iter().filter(|step| step.phase <= StepName::Agree).map(before_claim);
        let mut completed = Self {
            reason: leased.reason,
            promises_void: self.promises_void || leased.promises_void,
            leader: leased.leader.clone(),
            took_us: leased.took_us.map(|took| took.saturating_add(claimed_us)).max(self.took_us),
            steps: own.chain(leased.steps.iter().map(after_claim)).collect(),
            ..self.clone()
        };
        if let Some(why) = self.refusal() {
            completed.note_refusal(why);
        }
        completed
    }

    /// Records why the new primary refused writes.
    #[doc(hidden)]
    pub fn note_refusal(&mut self, why: &str) {
        let detail = format!("{WRITES_REFUSED}{why}");
        match self.steps.last_mut() {
            Some(step) => step.detail = detail,
            None => {
                self.steps.push(FailoverStep {
                    phase: StepName::Promote,
                    at_us: 0,
                    took_us: Some(0),
                    detail,
                });
            }
        }
    }

    /// Why the new primary refused writes, by the last reports before its promotion.
    #[doc(hidden)]
    pub fn refusal(&self) -> Option<&str> {
        self.steps.last()?.detail.strip_prefix(WRITES_REFUSED)
    }

    /// What happened, in a line.
    #[must_use]
    pub fn summary(&self) -> String {
        let outcome = self.outcome();
        if self.promises_void { format!("{outcome} {PROMISES_VOID}") } else { outcome }
    }

    fn outcome(&self) -> String {
        let Self { group, from, .. } = self;
        let to = self.to.as_deref().unwrap_or("another node");
        let time = self.without_primary_us.map_or_else(|| "an unknown time".to_owned(), millis);
        let result = self.result.as_deref().unwrap_or("it still runs").replace('_', " ");
        if let Some(why) = self.refusal() {
            return format!("{group}: {to} replaced {from}, but clients could not write after that: {why}.");
        }
        match (self.is_switched(), self.reason) {
            (true, Reason::PrimaryDown) => {
                format!("{group}: {to} replaced {from}, which was down. Clients could not write for {time}.")
            }
            (true, Reason::Requested) => {
                format!("{group}: switched over from {from} to {to}. Writes waited {time}.")
            }
            (false, Reason::Unknown) if self.discarded.is_some() => {
                format!("{group}: writes of {from} were or may have been discarded.")
            }
            (_, Reason::Unknown) => format!("{group}: {to} replaced {from}."),
            (false, Reason::PrimaryDown) => format!(
                "{group}: {from} is down and was not replaced: {result}. 'vedette explain {group}' says what helps."
            ),
            (false, Reason::Requested) => {
                format!("{group}: the switchover was undone: {result}. {from} is still the primary.")
            }
        }
    }
}

/// What a daemon reported during a failover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct DaemonReport {
    /// Its address.
    pub address: String,
    /// Whether the primary was down for it.
    pub reports_down: bool,
    /// The address of the daemon that it voted for. Absent if it didn't vote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vote: Option<String>,
}

/// The last report of a data node before a replica was chosen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct NodeReport {
    /// Its address.
    pub address: String,
    /// Its replication offset.
    pub offset: u64,
    /// Milliseconds from the failover's start to the report. Negative if the report came before.
    pub at_ms: i64,
}

/// Why a failover began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// The primary was down.
    PrimaryDown,
    /// A client requested it.
    Requested,
    /// Another daemon led it. This one only learned of the new primary.
    Unknown,
}

/// A phase of a failover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct FailoverStep {
    /// The phase.
    pub phase: StepName,
    /// Microseconds from the failover's start to the start of the phase.
    pub at_us: u64,
    /// Its length in microseconds. Absent while it runs.
    pub took_us: Option<u64>,
    /// What is known about it, in a few words.
    pub detail: String,
}

/// The phases, in order. From `Agree` on the names are those of `vedette_failover_phase_seconds`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum StepName {
    /// From the last reply until the primary counts as down for this daemon.
    Detect,
    /// Until enough daemons agree.
    Agree,
    /// Until a daemon is elected.
    Elect,
    /// Until a replica is chosen.
    Select,
    /// Until the replica is the primary.
    Promote,
    /// Until all other replicas follow.
    Reconfigure,
}

impl StepName {
    /// All phases, in order.
    pub const ALL: [Self; 6] =
        [Self::Detect, Self::Agree, Self::Elect, Self::Select, Self::Promote, Self::Reconfigure];

    /// The name for people.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Detect => "detect",
            Self::Agree => "agree",
            Self::Elect => "elect",
            Self::Select => "select",
            Self::Promote => "promote",
            Self::Reconfigure => "reconfigure",
        }
    }
}
