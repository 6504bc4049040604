//! The latest reports about discarded data. All daemons of a group keep the same ones, whichever has noticed the loss.

use std::time::Duration;

use crate::types::text::cut;
use crate::types::time::Time;

/// How long a report is shown.
pub(crate) const SHOWN_FOR: Duration = Duration::from_secs(3600);
/// Reports within this time have no order, because the time for passing them on is unknown.
const SAME_MOMENT: Duration = Duration::from_secs(3);
/// Longest text that is kept, in bytes.
const LONGEST_TEXT: usize = 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// Writes may have been discarded.
    Possible,
    Certain,
    /// A restarted primary was replaced because its data were older. That undoes a restore.
    Replaced,
}

const WORDS: [(Kind, &str); 3] =
    [(Kind::Possible, "possible"), (Kind::Certain, "certain"), (Kind::Replaced, "replaced")];

#[derive(Clone, Debug)]
pub(crate) struct Report {
    pub(crate) kind: Kind,
    /// Without a full stop.
    pub(crate) text: String,
    /// The end of [`SHOWN_FOR`]. The event itself can be earlier than this process.
    until: Time,
}

impl Report {
    pub(crate) fn new(kind: Kind, text: &str, age: Duration, now: Time) -> Self {
        let text = cut(text, LONGEST_TEXT).replace(char::is_control, " ");
        Self { kind, text, until: now + SHOWN_FOR.saturating_sub(age) }
    }

    /// In milliseconds.
    pub(crate) fn age(&self, now: Time) -> u64 {
        (now + SHOWN_FOR).millis_since(self.until)
    }

    /// For another daemon: the kind, the age and the text.
    pub(crate) fn print(&self, now: Time) -> String {
        let word = WORDS.iter().find(|(kind, _)| *kind == self.kind).map_or("", |(_, word)| word);
        format!("{word} {} {}", self.age(now), self.text)
    }

    pub(crate) fn parse(text: &str, now: Time) -> Option<Self> {
        let (word, rest) = text.split_once(' ')?;
        let (age, text) = rest.split_once(' ')?;
        let (kind, _) = WORDS.into_iter().find(|(_, known)| *known == word)?;
        Some(Self::new(kind, text, Duration::from_millis(age.parse().ok()?), now))
    }

    fn replaces(&self, other: &Self) -> bool {
        let is_later = |one: &Self, other: &Self| one.until > other.until + SAME_MOMENT;
        is_later(self, other) || !is_later(other, self) && (self.kind, &self.text) > (other.kind, &other.text)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Reports {
    /// At most one loss, and one replaced primary.
    all: Vec<Report>,
    /// Rises with each change.
    pub(crate) serial: u64,
    /// A loss that this daemon has noticed, until it has a Kubernetes Event.
    pub(crate) unannounced: Option<String>,
}

impl Reports {
    pub(crate) fn add(&mut self, report: Report) {
        let is_rival = |known: &Report| (known.kind == Kind::Replaced) == (report.kind == Kind::Replaced);
        if self.all.iter().all(|known| !is_rival(known) || report.replaces(known)) {
            self.all.retain(|known| !is_rival(known));
            self.all.push(report);
            self.all.sort_by_key(|known| known.kind == Kind::Replaced);
            self.serial += 1;
        }
    }

    pub(crate) fn shown(&self, now: Time) -> impl DoubleEndedIterator<Item = &Report> {
        self.all.iter().filter(move |report| now < report.until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_of_arrival_does_not_change_what_is_shown() {
        let now = Time::from_millis(10);
        let sent =
            ["certain 9000 old", "possible 300 b", "certain 0 a", "replaced 5000 c", "certain 3600000 gone"];
        for first in 0..sent.len() {
            let mut reports = Reports::default();
            for text in sent.iter().cycle().skip(first).take(sent.len()) {
                reports.add(Report::parse(text, now).unwrap());
            }
            let shown: Vec<String> = reports.shown(now).map(|report| report.print(now)).collect();
            assert_eq!(shown, ["certain 0 a", "replaced 5000 c"]);
            assert_eq!(reports.shown(now + SHOWN_FOR).count(), 0);
        }
    }

    #[test]
    fn a_text_from_another_daemon_is_one_short_line() {
        let report =
            Report::parse(&format!("possible 1 a\r\n{}", "é".repeat(9000)), Time::default()).unwrap();
        assert!(report.text.starts_with("a  é") && report.text.len() <= LONGEST_TEXT);
        for wrong in ["", "certain", "certain 1", "certain -1 a", "other 1 a"] {
            assert!(Report::parse(wrong, Time::default()).is_none(), "{wrong}");
        }
    }
}
