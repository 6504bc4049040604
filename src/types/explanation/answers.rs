//! The answers to the three questions of an incident: can clients write, what is vedette doing, what should I do?

use serde::{Deserialize, Serialize};

use super::facts::{Activity, Facts, Obstacle, Writes};
use super::findings::Finding;
use super::remedies::Remedy;
use super::text::Text;
use super::verdict::Severity;

/// How urgent an answer is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum Tone {
    /// All is well, or the other answers say enough.
    #[default]
    Plain,
    /// vedette acts.
    Acting,
    /// A failover would fail, or is blocked.
    Warning,
    /// Clients can't write.
    Failure,
}

/// An answer to one question.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Answer {
    /// How urgent it is.
    pub tone: Tone,
    /// The answer in a few words.
    pub title: Text,
    /// A sentence that explains it.
    pub detail: Text,
    /// Both in one line that continues "Clients can write", "vedette is" or "You should".
    pub line: Text,
}

fn answer(tone: Tone, title: Text, detail: Text, line: Text) -> Answer {
    Answer { tone, title, detail, line }
}

/// Can clients write?
pub(super) fn writes(facts: &Facts) -> Answer {
    let at = &facts.primary.address;
    match &facts.writes {
        Writes::Yes { since, exact } => {
            let (detail, line) = match since {
                Some(since) if *exact => (
                    Text::new("Primary for ").since(*since).and(", since ").at(*since).and("."),
                    Text::new(format!("yes, to {at}, for ")).since(*since),
                ),
                Some(since) => (
                    Text::new("Primary for more than ").since(*since).and("."),
                    Text::new(format!("yes, to {at}, for more than ")).since(*since),
                ),
                None => (Text::new("It is up."), Text::new(format!("yes, to {at}"))),
            };
            answer(Tone::Plain, Text::new(format!("Yes, to {at}")), detail, line)
        }
        Writes::Held { until } => answer(
            Tone::Acting,
            Text::new("In a moment"),
            Text::new("A switchover holds back writes for ").until(*until).and(" at most."),
            Text::new("in a moment: a switchover holds back writes"),
        ),
        Writes::Down { since: Some(since) } => answer(
            Tone::Failure,
            Text::new("No, for ").since(*since),
            Text::new(format!("{at} last replied at ")).at(*since).and("."),
            Text::new("no, for ").since(*since),
        ),
        Writes::Down { since: None } => answer(
            Tone::Failure,
            Text::new("No"),
            Text::new(format!("{at} has not replied since this daemon started.")),
            Text::new(format!("no: {at} doesn't reply")),
        ),
        Writes::NotPrimary => answer(
            Tone::Failure,
            Text::new("No"),
            Text::new(format!("{at} reports that it is a replica.")),
            Text::new(format!("no: {at} reports that it is a replica")),
        ),
        Writes::Loading { since } => answer(
            Tone::Failure,
            since.map_or_else(|| Text::new("No"), |since| Text::new("No, for ").since(since)),
            Text::new(format!("{at} is loading its data.")),
            Text::new(format!("no: {at} is loading its data")),
        ),
        Writes::Unknown => answer(
            Tone::Plain,
            Text::new("Not known yet"),
            Text::new("No primary has replied to this daemon yet."),
            Text::new("not known yet"),
        ),
    }
}

