//! Spreads the instances of a group and the members of the fleet over the nodes.
//!
//! The scheduler spreads Pods only when they are created. While a node is drained, its Pods move in with the others, and
//! they stay there when the node is back.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;

use crate::operator::plan::observed::ids::id;
use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::{nodes, pods};
use crate::operator::plan::rules::step::Step;
use crate::operator::render::effective::reserved_replicas;
use crate::operator::types::{RedisGroup, Spread};
use crate::types::conditions::Reason;

/// The annotation of a StatefulSet with the number of nodes that its Pods were on when one was last evicted. That Pod may
/// not get to a further node, because that is full or the volume can't move. No other Pod is evicted then.
pub(in crate::operator) const TRIED: &str = "vedette.dev/spread-for";

/// Pods that would be lost together.
struct Crowd<'s> {
    node: &'s str,
    pods: Vec<&'s Pod>,
    /// The nodes that have none of them, and could run one.
    free: Vec<&'s str>,
    /// The number of nodes that have a Pod of their StatefulSet.
    used: usize,
}

impl<'s> Crowd<'s> {
    /// Finds a node with at least `least` of these Pods.
    fn find(all: &'s [Pod], least: usize, seen: &'s Observed) -> Option<Self> {
        let mut by_node: BTreeMap<&str, Vec<&Pod>> = BTreeMap::new();
        for pod in all.iter().filter(|pod| !pods::node(pod).is_empty()) {
            by_node.entry(pods::node(pod)).or_default().push(pod);
        }
        let (node, pods) = by_node.iter().find(|(_, pods)| pods.len() >= least.max(2))?;
        let usable = seen.nodes.iter().filter(|node| pods.iter().all(|pod| nodes::admits(node, pod)));
        let names = usable.filter_map(|node| node.metadata.name.as_deref());
        let mut free: Vec<&str> = names.filter(|name| !by_node.contains_key(name)).collect();
        free.sort_unstable();
        Some(Self { node, pods: pods.clone(), free, used: by_node.len() })
    }

    fn of_members(seen: &'s Observed) -> Option<Self> {
        let wanted = seen.fleet_set.as_ref().map_or(0, size);
        Self::find(&seen.members, wanted.max(seen.members.len()) / 2 + 1, seen)
    }

    fn of_instances(group: &RedisGroup, least: usize, seen: &'s Observed) -> Option<Self> {
        Self::find(&seen.pods, least, seen).filter(|_| group.spec.placement.nodes != Spread::Any)
    }
}

fn size(set: &StatefulSet) -> usize {
    set.spec.as_ref().and_then(|spec| usize::try_from(spec.replicas?).ok()).unwrap_or_default()
}

fn tried(set: &StatefulSet) -> Option<&String> {
    set.metadata.annotations.as_ref()?.get(TRIED)
}

/// The next steps for the members of a fleet that the operator created.
pub(in crate::operator) fn of_members(group: &RedisGroup, seen: &Observed) -> Vec<Step> {
    let is_updated = |set: &&StatefulSet| {
        let status =
            set.status.as_ref().filter(|status| status.observed_generation == set.metadata.generation);
        status.is_some_and(|status| status.current_revision == status.update_revision)
    };
    let set = seen.fleet_set.as_ref().filter(is_updated);
    set.map(|set| steps(group, set, &seen.members, Crowd::of_members(seen), None)).unwrap_or_default()
}

/// The next steps for a group whose instances are all in sync. The primary stays.
pub(super) fn of_instances(group: &RedisGroup, seen: &Observed) -> Vec<Step> {
    // The primary would refuse writes while a replica that it needs moves.
    let can_stop_one = group.spec.replicas - 1 > reserved_replicas(&group.spec);
    let set = seen.set.as_ref().filter(|_| can_stop_one);
    set.map(|set| steps(group, set, &seen.pods, Crowd::of_instances(group, 2, seen), seen.primary()))
        .unwrap_or_default()
}

fn steps(
    group: &RedisGroup,
    set: &StatefulSet,
    all: &[Pod],
    crowd: Option<Crowd<'_>>,
    stays: Option<&str>,
) -> Vec<Step> {
    if all.len() != size(set) || !all.iter().all(pods::is_ready) {
        return Vec::new();
    }
    let note = |text| {
        Step::NoteSpreading(
            id(group, "apps/v1", "StatefulSet", set.metadata.name.as_deref().unwrap_or_default()),
            text,
        )
    };
    let Some(crowd) = crowd.filter(|crowd| !crowd.free.is_empty()) else {
        return tried(set).map(|_| note(None)).into_iter().collect();
    };
    let is_worth_trying = tried(set) != Some(&crowd.used.to_string());
    let moving = crowd.pods.iter().rfind(|pod| Some(pods::name(pod)) != stays).filter(|_| is_worth_trying);
    let Some((pod, uid)) = moving.map(|pod| pods::identify(group, pod)) else { return Vec::new() };
    vec![Step::Evict(pod, uid), note(Some(crowd.used.to_string()))]
}

