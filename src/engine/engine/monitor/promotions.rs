//! Watches the replicas that someone has promoted, and notes what the primary was doing at the time. Rule 1 of the
//! failover policy decides whether such a replica becomes the group's primary.

use std::time::Duration;

use super::role;
use crate::engine::state::context::Context;
use crate::engine::state::copies::{Promotion, Sighting};
use crate::engine::state::group::Group;
use crate::engine::state::instance::Instance;
use crate::protocol::info::Info;
use crate::protocol::role::Role;
use crate::types::time::Time;

/// If the primary works beside a promoted replica for this time, clients are using it.
const PATIENCE: Duration = Duration::from_secs(20);
/// A primary that answered PING within this time has returned.
const REPLY_TIME: Duration = Duration::from_secs(2);

/// Records whether a listed replica was promoted since its `last` report.
pub(super) fn note(group: &mut Group, name: &str, last: &Sighting, info: &Info<'_>, cx: &Context<'_>) {
    let is_recent = last.generation == group.generation;
    let Some(data) = group.replicas.get_mut(name).and_then(Instance::data_mut) else { return };
    let was_paused = std::mem::replace(&mut data.reported_in_pause, group.pause.holds(cx.now));
    // A switchover works during a pause too, and its promotion may have to be undone.
    let is_in_pause = (was_paused || data.reported_in_pause) && group.failover.is_none();
    // A process that starts as a primary continues a stream only if it has read a snapshot, and then it has a backlog.
    let was_replica = last.run_id == info.run_id || info.fork.is_some() && info.has_backlog == Some(false);
    if info.role != Some(Role::Primary) || !was_replica {
        data.promotion = None;
    } else if !last.evidence.is_primary && is_recent {
        data.promotion = Some(Promotion {
            after: last.at,
            is_in_pause,
            is_apart: false,
            primary_away_at: None,
            is_takeover: false,
        });
    }
}

fn promotion(node: &Instance) -> Option<Promotion> {
    node.data().filter(|data| data.role == Role::Primary && !node.is_down())?.promotion
}

/// In a strict group, [`super::by_hand`] collects the evidence instead.
pub(crate) fn update(group: &mut Group, cx: &mut Context<'_>) {
    if group.is_strict() {
        return;
    }
    let promoted = group.replicas.values().filter_map(|node| Some((promotion(node)?, node.name.clone())));
    for (mut known, name) in promoted.collect::<Vec<_>>() {
        known.is_apart = is_apart(group, &name, known, cx);
        if known.is_apart {
            let text = format!(
                "'{name}' of '{0}' was promoted beside a working primary. It is left unchanged. Decide with 'vedette promote \
                 {0} HOST:PORT' whose data count, or take it out with 'vedette detach {0} {name}'",
                group.name
            );
            cx.warn_once(Some(group), &format!("{name} was promoted"), text);
        } else {
            note_primarys_absence(group, &mut known, cx.now);
        }
        let is_over = known.primary_away_at.is_some_and(|at| cx.due(at + PATIENCE, "the promoted replica"));
        if let Some(data) = group.replicas.get_mut(&name).and_then(Instance::data_mut) {
            data.promotion = (!is_over).then_some(known);
        }
    }
}

fn primary_replies(group: &Group, now: Time) -> bool {
    group.primary.data().and_then(|data| data.alive_at).is_some_and(|at| now.since(at) < REPLY_TIME)
}

/// Whether it was promoted during a pause, the primary has gone on working, and no person has completed the move.
fn is_apart(group: &Group, name: &str, known: Promotion, cx: &Context<'_>) -> bool {
    if role::followed(group, cx).is_some_and(|node| node.name == name) || has_the_replicas(group, name) {
        return false;
    }
    let has_had_time = !group.pause.holds(cx.now) || cx.now > known.after + PATIENCE;
    let has_gone_on = primary_replies(group, cx.now) && !group.primary.is_down() && has_had_time;
    known.is_apart || known.is_in_pause && known.primary_away_at.is_none() && has_gone_on
}

fn note_primarys_absence(group: &Group, known: &mut Promotion, now: Time) {
    if known.primary_away_at.is_some() {
        if !primary_replies(group, now) {
            known.primary_away_at = Some(now);
        }
        return;
    }
    let Some(primary) = group.primary.data() else { return };
    let has_restarted = group.copies.restart().is_some_and(|restart| known.after < restart.since);
    if has_restarted || primary.loading || group.primary.is_down() {
        let served_at = if has_restarted { group.copies.alive_until } else { primary.served_at };
        known.is_takeover = known.is_in_pause || served_at < Some(known.after);
        known.primary_away_at = Some(now);
    }
}

/// Whether the primary is down, and a person has moved its running replicas to this node.
fn has_the_replicas(group: &Group, name: &str) -> bool {
    let own = group.replicas.get(name).and_then(Instance::copy).filter(|_| group.primary.is_down());
    let mut others = group.replicas.values().filter(|node| node.name != name && !node.is_down()).peekable();
    others.peek().is_some()
        && others.all(|node| node.copy().zip(own).is_some_and(|(copy, own)| copy.has_stream_of(&own)))
}

pub(crate) fn was_promoted_in_pause(node: &Instance) -> bool {
    promotion(node).is_some_and(|it| it.is_in_pause)
}

/// Whether a promoted replica keeps its role for now.
pub(crate) fn is_left_alone(group: &Group, node: &Instance, cx: &Context<'_>) -> bool {
    promotion(node)
        .is_some_and(|it| it.is_in_pause || group.pause.holds(cx.now) || !primary_replies(group, cx.now))
}
