//! The steps of a failover that this daemon leads, in their order. Each is taken as soon as its condition
//! holds, and returns whether the next one may follow at once.

use std::time::Duration;

use super::switchover::{READY_LIMIT, steps};
use super::{attempt, election, remaining};
use super::{choice, promotion};
use crate::engine::monitor::{changes, lineage, losses, reboot, requests, rescue, returned, role};
use crate::engine::monitor::{reasons, situation};
use crate::engine::policy::{Decision, Lack, Rule, Trouble, Verdict};
use crate::engine::state::addresses::Address;
use crate::engine::state::context::{Context, Deferred, Saved};
use crate::engine::state::failover::{Adoption, FailoverState};
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef, Reconf};
use crate::engine::state::links::Link;
use crate::engine::state::registry;
use crate::engine::switchover::Order;
use crate::protocol::history::ReplId;
use crate::protocol::role::Role;
use crate::types::action::{FailoverResult, Level, Phase};
use crate::types::time::Time;

/// How long the choice waits for new INFO from the candidates.
const INFO_WAIT: Duration = Duration::from_millis(250);
/// When an attempt has timed out, the remaining replicas are asked for their roles for this time.
const LAST_ROLE_WAIT: Duration = Duration::from_secs(1);

/// How long the switch waits for replicas that synchronize. A partial resynchronization takes less.
const SYNC_WAIT: Duration = Duration::from_millis(500);

/// How long the switch waits for the replies to the last commands, before it closes all connections.
const LAST_REPLY_WAIT: Duration = Duration::from_secs(1);

/// Chooses the replica to promote.
pub(crate) fn select_replica(group: &mut Group, cx: &mut Context<'_>) -> bool {
    let Some(state_at) = group.failover.as_ref().map(|failover| failover.state_at) else { return false };
    if reboot::info_is_awaited(group, state_at, cx) && !cx.due(state_at + INFO_WAIT, "fresh INFO") {
        return false;
    }
    if order(group).is_none() && returned::is_reply_awaited(group, cx) {
        return false;
    }
    let decision = decide(group, cx);
    let Verdict::Promote { node: name, lack } = &decision.verdict else {
        return continue_without_choice(group, &decision.verdict, state_at, cx);
    };
    let which =
        if name == situation::PRIMARY { InstanceRef::Primary } else { InstanceRef::Replica(name.clone()) };
    reasons::announce_rules(group, &which, decision.rules, cx);
    if let Some(text) = loss_warning(group, &which, *lack, cx) {
        cx.log(Level::Warning, Some(group), text);
    }
    let is_demoted = group.primary.data().is_some_and(|data| data.role == Role::Replica);
    if is_demoted && (decision.rules.contains(Rule::ReturningPrimary) || order(group).is_some()) {
        promotion::plan_reconfiguration(group, false, cx);
    }
    if which == InstanceRef::Primary {
        return promotion::promote(group, which, "it has returned", cx).is_some();
    }
    if let Some(failover) = &mut group.failover {
        failover.promoted = Some(name.clone());
    }
    if order(group).is_none() && !is_demoted {
        if matches!(decision.trouble, Some(Trouble::LostData | Trouble::Superseded))
            && group.copies.restart().is_some()
        {
            attempt::stop_primary(group, cx);
        }
        if decision.trouble == Some(Trouble::LostData) {
            losses::note_replaced(group, name, cx);
        }
    }
    cx.event(Level::Warning, "+selected-slave", group, &which, "");
    attempt::end_phase(group, Phase::Select, cx);
    cx.event(Level::Notice, "+failover-state-send-slaveof-noone", group, &which, "");
    attempt::enter(group, FailoverState::SendNoOne, cx);
    true
}

/// The administrator's request, if this attempt carries one out.
fn order(group: &Group) -> Option<&Order> {
    group.failover.as_ref().filter(|failover| failover.forced).map(|_| &group.order)
}

fn decide(group: &Group, cx: &Context<'_>) -> Decision {
    choice::decide(group, order(group), attempt::is_planned(group), cx)
}

