//! The explanation of a group: can clients write, what the daemon is doing, which replica would be promoted and
//! why, and what helps. Web page, commands, API and notifications print it, and none of them concludes anything itself.

mod access;
mod addresses;
mod answers;
#[cfg(feature = "daemon")]
mod backups;
mod choice;
mod commands;
mod discarded;
mod facts;
mod findings;
mod fleet;
mod fleet_key;
#[cfg(feature = "daemon")]
mod follower;
mod logins;
mod loss;
mod machines;
mod next_primary;
mod node_rules;
mod numbers;
mod observations;
mod outage;
mod outlook;
mod pause;
mod protection;
mod refusal;
mod remedies;
mod replication;
mod server;
mod servers;
#[cfg(feature = "daemon")]
mod stored;
mod strict;
mod strict_facts;
mod text;
mod verdict;
mod writes;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

#[doc(hidden)]
pub use self::access::{Access, KubernetesNames};
pub use self::answers::{Answer, Tone};
#[cfg(feature = "daemon")]
#[doc(hidden)]
pub use self::backups::{BackupFailure, BackupStatus, NewestSnapshot};
#[doc(hidden)]
pub use self::commands::shell_word;
pub use self::commands::{daemon_cli_at, redis_cli};
#[doc(hidden)]
pub use self::facts::NoVote;
pub use self::facts::{
    Activity, Daemon, Facts, Node, Obstacle, Preference, Replica, Requested, Server, Uncounted,
};
pub use self::findings::{Checkup, Finding, STALE_AFTER, why_not};
pub use self::fleet::{Fleet, NodeMark, Row, Status};
#[cfg(feature = "daemon")]
#[doc(hidden)]
pub use self::follower::{FollowerStatus, time as rfc3339};
#[doc(hidden)]
pub use self::logins::{Asker, LoginAnswers, LoginQuestion, SentLogin};
pub use self::loss::{Aftermath, Lost};
#[doc(hidden)]
pub use self::next_primary::Promotion;
#[doc(hidden)]
pub use self::node_rules::{ConfigReplies, NodeRules, ReplicationLogin, RulesReader, TriedLogin};
#[doc(hidden)]
pub use self::observations::Observations;
#[doc(hidden)]
pub use self::outlook::{Cause, Duty, Hindrance, Outlook, Stray, StrayReason};
pub use self::protection::Protection;
#[cfg(feature = "daemon")]
#[doc(hidden)]
pub use self::protection::ProtectionState;
#[doc(hidden)]
pub use self::refusal::Refusal;
pub use self::remedies::Remedy;
pub use self::strict_facts::StrictFacts;
#[doc(hidden)]
pub use self::strict_facts::{NodeSettings, OtherSetting, UncountedNode};
#[doc(hidden)]
pub use self::text::counted;
pub use self::text::{Moment, Part, Text, grouped, millis, short_span, size, span};
pub use self::verdict::Severity;
#[doc(hidden)]
pub use self::writes::WriteRefusal;
pub use self::writes::Writes;
#[doc(hidden)]
pub use self::writes::{WriteObstacle, WriteState};

/// For this time after a failover, in milliseconds, the group is listed among those with a new primary.
const NEW_FOR: u64 = 60_000;

/// The explanation of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Explanation {
    /// The facts that it is derived from.
    #[serde(flatten)]
    pub facts: Facts,
    /// The group's overall state.
    pub status: Status,
    /// Can clients write?
    pub can_write: Answer,
    /// What is vedette doing?
    pub doing: Answer,
    /// What should you do?
    pub advice: Answer,
    /// The group's note in the list of groups.
    pub note: Text,
    /// What helps if clients can't write and no failover ends that, best first.
    pub remedies: Vec<Remedy>,
    /// What was checked.
    pub checkup: Checkup,
    /// Whether strict mode protects the group. Absent in the default mode.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protection: Option<Protection>,
}

