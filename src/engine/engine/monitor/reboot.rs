//! A primary that restarts within down-after, and the data that it has afterwards.
//!
//! Its replicas reconnect once a second and copy whatever data it has. So a primary that comes back with
//! less is replaced at once, and one that takes longer than down-after to load its data is not waited
//! for. Both need proof that a replica has the data of the earlier process. Without it the primary stays, as with
//! redis-sentinel.

use std::time::Duration;

use super::{requests, role};
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{DataNode, Instance, InstanceRef};
use crate::engine::state::links::Link;
use crate::protocol::copy::{DataCopy, Excess};
use crate::protocol::role::Role;
use crate::types::time::Time;

/// The first wait between two attempts to reconnect to a primary.
const FIRST_RETRY: Duration = Duration::from_millis(20);
/// A restarted primary is compared with its replicas for this time after it has loaded its data. Later a
/// replica that could not reach it may still have data that clients have deleted since.
pub(super) const CHECK_TIME: Duration = Duration::from_secs(10);
/// A linked replica hears from its primary within this time, by the hellos and by INFO's whole seconds.
const LONGEST_SILENCE: Duration = Duration::from_secs(4);
/// INFO reports the end of a link in whole seconds.
const LINK_ROUNDING: Duration = Duration::from_secs(1);
/// The wait between two attempts is multiplied by `1 + groups / GROUPS_PER_SHARE`.
const GROUPS_PER_SHARE: usize = 16;

/// Whether a replica has the data of the primary's earlier process, and can replace the primary.
fn holds_data(group: &Group, replica: &Instance) -> bool {
    let present = group.primary.data().and_then(|data| data.history).map(|history| history.id);
    !replica.is_down()
        && replica.data().is_some_and(|data| {
            let earlier = data.history.is_some_and(|history| Some(history.id) != present);
            data.role == Role::Replica && data.priority != 0 && data.was_linked && !data.loading && earlier
        })
}

/// Whether nothing shows that a replica had lost its primary at that time.
fn was_linked_at(data: &DataNode, time: Option<Time>) -> bool {
    let heard_until = if data.link_up {
        data.primary_contact_at.map(|at| at + LONGEST_SILENCE)
    } else {
        data.info_at.map(|at| at + LINK_ROUNDING - Duration::from_millis(data.link_down_ms))
    };
    heard_until.is_none_or(|until| Some(until) >= time)
}

/// Whether a replica can take over from a primary that loads its data: it was linked until the end, and has all that
/// the earlier process was seen with.
fn has_kept_up(group: &Group, replica: &Instance) -> bool {
    let Some(data) = replica.data().filter(|_| holds_data(group, replica)) else { return false };
    let end = group.copies.of_primary().and_then(|line| line.end());
    was_linked_at(data, group.primary.data().and_then(|data| data.alive_at))
        && data.copy.zip(end).is_some_and(|(own, end)| own.reaches(end))
}

/// The copy of the primary's earlier process, and that of the present one.
fn across_restart(group: &Group) -> Option<(&DataCopy, DataCopy)> {
    let present = group.primary.data().filter(|data| data.role == Role::Primary)?.copy?;
    Some((&group.copies.restart()?.before.copy, present))
}

/// Whether the restarted primary lacks writes, if this replica kept running and shows that.
pub(super) fn lacks_writes(group: &Group, replica: &Instance) -> Option<bool> {
    let (before, primary) = across_restart(group).filter(|_| holds_data(group, replica))?;
    let (own, life) = (replica.copy()?, group.copies.last(&replica.address)?.life);
    let has_all = before.beyond(&own) == Excess::Nothing;
    match own.beyond_on(before, &primary) {
        Excess::Nothing => None,
        // Pings and hellos raise the offset too.
        Excess::Certain(_) if life.quiet_since.is_some_and(|since| primary.reaches(since)) => {
            has_all.then_some(false)
        }
        Excess::Certain(_) => Some(true),
        Excess::Unknown if own.has_later_mark(&primary, before) => Some(true),
        Excess::Unknown => {
            let earlier = group.copies.last(&group.primary.address)?.life.earlier?;
            (earlier.lacks_file && was_linked_at(replica.data()?, group.copies.alive_until)).then_some(true)
        }
    }
}

/// Whether the restarted primary has loaded fewer keys than this replica has, which kept running. Clients may have
/// deleted them, so this is a reason for a report, and none for a failover.
pub(super) fn has_fewer_keys(group: &Group, replica: &Instance) -> bool {
    let life = |node: &Instance| Some(group.copies.last(&node.address)?.life);
    let loaded = life(&group.primary).and_then(|life| life.most_keys);
    holds_data(group, replica)
        && replica.data().is_some_and(|data| was_linked_at(data, group.copies.alive_until))
        && loaded.zip(life(replica)).is_some_and(|(loaded, own)| loaded < own.keys)
}

/// Whether a restarted replica has read files that it kept up to date. One without persistence still has the snapshot of
/// its first synchronization, with keys that were deleted since.
fn has_persisted(group: &Group, replica: &Instance, before: &DataCopy) -> bool {
    let Some(last) = group.copies.last(&replica.address) else { return false };
    let (own, earlier) = (last.evidence.copy, last.life.earlier);
    last.evidence.appends
        || before.beyond(&own) == Excess::Nothing
        || earlier.is_some_and(|it| it.has_saved || own.reaches(it.end) && own.offset() > it.end.offset)
}