/// The policy promotes no server now. Ends the attempt, unless fresher facts or a forced failover may change that.
fn continue_without_choice(
    group: &mut Group,
    verdict: &Verdict,
    state_at: Time,
    cx: &mut Context<'_>,
) -> bool {
    if *verdict == Verdict::Keep {
        if !group.primary.is_down() || cx.due(state_at + READY_LIMIT, "fresh INFO") {
            let text = format!("The failover of '{}' ends without a change: its primary is back", group.name);
            cx.log(Level::Warning, Some(group), text);
            attempt::abort(group, FailoverResult::Superseded, cx);
        }
        return false;
    }
    if let Some(order) = order(group) {
        if choice::is_report_awaited(group, order, cx) && !cx.due(state_at + READY_LIMIT, "fresh INFO") {
            return false;
        }
        if attempt::is_planned(group) && steps::force(group, cx) {
            return true;
        }
    }
    cx.event(Level::Warning, "-failover-abort-no-good-slave", group, &InstanceRef::Primary, "");
    attempt::abort(group, FailoverResult::NoGoodReplica, cx);
    false
}

/// What the promotion of this server may lose.
fn loss_warning(group: &Group, chosen: &InstanceRef, lack: Option<Lack>, cx: &Context<'_>) -> Option<String> {
    let node = group.get(chosen)?;
    let name = node.address.shown_with_port(cx.shared.announce_hostnames);
    if order(group).is_some_and(|order| order.accepts_loss) {
        return Some(format!(
            "The replica '{name}' of '{}' is promoted on request, even if it lacks writes",
            group.name
        ));
    }
    if let Some(lack) = lack
        && !attempt::is_planned(group)
    {
        return Some(reasons::of_loss(group, &name, lack));
    }
    // While the primary is up, offsets from different moments can't be compared.
    if !group.primary.is_down() || *chosen == InstanceRef::Primary {
        return None;
    }
    rescue::priority_warning(group, &ranked(node)?, group.replicas.values().filter_map(ranked))
}

fn ranked(replica: &Instance) -> Option<rescue::Ranked<'_, ReplId>> {
    let data = replica.data().filter(|data| data.role == Role::Replica)?;
    Some(rescue::Ranked {
        name: &replica.name,
        priority: data.priority,
        history: data.history?.id,
        offset: data.offset,
    })
}

/// Promotes the chosen replica.
pub(crate) fn send_no_one(group: &mut Group, cx: &mut Context<'_>) -> bool {
    let Some((which, state_at)) = group.chosen() else { return false };
    if changes::reconfigure(group, &which, None, cx) {
        // A primary that a person has demoted needs no SLAVEOF, but would restart as a primary.
        if role::followed(group, cx).is_some() {
            changes::rewrite(group, &group.primary, cx);
        }
        cx.event(Level::Notice, "+failover-state-wait-promotion", group, &which, "");
        attempt::enter(group, FailoverState::WaitPromotion, cx);
        requests::ask_role(group, &which, cx);
        return true;
    }
    abort_if_hopeless(group, &which, state_at, cx);
    false
}

/// Waits until the chosen replica reports that it is a primary. That report triggers [`attempt::commit`].
pub(crate) fn wait_promotion(group: &mut Group, cx: &mut Context<'_>) -> bool {
    let Some((which, state_at)) = group.chosen() else { return false };
    if group.failover.as_ref().is_some_and(|failover| failover.committing.is_none()) {
        if attempt::is_planned(group) {
            return steps::watch_promotion(group, cx);
        }
        if has_refused(group, &which, state_at, cx) {
            return choose_again(group, state_at, cx);
        }
        abort_if_hopeless(group, &which, state_at, cx);
    }
    false
}

/// Whether a replica has refused SLAVEOF at this time or later.
fn has_refused(group: &Group, which: &InstanceRef, since: Time, cx: &Context<'_>) -> bool {
    let refusal = group.get(which).and_then(|replica| changes::role_refusal(group, replica, cx));
    refusal.is_some_and(|refusal| refusal.at >= since)
}

/// The chosen replica has refused its promotion, so it is safe to promote another one in the same epoch. Each is tried
/// once.
fn choose_again(group: &mut Group, state_at: Time, cx: &mut Context<'_>) -> bool {
    let since = group.failover.as_ref().map_or(state_at, |failover| failover.election_at);
    let next = decide(group, cx).verdict.promoted().map(|name| InstanceRef::Replica(name.to_owned()));
    if next.is_none_or(|next| has_refused(group, &next, since, cx)) {
        cx.event(Level::Warning, "-failover-abort-slave-timeout", group, &InstanceRef::Primary, "");
        attempt::abort(group, FailoverResult::ReplicaTimeout, cx);
        return false;
    }
    if let Some(failover) = &mut group.failover {
        failover.promoted = None;
    }
    attempt::enter(group, FailoverState::SelectReplica, cx);
    requests::ask_replicas_info(group, cx);
    true
}

