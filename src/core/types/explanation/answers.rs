//! The answers to the three questions of an incident: can clients write, what is vedette doing, what should I do?

use serde::{Deserialize, Serialize};

use super::facts::{Activity, Facts, Obstacle, Writes};
use super::findings::Finding;
use super::machines::misplacement;
use super::next_primary::WRITES;
use super::outage::Outage;
use super::outlook::Outlook;
use super::remedies::Remedy;
use super::replication::missing_member;
use super::servers::CONNECTIONS;
use super::text::Text;
use super::verdict::Severity;

const TOO_FEW_COUNT: &str = "too few data nodes count for strict mode";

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

/// An answer to the first question that says why this daemon can't tell.
fn unknown(why: &str) -> Answer {
    let detail = Text::new(format!("From this daemon's view: {why}."));
    answer(Tone::Warning, Text::new("Unknown"), detail, Text::new(format!("unknown: {why}")))
}

/// Can clients write?
pub(super) fn writes(facts: &Facts) -> Answer {
    let (at, known) = (&facts.primary.address, facts.daemons.len());
    if let Some((other, count)) = facts.other_primary() {
        return unknown(&format!(
            "this daemon names {at} as the primary, but {count} of {known} daemons name {other}"
        ));
    }
    match facts.outage() {
        Some(Outage::Login) => {
            return unknown(&format!("{at} runs, but refuses this daemon's password or certificate"));
        }
        Some(Outage::OwnView) => {
            return unknown(&format!("{at} doesn't reply to this daemon, but {}", facts.others_view()));
        }
        Some(Outage::Isolated) => return unknown("this daemon reaches no data node and no other daemon"),
        Some(Outage::NoQuorum | Outage::NoReplica | Outage::Strict | Outage::Paused | Outage::Overdue)
        | None => {}
    }
    let mut own = own_view(facts);
    // The others may have chosen another primary.
    if facts.daemons_up() < facts.majority && known > 1 {
        let up = facts.daemons_up();
        own.detail = own.detail.and(format!(" This is the view of a daemon that reaches {up} of {known}."));
        own.line = own.line.and(format!(", as seen by a daemon that reaches {up} of {known}"));
    }
    own
}