/// The reason and the message while the loss of one node would stop failovers, or take all instances.
pub(in crate::operator) fn warning(group: &RedisGroup, seen: &Observed) -> Option<(Reason, String)> {
    let of_members =
        Crowd::of_members(seen).map(|crowd| (crowd, &seen.fleet_set, "A majority of the vedettes"));
    let all = seen.set.as_ref().map_or(0, size).max(seen.pods.len());
    let each = group
        .shard
        .as_ref()
        .map_or_else(|| "Each instance".to_owned(), |(_, name)| format!("Each instance of '{name}'"));
    let (crowd, set, who) =
        of_members.or_else(|| Some((Crowd::of_instances(group, all, seen)?, &seen.set, &*each)))?;
    let (reason, advice) = match crowd.free.first() {
        None if seen.nodes.is_empty() => (
            Reason::NodesUnknown,
            "The operator may not read nodes. If another one has room, delete one of these Pods".to_owned(),
        ),
        None => (Reason::NoOtherNode, "No other node is usable".to_owned()),
        Some(free) if set.as_ref().and_then(tried) == Some(&crowd.used.to_string()) => (
            Reason::Crowded,
            format!(
                "An evicted Pod came back to a node in use. Make room on the node '{free}', or let its volume move, and delete that Pod"
            ),
        ),
        Some(free) => (
            Reason::Crowded,
            format!(
                "The operator moves a Pod to the node '{free}' when all are ready, unless spec.failover.minReplicas needs it"
            ),
        ),
    };
    Some((
        reason,
        format!("{who} runs on the node '{}', so no failover follows its loss. {advice}", crowd.node),
    ))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::{Value, json};

    use super::*;
    use crate::operator::plan::tests::typed;

    /// Three members on these nodes. The node `c` has this spec.
    fn fleet(places: [&str; 3], third: &Value, tried: Option<String>) -> Observed {
        let ready = json!({"conditions": [{"type": "Ready", "status": "True"}]});
        let member = |(number, node)| {
            typed(
                &json!({"metadata": {"name": format!("vedette-{number}")}, "spec": {"nodeName": node}, "status": ready}),
            )
        };
        let node = |(name, spec)| {
            Arc::new(typed(&json!({"metadata": {"name": name}, "spec": spec, "status": ready})))
        };
        let annotations: BTreeMap<&str, String> = tried.map(|text| (TRIED, text)).into_iter().collect();
        Observed {
            fleet_set: Some(typed(
                &json!({"metadata": {"annotations": annotations}, "spec": {"replicas": 3}, "status": {}}),
            )),
            members: places.into_iter().enumerate().map(member).collect(),
            nodes: [("a", &json!({})), ("b", &json!({})), ("c", third)].map(node).into(),
            ..Observed::default()
        }
    }

    #[test]
    fn a_member_is_evicted_once_each_time_that_a_node_gets_a_majority() {
        let (group, free) = (RedisGroup::default(), json!({}));
        let steps = of_members(&group, &fleet(["a", "a", "b"], &free, None));
        let [Step::Evict(pod, _), Step::NoteSpreading(_, note)] = &steps[..] else { panic!("{steps:?}") };
        assert_eq!(pod.name, "vedette-1");
        let came_back = fleet(["a", "a", "b"], &free, note.clone());
        assert_eq!(of_members(&group, &came_back), []);
        assert!(warning(&group, &came_back).unwrap().1.contains("came back"));
        let spread = fleet(["a", "c", "b"], &free, note.clone());
        assert!(matches!(of_members(&group, &spread)[..], [Step::NoteSpreading(_, None)]));
        assert_eq!(warning(&group, &spread), None);
    }

    #[test]
    fn a_replica_that_shares_a_node_moves_once_although_another_node_has_an_instance() {
        let mut group = RedisGroup::default();
        group.spec.replicas = 3;
        let with = |places, tried| {
            let Observed { fleet_set, members, nodes, .. } = fleet(places, &json!({}), tried);
            Observed { set: fleet_set, pods: members, nodes, ..Observed::default() }
        };
        let steps = of_instances(&group, &with(["a", "a", "b"], None));
        let [Step::Evict(..), Step::NoteSpreading(_, note)] = &steps[..] else { panic!("{steps:?}") };
        let went_to_the_other = with(["a", "b", "b"], note.clone());
        assert_eq!(
            (of_instances(&group, &went_to_the_other), warning(&group, &went_to_the_other)),
            (vec![], None)
        );
    }

    #[test]
    fn no_member_is_evicted_without_a_usable_node_or_while_one_is_missing() {
        let group = RedisGroup::default();
        for spec in
            [json!({"unschedulable": true}), json!({"taints": [{"key": "gpu", "effect": "NoSchedule"}]})]
        {
            let seen = fleet(["a", "a", "b"], &spec, None);
            assert_eq!(
                (of_members(&group, &seen), warning(&group, &seen).unwrap().0),
                (vec![], Reason::NoOtherNode)
            );
        }
        let mut seen = fleet(["a", "a", "b"], &json!({}), None);
        seen.members.pop();
        assert_eq!(of_members(&group, &seen), []);
    }
}
