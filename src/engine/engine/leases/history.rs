//! Reads the finished failovers from the groups' Leases. A restarted member knows earlier failovers from
//! there.

use super::failover::{FORCED, GroupLease, Outcome, Past, SWITCHOVER};
use super::state::Leases;
use crate::types::history::{FailoverRecord, FailoverStep, Reason, StepName};
use crate::types::ids::GroupId;

/// The failovers of a group. The first commit of a new group is left out: it replaced no primary.
pub(super) fn records(fleet: &Leases, group: GroupId) -> Vec<FailoverRecord> {
    let Some(observed) = fleet.groups.get(&group).and_then(|leased| leased.machine.observed()) else {
        return Vec::new();
    };
    let replaced = observed.lease.history.iter().filter(|past| !past.from.is_empty());
    replaced.filter_map(|past| record(&observed.lease, past)).collect()
}

/// Why [`records`] may lack failovers.
pub(super) fn problem(fleet: &Leases, group: GroupId) -> Option<String> {
    let leased = fleet.groups.get(&group)?;
    match &leased.unreadable {
        Some(problem) => Some(format!("the group's Lease can't be read: {problem}")),
        None if leased.machine.is_unseen() => {
            Some("the API server hasn't sent the group's Lease yet".to_owned())
        }
        None => None,
    }
}

fn record(lease: &GroupLease, past: &Past) -> Option<FailoverRecord> {
    let mut steps = Vec::new();
    let mut from_ms = 0;
    for (time, phase) in
        [("chosen", StepName::Select), ("committed", StepName::Promote), ("closed", StepName::Reconfigure)]
    {
        let Some(&to_ms) = past.times.get(time) else { continue };
        let took_us = Some(to_ms.saturating_sub(from_ms).saturating_mul(1000));
        steps.push(FailoverStep {
            phase,
            at_us: from_ms.saturating_mul(1000),
            took_us,
            detail: match past.rules() {
                Some(rules) if phase == StepName::Select => format!("rule {rules}"),
                Some(_) | None => String::new(),
            },
        });
        from_ms = to_ms;
    }
    let result = match past.outcome {
        Outcome::Done => "switched",
        Outcome::Undone => "undone",
    };
    Some(FailoverRecord {
        group: lease.group.to_string(),
        epoch: past.epoch,
        reason: if [SWITCHOVER, FORCED].contains(&past.why.as_str()) {
            Reason::Requested
        } else {
            Reason::PrimaryDown
        },
        requested: None,
        result: Some(result.to_owned()),
        leader: past.led_by().unwrap_or_default().to_owned(),
        from: past.from.clone(),
        to: Some(past.to.clone()).filter(|_| past.outcome == Outcome::Done),
        started_at: past.began_at()?,
        // The Lease doesn't say when the old primary answered last.
        without_primary_us: None,
        took_us: past.times.get("closed").map(|ms| ms.saturating_mul(1000)),
        behind: None,
        promises_void: past.promises_void(),
        discarded: None,
        daemons: Vec::new(),
        nodes: Vec::new(),
        steps,
    })
}