/// Gives up if the chosen replica is down or has restarted, or the time is over. A replica that is down may have been promoted. This
/// was not announced, and when it is back it is demoted like any node in the wrong role.
fn abort_if_hopeless(group: &mut Group, chosen: &InstanceRef, state_at: Time, cx: &mut Context<'_>) {
    if group.get(chosen).is_none_or(|node| node.is_down() || has_restarted_as_replica(node, state_at))
        || cx.due(state_at + group.options.failover_timeout, "failover-timeout")
    {
        cx.event(Level::Warning, "-failover-abort-slave-timeout", group, &InstanceRef::Primary, "");
        attempt::abort(group, FailoverResult::ReplicaTimeout, cx);
    }
}

fn has_restarted_as_replica(node: &Instance, since: Time) -> bool {
    node.data().is_some_and(|data| data.role == Role::Replica && data.restarted_at > Some(since))
}

/// After the promotion the other replicas are sent SLAVEOF, `parallel-syncs` at a time.
/// Returns whether this step is over: all replicas follow the new primary, one needs long to synchronize, the time
/// is up, or the new primary is down and must itself be replaced.
pub(crate) fn reconf_replicas(group: &mut Group, cx: &mut Context<'_>) -> bool {
    let Some((promoted, state_at)) = group.chosen() else { return false };
    let target = group.current().address.clone();
    let end = state_at + group.options.failover_timeout;
    let timed_out = cx.due(end, "failover-timeout");
    let promoted_down = group.get(&promoted).is_some_and(Instance::is_down);
    if !promoted_down {
        repoint_some(group, &promoted, &target, cx);
    }
    let waiting = group.replicas.values().any(|replica| {
        let done = replica.data().is_some_and(|data| data.reconf == Reconf::Done);
        promoted != InstanceRef::Replica(replica.name.clone())
            && !done
            && !replica.is_down()
            && !just_promoted(replica, cx)
            && lineage::other_group(group, replica, cx).is_none()
    });
    if waiting && !timed_out && !promoted_down {
        let is_syncing =
            group.replicas.values().filter_map(Instance::data).any(|data| data.reconf == Reconf::InProgress);
        if !is_syncing
            || !cx.due(state_at + SYNC_WAIT, "synchronization")
            || election::voted_for_later_attempt(group, cx)
        {
            return false;
        }
        remaining::note(group, end);
    }
    let rest =
        if timed_out && !promoted_down { replicas_to_repoint(group, &promoted, cx) } else { Vec::new() };
    let ready: Vec<InstanceRef> =
        rest.iter().filter(|which| role::has_fresh_role(group, which, cx)).cloned().collect();
    if ready.len() < rest.len() && !cx.due(end + LAST_ROLE_WAIT, "roles of the remaining replicas") {
        return false;
    }
    if timed_out && waiting {
        if let Some(failover) = &mut group.failover {
            failover.timed_out = true;
        }
        cx.event(Level::Warning, "+failover-end-for-timeout", group, &InstanceRef::Primary, "");
    }
    cx.event(Level::Warning, "+failover-end", group, &InstanceRef::Primary, "");
    attempt::end_phase(group, Phase::Reconfigure, cx);
    attempt::enter(group, FailoverState::UpdateConfig, cx);
    for which in ready {
        if rescue::demote(group, &which, &target, cx) {
            cx.event(Level::Notice, "+slave-reconf-sent-be", group, &which, "");
        }
    }
    true
}

/// Sends SLAVEOF to some replicas, `parallel-syncs` at a time.
fn repoint_some(group: &mut Group, promoted: &InstanceRef, target: &Address, cx: &mut Context<'_>) {
    let limit = usize::try_from(group.options.parallel_syncs).unwrap_or(usize::MAX).max(1);
    let patience = cx.shared.periods.reconf_timeout();
    let names: Vec<String> = group.replicas.names().cloned().collect();
    let mut busy = 0;
    for name in names {
        let which = InstanceRef::Replica(name);
        match group.get(&which).and_then(Instance::data).map(|data| data.reconf) {
            Some(Reconf::Sent(at))
                if has_refused(group, &which, at, cx) || cx.due(at + patience, "slave-reconf-timeout") =>
            {
                cx.event(Level::Notice, "-slave-reconf-sent-timeout", group, &which, "");
                set_reconf(group, &which, Reconf::Done);
            }
            Some(Reconf::Sent(_) | Reconf::InProgress) => busy += 1,
            Some(Reconf::None | Reconf::Done) | None => {}
        }
    }
    for which in replicas_to_repoint(group, promoted, cx) {
        if busy >= limit {
            break;
        }
        if role::has_fresh_role(group, &which, cx) && rescue::demote(group, &which, target, cx) {
            set_reconf(group, &which, Reconf::Sent(cx.now));
            cx.event(Level::Notice, "+slave-reconf-sent", group, &which, "");
            rescue::ask_role(group, &which, cx);
            cx.wake_at(cx.now + patience, "slave-reconf-timeout");
            busy += 1;
        }
    }
}

