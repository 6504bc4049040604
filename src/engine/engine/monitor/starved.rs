//! The primary of a strict group that refuses all writes because it has lost its replicas. This notes since when
//! the daemon reaches enough of them for a primary that accepts writes. Rule 7 of the policy acts on that.

use super::strict::reported;
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::strict::decision;
use crate::engine::strict::node::Node;
use crate::protocol::info::Info;
use crate::protocol::role::Role;

/// The primary's `min-replicas-to-write`.
fn needed(group: &Group) -> usize {
    let rules = group.primary.data().and_then(|data| data.write_rules);
    rules.and_then(|rules| usize::try_from(rules.min_replicas).ok()).unwrap_or(1)
}

/// Whether the primary refuses writes for lack of replicas.
pub(super) fn lacks_replicas(group: &Group) -> bool {
    let data = group.primary.data().filter(|data| data.role == Role::Primary);
    data.and_then(|data| data.refused_writes?.good_replicas).is_some_and(|good| good < needed(group))
}

pub(crate) fn update(group: &mut Group, cx: &Context<'_>) {
    group.strict.starved = starved_epoch(group, cx)
        .map(|epoch| group.strict.starved.filter(|(before, _)| *before == epoch).unwrap_or((epoch, cx.now)));
}

fn starved_epoch(group: &Group, cx: &Context<'_>) -> Option<u64> {
    let record = group.strict.record.as_ref().filter(|_| lacks_replicas(group))?;
    let info = Info::parse(group.primary.data()?.info_text.as_ref()?)?;
    let mut nodes = reported(group, false, cx);
    let primary = nodes.iter().find(|node| node.leads(record))?.address.clone();
    // Replicas that have never reached this primary don't count. So nodes that are all cut from each other cause one
    // failover, and no more.
    nodes.retain(|node: &Node| {
        node.follows(&primary)
            && node.is_recorded(record)
            && node.status.as_ref().is_some_and(|status| status.replication_id == record.id && !status.busy)
    });
    let is_copying = info.replicas.iter().any(|replica| !replica.online);
    (!is_copying && nodes.len() > needed(group) && decision::is_safe(record, &nodes)).then_some(record.epoch)
}
