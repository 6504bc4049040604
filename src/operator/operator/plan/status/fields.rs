//! The fields of the status.

use k8s_openapi::api::core::v1::Pod;

use super::conditions::conditions;
use super::{backups, cluster, following, size};
use crate::operator::plan::observed::ids::id;
use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::nodes::zone;
use crate::operator::plan::observed::set::Set;
use crate::operator::plan::observed::{data, pods, shards};
use crate::operator::plan::rules::access::{outside, passwords};
use crate::operator::plan::rules::problem::Problem;
use crate::operator::render::GROUP_LABEL;
use crate::operator::render::cluster::SHARD_LABEL;
use crate::operator::types::{Binding, GroupStatus, Instance, RedisGroup, Request};

/// The status that follows from what exists.
pub(in crate::operator) fn status(
    group: &RedisGroup,
    seen: &Observed,
    sets: &[Set<'_>],
    problem: Option<Problem>,
    requests: Vec<Request>,
) -> GroupStatus {
    let ready = seen.pods.iter().filter(|pod| works(pod, seen)).count();
    let binding = id(group, "v1", "Secret", &format!("{}-auth", group.name()));
    let has_binding = !passwords::replaced(group, seen).contains(&binding);
    // An autoscaler computes spec.replicas from the number of selected Pods, and that field counts one shard.
    let shard = if group.is_cluster() { format!(",{SHARD_LABEL}=0") } else { String::new() };
    GroupStatus {
        observed_generation: group.metadata.generation.unwrap_or_default(),
        primary: seen.primary().map(str::to_owned),
        ready: format!("{ready}/{}", group.spec.replicas * group.spec.shards.unwrap_or(1)),
        replicas: i32::try_from(sets.first().map_or(0, |set| set.seen.pods.len())).unwrap_or(i32::MAX),
        selector: format!("{GROUP_LABEL}={}{shard}", group.name()),
        binding: has_binding.then_some(Binding { name: binding.name }),
        instances: sets
            .iter()
            .flat_map(|set| set.seen.pods.iter().map(|pod| instance(group, pod, &set.seen)))
            .collect(),
        shards: seen
            .cluster
            .as_ref()
            .map(|cluster| cluster::entries(cluster, sets, shards::kept(group, seen)))
            .unwrap_or_default(),
        slots_to_move: seen
            .cluster
            .as_ref()
            .and_then(|cluster| cluster.to_move.try_into().ok())
            .filter(|count| *count > 0),
        size: size::size(group, seen, problem.as_ref()),
        last_backup: backups::last(group, seen),
        restorable: following::restorable(group, seen),
        requests,
        conditions: conditions(group, seen, sets, problem),
    }
}

/// Kubernetes calls the Pods of a lost node ready for most of a minute. If no server answers, the fault may be in the
/// operator's network.
fn works(pod: &Pod, seen: &Observed) -> bool {
    pods::is_ready(pod)
        && !(seen.servers.is_silent(pods::name(pod)) && seen.servers.reports().next().is_some())
}

fn instance(group: &RedisGroup, pod: &Pod, seen: &Observed) -> Instance {
    let name = pods::name(pod);
    let role = match (seen.primary() == Some(name), works(pod, seen)) {
        (true, _) => "Primary",
        (false, true) => "Replica",
        (false, false) => "None",
    };
    let address = pod.status.as_ref().and_then(|status| status.pod_ip.as_ref());
    let lag = data::primary(seen).zip(address).and_then(|(primary, address)| primary.lags.get(address));
    Instance {
        name: name.to_owned(),
        role: role.to_owned(),
        node: pods::node(pod).to_owned(),
        zone: seen.node_of(pod).and_then(zone).map(str::to_owned),
        version: seen.servers.report(name).map(|report| report.product.clone()),
        // A replica acknowledges once a second, so 1 would come and go.
        lag: lag.and_then(|lag| i64::try_from(if *lag < 2 { 0 } else { *lag }).ok()),
        outside: outside::address(group, seen, pod),
    }
}
