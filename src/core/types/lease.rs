//! The fields of a Kubernetes Lease as plain values, because the engine doesn't know the API's own types.

use std::collections::BTreeMap;

/// Prefix of all annotations of this project.
pub const PREFIX: &str = "vedette.dev/";
/// The annotation that holds the format version of this project's other annotations.
#[doc(hidden)]
pub const FORM: &str = "vedette.dev/form";
/// The annotation of a group's Lease with the committed primary.
#[doc(hidden)]
pub const PRIMARY: &str = "vedette.dev/primary";
/// The format version that this daemon writes, and the newest that it can read.
#[doc(hidden)]
pub const NEWEST_FORM: u64 = 1;
/// Limit for all annotations together, in bytes. The API server's own limit is 256 KiB.
const MOST_BYTES: usize = 224 * 1024;
/// Limit for `holderIdentity`, in bytes.
const LONGEST_HOLDER: usize = 128;
/// Limit for `leaseDurationSeconds`. Members wait for that time, so a wrong value must not block a group for
/// long.
const LONGEST_SECONDS: i64 = 300;

/// The fields of a Lease that the engine uses. `daemon/kubernetes/` adds labels, owner references and time
/// stamps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct LeaseFields {
    /// `holderIdentity`; empty if nothing holds the Lease.
    pub holder: String,
    /// `leaseDurationSeconds`.
    pub seconds: Option<i64>,
    /// `leaseTransitions`.
    pub transitions: Option<i64>,
    /// All annotations, including those of other programs.
    pub annotations: BTreeMap<String, String>,
}

impl LeaseFields {
    /// Checks what both kinds of Lease have in common. Returns the seconds (1 to 300) and the transitions.
    #[doc(hidden)]
    pub fn checked(&self) -> Result<(u64, u64), Error> {
        if self.holder.len() > LONGEST_HOLDER {
            return Err(Error::new("holderIdentity", &self.holder, "is longer than 128 bytes"));
        }
        let seconds = self.seconds.unwrap_or_default();
        if !(1..=LONGEST_SECONDS).contains(&seconds) {
            return Err(Error::new("leaseDurationSeconds", &seconds.to_string(), "is not from 1 to 300"));
        }
        let transitions = self.transitions.unwrap_or_default();
        let bytes: usize = self.annotations.iter().map(|(key, value)| key.len() + value.len()).sum();
        if bytes > MOST_BYTES {
            return Err(Error::new("annotations", &bytes.to_string(), "bytes; the limit is 229376"));
        }
        let form = self.annotations.get(FORM).map_or("", String::as_str);
        match form.parse::<u64>() {
            Ok(1..=NEWEST_FORM) => {}
            Ok(_) => return Err(Error::new(FORM, form, "is a format version that this vedette can't read")),
            Err(_) => return Err(Error::new(FORM, form, "is not a format version")),
        }
        let number =
            |n: i64, place| u64::try_from(n).map_err(|_| Error::new(place, &n.to_string(), "is negative"));
        Ok((number(seconds, "leaseDurationSeconds")?, number(transitions, "leaseTransitions")?))
    }
}

/// What a group's Lease is acquired for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Purpose {
    /// Replace the primary: it is down, or an administrator requested a failover.
    Failover,
    /// Correct the roles of data nodes. The primary and its epoch stay.
    Repair,
    /// The group's Lease doesn't exist: find the primary and create the Lease.
    Missing,
}

impl Purpose {
    /// The value that stands for it in a Lease.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Failover => "failover",
            Self::Repair => "repair",
            Self::Missing => "missing",
        }
    }

    /// The purpose that a value in a Lease stands for.
    #[must_use]
    pub fn known(word: &str) -> Option<Self> {
        [Self::Failover, Self::Repair, Self::Missing].into_iter().find(|purpose| purpose.word() == word)
    }
}

/// Converts a number to the API's signed 32-bit integer. Larger numbers become the maximum, 2^31 - 1.
#[doc(hidden)]
pub fn api_number(n: u64) -> i64 {
    i64::from(i32::try_from(n).unwrap_or(i32::MAX))
}

/// Limit for the offending value in an error text, in characters.
const SHOWN: usize = 80;

/// A Lease, or a part of it, can't be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{place}: '{value}' {problem}")]
pub struct Error {
    /// The field, with its path: `vedette.dev/primary: epoch`.
    pub place: String,
    /// The offending value, cut to a bounded length.
    pub value: String,
    /// What is wrong with it.
    pub problem: &'static str,
}

impl Error {
    #[doc(hidden)]
    pub fn new(place: impl Into<String>, value: &str, problem: &'static str) -> Self {
        let shown: String = value.chars().take(SHOWN).collect();
        let value = if shown.len() < value.len() { format!("{shown}...") } else { shown };
        Self { place: place.into(), value, problem }
    }
}
