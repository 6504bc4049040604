//! What `vedette doctor` says about a RedisGroup.

use serde::Deserialize as _;
use serde_json::Value;

use super::hazards::directives::UNSAFE;
use super::hazards::{Surroundings, hazards};
use super::mistakes::mistakes;
use super::types::RedisGroup;
use crate::types::conditions::{Kind, Status};
use crate::types::explanation::{Finding, Severity};

/// The findings for a RedisGroup, as the API server has sent it.
///
/// It reads no Secret: the operator has checked those, and reports the result in the condition `Stalled`.
#[doc(hidden)]
#[must_use]
pub fn checkup(object: &Value) -> Vec<Finding> {
    let Ok(group) = RedisGroup::deserialize(object) else { return Vec::new() };
    // `doctor` prints findings with the same check only once, so each has its own.
    let finding = |subject: &str, title: &str, why: &str, remedy: &str| Finding {
        group: group.name().to_owned(),
        check: format!("redisgroup-{}", subject.to_lowercase()),
        severity: Severity::Advice,
        title: title.to_owned(),
        why: format!("{why}."),
        remedy: format!("{remedy}."),
        command: String::new(),
        short: String::new(),
    };
    let has_server = group.status.get(Kind::Available).is_some_and(|one| one.has(Status::True));
    let found = hazards(&group, &Surroundings { has_server, ..Surroundings::default() });
    let title = "A part of the RedisGroup can't work";
    let hazards = found.iter().map(|one| {
        // Unsafe directives share a reason, so their titles must differ.
        let own = if one.reason == UNSAFE { one.harm.split_once(": ") } else { None };
        finding(one.reason, own.map_or(title, |(subject, _)| subject), &one.harm, &one.remedy)
    });
    let mistakes = mistakes(&group.spec).into_iter();
    let mistakes = mistakes.map(|(field, why)| finding(&field, title, &why, &format!("Correct {field}")));
    let stalled = group.status.get(Kind::Stalled).map(|one| {
        finding(&one.reason, "The operator can't carry out the RedisGroup", &one.message, "Remove the cause")
    });
    hazards.chain(mistakes).chain(stalled).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_spec_and_the_status_are_checked() {
        assert_eq!(checkup(&json!({"metadata": {"name": "cache"}})), []);
        let stalled = json!({"type": "Stalled", "status": "True", "reason": "CertificateMissing", "message": "", "lastTransitionTime": ""});
        let spec = json!({"resources": {"limits": {"memory": "512Mi"}}, "config": {"maxmemory": "2gb"}});
        let found = checkup(&json!({"metadata": {}, "spec": spec, "status": {"conditions": [stalled]}}));
        let checks = Vec::from_iter(found.iter().map(|one| one.check.as_str()));
        assert_eq!(checks, ["redisgroup-maxmemoryabovelimit", "redisgroup-certificatemissing"]);
    }
}