/// The explanation of a group, with what the daemon knows about its backups.
#[cfg(feature = "daemon")]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[doc(hidden)]
pub struct GroupDetails {
    #[serde(flatten)]
    pub explanation: Explanation,
    /// The backups, by the reports that this daemon has received since its start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupStatus>,
}

impl Explanation {
    /// Explains what is known.
    #[must_use]
    pub fn new(facts: Facts) -> Self {
        let facts = next_primary::with_known_refusal(pause::without_waiting(facts));
        let mut checkup = findings::check(&facts);
        let protection = protection::check(&facts, &mut checkup);
        checkup.findings.sort_by_key(|finding| finding.severity);
        let remedies = remedies::remedies(&facts);
        let doing = answers::activity(&facts);
        Self {
            status: status(&facts, &checkup),
            can_write: answers::writes(&facts),
            advice: answers::advice(&facts, &remedies, &checkup.findings),
            note: answers::note(&facts, &doing, &checkup.findings),
            doing,
            remedies,
            checkup,
            protection,
            facts,
        }
    }

    /// Adds the checks of the backups. They give advice only: a backup changes nothing about a failover.
    #[cfg(feature = "daemon")]
    #[doc(hidden)]
    pub fn check_backups(&mut self, backups: &BackupStatus) {
        let found = backups.findings(&self.facts);
        self.checkup.passed += usize::from(found.is_empty());
        self.checkup.findings.extend(found);
        self.update_answers();
    }

    /// Adds why the failover policy departs from redis-sentinel's decision. `reason` lacks its last full stop.
    #[doc(hidden)]
    #[must_use]
    pub fn with_rule(mut self, reason: Option<String>) -> Self {
        if let Some(reason) = reason {
            self.doing.detail = self.doing.detail.and(format!(" {reason}."));
            self.doing.line = self.doing.line.and(format!(". {reason}"));
        }
        self
    }

    /// Adds the checks of the daemon's own links and disk.
    #[doc(hidden)]
    #[must_use]
    pub fn with_observations(mut self, observations: &Observations) -> Self {
        observations.check(&self.facts, &mut self.checkup);
        self.update_answers();
        self
    }

    /// Checks the group again, with the rules that a command has read from the data nodes.
    #[doc(hidden)]
    pub fn check_with(&mut self, nodes: Vec<NodeRules>, needs_password: bool) {
        let before = self.facts.clone();
        let access = &mut self.facts.access;
        access.node_password |= needs_password;
        access.nodes.retain(|known| nodes.iter().all(|node| node.address != known.address));
        // The daemon has numbered the passwords in its own way.
        access.nodes.iter_mut().for_each(|known| known.login = None);
        access.nodes.extend(nodes);
        findings::check_again(&mut self.checkup, &before, &self.facts);
        self.update_answers();
    }

    /// Checks the group again, with the machines that a command has found for the addresses of its servers and daemons.
    #[doc(hidden)]
    pub fn check_on_machines(&mut self, machines: BTreeMap<String, String>) {
        self.facts.access.machines.extend(machines);
        let Some(shortage) = self.facts.machine_shortage() else { return };
        let checkup = &mut self.checkup;
        match checkup.findings.iter().position(|finding| finding.check == machines::CHECK) {
            Some(index) => drop(checkup.findings.remove(index)),
            None => checkup.passed = checkup.passed.saturating_sub(1),
        }
        let verdict = verdict::Verdict::Found(Severity::Fails, shortage.finding(&self.facts));
        checkup.add(&self.facts, machines::CHECK, verdict);
        checkup.findings.sort_by_key(|finding| finding.severity);
        self.update_answers();
    }

    /// Adds a loss that happened at `at`. `what` has no full stop.
    #[doc(hidden)]
    pub fn add_loss(&mut self, what: &str, is_certain: bool, at: Moment) {
        self.add_loss_by_age(what, is_certain, self.facts.now.saturating_sub(at));
    }

