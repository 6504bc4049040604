//! The status after the API server or a server has refused a step.

use super::{backups, conditions};
use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::set::Set;
use crate::operator::plan::rules::backups::follower;
use crate::operator::plan::rules::finding;
use crate::operator::plan::rules::problem::Problem;
use crate::operator::plan::rules::step::Step;
use crate::operator::types::{FORWARDING, GroupStatus, RedisGroup};
use crate::types::conditions::{Kind, Reason, Status};

/// The status after the API server refused a step. `why` names the object and the field.
pub(in crate::operator) fn refused(
    group: &RedisGroup,
    seen: &Observed,
    status: GroupStatus,
    step: &Step,
    why: &str,
) -> GroupStatus {
    let problem = if is_certificate(step) {
        let advice = "Install cert-manager, or name a Secret by spec.tls.secretName";
        Problem::stalled(
            Reason::CertificateRefused,
            format!("No certificate can be requested from cert-manager: {why}. {advice}"),
        )
    } else if has_two_budgets(why) {
        let message = format!(
            "No Pod can be evicted: {why}. Delete your own PodDisruptionBudget for these Pods; 'kubectl get pdb' lists them"
        );
        Problem::stalled(Reason::TwoDisruptionBudgets, message)
    } else {
        Problem::stalled(
            Reason::WriteRefused,
            format!("The API server refuses a write of the operator: {why}"),
        )
    };
    with_problem(group, seen, status, problem)
}

/// The status after a server has refused a key that moves to it, because its memory is full.
pub(in crate::operator) fn out_of_memory(
    group: &RedisGroup,
    seen: &Observed,
    status: &GroupStatus,
    error: &str,
) -> GroupStatus {
    let message = format!(
        "A slot is half moved, and its target is full: {error}. No Pod is replaced until it has moved. Delete keys there, or \
         raise maxmemory in spec.config, which takes effect at once"
    );
    with_problem(group, seen, status.clone(), Problem::stalled(Reason::NotEnoughMemory, message))
}

fn with_problem(group: &RedisGroup, seen: &Observed, status: GroupStatus, problem: Problem) -> GroupStatus {
    let mut conditions = conditions::conditions(group, seen, &Set::all(group, seen), Some(problem));
    // A refusal for a backup stays, and so does the decision about the size.
    for kind in [Kind::BackedUp, Kind::Following, Kind::CanGrow] {
        conditions.retain(|condition| !condition.is(kind));
        conditions.extend(status.get(kind).cloned());
    }
    conditions.extend(status.condition(FORWARDING).cloned());
    GroupStatus { conditions, ..status }
}

/// Changes the status after the API server refused one of `Plan::backup_steps`.
pub(in crate::operator) fn backup_refused(
    group: &RedisGroup,
    seen: &Observed,
    status: &mut GroupStatus,
    step: &Step,
    why: &str,
) {
    let (kind, (reason, message)) = if follower::has_step(group, step) {
        (
            Kind::Following,
            (Reason::WriteRefused, format!("The API server refuses a write for the follower: {why}")),
        )
    } else {
        (Kind::BackedUp, backups::refusal(group, step, why))
    };
    let found = (Status::False, reason, message);
    status.conditions.retain(|condition| !condition.is(kind));
    status.conditions.push(finding::condition(
        &group.metadata,
        &group.status.conditions,
        seen.now,
        kind,
        found,
    ));
}

/// Whether a step requests a certificate, whose kind may be unknown to the API server.
pub(in crate::operator) fn is_certificate(step: &Step) -> bool {
    matches!(step, Step::Apply(object) if object["kind"] == "Certificate")
}

/// Whether this error of an eviction says that two PodDisruptionBudgets select the Pod.
pub(in crate::operator) fn has_two_budgets(error: &str) -> bool {
    error.contains("more than one PodDisruptionBudget")
}