/// Whether a replica has writes that the primary has lost at its restart, and can replace it. A replica that has
/// restarted too replaces only a primary without data, and so does any replica after a pause: people restore backups
/// that way.
fn has_lost_writes(group: &Group, replica: &Instance) -> bool {
    let (Some((before, primary)), Some(data)) = (across_restart(group), replica.data()) else { return false };
    if before.beyond(&primary) == Excess::Nothing {
        return false;
    }
    if !primary.has_known_start() || primary.is_related(before) {
        let is_intended = group.copies.restart().is_some_and(|restart| restart.is_intended);
        return !is_intended && lacks_writes(group, replica) == Some(true);
    }
    let has_restarted = data.never_linked && !data.linked_run_id.is_empty() && data.priority != 0;
    let counts = holds_data(group, replica)
        || has_restarted && !replica.is_down() && has_persisted(group, replica, before);
    counts && data.copy.is_some_and(|own| own.beyond_on(before, &primary).is_certain())
}

/// A replica for which the restarted primary is replaced.
fn replica_with_lost_writes(group: &Group, now: Time) -> Option<&Instance> {
    group.copies.restart().filter(|restart| now < restart.since + CHECK_TIME && group.duties.compare_data)?;
    group.replicas.values().find(|replica| has_lost_writes(group, replica))
}

/// Whether the primary has just come back without writes that a replica has.
pub(crate) fn came_back_with_less(group: &Group, now: Time) -> bool {
    replica_with_lost_writes(group, now).is_some()
}

/// The copy that a new primary should continue: the primary's, unless it has lost writes that a replica has.
pub(crate) fn line(group: &Group) -> Option<DataCopy> {
    let restart = group.copies.restart().filter(|_| primary_lost_data(group));
    restart.map(|restart| restart.before.copy).or(group.copies.of_primary())
}

/// When a primary that loads its data counts as down. `None` while no replica has the data.
pub(crate) fn loading_deadline(group: &Group) -> Option<Time> {
    let since = group.primary.data()?.loading_since.filter(|_| group.duties.compare_data)?;
    let held = group.replicas.values().any(|replica| has_kept_up(group, replica));
    held.then(|| since + group.options.down_after)
}

/// Whether only a replica with the data of the primary's earlier process may replace the primary, and this one lacks
/// them.
pub(crate) fn lacks_data_at_stake(group: &Group, replica: &Instance) -> bool {
    if primary_lost_data(group) {
        return !has_lost_writes(group, replica);
    }
    let loads = group.primary.data().is_some_and(|data| data.loading_since.is_some());
    loads && !has_kept_up(group, replica) && group.replicas.values().any(|other| has_kept_up(group, other))
}

/// Why a primary that replies counts as down, for the log.
pub(crate) fn reason(group: &Group, cx: &Context<'_>) -> Option<String> {
    if let Some(replica) = replica_with_lost_writes(group, cx.now) {
        return Some(format!(
            "The primary of '{}' has restarted without writes that its replica '{}' has. The primary counts as \
             down, so that it is replaced before its replicas copy it",
            group.name, replica.name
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
    Some(role::pace(FIRST_RETRY, since, cx.now).saturating_mul(shares(cx)))
}

/// How often a primary that loads its data is sent PING. It accepts writes when it has finished, and they are lost if it
/// is then replaced.
pub(super) fn loading_pace(group: &Group, cx: &Context<'_>) -> Option<Duration> {
    group.primary.data()?.loading_since.filter(|_| group.duties.compare_data)?;
    let is_held = group.replicas.values().any(|replica| holds_data(group, replica));
    is_held.then(|| FIRST_RETRY.saturating_mul(shares(cx)))
}

fn shares(cx: &Context<'_>) -> u32 {
    u32::try_from(1 + cx.shared.index.len() / GROUPS_PER_SHARE).unwrap_or(u32::MAX)
}

/// The reply to PING shows whether a node is loading its data.
pub(crate) fn note_loading(group: &mut Group, which: &InstanceRef, text: &str, cx: &mut Context<'_>) {
    let Some(data) = group.get_mut(which).and_then(Instance::data_mut) else { return };
    if text.starts_with("PONG") {
        data.alive_at = Some(cx.now);
        if data.loading_since.take().is_some() {
            requests::ask_info(group, which, cx);
        }
        if *which == InstanceRef::Primary {
            note_outlived(group, cx);
        }
    } else if text.starts_with("LOADING") {
        // The next PING may be due earlier now.
        if data.loading_since.is_none() {
            data.loading_since = Some(cx.now);
            cx.shared.marked.insert(group.id);
        }
    }
}

/// The primary has answered, so it may take writes that absent replicas miss.
pub(super) fn note_outlived(group: &mut Group, cx: &Context<'_>) {
    for node in group.replicas.values_mut() {
        let is_connected = cx.shared.links.get(node.link).is_some_and(Link::is_established);
        let Some(data) = node.data_mut() else { continue };
        let is_silent = data.alive_at.is_none_or(|at| cx.now.since(at) > cx.shared.periods.ping_period() * 2);
        data.was_outlived |= !is_connected || is_silent || !data.link_up;
    }
}

/// Whether the primary has restarted, and lacks writes of a replica that could replace it.
pub(crate) fn primary_lost_data(group: &Group) -> bool {
    group.copies.restart().is_some() && group.replicas.values().any(|replica| has_lost_writes(group, replica))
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
    let is_loading = group.primary.data().is_some_and(|data| data.loading);
    if !is_loading && !primary_lost_data(group) {
        if let Some(data) = group.primary.data_mut() {
            data.rebooted_at = None;
        }
    } else if !asked {
        // INFO shows whether the data are back.
        requests::ask_info(group, &InstanceRef::Primary, cx);
    }
}