/// Whether the node that this daemon has as the primary takes writes.
fn own_view(facts: &Facts) -> Answer {
    let at = &facts.primary.address;
    let is_up = matches!(facts.writes, Writes::Yes { .. });
    if is_up && facts.is_genuine() && facts.primary.server.good_replicas == Some(0) {
        return unknown(&format!(
            "{at} is new, and had no replica in sync at its last report, up to 10 s ago"
        ));
    }
    if is_up && facts.rules(&facts.primary).exhausted_clients.is_some() {
        let text = format!("Only connected clients: {at} has reached its maxclients");
        return both(Tone::Failure, Text::new(text), Text::new("It refuses new connections."));
    }
    let good = facts.primary.server.good_replicas.filter(|good| {
        *good < facts.replicas.len() && !facts.is_settling() && facts.needed_replicas().is_none()
    });
    if let (Writes::Yes { .. }, Some(good)) = (&facts.writes, good) {
        let why = format!("unless min-replicas-to-write is above {good}, the number of replicas in sync");
        let title = Text::new(format!("Probably, to {at}"));
        return answer(
            Tone::Plain,
            title,
            Text::new(format!("Yes, {why}.")),
            Text::new(format!("probably, to {at}, {why}")),
        );
    }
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
        Writes::NotPrimary => {
            let state = if facts.is_parked(at) { "is parked" } else { "reports that it is a replica" };
            let (detail, line) = (format!("{at} {state}."), format!("no: {at} {state}"));
            answer(Tone::Failure, Text::new("No"), Text::new(detail), Text::new(line))
        }
        Writes::Loading { since } => answer(
            Tone::Failure,
            since.map_or_else(|| Text::new("No"), |since| Text::new("No, for ").since(since)),
            Text::new(format!("{at} is loading its data.")),
            Text::new(format!("no: {at} is loading its data")),
        ),
        Writes::Refused { cause } => {
            let why = cause.text(at);
            answer(
                Tone::Failure,
                Text::new("No"),
                Text::new(format!("By the last report, {why}.")),
                Text::new(format!("no: {why}")),
            )
        }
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
    let waiting = |why: &str, detail: String| {
        both(Tone::Warning, Text::new(format!("Waiting: {why}")), Text::new(detail))
    };
    match facts.outage() {
        Some(Outage::Login) => {
            return waiting(
                "the primary refuses this daemon",
                "Its password or certificate is wrong.".to_owned(),
            );
        }
        Some(Outage::OwnView) => {
            return waiting("others still reach the primary", format!("{}.", facts.others_view()));
        }
        Some(Outage::Isolated) => {
            return waiting("this daemon is cut off", "It can't start a failover.".to_owned());
        }
        Some(Outage::NoQuorum) if facts.activity != Activity::Observing => {
            let why = facts.why_no_quorum();
            let what = if facts.needs_another_leader() { "lead a failover" } else { "fail over" };
            let line = Text::new(format!("unable to {what}: ")).then(&Text::new(why.clone()).continued());
            return answer(
                Tone::Warning,
                Text::new(format!("Unable to {what}: no quorum")),
                Text::new(format!("{why}.")),
                line,
            );
        }
        Some(Outage::Strict) => {
            return waiting(TOO_FEW_COUNT, facts.strict_refusal().unwrap_or_default().to_owned());
        }
        Some(Outage::NoReplica) if facts.all_fit_refuse() => {
            return waiting("the replicas refuse SLAVEOF", "It keeps trying.".to_owned());
        }
        Some(Outage::NoReplica)
            if !matches!(facts.activity, Activity::NoReplica { .. } | Activity::Observing) =>
        {
            return waiting("no replica may be promoted", "It keeps trying.".to_owned());
        }
        Some(Outage::NoQuorum | Outage::NoReplica | Outage::Paused | Outage::Overdue) | None => {}
    }
    step(facts)
}

fn both(tone: Tone, title: Text, detail: Text) -> Answer {
    let line = title.clone().continued();
    answer(tone, title, detail, line)
}

/// The present step of the daemon.
fn step(facts: &Facts) -> Answer {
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
                None if facts.is_genuine() => both(
                    Tone::Warning,
                    title,
                    Text::new("Sentinel tries again after twice its failover-timeout."),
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
    if let Some((title, detail)) = super::pause::doing(facts) {
        return answer(Tone::Warning, title.clone(), detail, title.continued());
    }
    let (fit, replicas) = (facts.fit().count(), facts.replicas.len());
    let (up, known) = (facts.daemons_up(), facts.daemons.len());
    let detail = Text::new(format!("{fit} of {replicas} replicas are fit, {up} of {known} daemons are up."));
    let remote = facts.with_remote_replicas();
    let hindrance = misplacement(facts).or_else(|| hindered_writes(facts));
    if let Some((title, why)) = hindrance.or_else(|| hindered_writes(remote.as_ref()?)) {
        let line = Text::new(format!("{title}: {why}")).continued();
        return answer(Tone::Plain, Text::new(title), Text::new(format!("{why}.")), line);
    }
    if facts.could_promote()
        && let Some(loss) = facts.loss_by_failover().or_else(|| remote.as_ref()?.loss_by_failover())
    {
        return both(Tone::Warning, Text::new(format!("Watching; a failover would lose {loss}")), detail);
    }
    // A replica that has not synchronized yet is still being checked.
    if facts.could_fail_over() && facts.fit().next().is_some_and(|next| next.linked) {
        return answer(
            Tone::Plain,
            Text::new("Watching; a failover would work"),
            detail,
            Text::new("watching; a failover would work"),
        );
    }
    if facts.is_settling() || facts.could_promote() {
        return answer(
            Tone::Plain,
            Text::new("Watching; checking the replicas"),
            detail,
            Text::new("watching; checking the replicas"),
        );
    }
    let why = if fit == 0 {
        "no replica is fit"
    } else if facts.strict_refusal().is_some() {
        TOO_FEW_COUNT
    } else if facts.all_fit_refuse() {
        "the replicas refuse SLAVEOF"
    } else if !facts.has_quorum() && facts.key_problem().is_some() {
        "the daemons have no common fleet key"
    } else if up < facts.votes_needed() {
        "too few daemons are up"
    } else if !facts.has_quorum() {
        "too few daemons can vote"
    } else {
        "the daemons disagree"
    };
    let why = facts.api_problem().or(facts.problems.first()).map_or(why, String::as_str);
    let effect = failure(facts);
    answer(
        Tone::Plain,
        Text::new(format!("Watching; {effect}")),
        detail,
        Text::new(format!("watching; {effect}: {why}")),
    )
}

/// A title and the reason, if a replica would be promoted and is not known to accept writes then.
fn hindered_writes(facts: &Facts) -> Option<(&'static str, String)> {
    if !facts.could_promote() {
        return None;
    }
    match facts.settled_outlook()? {
        Outlook::Refuses(why) => Some(("Watching; a failover would end without writes", why.text())),
        Outlook::Unknown(why) if facts.loss_by_failover().is_none() => {
            Some(("Watching; writes after a failover are uncertain", why.text()))
        }
        Outlook::Unknown(_) | Outlook::Accepts => None,
    }
}

/// What follows from a finding that prevents this daemon's failovers.
fn failure(facts: &Facts) -> &'static str {
    let is_possible = facts.needs_another_leader() && facts.fit().next().is_some() && !facts.all_fit_refuse();
    if is_possible && facts.paused.is_none() && facts.strict_refusal().is_none() {
        "this daemon can't lead a failover"
    } else {
        "a failover would fail"
    }
}

