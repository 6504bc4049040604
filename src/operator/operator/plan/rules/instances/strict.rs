//! Strict mode: `spec.failover.strictReplicas`.
//!
//! The order of the steps keeps the group writable, and keeps the promises of the record in the Lease:
//!
//! - To begin or to raise the number, enough replicas are in sync first. Then the servers get the directives, and then the
//!   Service asks the vedettes.
//! - Forwarders that confirm writes get a higher number before the servers do. They would learn of it too late.
//! - To end or to lower it, the Service changes first. The servers keep the directives until the record has changed.
//! - No instance is taken away while the record doesn't count all others.

use std::collections::BTreeMap;
use std::time::Duration;

use super::order::{Instances, Next, Waiting};
use super::rollout::{self, POLL_INTERVAL};
use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::servers::Report;
use crate::operator::plan::observed::set::Set;
use crate::operator::plan::observed::{data, forwarders, pods, source};
use crate::operator::plan::rules::problem::Problem;
use crate::operator::plan::rules::source::moving::PRIORITY;
use crate::operator::render::strict::{BACKLOG_TTL, WANTED, conflicts, settings};
use crate::operator::render::{self, MAX_LAG, MIN_REPLICAS};
use crate::operator::types::RedisGroup;
use crate::types::conditions::Reason;
use crate::types::strict::{ANNOTATION, Record};

/// The server's default for [`BACKLOG_TTL`].
const DEFAULT_TTL: &str = "3600";
/// How often a strict group at rest is read. No watch reports a change of its Lease or of its servers.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);
pub(in crate::operator) const SEE_LOG: &str = "If this takes long, see 'kubectl logs vedette-0'";

pub(in crate::operator) fn in_spec(group: &RedisGroup) -> u32 {
    u32::try_from(group.spec.failover.strict_replicas).unwrap_or_default()
}

/// The number that the Service asks the vedettes for.
fn in_service(seen: &Observed) -> u32 {
    let annotation = || seen.service.as_ref()?.metadata.annotations.as_ref()?.get(WANTED)?.parse().ok();
    annotation().unwrap_or_default()
}

/// The record in the Lease, unless it is that of an earlier primary.
pub(in crate::operator) fn record(seen: &Observed) -> Option<Record> {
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
pub(in crate::operator) fn is_concerned(group: &RedisGroup, seen: &Observed) -> bool {
    in_spec(group) > 0 || in_record(seen) > 0
}

/// Why the number of the spec can't be set yet: the reason and the message.
pub(in crate::operator) fn obstacle(group: &RedisGroup, seen: &Observed) -> Option<(Reason, String)> {
    let wanted = in_spec(group);
    obstacle_of_instances(group, seen).or_else(|| {
        let is_raised = (1..wanted).contains(&in_use(seen));
        (is_raised && forwarders::may_confirm_below(wanted, seen)).then(|| {
            let message = format!(
                "The number {wanted} is set when all forwarders wait for it. See the condition Forwarding"
            );
            (Reason::Preparing, message)
        })
    })
}

/// The number of replicas that the forwarders are to wait for. It rises when enough are in sync, and then stays.
pub(in crate::operator) fn for_forwarders(group: &RedisGroup, seen: &Observed) -> u32 {
    let wanted = in_spec(group);
    let present = in_use(seen).max(forwarders::deployed_number(seen).unwrap_or(1));
    if obstacle_of_instances(group, seen).is_some() { present.min(wanted) } else { wanted }
}

fn obstacle_of_instances(group: &RedisGroup, seen: &Observed) -> Option<(Reason, String)> {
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
        return Some((Reason::WaitingForSource, message.to_owned()));
    }
    let linked = seen.servers.reports().filter(|(_, report)| report.is_linked).count();
    (linked <= wanted || data::primary(seen).is_none()).then(|| {
        let message = format!(
            "The number {wanted} is set when a primary and {} replicas are in sync, so that no write is refused. Now {linked} are",
            wanted + 1
        );
        (Reason::WaitingForReplicas, message)
    })
}

