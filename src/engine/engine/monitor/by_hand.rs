//! Finds the nodes of a strict group that a person has made primaries, during a pause or an outage.
//!
//! The role alone doesn't show this. An unfinished claim leaves a primary too, and so does a node that doesn't start
//! parked. Their data must not count. The evidence is one of these:
//!
//! - One connection has seen the node as a replica and then as a primary. A claim would have closed that connection.
//! - The node was promoted, and its `min-replicas-to-write` is off. No daemon changes that setting.
//! - The recorded primary has started as a primary with data during a pause, as for a restore.

use std::time::Duration;

use super::strict::named;
use super::{lineage, starved};
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::Instance;
use crate::engine::state::strict::SeenRole;
use crate::protocol::history::repl_id;
use crate::protocol::info::Info;
use crate::protocol::role::Role;
use crate::types::action::Level;
use crate::types::strict::Record;
use crate::types::time::Time;

/// After the outage, the evidence lasts while the node reports at least this often. A node that was cut off
/// may have missed the command that closes its connections.
const LONGEST_GAP: Duration = Duration::from_secs(3);

/// Whether the group lacks a working primary. With Leases no opinions are counted during a pause.
fn is_open(group: &Group, now: Time) -> bool {
    let run_id = &group.primary.run_id;
    let is_other = |record: &Record| {
        record.epoch == group.config_epoch
            && !run_id.is_empty()
            && !record.has_process(&record.primary, run_id)
    };
    group.pause.holds(now) && (group.primary.is_down() || starved::lacks_replicas(group))
        || group.odown_since.is_some()
        || group.primary.data().is_some_and(|data| data.role == Role::Replica)
        || group.strict.record.as_ref().is_some_and(is_other)
}

/// Whether the nodes must report every second.
pub(super) fn is_watched(group: &Group, now: Time) -> bool {
    group.pause.holds(now) || is_open(group, now) || group.strict.roles.values().any(|seen| seen.is_by_hand)
}

pub(crate) fn update(group: &mut Group, cx: &mut Context<'_>) {
    if !group.is_strict() {
        return group.strict.roles.clear();
    }
    // A group is evaluated far more often than its nodes report.
    let news = group.replicas.values().chain([&group.primary]).filter_map(|node| node.data()?.info_at).max();
    let known = group.strict.roles.values().map(|seen| seen.at).max();
    if news <= known && news < Some(cx.now) && !is_watched(group, cx.now) {
        return;
    }
    let earlier = group.promoted_by_hand();
    let mut before = std::mem::take(&mut group.strict.roles);
    let Some(record) = &group.strict.record else { return };
    let roles = named(group, cx.shared).into_iter().filter_map(|(name, _, node)| {
        let last = before.remove(&name);
        let unknown = last.clone().map(|last| SeenRole { is_by_hand: false, ..last });
        let seen = see(group, record, (&name, node), last, cx).or(unknown)?;
        Some((name, seen))
    });
    group.strict.roles = roles.collect();
    let found = group.promoted_by_hand();
    for name in found.kept.iter().filter(|name| found.successor.is_none() && !earlier.kept.contains(name)) {
        let text = format!(
            "'{name}' of '{}' was promoted by hand beside another primary. It is left unchanged, and doesn't count in \
             a failover. Decide with 'vedette promote' whose data count",
            group.name
        );
        cx.log(Level::Warning, Some(group), text);
    }
}

/// `None` until the node has answered INFO on its present connection.
fn see(
    group: &Group,
    record: &Record,
    (name, node): (&str, &Instance),
    last: Option<SeenRole>,
    cx: &Context<'_>,
) -> Option<SeenRole> {
    let data = node.data().filter(|_| lineage::is_identified(node, &cx.shared.links))?;
    let (conn, at) = (cx.shared.links.get(node.link)?.command.as_ref()?.id, data.info_at?);
    let (history, is_primary) = (data.history?, data.role == Role::Primary);
    let last = last.as_ref().filter(|last| last.run_id == node.run_id);
    let epoch = last.filter(|last| is_primary && last.is_primary).map_or(record.epoch, |last| last.epoch);
    let began_in_pause = last.map_or(group.pause.holds(cx.now), |last| last.began_in_pause);
    let was_replica = !is_primary || last.is_some_and(|last| last.conn == conn && last.was_replica);
    let is_recorded = record.has_process(name, &node.run_id);
    // A primary that starts from a snapshot continues a history too, but it has a backlog.
    let has_forked_without_backlog = || {
        let info = data.info_text.as_deref().and_then(Info::parse);
        info.is_some_and(|info| info.fork.is_some() && info.has_backlog == Some(false))
    };
    let was_promoted = || {
        last.is_some_and(|last| last.is_by_hand)
            || if is_recorded {
                history.previous == repl_id(&record.id)
            } else {
                has_forked_without_backlog()
            }
    };
    let is_unguarded = data.refused_writes.is_some_and(|writes| writes.good_replicas.is_none());
    let is_restored =
        name == record.primary && began_in_pause && data.copy.is_none_or(|copy| !copy.is_empty());
    let is_by_hand = is_primary
        && epoch == record.epoch
        && !(name == record.primary && is_recorded)
        && (was_replica || is_unguarded && was_promoted() || is_restored)
        && lineage::other_group(group, node, cx).is_none();
    let stays_open = last.is_some_and(|last| {
        last.was_open && (is_by_hand || last.at == at) && cx.now.since(last.at) <= LONGEST_GAP
    });
    let is_paused = group.pause.holds(cx.now);
    let was_paused = is_paused || last.is_some_and(|last| last.was_paused && (is_by_hand || last.at == at));
    let primary = group.primary.data()?;
    let has_gone_on = |last: &SeenRole| {
        last.is_by_hand
            && was_paused
            && !is_restored
            && primary.info_at >= Some(last.at)
            && !is_open(group, cx.now)
    };
    let is_followed = primary.follows(&node.address, &cx.shared.names);
    let is_apart = is_primary && !is_followed && last.is_some_and(|last| last.is_apart || has_gone_on(last));
    let was_open =
        stays_open || !is_apart && is_open(group, cx.now) && (is_paused || !was_paused || is_restored);
    let run_id = node.run_id.clone();
    Some(SeenRole {
        run_id,
        conn,
        at,
        is_primary,
        epoch,
        began_in_pause,
        was_replica,
        is_by_hand,
        was_open,
        was_paused,
        is_apart,
    })
}
