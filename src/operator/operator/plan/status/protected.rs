//! The condition `Protected`.

use k8s_openapi::api::core::v1::Pod;

use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::{data, pods};
use crate::operator::plan::rules::finding::Finding;
use crate::operator::plan::rules::instances::strict::{self, SEE_LOG};
use crate::operator::types::RedisGroup;
use crate::types::conditions::{Reason, Status};
use crate::types::strict::Record;

/// Whether the server of a Pod starts as a replica of a closed port. `spec.template` can replace its command.
fn starts_parked(pod: &Pod) -> bool {
    let server = pods::container(pod, pods::SERVER).into_iter();
    let words: Vec<&str> =
        server.flat_map(|own| own.command.iter().chain(&own.args).flatten()).map(String::as_str).collect();
    words.join(" ").contains("boot exec")
}

/// Why the promises of a record don't hold: the reason and the message.
fn weakness(record: &Record, seen: &Observed) -> Option<(Reason, String)> {
    let of_settings = seen.servers.reports().find_map(|(pod, report)| {
        let flaw = strict::flaw(report, record.replicas)?;
        Some((Reason::SettingsDiffer, format!("Pod '{pod}' has '{flaw}', which strict mode doesn't allow")))
    });
    let of_command = || {
        let pod = pods::name(seen.pods.iter().find(|pod| !starts_parked(pod))?);
        let message = format!(
            "The command of Pod '{pod}' lacks 'vedette boot exec', so its server may restart as a primary. Correct spec.template"
        );
        Some((Reason::StartsWithRole, message))
    };
    let of_replicas = || {
        let known = record.nodes.len().max(seen.pods.len());
        let message = format!(
            "The primary '{}' has a replica that is not an instance of the group. A failover can't stop that replica from confirming writes",
            record.primary
        );
        (data::primary(seen)?.writes.good_replicas? >= known).then_some((Reason::UnknownReplica, message))
    };
    of_settings.or_else(of_command).or_else(of_replicas)
}

/// The status, the reason and the message of the condition `Protected`. `None` without strict mode in the spec.
pub(super) fn condition(group: &RedisGroup, seen: &Observed) -> Option<Finding> {
    let wanted = Some(strict::in_spec(group)).filter(|wanted| *wanted > 0)?;
    if group.spec.replicas == 0 {
        return Some((
            Status::False,
            Reason::Stopped,
            "Strict mode isn't in force while all instances are stopped".to_owned(),
        ));
    }
    let record = strict::record(seen).filter(|record| record.replicas == wanted);
    // The servers of a paused group aren't asked.
    if !seen.servers.are_asked && (record.is_some() || group.spec.paused) {
        return Some((
            Status::Unknown,
            Reason::NotChecked,
            "The operator doesn't read the servers at present".to_owned(),
        ));
    }
    let Some(record) = record else {
        let unprepared = || {
            let (pod, flaw) =
                seen.servers.reports().find_map(|(pod, own)| Some((pod, strict::flaw(own, wanted)?)))?;
            Some((
                Reason::Preparing,
                format!(
                    "Strict mode with the number {wanted} begins when Pod '{pod}' no longer has '{flaw}'"
                ),
            ))
        };
        let (reason, message) = strict::obstacle(group, seen).or_else(unprepared).unwrap_or_else(|| {
            let message =
                format!("The vedettes haven't begun strict mode with the number {wanted} yet. {SEE_LOG}");
            (Reason::WaitingForRecord, message)
        });
        return Some((Status::False, reason, message));
    };
    if let Some((reason, message)) = weakness(&record, seen) {
        return Some((Status::False, reason, message));
    }
    let is_silent = |pod: &&Pod| pods::is_ready(pod) && seen.servers.report(pods::name(pod)).is_none();
    if let Some(pod) = seen.pods.iter().find(is_silent) {
        let message =
            format!("Pod '{}' doesn't answer the operator, so its settings are unknown", pods::name(pod));
        return Some((Status::Unknown, Reason::InstanceSilent, message));
    }
    let promise = format!("No failover loses a write that WAIT {wanted} has confirmed");
    let others = record.nodes.keys().filter(|pod| **pod != record.primary);
    let (counted, uncounted): (Vec<&String>, Vec<&String>) =
        others.partition(|pod| strict::counts(&record, seen, pod));
    Some(match uncounted.first().filter(|_| counted.len() < record.needed()) {
        Some(pod) => (
            Status::True,
            Reason::FailoverWouldWait,
            format!("{promise}. Without the primary, a failover may wait for '{pod}'"),
        ),
        None => (Status::True, Reason::Protected, promise),
    })
}