/// The number to work towards.
fn target(group: &RedisGroup, seen: &Observed) -> u32 {
    if obstacle(group, seen).is_some() { in_use(seen) } else { in_spec(group) }
}

/// The number for the Service.
pub(in crate::operator) fn for_fleet(group: &RedisGroup, seen: &Observed) -> u32 {
    let (target, in_use) = (target(group, seen), in_use(seen));
    let is_prepared = || seen.servers.reports().all(|(_, report)| flaw(report, target).is_none());
    if target <= in_use || is_prepared() { target } else { in_use }
}

/// The directives that replace those of the spec. They aren't among [`render::settings`], because removing one of those
/// restarts the instances.
pub(in crate::operator) fn directives(
    group: &RedisGroup,
    seen: &Observed,
) -> BTreeMap<&'static str, Option<String>> {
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
pub(in crate::operator) fn asked(group: &RedisGroup, seen: &Observed) -> impl Iterator<Item = &'static str> {
    (is_concerned(group, seen) || is_in_file(group, seen))
        .then_some([BACKLOG_TTL, PRIORITY])
        .into_iter()
        .flatten()
}

/// Changes the directives for a running server.
pub(in crate::operator) fn adjust(
    group: &RedisGroup,
    seen: &Observed,
    settings: &mut BTreeMap<String, String>,
) {
    if is_in_file(group, seen) {
        settings.entry(BACKLOG_TTL.to_owned()).or_insert_with(|| DEFAULT_TTL.to_owned());
    }
    for (name, value) in directives(group, seen) {
        settings.remove(name);
        settings.extend(value.map(|value| (name.to_owned(), value)));
    }
}

/// The first directive of a server that doesn't suit this number of replicas, with its value.
pub(in crate::operator) fn flaw(report: &Report, replicas: u32) -> Option<String> {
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
pub(in crate::operator) fn conflict(group: &RedisGroup) -> Option<Problem> {
    let (_, message) = conflicts(&group.spec).into_iter().next()?;
    Some(Problem::stalled(Reason::StrictRefused, message))
}

/// Whether a failover would count the server that runs in this Pod now.
pub(in crate::operator) fn counts(record: &Record, seen: &Observed, pod: &str) -> bool {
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
pub(in crate::operator) fn next(group: &RedisGroup, seen: &Observed, instances: &Instances) -> Next {
    let next = instances.next();
    let needs_record = next == Next::Rest || instances.is_disruptive(next);
    if needs_record && waiting(group, seen, instances).is_some() { Next::Wait(Waiting::Record) } else { next }
}

/// What [`next`] waits for.
pub(in crate::operator) fn waiting(
    group: &RedisGroup,
    seen: &Observed,
    instances: &Instances,
) -> Option<Problem> {
    let what = missing(group, seen, instances, removed_by(instances, instances.next()))?;
    Some(Problem::passing(Reason::WaitingForRecord, format!("{what}. {SEE_LOG}")))
}

/// Whether the PodDisruptionBudget must stop a drain. A new Pod is ready a moment before the record counts it, and also
/// while no vedette answers.
pub(in crate::operator) fn forbids_evictions(set: &Set<'_>) -> bool {
    in_record(&set.seen) > 0 && waiting(&set.group, &set.seen, &rollout::instances(set)).is_some()
}

/// The time until the condition is checked again.
pub(in crate::operator) fn due_in(group: &RedisGroup, seen: &Observed) -> Option<Duration> {
    // The reports are older than the commands that have just corrected them.
    let is_corrected = seen.servers.reports().any(|(_, report)| flaw(report, in_record(seen)).is_some());
    let interval = if is_corrected && in_record(seen) > 0 { POLL_INTERVAL } else { CHECK_INTERVAL };
    (is_concerned(group, seen) && group.spec.replicas > 0).then_some(interval)
}
