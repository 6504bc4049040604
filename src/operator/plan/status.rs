//! The status of a group, with a reason whenever it isn't ready.

use serde_json::Value;

use super::instances::{Instances, Next, Waiting};
use super::{Observed, Problem, passwords, pods};
use crate::operator::render::GROUP_LABEL;
use crate::operator::types::{Binding, Condition, GroupStatus, Instance, RedisGroup};
use crate::types::objects::LEAVING;

/// The status that follows from what exists. `problem` has priority over the reason that follows from `next`.
pub(super) fn status(
    group: &RedisGroup,
    instances: &Instances,
    seen: &Observed,
    primary: Option<&str>,
    next: Next,
    problem: Option<Problem>,
) -> GroupStatus {
    let ready = seen.pods.iter().filter(|pod| pods::is_ready(pod)).count();
    let primary_pod = seen.pods.iter().find(|pod| Some(pods::name(pod)) == primary);
    let instance = |pod: &Value| {
        let name = pods::name(pod).to_owned();
        let role = match (primary == Some(name.as_str()), pods::is_ready(pod)) {
            (true, _) => "Primary",
            (false, true) => "Replica",
            (false, false) => "None",
        };
        Instance {
            name,
            role: role.to_owned(),
            node: pod["spec"]["nodeName"].as_str().unwrap_or_default().to_owned(),
        }
    };
    let problem = problem.or_else(|| reason(group, instances, seen, next));
    GroupStatus {
        observed_generation: group.metadata.generation.unwrap_or_default(),
        primary: primary.map(str::to_owned),
        ready: format!("{ready}/{}", group.spec.replicas),
        replicas: i32::try_from(seen.pods.len()).unwrap_or(i32::MAX),
        selector: format!("{GROUP_LABEL}={}", group.name()),
        binding: Some(Binding { name: format!("{}-auth", group.name()) }),
        instances: seen.pods.iter().map(instance).collect(),
        conditions: conditions(
            group,
            primary_pod.is_some_and(pods::is_ready),
            problem,
            &passwords::written(seen.now),
        ),
    }
}

/// The same status with a problem that was found later.
pub(super) fn with_problem(
    group: &RedisGroup,
    seen: &Observed,
    status: GroupStatus,
    problem: Problem,
) -> GroupStatus {
    let is_available = status.condition("Available").is_some_and(|available| available.status == "True");
    let conditions = conditions(group, is_available, Some(problem), &passwords::written(seen.now));
    GroupStatus { conditions, ..status }
}

/// Why the group isn't ready. `None` if it is.
fn reason(group: &RedisGroup, instances: &Instances, seen: &Observed, next: Next) -> Option<Problem> {
    if next != Next::Rest
        && let Some(problem) =
            seen.pods.iter().filter(|pod| !pods::is_ready(pod)).find_map(|pod| pods::problem(pod, seen))
    {
        return Some(problem);
    }
    let updates = instances.pods.iter().any(|pod| !pod.is_updated);
    let waiting = if updates { "UpdatingReplicas" } else { "WaitingForInstance" };
    let pod = |ordinal| format!("{}-{ordinal}", group.set_name());
    let (reason, message) = match next {
        Next::Rest => return None,
        Next::Scale(count) => ("Scaling", format!("The number of instances changes to {count}")),
        Next::Evict(ordinal) if instances.primary == Some(ordinal) => {
            let message = format!(
                "The primary '{}' hands over its role and is replaced. If this takes long, see 'kubectl logs vedette-0'",
                pod(ordinal)
            );
            ("UpdatingPrimary", message)
        }
        Next::Evict(ordinal) => ("UpdatingReplicas", format!("The replica '{}' is replaced", pod(ordinal))),
        Next::Wait(Waiting::Instance(ordinal)) if instances.pods.iter().all(|pod| pod.ordinal != ordinal) => {
            let message = format!(
                "The Pod '{}' doesn't exist yet. If this takes long, see 'kubectl describe statefulset {}'",
                pod(ordinal),
                group.set_name()
            );
            (waiting, message)
        }
        Next::Wait(Waiting::Instance(ordinal)) => {
            let name = pod(ordinal);
            let is_leaving = instances.pods.iter().any(|pod| pod.ordinal == ordinal && pod.is_leaving);
            let state = if is_leaving { "being deleted" } else { "starting or synchronizing" };
            let message = format!(
                "The instance '{name}' is {state}. If this takes long, see 'kubectl describe pod {name}' and \
                 'kubectl logs {name} -c redis'"
            );
            (waiting, message)
        }
        Next::Wait(Waiting::Link(ordinal)) => {
            let name = pod(ordinal);
            let message = format!(
                "The instance '{name}' has no link to a primary. If this takes long, see 'kubectl logs {name} -c redis' \
                 and 'kubectl logs vedette-0'"
            );
            (waiting, message)
        }
        Next::Wait(Waiting::Primary) => {
            let message = "The fleet has not chosen a primary yet. If this takes long, see 'kubectl logs vedette-0' and \
                           'kubectl describe service'";
            ("WaitingForPrimary", message.to_owned())
        }
        Next::Wait(Waiting::Switchover(ordinal)) => {
            let name = pod(ordinal);
            let command = if seen.pods.len() > 1 {
                format!("annotate pod {name} {LEAVING}=yes")
            } else {
                format!("delete pod {name}")
            };
            let message = format!(
                "Only the primary is not updated, because spec.update.primary is Manual. To switch over and replace \
                 it, run 'kubectl {command}'"
            );
            ("WaitingForSwitchover", message)
        }
        Next::Wait(Waiting::Controller) => {
            let message = format!(
                "The group's objects are being written. If this takes long, see 'kubectl describe statefulset {}'",
                group.set_name()
            );
            ("Applying", message)
        }
    };
    Some(Problem { reason, message, is_stalled: false })
}

fn conditions(group: &RedisGroup, is_available: bool, problem: Option<Problem>, now: &str) -> Vec<Condition> {
    let condition = |kind: &str, holds: bool, reason: &str, message: &str| {
        let status = if holds { "True" } else { "False" };
        let known = group.status.conditions.iter().find(|known| known.kind == kind && known.status == status);
        Condition {
            kind: kind.to_owned(),
            status: status.to_owned(),
            reason: reason.to_owned(),
            message: message.to_owned(),
            last_transition_time: known.map_or(now, |known| known.last_transition_time.as_str()).to_owned(),
            observed_generation: group.metadata.generation.unwrap_or_default(),
        }
    };
    let mut all = vec![if is_available {
        condition("Available", true, "PrimaryReady", "The Service leads to a primary that is ready")
    } else {
        condition("Available", false, "NoPrimary", "No primary is ready")
    }];
    match problem {
        None => all.push(condition("Ready", true, "Ready", "The instances are as the spec describes them")),
        Some(Problem { reason, message, is_stalled }) => {
            all.push(condition("Ready", false, reason, &message));
            all.push(condition(if is_stalled { "Stalled" } else { "Reconciling" }, true, reason, &message));
        }
    }
    all
}
