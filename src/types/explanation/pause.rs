//! What the console says about a group whose automatic failovers are paused.

use super::facts::{Activity, Facts, Writes};
use super::remedies::Remedy;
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
        command: resume_command(facts),
        short: format!("Resume {} when the maintenance is over", facts.group),
    };
    Verdict::Found(Severity::Fails, found)
}

/// What helps if the primary is down, and only the pause prevents the failover.
pub(super) fn remedy(facts: &Facts) -> Option<Remedy> {
    facts.paused.as_ref()?;
    let is_down = matches!(facts.writes, Writes::Down { .. } | Writes::NotPrimary);
    let next = facts.fit().next().filter(|_| is_down && facts.activity == Activity::Watching)?;
    Some(Remedy {
        short: format!("Resume {}, unless the outage is planned", facts.group),
        because: "The primary is not replaced during the pause.".to_owned(),
        text: format!("End the pause, so that the daemons can promote {}.", next.node.address),
        command: resume_command(facts),
        loss: "The writes that the replica lacks are lost.".to_owned(),
        loses: false,
    })
}

/// The command for the host of the daemon that reports. A shell reads the group's name as text.
fn resume_command(facts: &Facts) -> String {
    let port =
        facts.daemons.first().and_then(|daemon| daemon.address.rsplit_once(':')?.1.parse::<u16>().ok());
    let at =
        port.filter(|port| *port != 26379).map_or_else(String::new, |port| format!(" --at localhost:{port}"));
    let name = &facts.group;
    if name.starts_with('-') || !name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c)) {
        return format!("vedette resume{at} -- '{}'", name.replace('\'', r"'\''"));
    }
    format!("vedette resume {name}{at}")
}
