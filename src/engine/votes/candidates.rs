//! The replicas as candidates for the next primary.

use std::time::Duration;

use crate::engine::monitor::{lineage, reboot};
use crate::engine::select::{Candidate, best};
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::switchover::Order;
use crate::protocol::role::Role;
use crate::types::explanation::Obstacle;

/// Maximum age of a candidate's last reply, in PING periods. While the primary is down, it also limits the
/// age of the candidate's INFO.
pub(crate) const PING_VALIDITY: u32 = 5;

/// A candidate's INFO may be this many INFO periods old while the primary is up.
pub(crate) const INFO_VALIDITY: u32 = 3;

/// A candidate may have been disconnected from the primary for this many times down-after, plus the time for
/// which the primary is down.
pub(crate) const LINK_DOWN_FACTOR: u32 = 10;

/// Replicas whose links broke within this time, in ms, lost the primary together. INFO reports whole seconds.
const SAME_CUT: u64 = 2_000;

/// The longest time for which a candidate may have been disconnected from the primary.
fn max_link_down(group: &Group, cx: &Context<'_>) -> Duration {
    // If the primary was demoted, its replicas lost it when its role changed, and not only when it was marked
    // as down.
    let demoted = group.primary.data().filter(|data| data.role == Role::Replica).map(|data| data.role_at);
    let gone = group.primary.down_since.map(|since| demoted.map_or(since, |at| since.min(at)));
    let down_for = gone.map_or(Duration::ZERO, |since| cx.now.since(since));
    group.options.down_after.saturating_mul(LINK_DOWN_FACTOR).saturating_add(down_for)
}

/// Whether a replica that was disconnected for too long may still be used as a last resort. `None` if it was
/// not disconnected for too long. The primary may have died while this daemon was not running. But if this
/// daemon has seen the primary alive since the link broke, the replica lacks writes and is never used.
fn last_resort(group: &Group, replica: &Instance, cx: &Context<'_>) -> Option<bool> {
    let data = replica.data()?;
    let link_down = Duration::from_millis(data.link_down_ms);
    if link_down <= max_link_down(group, cx) {
        return None;
    }
    // INFO rounds down to whole seconds.
    let broke_at = data.info_at? - link_down - Duration::from_secs(1);
    Some(group.primary.data()?.alive_at.is_none_or(|alive_at| alive_at < broke_at))
}

/// The warning about lost writes if this replica is a last resort. `None` for other replicas.
pub(crate) fn possible_loss(group: &Group, which: &InstanceRef, cx: &Context<'_>) -> Option<String> {
    let replica = group.get(which)?;
    last_resort(group, replica, cx)?;
    Some(format!(
        "Replica '{}' of '{}' is promoted although it had no link to the primary for {} s: no other replica \
         is usable. Writes that the primary took in that time are lost",
        replica.name,
        group.name,
        replica.data()?.link_down_ms / 1000
    ))
}

/// How long a last resort may have been disconnected, in ms. Only the replicas that lost the primary last are
/// used. `None` while any replica is up and within the normal limit, even if it can't be promoted at this
/// moment.
fn last_resort_limit(group: &Group, cx: &Context<'_>) -> Option<u64> {
    let at_stake = reboot::is_data_at_stake(group, cx.now);
    let mut limit: Option<u64> = None;
    for replica in group.replicas.values().filter(|replica| !replica.is_down()) {
        let Some(data) = replica.data().filter(|data| data.role == Role::Replica && data.info_at.is_some())
        else {
            continue;
        };
        let lacks_data = at_stake && !reboot::holds_data(group, replica);
        if data.priority == 0 || lacks_data || lineage::other_group(group, replica, cx).is_some() {
            continue;
        }
        // Returns `None` if this replica is better than any last resort.
        let is_allowed = last_resort(group, replica, cx)?;
        if is_allowed {
            let time = data.link_down_ms + SAME_CUT;
            limit = Some(limit.map_or(time, |least| least.min(time)));
        }
    }
    limit
}

