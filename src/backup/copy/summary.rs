//! What becomes of each key of a backup.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::Error;
use crate::import::Account;
use crate::types::explanation::grouped;

/// Why a key isn't written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Reason {
    ExpiredBefore,
    ExpiredDuring,
    Exists,
    OtherDatabase,
    NotSelected,
    Excluded,
    Temporary,
    OtherShard,
    Damaged,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Expired,
    /// The options leave the key out.
    Skipped,
    /// No option restores the key.
    Dropped,
}

impl Reason {
    const fn meaning(self) -> (Fate, &'static str) {
        match self {
            Self::ExpiredBefore => (Fate::Expired, "before the copy"),
            Self::ExpiredDuring => (Fate::Expired, "during the copy"),
            Self::Exists => (Fate::Skipped, "in the target already"),
            Self::OtherDatabase => (Fate::Skipped, "not in --db"),
            Self::NotSelected => (Fate::Skipped, "not in --keys or --literal-key"),
            Self::Excluded => (Fate::Skipped, "in --exclude"),
            Self::Temporary => (Fate::Dropped, "left by another restore as 'vedette-restore:*'"),
            Self::OtherShard => (Fate::Dropped, "on a shard that didn't have their slot"),
            Self::Damaged => (Fate::Dropped, "written only after the damage in a file"),
        }
    }
}

/// The number of keys for each reason.
pub(super) type Reasons = BTreeMap<Reason, u64>;

/// `read` is the sum of the other numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Summary {
    read: u64,
    written: u64,
    expired: u64,
    skipped: u64,
    dropped: u64,
    /// Keys that a copy hasn't reached, or whose reply it hasn't read.
    unknown: u64,
    reasons: Reasons,
    /// No server has counted the keys in the file. The numbers are from INFO at about the time of the data.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_estimate: bool,
}

impl Summary {
    pub(super) fn new(read: u64, written: u64, mut reasons: Reasons) -> Self {
        reasons.retain(|_, count| *count > 0);
        let [expired, skipped, dropped] = [Fate::Expired, Fate::Skipped, Fate::Dropped].map(|fate| {
            reasons
                .iter()
                .filter(|(reason, _)| reason.meaning().0 == fate)
                .map(|(_, count)| count)
                .sum::<u64>()
        });
        let unknown = read.saturating_sub(written + expired + skipped + dropped);
        Self { read, written, expired, skipped, dropped, unknown, reasons, is_estimate: false }
    }

    /// For a whole RDB file that is written into a folder.
    pub fn of_file(keys: u64, imported: Option<&Account>) -> Self {
        let whole = Self::new(keys, keys, Reasons::new());
        match imported {
            Some(account) => whole.with_import(account),
            None => Self { is_estimate: true, ..whole },
        }
    }

    /// This forecast, with the numbers that a copy has counted.
    pub(super) fn with(&self, written: u64, existed: u64, expired: u64) -> Self {
        let mut reasons = self.reasons.clone();
        reasons.extend([(Reason::Exists, existed), (Reason::ExpiredDuring, expired)]);
        Self::new(self.read, written, reasons)
    }

    /// Adds what an import has left out.
    pub(super) fn with_import(&self, account: &Account) -> Self {
        let (expired, damaged) = (account.keys_expired, account.keys_lost);
        let mut reasons = self.reasons.clone();
        *reasons.entry(Reason::ExpiredBefore).or_default() += expired;
        reasons.insert(Reason::Damaged, damaged);
        Self::new(self.read + expired + damaged, self.written, reasons)
    }

    /// Fails unless each key that was read is counted once.
    pub(super) fn check(&self) -> Result<(), Error> {
        if self.read == self.written + self.expired + self.skipped + self.dropped {
            return Ok(());
        }
        Err(Error::Failed(format!("the numbers of keys don't add up. {}", self.text().trim_end_matches('.'))))
    }

    pub fn text(&self) -> String {
        if self.is_estimate {
            let keys = grouped(self.read);
            return format!(
                "Keys read: about {keys}. Written: all. A server drops the expired keys when it starts."
            );
        }
        let mut parts =
            vec![format!("Keys read: {}. Written: {}.", grouped(self.read), grouped(self.written))];
        for (label, fate, sum) in [
            ("Expired", Fate::Expired, self.expired),
            ("Skipped", Fate::Skipped, self.skipped),
            ("Dropped", Fate::Dropped, self.dropped),
        ] {
            let own = self.reasons.iter().filter(|(reason, _)| reason.meaning().0 == fate);
            let own =
                Vec::from_iter(own.map(|(why, count)| format!("{} {}", grouped(*count), why.meaning().1)));
            let own = if own.is_empty() { String::new() } else { format!(" ({})", own.join(", ")) };
            parts.push(format!("{label}: {}{own}.", grouped(sum)));
        }
        parts.extend(
            (self.unknown > 0).then(|| format!("Not reached, or unknown: {}.", grouped(self.unknown))),
        );
        parts.join(" ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_too_few_or_too_many_is_an_error() {
        let reasons = [(Reason::ExpiredBefore, 1), (Reason::Excluded, 2), (Reason::Exists, 9)];
        let forecast = Summary::new(20, 8, reasons.into());
        assert_eq!([12, 13, 14].map(|keys| forecast.with(keys, 4, 0).check().is_ok()), [false, true, false]);
        assert_eq!(
            forecast.with(5, 4, 0).text(),
            "Keys read: 20. Written: 5. Expired: 1 (1 before the copy). Skipped: 6 (4 in the target already, 2 in \
             --exclude). Dropped: 0. Not reached, or unknown: 8."
        );
    }
}
