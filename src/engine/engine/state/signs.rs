//! Signs that a data node belongs to another group: hellos on its channel that name another primary.

use std::time::Duration;

use crate::types::time::Time;

/// A sign counts for this time after it was last seen: several hello periods.
const VALID: Duration = Duration::from_secs(15);
/// Any client that may publish on the node can forge a hello. So one hello proves nothing: another must
/// follow after this time.
const APART: Duration = Duration::from_secs(1);
/// The same where the sender may be a daemon of this fleet that has missed a switch. Within this time it
/// learns of the switch.
const APART_IN_DOUBT: Duration = Duration::from_secs(3);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Sign {
    first_at: Time,
    last_at: Time,
    in_doubt: bool,
    /// The sender is certainly no daemon of this group: it uses another name, or another fleet key.
    pub(crate) is_stranger: bool,
    /// What the latest hello says, for the log.
    pub(crate) text: String,
}

impl Sign {
    /// Records a hello that came at `now`. It is `in_doubt` if its sender may belong to this fleet.
    pub(crate) fn heard(earlier: Option<&Self>, in_doubt: bool, text: String, now: Time) -> Self {
        let first_at = earlier.filter(|sign| sign.is_fresh(now)).map_or(now, |sign| sign.first_at);
        Self { first_at, last_at: now, in_doubt, is_stranger: false, text }
    }

    pub(crate) fn from_stranger(earlier: Option<&Self>, text: String, now: Time) -> Self {
        Self { is_stranger: true, ..Self::heard(earlier, false, text, now) }
    }

    /// Whether such a hello came recently.
    pub(crate) fn is_fresh(&self, now: Time) -> bool {
        now.since(self.last_at) <= VALID
    }

    /// Whether such hellos came recently, and over a long enough time.
    pub(crate) fn is_confirmed(&self, now: Time) -> bool {
        let apart = if self.in_doubt { APART_IN_DOUBT } else { APART };
        self.is_fresh(now) && self.last_at.since(self.first_at) >= apart
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_hello_is_not_enough_and_signs_expire() {
        let at = Time::from_millis;
        let hear =
            |earlier: Option<&Sign>, millis| Sign::heard(earlier, false, "other".to_owned(), at(millis));
        let first = hear(None, 1_000);
        assert!(first.is_fresh(at(16_000)) && !first.is_confirmed(at(1_000)));
        let again = hear(Some(&first), 1_100);
        assert!(!again.is_confirmed(at(1_100)), "it follows too soon");
        let later = hear(Some(&again), 3_000);
        assert!(later.is_confirmed(at(18_000)) && !later.is_confirmed(at(18_001)));
        assert!(!hear(Some(&later), 30_000).is_confirmed(at(30_000)), "the old sign has expired");
        let in_doubt = Sign { in_doubt: true, ..later };
        assert!(!in_doubt.is_confirmed(at(3_000)));
        assert!(Sign::heard(Some(&in_doubt), true, String::new(), at(4_000)).is_confirmed(at(4_000)));
    }
}
