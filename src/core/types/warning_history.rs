//! Keeps the daemon from logging the same warning again and again.

use std::collections::BTreeMap;
use std::time::Duration;

use super::time::Time;

/// At this number of causes the oldest is forgotten, and its warning can be logged again early.
const MAX_CAUSES: usize = 1000;
/// While a cause lasts, its warning is logged once in this time.
const REPEAT_AFTER: Duration = Duration::from_secs(3600);

/// The causes that were warned about, each with the time of its log line.
#[derive(Clone, Debug, Default)]
pub struct WarningHistory {
    logged_at: BTreeMap<String, Time>,
}

impl WarningHistory {
    /// Whether the caller must log a warning about `cause` now. If so, the cause is recorded as logged.
    pub fn should_log(&mut self, cause: &str, now: Time) -> bool {
        self.logged_at.retain(|_, logged_at| now.since(*logged_at) < REPEAT_AFTER);
        if self.logged_at.contains_key(cause) {
            return false;
        }
        if self.logged_at.len() >= MAX_CAUSES {
            let oldest = self.logged_at.iter().min_by_key(|(_, at)| **at).map(|(cause, _)| cause.clone());
            oldest.and_then(|cause| self.logged_at.remove(&cause));
        }
        self.logged_at.insert(cause.to_owned(), now);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_is_logged_once_an_hour_and_the_number_of_causes_is_bounded() {
        let (mut history, start) = (WarningHistory::default(), Time::from_millis(5));
        assert!(history.should_log("a", start));
        assert!(!history.should_log("a", start + Duration::from_secs(3599)));
        assert!(history.should_log("a", start + REPEAT_AFTER));
        for number in 0..2 * MAX_CAUSES {
            assert!(history.should_log(&number.to_string(), start + REPEAT_AFTER * 2));
        }
        assert_eq!(history.logged_at.len(), MAX_CAUSES);
    }
}
