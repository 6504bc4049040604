//! Predicts whether a ResourceQuota refuses a larger Pod. The API server says so only when the old Pod is gone.

use k8s_openapi::api::core::v1::{Pod, ResourceQuota};

use super::model::Observed;
use super::pods;
use crate::operator::render::resources::{RESIZABLE, amounts, thousandths};
use crate::operator::types::Resources;

/// Why a Pod whose server has the `new` resources can't take the place of this one.
pub(in crate::operator) fn refusal(seen: &Observed, pod: &Pod, new: &Resources) -> Option<String> {
    // A quota doesn't count an infeasible resize.
    let old = if pods::is_resize_infeasible(pod) {
        pods::actual_resources(pod)
    } else {
        pods::desired_resources(pod)
    };
    RESIZABLE.into_iter().find_map(|name| {
        let ([old_request, old_limit], [request, limit]) = (amounts(&old, name), amounts(new, name));
        let more = |new: Option<u64>, old: Option<u64>| new.unwrap_or(0).saturating_sub(old.unwrap_or(0));
        let increases = [
            (format!("limits.{name}"), more(limit, old_limit)),
            (format!("requests.{name}"), more(request, old_request)),
            (name.to_owned(), more(request, old_request)),
        ];
        let mut quotas = seen.for_resize.quotas.iter().filter(|quota| counts(quota, pod));
        quotas.find_map(|quota| increases.iter().find_map(|(key, more)| exceeded(quota, key, *more)))
    })
}

/// Whether the scopes of a quota are known to include a Pod.
fn counts(quota: &ResourceQuota, pod: &Pod) -> bool {
    let Some(spec) = &quota.spec else { return true };
    let has_all = |scope: &str| ["NotTerminating", "NotBestEffort"].contains(&scope);
    let class = pod.spec.as_ref().and_then(|spec| spec.priority_class_name.as_ref());
    let mut terms = spec.scope_selector.iter().flat_map(|all| all.match_expressions.iter().flatten());
    spec.scopes.iter().flatten().all(|scope| has_all(scope))
        && terms.all(|term| {
            let is_listed = term.values.iter().flatten().any(|value| Some(value) == class);
            match (term.scope_name.as_str(), term.operator.as_str()) {
                ("PriorityClass", "In") => is_listed,
                ("PriorityClass", "NotIn") => !is_listed,
                ("PriorityClass", operator) => class.is_some() == (operator == "Exists"),
                (scope, _) => has_all(scope),
            }
        })
}

fn exceeded(quota: &ResourceQuota, key: &str, more: u64) -> Option<String> {
    let (name, status) = (quota.metadata.name.as_ref()?, quota.status.as_ref()?);
    let (hard, used) = (&status.hard.as_ref()?.get(key)?.0, &status.used.as_ref()?.get(key)?.0);
    (more > thousandths(hard)?.saturating_sub(thousandths(used)?))
        .then(|| format!("the ResourceQuota '{name}' allows {hard} of {key}, and {used} are in use"))
}
