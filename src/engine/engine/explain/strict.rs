//! Collects the facts about strict mode, and ranks the replicas by its rules.

use std::cmp::Reverse;

use crate::engine::monitor::strict::{named, standing};
use crate::engine::monitor::{lineage, marks};
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::Instance;
use crate::engine::state::strict::{Standing, Why, Wish};
use crate::protocol::info::{Info, portless_replicas};
use crate::types::explanation::{NodeSettings, Obstacle, OtherSetting, Replica, StrictFacts, UncountedNode};
use crate::types::strict::PARKED;
use crate::types::text::with_port;

/// `None` in the default mode. While strict mode is in force, `replicas` get its order and its obstacles.
pub(super) fn facts(group: &Group, replicas: &mut [Replica], cx: &Context<'_>) -> Option<StrictFacts> {
    if !group.is_strict_or_wanted() {
        return None;
    }
    let Standing { uncounted, outside, daemons, refusal, offer, next } = standing(group, cx);
    let shown = |node: &Instance| node.address.shown_with_port(cx.shared.announce_hostnames);
    let named = named(group, cx.shared);
    let by_name = |name: &String| named.iter().find(|(known, ..)| known == name).map(|(.., node)| *node);
    let uncounted: Vec<(String, Why)> =
        uncounted.into_iter().map(|(name, why)| (by_name(&name).map_or(name, shown), why)).collect();
    let outside: Vec<&Instance> = outside.iter().filter_map(by_name).collect();
    let record = group.strict.record.as_ref();
    let mut counting = Vec::new();
    if record.is_some() {
        for replica in replicas.iter_mut() {
            let at = &replica.node.address;
            let is_outside = outside.iter().any(|node| shown(node) == *at).then_some(Why::Restarted);
            let why = uncounted.iter().find(|(node, _)| node == at).map(|(_, why)| *why).or(is_outside);
            counting.extend(why.is_none().then(|| at.clone()));
            replica.obstacle = why.map(|why| obstacle(replica, why));
            replica.preferred = None;
        }
        let next = next.and_then(|name| group.replicas.get(&name)).map(shown);
        replicas.sort_by_key(|replica| {
            let is_next = next.as_ref() == Some(&replica.node.address);
            (replica.obstacle.is_some(), !is_next, Reverse(replica.node.offset))
        });
    }
    let replicas_up = || group.replicas.values().filter(|node| !node.is_down());
    let nodes = || std::iter::once(&group.primary).chain(replicas_up());
    let outside = outside.into_iter().filter(|node| !node.is_down()).map(shown);
    let other = |(address, wish)| OtherSetting {
        address,
        wanted: if let Wish::Wants(replicas) = wish { Some(replicas) } else { None },
        lacks_strict: wish == Wish::Lacks,
    };
    Some(StrictFacts {
        wanted: group.options.strict,
        in_force: record.is_some(),
        replicas: record.map_or(group.options.strict, |record| record.replicas),
        nodes: record.map_or(group.replicas.len() + 1, |record| record.nodes.len()),
        counting,
        uncounted: uncounted
            .into_iter()
            .map(|(node, why)| UncountedNode { node, why: why.text().to_owned() })
            .collect(),
        outside: outside
            .chain(unknown_followers(group, cx))
            .chain(replicas_up().flat_map(|node| chained(group, node, cx)))
            .collect(),
        parked: nodes().filter(|node| is_parked(node)).map(shown).collect(),
        settings: nodes().map(|node| settings(node, shown(node))).collect(),
        daemons: daemons.into_iter().map(other).collect(),
        refusal,
        offer,
        lacks_marks: lacks_marks(group, shown),
        skips_wait: group.options.durability.skips_wait,
    })
}

/// Why a group with append-only files gets no marks.
fn lacks_marks(group: &Group, shown: impl Fn(&Instance) -> String) -> Option<String> {
    group.copies.line.as_ref().filter(|line| line.appends)?;
    if group.options.durability.marks == Some(false) {
        return Some("marks are turned off".to_owned());
    }
    let unfit = marks::unfit_node(group).map(|node| format!("{} has no Lua functions", shown(node)));
    unfit
        .or_else(|| group.marker.refusal.as_ref().map(|error| format!("the primary refuses marks ({error})")))
}

/// The nearest obstacle of the default mode. [`UncountedNode`] has the exact reason.
fn obstacle(replica: &Replica, why: Why) -> Obstacle {
    match (&replica.obstacle, why) {
        (Some(other @ Obstacle::OtherGroup { .. }), _) => other.clone(),
        (_, Why::Silent) if replica.node.down => Obstacle::Down { since: replica.node.last_reply },
        (_, Why::Silent) => Obstacle::Silent,
        (_, Why::Loading) => Obstacle::Synchronizing,
        (_, Why::Restarted | Why::OtherHistory | Why::Emptied | Why::Uncommitted) => Obstacle::LacksData,
    }
}

fn info(node: &Instance) -> Option<Info<'_>> {
    Info::parse(node.data()?.info_text.as_ref()?)
}

fn is_parked(node: &Instance) -> bool {
    info(node).and_then(|info| info.primary).is_some_and(|(host, port)| with_port(host, port) == PARKED)
}

fn settings(node: &Instance, address: String) -> NodeSettings {
    let error = node.data().and_then(|data| data.rules_poll.error.clone());
    let rules = node.data().and_then(|data| data.write_rules).filter(|_| error.is_none());
    NodeSettings {
        address,
        min_replicas: rules.map(|rules| rules.min_replicas.into()),
        max_lag: rules.map(|rules| rules.max_lag.into()),
        backlog_ttl: rules.map(|rules| rules.backlog_ttl),
        error,
    }
}

/// The servers outside the group that replicate from a replica. They confirm its writes once it is promoted.
fn chained(group: &Group, replica: &Instance, cx: &Context<'_>) -> Vec<String> {
    let info = replica.data().and_then(|data| Info::parse(data.info_text.as_ref()?));
    let listed = info.iter().flat_map(|info| &info.replicas);
    let unknown = listed.filter(|it| !lineage::has_node(group, it.host, it.port, &cx.shared.names));
    unknown.map(|it| with_port(it.host, it.port)).collect()
}

/// What the primary counts as replicas, but this daemon doesn't know as nodes of the group.
fn unknown_followers(group: &Group, cx: &Context<'_>) -> Vec<String> {
    let text =
        group.primary.data().and_then(|data| data.info_text.as_ref()).filter(|_| !group.primary.is_down());
    let Some((text, info)) = text.and_then(|text| Some((text, Info::parse(text)?))) else {
        return Vec::new();
    };
    let is_at = |node: &Instance, host, port| cx.shared.names.equals(&node.address, host, port);
    let online = info.replicas.iter().filter(|listed| listed.online);
    let unknown =
        online.filter(|listed| !group.replicas.values().any(|node| is_at(node, listed.host, listed.port)));
    let mut found: Vec<String> = unknown.map(|listed| with_port(listed.host, listed.port)).collect();
    // On Kubernetes a Pod can announce another address than the one at which the daemons reach it.
    let unlisted = group.replicas.values().filter(|node| {
        node.data().is_some_and(|data| data.link_up)
            && !info.replicas.iter().any(|listed| is_at(node, listed.host, listed.port))
    });
    if found.len() <= unlisted.count() {
        found.clear();
    }
    found.extend(portless_replicas(text).map(|host| with_port(host, 0)));
    found
}
