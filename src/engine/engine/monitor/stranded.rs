//! A group in the default mode whose running nodes are all replicas: they are parked, or follow each other. Its primary
//! runs too, so waiting changes nothing.

use std::time::Duration;

use super::{holdings, lineage};
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{DataNode, Instance, InstanceRef};
use crate::protocol::copy::{Excess, Relation};
use crate::protocol::role::Role;
use crate::types::strict::PARKED;
use crate::types::text::with_port;
use crate::types::time::Time;

/// A switchover passes through this state, and ends within this time.
const WAIT: Duration = Duration::from_secs(8);

pub(crate) fn is_parked(data: &DataNode) -> bool {
    data.role == Role::Replica
        && data.primary_host.as_deref().is_some_and(|host| with_port(host, data.primary_port) == PARKED)
}

/// When the primary counts as down for this reason.
pub(super) fn deadline(group: &Group, cx: &Context<'_>) -> Option<Time> {
    end_of_wait(group, &group.primary, cx)
}

/// `None` unless the group is stranded.
fn end_of_wait(group: &Group, home: &Instance, cx: &Context<'_>) -> Option<Time> {
    let own = home.data().filter(|data| data.role == Role::Replica && !group.is_strict())?;
    let waits = |node: &Instance| {
        let data = node.data().filter(|data| data.role == Role::Replica && !data.loading);
        data.filter(|_| lineage::is_identified(node, &cx.shared.links)).is_some_and(|data| {
            let host = data.primary_host.as_deref().unwrap_or_default();
            let is_followed =
                |other: &Instance| cx.shared.names.equals(&other.address, host, data.primary_port);
            // A node that only this daemon can't reach may be a working primary.
            let is_served =
                data.link_up && group.replicas.values().any(|other| other.is_down() && is_followed(other));
            is_parked(data)
                || !is_served && lineage::has_node(group, host, data.primary_port, &cx.shared.names)
        })
    };
    let silent_since = cx.shared.links.get(home.link)?.silent_since();
    let answers = silent_since.is_none_or(|since| cx.now < since + group.options.down_after);
    (answers && waits(home) && group.replicas.values().all(|node| node.is_down() || waits(node)))
        .then(|| own.role_at + WAIT)
}

/// Sets [`Group::stranded`]. `home` is the primary, or the Pod that has taken its name.
pub(crate) fn update(group: &mut Group, home: &InstanceRef, cx: &mut Context<'_>) {
    group.stranded = choose(group, home, cx);
}

/// The primary gets its role back, unless a replica has more data.
fn choose(group: &Group, which: &InstanceRef, cx: &mut Context<'_>) -> Option<InstanceRef> {
    let home = group.get(which)?;
    end_of_wait(group, home, cx).filter(|end| cx.due(*end, "nodes without a primary"))?;
    let (own, line) = (home.copy()?, group.copies.of_primary());
    let up = || group.replicas.values().filter(|node| !node.is_down());
    let has_kept_running = up().filter_map(Instance::data).any(|data| !data.never_linked);
    let is_complete =
        line.is_some_and(|line| own.descends_from(&line) && line.beyond(&own) == Excess::Nothing);
    // A node that is down may have the only recent data.
    let is_silent = |node: &Instance| !lineage::is_identified(node, &cx.shared.links);
    let is_any_away = up().count() < group.replicas.len() || group.former.values().any(is_silent);
    if !has_kept_running && !is_complete && is_any_away {
        let may_end = !(own.is_empty() && group.pause.holds(cx.now));
        holdings::end_of_wait(group).filter(|end| may_end && cx.due(*end, "nodes that are down"))?;
    }
    let rank = |node: &Instance| {
        let (data, copy) = node.data().zip(node.copy())?;
        let line = line.unwrap_or_default();
        let has_more =
            copy.beyond_on(&line, &own).is_certain() || copy.compare_on(&line, &own) == Relation::Contains;
        has_more.then_some((data.priority != 0, !data.never_linked, copy.offset()))
    };
    let best = up().filter_map(|node| Some((rank(node)?, &node.name))).max();
    let Some(((may_be_promoted, ..), name)) = best else { return Some(which.clone()) };
    // For a restore, people pause the group and stop all its nodes.
    let may_be_restored = group.pause.holds(cx.now) && !own.is_empty() && !has_kept_running;
    (may_be_promoted && !may_be_restored).then(|| InstanceRef::Replica(name.clone()))
}