/// What is vedette doing?
pub(super) fn activity(facts: &Facts) -> Answer {
    let both = |tone: Tone, title: Text, detail: Text| {
        let line = title.clone().continued();
        answer(tone, title, detail, line)
    };
    match &facts.activity {
        Activity::Watching => watching(facts),
        Activity::Tilt { until } => both(
            Tone::Warning,
            Text::new("Paused for ").until(*until),
            Text::new("The process was stopped or overloaded (TILT). It starts no failover until then."),
        ),
        Activity::Suspecting { until } => answer(
            Tone::Acting,
            Text::new("Waiting for a reply of the primary"),
            Text::new("It counts as down in ")
                .until(*until)
                .and(format!("; down-after-milliseconds is {}.", facts.down_after_ms)),
            Text::new("waiting for a reply; the primary counts as down in ").until(*until),
        ),
        Activity::Agreeing { agree } => both(
            Tone::Acting,
            Text::new("Asking the other daemons"),
            Text::new(format!("The primary is down for {agree} of them; {} must agree.", facts.quorum)),
        ),
        Activity::Refused => both(
            Tone::Warning,
            Text::new("Waiting: the primary refuses this daemon"),
            Text::new("Its password or certificate is wrong. The log names the directive."),
        ),
        Activity::WaitingForTurn { until } => both(
            Tone::Acting,
            Text::new("Starting a failover in ").until(*until),
            Text::new("Another daemon may start it sooner."),
        ),
        Activity::Following { leader, until } => both(
            Tone::Acting,
            Text::new(format!("Following {leader}, which leads the failover")),
            Text::new("This daemon starts its own attempt in ").until(*until).and("."),
        ),
        Activity::NoReplica { until } => {
            let title = Text::new("Waiting: no replica may be promoted");
            match until {
                Some(until) => answer(
                    Tone::Warning,
                    title,
                    Text::new("Next attempt in ").until(*until).and(", or as soon as a replica is fit."),
                    Text::new("waiting: no replica may be promoted; tries in ").until(*until),
                ),
                None => both(Tone::Warning, title, Text::new("It acts as soon as a replica is fit.")),
            }
        }
        Activity::Electing { epoch, votes, needed, until } => both(
            Tone::Acting,
            Text::new(format!("Asking for votes: {votes} of {needed}")),
            Text::new(format!("Epoch {epoch}. Limit: ")).until(*until).and("."),
        ),
        Activity::Choosing { epoch } => both(
            Tone::Acting,
            Text::new("Choosing a replica"),
            Text::new(format!("This daemon leads, in epoch {epoch}.")),
        ),
        Activity::Promoting { replica, planned, until, .. } => both(
            Tone::Acting,
            Text::new(format!("{} {replica}", if *planned { "Switching over to" } else { "Promoting" })),
            Text::new("It has not reported its new role yet. Limit: ").until(*until).and("."),
        ),
        Activity::Reconfiguring { replica, done, all, .. } => both(
            Tone::Acting,
            Text::new("Making the replicas follow the new primary"),
            Text::new(format!("{done} of {all} follow {replica}. Clients have the new address.")),
        ),
        Activity::Adopting { primary } => both(
            Tone::Acting,
            Text::new(format!("Adopting {primary}")),
            Text::new("Another daemon has promoted it. The new address is being saved."),
        ),
        Activity::Running { step } => {
            both(Tone::Acting, Text::new(step.clone()), Text::new("A failover runs."))
        }
        Activity::Observing => both(
            Tone::Plain,
            Text::new("Observing only"),
            Text::new("Other Sentinels decide ('vedette observe yes')."),
        ),
    }
}

fn watching(facts: &Facts) -> Answer {
    let (fit, replicas) = (facts.fit().count(), facts.replicas.len());
    let (up, known) = (facts.daemons_up(), facts.daemons.len());
    let detail = Text::new(format!("{fit} of {replicas} replicas are fit, {up} of {known} daemons are up."));
    if facts.could_fail_over() {
        return answer(
            Tone::Plain,
            Text::new("Watching; a failover would work"),
            detail,
            Text::new("watching; a failover would work"),
        );
    }
    if facts.is_settling() {
        return answer(
            Tone::Plain,
            Text::new("Watching; checking the replicas"),
            detail,
            Text::new("watching; checking the replicas"),
        );
    }
    let why = if fit == 0 {
        "no replica is fit"
    } else if facts.all_fit_refuse() {
        "the replicas refuse SLAVEOF"
    } else if up < facts.votes_needed() {
        "too few daemons are up"
    } else {
        "the daemons disagree"
    };
    let why = facts.problems.first().map_or(why, String::as_str);
    answer(
        Tone::Plain,
        Text::new("Watching; a failover would fail"),
        detail,
        Text::new(format!("watching; a failover would fail: {why}")),
    )
}