/// Replicas that must still be sent SLAVEOF. A replica that is down is left out, because another leader may
/// promote it in the meantime. When it is back, its role is corrected if necessary.
fn replicas_to_repoint(group: &Group, promoted: &InstanceRef, cx: &mut Context<'_>) -> Vec<InstanceRef> {
    if election::voted_for_later_attempt(group, cx) {
        return Vec::new();
    }
    let is_pending = |replica: &&Instance| {
        let none = replica.data().is_some_and(|data| data.reconf == Reconf::None);
        let ours = || lineage::other_group(group, replica, cx).is_none();
        none && !replica.is_down() && !just_promoted(replica, cx) && ours()
    };
    let names =
        group.replicas.values().filter(is_pending).map(|replica| InstanceRef::Replica(replica.name.clone()));
    names.filter(|which| which != promoted).collect()
}

fn set_reconf(group: &mut Group, which: &InstanceRef, reconf: Reconf) {
    if let Some(data) = group.get_mut(which).and_then(Instance::data_mut) {
        data.reconf = reconf;
    }
}

/// Another daemon has promoted this replica during the attempt of this one. It may be the next leader, whose
/// configuration has not arrived yet. So the replica is not demoted here. If its role is wrong, it is
/// corrected after Sentinel's wait. One that a person has promoted during a pause stays.
fn just_promoted(replica: &Instance, cx: &Context<'_>) -> bool {
    let wait = cx.shared.periods.publish_period() * 4;
    replica.data().filter(|data| data.role == Role::Primary).is_some_and(|data| {
        cx.now.since(data.role_at) <= wait || data.promotion.is_some_and(|promotion| promotion.is_apart)
    })
}

/// The last step. The switch closes the connections to all nodes, so it waits until their commands are carried out.
pub(crate) fn finish(group: &mut Group, cx: &mut Context<'_>) {
    let Some((_, state_at)) = group.chosen() else { return };
    if !changes::is_reply_awaited(group, cx) || cx.due(state_at + LAST_REPLY_WAIT, "the last replies") {
        update_config(group, cx);
    }
}

/// Makes the promoted replica the group's primary.
fn update_config(group: &mut Group, cx: &mut Context<'_>) {
    let to = group.current().address.clone();
    let has_had_time = group.current().is_down() || group.syncs.remaining.is_some();
    let link = cx.shared.links.get(group.current().link).filter(|_| has_had_time);
    let silent_since = link.and_then(Link::silent_since);
    registry::announce_switch(group, &to, cx);
    if let Some(failover) = group.failover.take() {
        let result = if failover.timed_out { FailoverResult::SwitchedLate } else { FailoverResult::Switched };
        attempt::observe_end(&failover, result, cx);
    }
    attempt::supersede(group, cx);
    registry::switch(group, to, cx);
    // A new primary that is silent already doesn't get down-after a second time.
    if let Some(link) = cx.shared.links.get_mut(group.primary.link).filter(|_| silent_since.is_some()) {
        link.owed_since = silent_since;
    }
}

/// SENTINEL RESET ends the attempt, but not its result. A promotion that was announced, or that the file
/// already holds, stays this daemon's configuration. Otherwise one epoch could have two primaries.
pub(crate) fn keep_promotion(group: &mut Group, cx: &mut Context<'_>) {
    let Some(failover) = &group.failover else { return };
    let (epoch, committing) = (failover.epoch, failover.committing);
    if failover.state >= FailoverState::ReconfReplicas {
        update_config(group, cx);
    } else if let (Some(save), None, Some((which, _))) = (committing, &group.adoption, group.chosen())
        && let Some(address) = group.get(&which).map(|replica| replica.address.clone())
    {
        group.adoption = Some(Adoption { from: cx.shared.my_id.clone(), address, epoch, save });
        cx.after(save, Deferred::Continue(group.id, Saved::Adoption));
    }
}
