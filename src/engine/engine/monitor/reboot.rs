//! A primary that restarts within down-after, and the data that it has afterwards.
//!
//! Its replicas reconnect once a second and copy whatever data it has. So a primary that comes back without
//! its data is replaced at once, and one that takes longer than down-after to load its data is not waited
//! for. Both happen only while a replica still has the data of the earlier process.

use std::time::Duration;

use super::{requests, role};
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{DataNode, Instance, InstanceRef};
use crate::protocol::role::Role;
use crate::types::time::Time;

/// The first wait between two attempts to reconnect to a primary.
const FIRST_RETRY: Duration = Duration::from_millis(20);
/// A restarted primary is compared with its replicas for this time after it has loaded its data. Later a
/// replica that could not reach it may still have data that clients have deleted since.
const CHECK_TIME: Duration = Duration::from_secs(10);
/// The wait between two attempts is multiplied by `1 + groups / GROUPS_PER_SHARE`.
const GROUPS_PER_SHARE: usize = 16;

/// Whether a replica has the data of the primary's earlier process, and can replace the primary.
pub(crate) fn holds_data(group: &Group, replica: &Instance) -> bool {
    let present = group.primary.data().and_then(|data| data.history).map(|history| history.id);
    !replica.is_down()
        && replica.data().is_some_and(|data| {
            let earlier = data.history.is_some_and(|history| Some(history.id) != present);
            data.role == Role::Replica && data.priority != 0 && data.was_linked && !data.loading && earlier
        })
}

/// Whether a replica of this group has restarted too, and has read most of what the primary lost from its own files.
/// An append-only file holds no replication history, so only the numbers of keys can be compared.
fn has_read_data_back(group: &Group, replica: &Instance) -> bool {
    let (Some(primary), Some(data)) = (group.primary.data(), replica.data()) else { return false };
    let (Some(present), Some(own)) = (primary.history, data.history) else { return false };
    let is_usable = !replica.is_down() && data.priority != 0 && !data.loading;
    let has_restarted = data.never_linked && !data.linked_run_id.is_empty();
    is_usable && has_restarted && present.keys.saturating_mul(2) < own.keys.min(primary.earlier_keys)
}

/// A replica that has most of the data that the primary lost at its restart.
fn replica_with_lost_data(group: &Group, now: Time) -> Option<&Instance> {
    let data = group.primary.data().filter(|data| data.role == Role::Primary && !data.loading)?;
    data.loaded_at.filter(|at| now <= *at + CHECK_TIME)?;
    let history = data.history.filter(|_| group.duties.compare_data)?;
    let lacks = |held: &DataNode| held.history.is_some_and(|held| history.lacks_most(&held));
    group.replicas.values().find(|replica| {
        holds_data(group, replica) && replica.data().is_some_and(lacks) || has_read_data_back(group, replica)
    })
}

/// Whether the primary came back without its data, while a replica has the data.
pub(crate) fn came_back_empty(group: &Group, now: Time) -> bool {
    replica_with_lost_data(group, now).is_some()
}

/// When a primary that loads its data counts as down. `None` while no replica has the data.
pub(crate) fn loading_deadline(group: &Group) -> Option<Time> {
    let since = group.primary.data()?.loading_since.filter(|_| group.duties.compare_data)?;
    let held = group.replicas.values().any(|replica| holds_data(group, replica));
    held.then(|| since + group.options.down_after)
}

/// Whether only a replica with the data of the primary's earlier process may replace the primary, and this one lacks
/// them.
pub(crate) fn lacks_data_at_stake(group: &Group, replica: &Instance, now: Time) -> bool {
    if came_back_empty(group, now) {
        return !holds_data(group, replica) && !has_read_data_back(group, replica);
    }
    let loads = group.primary.data().is_some_and(|data| data.loading_since.is_some());
    loads && !holds_data(group, replica) && group.replicas.values().any(|other| holds_data(group, other))
}

