//! Watches a strict group: what the other daemons want, whether a failover would be refused, and whether a claim has
//! work to do. All of this comes from the last INFO replies, so it only decides when a claim begins.

use std::time::Duration;

use super::{lineage, sightings};
use crate::engine::fence::messages::Role;
use crate::engine::fence::node_status;
use crate::engine::state::addresses::{Address, address};
use crate::engine::state::context::{Context, Shared};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::links::Link;
use crate::engine::state::strict::{Standing, Wish};
use crate::engine::strict::choose::{self, Insistence, Target};
use crate::engine::strict::decision;
use crate::engine::strict::node::{self, Node};
use crate::engine::switchover::Order;
use crate::protocol::resp::Reply;
use crate::types::strict::Record;
use crate::types::time::Time;

/// The servers' default for `min-replicas-max-lag`, in seconds.
const DEFAULT_MAX_LAG: u32 = 10;
/// For this time after its last INFO, a node that is down counts as answering.
const ANSWERS_FOR: Duration = Duration::from_millis(1500);
/// Without news from the nodes, work is looked for again after this time.
const CALM: Duration = Duration::from_secs(2);

/// The address in a node's name, or in its report of its primary.
pub(crate) fn address_in(name: &str, shared: &Shared) -> Option<Address> {
    let (host, port) = name.rsplit_once(':')?;
    Some(address(host.trim_start_matches('[').trim_end_matches(']'), port.parse().ok()?, &shared.names))
}

/// A node's name in the record. `None` for a primary whose Pod is gone.
pub(crate) fn name_of(group: &Group, node: &Instance, shared: &Shared) -> Option<String> {
    if let Some(pods) = &group.strict.pods {
        return pods.iter().find(|(_, at)| at.same(&node.address)).map(|(pod, _)| pod.clone());
    }
    let recorded = group.strict.record.iter().flat_map(|record| record.nodes.keys());
    let mut same = recorded.filter(|name| address_in(name, shared).is_some_and(|at| at.same(&node.address)));
    Some(same.next().cloned().unwrap_or_else(|| node.address.shown_with_port(shared.announce_hostnames)))
}

/// The group's data nodes, with their names in the record.
pub(crate) fn named<'g>(group: &'g Group, shared: &Shared) -> Vec<(String, InstanceRef, &'g Instance)> {
    let replicas = group.replicas.values().map(|node| (InstanceRef::Replica(node.name.clone()), node));
    let all = std::iter::once((InstanceRef::Primary, &group.primary)).chain(replicas);
    all.filter_map(|(which, node)| Some((name_of(group, node, shared)?, which, node))).collect()
}

/// Nodes may spell the address of their primary in another way than this daemon does.
pub(crate) fn respell(role: &mut Role, group: &Group, shared: &Shared) {
    let Role::Replica { of } = role else { return };
    let Some(at) = address_in(of, shared) else { return };
    let mut nodes = std::iter::once(&group.primary).chain(group.replicas.values());
    if let Some(node) = nodes.find(|node| node.address.same(&at)) {
        *of = node.address.shown_with_port(shared.announce_hostnames);
    }
}

/// A node without its status.
pub(crate) fn listed(group: &Group, name: String, instance: &Instance, cx: &Context<'_>) -> Node {
    let is_recorded =
        group.strict.record.as_ref().is_some_and(|record| record.has_process(&name, &instance.run_id));
    Node {
        name,
        address: instance.address.shown_with_port(cx.shared.announce_hostnames),
        is_down: instance.is_down(),
        is_foreign: !is_recorded && lineage::other_group(group, instance, cx).is_some(),
        ..Node::default()
    }
    .with_promotions(&group.promoted_by_hand())
}

