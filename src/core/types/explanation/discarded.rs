//! The findings for data that were or may have been discarded.

use super::facts::Facts;
use super::findings::Finding;
use super::text::span;
use super::verdict::Severity;

pub(super) const CHECK: &str = "discarded-writes";

pub(super) fn finding(facts: &Facts, what: &str, is_certain: bool, age: u64) -> Finding {
    let title = if is_certain { "Writes were discarded" } else { "Writes may have been discarded" };
    Finding {
        group: facts.group.clone(),
        check: CHECK.to_owned(),
        severity: Severity::Advice,
        title: title.to_owned(),
        why: format!("{} ago: {what}.", span(age)),
        remedy: "Check whether your application misses them. A backup may have them.".to_owned(),
        command: String::new(),
        short: format!("Check the data of {} for lost writes", facts.group),
    }
}

pub(super) fn replaced(facts: &Facts, what: &str, age: u64) -> Finding {
    Finding {
        check: "replaced-restart".to_owned(),
        title: "A primary with older data was replaced".to_owned(),
        remedy:
            "After a crash, do nothing. To restore a backup, pause the group before you stop the primary."
                .to_owned(),
        short: format!("If you have restored a backup of {}, repeat that during a pause", facts.group),
        ..finding(facts, what, false, age)
    }
}
