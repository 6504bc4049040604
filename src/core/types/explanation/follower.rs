//! What a daemon says about a continuous backup, and the checks of it. It knows it only from the follower's reports.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::facts::Facts;
use super::findings::Finding;
use super::stored::{Stored, advice, option};
use super::text::{grouped, size, span};
use crate::types::restorable::{Following, Restorable};

/// The newest restorable time is late after this time, in milliseconds. VedetteBackupBehind has the same.
const BEHIND_AFTER: u64 = 300_000;
/// A follower reports at each `--interval`, but at least this often. It is silent when three reports are missing.
const LONGEST_PERIOD: u64 = 30_000;
const SHORTEST_SILENCE: u64 = 20_000;
/// For so long a gap needs attention. VedetteBackupGap has the same.
const RECENT_GAP: u64 = 3_600_000;

/// The continuous backup into one store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[doc(hidden)]
pub struct FollowerStatus {
    pub state: FollowerState,
    /// The state in words.
    pub text: String,
    /// A folder or a URL.
    pub store: String,
    /// The group's name in the store.
    pub stored_as: String,
    /// What the store had at the last report, by the clocks of the data nodes. Null if the follower named no time.
    pub restorable: Option<Restorable>,
    /// The same in words. Empty without a restorable time.
    pub restorable_text: String,
    /// The age of the newest restorable time, in milliseconds. Without one: for how long there has been none.
    pub behind_ms: u64,
    /// The age of the last report, in milliseconds.
    pub report_age_ms: u64,
    /// Why new writes didn't become restorable then.
    pub error: Option<String>,
    /// A shell command that restores the newest time. Empty without one.
    pub restore_command: String,
}

/// The first of these that applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[doc(hidden)]
pub enum FollowerState {
    /// It has stopped reporting.
    Silent,
    /// Its last report has an error.
    Failing,
    /// No time of the last five minutes, or of the last two intervals, is restorable.
    Behind,
    /// It has no restorable time yet.
    Starting,
    Following,
}

impl FollowerStatus {
    pub fn new(facts: &Facts, report: &Following, report_age_ms: u64, behind_ms: u64) -> Self {
        let restorable = report.restorable.as_ref();
        let reach = match restorable {
            Some(_) => format!("the newest restorable time is {} old", span(behind_ms)),
            None => format!("it has reported no restorable time for {}", span(behind_ms)),
        };
        let is_silent = report_age_ms > SHORTEST_SILENCE.max(3 * report.interval_ms.min(LONGEST_PERIOD));
        let (state, text) = if is_silent {
            (FollowerState::Silent, format!("the follower has not reported for {}", span(report_age_ms)))
        } else if report.error.is_some() {
            (FollowerState::Failing, format!("the follower fails; {reach}"))
        } else if behind_ms > BEHIND_AFTER.max(report.interval_ms.saturating_mul(2)) {
            (FollowerState::Behind, format!("the follower is behind; {reach}"))
        } else {
            let state = restorable.map_or(FollowerState::Starting, |_| FollowerState::Following);
            (state, format!("the follower runs; {reach}"))
        };
        let stored = Stored { store: &report.store, name: &report.stored_as };
        let restore = |all: &Restorable| {
            stored.restore_command(facts, option("--time", &time(all.to_ms)), report.encrypted)
        };
        Self {
            state,
            text,
            store: report.store.clone(),
            stored_as: report.stored_as.clone(),
            restorable: restorable.cloned(),
            restorable_text: restorable.map(Restorable::text).unwrap_or_default(),
            behind_ms,
            report_age_ms,
            error: report.error.clone(),
            restore_command: restorable.map(restore).unwrap_or_default(),
        }
    }

