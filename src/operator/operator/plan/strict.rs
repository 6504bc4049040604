//! Strict mode: `spec.failover.strictReplicas`.
//!
//! The order of the steps keeps the group writable, and keeps the promises of the record in the Lease:
//!
//! - To begin or to raise the number, enough replicas are in sync first. Then the servers get the directives, and then the
//!   Service asks the vedettes.
//! - To end or to lower it, the Service changes first. The servers keep the directives until the record has changed.
//! - No instance is taken away while the record doesn't count all others.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;

use super::instances::{Instances, Next, Waiting};
use super::model::{Observed, Problem};
use super::moving::PRIORITY;
use super::servers::Report;
use super::set::{POLL_INTERVAL, Set};
use super::{data, pods, source};
use crate::operator::render::strict::{BACKLOG_TTL, WANTED, conflicts, settings};
use crate::operator::render::{self, MAX_LAG, MIN_REPLICAS};
use crate::operator::types::RedisGroup;
use crate::types::strict::{ANNOTATION, Record};

/// The condition that says whether strict mode is in force.
pub(in crate::operator) const PROTECTED: &str = "Protected";
/// The server's default for [`BACKLOG_TTL`].
const DEFAULT_TTL: &str = "3600";
/// How often a strict group at rest is read. No watch reports a change of its Lease or of its servers.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);
const SEE_LOG: &str = "If this takes long, see 'kubectl logs vedette-0'";

fn in_spec(group: &RedisGroup) -> u32 {
    u32::try_from(group.spec.failover.strict_replicas).unwrap_or_default()
}

/// The number that the Service asks the vedettes for.
fn in_service(seen: &Observed) -> u32 {
    let annotation = || seen.service.as_ref()?.metadata.annotations.as_ref()?.get(WANTED)?.parse().ok();
    annotation().unwrap_or_default()
}

/// The record in the Lease, unless it is that of an earlier primary.
fn record(seen: &Observed) -> Option<Record> {
    let record = Record::parse(seen.lease.as_ref()?.metadata.annotations.as_ref()?.get(ANNOTATION)?).ok()?;
    (data::recorded_primary(seen)?["epoch"] == record.epoch).then_some(record)
}

fn in_record(seen: &Observed) -> u32 {
    record(seen).map_or(0, |record| record.replicas)
}

/// The highest number that the vedettes have been asked for and may still use. The record replaces a deleted Service.
fn in_use(seen: &Observed) -> u32 {
    in_service(seen).max(in_record(seen))
}

/// Whether strict mode is wanted, or hasn't ended yet.
pub(super) fn is_concerned(group: &RedisGroup, seen: &Observed) -> bool {
    in_spec(group) > 0 || in_record(seen) > 0
}

/// Why the number of the spec can't be set yet: the reason and the message.
fn obstacle(group: &RedisGroup, seen: &Observed) -> Option<(&'static str, String)> {
    let wanted = in_spec(group) as usize;
    if wanted <= in_use(seen) as usize {
        return None;
    }
    if let Some(problem) = conflict(group) {
        return Some((problem.reason, problem.message));
    }
    if source::is_loading(group, seen) || seen.pods.iter().any(pods::is_foreign) {
        let message =
            "Strict mode begins when the group has its own primary, and no Pod of spec.source is left";
        return Some(("WaitingForSource", message.to_owned()));
    }
    let linked = seen.servers.reports().filter(|(_, report)| report.is_linked).count();
    (linked <= wanted || data::primary(seen).is_none()).then(|| {
        let message = format!(
            "The number {wanted} is set when a primary and {} replicas are in sync, so that no write is refused. Now {linked} are",
            wanted + 1
        );
        ("WaitingForReplicas", message)
    })
}

/// The number to work towards.
fn target(group: &RedisGroup, seen: &Observed) -> u32 {
    if obstacle(group, seen).is_some() { in_use(seen) } else { in_spec(group) }
}

/// The number for the Service.
pub(super) fn for_fleet(group: &RedisGroup, seen: &Observed) -> u32 {
    let (target, in_use) = (target(group, seen), in_use(seen));
    let is_prepared = || seen.servers.reports().all(|(_, report)| flaw(report, target).is_none());
    if target <= in_use || is_prepared() { target } else { in_use }
}

/// The directives that replace those of the spec. They aren't among [`render::settings`], because removing one of those
/// restarts the instances.
pub(super) fn directives(group: &RedisGroup, seen: &Observed) -> BTreeMap<&'static str, Option<String>> {
    match target(group, seen).max(in_record(seen)) {
        0 => BTreeMap::new(),
        replicas => settings(&group.spec, replicas),
    }
}

/// Whether the file of the servers still has the directives.
fn is_in_file(group: &RedisGroup, seen: &Observed) -> bool {
    seen.record(group).and_then(|file| render::recorded(file, BACKLOG_TTL)) == Some("0")
}

