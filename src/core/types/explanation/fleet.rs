//! All groups together: one row for each, and the answers to the three questions for all of them.

use serde::{Deserialize, Serialize};

use super::answers::{Answer, Tone};
use super::protection::Protection;
use super::text::{Moment, Text, grouped};

/// What a list shows of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Row {
    /// The group's name.
    pub group: String,
    /// Its overall state.
    pub status: Status,
    /// The primary's address.
    pub primary: String,
    /// Whether the primary takes writes.
    pub writable: bool,
    /// Since when it is the primary, or since when it is down.
    pub since: Option<Moment>,
    /// Whether `since` is the time of a change, and not only of this daemon's start.
    pub exact: bool,
    /// The other data nodes, in the order in which they would be promoted.
    pub nodes: Vec<NodeMark>,
    /// Whether a failover would work.
    pub could_fail_over: bool,
    /// A short note about its state. Can be empty.
    pub note: Text,
    /// What a person should do. Absent if nothing.
    #[serde(default)]
    pub action: Option<Text>,
    /// Whether a failover would lose more than the writes of the last moment.
    #[serde(default)]
    pub loses_writes: bool,
    /// Whether strict mode protects the group. Absent in the default mode.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protection: Option<Protection>,
}

impl Row {
    /// Whether no check has failed, but it is not known that a failover would work.
    #[doc(hidden)]
    pub const fn is_unconfirmed(&self) -> bool {
        !self.could_fail_over && !self.status.needs_attention()
    }
}

/// The state of a data node, as the list of groups shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum NodeMark {
    /// It can be promoted.
    Fit,
    /// It can't be promoted.
    Unfit,
    /// It is down.
    Down,
    /// It is being promoted.
    Promoting,
}

/// The overall state of a group. The most urgent state sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// Clients can't write, and no failover is in progress.
    NoPrimary,
    /// A failover runs, or is about to.
    FailingOver,
    /// A failover would fail.
    AtRisk,
    /// It got a new primary within the last minute.
    NewPrimary,
    /// There is advice.
    Advice,
    /// All is well.
    Ok,
    /// Nothing is known yet, or this daemon can't tell whether clients can write.
    Unknown,
}

impl Status {
    /// Whether `vedette status` ends with 1 for the group. The metric `vedette_group_healthy` is 0 then.
    #[doc(hidden)]
    pub const fn needs_attention(self) -> bool {
        match self {
            Self::NoPrimary | Self::FailingOver | Self::AtRisk | Self::Unknown => true,
            Self::NewPrimary | Self::Advice | Self::Ok => false,
        }
    }
}

/// The answers for all groups together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Fleet {
    /// Number of groups.
    pub groups: usize,
    /// Can clients write?
    pub can_write: Answer,
    /// What is vedette doing?
    pub doing: Answer,
    /// What should you do?
    pub advice: Answer,
}

impl Fleet {
    /// The answers for these groups.
    #[must_use]
    pub fn new(rows: &[Row]) -> Self {
        Self { groups: rows.len(), can_write: can_write(rows), doing: doing(rows), advice: advice(rows) }
    }
}

fn groups(count: usize) -> String {
    if count == 1 { "1 group".to_owned() } else { format!("{} groups", grouped(count as u64)) }
}