/// What should you do?
pub(super) fn advice(facts: &Facts, remedies: &[Remedy], findings: &[Finding]) -> Answer {
    let down = matches!(facts.writes, Writes::Down { .. } | Writes::NotPrimary | Writes::Loading { .. });
    if down
        && matches!(facts.activity, Activity::NoReplica { .. } | Activity::Refused | Activity::Watching)
        && let Some(remedy) = remedies.first()
    {
        let line = Text::new(remedy.short.clone()).continued();
        return answer(Tone::Plain, Text::new(remedy.short.clone()), Text::new(remedy.because.clone()), line);
    }
    if down {
        return answer(
            Tone::Plain,
            Text::new("Nothing yet"),
            Text::new("vedette tries again if this fails."),
            Text::new("do nothing yet"),
        );
    }
    if let Some(fatal) = findings.iter().find(|finding| finding.severity == Severity::Fails) {
        let effect = if fatal.is_disagreement() {
            "clients may write to different nodes"
        } else {
            "a failover would fail"
        };
        return answer(
            Tone::Warning,
            Text::new(fatal.short.clone()),
            Text::new(format!("{}: {effect}.", fatal.title)),
            Text::new(fatal.short.clone()).continued(),
        );
    }
    let (detail, line) = match findings.len() {
        0 => ("All checks passed.".to_owned(), "do nothing".to_owned()),
        1 => (
            "One piece of advice is listed under Doctor.".to_owned(),
            "do nothing; doctor has 1 piece of advice".to_owned(),
        ),
        n => (
            format!("{n} pieces of advice are listed under Doctor."),
            format!("do nothing; doctor has {n} pieces of advice"),
        ),
    };
    answer(Tone::Plain, Text::new("Nothing"), Text::new(detail), Text::new(line))
}

/// The group's note in the list of groups. Can be empty.
pub(super) fn note(facts: &Facts, activity: &Answer, findings: &[Finding]) -> Text {
    if matches!(facts.activity, Activity::NoReplica { .. }) {
        return Text::new(format!("No replica may be promoted: {}", obstacles(facts)));
    }
    if facts.activity != Activity::Watching {
        return activity.title.clone();
    }
    match findings.first() {
        Some(finding) if finding.severity == Severity::Fails && facts.fit().next().is_none() => {
            Text::new(format!("No replica is fit: {}", obstacles(facts)))
        }
        Some(finding) => Text::new(finding.title.clone()),
        None => Text::default(),
    }
}

/// Why no replica can be promoted, in a few words.
fn obstacles(facts: &Facts) -> String {
    // The verbs for one replica and for several.
    let words = |obstacle: &Obstacle| match obstacle {
        Obstacle::Down { .. } => ("is down", "are down"),
        Obstacle::Disconnected => ("is not connected", "are not connected"),
        Obstacle::Silent => ("is silent", "are silent"),
        Obstacle::PriorityZero => ("has priority 0", "have priority 0"),
        Obstacle::LinkBroken { .. } => ("is too far behind", "are too far behind"),
        Obstacle::Synchronizing => ("copies the data", "copy the data"),
        Obstacle::LacksData => ("lacks the data", "lack the data"),
        Obstacle::OtherGroup { .. } => ("belongs to another group", "belong to another group"),
    };
    let mut counts: Vec<((&str, &str), usize)> = Vec::new();
    for verbs in facts.replicas.iter().filter_map(|replica| replica.obstacle.as_ref()).map(words) {
        match counts.iter_mut().find(|(known, _)| *known == verbs) {
            Some((_, count)) => *count += 1,
            None => counts.push((verbs, 1)),
        }
    }
    let part = |((one, several), count): &((&str, &str), usize)| match count {
        1 => format!("one {one}"),
        2 if facts.replicas.len() == 2 => format!("both {several}"),
        _ => format!("{count} {several}"),
    };
    match counts.len() {
        0 => "there is none".to_owned(),
        _ => counts.iter().map(part).collect::<Vec<_>>().join(", "),
    }
}
