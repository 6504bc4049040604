//! Values of a spec that the API server accepts, but with which no Pod or CronJob works.

use std::ops::RangeInclusive;

use super::render;
use super::types::{GroupSpec, Quantity};
use crate::types::conditions::Reason;

/// No server starts with less. Such a value has mostly lost its unit, or has `m` in place of `Mi`.
const LEAST_BYTES: u64 = 8 << 20;
/// The failures that a wrong amount can cause.
const BY_AMOUNTS: [Reason; 5] = [
    Reason::WriteRefused,
    Reason::PodRefused,
    Reason::InstanceFails,
    Reason::WaitingForVolume,
    Reason::VolumeFull,
];

/// The path of each wrong field, and what is wrong with it.
pub(crate) fn mistakes(spec: &GroupSpec) -> Vec<(String, String)> {
    let config =
        of_config(spec).map(|(name, why)| (format!("spec.config.{name}"), format!("'{name}': {why}")));
    of_amounts(spec)
        .into_iter()
        .chain(config)
        .chain(render::strict::conflicts(spec))
        .chain(of_schedule(spec))
        .collect()
}

/// Adds the mistake that may have caused a failure to its message.
///
/// Such a mistake alone stalls no group: `spec.template` may replace the value, or a provisioner may round it up.
pub(super) fn explain(spec: &GroupSpec, reason: Reason, message: String) -> String {
    let mistake = if BY_AMOUNTS.contains(&reason) {
        of_amounts(spec).into_iter().next()
    } else {
        of_schedule(spec).filter(|_| reason == Reason::ScheduleRefused)
    };
    match mistake {
        Some((field, why)) => format!("{message}. Check {field}: {why}"),
        None => message,
    }
}

/// What is wrong with the amount in this field.
pub(crate) fn of_amount(field: &str, amount: &Quantity) -> Option<String> {
    let is_size = field.ends_with(".limits.memory") || field.ends_with(".size");
    let example = if field.ends_with(".cpu") { "500m or 2" } else { "512Mi or 2Gi" };
    match amount.units() {
        None => Some(format!("'{}' is no amount: write it like {example}", amount.0)),
        Some(bytes) if is_size && bytes < LEAST_BYTES => {
            Some(format!("'{}' is only {bytes} bytes: write it like {example}", amount.0))
        }
        Some(_) => None,
    }
}

fn of_amounts(spec: &GroupSpec) -> Vec<(String, String)> {
    let (requests, limits) = (&spec.resources.requests, &spec.resources.limits);
    let mut amounts: Vec<(String, &Quantity)> = Vec::new();
    for (part, all) in [("requests", requests), ("limits", limits)] {
        amounts.extend(all.iter().map(|(name, amount)| (format!("spec.resources.{part}.{name}"), amount)));
    }
    amounts.extend(spec.storage.iter().map(|storage| ("spec.storage.size".to_owned(), &storage.size)));
    let mut all = Vec::new();
    for (field, amount) in amounts {
        all.extend(of_amount(&field, amount).map(|why| (field, why)));
    }
    if let Some((request, limit)) = requests.get("memory").zip(limits.get("memory"))
        && request.units().zip(limit.units()).is_some_and(|(request, limit)| request > limit)
    {
        let text =
            format!("The limit {} is less than resources.requests.memory, which is {}", limit.0, request.0);
        all.push(("spec.resources.limits.memory".to_owned(), text));
    }
    all
}

/// The name of each directive that the operator refuses, and why.
pub(super) fn of_config(spec: &GroupSpec) -> impl Iterator<Item = (&str, String)> {
    spec.config.iter().filter_map(|(name, value)| Some((name.as_str(), render::mistake(spec, name, value)?)))
}

fn of_schedule(spec: &GroupSpec) -> Option<(String, String)> {
    let schedule = spec.backup.as_ref()?.schedule.as_ref().filter(|schedule| !is_schedule(schedule))?;
    let text = format!(
        "'{schedule}' is no schedule: it needs minute, hour, day, month and weekday, like '0 3 * * *'"
    );
    Some(("spec.backup.schedule".to_owned(), text))
}

/// Whether it has five fields whose numbers are in range, or is a word such as `@daily`.
fn is_schedule(text: &str) -> bool {
    let (fields, ranges) = (Vec::from_iter(text.split_whitespace()), [0..=59, 0..=23, 1..=31, 1..=12, 0..=6]);
    let fits = |(field, range): (&&str, &RangeInclusive<u32>)| {
        let bounds =
            field.split(',').flat_map(|item| item.split('/').take(1)).flat_map(|span| span.split('-'));
        bounds.filter_map(|bound| bound.parse().ok()).all(|number| range.contains(&number))
    };
    text.starts_with('@') || fields.len() == ranges.len() && fields.iter().zip(&ranges).all(fits)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_usual_slips_are_found_with_their_field() {
        let memory = |text: &str| json!({"resources": {"limits": {"memory": text, "cpu": "500m"}}});
        let schedule =
            |text: &str| json!({"backup": {"destination": {"claimName": "store"}, "schedule": text}});
        for (spec, field) in [
            (memory("1Gi"), ""),
            (memory("1GB"), "spec.resources.limits.memory"),
            (memory("512m"), "spec.resources.limits.memory"),
            (json!({"storage": {"size": 8}}), "spec.storage.size"),
            (
                json!({"resources": {"requests": {"memory": "2Gi"}, "limits": {"memory": "1Gi"}}}),
                "spec.resources.limits.memory",
            ),
            (json!({"config": {"rename-command": "CONFIG x"}}), "spec.config.rename-command"),
            (
                json!({"failover": {"strictReplicas": 1}, "config": {"min-replicas-max-lag": 0}}),
                "spec.config.min-replicas-max-lag",
            ),
            (json!({"failover": {"strictReplicas": 1}, "config": {"repl-backlog-ttl": 0}}), ""),
            (schedule("@daily"), ""),
            (schedule("*/90 1-23,0 * jan MON-fri"), ""),
            (schedule("0 25 * * *"), "spec.backup.schedule"),
            (schedule("0 0 3 * * *"), "spec.backup.schedule"),
        ] {
            let found = mistakes(&serde_json::from_value(spec.clone()).unwrap());
            assert_eq!(found.into_iter().map(|(field, _)| field).collect::<String>(), field, "{spec}");
        }
    }
}