fn can_write(rows: &[Row]) -> Answer {
    let all = rows.len();
    let unknown = rows.iter().filter(|row| row.status == Status::Unknown).count();
    let down: Vec<&Row> = rows.iter().filter(|row| !row.writable && row.status != Status::Unknown).collect();
    if let Some(first) = down.first() {
        let count = down.len();
        let detail = match (first.since, count) {
            (Some(since), 1) => {
                Text::new(format!("{} takes no writes since ", first.group)).at(since).and(".")
            }
            _ => {
                let names: Vec<&str> = down.iter().take(3).map(|row| row.group.as_str()).collect();
                let more = if count > 3 { format!(" and {} more", count - 3) } else { String::new() };
                Text::new(format!("{}{more}.", names.join(", ")))
            }
        };
        let title = Text::new(format!("Not in {count} of {}", groups(all)));
        let line =
            Text::new(if all == 1 { "no".to_owned() } else { format!("not to {count} of {}", groups(all)) });
        return Answer { tone: Tone::Failure, title, detail, line };
    }
    if let Some(row) = rows.iter().find(|row| row.status == Status::Unknown && row.action.is_some()) {
        let title = Text::new(format!("Unknown for {unknown} of {}", groups(all)));
        let detail = Text::new(format!("{}: ", row.group)).then(&row.note.clone().continued());
        return Answer { tone: Tone::Warning, line: title.clone().continued(), title, detail };
    }
    if all == 0 || unknown == all {
        let title = if all == 0 { "No group is monitored" } else { "Not known yet" };
        let detail = if all == 0 { "Add one with SENTINEL MONITOR." } else { "No primary has replied yet." };
        let line = Text::new(if all == 0 { "no group is monitored" } else { "not known yet" });
        return Answer { tone: Tone::Plain, title: Text::new(title), detail: Text::new(detail), line };
    }
    let changed = rows.iter().filter(|row| row.exact).max_by_key(|row| row.since);
    let detail = match changed.and_then(|row| Some((row, row.since?))) {
        Some((row, since)) => Text::new(format!("Last change: {}, at ", row.group)).at(since).and("."),
        None => Text::new("No primary has changed since this daemon started."),
    };
    let known = all - unknown;
    let (title, line) = match (unknown, all) {
        (0, 1) => ("Yes".to_owned(), "yes".to_owned()),
        (0, _) => (format!("Yes, in all {}", groups(all)), format!("to all {}", groups(all))),
        _ => (
            format!("Yes, in {known} of {}", groups(all)),
            format!("to {known} of {}; the rest is not known yet", groups(all)),
        ),
    };
    Answer { tone: Tone::Plain, title: Text::new(title), detail, line: Text::new(line) }
}

fn doing(rows: &[Row]) -> Answer {
    let count = |status| rows.iter().filter(|row| row.status == status).count();
    let (running, waiting, done) =
        (count(Status::FailingOver), count(Status::NoPrimary), count(Status::NewPrimary));
    let able = rows.iter().filter(|row| row.could_fail_over).count();
    let losing = rows.iter().filter(|row| row.could_fail_over && row.loses_writes).count();
    let losing = if losing == 0 { String::new() } else { format!(", {losing} with a loss of writes") };
    let all = groups(rows.len());
    let able = match rows.iter().filter(|row| row.is_unconfirmed()).count() {
        0 => format!("{able} of {all} could fail over now{losing}"),
        rest if rest == rows.len() => format!("{all} without a known fault, but a failover is not confirmed"),
        rest => format!("{able} of {all} could fail over now{losing}; {rest} more without a known fault"),
    };
    if running + waiting == 0 {
        let detail = Text::new(format!("{able}."));
        let line = Text::new(format!("watching; {able}"));
        return Answer { tone: Tone::Plain, title: Text::new("Watching"), detail, line };
    }
    let verb =
        |count: usize, one: &str, many: &str| format!("{count} {}", if count == 1 { one } else { many });
    let (mut parts, mut line) = (Vec::new(), Vec::new());
    if running > 0 {
        parts.push(verb(running, "failover runs", "failovers run"));
        line.push(format!("failing over {}", groups(running)));
    }
    if waiting > 0 {
        parts.push(verb(waiting, "group waits", "groups wait"));
        line.push(format!("waiting in {}", groups(waiting)));
    }
    let mut title = parts.join(", ");
    if done > 0 {
        title.push_str(&format!(", {}", verb(done, "is done", "are done")));
    }
    let tone = if running > 0 { Tone::Acting } else { Tone::Warning };
    let line = Text::new(line.join(" and "));
    Answer { tone, line, title: Text::new(title), detail: Text::new(format!("{able}.")) }
}