    /// The same for a loss `age` milliseconds ago, which can be before the start of the daemon.
    #[doc(hidden)]
    pub fn add_loss_by_age(&mut self, what: &str, is_certain: bool, age: u64) {
        self.add_advice(discarded::finding(&self.facts, what, is_certain, age));
    }

    /// The same for a restarted primary that was replaced because its data were older.
    #[doc(hidden)]
    pub fn add_replaced_restart(&mut self, what: &str, age: u64) {
        self.add_advice(discarded::replaced(&self.facts, what, age));
    }

    fn add_advice(&mut self, finding: Finding) {
        let findings = &mut self.checkup.findings;
        findings.insert(findings.partition_point(|other| other.severity == Severity::Fails), finding);
        self.update_answers();
    }

    /// What was or may have been discarded lately.
    #[doc(hidden)]
    pub fn loss(&self) -> Option<&str> {
        self.checkup
            .findings
            .iter()
            .find(|finding| finding.check == discarded::CHECK)
            .map(|finding| finding.why.as_str())
    }

    /// Derives again what depends on the findings.
    fn update_answers(&mut self) {
        self.status = status(&self.facts, &self.checkup);
        self.advice = answers::advice(&self.facts, &self.remedies, &self.checkup.findings);
        self.note = answers::note(&self.facts, &self.doing, &self.checkup.findings);
    }

    /// What a list shows of the group.
    #[must_use]
    pub fn row(&self) -> Row {
        let facts = &self.facts;
        let (writable, since, exact) = match facts.writes {
            Writes::Yes { since, exact } => (true, since, exact),
            Writes::Held { .. } => (true, None, false),
            Writes::Down { since } | Writes::Loading { since } => (false, since, false),
            Writes::NotPrimary | Writes::Refused { .. } | Writes::Unknown => (false, None, false),
        };
        let chosen =
            if let Activity::Promoting { replica, .. } = &facts.activity { Some(replica) } else { None };
        let mark = |replica: &Replica| match &replica.obstacle {
            _ if chosen == Some(&replica.node.address) => NodeMark::Promoting,
            _ if replica.node.down => NodeMark::Down,
            Some(_) => NodeMark::Unfit,
            None => NodeMark::Fit,
        };
        Row {
            group: facts.group.clone(),
            status: self.status,
            primary: facts.primary.address.clone(),
            writable,
            since,
            exact,
            nodes: facts.replicas.iter().map(mark).collect(),
            could_fail_over: facts.could_fail_over(),
            note: self.note.clone(),
            action: Some(self.advice.title.clone()).filter(|_| self.advice.tone == Tone::Warning),
            loses_writes: facts.loss_by_failover().is_some(),
            protection: self.protection.clone(),
        }
    }
}

fn status(facts: &Facts, checkup: &Checkup) -> Status {
    let fails = checkup.findings.first().is_some_and(|finding| finding.severity == Severity::Fails);
    match facts.outage() {
        Some(outage) if outage.is_uncertain() => return Status::Unknown,
        Some(_) => return Status::NoPrimary,
        None if facts.other_primary().is_some() => return Status::Unknown,
        None => {}
    }
    if facts.activity.is_acting() {
        return Status::FailingOver;
    }
    match facts.writes {
        Writes::Down { .. } | Writes::NotPrimary | Writes::Loading { .. } | Writes::Refused { .. } => {
            Status::NoPrimary
        }
        Writes::Unknown => Status::Unknown,
        Writes::Yes { .. } | Writes::Held { .. } if fails => Status::AtRisk,
        Writes::Yes { since: Some(since), exact: true } if facts.now < since.saturating_add(NEW_FOR) => {
            Status::NewPrimary
        }
        Writes::Yes { .. } | Writes::Held { .. }
            if !checkup.findings.is_empty() || replication::missing_member(facts).is_some() =>
        {
            Status::Advice
        }
        Writes::Yes { .. } | Writes::Held { .. } => Status::Ok,
    }
}

#[cfg(test)]
mod tests;