/// The nodes by their last INFO. With `is_fresh`, only INFO since the last change of the record counts.
pub(super) fn reported(group: &Group, is_fresh: bool, cx: &Context<'_>) -> Vec<Node> {
    let one = |(name, _, instance): (String, InstanceRef, &Instance)| {
        let mut node = listed(group, name, instance, cx);
        let is_connected = cx.shared.links.get(instance.link).is_some_and(Link::is_established)
            && lineage::is_identified(instance, &cx.shared.links);
        // A node that refuses PING, or has the wrong role, is down and still answers INFO.
        let answers = |at| !instance.is_down() || cx.now.since(at) < ANSWERS_FOR;
        let data = instance.data().filter(|data| {
            is_connected
                && data.info_at.is_some_and(|at| answers(at) && (!is_fresh || at > group.strict.changed_at))
        });
        let text = data.and_then(|data| data.info_text.clone());
        if let Some((mut status, mut details)) =
            text.and_then(|text| node_status::parse_all(&Reply::Bulk(text)))
        {
            respell(&mut status.role, group, cx.shared);
            details.mark = data.and_then(|data| data.mark);
            sightings::complete(&mut details, &status, &instance.address, group, cx.now);
            (node.status, node.details) = (Some(status), details);
        }
        node
    };
    named(group, cx.shared).into_iter().map(one).collect()
}

/// The longest time for which the primary may count a replica that it has lost.
pub(crate) fn max_lag(group: &Group) -> Duration {
    let of = |node: &Instance| Some(node.data()?.write_rules?.max_lag);
    let seconds = of(&group.primary).or_else(|| group.replicas.values().filter_map(of).max());
    Duration::from_secs(seconds.unwrap_or(DEFAULT_MAX_LAG).into())
}

/// The node that an administrator has named.
pub(crate) fn target(group: &Group, order: &Order, shared: &Shared) -> Option<Target> {
    let node = order.to.as_ref().map(|to| group.replicas.get(to).unwrap_or(&group.primary))?;
    let insistence = if order.accepts_loss { Insistence::AcceptsLoss } else { Insistence::Requires };
    Some(Target { name: name_of(group, node, shared)?, insistence })
}

/// Why a failover would be refused now. A planned switchover lets its target catch up, so it passes no target.
pub(crate) fn refusal(group: &Group, target: Option<&Target>, cx: &Context<'_>) -> Option<String> {
    let record = group.strict.record.as_ref()?;
    let refusal = decision::choose(record, &reported(group, false, cx), target, false).err()?;
    Some(refusal.text(group.name.as_str(), record))
}

pub(crate) fn standing(group: &Group, cx: &Context<'_>) -> Standing {
    let other = |peer: &Instance| {
        let wish = group.strict.wishes.get(&peer.name).map_or(Wish::Unknown, |asked| asked.wish);
        (wish != Wish::Wants(group.options.strict))
            .then(|| (peer.address.shown_with_port(cx.shared.announce_hostnames), wish))
    };
    let mut standing =
        Standing { daemons: group.peers.values().filter_map(other).collect(), ..Standing::default() };
    let Some(record) = &group.strict.record else { return standing };
    let mut nodes = reported(group, false, cx);
    standing.uncounted = choose::uncounted(record, &nodes);
    let outside = nodes.iter().filter(|node| !record.nodes.contains_key(&node.name));
    standing.outside = outside.map(|node| node.name.clone()).collect();
    nodes.retain(|node| !node.leads(record));
    // Replicas report at different times. Linked ones soon have the same data.
    let newest =
        nodes.iter().filter_map(|node| node.status.as_ref()).filter(|it| it.linked).map(|it| it.offset).max();
    for status in nodes.iter_mut().filter_map(|node| node.status.as_mut()).filter(|status| status.linked) {
        status.offset = newest.unwrap_or(status.offset);
    }
    match choose::choose(record, &nodes, None) {
        Ok(choice) => {
            let chosen = named(group, cx.shared).into_iter().find(|(name, ..)| *name == choice.name);
            standing.next =
                chosen.filter(|(_, which, _)| *which != InstanceRef::Primary).map(|(.., it)| it.name.clone());
        }
        Err(refusal) => {
            standing.refusal = Some(refusal.text(group.name.as_str(), record));
            standing.offer = refusal.offer;
        }
    }
    standing
}

