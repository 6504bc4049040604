//! Predicts whether a LimitRange refuses a new Pod. A dry run would need the right to create Pods.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, LimitRange, LimitRangeItem, PodSpec};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use crate::operator::render::resources::{self, RESIZABLE, thousandths};

/// A request and a limit, in thousandths.
type Amounts = [Option<u64>; 2];
/// A container, and whether it runs as long as its Pod.
type Part<'p> = (&'p Container, bool);

/// Why a Pod with the `new` spec can't take the place of one with the `old`.
pub(in crate::operator) fn refusal(ranges: &[LimitRange], old: &PodSpec, new: &PodSpec) -> Option<String> {
    // A webhook may add these again, or the user has removed them.
    let further = || parts(old).filter(|(one, _)| parts(new).all(|(other, _)| one.name != other.name));
    let check = |item: &LimitRangeItem, resource| match item.type_.as_str() {
        "Container" => parts(new).find_map(|(one, _)| {
            let rule = broken_rule(item, resource, amounts(ranges, one, resource))?;
            Some(format!("{rule} for the container '{}'", one.name))
        }),
        "Pod" => {
            broken_rule(item, resource, total(ranges, parts(new).chain(further()), resource))?;
            Some(format!("{} per Pod", broken_rule(item, resource, total(ranges, parts(new), resource))?))
        }
        _ => None,
    };
    ranges.iter().find_map(|range| {
        let rule = items(range).find_map(|item| RESIZABLE.into_iter().find_map(|name| check(item, name)))?;
        Some(format!("the LimitRange '{}' requires {rule}", range.metadata.name.as_ref()?))
    })
}

fn items(range: &LimitRange) -> impl Iterator<Item = &LimitRangeItem> {
    range.spec.iter().flat_map(|spec| &spec.limits)
}

fn parts(pod: &PodSpec) -> impl Iterator<Item = Part<'_>> {
    let first = pod
        .init_containers
        .iter()
        .flatten()
        .map(|one| (one, one.restart_policy.as_deref() == Some("Always")));
    first.chain(pod.containers.iter().map(|one| (one, true)))
}

/// An entry in thousandths, and as it is written.
fn entry<'l>(list: Option<&'l BTreeMap<String, Quantity>>, resource: &str) -> Option<(u64, &'l str)> {
    let text = &list?.get(resource)?.0;
    Some((thousandths(text)?, text))
}

/// What a container has after it has got the defaults.
fn amounts(ranges: &[LimitRange], container: &Container, resource: &str) -> Amounts {
    let [request, limit] = resources::amounts(&resources::read(&container.resources), resource);
    let all = || ranges.iter().flat_map(items);
    [
        request.or_else(|| all().find_map(|item| Some(entry(item.default_request.as_ref(), resource)?.0))),
        limit.or_else(|| all().find_map(|item| Some(entry(item.default.as_ref(), resource)?.0))),
    ]
}

/// The most that the containers of a Pod have at one time.
fn total<'p>(ranges: &[LimitRange], parts: impl Iterator<Item = Part<'p>>, resource: &str) -> Amounts {
    let (mut running, mut most) = ([0_u64; 2], [None; 2]);
    for (container, stays) in parts {
        for (at, amount) in amounts(ranges, container, resource).into_iter().enumerate() {
            let sum = amount.map(|own| running[at].saturating_add(own));
            most[at] = most[at].max(sum);
            running[at] = sum.filter(|_| stays).unwrap_or(running[at]);
        }
    }
    most
}

fn broken_rule(item: &LimitRangeItem, resource: &str, [request, limit]: Amounts) -> Option<String> {
    if let Some((least, text)) = entry(item.min.as_ref(), resource)
        && request.is_none_or(|request| request < least)
    {
        return Some(format!("a {resource} request of at least {text}"));
    }
    if let Some((most, text)) = entry(item.max.as_ref(), resource)
        && (limit.is_none() || limit.max(request) > Some(most))
    {
        return Some(format!("a {resource} limit of at most {text}"));
    }
    let (ratio, text) = entry(item.max_limit_request_ratio.as_ref(), resource)?;
    let [request, limit] = [request, limit].map(|amount| u128::from(amount.unwrap_or(0)));
    (limit == 0 || limit * 1000 > request * u128::from(ratio))
        .then(|| format!("a {resource} limit of at most {text} times the request"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::operator::plan::tests::typed;

    #[test]
    fn each_rule_counts_for_each_container_or_for_their_sum() {
        let container = |name, request, limit| json!({"name": name, "resources": {"requests": {"memory": request}, "limits": {"memory": limit}}});
        let new: PodSpec = typed(&json!({
            "initContainers": [container("boot", "16M", "64M")],
            "containers": [container("redis", "100M", "200M"), container("exporter", "20M", "40M")],
        }));
        let mut old = new.clone();
        old.containers.push(typed(&container("mesh", "10M", "20M")));
        for (kind, rule, resource, allowed, refused, words) in [
            ("Container", "min", "memory", "16M", "17M", "at least 17M for the container 'boot'"),
            ("Container", "max", "memory", "200M", "199M", "'redis'"),
            ("Container", "maxLimitRequestRatio", "memory", "4", "3900m", "'boot'"),
            ("Container", "maxLimitRequestRatio", "cpu", "2", "1", "cpu limit"),
            ("Pod", "min", "memory", "130M", "131M", "per Pod"),
            ("Pod", "max", "memory", "240M", "239M", "per Pod"),
            ("Pod", "maxLimitRequestRatio", "memory", "2", "1900m", "times the request"),
        ] {
            let with = |amount| {
                let defaults =
                    json!({"type": "Container", "default": {"cpu": "2"}, "defaultRequest": {"cpu": "1"}});
                let limits = json!([defaults, {"type": kind, rule: {resource: amount}}]);
                refusal(
                    &[typed(&json!({"metadata": {"name": "team"}, "spec": {"limits": limits}}))],
                    &old,
                    &new,
                )
            };
            assert_eq!(with(allowed), None);
            assert!(with(refused).is_some_and(|why| why.contains(words)), "{kind} {rule}");
        }
    }
}
