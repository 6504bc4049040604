//! The finding for writes that were or may have been discarded.

use super::text::{Moment, span};
use super::{Explanation, Finding, Severity};

pub(super) const CHECK: &str = "discarded-writes";

impl Explanation {
    /// Adds a loss that happened at `at`. `what` has no full stop.
    #[doc(hidden)]
    pub fn add_loss(&mut self, what: &str, is_certain: bool, at: Moment) {
        let facts = &self.facts;
        let title = if is_certain { "Writes were discarded" } else { "Writes may have been discarded" };
        let finding = Finding {
            group: facts.group.clone(),
            check: CHECK.to_owned(),
            severity: Severity::Advice,
            title: title.to_owned(),
            why: format!("{} ago: {what}.", span(facts.now.saturating_sub(at))),
            remedy: "Check whether your application misses them. A backup may have them.".to_owned(),
            command: String::new(),
            short: format!("Check the data of {} for lost writes", facts.group),
        };
        let findings = &mut self.checkup.findings;
        findings.insert(findings.partition_point(|other| other.severity == Severity::Fails), finding);
        self.update_answers();
    }

    /// What was or may have been discarded lately.
    #[doc(hidden)]
    pub fn loss(&self) -> Option<&str> {
        self.checkup
            .findings
            .iter()
            .find(|finding| finding.check == CHECK)
            .map(|finding| finding.why.as_str())
    }
}
