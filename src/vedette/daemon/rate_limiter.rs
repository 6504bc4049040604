//! Limits repeated events and log lines, so that a client or data node can't fill the disk.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use crate::types::action::{Event, Level};
use crate::types::ids::GroupName;
use crate::types::time::Time;

/// Events and lines are counted for this long. Then the log gets a summary of those that were skipped.
pub(crate) const PERIOD: Duration = Duration::from_secs(60);
/// Lines of one kind that are logged in a period.
const MAX_LINES: u64 = 100;
/// Lines are of one kind if their first words are the same. Number of these words, and their length in
/// characters.
const WORDS: usize = 4;
const WORDS_LEN: usize = 48;
/// Kinds that are counted separately. All further ones are counted together.
const MAX_KINDS: usize = 4096;

/// Counts events and lines of each kind since the period began.
#[derive(Debug, Default)]
pub(crate) struct RateLimiter {
    counts: RefCell<Counts>,
}

#[derive(Debug, Default)]
struct Counts {
    since: Time,
    seen: BTreeMap<Kind, u64>,
    /// Something was skipped, and a summary will be logged.
    summary_due: bool,
}

/// Events or lines that are counted together.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Kind {
    name: String,
    group: Option<GroupName>,
    /// How many of them are logged in a period.
    limit: u64,
}

/// What to do with an event or line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Log it.
    Write,
    /// Don't log it.
    Skip,
    /// Don't log it, and call [`RateLimiter::summary`] after a [`PERIOD`].
    SkipAndSummarize,
}

/// How many events of this name are logged for one group in a period. None: without limit, for events that
/// result only from time and the state of data nodes, such as those of a failover.
fn limit(event: &Event) -> Option<u64> {
    match event.name {
        // A single hello or request of another daemon causes such an event.
        "+sentinel-address-switch" | "+sentinel-address-update" | "+sentinel-invalid-addr" => Some(20),
        "+sentinel" => Some(300),
        // A single command causes such an event. The limit allows for a thousand groups that are added, or
        // lose their primaries, at once.
        "+new-epoch" | "+vote-for-leader" | "+set" | "+monitor" | "-monitor" | "+reset-master" => Some(2000),
        _ => None,
    }
}

impl RateLimiter {
    /// Counts an event.
    pub(crate) fn event(&self, event: &Event, now: Time) -> Verdict {
        let Some(limit) = limit(event) else { return Verdict::Write };
        // Clients choose the group's name in +monitor and -monitor, so all groups are counted together.
        let group = event.group.clone().filter(|_| !event.name.ends_with("monitor"));
        self.count(Kind { name: event.name.to_owned(), group, limit }, now)
    }

    /// Counts a line. Lines below the level notice aren't limited: an administrator who enables them wants all of
    /// them.
    pub(crate) fn line(&self, level: Level, group: Option<&GroupName>, text: &str, now: Time) -> Verdict {
        if level < Level::Notice {
            return Verdict::Write;
        }
        let words: Vec<String> =
            text.split(' ').take(WORDS).map(|word| word.replace(|c: char| c.is_ascii_digit(), "")).collect();
        let name = words.join(" ").chars().take(WORDS_LEN).collect();
        self.count(Kind { name, group: group.cloned(), limit: MAX_LINES }, now)
    }

    fn count(&self, kind: Kind, now: Time) -> Verdict {
        let mut counts = self.counts.borrow_mut();
        if !counts.summary_due && now.since(counts.since) >= PERIOD {
            *counts = Counts { since: now, ..Counts::default() };
        }
        let kind = if counts.seen.len() < MAX_KINDS || counts.seen.contains_key(&kind) {
            kind
        } else {
            Kind { name: "others".to_owned(), group: None, limit: MAX_LINES }
        };
        let limit = kind.limit;
        let count = counts.seen.entry(kind).or_default();
        *count += 1;
        if *count <= limit {
            Verdict::Write
        } else if std::mem::replace(&mut counts.summary_due, true) {
            Verdict::Skip
        } else {
            Verdict::SkipAndSummarize
        }
    }