/// Why a primary that replies counts as down, for the log.
pub(crate) fn reason(group: &Group, cx: &Context<'_>) -> Option<String> {
    let keys = |node: &Instance| node.data().and_then(|data| data.history).map_or(0, |history| history.keys);
    if let Some(replica) = replica_with_lost_data(group, cx.now) {
        return Some(format!(
            "The primary of '{}' was restarted and has {} keys, but its replica '{}' has {}. The primary \
             counts as down, so that it is replaced before its replicas copy the smaller data set",
            group.name,
            keys(&group.primary),
            replica.name,
            keys(replica)
        ));
    }
    loading_deadline(group).filter(|at| *at <= cx.now)?;
    Some(format!(
        "The primary of '{}' has been loading its data for longer than down-after-milliseconds, and a \
         replica has the data. The primary counts as down",
        group.name
    ))
}

/// How long to wait between two attempts to reconnect to a lost primary: it may soon be restarted.
pub(crate) fn pace(group: &Group, cx: &Context<'_>) -> Option<Duration> {
    if !group.duties.compare_data || group.primary.is_down() {
        return None;
    }
    let since = cx.shared.links.get(group.primary.link)?.silent_since()?;
    let shares = u32::try_from(1 + cx.shared.index.len() / GROUPS_PER_SHARE).unwrap_or(u32::MAX);
    Some(role::pace(FIRST_RETRY, since, cx.now).saturating_mul(shares))
}

/// The reply to PING shows whether a node is loading its data.
pub(crate) fn note_loading(group: &mut Group, which: &InstanceRef, text: &str, cx: &mut Context<'_>) {
    let Some(data) = group.get_mut(which).and_then(Instance::data_mut) else { return };
    if text.starts_with("PONG") {
        data.alive_at = Some(cx.now);
        if data.loading_since.take().is_some() {
            requests::ask_info(group, which, cx);
        }
    } else if text.starts_with("LOADING") {
        data.loading_since.get_or_insert(cx.now);
    }
}

/// INFO shows when a restarted process has loaded its data.
pub(crate) fn on_info_reply(group: &mut Group, which: &InstanceRef, now: Time) {
    if let Some(data) = group.get_mut(which).and_then(Instance::data_mut)
        && data.restarted
        && !data.loading
    {
        data.loaded_at.get_or_insert(now);
    }
}

/// Whether the primary was restarted and has less data than a replica that could replace it.
pub(crate) fn primary_lost_data(group: &Group) -> bool {
    let Some(data) = group.primary.data().filter(|data| data.restarted && data.role == Role::Primary) else {
        return false;
    };
    let Some(history) = data.history else { return false };
    let promotable = |replica: &&Instance| {
        !replica.is_down()
            && replica.data().is_some_and(|data| data.role == Role::Replica && data.priority != 0)
    };
    let mut held = group.replicas.values().filter(promotable).filter_map(|replica| replica.data()?.history);
    held.any(|held| history.lacks(&held))
}

/// Whether a connected replica has not answered INFO since that time.
pub(crate) fn info_is_awaited(group: &Group, since: Time, cx: &Context<'_>) -> bool {
    group.replicas.values().any(|replica| {
        let connected = cx.shared.links.get(replica.link).is_some_and(|link| link.command.is_some());
        connected && !replica.is_down() && replica.data().is_some_and(|data| data.info_at < Some(since))
    })
}

/// The primary has answered PONG. Its reboot is over, unless it has lost its data.
pub(crate) fn on_primary_pong(group: &mut Group, cx: &mut Context<'_>) {
    let Some((rebooted_at, asked)) =
        group.primary.data().and_then(|data| Some((data.rebooted_at?, data.info_pending > 0)))
    else {
        return;
    };
    // The replicas' data must be known from after the reboot. Their INFO is awaited for half of the period.
    let early = cx.now < rebooted_at + group.options.reboot_down_after / 2;
    if early && info_is_awaited(group, rebooted_at, cx) {
        return;
    }
    if !primary_lost_data(group) {
        if let Some(data) = group.primary.data_mut() {
            data.rebooted_at = None;
        }
    } else if !asked {
        // INFO shows whether the data are back.
        requests::ask_info(group, &InstanceRef::Primary, cx);
    }
}

/// Whether a replica has copied the data set of a primary that had lost its own.
pub(crate) fn is_emptied(group: &Group, replica: &Instance, primary_lost_data: bool) -> bool {
    let id = |instance: &Instance| instance.data().and_then(|data| data.history).map(|history| history.id);
    primary_lost_data && id(replica).is_some() && id(replica) == id(&group.primary)
}
