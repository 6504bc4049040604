//! Sentences that contain moments, and the format of times and sizes.
//!
//! A sentence stays correct while time goes on: the web page or the command fills in the present age of each moment.

use serde::{Deserialize, Serialize};

/// A moment on the clock of the daemon that reports it, in milliseconds. Only the difference to another moment
/// of the same daemon has a meaning.
pub type Moment = u64;

/// A piece of a sentence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(untagged)]
pub enum Part {
    /// Words.
    Words(String),
    /// The time that has passed since a moment, such as `2 min 14 s`.
    Since {
        /// The moment.
        since: Moment,
    },
    /// The time that is left until a moment.
    Until {
        /// The moment.
        until: Moment,
    },
    /// The date or the time of day of a moment.
    At {
        /// The moment.
        at: Moment,
    },
}

/// A sentence, or a part of one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(transparent)]
pub struct Text(pub Vec<Part>);

impl Text {
    /// Words only.
    #[must_use]
    pub fn new(words: impl Into<String>) -> Self {
        Self::default().and(words)
    }

    /// Appends words.
    #[must_use]
    pub fn and(mut self, words: impl Into<String>) -> Self {
        self.0.push(Part::Words(words.into()));
        self
    }

    /// Appends the time since a moment.
    #[must_use]
    pub fn since(mut self, since: Moment) -> Self {
        self.0.push(Part::Since { since });
        self
    }

    /// Appends the time until a moment.
    #[must_use]
    pub fn until(mut self, until: Moment) -> Self {
        self.0.push(Part::Until { until });
        self
    }

    /// Appends the date or time of day of a moment.
    #[must_use]
    pub fn at(mut self, at: Moment) -> Self {
        self.0.push(Part::At { at });
        self
    }

    /// Appends another text.
    #[must_use]
    pub fn then(mut self, other: &Self) -> Self {
        self.0.extend(other.0.iter().cloned());
        self
    }

    /// The text with a small first letter, to continue a line.
    #[must_use]
    pub fn continued(mut self) -> Self {
        if let Some(Part::Words(words)) = self.0.first_mut() {
            let mut letters = words.chars();
            if let Some(first) = letters.next() {
                *words = first.to_lowercase().chain(letters).collect();
            }
        }
        self
    }

    /// The sentence as it reads at `now`. `clock` writes a moment as a date or a time of day.
    #[must_use]
    pub fn render(&self, now: Moment, clock: &dyn Fn(Moment) -> String) -> String {
        let part = |part: &Part| match part {
            Part::Words(words) => words.clone(),
            Part::Since { since } => span(now.saturating_sub(*since)),
            Part::Until { until } => span(until.saturating_sub(now)),
            Part::At { at } => clock(*at),
        };
        self.0.iter().map(part).collect()
    }
}

/// Milliseconds from microseconds, with thousands separators: `1,038 ms`, `7 ms`, `0.4 ms`.
#[must_use]
pub fn millis(micros: u64) -> String {
    if micros < 1000 {
        return format!("0.{} ms", micros / 100);
    }
    format!("{} ms", grouped((micros + 500) / 1000))
}

/// A time in the two largest units that matter: `2.4 s`, `14 s`, `2 min 14 s`, `3 h 12 min`, `12 days`.
#[must_use]
pub fn span(millis: u64) -> String {
    let two = |count: u64, unit: &str, rest: u64, small: &str| {
        if rest == 0 { format!("{count} {unit}") } else { format!("{count} {unit} {rest} {small}") }
    };
    let seconds = millis / 1000;
    match seconds {
        0..10 => format!("{seconds}.{} s", millis % 1000 / 100),
        10..60 => format!("{seconds} s"),
        60..3600 => two(seconds / 60, "min", seconds % 60, "s"),
        3600..86_400 => two(seconds / 3600, "h", seconds % 3600 / 60, "min"),
        86_400..172_800 => "1 day".to_owned(),
        _ => format!("{} days", seconds / 86_400),
    }
}

/// A time in one unit, for tables: `7.8 s`, `41 s`, `3 min`, `4 h`, `12 d`.
#[must_use]
pub fn short_span(millis: u64) -> String {
    match millis / 1000 {
        0..60 => span(millis),
        seconds @ 60..3600 => format!("{} min", seconds / 60),
        seconds @ 3600..86_400 => format!("{} h", seconds / 3600),
        seconds => format!("{} d", seconds / 86_400),
    }
}

/// A number with thousands separators.
#[must_use]
pub fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut out = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

/// A number with its noun: `1 key`, `1,200 keys`.
#[doc(hidden)]
#[must_use]
pub fn counted(count: u64, thing: &str) -> String {
    format!("{} {thing}{}", grouped(count), if count == 1 { "" } else { "s" })
}

/// A number of bytes: `412 B`, `1.2 KB`, `13.1 MB`.
#[must_use]
pub fn size(bytes: u64) -> String {
    let scaled = |unit: u64, name: &str| {
        let tenths = bytes / (unit / 10);
        if tenths < 1000 {
            format!("{}.{} {name}", tenths / 10, tenths % 10)
        } else {
            format!("{} {name}", tenths / 10)
        }
    };
    match bytes {
        0..1000 => format!("{bytes} B"),
        1000..1_000_000 => scaled(1000, "KB"),
        1_000_000..1_000_000_000 => scaled(1_000_000, "MB"),
        _ => scaled(1_000_000_000, "GB"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sentence_shows_the_present_age() {
        let text =
            Text::new("No, for ").since(1000).and("; tries in ").until(107_000).and(" (").at(5).and(")");
        let clock = |at: Moment| format!("at {at}");
        assert_eq!(text.render(3400, &clock), "No, for 2.4 s; tries in 1 min 43 s (at 5)");
        assert_eq!(text.render(135_000, &clock), "No, for 2 min 14 s; tries in 0.0 s (at 5)");
        let json = serde_json::to_string(&text).unwrap();
        assert_eq!(json, r#"["No, for ",{"since":1000},"; tries in ",{"until":107000}," (",{"at":5},")"]"#);
        assert_eq!(serde_json::from_str::<Text>(&json).unwrap(), text);
    }

    #[test]
    fn times_and_sizes_have_two_units_at_most() {
        let spans = [(0, "0.0 s"), (59_999, "59 s"), (120_000, "2 min"), (11_520_000, "3 h 12 min")];
        for (millis, text) in spans.into_iter().chain([(90_000_000, "1 day"), (1_036_800_000, "12 days")]) {
            assert_eq!(span(millis), text);
        }
        assert_eq!(
            [short_span(7_800), short_span(200_000), short_span(1_036_800_000)],
            ["7.8 s", "3 min", "12 d"]
        );
        assert_eq!([millis(1_037_700), millis(400), grouped(1_234_567)], ["1,038 ms", "0.4 ms", "1,234,567"]);
        assert_eq!([size(412), size(1_234), size(13_100_000)], ["412 B", "1.2 KB", "13.1 MB"]);
        assert_eq!(size(250_000), "250 KB");
    }
}