/// The further directives whose values are needed.
pub(super) fn asked(group: &RedisGroup, seen: &Observed) -> impl Iterator<Item = &'static str> {
    (is_concerned(group, seen) || is_in_file(group, seen))
        .then_some([BACKLOG_TTL, PRIORITY])
        .into_iter()
        .flatten()
}

/// Changes the directives for a running server.
pub(super) fn adjust(group: &RedisGroup, seen: &Observed, settings: &mut BTreeMap<String, String>) {
    if is_in_file(group, seen) {
        settings.entry(BACKLOG_TTL.to_owned()).or_insert_with(|| DEFAULT_TTL.to_owned());
    }
    for (name, value) in directives(group, seen) {
        settings.remove(name);
        settings.extend(value.map(|value| (name.to_owned(), value)));
    }
}

/// The first directive of a server that doesn't suit this number of replicas, with its value.
fn flaw(report: &Report, replicas: u32) -> Option<String> {
    let allowed = [
        (MIN_REPLICAS, replicas..=u32::MAX),
        (MAX_LAG, 1..=u32::MAX),
        (BACKLOG_TTL, 0..=0),
        (PRIORITY, 1..=u32::MAX),
    ];
    allowed.into_iter().find_map(|(name, range)| {
        let value = report.setting(name).unwrap_or("unknown");
        (!value.parse().is_ok_and(|number| range.contains(&number))).then(|| format!("{name} {value}"))
    })
}

/// Reports a field of the spec that contradicts strict mode.
pub(super) fn conflict(group: &RedisGroup) -> Option<Problem> {
    let (_, message) = conflicts(&group.spec).into_iter().next()?;
    Some(Problem::stalled("StrictRefused", message))
}

/// Whether a failover would count the server that runs in this Pod now.
fn counts(record: &Record, seen: &Observed, pod: &str) -> bool {
    seen.servers.is_in_sync(pod)
        && seen.servers.report(pod).is_some_and(|own| record.has_process(pod, &own.run_id))
}

/// What the record must show before an instance is taken away. The instance `spared` needn't count. `None` if nothing is
/// missing.
fn missing(
    group: &RedisGroup,
    seen: &Observed,
    instances: &Instances,
    spared: Option<i32>,
) -> Option<String> {
    let (target, record) = (target(group, seen), record(seen));
    if group.spec.replicas == 0 {
        return None;
    }
    if record.as_ref().map_or(0, |record| record.replicas) != target {
        return Some(match target {
            0 => format!(
                "The vedettes haven't ended strict mode yet. They do when the Service has no annotation {WANTED}"
            ),
            _ => format!("The vedettes haven't begun strict mode with the number {target} yet"),
        });
    }
    let record = record?;
    let own = (0..instances.replicas).filter(|ordinal| Some(*ordinal) != spared);
    let uncounted =
        own.map(|ordinal| format!("{}-{ordinal}", group.set_name())).find(|pod| !counts(&record, seen, pod));
    // Each instance in the record raises the number that a failover needs.
    let is_removed = |pod: &&String| pods::ordinal(group, pod).is_none_or(|own| own >= instances.replicas);
    uncounted.map(|pod| format!("A failover wouldn't count the instance '{pod}' yet")).or_else(|| {
        Some(format!(
            "A failover would still need the removed instance '{}'",
            record.nodes.keys().find(is_removed)?
        ))
    })
}

/// The replica that a step takes away.
fn removed_by(instances: &Instances, next: Next) -> Option<i32> {
    match next {
        Next::Evict(ordinal) | Next::Scale(ordinal) if instances.primary != Some(ordinal) => Some(ordinal),
        Next::Evict(_)
        | Next::Scale(_)
        | Next::HandOver(_)
        | Next::SwitchOver(_)
        | Next::Wait(_)
        | Next::Rest => None,
    }
}

/// The next step for the instances of a group with one primary. It is at rest only when the record is complete.
pub(super) fn next(group: &RedisGroup, seen: &Observed, instances: &Instances) -> Next {
    let next = instances.next();
    let needs_record = next == Next::Rest || instances.is_disruptive(next);
    if needs_record && waiting(group, seen, instances).is_some() { Next::Wait(Waiting::Record) } else { next }
}

/// What [`next`] waits for.
pub(super) fn waiting(group: &RedisGroup, seen: &Observed, instances: &Instances) -> Option<Problem> {
    let what = missing(group, seen, instances, removed_by(instances, instances.next()))?;
    Some(Problem::passing("WaitingForRecord", format!("{what}. {SEE_LOG}")))
}

