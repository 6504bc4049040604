//! Spreads the primaries of a Redis Cluster over the nodes.
//!
//! Each failover, drain and update moves roles, so primaries gather on one node. If that node has half of them and fails, no
//! election is possible, and all shards refuse their clients.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::operator::plan::observed::pods;
use crate::operator::plan::observed::set::Set;
use crate::operator::types::Spread;

/// A shard with slots.
pub(in crate::operator) struct Place<'s> {
    /// The name of its primary's Pod.
    primary: &'s str,
    /// The node of that Pod.
    node: &'s str,
    /// The nodes of its replicas.
    others: Vec<&'s str>,
}

/// The places of all shards. `None` unless each has one primary with slots, and all its other instances are in sync.
pub(in crate::operator) fn places<'s>(shards: &'s [Set<'_>]) -> Option<Vec<Place<'s>>> {
    let of_shard = |shard: &'s Set<'_>| {
        let (mut primaries, mut others) = (Vec::new(), Vec::new());
        for pod in &shard.seen.pods {
            let works = pods::is_ready(pod) && !pods::hands_over(pod);
            let report = shard.seen.servers.report(pods::name(pod)).filter(|_| works)?;
            if report.is_linked {
                others.push(pods::node(pod));
            } else {
                report.cluster.as_ref()?.nodes.myself().filter(|own| !own.slots.is_empty())?;
                primaries.push(pod);
            }
        }
        let [primary] = primaries[..] else { return None };
        let place = Place { primary: pods::name(primary), node: pods::node(primary), others };
        (shard.group.spec.placement.nodes != Spread::Any).then_some(place)
    };
    shards.iter().map(of_shard).collect()
}

fn load(places: &[Place<'_>], node: &str) -> usize {
    places.iter().filter(|place| place.node == node).count()
}

/// A node whose loss would leave no majority of the primaries.
fn crowded<'s>(places: &[Place<'s>]) -> Option<&'s str> {
    let mut loads = BTreeMap::<&str, usize>::new();
    places.iter().for_each(|place| *loads.entry(place.node).or_default() += 1);
    loads
        .into_iter()
        .filter(|(_, load)| load * 2 >= places.len())
        .max_by_key(|(_, load)| *load)
        .map(|(node, _)| node)
}

/// The primary that hands over next. Its node may first have to make room for one of the crowded node.
pub(super) fn to_hand_over<'s>(places: &[Place<'s>]) -> Option<&'s str> {
    let first = crowded(places)?;
    let most = load(places, first);
    let (mut reached, mut nodes) = (BTreeSet::from([first]), VecDeque::from([first]));
    while let Some(node) = nodes.pop_front() {
        for place in places.iter().filter(|place| place.node == node) {
            if place.others.iter().any(|other| load(places, other) + 2 <= most) {
                return Some(place.primary);
            }
            nodes.extend(place.others.iter().filter(|other| reached.insert(other)));
        }
    }
    None
}

/// Says which node has too many primaries.
pub(in crate::operator) fn warning(places: &[Place<'_>]) -> Option<String> {
    let node = crowded(places)?;
    Some(format!(
        "The node '{node}' runs {} of {} primaries. After its loss no election is possible, and all shards refuse clients \
         until the operator promotes replicas. Three nodes with replicas allow an even spread",
        load(places, node),
        places.len()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each shard is the node of its primary, and that of its replica. Returns them when no primary hands over any more.
    fn at_rest(mut shards: Vec<[&'static str; 2]>) -> (Vec<&'static str>, bool) {
        const NAMES: [&str; 4] = ["0", "1", "2", "3"];
        for _ in 0..5 {
            let place = |(primary, [node, other]): (&'static str, &[&'static str; 2])| Place {
                primary,
                node,
                others: vec![other],
            };
            let places: Vec<Place<'_>> = NAMES.into_iter().zip(&shards).map(place).collect();
            match to_hand_over(&places) {
                Some(name) => shards[name.parse::<usize>().unwrap()].reverse(),
                None => return (shards.iter().map(|[node, _]| *node).collect(), warning(&places).is_some()),
            }
        }
        panic!("the roles move for ever: {shards:?}");
    }

    #[test]
    fn a_crowded_node_hands_over_also_through_another_one() {
        assert_eq!(at_rest(vec![["a", "b"], ["a", "b"], ["b", "c"]]), (vec!["b", "a", "c"], false));
        assert_eq!(at_rest(vec![["a", "b"], ["a", "c"], ["a", "b"]]), (vec!["b", "c", "a"], false));
    }

    #[test]
    fn no_role_moves_if_that_would_not_help() {
        assert_eq!(at_rest(vec![["a", "b"], ["b", "c"], ["c", "a"]]), (vec!["a", "b", "c"], false));
        assert_eq!(at_rest(vec![["a", "b"], ["a", "b"], ["b", "a"]]), (vec!["a", "a", "b"], true));
        assert_eq!(
            at_rest(vec![["a", "b"], ["a", "c"], ["b", "c"], ["c", "a"]]),
            (vec!["a", "a", "b", "c"], true)
        );
    }
}
