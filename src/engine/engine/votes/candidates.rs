//! The replicas as candidates for the next primary.

use std::cmp::Reverse;
use std::time::Duration;

use crate::engine::monitor::holdings::{self, Known, SENTINELS_DELAY};
use crate::engine::monitor::rescue::{self, Ranked};
use crate::engine::monitor::{changes, lineage, reboot, role, stand_in};
use crate::engine::select::{Candidate, Holding, Origin, Standing};
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::links::Link;
use crate::engine::switchover::Order;
use crate::protocol::copy::DataCopy;
use crate::protocol::role::Role;
use crate::types::explanation::Obstacle;
use crate::types::time::Time;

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

/// A replica that has refused SLAVEOF is the last choice for this time.
const REFUSAL_COUNTS_FOR: Duration = Duration::from_secs(60);

/// How much of the data a candidate must hold.
struct DataRule {
    known: Known,
    least: Holding,
    /// The primary is awaited rather than a replica that came back late with old files.
    awaits_primary: bool,
}

impl DataRule {
    /// A replica that may lack writes is a candidate only while the primary is down, and no complete one is up. An empty
    /// one must also wait for the primary, and must be copied by no replica with data.
    fn new(group: &Group, accepts_loss: bool, cx: &Context<'_>) -> Self {
        let is_own = |replica: &Instance| lineage::other_group(group, replica, cx).is_none();
        let known = Known::of(group, is_own);
        // A primary that came back without its data has nothing to wait for.
        let has_waited = accepts_loss
            || reboot::primary_lost_data(group)
            || holdings::end_of_wait(group).is_some_and(|end| end <= cx.now);
        let has_reported = |replica: &Instance| replica.data().is_some_and(|data| data.info_at.is_some());
        let up = group.replicas.values().filter(|replica| !replica.is_down() && has_reported(replica));
        let up = up.filter(|replica| is_own(replica) && !reboot::lacks_data_at_stake(group, replica));
        let is_complete = |replica: &Instance| {
            known.holding(replica) == Holding::All
                && replica.data().is_some_and(|data| data.priority != 0)
                && last_resort(group, replica, cx) != Some(false)
        };
        let least = if !known.may_have_data()
            || has_waited && up.clone().all(|replica| known.holding(replica) == Holding::Nothing)
        {
            Holding::Nothing
        } else if !has_waited && !group.primary.is_down() || up.clone().any(is_complete) {
            Holding::All
        } else {
            Holding::Part
        };
        let awaits_primary = least != Holding::Nothing
            && !has_waited
            && holdings::sentinels_next_attempt(group).is_none_or(|at| cx.now < at);
        Self { known, least, awaits_primary }
    }

    /// The rule for SENTINEL FAILOVER. It ends the wait, but only ACCEPT-LOSS lets an empty replica erase the primary.
    fn requested(group: &Group, order: &Order, cx: &Context<'_>) -> Self {
        let rule = Self::new(group, order.accepts_loss || group.primary.is_down(), cx);
        if rule.least == Holding::Nothing { Self::new(group, order.accepts_loss, cx) } else { rule }
    }

    fn excludes(&self, group: &Group, replica: &Instance) -> bool {
        // redis-sentinel might have found no replica, and a primary that returns before its next attempt keeps its data.
        let noticed_at = replica.last_up_at.map(|at| at + SENTINELS_DELAY.min(group.options.down_after));
        let is_late = group.primary.is_down() && noticed_at > group.primary.down_since;
        let is_loading = replica.data().is_some_and(|data| data.loading);
        let lacks_data = self.known.holding(replica) > self.least
            || is_loading && self.least != Holding::Nothing
            || self.awaits_primary && is_late && self.known.may_be_outdated(replica)
            || reboot::lacks_data_at_stake(group, replica);
        lacks_data && stand_in::find(group).is_none_or(|node| node.name != replica.name)
    }
}

/// When a replica that lacks data may be promoted, if that is what the failover waits for.
pub(crate) fn awaited_end(group: &Group, cx: &Context<'_>) -> Option<Time> {
    let end = holdings::end_of_wait(group).filter(|end| cx.now < *end)?;
    let order = Order { accepts_loss: true, ..Order::default() };
    if choose(group, false, cx).is_some() || choose_requested(group, &order, false, cx).is_none() {
        return None;
    }
    // The wait for a replica that has only returned late can be shorter.
    let later = DataRule { awaits_primary: false, ..DataRule::new(group, false, cx) };
    let is_only_late = choose_by(group, &Order::default(), false, &later, cx).is_some();
    Some(if is_only_late { end.min(holdings::sentinels_next_attempt(group)?) } else { end })
}