/// What a claim has to do, for the log. `wanted` is the setting that the daemons agree on.
pub(crate) fn work(group: &mut Group, wanted: Option<u32>, cx: &Context<'_>) -> Option<String> {
    // A group is evaluated far more often than its nodes report.
    let nodes = std::iter::once(&group.primary).chain(group.replicas.values());
    let news = nodes.filter_map(|node| node.data()?.info_at).fold(group.strict.changed_at, Time::max);
    if group.strict.calm.is_some_and(|(at, before)| news < at && cx.now < at + CALM && before == wanted) {
        return None;
    }
    let work = find_work(group, wanted, cx);
    group.strict.calm = work.is_none().then_some((cx.now, wanted));
    work
}

fn find_work(group: &Group, wanted: Option<u32>, cx: &Context<'_>) -> Option<String> {
    let nodes = reported(group, true, cx);
    let leader = node::find(&nodes, &name_of(group, &group.primary, cx.shared).unwrap_or_default());
    let follows = |node: &&Node| {
        node.status.as_ref().is_some_and(|status| status.linked)
            && leader.is_some_and(|it| node.follows(&it.address))
    };
    let linked = u32::try_from(nodes.iter().filter(follows).count()).unwrap_or(u32::MAX);
    let in_force = group.strict.record.as_ref().map_or(0, |record| record.replicas);
    match wanted.filter(|wanted| *wanted != in_force) {
        Some(0) => return Some("strict mode is to be turned off".to_owned()),
        Some(wanted) if leader.is_some_and(Node::is_primary) && (wanted < in_force || wanted <= linked) => {
            return Some(format!("strict mode is to be set to {wanted}"));
        }
        Some(_) | None => {}
    }
    let record = group.strict.record.as_ref()?;
    if let Some(node) = decision::promoted_by_hand(&nodes) {
        let is_ready = decision::choose(record, &nodes, None, false).is_ok();
        return is_ready.then(|| format!("'{}' was made a primary by hand", node.name));
    }
    // On Kubernetes a new Pod may have the primary's name.
    let successor =
        node::find(&nodes, &record.primary).filter(|_| leader.is_none() && group.pause.holds(cx.now));
    let leader = leader.filter(|leader| leader.name == record.primary).or(successor)?;
    let status = leader.status.as_ref()?;
    if !leader.leads(record) {
        let may_replace = !group.pause.holds(cx.now) || decision::is_due_in_pause(record, &nodes);
        let is_due = may_replace && choose::choose(record, &nodes, None).is_ok();
        return is_due.then(|| "the recorded primary has restarted, or has lost its role".to_owned());
    }
    if status.replication_id != record.id {
        return Some("the primary has a new replication id".to_owned());
    }
    let others = nodes.iter().filter(|node| node.name != leader.name && !node.is_foreign);
    let problem = others.into_iter().find_map(|node| problem(record, node, leader));
    let is_listed = |name: &&String| node::find(&nodes, name).is_some();
    let gone = record.nodes.keys().find(|name| !is_listed(name));
    let may_shrink = record.needed() > 2 && linked >= record.replicas;
    problem.or_else(|| gone.filter(|_| may_shrink).map(|name| format!("'{name}' has left the group")))
}

fn problem(record: &Record, node: &Node, leader: &Node) -> Option<String> {
    let status = node.status.as_ref().filter(|status| !status.loading)?;
    let what = if !record.nodes.contains_key(&node.name) {
        "is not in the record"
    } else if !node.follows(&leader.address) {
        "doesn't follow the primary"
    } else if status.linked && !node.is_recorded(record) {
        "has a new process"
    } else {
        return None;
    };
    Some(format!("'{}' {what}", node.name))
}