    /// Ends the period. Returns one line for each kind of which something was skipped.
    pub(crate) fn summary(&self, now: Time) -> Vec<String> {
        let counts = self.counts.replace(Counts { since: now, ..Counts::default() });
        let over = counts.seen.into_iter().filter(|(kind, count)| *count > kind.limit);
        over.map(|(kind, count)| {
            let group = kind.group.map(|group| format!(" about '{group}'")).unwrap_or_default();
            format!("Skipped {} log lines like '{}'{group} in the last minute", count - kind.limit, kind.name)
        })
        .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(name: &'static str, group: &str) -> Event {
        let group = Some(GroupName::from(group));
        Event { level: Level::Notice, name, payload: String::new(), group, run_id: None, epoch: 0 }
    }

    #[test]
    fn events_that_a_message_causes_are_skipped_and_summarized() {
        let (rate_limiter, now) = (RateLimiter::default(), Time::from_millis(90_000));
        let switch = event("+sentinel-address-switch", "m");
        let verdicts: Vec<Verdict> = (0..30).map(|_| rate_limiter.event(&switch, now)).collect();
        assert!(verdicts[..20].iter().all(|verdict| *verdict == Verdict::Write));
        assert_eq!(verdicts[20], Verdict::SkipAndSummarize);
        assert!(verdicts[21..].iter().all(|verdict| *verdict == Verdict::Skip));
        assert_eq!(rate_limiter.event(&event("+sentinel-address-switch", "other"), now), Verdict::Write);
        // The counts stay until the summary is made, however late that is.
        assert_eq!(rate_limiter.event(&switch, now + PERIOD * 2), Verdict::Skip);
        let expected = "Skipped 11 log lines like '+sentinel-address-switch' about 'm' in the last minute";
        assert_eq!(rate_limiter.summary(now + PERIOD * 2), [expected]);
        assert_eq!(rate_limiter.event(&switch, now + PERIOD * 2), Verdict::Write);
    }

    #[test]
    fn events_of_a_failover_are_never_skipped() {
        let rate_limiter = RateLimiter::default();
        for name in ["+sdown", "+odown", "+try-failover", "+switch-master", "+slave-reconf-sent", "-sdown"] {
            assert!((0..50_000).all(|_| rate_limiter.event(&event(name, "m"), Time::ZERO) == Verdict::Write));
        }
    }

    #[test]
    fn lines_with_the_same_first_words_are_counted_together() {
        let (rate_limiter, now) = (RateLimiter::default(), Time::from_millis(90_000));
        let line = |text: &str| rate_limiter.line(Level::Warning, None, text, now);
        for number in 0..MAX_LINES {
            assert_eq!(line(&format!("Closing client {number} for x{number} now")), Verdict::Write);
        }
        assert_eq!(line("Closing client 7 for x8 soon"), Verdict::SkipAndSummarize);
        assert_eq!(line("Accepting client connection: accept"), Verdict::Write);
        // Lines with words that a client chose fill neither the memory nor the log.
        let letter = |number: usize| char::from(b"abcdefghijklmnopqrstuvwxyz"[number % 26]);
        let word =
            |number: usize| format!("{}{}{}", letter(number), letter(number / 26), letter(number / 676));
        let written = (0..26 * 676).filter(|number| line(&word(*number)) == Verdict::Write).count();
        assert_eq!(written, MAX_KINDS - 2 + usize::try_from(MAX_LINES).unwrap());
        assert_eq!(rate_limiter.counts.borrow().seen.len(), MAX_KINDS + 1);
    }

    #[test]
    fn counts_start_again_after_a_period_without_skipped_events() {
        let (rate_limiter, now) = (RateLimiter::default(), Time::from_millis(90_000));
        let switch = event("+sentinel-address-switch", "m");
        for round in 0..5 {
            for _ in 0..20 {
                assert_eq!(rate_limiter.event(&switch, now + PERIOD * round), Verdict::Write);
            }
        }
    }
}