fn advice(rows: &[Row]) -> Answer {
    let first = |status| rows.iter().find(|row| row.status == status);
    if let Some(row) = first(Status::NoPrimary) {
        let line = Text::new(format!("decide on {}: ", row.group)).then(&row.note.clone().continued());
        return Answer {
            tone: Tone::Plain,
            title: Text::new(format!("Decide on {}", row.group)),
            detail: row.note.clone(),
            line,
        };
    }
    if let Some(row) = first(Status::AtRisk) {
        let line = Text::new(format!("look at {}: ", row.group)).then(&row.note.clone().continued());
        return Answer {
            tone: Tone::Warning,
            title: Text::new(format!("Look at {}", row.group)),
            detail: row.note.clone(),
            line,
        };
    }
    let needs_action = rows.iter().filter(|row| row.status != Status::FailingOver);
    if let Some((row, action)) =
        needs_action.filter_map(|row| Some((row, row.action.as_ref()?))).min_by_key(|(row, _)| row.writable)
    {
        let line = Text::new(format!("look at {}: ", row.group)).then(&action.clone().continued());
        let title = Text::new(format!("Look at {}", row.group));
        return Answer { tone: Tone::Warning, title, detail: action.clone(), line };
    }
    if first(Status::FailingOver).or_else(|| first(Status::Unknown)).is_some() {
        let detail = Text::new("vedette tries again if a failover fails.");
        return Answer {
            tone: Tone::Plain,
            title: Text::new("Nothing yet"),
            detail,
            line: Text::new("do nothing yet"),
        };
    }
    let advised = rows.iter().filter(|row| row.status == Status::Advice).count();
    let (detail, line) = match advised {
        0 => ("All checks passed.".to_owned(), "do nothing".to_owned()),
        _ => (
            format!("Doctor has advice for {}.", groups(advised)),
            format!("do nothing; doctor has advice for {}", groups(advised)),
        ),
    };
    Answer {
        tone: Tone::Plain,
        title: Text::new("Nothing"),
        detail: Text::new(detail),
        line: Text::new(line),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(group: &str, status: Status) -> Row {
        Row {
            group: group.to_owned(),
            status,
            primary: "10.0.0.1:6379".to_owned(),
            writable: !matches!(status, Status::NoPrimary | Status::FailingOver),
            since: Some(5),
            exact: false,
            nodes: vec![NodeMark::Fit],
            could_fail_over: status == Status::Ok,
            note: Text::new(if status == Status::AtRisk { "No replica is fit" } else { "" }),
            action: None,
            loses_writes: false,
            protection: None,
        }
    }

    #[test]
    fn the_worst_group_decides() {
        let lines = |rows: &[Row]| {
            let fleet = Fleet::new(rows);
            [fleet.can_write, fleet.doing, fleet.advice]
                .map(|answer| answer.line.render(5, &|_| String::new()))
        };
        let (a, b) = (row("a", Status::Ok), row("b", Status::Ok));
        let well = ["to all 2 groups", "watching; 2 of 2 groups could fail over now", "do nothing"];
        assert_eq!(lines(&[a.clone(), b]), well);
        let unsure = row("c", Status::Advice);
        assert_eq!(
            lines(std::slice::from_ref(&unsure))[1],
            "watching; 1 group without a known fault, but a failover is not confirmed"
        );
        assert!(
            lines(&[a.clone(), unsure])[1].ends_with("could fail over now; 1 more without a known fault")
        );
        let risky = lines(&[a.clone(), row("jobs", Status::AtRisk)]);
        assert_eq!(risky[2], "look at jobs: no replica is fit");
        let lost = lines(&[a, row("c", Status::NoPrimary), row("d", Status::FailingOver)]);
        assert_eq!(lost[..2], ["not to 2 of 3 groups", "failing over 1 group and waiting in 1 group"]);
        assert_eq!(lines(&[])[0], "no group is monitored");
    }
}
