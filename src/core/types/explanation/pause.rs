//! What the console says about a group whose automatic failovers are paused.

use super::facts::{Activity, Facts};
use super::text::{Text, span};
use super::verdict::{Found, Severity, Verdict};

/// A paused daemon doesn't work towards a failover, whatever the state of the primary is. A failover that runs
/// is still reported.
pub(super) fn without_waiting(mut facts: Facts) -> Facts {
    let waits = matches!(
        facts.activity,
        Activity::Suspecting { .. }
            | Activity::Agreeing { .. }
            | Activity::WaitingForTurn { .. }
            | Activity::NoReplica { .. }
    );
    if waits && facts.paused.is_some() {
        facts.activity = Activity::Watching;
    }
    facts
}

/// Title and detail of "What is vedette doing?".
pub(super) fn doing(facts: &Facts) -> Option<(Text, Text)> {
    let until = facts.paused.as_ref()?.until;
    let title = Text::new("Paused: no automatic failover for ").until(until);
    Some((title, Text::new("The pause ends at ").at(until).and(". A switchover still works.")))
}

/// The check of doctor.
pub(super) fn check(facts: &Facts) -> Verdict {
    let Some(paused) = &facts.paused else { return Verdict::Passed };
    let mut why = format!("The pause ends in {}.", span(paused.until.saturating_sub(facts.now)));
    if !paused.unconfirmed.is_empty() {
        why = format!("{why} Not confirmed by {}.", paused.unconfirmed.join(", "));
    }
    let found = Found {
        title: "Automatic failovers are paused",
        why,
        remedy: "When the maintenance is over, end the pause:".to_owned(),
        command: facts.vedette("resume", &[]),
        short: format!("Resume {} when the maintenance is over", facts.group),
    };
    Verdict::Found(Severity::Fails, found)
}