/// Whether the PodDisruptionBudget must stop a drain. A new Pod is ready a moment before the record counts it, and also
/// while no vedette answers.
pub(super) fn forbids_evictions(set: &Set<'_>) -> bool {
    in_record(&set.seen) > 0 && waiting(&set.group, &set.seen, &set.instances()).is_some()
}

/// The time until the condition is checked again.
pub(super) fn due_in(group: &RedisGroup, seen: &Observed) -> Option<Duration> {
    // The reports are older than the commands that have just corrected them.
    let is_corrected = seen.servers.reports().any(|(_, report)| flaw(report, in_record(seen)).is_some());
    let interval = if is_corrected && in_record(seen) > 0 { POLL_INTERVAL } else { CHECK_INTERVAL };
    (is_concerned(group, seen) && group.spec.replicas > 0).then_some(interval)
}

/// Whether the server of a Pod starts as a replica of a closed port. `spec.template` can replace its command.
fn starts_parked(pod: &Pod) -> bool {
    let server = pods::container(pod, pods::SERVER).into_iter();
    let words: Vec<&str> =
        server.flat_map(|own| own.command.iter().chain(&own.args).flatten()).map(String::as_str).collect();
    words.join(" ").contains("boot exec")
}

/// Why the promises of a record don't hold: the reason and the message.
fn weakness(record: &Record, seen: &Observed) -> Option<(&'static str, String)> {
    let of_settings = seen.servers.reports().find_map(|(pod, report)| {
        let flaw = flaw(report, record.replicas)?;
        Some(("SettingsDiffer", format!("Pod '{pod}' has '{flaw}', which strict mode doesn't allow")))
    });
    let of_command = || {
        let pod = pods::name(seen.pods.iter().find(|pod| !starts_parked(pod))?);
        let message = format!(
            "The command of Pod '{pod}' lacks 'vedette boot exec', so its server may restart as a primary. Correct spec.template"
        );
        Some(("StartsWithRole", message))
    };
    let of_replicas = || {
        let known = record.nodes.len().max(seen.pods.len());
        let message = format!(
            "The primary '{}' has a replica that is not an instance of the group. A failover can't stop that replica from confirming writes",
            record.primary
        );
        (data::primary(seen)?.good_replicas? >= known).then_some(("UnknownReplica", message))
    };
    of_settings.or_else(of_command).or_else(of_replicas)
}

/// The status, the reason and the message of the condition [`PROTECTED`]. `None` without strict mode in the spec.
pub(super) fn condition(group: &RedisGroup, seen: &Observed) -> Option<(&'static str, &'static str, String)> {
    let wanted = Some(in_spec(group)).filter(|wanted| *wanted > 0)?;
    if group.spec.replicas == 0 {
        return Some((
            "False",
            "Stopped",
            "Strict mode isn't in force while all instances are stopped".to_owned(),
        ));
    }
    let record = record(seen).filter(|record| record.replicas == wanted);
    // The servers of a paused group aren't asked.
    if !seen.servers.are_asked && (record.is_some() || group.spec.paused) {
        return Some((
            "Unknown",
            "NotChecked",
            "The operator doesn't read the servers at present".to_owned(),
        ));
    }
    let Some(record) = record else {
        let unprepared = || {
            let (pod, flaw) =
                seen.servers.reports().find_map(|(pod, own)| Some((pod, flaw(own, wanted)?)))?;
            Some((
                "Preparing",
                format!(
                    "Strict mode with the number {wanted} begins when Pod '{pod}' no longer has '{flaw}'"
                ),
            ))
        };
        let (reason, message) = obstacle(group, seen).or_else(unprepared).unwrap_or_else(|| {
            let message =
                format!("The vedettes haven't begun strict mode with the number {wanted} yet. {SEE_LOG}");
            ("WaitingForRecord", message)
        });
        return Some(("False", reason, message));
    };
    if let Some((reason, message)) = weakness(&record, seen) {
        return Some(("False", reason, message));
    }
    let is_silent = |pod: &&Pod| pods::is_ready(pod) && seen.servers.report(pods::name(pod)).is_none();
    if let Some(pod) = seen.pods.iter().find(is_silent) {
        let message =
            format!("Pod '{}' doesn't answer the operator, so its settings are unknown", pods::name(pod));
        return Some(("Unknown", "InstanceSilent", message));
    }
    let promise = format!("No failover loses a write that WAIT {wanted} has confirmed");
    let others = record.nodes.keys().filter(|pod| **pod != record.primary);
    let (counted, uncounted): (Vec<&String>, Vec<&String>) =
        others.partition(|pod| counts(&record, seen, pod));
    Some(match uncounted.first().filter(|_| counted.len() < record.needed()) {
        Some(pod) => (
            "True",
            "FailoverWouldWait",
            format!("{promise}. Without the primary, a failover may wait for '{pod}'"),
        ),
        None => ("True", "Protected", promise),
    })
}
