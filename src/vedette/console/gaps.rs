//! The checks that `vedette doctor` had to leave out, and why.

use std::collections::{BTreeMap, BTreeSet};

use super::daemons::finding;
use super::places::by_finding;
use crate::types::explanation::{Facts, Finding, Severity};

/// Why a check has no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reason {
    NoLogin,
    RefusedLogin,
    NoAnswer,
    /// A data node refuses a command of the check.
    RefusedByNode,
    /// A daemon doesn't show the user of the other daemons, or its rights.
    RefusedByDaemon,
}

impl Reason {
    const fn text(self) -> &'static str {
        match self {
            Self::NoLogin => "no login",
            Self::RefusedLogin => "the login was refused",
            Self::NoAnswer => "no answer",
            Self::RefusedByNode | Self::RefusedByDaemon => "a command was refused",
        }
    }

    const fn remedy(self) -> &'static str {
        match self {
            Self::NoLogin => "For the settings of the data nodes, add --node-user or --node-pass-file.",
            Self::RefusedLogin => "Correct the user or the password for the data nodes.",
            Self::NoAnswer => "Run doctor on a host that reaches all data nodes and daemons.",
            Self::RefusedByNode => {
                "The user on the data nodes needs INFO, CONFIG GET, CLIENT LIST, COMMAND INFO, and ACL LIST, CAT, \
                 GETUSER and DRYRUN. ACL DRYRUN needs Redis 7."
            }
            Self::RefusedByDaemon => {
                "The user on the daemons needs CLIENT LIST and ACL DRYRUN. The daemons need CLIENT SETNAME on each other."
            }
        }
    }
}

/// One check that has no result for one data node or daemon.
#[derive(Debug)]
pub(super) struct Gap {
    pub(super) check: &'static str,
    pub(super) at: String,
    pub(super) reason: Reason,
}

/// What wasn't checked in a group. The JSON output is a list of findings, so this has the form of one. `without_data`
/// are the daemon's own checks.
pub(super) fn report(facts: &Facts, without_data: &[&str], gaps: &[Gap]) -> Option<Finding> {
    let (why, remedy) = describe(without_data, gaps)?;
    Some(finding(facts, "not-checked", Severity::Advice, "Not everything was checked", why, &remedy))
}

/// The sentence that names the checks, and the remedy.
fn describe(without_data: &[&str], gaps: &[Gap]) -> Option<(String, String)> {
    let mut checks: BTreeMap<(Reason, &str), Vec<&str>> = BTreeMap::new();
    for gap in gaps {
        checks.entry((gap.reason, gap.at.as_str())).or_default().push(gap.check);
    }
    let places = by_finding(checks.into_iter().map(|((reason, at), names)| (at, (reason, names))));
    let quoted = |names: &[&str]| format!("'{}'", names.join("', '"));
    let mut parts: Vec<String> = places
        .iter()
        .map(|((reason, names), at)| format!("{} on {} ({})", quoted(names), at.join(", "), reason.text()))
        .collect();
    let reasons: BTreeSet<Reason> = gaps.iter().map(|gap| gap.reason).collect();
    let mut remedies: Vec<&str> = reasons.into_iter().map(Reason::remedy).collect();
    if !without_data.is_empty() {
        parts.push(format!("{} (no data yet)", quoted(without_data)));
        remedies.push("Checks without data get it when the daemon has seen more of the group.");
    }
    (!parts.is_empty()).then(|| (format!("Left out: {}.", parts.join("; ")), remedies.join(" ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_check_is_named_and_the_remedy_fits_the_reason() {
        let gap = |check, at: &str, reason| Gap { check, at: at.to_owned(), reason };
        let gaps = [
            gap("rights", "a:1", Reason::RefusedByNode),
            gap("rights", "b:1", Reason::RefusedByNode),
            gap("rights", "c:1", Reason::RefusedLogin),
            gap("users", "c:1", Reason::RefusedLogin),
        ];
        let (why, remedy) = describe(&["clocks"], &gaps).unwrap();
        assert_eq!(
            why,
            "Left out: 'rights', 'users' on c:1 (the login was refused); 'rights' on a:1, b:1 (a command was \
             refused); 'clocks' (no data yet)."
        );
        assert!(remedy.contains("ACL DRYRUN") && !remedy.contains("--node-pass-file"), "{remedy}");
        assert_eq!(describe(&[], &[]), None);
    }
}