/// What should you do?
pub(super) fn advice(facts: &Facts, remedies: &[Remedy], findings: &[Finding]) -> Answer {
    let action = |short: &str, why: &str| both(Tone::Warning, Text::new(short), Text::new(why));
    if let Some(remedy) = remedies.first() {
        return action(&remedy.short, &remedy.because);
    }
    if facts.writes.lacks_primary() || facts.writes == Writes::Unknown && facts.problems.is_empty() {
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
        } else if fatal.is_about_promises() || [WRITES, CONNECTIONS].contains(&&*fatal.check) {
            fatal.why.trim_end_matches('.')
        } else {
            failure(facts)
        };
        return answer(
            Tone::Warning,
            Text::new(fatal.short.clone()),
            Text::new(format!("{}: {effect}.", fatal.title)),
            Text::new(fatal.short.clone()).continued(),
        );
    }
    if let Some(finding) = findings.iter().find(|finding| finding.check == "replication") {
        return action(&finding.short, &finding.why);
    }
    if let Some((short, why)) = missing_member(facts) {
        return action(&short, &why);
    }
    if let Some(finding) = findings.iter().find(|finding| finding.check == super::discarded::CHECK) {
        return action(&finding.short, &format!("{}.", finding.title));
    }
    // The command has more checks than the daemon, so a number would be wrong.
    let (detail, line) = if findings.is_empty() {
        ("All checks passed.", "do nothing")
    } else {
        ("Advice is listed under Doctor.", "do nothing; doctor has advice")
    };
    answer(Tone::Plain, Text::new("Nothing"), Text::new(detail), Text::new(line))
}

/// The group's note in the list of groups. Can be empty.
pub(super) fn note(facts: &Facts, activity: &Answer, findings: &[Finding]) -> Text {
    if facts.outage() == Some(Outage::NoReplica) && !facts.all_fit_refuse() {
        return Text::new(format!("No replica may be promoted: {}", obstacles(facts)));
    }
    if facts.activity != Activity::Watching || facts.outage().is_some() {
        return activity.title.clone();
    }
    if let Writes::Refused { cause } = &facts.writes {
        return Text::new(format!("No writes: {}", cause.text(&facts.primary.address)));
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