    fn finding(&self, facts: &Facts) -> Option<Finding> {
        let (check, title, remedy) = match self.state {
            FollowerState::Starting | FollowerState::Following => return None,
            FollowerState::Silent => (
                "backup-follower-silent",
                "The continuous backup has stopped reporting",
                "Check that 'vedette backup follow' runs and reaches this daemon, and what the store has.",
            ),
            FollowerState::Failing => (
                "backup-follower-failing",
                "The continuous backup fails",
                "Remove the cause. The follower then continues without a restart.",
            ),
            FollowerState::Behind => (
                "backup-behind",
                "The continuous backup is behind",
                "Read the log of 'vedette backup follow', and check the clocks of the data nodes.",
            ),
        };
        let error =
            self.error.as_ref().map(|error| format!(" Its last error: {}.", error.trim_end_matches('.')));
        let why = format!("For {}, {}.{}", self.store, self.text, error.unwrap_or_default());
        let list = Stored { store: &self.store, name: &self.stored_as }.command("backup list", &[]);
        Some(advice(facts, check, title, why, remedy, list.unwrap_or_default()))
    }

    fn gap(&self, facts: &Facts) -> Option<Finding> {
        let restorable = self.restorable.as_ref()?;
        let gap = restorable.gaps.iter().rfind(|gap| !gap.has_writes);
        let gap = gap.filter(|gap| restorable.to_ms.saturating_sub(gap.to_ms) < RECENT_GAP)?;
        let why =
            format!("{} lacks the writes from {} to {}.", self.store, time(gap.from_ms), time(gap.to_ms));
        let remedy = "Nothing can fill it. The log of 'vedette backup follow' has the cause.";
        let list = Stored { store: &self.store, name: &self.stored_as }.command("backup list", &[]);
        Some(advice(
            facts,
            "backup-gap",
            "The continuous backup has a gap",
            why,
            remedy,
            list.unwrap_or_default(),
        ))
    }
}

/// What needs attention. `minute_bytes` is what the primary has written in a minute.
pub(super) fn findings(facts: &Facts, followers: &[FollowerStatus], minute_bytes: u64) -> Vec<Finding> {
    let backlog = backlog(facts, minute_bytes).filter(|_| !followers.is_empty());
    followers
        .iter()
        .flat_map(|follower| [follower.finding(facts), follower.gap(facts)])
        .flatten()
        .chain(backlog)
        .collect()
}

/// A follower that restarts, or waits for the store, continues from the backlog of any data node.
fn backlog(facts: &Facts, minute_bytes: u64) -> Option<Finding> {
    let mut nodes = facts.nodes_up();
    nodes.retain(|node| node.server.backlog_bytes.is_some_and(|bytes| bytes < minute_bytes));
    let smallest = nodes.iter().min_by_key(|node| node.server.backlog_bytes)?;
    let why = format!(
        "repl-backlog-size is {} on {}, and the group wrote {} within a minute. If the follower is away for \
         longer than the backlog lasts, the backup has a gap.",
        size(smallest.server.backlog_bytes?),
        smallest.address,
        size(minute_bytes)
    );
    // Twice as much, so that the advice doesn't return with the next peak.
    let wanted = format!("{}mb", 2 * minute_bytes.div_ceil(1 << 20));
    let (remedy, command) = facts.set_on_nodes(&nodes, "repl-backlog-size", &wanted);
    Some(advice(
        facts,
        "backup-backlog",
        "The backlog holds less than a minute of writes",
        why,
        &remedy,
        command,
    ))
}

impl Restorable {
    /// `any time from A to B (2 failovers, no gap)`. `restore --time` accepts both times as they are written.
    #[doc(hidden)]
    pub fn text(&self) -> String {
        let counted = |count: u64, thing: &str| match count {
            0 => format!("no {thing}"),
            1 => format!("1 {thing}"),
            _ => format!("{} {thing}s", grouped(count)),
        };
        let (from, to, gaps) = (time(self.from_ms), time(self.to_ms), counted(self.gap_count, "gap"));
        let failovers = counted(self.failover_count, "failover");
        if self.gap_count == 0 {
            format!("any time from {from} to {to} ({failovers}, {gaps})")
        } else {
            format!("any time from {from} to {to}, except in {gaps} ({failovers})")
        }
    }
}

/// Milliseconds since 1970 in RFC 3339.
#[doc(hidden)]
pub fn time(millis: u64) -> String {
    let time = i64::try_from(millis).ok().and_then(|millis| jiff::Timestamp::from_millisecond(millis).ok());
    time.map_or_else(|| "unknown".to_owned(), |time| format!("{time:.3}"))
}
