//! Compares the CPU and memory of containers.

use serde::Serialize;
use serde_json::json;

use crate::operator::types::{Quantity, Resources};

pub(in crate::operator) const CPU: &str = "cpu";
pub(in crate::operator) const MEMORY: &str = "memory";
/// The resources that Kubernetes can change in a running container.
pub(in crate::operator) const RESIZABLE: [&str; 2] = [CPU, MEMORY];

/// Reads the field `resources` of a container.
pub(in crate::operator) fn read(field: &impl Serialize) -> Resources {
    serde_json::from_value(json!(field)).unwrap_or_default()
}

/// A quantity in thousandths of its unit. The API server changes the notation, so texts can't be compared.
pub(in crate::operator) fn thousandths(text: &str) -> Option<u64> {
    Some((Quantity(text.to_owned()).amount()? * 1000.0).round() as u64)
}

/// A Pod without a request gets its limit as one.
pub(in crate::operator) fn request<'r>(all: &'r Resources, name: &str) -> Option<&'r Quantity> {
    all.requests.get(name).or_else(|| all.limits.get(name))
}

/// The request and the limit, in thousandths.
pub(in crate::operator) fn amounts(all: &Resources, name: &str) -> [Option<u64>; 2] {
    // The kubelet reports whole bytes, also for 1.1Gi.
    let unit = if name == MEMORY { 1000 } else { 1 };
    [request(all, name), all.limits.get(name)]
        .map(|amount| thousandths(&amount?.0)?.checked_next_multiple_of(unit))
}

/// In bytes.
pub(in crate::operator) fn memory_limit(all: &Resources) -> Option<u64> {
    all.limits.get(MEMORY)?.units()
}

/// Whether both have the same CPU and memory.
pub(in crate::operator) fn are_equal(one: &Resources, other: &Resources) -> bool {
    RESIZABLE.iter().all(|name| amounts(one, name) == amounts(other, name))
}

fn is_guaranteed(all: &Resources) -> bool {
    RESIZABLE
        .map(|name| amounts(all, name))
        .iter()
        .all(|[request, limit]| limit.is_some() && request == limit)
}

/// Whether they differ at most in amounts of CPU and memory, and give a Pod the same QoS class.
pub(super) fn differ_only_in_size(old: &Resources, new: &Resources) -> bool {
    let mut names = [old, new].into_iter().flat_map(|all| all.requests.keys().chain(all.limits.keys()));
    old.limits.keys().eq(new.limits.keys())
        && is_guaranteed(old) == is_guaranteed(new)
        && names.all(|name| RESIZABLE.contains(&name.as_str()) || amounts(old, name) == amounts(new, name))
}

/// Whether a running server can get the new resources. A lower memory limit needs a new process: a server rarely gives
/// memory back. Kubernetes can't remove a request.
pub(in crate::operator) fn fit_in_place(old: &Resources, new: &Resources) -> bool {
    differ_only_in_size(old, new)
        && memory_limit(new) >= memory_limit(old)
        && RESIZABLE.iter().all(|name| request(old, name).is_none() || request(new, name).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fraction_of_a_byte_is_rounded_as_by_the_kubelet() {
        let [spec, stored, status] =
            ["1.1Gi", "1181116006400m", "1181116007"].map(|text| read(&json!({"limits": {"memory": text}})));
        assert!(are_equal(&spec, &stored) && are_equal(&stored, &status));
    }

    #[test]
    fn only_other_cpu_or_more_memory_fits_in_place() {
        let old = read(&json!({"requests": {"cpu": "100m"}, "limits": {"cpu": "500m", "memory": "1Gi"}}));
        for (request, limits, fits) in [
            ("100m", json!({"cpu": "500m", "memory": "2Gi"}), true),
            ("50m", json!({"cpu": "0.2", "memory": "1024Mi"}), true),
            ("100m", json!({"cpu": "500m", "memory": "1G"}), false),
            ("100m", json!({"memory": "1Gi"}), false),
            ("0.5", json!({"cpu": "500m", "memory": "1Gi"}), false),
            ("100m", json!({"cpu": "500m", "memory": "1Gi", "ephemeral-storage": "1Gi"}), false),
        ] {
            let new = read(&json!({"requests": {"cpu": request}, "limits": limits}));
            assert_eq!(fit_in_place(&old, &new), fits, "{new:?}");
        }
    }
}