/// Why a replica can't be promoted, apart from its priority. `resort` is how long a last resort may have been
/// disconnected, in ms.
fn obstacle(group: &Group, replica: &Instance, resort: Option<u64>, cx: &Context<'_>) -> Option<Obstacle> {
    let periods = &cx.shared.periods;
    let ping_validity = periods.ping_period() * PING_VALIDITY;
    let info_validity =
        if group.primary.is_down() { ping_validity } else { periods.info_period() * INFO_VALIDITY };
    let (Some(data), Some(link)) = (replica.data(), cx.shared.links.get(replica.link)) else {
        return Some(Obstacle::Disconnected);
    };
    if replica.is_down() {
        return Some(Obstacle::Down { since: link.was_ok.then(|| link.ok_at.as_millis()) });
    }
    if link.disconnected() {
        return Some(Obstacle::Disconnected);
    }
    let is_old = |at| cx.now.since(at) > info_validity;
    if cx.now.since(link.ok_at) > ping_validity || data.info_at.is_none_or(is_old) {
        return Some(Obstacle::Silent);
    }
    let too_long = |allowed: bool| !allowed || resort.is_none_or(|limit| data.link_down_ms > limit);
    if last_resort(group, replica, cx).is_some_and(too_long) {
        let allowed = group.options.down_after.saturating_mul(LINK_DOWN_FACTOR);
        let down_for = max_link_down(group, cx).saturating_sub(allowed);
        return Some(Obstacle::LinkBroken {
            before_ms: data.link_down_ms.saturating_sub(millis(down_for)),
            allowed_ms: millis(allowed),
        });
    }
    if reboot::is_data_at_stake(group, cx.now) && !reboot::holds_data(group, replica) {
        return Some(Obstacle::LacksData);
    }
    lineage::other_group(group, replica, cx).map(|because| Obstacle::OtherGroup { because })
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// All replicas as candidates, each with what prevents its promotion.
fn candidates(group: &Group, resort: Option<u64>, cx: &Context<'_>) -> Vec<(Candidate, Option<Obstacle>)> {
    let demoted_primary = group.primary.data().filter(|data| data.role == Role::Replica && data.link_up);
    let followed = |replica: &Instance| {
        demoted_primary.is_some_and(|data| {
            let host = data.primary_host.as_deref().unwrap_or_default();
            cx.shared.names.equals(&replica.address, host, data.primary_port)
        })
    };
    let primary_lost_data = reboot::primary_lost_data(group);
    let candidate = |replica: &Instance| {
        let obstacle = obstacle(group, replica, resort, cx);
        let candidate = Candidate {
            name: replica.name.clone(),
            run_id: replica.run_id.clone(),
            emptied: reboot::is_emptied(group, replica, primary_lost_data),
            stray: replica.data().is_some_and(|data| data.role == Role::Primary),
            followed: followed(replica),
            priority: replica.data().map_or(0, |data| data.priority),
            offset: replica.data().map_or(0, |data| data.offset),
            is_excluded: obstacle.is_some(),
        };
        (candidate, obstacle)
    };
    group.replicas.values().map(candidate).collect()
}

/// All replicas in the order in which they would be promoted if the primary failed, with what prevents the
/// promotion of each. Those that can't be promoted come last.
pub(crate) fn ranking(group: &Group, cx: &Context<'_>) -> Vec<(Candidate, Option<Obstacle>)> {
    let mut all = candidates(group, None, cx);
    if !all.iter().any(|(candidate, _)| candidate.is_eligible())
        && let Some(limit) = last_resort_limit(group, cx)
    {
        all = candidates(group, Some(limit), cx);
    }
    all.sort_by_cached_key(|(candidate, _)| (!candidate.is_eligible(), candidate.rank()));
    all
}

/// The replica to promote. For a planned switchover it must be linked to the primary.
pub(crate) fn choose(group: &Group, planned: bool, cx: &Context<'_>) -> Option<String> {
    let choose = |resort: Option<u64>| {
        let all = candidates(group, resort, cx).into_iter();
        let mut candidates: Vec<Candidate> = all.map(|(candidate, _)| candidate).collect();
        if planned {
            for candidate in &mut candidates {
                candidate.is_excluded |= candidate.stray || !is_linked(group, candidate);
            }
        }
        best(&candidates).map(|candidate| candidate.name.clone())
    };
    choose(None).or_else(|| choose(Some(last_resort_limit(group, cx)?)))
}

/// The replica that SENTINEL FAILOVER names, if it can be promoted, or the best one if it names none.
pub(crate) fn choose_requested(
    group: &Group,
    order: &Order,
    planned: bool,
    cx: &Context<'_>,
) -> Option<String> {
    let Some(to) = &order.to else { return choose(group, planned, cx) };
    let (candidate, obstacle) =
        ranking(group, cx).into_iter().find(|(candidate, _)| candidate.name == *to)?;
    let is_usable = candidate.is_eligible()
        || order.accepts_loss && obstacle.as_ref().is_none_or(Obstacle::costs_only_writes);
    let can_hand_over = !planned || !candidate.stray && is_linked(group, &candidate);
    (is_usable && can_hand_over).then_some(candidate.name)
}

fn is_linked(group: &Group, candidate: &Candidate) -> bool {
    group.replicas.get(&candidate.name).and_then(Instance::data).is_some_and(|data| data.link_up)
}
