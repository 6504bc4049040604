//! The finding for writes that were or may have been discarded.

use super::facts::Facts;
use super::findings::Finding;
use super::text::{Moment, span};
use super::verdict::Severity;

pub(super) const CHECK: &str = "discarded-writes";

pub(super) fn finding(facts: &Facts, what: &str, is_certain: bool, at: Moment) -> Finding {
    let title = if is_certain { "Writes were discarded" } else { "Writes may have been discarded" };
    Finding {
        group: facts.group.clone(),
        check: CHECK.to_owned(),
        severity: Severity::Advice,
        title: title.to_owned(),
        why: format!("{} ago: {what}.", span(facts.now.saturating_sub(at))),
        remedy: "Check whether your application misses them. A backup may have them.".to_owned(),
        command: String::new(),
        short: format!("Check the data of {} for lost writes", facts.group),
    }
}
