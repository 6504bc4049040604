//! The result of one check.

use serde::{Deserialize, Serialize};

/// How bad a finding is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// A failover would fail now, or would break the promises of strict mode.
    Fails,
    /// A failover works, but something can be improved.
    Advice,
}

/// The result of one check.
pub(super) enum Verdict {
    Passed,
    NotChecked,
    Found(Severity, Found),
}

pub(super) struct Found {
    pub(super) title: &'static str,
    pub(super) why: String,
    pub(super) remedy: String,
    pub(super) command: String,
    pub(super) short: String,
}

pub(super) fn advice(title: &'static str, why: String, remedy: impl Into<String>) -> Verdict {
    let found = Found { title, why, remedy: remedy.into(), command: String::new(), short: String::new() };
    Verdict::Found(Severity::Advice, found)
}

pub(super) fn advice_with(title: &'static str, why: String, (remedy, command): (String, String)) -> Verdict {
    let found = Found { title, why, remedy, command, short: String::new() };
    Verdict::Found(Severity::Advice, found)
}