/// The longest time for which a candidate may have been disconnected from the primary.
fn max_link_down(group: &Group, cx: &Context<'_>) -> Duration {
    // If the primary was demoted, its replicas lost it when its role changed, and not only when it was marked
    // as down.
    let demoted = group.primary.data().filter(|data| data.role == Role::Replica).map(|data| data.role_at);
    // In TILT it is marked as down only long after its down-after is over.
    let silent_since = cx.shared.links.get(group.primary.link).and_then(Link::silent_since);
    let overdue = silent_since.map(|since| since + group.options.down_after);
    let gone =
        group.primary.down_since.map(|since| demoted.into_iter().chain(overdue).fold(since, Time::min));
    let down_for = gone.map_or(Duration::ZERO, |since| cx.now.since(since));
    group.options.down_after.saturating_mul(LINK_DOWN_FACTOR).saturating_add(down_for)
}

/// Whether a replica that was disconnected for too long may still be used as a last resort. `None` if it was
/// not disconnected for too long. The primary may have died while this daemon was not running. But if this
/// daemon has seen the primary alive for too long after the link broke, the replica lacks writes and is never used.
fn last_resort(group: &Group, replica: &Instance, cx: &Context<'_>) -> Option<bool> {
    let data = replica.data()?;
    let link_down = Duration::from_millis(data.link_down_ms);
    // However old its data are, they may be newer than those of a restarted primary.
    if link_down <= max_link_down(group, cx) || reboot::primary_lost_data(group) {
        return None;
    }
    // INFO rounds down to whole seconds.
    let broke_at = data.info_at? - link_down - Duration::from_secs(1);
    let allowed = group.options.down_after.saturating_mul(LINK_DOWN_FACTOR);
    Some(group.primary.data()?.alive_at.is_none_or(|alive_at| alive_at < broke_at + allowed))
}

/// The warning about lost writes if this replica is a last resort, or lacks data. `None` for other replicas.
pub(crate) fn possible_loss(group: &Group, which: &InstanceRef, cx: &Context<'_>) -> Option<String> {
    let replica = group.get(which)?;
    if stand_in::find(group).is_some_and(|node| node.name == replica.name) {
        return Some(format!(
            "'{}' of '{}' was promoted while the primary was away, so it keeps that role",
            replica.name, group.name
        ));
    }
    if last_resort(group, replica, cx).is_none() {
        return holdings::warning(group, replica).or_else(|| priority_warning(group, replica));
    }
    Some(format!(
        "Replica '{}' of '{}' is promoted although it had no link to the primary for {} s: no other replica \
         is usable. Writes that the primary took in that time are lost",
        replica.name,
        group.name,
        replica.data()?.link_down_ms / 1000
    ))
}

/// See [`rescue::priority_warning`]. While the primary is up, offsets from different moments can't be compared.
fn priority_warning<'g>(group: &'g Group, chosen: &'g Instance) -> Option<String> {
    let ranked = |replica: &'g Instance| {
        let data = replica.data().filter(|data| data.role == Role::Replica && group.primary.is_down())?;
        Some(Ranked {
            name: &replica.name,
            priority: data.priority,
            history: data.history?.id,
            offset: data.offset,
        })
    };
    rescue::priority_warning(group, &ranked(chosen)?, group.replicas.values().filter_map(ranked))
}

/// How long a last resort may have been disconnected, in ms. Only the replicas that lost the primary last are
/// used. `None` while any replica is up and within the normal limit, even if it can't be promoted at this
/// moment.
fn last_resort_limit(group: &Group, rule: &DataRule, cx: &Context<'_>) -> Option<u64> {
    let mut limit: Option<u64> = None;
    for replica in group.replicas.values().filter(|replica| !replica.is_down()) {
        let Some(data) = replica.data().filter(|data| data.role == Role::Replica && data.info_at.is_some())
        else {
            continue;
        };
        let lacks_data = rule.excludes(group, replica);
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
fn obstacle(
    group: &Group,
    replica: &Instance,
    rule: &DataRule,
    resort: Option<u64>,
    cx: &Context<'_>,
) -> Option<Obstacle> {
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
    let other = lineage::other_group(group, replica, cx).map(|because| Obstacle::OtherGroup { because });
    other.or_else(|| rule.excludes(group, replica).then_some(Obstacle::LacksData))
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Whether a lead of `rival` over a replica is more than the usual delay of replication. The replica lost its link
/// earlier, or lacks even what the primary had at its last report. If strict mode is wanted, each byte counts.
fn does_lead_count(group: &Group, replica: &Instance, rival: &Instance, line: &DataCopy) -> bool {
    let (Some(data), Some(other)) = (replica.data(), rival.data()) else { return false };
    let (Some(own), Some(theirs)) = (data.copy, other.copy) else { return false };
    // While the primary writes, the reports of linked replicas are from different moments.
    let is_final = !data.link_up || group.primary.is_down() || !own.has_stream_of(&theirs);
    let was_cut_earlier =
        !data.link_up && (other.link_up || data.link_down_ms > other.link_down_ms + SAME_CUT);
    data.role == Role::Replica
        && is_final
        && (was_cut_earlier
            || data.never_linked
            || other.never_linked
            || group.options.strict > 0
            || line.beyond(&own).is_certain())
}

/// All replicas as candidates, each with what prevents its promotion.
fn candidates(
    group: &Group,
    rule: &DataRule,
    resort: Option<u64>,
    cx: &Context<'_>,
) -> Vec<(Candidate, Option<Obstacle>)> {
    let stand_in = stand_in::find(group);
    let followed = role::followed(group, cx).or(stand_in);
    let line = rule.known.line.unwrap_or_default();
    let is_rival = |replica: &&Instance| {
        !replica.is_down()
            && replica.data().is_some_and(|data| data.role == Role::Replica && data.priority != 0)
    };
    // Only the foremost replica of each stream matters.
    let mut rivals: Vec<&Instance> = group.replicas.values().filter(is_rival).collect();
    rivals.sort_by_cached_key(|rival| {
        (rival.data().map(|data| data.replica_history), Reverse(rival.copy().map(|it| it.offset())))
    });
    rivals.dedup_by_key(|rival| rival.data().map(|data| data.replica_history));
    let candidate = |replica: &Instance| {
        let obstacle = obstacle(group, replica, rule, resort, cx);
        let ahead = rivals.iter().filter(|rival| does_lead_count(group, replica, rival, &line));
        let own = replica.copy().unwrap_or_default();
        let standing = Standing::by_proof(&own, &line, ahead.filter_map(|rival| rival.copy()));
        let holding = rule.known.holding(replica);
        let stands_in = stand_in.is_some_and(|node| node.name == replica.name);
        let candidate = Candidate {
            name: replica.name.clone(),
            run_id: replica.run_id.clone(),
            holding: if standing == Standing::Surpassed { holding.max(Holding::Part) } else { holding },
            stray: replica.data().is_some_and(|data| data.role == Role::Primary),
            followed: followed.is_some_and(|followed| followed.name == replica.name),
            standing,
            origin: Origin::Replica,
            refuses: changes::role_refusal(group, replica, cx)
                .is_some_and(|refusal| cx.now.since(refusal.at) < REFUSAL_COUNTS_FOR),
            priority: replica.data().map_or(0, |data| data.priority).max(u32::from(stands_in)),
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
    ranking_by(group, &DataRule::new(group, false, cx), cx)
}

fn ranking_by(group: &Group, rule: &DataRule, cx: &Context<'_>) -> Vec<(Candidate, Option<Obstacle>)> {
    let mut all = candidates(group, rule, None, cx);
    if !all.iter().any(|(candidate, _)| candidate.is_eligible())
        && let Some(limit) = last_resort_limit(group, rule, cx)
    {
        all = candidates(group, rule, Some(limit), cx);
    }
    all.sort_by_cached_key(|(candidate, _)| (!candidate.is_eligible(), candidate.rank()));
    all
}

/// The replica to promote. For a planned switchover it must be linked to the primary.
pub(crate) fn choose(group: &Group, planned: bool, cx: &Context<'_>) -> Option<String> {
    choose_by(group, &Order::default(), planned, &DataRule::new(group, false, cx), cx)
}

/// The replica that SENTINEL FAILOVER names, if it can be promoted, or the best one if it names none.
pub(crate) fn choose_requested(
    group: &Group,
    order: &Order,
    planned: bool,
    cx: &Context<'_>,
) -> Option<String> {
    choose_by(group, order, planned, &DataRule::requested(group, order, cx), cx)
}

/// Whether SENTINEL FAILOVER can expect to find a replica. While the primary is up, a replica may have finished its
/// synchronization since its last INFO. The choice itself asks again.
pub(crate) fn may_be_found(group: &Group, order: &Order, cx: &Context<'_>) -> bool {
    let rule = DataRule::requested(group, order, cx);
    let rule = if group.primary.is_down() {
        rule
    } else {
        DataRule { least: Holding::Nothing, awaits_primary: false, ..rule }
    };
    choose_by(group, order, false, &rule, cx).is_some()
}

fn choose_by(
    group: &Group,
    order: &Order,
    planned: bool,
    rule: &DataRule,
    cx: &Context<'_>,
) -> Option<String> {
    let can_hand_over = |candidate: &Candidate| !planned || !candidate.stray && is_linked(group, candidate);
    let is_usable = |(candidate, obstacle): &(Candidate, Option<Obstacle>)| match &order.to {
        None => candidate.is_eligible(),
        Some(to) if *to != candidate.name => false,
        Some(_) => {
            candidate.is_eligible()
                || order.accepts_loss && obstacle.as_ref().is_none_or(Obstacle::costs_only_writes)
        }
    };
    let mut usable =
        ranking_by(group, rule, cx).into_iter().filter(is_usable).map(|(candidate, _)| candidate);
    usable.find(can_hand_over).map(|candidate| candidate.name)
}

fn is_linked(group: &Group, candidate: &Candidate) -> bool {
    group.replicas.get(&candidate.name).and_then(Instance::data).is_some_and(|data| data.link_up)
}
